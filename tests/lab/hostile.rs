//! Tests that commands escape control characters and invisible characters in names.

use super::user::{User, describe};

/// Characters that must not reach a terminal: control, bidirectional and zero-width characters.
const RAW: [char; 7] = [
    '\u{1b}',
    '\u{9b}',
    '\u{202e}',
    '\u{200f}',
    '\u{61c}',
    '\u{206a}',
    '\u{e0041}',
];

/// A matrix whose node names contain the invisible characters that the parser does not strip.
const MATRIX: &str = "from\\to,\u{61c}soiraP,\u{206a},Os\u{e0041}lo\n\
                      \u{61c}soiraP,0,1,2\n\u{206a},1,0,2\nOs\u{e0041}lo,2,1,0\n";

const PLAN: &str = "apiVersion: longhaul/v1\nname: it\nquestion: \"\\e[31mred\\u202E?\"\ntestbed: simulation\nrepetitions: 1\n\
                    topologies: [{matrix: net.csv, name: \"\\u202Etop\"}]\n\
                    strategies: [{name: \"\\u202Eone\\u200F\", policy: round-robin}]\nbalancing:\n  duration: 2s\n\
                    \x20 qos: {within: 80ms, atLeast: 90%, window: 1s}\n  service: {time: {fixed: 5ms}}\n\
                    \x20 instances: {on: [\"\\u206A\"]}\n  clients: {each: 1, rate: 10/s, arrivals: poisson}\n\
                    claims: [{says: \"\\u009B31m none\", metric: failures, of: \"\\u202Eone\\u200F\", between: [0, 1]}]\n";

#[test]
fn commands_escape_invisible_characters_in_names() {
    let user = User::all().remove(0);
    user.write("net.csv", MATRIX);
    user.write("other.csv", &MATRIX.replace("0,1,2", "0,3,2"));
    user.write("plan.yaml", PLAN);
    user.write("wrong\u{202e}.csv", "0,1\n-\u{202e}2,0\n");
    user.write(
        "traffic.csv",
        "from,to,request,response\n\u{202e}web,store\u{200f},2000,500\n",
    );
    let nodes = ["\\u061CsoiraP", "\\u206A", "Os\\U000E0041lo"]
        .map(|name| format!("  \"{name}\": {{capacity: {{cpu: 2}}}}\n"));
    user.write(
        "nodes.yaml",
        &format!("apiVersion: longhaul/v1\nnodes:\n{}", nodes.concat()),
    );
    let services = "apiVersion: longhaul/v1\nrequests: {cpu: 1}\nservices:\n  \"\\u202Eweb\": {}\n  \"store\\u200F\": {}\n";
    user.write("services.yaml", services);
    let mut shown = 0;
    for (line, code) in [
        ("matrix check net.csv --show", 0),
        ("matrix show net.csv", 0),
        ("matrix show net.csv --colour none --width 30", 0),
        ("matrix stats net.csv", 0),
        ("matrix stats net.csv --json", 0),
        ("matrix diff net.csv other.csv", 1),
        ("matrix check wrong\u{202e}.csv", 2),
        ("matrix check net.csv \u{202e}other.csv", 2),
        ("plan check plan.yaml", 0),
        ("run plan.yaml --dry-run", 0),
        ("run plan.yaml --output kept", 0),
        ("report kept", 0),
        ("replay --dry-run --every 1s net.csv other.csv", 0),
        (
            "place -t traffic.csv -m net.csv -N nodes.yaml -s services.yaml --explain",
            0,
        ),
        (
            "place -t traffic.csv -m net.csv -N nodes.yaml -s services.yaml --json",
            0,
        ),
        (
            "verify net.csv --probes 2 --output proof --tolerance 0%,45ms",
            0,
        ),
        ("lab up net.csv --detach", 0),
        ("lab list", 0),
        ("status", 0),
        ("status --json", 0),
        ("apply other.csv --dry-run", 0),
        ("apply other.csv --dry-run --json", 0),
        ("measure --probes 2 --tolerance 0%,45ms", 0),
        (
            "watch --rounds 1 --every 100ms --probes 2 --tolerance 0%,0ns",
            1,
        ),
        (
            "watch --rounds 1 --every 100ms --probes 2 --tolerance 0%,45ms --json",
            0,
        ),
        ("replay --every 100ms net.csv other.csv", 0),
        ("lab exec \u{202e}nobody -- true", 2),
        ("clear", 0),
        ("lab down", 0),
    ] {
        let output = user.run(&line.split(' ').collect::<Vec<_>>());
        assert_eq!(
            output.status.code(),
            Some(code),
            "{line}: {}",
            describe(&output)
        );
        for text in [&output.stdout, &output.stderr] {
            let text = std::str::from_utf8(text).unwrap();
            assert!(!text.contains(RAW), "{line}: {text:?}");
            shown += usize::from(
                ["61c}", "\\u061c", "202e}"]
                    .iter()
                    .any(|shown| text.contains(shown)),
            );
        }
    }
    assert!(shown > 15, "names were shown by {shown} commands only");
}
