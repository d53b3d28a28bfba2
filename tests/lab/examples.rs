//! Runs the examples of the README, the manual and the help as they are written.

use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicUsize, Ordering};

use clap::CommandFactory;
use longhaul::Cli;
use longhaul_harness::{executable, manual};

use super::user::describe;

/// A shell script that runs the lines of the file `examples` in order, keeping the working
/// directory from one to the next. It is run in a separate network namespace, because some examples
/// clear all of the host's delays and others listen on ports. Each line holds the seconds after
/// which to send Ctrl-C, a tab, and the example.
const RUNNER: &str = r#"
ip link set lo up
here=$PWD
number=0
while IFS=$'\t' read -r -u 3 seconds example; do
  number=$((number + 1))
  timeout --signal INT --kill-after 30 "$seconds" bash -c 'set -o pipefail
cd "$1" || exit
eval "$2"
code=$?
pwd > "$3"
exit $code' example "$here" "$example" "$results/place" < /dev/null > "$results/$number.out" 2> "$results/$number.err"
  echo $? > "$results/$number.code"
  here=$(cat "$results/place")
done 3< "$results/examples"
"#;

/// Timeout in seconds for an example that exits by itself. It is long, because a busy machine is
/// many times slower than an idle one.
const TIMEOUT_SECONDS: u32 = 120;

/// Seconds after which Ctrl-C is sent to an example that would run forever.
const INTERRUPT_AFTER_SECONDS: u32 = 4;

/// Substrings that identify examples which run until Ctrl-C.
const ENDLESS: [&str; 10] = [
    "longhaul lab capture",
    "longhaul lab up aws:",
    "longhaul lab up gcp:",
    "until Ctrl-C",
    "longhaul lab forward",
    "longhaul watch",
    "longhaul replay --every",
    "longhaul service --",
    "longhaul proxy --config servers/proxy.yaml",
    "longhaul manager --config servers/manager.yaml",
];

/// Substrings that identify examples which need hosts, a cluster, containers or longhaul's kernel,
/// each with the error text that is expected without them.
const ELSEWHERE: [(&str, &str); 9] = [
    ("--containers", "container"),
    ("--virtual", "needs longhaul's kernel"),
    ("longhaul kernel", "kernel"),
    ("--hosts", "no ssh here"),
    ("--targets", "the name does not resolve"),
    ("--kube", "no cluster here"),
    ("| kubectl", "no cluster here"),
    ("--compose", "compose"),
    ("longhaul ci", "compose"),
];

/// Programs that the examples use but a machine may lack, each with a stub script.
const TOOLS: [(&str, &str); 10] = [
    ("pytest", "exit 0"),
    (
        "npm",
        "for port in 5432 6379 8080; do bash -c \"echo > /dev/udp/127.0.0.1/$port\"; done",
    ),
    ("wireshark", "cat > /dev/null"),
    ("jq", "cat > /dev/null"),
    ("less", "cat > /dev/null"),
    ("man", "exit 0"),
    ("iperf3", "exit 0"),
    ("docker", "echo no compose here >&2; exit 1"),
    (
        "kubectl",
        "cat > /dev/null; echo no cluster here >&2; exit 1",
    ),
    ("no-ssh", "echo no ssh here >&2; exit 255"),
];

/// The examples of one document or help page, which are run in order.
struct Page {
    name: String,
    examples: Vec<String>,
}

fn read_document(name: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(name)).unwrap()
}

/// Collects the examples of a whole document.
fn document(name: &str) -> Page {
    examples_in(name, &read_document(name))
}

/// Collects the examples of a document's section "First steps".
fn first_steps(name: &str) -> Page {
    let text = read_document(name);
    let section = text
        .split("\n## ")
        .find(|section| section.starts_with("First steps\n"))
        .unwrap_or_else(|| panic!("{name} has no section `First steps`"));
    examples_in(name, section)
}

/// Collects the `longhaul` commands in the code blocks of `text`, except for the `console` blocks,
/// which `tests/scripts/console` runs.
fn examples_in(name: &str, text: &str) -> Page {
    let mut language = None;
    let mut examples = Vec::new();
    for line in text.replace("\\\n", " ").lines() {
        if let Some(tag) = line.strip_prefix("```") {
            language = language.xor(Some(tag));
        } else if language.is_some_and(|tag| tag != "console") && line.starts_with("longhaul ") {
            examples.push(line.to_owned());
        }
    }
    Page {
        name: name.to_owned(),
        examples,
    }
}

/// Collects the examples in the help of a command and of its subcommands.
fn help(above: &str, command: &clap::Command) -> Vec<Page> {
    let name = format!("{above}{} ", command.get_name());
    let notes = command.get_after_help().map(ToString::to_string);
    let notes = notes.unwrap_or_default();
    let lines = notes
        .lines()
        .skip_while(|line| !line.starts_with("Example"));
    let examples = lines.skip(1).take_while(|line| !line.is_empty());
    let page = Page {
        examples: examples.map(|line| line.trim().to_owned()).collect(),
        name: name.clone(),
    };
    let below = command
        .get_subcommands()
        .filter(|below| !below.is_hide_set());
    let mut pages = vec![page];
    pages.extend(below.flat_map(|below| help(&name, below)));
    pages
}

fn seconds(example: &str) -> u32 {
    let is_endless = ENDLESS.iter().any(|word| example.contains(word))
        && !["--rounds", "--check", "--dry-run"]
            .iter()
            .any(|word| example.contains(word));
    if is_endless {
        INTERRUPT_AFTER_SECONDS
    } else {
        TIMEOUT_SECONDS
    }
}

/// Runs the lines in order in a new folder, and returns their outputs.
fn run(lines: &[String]) -> Vec<Output> {
    let folder = tempfile::Builder::new().prefix("lh").tempdir().unwrap();
    let results = folder.path().join("results");
    let work = folder.path().join("work");
    let tools = folder.path().join("tools");
    for folder in [&results, &work, &tools] {
        fs::create_dir(folder).unwrap();
    }
    for (tool, script) in TOOLS {
        executable::write(tools.join(tool), &format!("#!/bin/sh\n{script}\n"));
    }
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_longhaul"), tools.join("longhaul")).unwrap();
    let list: Vec<String> = lines
        .iter()
        .map(|line| format!("{}\t{line}\n", seconds(line)))
        .collect();
    fs::write(results.join("examples"), list.concat()).unwrap();
    fs::write(results.join("place"), work.to_str().unwrap()).unwrap();
    let path = std::env::var("PATH").unwrap();
    let mut command = Command::new("unshare");
    command
        .args([
            "--map-root-user",
            "--net",
            "--pid",
            "--fork",
            "--kill-child",
            "--mount-proc",
        ])
        .args(["bash", "-c", RUNNER])
        .current_dir(&work)
        .env("results", &results)
        .env("HOME", &work)
        .env(
            "PATH",
            format!("{}:{path}:/usr/sbin:/sbin", tools.display()),
        )
        .env("LONGHAUL_SSH", tools.join("no-ssh"))
        .env("LONGHAUL_RUNTIME_DIR", folder.path().join("run"))
        .env_remove("KUBECONFIG")
        .env_remove("http_proxy")
        .env_remove("ALL_PROXY")
        .env_remove("all_proxy")
        .env_remove("XDG_RUNTIME_DIR");
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", describe(&output));
    let read =
        |number: usize, part: &str| fs::read(results.join(format!("{number}.{part}"))).unwrap();
    (1..=lines.len())
        .map(|number| {
            let code = String::from_utf8(read(number, "code")).unwrap();
            let code: i32 = code.trim().parse().unwrap();
            Output {
                status: std::os::unix::process::ExitStatusExt::from_raw(code << 8),
                stdout: read(number, "out"),
                stderr: read(number, "err"),
            }
        })
        .collect()
}

/// Examples that are expected to exit with code 1, because they report a negative result.
const NEGATIVE: [&str; 2] = [
    "longhaul lab up lab.yaml --json --until-eof",
    "longhaul matrix diff",
];

/// Returns a description of the failure if an example did not end as expected.
fn fault(example: &str, output: &Output) -> Option<String> {
    let printed = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    let is_overload =
        |line: &str| line.contains("on average over all, which exceeds the tolerance");
    let has_error = errors
        .lines()
        .filter(|line| !is_overload(line))
        .any(|line| line.starts_with("error:") || line.starts_with("example: line"));
    let lacks_testbed = ELSEWHERE.iter().any(|(word, reason)| {
        example.contains(word) && (errors.contains(reason) || printed.contains(reason))
    });
    // The stub of kubectl prints its error whatever longhaul does before it in a pipe.
    let is_piped = example.contains("| kubectl") && !example.contains("--kube");
    let is_misspelt = errors.contains("For more information, try");
    let lacks_testbed = lacks_testbed && !is_misspelt && !(is_piped && has_error);
    let is_late = printed.contains("schedule was NOT kept") && printed.contains(", 0 not sent");
    let is_expected = match output.status.code() {
        Some(0) => true,
        Some(1) if NEGATIVE.iter().any(|start| example.starts_with(start)) => true,
        // On a busy machine, load may be sent late or a verdict may be inconclusive, but a verdict
        // must never be wrong.
        Some(1) => is_late,
        Some(2) => printed.contains("too busy") || errors.lines().any(is_overload),
        Some(124 | 130) => seconds(example) == INTERRUPT_AFTER_SECONDS,
        _ => false,
    };
    let has_failure = printed.lines().any(|line| {
        line.contains("FAIL")
            && !(is_late && line.starts_with("FAIL: requests were not sent on time;"))
    });
    let is_fine = lacks_testbed || (is_expected && !has_error && !has_failure);
    (!is_fine).then(|| format!("{example}\n{}", describe(output)))
}

/// What a user has before running an example with this substring, as a command that provides it.
const PREREQUISITES: [(&str, &str); 6] = [
    (
        "longhaul import ",
        concat!(
            "cp '",
            env!("CARGO_MANIFEST_DIR"),
            "/experiments/traced-shop/traces.jsonl.gz' collector.jsonl.gz && ",
            "zcat collector.jsonl.gz > traces.json && rm -f shop.yaml && for side in near far; do zcat '",
            env!("CARGO_MANIFEST_DIR"),
            "'/experiments/other-software/recordings/django.$side.json.gz > $side.json; done"
        ),
    ),
    (" ping.log", "ping -D -c 3 -i 0.2 127.0.0.1 > ping.log"),
    (
        " history.jsonl",
        r#"printf '{"op":"%s","value":7,"start":%d,"end":%d,"outcome":"ok"}\n' write 1 2 read 3 4 > history.jsonl"#,
    ),
    (
        "curl localhost:8080",
        "{ python3 -m http.server 8080 & } && until curl -s localhost:8080; do sleep 0.1; done",
    ),
    (
        "wrap --",
        "{ [ -e test.sh ] || { echo 'ping -c 1 127.0.0.1' > test.sh && chmod +x test.sh; }; }",
    ),
    (
        " day.csv",
        "longhaul lab run net.csv --require-traffic=no -- longhaul measure --append day.csv --tolerance 1s",
    ),
];

/// Returns the command that prepares an example: `before`, its [`PREREQUISITES`], and a stand-in
/// for the recommendation that `place --kube` would have saved if there were a cluster.
fn preparation(before: &str, example: &str) -> String {
    const SAVED: &str =
        r#"{"namespace":"shop","moves":[{"workload":"cart","from":"n2","to":"n1","gain":1}]}"#;
    let needed = PREREQUISITES
        .iter()
        .filter(|(part, _)| example.contains(part));
    let steps: Vec<&str> = [before]
        .into_iter()
        .chain(needed.map(|(_, step)| *step))
        .collect();
    let before = steps.join(" && ");
    let mut words = example
        .split(' ')
        .skip_while(|word| *word != "--recommendation");
    match words.nth(1) {
        Some(file) => format!("{before} && mkdir -p $(dirname {file}) && echo '{SAVED}' > {file}"),
        None => before,
    }
}

/// Number of pages to run in parallel. Most examples spend their time waiting.
const AT_ONCE: usize = 4;

/// Runs the examples of all `pages`, each preceded by the command `before`, and asserts that none
/// fails.
fn check(pages: &[Page], before: &str) {
    let next = AtomicUsize::new(0);
    let check_some = || {
        let mut faults = String::new();
        while let Some(page) = pages.get(next.fetch_add(1, Ordering::Relaxed)) {
            let lines: Vec<String> = page
                .examples
                .iter()
                .flat_map(|example| [preparation(before, example), example.clone()])
                .collect();
            for (line, output) in lines.iter().zip(run(&lines)) {
                if let Some(fault) = fault(line, &output) {
                    let _ = write!(faults, "\n=== {}: {fault}", page.name);
                }
            }
        }
        faults
    };
    let faults: String = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..AT_ONCE).map(|_| scope.spawn(check_some)).collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap())
            .collect()
    });
    assert!(faults.is_empty(), "{faults}");
}

/// Provides the files that the examples use.
const EXAMPLE_FILES: &str = "[ -e net.csv ] || longhaul example .";

#[test]
fn console_blocks_show_real_output() {
    manual::assert_passes(&["run", env!("CARGO_BIN_EXE_longhaul")], "");
}

#[test]
fn readme_examples_work() {
    let readme = document("README.md");
    assert!(readme.examples.len() >= 7);
    check(&[readme], EXAMPLE_FILES);
}

#[test]
fn recipes_work() {
    let recipes = document("docs/start/recipes.md").examples;
    assert!(recipes.len() > 10);
    let pages = recipes
        .chunk_by(|_, next| next.contains("lab exec") || next.ends_with("down aws"))
        .map(|examples| Page {
            name: "recipes".to_owned(),
            examples: examples.to_vec(),
        });
    let (clouds, others): (Vec<Page>, Vec<Page>) =
        pages.partition(|page| page.examples[0].contains("aws:"));
    check(&clouds, "true");
    check(
        &others,
        "longhaul example . && longhaul lab up net.csv --detach",
    );
}

#[test]
fn guide_examples_work() {
    let testbeds = [first_steps("docs/testbeds/hosts.md")];
    let plans = [first_steps("docs/experiments/plans.md")];
    let mut pages = testbeds.iter().chain(&plans);
    assert!(pages.all(|page| !page.examples.is_empty()));
    check(&testbeds, EXAMPLE_FILES);
    check(
        &plans,
        "[ -e plan.yaml ] || longhaul plan new balancing --output plan.yaml",
    );
}

/// Commands whose examples need a running lab.
const ON_A_LAB: [&str; 15] = [
    "capture",
    "apply",
    "set",
    "partition",
    "heal",
    "replay",
    "measure",
    "status",
    "watch",
    "clear",
    "exec",
    "forward",
    "programs",
    "reject",
    "down",
];

#[test]
fn help_examples_work() {
    let pages = help("", &Cli::command());
    assert!(pages.len() > 40);
    // Skip the benchmarks, which take many minutes and are tested in `bench.rs`.
    let pages = pages
        .into_iter()
        .filter(|page| !page.name.starts_with("longhaul bench "));
    let needs_lab = |page: &Page| {
        let mut words = page.name.split(' ');
        words.any(|word| ON_A_LAB.contains(&word))
    };
    let (on_a_lab, others): (Vec<Page>, Vec<Page>) = pages.partition(needs_lab);
    assert!(on_a_lab.len() > 8 && others.len() > 30);
    check(&others, EXAMPLE_FILES);
    check(
        &on_a_lab,
        "[ -e net.csv ] || longhaul example . && longhaul lab list | grep -q net || longhaul lab up net.csv --detach",
    );
}
