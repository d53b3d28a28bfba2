//! Checks that the memory and time of the parsers grow linearly on large adversarial inputs.

use std::time::Duration;

use crate::{bounds, named};

/// A function that generates an input of roughly the given number of bytes.
type Make = Box<dyn Fn(usize) -> String>;

/// Returns a generator that repeats `part` between `start` and `end`.
fn repeated(start: impl Into<String>, part: &'static str, end: &'static str) -> Make {
    let start = start.into();
    Box::new(move |size| [&start, &part.repeat(size / part.len()), end].concat())
}

/// Returns a generator that puts `part(0)`, `part(1)` and so on between `start` and `end`.
fn numbered(
    start: impl Into<String>,
    part: impl Fn(usize) -> String + 'static,
    end: &'static str,
) -> Make {
    let start = start.into();
    Box::new(move |size| {
        let mut text = start.clone();
        for number in 0.. {
            text.push_str(&part(number));
            if text.len() >= size {
                break;
            }
        }
        text + end
    })
}

/// Asserts that an input eight times as large takes less than 24 times as long, unless the time is
/// too short to measure.
fn check(inputs: &[(&str, &str, Make)]) {
    check_growth(inputs, (8_000, 64_000), 24);
}

/// Asserts that parsing each input of size `long` takes less than 100 ms, or less than `max_ratio`
/// times as long as at size `short`.
fn check_growth(inputs: &[(&str, &str, Make)], (short, long): (usize, usize), max_ratio: u32) {
    for (target, what, make) in inputs {
        let [short, long] = [short, long].map(|size| {
            let input = make(size);
            println!("{target}: {what}, {} bytes", input.len());
            bounds::within(input.len(), || (named(target).run)(input.as_bytes()))
        });
        println!("{:>9.3} s of {target}: {what}", long.as_secs_f64());
        assert!(
            long < Duration::from_millis(100) || long < short * max_ratio,
            "{target}: {what}: {short:?}, then {long:?}"
        );
    }
}

#[test]
fn large_graphs_scale_linearly() {
    let entity = |at: usize| {
        [
            "<!ENTITY e",
            &at.to_string(),
            " \"",
            &format!("&e{};", at - 1).repeat(10),
            "\">",
        ]
        .concat()
    };
    check(&[
        (
            "matrix_gml",
            "ampersands",
            repeated("graph [ node [ id 1 label \"", "&", "\" ] ]"),
        ),
        ("matrix_gml", "brackets", repeated("graph ", "[ a ", "")),
        (
            "matrix_gml",
            "nodes without edges",
            numbered("graph [\n", |number| format!("node [ id {number} ]\n"), "]"),
        ),
        (
            "matrix_gml",
            "attributes",
            numbered(
                "graph [ node [",
                |number| format!("a{number} {number} "),
                "] ]",
            ),
        ),
        ("matrix_gml", "blank lines", repeated("graph [", "\n", "]")),
        ("matrix_gml", "comments", repeated("#", "\n#", "")),
        (
            "matrix_gml",
            "makers",
            repeated("", "Creator x\n", "graph [ ]"),
        ),
        (
            "matrix_graphml",
            "elements",
            repeated("<graphml>", "<a>", ""),
        ),
        (
            "matrix_graphml",
            "comments",
            repeated("<graphml><graph>", "<!-- -->", "</graph></graphml>"),
        ),
        (
            "matrix_graphml",
            "keys",
            numbered(
                "<graphml>",
                |number| format!("<key id=\"{number}\"/>"),
                "<graph/></graphml>",
            ),
        ),
        (
            "matrix_graphml",
            "nodes",
            numbered(
                "<graphml><graph>",
                |number| format!("<node id=\"{number}\"/>\n"),
                "</graph></graphml>",
            ),
        ),
        (
            "matrix_graphml",
            "entities in entities",
            repeated(
                format!(
                    "<!DOCTYPE x [<!ENTITY e0 \"aaaaaaaaaa\">{}]><graphml><graph><node id=\"&e19;\"/></graph></graphml>",
                    (1..20).map(entity).collect::<String>()
                ),
                "\n",
                "",
            ),
        ),
    ]);
}

#[test]
fn large_matrices_scale_linearly() {
    check(&[
        ("matrix_csv", "one line", repeated("", "0,", "0")),
        ("matrix_csv", "one column", repeated("", "0\n", "")),
        (
            "matrix_csv",
            "comments",
            repeated("", "# c\n", "0,1\n1,0\n"),
        ),
        ("matrix_csv", "units", repeated("", "# unit: ms\n", "")),
        (
            "matrix_csv",
            "blank lines between",
            repeated("0,1\n", "\n", "1,0\n"),
        ),
        ("matrix_csv", "an open quote", repeated("0,\"", "1\n", "")),
        ("matrix_csv", "quotes", repeated("a,", "\"", "")),
        ("matrix_csv", "a long cell", repeated("0,", "1", "\n1,0\n")),
        (
            "matrix_csv",
            "a long name",
            repeated("a,", "b", "\n0,1\n1,0\n"),
        ),
        ("matrix_json", "lists in lists", repeated("", "[", "")),
        (
            "matrix_json",
            "objects in objects",
            repeated("", "{\"names\":", ""),
        ),
        (
            "matrix_json",
            "empty rows",
            repeated("{\"names\":[\"a\"],\"delays_ns\":[", "[],", "[]]}"),
        ),
        (
            "matrix_json",
            "names",
            repeated("{\"names\":[", "\"a\",", "\"b\"],\"delays_ns\":[[0]]}"),
        ),
        ("matrix_json", "a long key", repeated("{\"", "k", "\":1}")),
    ]);
}

#[test]
fn large_tables_scale_linearly() {
    check(&[
        (
            "pairs",
            "strangers",
            numbered("", |number| format!("a{number},b{number},1\n"), ""),
        ),
        (
            "addresses",
            "addresses",
            numbered(
                "",
                |number| format!("n,10.{}.{}.1\n", number / 256 % 256, number % 256),
                "",
            ),
        ),
        (
            "trace",
            "paths",
            numbered(
                "time,from,to,delay\n",
                |number| format!("{number},a{number},b,1\n"),
                "",
            ),
        ),
        (
            "trace",
            "one path",
            numbered(
                "time,from,to,delay\n",
                |number| format!("{},a,b,1\n", 100_000 - number),
                "",
            ),
        ),
        (
            "schedule",
            "steps",
            numbered(
                "apiVersion: longhaul/v1\ntimeline:\n",
                |n| format!("- {{at: {n}, matrix: a}}\n"),
                "",
            ),
        ),
        (
            "schedule",
            "lists in lists",
            repeated("apiVersion: longhaul/v1\ntimeline: ", "[", ""),
        ),
        (
            "ping",
            "targets",
            numbered("", |number| format!("t{number} : 1\n"), ""),
        ),
        (
            "ping",
            "replies",
            repeated("PING b (10.0.0.2)\n", "64 bytes from b: time=1 ms\n", ""),
        ),
        ("ping", "open brackets", repeated("", "[", "")),
        (
            "tcconfig",
            "objects in objects",
            repeated("", "{\"a\":", ""),
        ),
        (
            "tcconfig",
            "keys with escapes",
            numbered(
                "{",
                |number| format!("\"\\u0061{number}\":{{}},"),
                "\"z\":{}}",
            ),
        ),
        (
            "tcconfig",
            "rules",
            numbered(
                "{\"e\":{\"outgoing\":{",
                |number| {
                    format!(
                        "\"network=10.{}.{}.0/24\":{{\"delay\":1}},\n",
                        number / 256,
                        number % 256
                    )
                },
                "\"network=0.0.0.0/0\":{}}}}",
            ),
        ),
    ]);
}

/// The number of paths is quadratic: twice the nodes give four times the paths.
#[test]
fn node_lists_scale_quadratically() {
    let inputs: [(&str, &str, Make); 2] = [
        (
            "pairs",
            "a star",
            numbered("", |number| format!("hub,n{number},1\n"), ""),
        ),
        (
            "cities",
            "cities",
            numbered("", |number| format!("c{number},1,1\n"), ""),
        ),
    ];
    check_growth(&inputs, (8_000, 16_000), 3 * 4);
}

#[test]
fn large_documents_scale_linearly() {
    const HEAD: &str = "apiVersion: longhaul/v1\nmatrix: net.csv\n";
    let lists = |at: usize| {
        let below = format!("*b{}", at - 1);
        [
            format!("b{at}: &b{at} ["),
            vec![below; 10].join(", "),
            "]
"
            .to_owned(),
        ]
        .concat()
    };
    let bomb: String = (1..20).map(lists).collect();
    check(&[
        (
            "impairments",
            "rules",
            repeated(format!("{HEAD}paths:\n"), "- {from: a*, loss: 1%}\n", ""),
        ),
        (
            "impairments",
            "aliases of aliases",
            repeated(
                format!("{HEAD}b0: &b0 [x, x, x, x, x, x, x, x, x, x]\n{bomb}paths: *b19\n"),
                "\n",
                "",
            ),
        ),
        (
            "impairments",
            "merges",
            repeated(
                format!("{HEAD}defaults: &d {{loss: 1%}}\npaths:\n"),
                "- {<<: *d}\n",
                "",
            ),
        ),
        (
            "impairments",
            "lists in lists",
            repeated(format!("{HEAD}paths: "), "[", ""),
        ),
        (
            "impairments",
            "objects in objects",
            repeated(format!("{HEAD}paths: "), "{a: ", ""),
        ),
        (
            "impairments",
            "deeper and deeper",
            numbered(HEAD, |depth| format!("{}a:\n", " ".repeat(depth)), ""),
        ),
        (
            "impairments",
            "a long text",
            repeated(format!("{HEAD}defaults: {{loss: "), "5", "}\n"),
        ),
        ("impairments", "a long key", repeated(HEAD, "k", ": 1\n")),
        ("impairments", "documents", repeated(HEAD, "---\n", "")),
        (
            "impairments",
            "anchors",
            numbered(
                format!("{HEAD}paths:\n"),
                |number| format!("- &a{number} {{}}\n"),
                "",
            ),
        ),
        ("selector", "a long text", repeated("10.0.0.1 ", "t", "")),
        (
            "request",
            "lists in lists",
            repeated("{\"id\":1,\"request\":", "[", ""),
        ),
        (
            "request",
            "paths",
            repeated(
                "{\"id\":1,\"request\":{\"apply\":{\"backend\":\"auto\",\"row\":{\"exclusions\":[],\"paths\":[",
                "{\"selectors\":[],\"impairment\":{\"delay\":1}},",
                "{\"selectors\":[],\"impairment\":{\"delay\":1}}]}}}}",
            ),
        ),
        ("session", "one line", repeated("", "x", "")),
        (
            "session",
            "a name without end",
            repeated("{\"id\":1,\"request\":\"", "x", "\"}"),
        ),
        (
            "session",
            "cancellations",
            numbered("", |number| format!("{{\"cancel\":{number}}}\n"), ""),
        ),
        ("session", "empty lines", repeated("", "\n", "")),
    ]);
}
