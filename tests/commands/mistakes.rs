//! Each plausible mistake of a newcomer gets a message that says what to do.

use std::fs;
use std::process::Command;

use longhaul_harness::executable;
use longhaul_harness::messages::matches;

const HEAD: &str = "apiVersion: longhaul/v1\nmatrix: net.csv\n";

/// Stand-ins for the tools that reach other machines, with their exit codes and errors.
const TOOLS: [(&str, u8, &str); 3] = [
    (
        "ssh",
        255,
        "ssh: Could not resolve hostname a: Name or service not known",
    ),
    ("docker", 1, "Cannot connect to the Docker daemon"),
    ("kubectl", 1, "The connection to the server a:1 was refused"),
];

/// Runs a command that must fail, in a folder with `net.csv` and `x.yaml`, and returns its error.
fn error(line: &str, yaml: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    fs::write(path.join("net.csv"), ",paris,oslo\nparis,0,9\noslo,9,0\n").unwrap();
    fs::write(path.join("x.yaml"), yaml).unwrap();
    for (name, code, message) in TOOLS {
        let script = format!("#!/bin/sh\necho '{message}' >&2\nexit {code}\n");
        executable::write(path.join(name), &script);
    }
    let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .args(line.split(' '))
        .current_dir(path)
        .env_clear()
        .env("PATH", path)
        .env("LONGHAUL_RUNTIME_DIR", path.join("labs"))
        .output()
        .unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{line}: {stderr}");
    stderr
}

/// Asserts that the error which `run` returns for each mistake has the expected parts.
#[track_caller]
fn assert_remedies(run: impl Fn(&str) -> String, mistakes: &[(&str, &str)]) {
    let mut wrong = Vec::new();
    for (mistake, expected) in mistakes {
        let found = run(mistake);
        if !matches(&found, &format!("error: … {expected}")) {
            wrong.push(format!(
                "{mistake}\n  expected {expected}\n  found    {found}"
            ));
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
#[rustfmt::skip]
fn wrong_commands_and_arguments() {
    assert_remedies(|line| error(line, ""), &[
        ("net.csv verify", "'net.csv' … command before the file"),
        ("ci x.yaml -- true", "'x.yaml' … --lab"),
        ("ci --lab net.csv -- ./x.yaml", "./x.yaml … chmod +x"),
        ("compare net.csv net.csv", "`longhaul matrix diff`"),
        ("lab start web", "`longhaul lab restart`"),
        ("set a:80 --delay 5ms", "`--only 80`"),
        ("frobnicate", "`longhaul --help`"),
        ("qdisc add", "`longhaul set FROM TO"),
        ("docker up", "--containers"),
        ("lab create net.csv", "`longhaul lab up`"),
        ("measure --every 1m", "`longhaul watch --every`"),
        ("matrix net.csv", "one of … convert … longhaul matrix check net.csv"),
        ("--name a status", "command first"),
        ("verify", "<MATRIX> … longhaul verify net.csv"),
        ("proxy x.yaml", "for example: longhaul proxy --config"),
        ("apply --hosts x.yaml", "for example: longhaul apply --hosts"),
        ("set a b delay 100ms", "'delay' … --delay 100ms"),
        ("set a b --delay 100ms 10ms", "'10ms' … --jitter"),
        ("set a b net.csv --loss 1%", "quote '*'"),
        ("set --from a", "without an option"),
        ("partition a b c", "two sides … commas"),
        ("partition a b 10s", "--for 10s"),
        ("clear a b", "set FROM TO --clear"),
        ("measure net.csv", "`longhaul verify FILE`"),
        ("measure router", "--targets"),
        ("status mine", "--name"),
        ("status --hosts a b", "commas"),
        ("ci --matrix net.csv make test", "put `--`"),
        ("ci --on a -- true", "--lab"),
        ("lab exec mine a -- true", "one node … --name"),
        ("lab exec -it a -- sh", "leave it out"),
        ("run -- ping a", "`longhaul wrap`"),
    ]);
}

#[test]
#[rustfmt::skip]
fn wrong_options_and_values() {
    assert_remedies(|line| error(line, ""), &[
        ("set a b --duration 1s", "use --for"),
        ("status --k8s", "use --kube"),
        ("replay x.yaml --loop", "use --repeat"),
        ("status --host a", "similar … '--hosts'"),
        ("wrap --zzz 80 -- true", "options are … --rtt"),
("wrap --port 80 -- true", "--only 5432"),
("wrap --offline", "`longhaul partition --for 5s`"),
("offline", "`longhaul partition --for 5s`"),
("set a b --only db:80 --rtt 5ms", "names a host"),
("set a b --except 80 --rate 1mbit", "with --only"),
        ("verify net.csv --debug", "use -vv"),
        ("verify net.csv --example", "remove one"),
        ("verify net.csv --probes many", "whole number"),
        ("verify net.csv --probes 0", "from 1 to 100000"),
        ("set a b --loss", "--loss … such as 1%"),
        ("set a b --loss 200%", "at most 100%"),
        ("service --listen 8080", "127.0.0.1:8080"),
    ]);
}

#[test]
#[rustfmt::skip]
fn other_names_of_options() {
    assert_remedies(|line| error(line, ""), &[
        ("verify net.csv --out a", "use --output"),
        ("run x.yaml --out a", "use --output"),
        ("bench proxy --out a", "use --output"),
        ("apply net.csv --within 1ms", "use --local-delay"),
        ("matrix generate regions --within 1ms", "use --local-delay"),
        ("place --within 1s", "use --time-limit"),
        ("move --within 1s", "use --time-limit"),
        ("load http://a/ --within 1s", "use --slo"),
        ("load http://a/ --rate 5/s", "use --request-rate"),
        ("place --delays net.csv", "use --matrix"),
        ("move -d net.csv", "use --matrix"),
        ("place --from x.yaml", "use --current"),
        ("place -f x.yaml", "use --current"),
        ("place --nodes x.yaml", "use --capacities"),
        ("place -n x.yaml", "--capacities"),
        ("reject a --from b", "use --client"),
        ("lab forward --from=a 0:b:80 --json", "use --client … plugin of this release"),
        ("watch --interval 1s", "use --every"),
        ("manifests measure --interval 1m", "use --every"),
        ("traffic --source istio", "use --metrics"),
        ("set a b --regions net.csv", "use --region-file"),
        ("run x.yaml --on slurm", "use --engine"),
        ("bench lab --repeat 2", "use --repetitions"),
        ("manifests scheduler --patience 1s", "use --timeout"),
    ]);
}

#[test]
fn far_fetched_suggestions_are_left_out() {
    for line in [
        "status --docker",
        "lab run --name a",
        "wrap --port 80 -- true",
    ] {
        let found = error(line, "");
        assert!(
            !found.contains("similar") && !found.contains("as a value"),
            "{found}"
        );
    }
}

#[test]
#[rustfmt::skip]
fn wrong_files() {
    assert_remedies(|line| error(line, ""), &[
        ("matrix check nett.csv", "nett.csv … did you mean `net.csv`?"),
        ("matrix check net", "did you mean `net.csv`?"),
        ("matrix check day.csv", "name a file in / … `longhaul example DIR`"),
        ("matrix check no/net.csv", "no folder / … /no"),
        ("matrix check ~/net.csv", "`~` … full path"),
        ("matrix check us-east-1,eu-west-1", "aws:us-east-1,eu-west-1"),
        ("matrix check x.yaml", "empty … `longhaul example DIR`"),
        ("proxy --check --config x.yml", "did you mean `x.yaml`?"),
        ("history none.jsonl", "name a file in /"),
        ("history check net.csv", "leave out `check`"),
        ("history .", "name a file in that folder"),
        ("history net.csv", "line 1 … one JSON object per line"),
        ("plan check net.csv", "not a plan … `longhaul plan new`"),
        ("matrix convert net.csv out.json", "--output"),
        ("matrix convert net.csv -o no/a.csv", "no/a.csv … create the folder"),
        ("example net.csv", "name a folder"),
    ]);
}

#[test]
#[rustfmt::skip]
fn slips_in_yaml() {
    assert_remedies(|text| error("matrix check x.yaml", &format!("{HEAD}{text}\n")), &[
        ("defaults:\n\tloss: 1%", "x.yaml:4:2: … with spaces"),
        ("defaults:\n  loss:1%", "x.yaml:4:3: … space after the colon"),
        ("defaults: {loss:1%}", "x.yaml:3:12: … space after the colon"),
        ("defaults:\n  loss: 1%\n   jitter: 1ms", "x.yaml:5:10: … indentation"),
        ("defaults:\n    loss: 1%\n  jitter: 1ms", "x.yaml:5:3: … indent … equally"),
        ("defaults: {loss: 1% jitter: 1ms}", "x.yaml:3:27: … comma"),
        ("defaults: {loss: 1%", "x.yaml:3:11: … closing bracket"),
        ("defaults: {loss: \"1%}", "x.yaml:3:18: … closing quote"),
        ("seed = 1", "x.yaml:3:1: … `key: value`"),
        ("paths:\n  - {from: *, loss: 1%}", "x.yaml:4:12: … '*'"),
        ("paths:\n  from: paris", "x.yaml:4:3: … `- `"),
        ("programs:\n  - {name: web, run: nginx}", "under a field, such as `start:`"),
        ("programs: {start: [{name: web, run: [nginx]}]}", "a command as one line"),
        ("defaults: {los: 1%}", "did you mean `loss`?"),
        ("defaults: {latency: 1ms}", "did you mean `delay`?"),
        ("defaults: {bursts: {toBad: 1%}}", "add `toGood:`"),
        ("loss: 1%", "x.yaml:3:1: … under `defaults`"),
        ("nodes: [a, b]", "x.yaml:3:8: … `matrix` or `regions`"),
        ("nodes:\n  - a", "`matrix` or `regions`"),
        ("regions: [eu]", "x.yaml:3:10: … {eu: [paris, oslo]}"),
        ("defaults: {jitter: 20ms}", "20ms … lower the jitter"),
        ("paths: [{from: berlin, loss: 1%}]", "`berlin` … name from the matrix"),
        ("paths: [{from: oslo, to: oslo, loss: 1%}]", "name two nodes"),
        ("paths: [{from: oslo, delay: -10ms}]", "at most 9ms"),
    ]);
    assert_remedies(|text| error("status --hosts x.yaml", text), &[
        ("testbed: a\nhosts: []\n", "`apiVersion: longhaul/v1`"),
        ("apiVersion: longhaul/v1\ntestbed: a\nhosts: [a, b]\n", "x.yaml:3:9: … {name: web1"),
    ]);
}

#[test]
#[rustfmt::skip]
fn unreachable_testbeds() {
    assert_remedies(|line| error(line, ""), &[
        ("measure --hosts a,b", "resolve … ~/.ssh/config"),
        ("measure --containers a,b", "Docker daemon … engine runs"),
        ("measure --kube", "refused … `kubectl cluster-info`"),
    ]);
}

#[test]
fn matrix_check_validates_the_programs_of_a_lab() {
    let yaml = format!("{HEAD}programs:\n  start: [{{name: web, on: rome, run: nginx}}]\n");
    assert_remedies(
        |line| error(line, &yaml),
        &[("matrix check x.yaml", "`rome` … paris")],
    );
}
