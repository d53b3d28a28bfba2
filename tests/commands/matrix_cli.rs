//! Tests of `longhaul matrix`: outputs, exit codes and files.

use std::process::Command;

use longhaul_harness::messages::assert_message;
use serde_json::{Value, json};

/// Runs `longhaul matrix`. Returns the exit code and the output, or the error message.
fn matrix(line: &str) -> Result<(u8, String), String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    let output = command
        .arg("matrix")
        .args(line.split(' '))
        .output()
        .unwrap();
    let [printed, errors] =
        [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
    match output.status.code() {
        Some(0) => Ok((0, printed)),
        Some(1) => Ok((1, printed)),
        Some(2) => Err(errors
            .split_once("error: ")
            .unwrap()
            .1
            .trim_end()
            .to_owned()),
        code => panic!(
            "{line}: exit code {code:?}
{errors}"
        ),
    }
}

fn printed(line: &str) -> String {
    let (code, text) = matrix(line).unwrap();
    assert_eq!(code, 0, "{line}");
    text
}

fn document(line: &str) -> Value {
    serde_json::from_str(&matrix(line).unwrap().1).unwrap()
}

/// Writes a file into `folder`, and returns its path.
fn file(folder: &tempfile::TempDir, name: &str, text: &str) -> String {
    let path = folder.path().join(name);
    std::fs::write(&path, text).unwrap();
    path.to_str().unwrap().to_owned()
}

#[test]
fn every_subcommand_has_examples() {
    for line in ["", "check", "stats", "convert", "diff", "generate"] {
        let help = printed(format!("{line} --help").trim_start());
        assert!(
            help.contains("Examples:\n  longhaul matrix "),
            "{line}: {help}"
        );
    }
    for line in [
        "generate random",
        "generate regions",
        "generate cities",
        "generate pairs",
        "generate table",
    ] {
        let help = printed(&format!("{line} --help"));
        assert!(
            help.contains(&format!("Example:\n  longhaul matrix {line}")),
            "{help}"
        );
    }
}

#[test]
fn example_option_needs_no_file() {
    assert_eq!(
        printed("stats --example"),
        printed("stats matrices/trade.csv")
    );
    assert!(
        matrix("stats").unwrap_err().contains("<MATRIX"),
        "{:?}",
        matrix("stats")
    );
    assert!(
        matrix("stats --example a.csv")
            .unwrap_err()
            .contains("cannot be used with")
    );
}

#[test]
fn check_command_summarises_matrix_file() {
    assert_eq!(
        printed("check matrices/trade.csv"),
        "ok: 9 nodes, 72 paths, 3–40 ms one-way, asymmetric\n"
    );
    assert_eq!(
        printed("check matrices/europe-30.csv"),
        "ok: 30 nodes, 870 paths, 2.525–35.295 ms one-way, symmetric\n"
    );
    let expected = json!({"format": "longhaul/matrix-check/v1", "nodes": 9, "paths": 72, "min_ms": 3.0, "max_ms": 40.0, "symmetric": false});
    assert_eq!(document("check matrices/trade.csv --json"), expected);
}

#[test]
fn stats_command_describes_matrix() {
    assert_eq!(
        printed("stats matrices/trade.csv"),
        "\
nodes      9
paths      72 (0 without delay)
one-way    min 3ms  p50 11ms  mean 13.486ms  p90 25ms  p99 40ms  max 40ms
asymmetry  up to 28ms, between n2 and n7
triangles  33 paths (45.8 %) are slower than a detour through a third node, by up to 30ms: n2 → n7 via n3
"
    );
    assert_eq!(
        printed("stats matrices/gcp-dreams.csv"),
        "\
nodes      3
paths      6 (0 without delay)
one-way    min 40ms  p50 75ms  mean 80ms  p90 125ms  p99 125ms  max 125ms
asymmetry  none, every path has the same delay in both directions
triangles  2 paths (33.3 %) are slower than a detour through a third node, by up to 10ms: us-east4 → asia-southeast1 via europe-west3
"
    );
    let stats = document("stats matrices/trade.csv --json");
    assert_eq!(stats["one_way_ms"]["p90"], json!(25.0));
    assert_eq!(
        stats["asymmetry"],
        json!({"from": "n2", "to": "n7", "difference_ms": 28.0})
    );
    assert_eq!(stats["triangle_violations"]["worst"]["via"], json!("n3"));
    assert_eq!(
        document("stats matrices/europe-30.csv --json")["asymmetry"],
        Value::Null
    );
}

#[test]
fn rtt_input_requires_split_rtt_option() {
    let folder = tempfile::tempdir().unwrap();
    let path = file(&folder, "rtt.csv", "# kind: rtt\n0,10\n10,0\n");
    let message = matrix(&format!("check {path}")).unwrap_err();
    assert!(
        message.starts_with(&format!("{path}:1: the file holds round-trip times")),
        "{message}"
    );
    assert!(message.contains("--split-rtt halves"), "{message}");
    assert_eq!(
        printed(&format!("check {path} --split-rtt halves")),
        "ok: 2 nodes, 2 paths, 5 ms one-way, symmetric\n"
    );
    assert!(
        matrix(&format!("check {path} --split-rtt thirds"))
            .unwrap_err()
            .contains("invalid value 'thirds'")
    );
}

#[test]
fn convert_preserves_delays_and_metadata() {
    let folder = tempfile::tempdir().unwrap();
    let path = file(
        &folder,
        "a.csv",
        "# source: me\n# a comment\n,a,b\na,0,1.5\nb,250us,0\n",
    );
    assert_eq!(
        printed(&format!("convert {path} --unit us --delimiter semicolon")),
        "# source: me\n# a comment\n# unit: us\n# kind: one-way\n;a;b\na;0;1500\nb;250;0\n"
    );
    assert_eq!(
        printed(&format!("convert {path} --no-names --delimiter tab")),
        "# source: me\n# a comment\n# unit: ms\n# kind: one-way\n0\t1.5\n0.25\t0\n"
    );
    let expected = json!({
        "format": "longhaul/matrix/v1", "names": ["a", "b"], "unit": "ns", "source": "me", "comments": ["a comment"],
        "delays_ns": [[0, 1_500_000], [250_000, 0]],
    });
    assert_eq!(document(&format!("convert {path} --to json")), expected);
}

#[test]
fn output_extension_selects_format() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    assert_eq!(
        printed(&format!("convert matrices/trade.csv -o {}", path("t.json"))),
        ""
    );
    assert!(
        std::fs::read_to_string(path("t.json"))
            .unwrap()
            .starts_with('{')
    );
    printed(&format!("convert {} -o {}", path("t.json"), path("t.csv")));
    let written = std::fs::read_to_string(path("t.csv")).unwrap();
    assert_eq!(
        written,
        std::fs::read_to_string("matrices/trade.csv").unwrap()
    );
    let message = matrix(&format!(
        "convert matrices/trade.csv -o {}",
        path("no/such/folder.csv")
    ))
    .unwrap_err();
    assert!(
        message.contains("folder.csv: No such file or directory"),
        "{message}"
    );
}

#[test]
fn diff_compares_topologies() {
    let folder = tempfile::tempdir().unwrap();
    let [lossy, fast, slow] = ["loss: 1", "rate: 10000", "rate: 5000"].map(|setting| {
        let text = format!(
            "name: wan\ntopology:\n  nodes: {{a: {{kind: linux}}, b: {{kind: linux}}}}\n  links:\n    \
             - endpoints: ['a:eth1', 'b:eth1']\n      \
             netem: [{{delay: 15ms, {setting}}}, {{delay: 16ms}}]\n"
        );
        file(&folder, &format!("{}.clab.yml", setting.replace(": ", "")), &text)
    });
    let plain = file(&folder, "plain.csv", ",a,b\na,0,15\nb,16,0\n");
    for (first, second, expected_code, expected) in [
        (&lossy, &lossy, 0, "no path differs"),
        (&lossy, &plain, 1, "only in the first: loss"),
        (&fast, &slow, 1, "that differ: rate"),
        (&fast, &plain, 0, "no path differs"),
    ] {
        let (code, text) = matrix(&format!("diff {first} {second}")).unwrap();
        assert_eq!(code, expected_code, "{first} and {second}: {text}");
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn gml_conversion_is_lossless() {
    let folder = tempfile::tempdir().unwrap();
    let gml = folder.path().join("net.gml").to_str().unwrap().to_owned();
    printed(&format!("convert matrices/trade.csv --output {gml}"));
    let read_back = printed(&format!("convert {gml}"));
    assert_eq!(
        read_back,
        std::fs::read_to_string("matrices/trade.csv").unwrap()
    );
    let lossy = "graph [ node [ id 0 ] node [ id 1 ] edge [ source 0 target 1 latency 3 packet_loss 0.5 ] ]";
    let lossy = file(&folder, "lossy.gml", lossy);
    assert!(
        matrix(&format!("convert {lossy} --latency-unit ms"))
            .unwrap_err()
            .contains("--ignore-unsupported")
    );
    assert!(
        matrix(&format!("convert {lossy} --ignore-unsupported"))
            .unwrap_err()
            .contains("--latency-unit")
    );
    let converted = printed(&format!(
        "convert {lossy} --ignore-unsupported --latency-unit us"
    ));
    assert_eq!(
        converted,
        "# dropped: attribute `packet_loss` of 1 edge\n# unit: ms\n# kind: one-way\n,0,1\n0,0,0.003\n1,0.003,0\n"
    );
}

#[test]
fn tcconfig_conversion_is_lossless() {
    let folder = tempfile::tempdir().unwrap();
    let rows: Vec<String> = (1..=9)
        .map(|number| {
            let row = printed(&format!(
                "convert matrices/trade.csv --to tcconfig --node n{number}"
            ));
            format!(
                "n{number}={}",
                file(&folder, &format!("{number}.json"), &row)
            )
        })
        .collect();
    let again = file(
        &folder,
        "again.csv",
        &printed(&format!("convert --from tcconfig {}", rows.join(" "))),
    );
    let (code, text) = matrix(&format!("diff matrices/trade.csv {again} --tolerance 0ms")).unwrap();
    assert_eq!(code, 0, "{text}");
    let unnamed = matrix("convert matrices/trade.csv --to tcconfig").unwrap_err();
    assert_eq!(
        unnamed,
        "--to tcconfig needs --node NAME, because a tcconfig file holds the rules of one host"
    );
    let stranger = matrix("convert matrices/trade.csv --to tcconfig --node n10").unwrap_err();
    assert_eq!(stranger, "--node: there is no node `n10` in the matrix");
    let nameless = matrix("convert --from tcconfig a.json").unwrap_err();
    assert_eq!(
        nameless,
        "the file `a.json` needs the name of the node that it came from; write NAME=a.json"
    );
}

#[test]
fn converts_ping_logs_and_pair_lists() {
    let folder = tempfile::tempdir().unwrap();
    let hosts = file(&folder, "hosts.csv", "a,192.0.2.1\nb,192.0.2.2\n");
    let log = file(
        &folder,
        "a.log",
        "192.0.2.1 : 0.01 0.02\n192.0.2.2 : 4.00 - 3.00\n",
    );
    assert_eq!(
        printed(&format!(
            "convert --from ping a={log} --addresses {hosts} --split-rtt halves"
        )),
        "# median round trips from ping, halved to get one-way delays\n# probes lost from a to b: 1 of 3\n\
         # not measured from b to a: copied from the reverse path\n# unit: ms\n# kind: one-way\n,a,b\na,0,1.75\nb,1.75,0\n"
    );
    assert!(
        matrix(&format!("convert --from ping a,b={log}"))
            .unwrap_err()
            .contains("--split-rtt halves")
    );
    let pairs = file(
        &folder,
        "pairs.csv",
        "# kind: rtt\nfrom,to,there\nparis,tokyo,220.5 ms\n",
    );
    assert!(
        printed(&format!("convert --from pairs {pairs} --split-rtt halves"))
            .ends_with("paris,0,110.25\ntokyo,110.25,0\n")
    );
    let two = matrix(&format!("convert {pairs} {pairs}")).unwrap_err();
    assert_message(&two, "expected one file, but got 2 … --output … --from");
}

#[test]
fn unit_options_are_never_silently_ignored() {
    let folder = tempfile::tempdir().unwrap();
    let path = file(&folder, "a.csv", ",a,b\na,0,240\nb,240,0\n");
    let halves = printed(&format!("convert {path} --split-rtt halves"));
    assert!(halves.ends_with("\na,0,120\nb,120,0\n"), "{halves}");
    let micros = printed(&format!("convert {path} --latency-unit us"));
    assert!(micros.ends_with("\na,0,0.24\nb,0.24,0\n"), "{micros}");
    let stated = file(
        &folder,
        "b.csv",
        "# unit: ms\n# kind: one-way\n,a,b\na,0,240\nb,240,0\n",
    );
    let message = matrix(&format!("convert {stated} --latency-unit us")).unwrap_err();
    assert!(
        message.ends_with(
            ":1: the file's values are in milliseconds, but `--latency-unit` specifies microseconds; remove the option"
        ),
        "{message}"
    );
    let message = matrix(&format!("check {stated} --split-rtt halves")).unwrap_err();
    assert!(
        message.contains(
            ":2: the file holds one-way delays, but `--split-rtt` applies only to round-trip times"
        ),
        "{message}"
    );
    let listed = "apiVersion: longhaul/v1\nregions: {x: [a], y: [b]}\ndelays: {x: {y: 5ms}}\n";
    let listed = file(&folder, "c.yaml", listed);
    let message = matrix(&format!("check {listed} --split-rtt halves")).unwrap_err();
    assert!(
        message.contains("`--split-rtt` applies only to matrices of round-trip times"),
        "{message}"
    );
}

#[test]
fn convert_drops_decimal_commas() {
    let folder = tempfile::tempdir().unwrap();
    let path = file(
        &folder,
        "a.csv",
        "# decimal: comma\n;a;b\na;0;1.250\nb;1,125;0\n",
    );
    let converted = printed(&format!("convert {path}"));
    assert_eq!(
        converted,
        "# unit: ms\n# kind: one-way\n,a,b\na,0,1250\nb,1.125,0\n"
    );
}

#[test]
fn generate_table_expands_regions() {
    let folder = tempfile::tempdir().unwrap();
    let path = file(&folder, "t.csv", "RTT (ms),paris,oslo\nparis,,40\noslo,,\n");
    let made = printed(&format!(
        "generate table {path} --split-rtt halves --nodes 2 --local-delay 1ms"
    ));
    assert!(
        made.contains(" --split-rtt halves --nodes 2 --local-delay 1ms\n# filled: 1 path without"),
        "{made}"
    );
    assert!(made.ends_with("\noslo-n2,20,20,1,0\n"), "{made}");
    let members = file(&folder, "m.csv", "host,region\nweb,oslo\ndb,paris\n");
    let listed = printed(&format!(
        "generate table {path} --split-rtt halves --members {members}"
    ));
    assert!(
        listed.ends_with("\n,web,db\nweb,0,20\ndb,20,0\n"),
        "{listed}"
    );
}

#[test]
fn diff_fails_beyond_tolerance() {
    let same =
        "72 paths: difference max 0ms, mean 0ms, rmse 0ms\nno path differs by more than 0ms\n";
    assert_eq!(
        matrix("diff matrices/trade.csv matrices/trade.csv").unwrap(),
        (0, same.to_owned())
    );
    let folder = tempfile::tempdir().unwrap();
    let left = file(&folder, "left.csv", ",a,b\na,0,3\nb,4,0\n");
    let right = file(&folder, "right.csv", ",b,a\nb,0,3.5\na,5,0\n");
    assert_eq!(
        matrix(&format!("diff {left} {right} --tolerance 1ms")).unwrap(),
        (
            1,
            "2 paths: difference max 2ms, mean 1.25ms, rmse 1.458ms\n1 of them differ by more than 1ms:\n  \
             a → b: 3ms and 5ms, +2ms\n"
                .to_owned()
        )
    );
    assert_eq!(
        matrix(&format!("diff {left} {right} --tolerance 2ms"))
            .unwrap()
            .0,
        0
    );
    assert_eq!(matrix(&format!("diff {left} {right} --json")).unwrap().0, 1);
    let summary = document(&format!("diff {left} {right} --json --tolerance 0.6ms"));
    assert_eq!(
        (&summary["summary"]["beyond"], &summary["summary"]["max_ms"]),
        (&json!(1), &json!(2.0))
    );
    assert_eq!(
        summary["paths"][1],
        json!({"from": "b", "to": "a", "first_ms": 4.0, "second_ms": 3.5, "difference_ms": -0.5})
    );
}

#[test]
fn diff_lists_ten_paths_by_default() {
    let some = matrix("diff matrices/trade.csv matrices/trade-m2.csv")
        .unwrap()
        .1;
    assert_eq!(some.lines().count(), 13, "{some}");
    assert!(some.ends_with("more (--all lists them)\n"), "{some}");
    let all = matrix("diff matrices/trade.csv matrices/trade-m2.csv --all")
        .unwrap()
        .1;
    assert!(all.lines().count() > 60, "{all}");
}

#[test]
fn bad_input_is_an_error() {
    for (line, message) in [
        ("check no/such.csv", "no/such.csv: there is no such file"),
        (
            "diff - -",
            "only one of the two matrices can come from standard input",
        ),
        (
            "diff matrices/trade.csv matrices/gcp-dreams.csv",
            "the matrices have 9 and 3 nodes; only matrices with the same nodes can be compared",
        ),
        (
            "generate random --nodes 1",
            "cannot generate 1 nodes (parameter `nodes`); a matrix needs between 2 and 8192",
        ),
        (
            "generate pairs matrices/pairs/aws-world.csv",
            "matrices/pairs/aws-world.csv:5: … round-trip times … `--split-rtt halves`",
        ),
        (
            "generate cities matrices/trade.csv",
            "matrices/trade.csv:6: missing column `latitude` … add it, and name",
        ),
        (
            "generate cities no/such.csv",
            "no/such.csv: there is no such file",
        ),
    ] {
        assert_message(&matrix(line).unwrap_err(), message);
    }
    let message = matrix("generate random --base 5").unwrap_err();
    assert!(
        message.contains("`5` is not a delay; write a number and a unit, such as 20ms"),
        "{message}"
    );
}

#[test]
fn seed_determines_generated_matrix() {
    let generate = |seed: u64| printed(&format!("generate random --nodes 5 --seed {seed}"));
    assert_eq!(generate(1), generate(1));
    assert_ne!(generate(1), generate(2));
    assert!(generate(1).starts_with(
        "# source: longhaul matrix generate random --nodes 5 --base 5ms --addition 50ms --seed 1\n"
    ));
    let noisy = printed("generate cities matrices/cities/europe-30.csv --noise 2ms --seed 4");
    assert!(noisy.contains(" --noise 2ms --seed 4\n"), "{noisy}");
    assert_ne!(
        noisy,
        printed("generate cities matrices/cities/europe-30.csv --noise 2ms --seed 5")
    );
}

/// Pins the output of one seed, to detect changes in the generator or its random number library.
#[test]
fn seeded_output_is_stable() {
    let numbers = printed("generate random --nodes 4 --seed 1");
    let data: Vec<&str> = numbers
        .lines()
        .filter(|line| !line.starts_with('#'))
        .collect();
    assert_eq!(
        data,
        [
            ",n1,n2,n3,n4",
            "n1,0,7,24,45",
            "n2,10,0,16,14",
            "n3,14,5,0,18",
            "n4,28,13,7,0"
        ]
    );
}

#[test]
fn plot_writes_pdf() {
    let folder = tempfile::tempdir().unwrap();
    let pdf = file(&folder, "trade.pdf", "");
    printed(&format!(
        "plot matrices/trade.csv --title Delays --output {pdf}"
    ));
    assert!(std::fs::read(&pdf).unwrap().starts_with(b"%PDF-"));
}

#[test]
fn graph_edges_give_loss_and_distances() {
    let folder = tempfile::tempdir().unwrap();
    let graph = "graph [ node [ id 0 label \"a\" ] node [ id 1 label \"b\" ] node [ id 2 label \"c\" ] \
                 edge [ source 0 target 1 dist 1000 packet_loss 0.5 ] \
                 edge [ source 1 target 2 latency \"3 ms\" ] ]";
    let graph = file(&folder, "graph.gml", graph);
    let shown = printed(&format!("check {graph} --show"));
    assert!(shown.contains("a → c  8ms"), "{shown}");
    assert!(shown.contains("loss 50%"), "{shown}");
}

#[test]
fn equal_routes_and_unused_unshared_get_notes() {
    let folder = tempfile::tempdir().unwrap();
    let nodes = [0, 1, 2, 3].map(|id| format!("node [ id {id} ]"));
    let edges = [0, 1, 2, 3].map(|id| {
        format!(
            "edge [ source {id} target {} latency \"1 ms\" ]",
            (id + 1) % 4
        )
    });
    file(
        &folder,
        "square.gml",
        &format!("graph [ {} {} ]", nodes.concat(), edges.concat()),
    );
    file(&folder, "trace.csv", "time,from,to,delay\n0,a,b,5\n");
    for (line, note) in [
        ("matrix check square.gml", "several routes are equally good"),
        (
            "replay trace.csv --dry-run --unshared",
            "--unshared has no effect",
        ),
    ] {
        let printed = crate::program::expect_exit(folder.path(), line, 0);
        assert!(printed.contains(note), "{printed}");
    }
}
