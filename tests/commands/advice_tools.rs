//! Applies the fixes that error messages about measurement logs and topologies suggest, and checks
//! the results.

use std::fs;
use std::process::Command;

use Step::{Append, Edit, Instead, List, Run};

/// A fix that an error message suggests. The first string is the start of the backticked
/// suggestion.
enum Step {
    /// Adds the suggested line to the address list, with the second string replacing its
    /// placeholder.
    List(&'static str, &'static str),
    /// Appends the suggested arguments to the command, with the second string in place of `FILE`.
    Append(&'static str, &'static str),
    /// Runs the suggested command, with the second string in place of its placeholders.
    Run(&'static str, &'static str),
    /// Replaces the second string in the input file with the suggested text.
    Edit(&'static str, &'static str),
    /// A fix that is suggested in prose. The fields are a phrase from the message, the text to
    /// replace in the input file, and its replacement.
    Instead(&'static str, &'static str, &'static str),
}

/// Returns the first backticked part of `message` that begins with `start`.
fn quoted<'a>(message: &'a str, start: &str) -> &'a str {
    let mut quotes = message.split('`').skip(1).step_by(2);
    let found = quotes.find(|quote| quote.starts_with(start));
    found.unwrap_or_else(|| panic!("no `{start}…` in {message}"))
}

/// Applies each suggested fix in `steps`. Asserts that `command` fails before each fix, and prints
/// the row `expected` after the last one.
fn follow(command: &str, input: &str, steps: &[Step], expected: &str) {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("more"), "c : 8\n").unwrap();
    fs::write(folder.path().join("empty"), "{}").unwrap();
    let mut command = command.to_owned();
    let mut input = input.to_owned();
    let mut list = String::new();
    let mut steps = steps.iter();
    loop {
        fs::write(folder.path().join("in"), &input).unwrap();
        fs::write(folder.path().join("list"), &list).unwrap();
        let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
            .args(command.split_whitespace())
            .current_dir(&folder)
            .output()
            .unwrap();
        let message = String::from_utf8(output.stderr).unwrap();
        let context = format!("{command}\n{input}\n{list}\n{message}");
        let Some(step) = steps.next() else {
            let printed = String::from_utf8(output.stdout).unwrap();
            assert!(
                printed.lines().any(|row| row == expected),
                "{context}{printed}"
            );
            return;
        };
        assert_eq!(output.status.code(), Some(2), "{context}");
        match *step {
            List(start, value) => {
                let line = quoted(&message, start)
                    .replace("NAME,HOST", value)
                    .replace("NAME", value)
                    .replace("ADDRESS", value);
                if list.is_empty() {
                    command.push(' ');
                    command += &quoted(&message, "--addresses").replace("FILE", "list");
                }
                list += &(line + "\n");
            }
            Append(start, file) => {
                command.push(' ');
                command += &quoted(&message, start).replace("FILE", file);
            }
            Run(start, arguments) => {
                let words = quoted(&message, start).split(' ');
                let fixed: Vec<&str> = words.take_while(|word| !word.contains("FILE")).collect();
                command = format!("{} {arguments}", fixed.join(" "));
            }
            Edit(start, old) => input = input.replace(old, quoted(&message, start)),
            Instead(phrase, old, new) => {
                assert!(message.contains(phrase), "{context}");
                input = input.replace(old, new);
            }
        }
    }
}

const HOST: &str = "matrix convert --from ping --split-rtt halves a=in";
const PAIR: &str = "matrix convert --from ping --split-rtt halves a,b=in";

const PING: &str = "PING x.example (192.0.2.2) 56(84) bytes of data.
64 bytes from 192.0.2.2: icmp_seq=1 ttl=64 time=21.0 ms
";

fn mtr(hop: &str) -> String {
    format!("HOST: a   Loss% Snt Avg\n  1.|-- 192.0.2.9  0.0% 2 1.0\n  2.|-- {hop}  0.0% 2 21.0\n")
}

#[test]
#[rustfmt::skip]
fn suggested_fixes_for_ping_logs_work() {
    let json = r#"{"report": {"mtr": {"dst": "x.example"}, "hubs": [{"host": "192.0.2.2", "Avg": 21}]}}"#;
    let cases: [(&str, &str, &[Step]); 19] = [
        ("matrix check in", PING, &[Run("matrix convert", "a,b=in")]),
        ("matrix check in", &format!("$ ping x\n{PING}"), &[Run("matrix convert", "a,b=in")]),
        ("matrix convert --from ping a,b=in", PING, &[Append("--split-rtt", "")]),
        (HOST, PING, &[List("NAME,", "b")]),
        (HOST, "192.0.2.2 : 21\n", &[List("NAME,", "b")]),
        (HOST, "fe80::2%eth0 : 21\n", &[List("NAME,", "b")]),
        (HOST, "x.example : 21\n", &[List("NAME,", "b")]),
        (HOST, "ip-10-0-0-2.ec2.internal : 21\n", &[List("NAME,", "b")]),
        (HOST, "ip-a.example : 21\n", &[List("NAME,", "b")]),
        (HOST, &mtr("x.example"), &[List("NAME,", "b")]),
        (HOST, &mtr("a-very-long-host-name-tha"), &[List("NAME,", "b")]),
        (HOST, json, &[List("NAME,", "b"), List("b,", "")]),
        (PAIR, &mtr("x.example"), &[List("b,", "")]),
        (PAIR, &mtr("192.0.2.2"), &[List("b,", "")]),
        (PAIR, &mtr("a-very-long-host-name-tha"), &[Instead("--report-wide", "a-very-long-host-name-tha", "b.example")]),
        (PAIR, &mtr("b").replace("Avg", "Best"), &[Instead("without `-o`", "Best", "Avg")]),
        (PAIR, "b is alive\n", &[Instead("with -e", "alive", "alive (21.0 ms)")]),
        (PAIR, &PING.replace(" time=21.0 ms", ""), &[Instead("-s 16", "ttl=64", "ttl=64 time=21.0 ms")]),
        (PAIR, "b\n", &[Instead("fping -C", "b", "b : 21 21")]),
    ];
    for (command, input, steps) in cases {
        follow(command, input, steps, "a,0,10.5");
    }
    let steps = [List("NAME,", "b"), List("NAME,", "c"), Append("b,c=", "more")];
    follow(HOST, "x : 21\ny : 4\n", &steps, "b,10.5,0,4");
}

#[test]
#[rustfmt::skip]
fn suggested_fixes_for_atlas_results_work() {
    const COMMAND: &str = "matrix convert --from atlas --split-rtt halves in";
    const RESULT: &str = r#"{"msm_id": 1, "prb_id": 7, "from": "192.0.2.1", "dst_name": "x.example", "dst_addr": "192.0.2.2", "result": [{"rtt": 20}, {"rtt": 22}]}"#;
    const OTHER: &str = r#"{"prb_id": 8, "from": "192.0.2.3", "dst_addr": "192.0.2.2", "result": [{"rtt": 9}]}"#;
    let cases: [(&str, &str, &[Step]); 4] = [
        (COMMAND, RESULT, &[List("NAME,", "b")]),
        (COMMAND, &RESULT.replace("dst_addr", "other"), &[List("NAME,", "b")]),
        ("matrix check in", RESULT, &[Run("matrix convert", "in"), List("NAME,", "b")]),
        (COMMAND, &format!("{RESULT}\n{OTHER}"), &[List("NAME,", "b"), Instead("remove the results", OTHER, "")]),
    ];
    for (command, input, steps) in cases {
        follow(command, input, steps, "probe-7,0,10.5");
    }
}

#[test]
fn suggested_fixes_for_owping_logs_work() {
    const THERE: &str = "--- owping statistics from [a]:1 to [b]:2 ---
one-way delay min/median/max = 9/10.5/12 ms, (err=0.1 ms)
";
    const BACK: &str = "--- owping statistics from [b]:1 to [a]:2 ---
one-way delay min/median/max = 9/11/12 ms, (err=0.1 ms)
$";
    const COMMAND: &str = "matrix convert --from owping in";
    let both = format!("{THERE}{BACK}");
    let one_way = format!("{THERE}$");
    let two_names = both.replace("from [b]", "from [b.example]");
    let cases: [(&str, &str, &[Step]); 3] = [
        ("matrix check in", &both, &[Run("matrix convert", "in")]),
        (COMMAND, &one_way, &[Instead("without `-t`", "$", BACK)]),
        (COMMAND, &two_names, &[List("NAME,", "b,b\nb,b.example")]),
    ];
    for (command, input, steps) in cases {
        follow(command, input, steps, "a,0,10.5");
    }
}

#[test]
#[rustfmt::skip]
fn suggested_fixes_for_topologies_work() {
    const CONVERT: &str = "matrix convert in";
    const LAB: &str = "topology:\n  nodes: {a: {}, b: {}}\n  links:\n  - endpoints: [a:e1, b:e1]\n    KEY\n";
    const KOLLAPS: &str = "<experiment><services><service name='a'/><service name='b'/></services>\
        <links><link origin='a' dest='b' latency='50' upload='1Gbps' download='1Gbps'/></links></experiment>";
    const GML: &str = "graph [ node [ id 0 label \"a\" ] node [ id 1 label \"b\" ] edge [ source 0 target 1 KEY ] ]";
    let shaped = LAB.replace("a: {}", "a: {exec: [tc qdisc add dev e1 root netem delay 50ms]}");
    let cases: [(&str, &[Step]); 11] = [
        (&LAB.replace("KEY", "mtu: 1500"), &[Edit("netem: ", "mtu: 1500")]),
        (&LAB.replace("KEY", "delay: 50ms"), &[Edit("netem: ", "delay: 50ms")]),
        (&shaped.replace("KEY", "mtu: 1500"), &[Edit("netem: ", "mtu: 1500")]),
        (&LAB.replace("KEY", "type: wire\n    netem: [{delay: 50ms}]"), &[Edit("type: ", "type: wire")]),
        (&LAB.replace("KEY", "netem: [{delay: 50ms, loss: 1}]"), &[Run("matrix convert", "in")]),
        (&KOLLAPS.replace("latency", "delay"), &[Instead("expected latency", "delay", "latency")]),
        (&KOLLAPS.replace("<link ", "<edge "), &[Instead("only <link>", "<edge ", "<link ")]),
        (&GML.replace("KEY", "latency 50"), &[Run("matrix convert", "in")]),
        (&GML.replace("KEY", "latency_ticks 50"), &[Edit("latency_ms", "latency_ticks")]),
        (&GML.replace("KEY", "latency_ms 50 loss 0.1"), &[Run("matrix convert", "in")]),
        (&GML.replace("KEY", "rtt_ms 100"), &[Append("--split-rtt", "")]),
    ];
    for (input, steps) in cases {
        follow(CONVERT, input, steps, "a,0,50");
    }
    follow(CONVERT, &GML.replace("KEY", "x 1"), &[Edit("latency \"", "x 1")], "a,0,10");
    let twice = GML.replace("KEY", "latency_ms 5 ] edge [ source 1 target 0 latency_ms 7").replace("graph [", "graph [ x 1");
    follow(CONVERT, &twice, &[Edit("directed", "x 1")], "b,7,0");
}

#[test]
fn suggested_fixes_for_tcconfig_work() {
    const RULE: &str =
        r#"{"eth0": {"outgoing": {"dst_network=192.0.2.2/32": {"delay": "5ms", "loss": 1}}}}"#;
    let steps = [
        Append("--ignore", ""),
        List("NAME,", "b"),
        List("a,", "192.0.2.1"),
    ];
    let command = "matrix convert --from tcconfig a=in b=empty";
    follow(command, RULE, &steps, "a,0,5");
}
