//! Applies the fixes that error messages about tables and lists suggest, and checks the resulting
//! delays.

use crate::refusals::run;

/// A fix that an error message suggests. Each string is the start of a backticked snippet in that
/// message.
#[derive(Debug, Clone, Copy)]
enum Advice {
    /// Appends the suggested text to the command line.
    Option(&'static str),
    /// Runs the suggested text as the command.
    Command(&'static str),
    /// Inserts the suggested text as the first line of the input file.
    FirstLine(&'static str),
    /// Replaces the first occurrence of the first string in the input file with the suggested text.
    Replace(&'static str, &'static str),
    /// A fix that is suggested in prose. The fields are a phrase from the message, the text to
    /// replace in the input file, and its replacement.
    Edit(&'static str, &'static str, &'static str),
}

use Advice::{Command, Edit, FirstLine, Replace};

/// Returns the last backticked snippet in `message` that begins with `start`.
fn quoted<'m>(message: &'m str, start: &str) -> &'m str {
    let found = message
        .split('`')
        .skip(1)
        .step_by(2)
        .filter(|part| part.starts_with(start))
        .last();
    found.unwrap_or_else(|| panic!("no `{start}…` in: {message}"))
}

/// Runs `command` on `file`, applies the fixes (`advice`) that its error message suggests, and
/// asserts that the output then contains the `expected` row.
fn assert_advice_works(command: &str, file: &str, advice: &[Advice], expected: &str) {
    let ((_, message), _) = run(&format!("{command} t"), &[("t", file)]);
    let mut command = command.to_owned();
    let mut file = file.to_owned();
    for step in advice {
        match *step {
            Advice::Option(start) => command = format!("{command} {}", quoted(&message, start)),
            Command(start) => command = quoted(&message, start).replace("longhaul ", ""),
            FirstLine(start) => file = format!("{}\n{file}", quoted(&message, start)),
            Replace(old, start) => file = file.replacen(old, quoted(&message, start), 1),
            Edit(phrase, old, new) => {
                assert!(message.contains(phrase), "no `{phrase}` in: {message}");
                file = file.replace(old, new);
            }
        }
    }
    let ((code, error), output) = run(&format!("{command} t"), &[("t", &file)]);
    assert_eq!(code, Some(0), "{message}{command}\n{file}\n{error}");
    assert!(
        output.lines().any(|row| row == expected),
        "{message}{command}\n{file}\n{output}"
    );
}

const CONVERT: &str = "matrix convert";
const SPLIT: Advice = Advice::Option("--split-rtt");
const ONE_WAY: Advice = FirstLine("# kind: one-way");
const AS_TABLE: Advice = Command("matrix convert --from table");

#[test]
#[rustfmt::skip]
fn suggested_fixes_for_matrices_work() {
    let cases: &[(&str, &[Advice], &str)] = &[
        ("# kind: rtt\n,a,b\na,0,8\nb,6,0\n", &[SPLIT], "a,0,4"),
        ("RTT,a,b\na,0,8\nb,6,0\n", &[SPLIT], "a,0,4"),
        ("RTT,a,b\na,0,8\nb,6,0\n", &[ONE_WAY], "a,0,8"),
        (",a,b\na,1,8\nb,6,1\n", &[AS_TABLE, SPLIT], "a,0,4"),
        (",a,b\na,1,8\nb,6,1\n", &[AS_TABLE, ONE_WAY], "a,0,8"),
        (",a,b,c\na,0,1,2\nb,0,0,3\nc,0,0,0\n", &[AS_TABLE, ONE_WAY], "c,2,3,0"),
        ("dst,a,b\na,0,8\nb,6,0\n", &[FirstLine("# rows: receivers")], "a,0,6"),
        ("dst,a,b\na,0,8\nb,6,0\n", &[FirstLine("# rows: senders")], "a,0,8"),
        ("To \\ From,a,b\na,0,8\nb,6,0\n", &[Advice::Option("--rows")], "a,0,8"),
        (";a;b\na;0;1.250\nb;1.251;0\n", &[FirstLine("# decimal: point")], "a,0,1.25"),
        ("sep=;\n;a;b\na;0;1.250\nb;1.251;0\n", &[FirstLine("# decimal: comma")], "a,0,1250"),
        (",1,2\n1,,3\n2,3,\n", &[Replace("", "0")], "n1,0,1,2"),
        (",1,2\n1,,3\n2,3,\n", &[Replace("", "node")], "1,0,3"),
        ("Latency (US),a,b\na,0,8\nb,6,0\n", &[Edit("us, s or ns instead", "US", "us")], "a,0,0.008"),
        (",a,b\n,s,s\na,0,8\nb,6,0\n", &[Edit("not supported; remove it", ",s,s\n", ""), FirstLine("# unit")], "a,0,8"),
        (",a,b,sum\na,0,8,8\nb,6,0,8\n", &[Edit("remove the column", ",sum", ""), Edit("`sum`", ",8\n", "\n")], "a,0,8"),
        (r#"{"names": ["a", "b"], "unit": "ms", "delays_ns": [[0, 8], [6, 0]]}"#, &[Replace("delays_ns", "delays")], "a,0,8"),
        (r#"{"a": {"b": 8}, "b": {"a": 6}}"#, &[Advice::Option("--rows")], "a,0,6"),
    ];
    for (file, advice, expected) in cases {
        assert_advice_works(CONVERT, file, advice, expected);
    }
}

#[test]
#[rustfmt::skip]
fn suggested_fixes_for_lists_work() {
    const DROP: Advice = Command("matrix convert --from pairs");
    const DERIVE: Advice = Command("longhaul matrix generate pairs");
    let cases: &[(&str, &[Advice], &str)] = &[
        ("from,to,delay\na,b,1\nb,c,2\n", &[DERIVE], "a,0,1,3"),
        (r#"[{"from": "a", "to": "b", "delay": 1}, {"from": "b", "to": "c", "delay": 2}]"#, &[DERIVE], "a,0,1,3"),
        ("from,to,delay,loss\na,b,8,1\n", &[DROP], "a,0,8"),
        (r#"[{"from": "a", "to": "b", "delay": 8, "loss": 1}]"#, &[DROP], "a,0,8"),
        (r#"[{"from": "a", "to": "b", "rtt": 8}]"#, &[SPLIT], "a,0,4"),
        ("from,to,rtt\na,b,8\n", &[ONE_WAY], "a,0,8"),
        ("from,to,slowness\na,b,8\n", &[Replace("slowness", "delay_us")], "a,0,0.008"),
        ("from,to,latency_rank\na,b,8\n", &[Replace("latency_rank", "delay_")], "a,0,8"),
        ("from,to,time,slowness\na,b,1,8\n", &[Replace("slowness", "delay")], "a,0,8"),
        ("from,to,delay,scale\na,b,8,us\n", &[Replace("scale", "unit")], "a,0,0.008"),
        ("from,to,delay,size\na,b,8,64\na,b,10,1500\n", &[DROP], "a,0,9"),
        ("x1,x2,x3,delay\nq,a,b,8\n", &[Replace("x2", "from"), Replace("x3", "to")], "a,0,8"),
        ("from,to,delay,\na,b,8,us\n", &[Edit("name the column", "delay,", "delay,unit")], "a,0,0.008"),
    ];
    for (file, advice, expected) in cases {
        assert_advice_works(CONVERT, file, advice, expected);
    }
}

#[test]
#[rustfmt::skip]
fn suggested_fixes_for_other_formats_work() {
    const TABLE: &str = "matrix convert --from table";
    // A quarter of the equator is 10,007.5 km: half of 3.956 ms + 19.83 µs for each km.
    const APART: &str = "a,0,101.205";
    let cases: &[(&str, &str, &[Advice], &str)] = &[
        (TABLE, ",a,b\na,,8\nb,,\n", &[SPLIT], "b,4,0"),
        (TABLE, ",a,b\na,,8\nb,,\n", &[ONE_WAY], "b,8,0"),
        (TABLE, "[[0, 8], [6, 0]]", &[Command("matrix convert")], "n1,0,8"),
        ("matrix convert --from pairs", "[[0, 8], [6, 0]]", &[Command("matrix convert")], "n1,0,8"),
        ("matrix convert --split-rtt halves", "from,to,one way\na,b,8\n", &[FirstLine("# kind")], "a,0,4"),
        (CONVERT, "name,lat,lon\na,0,10\nb,0,100\n", &[Command("longhaul matrix generate")], APART),
        ("matrix generate cities", "a,10,0\nb,100,0\n", &[FirstLine("name,")], APART),
        ("matrix generate cities", "name,lat (x10),lon\na,0,10\nb,0,100\n", &[Edit("write degrees instead", "x10", "degrees")], APART),
    ];
    for (command, file, advice, expected) in cases {
        assert_advice_works(command, file, advice, expected);
    }
}
