//! Fuzz targets for matrices: accepted input must round-trip, and errors must be well formed.

use longhaul_formats::csv::{CsvOptions, Delimiter, to_csv};
use longhaul_formats::topology::{parse_schedule, parse_topology};
use longhaul_formats::{DelayUnit, ReadOptions, RttSplit, parse, to_gml, to_json};
use longhaul_matrix::DelayMatrix;

use longhaul_core::units::Span;

use crate::claims;

pub(crate) const CSV: &[&str] = &[
    ",",
    ";",
    "\t",
    "\n",
    "\r\n",
    "\"",
    "# unit: us\n",
    "# unit: s\n",
    "# kind: rtt\n",
    "# kind: one-way\n",
    "# source: a\n",
    "# date: 2024\n",
    "#",
    "ms",
    "us",
    "ns",
    "s",
    "min",
    " ",
    "0",
    "n1",
    "-",
    ".",
    "5e3",
    "\n\n",
];
pub(crate) const JSON: &[&str] = &[
    "{",
    "}",
    "[",
    "]",
    ",",
    ":",
    "\"names\"",
    "\"delays_ns\"",
    "\"unit\"",
    "\"source\"",
    "\"date\"",
    "\"comments\"",
    "\"ns\"",
    "\"a\"",
    "null",
    "true",
    "\\n",
    "\\u001b",
    "[[0,1],[1,0]]",
    "60000000000",
    "-1",
    "1.0",
    "NaN",
    "[[0,12],[13,0]]",
    "{\"a\":{\"b\":1},\"b\":{\"a\":2}}",
    "{\"from\":\"a\",\"to\":\"b\",\"rtt_ms\":2}",
    "\"nodes\"",
    "\"links\"",
    "\"matrix\"",
];
pub(crate) const GML: &[&str] = &[
    "graph [",
    "node [",
    "edge [",
    "]",
    "id ",
    "label ",
    "source ",
    "target ",
    "latency ",
    "directed 1",
    "paths \"direct\"",
    "\"10 ms\"",
    "\"",
    "&quot;",
    "&#27;",
    "&#10;",
    "&",
    ";",
    "packet_loss 0.0",
    "jitter 1",
    "rtt_us 1.E-05",
    "delayms 3",
    "comment \"c\"",
    "Creator \"x\"\n",
    "#",
    "date \"d\"",
    "\n",
];
pub(crate) const GRAPHML: &[&str] = &[
    "<graphml>",
    "</graphml>",
    "<graph edgedefault=\"undirected\">",
    "</graph>",
    "<node id=\"a\"/>",
    "<edge source=\"a\" target=\"b\">",
    "</edge>",
    "<data key=\"latency\">1ms</data>",
    "<key id=\"d0\" attr.name=\"latency\"/>",
    "<?xml version=\"1.0\"?>",
    "<!--",
    "-->",
    "<!DOCTYPE x [<!ENTITY a \"b\">]>",
    "&a;",
    "&#27;",
    "&amp;",
    "<![CDATA[",
    "]]>",
    "\"",
    "<",
    ">",
    "/>",
    "key=",
    "\n",
];

pub(crate) const TOPOLOGY: &[&str] = &[
    "<experiment>",
    "</experiment>",
    "<service name=\"a\"/>",
    "<service name=\"b\"/>",
    "<bridge name=\"s\"/>",
    "<link origin=\"a\" dest=\"b\" latency=\"1\" upload=\"1Mbps\" download=\"1Gbps\"/>",
    "<schedule origin=\"a\" dest=\"b\" time=\"1\" action=\"leave\"/>",
    "<schedule name=\"s\" time=\"2.5\" action=\"join\"/>",
    " jitter=\"1e3\"",
    " drop=\"0.5\"",
    "topology:\n",
    "  nodes: {a: {}, b: {kind: bridge}}\n",
    "  links:\n",
    "    - endpoints: [a:1, b:1]\n",
    "      netem: [{delay: 5ms, jitter: 1ms, loss: 1}, {rate: 1000}]\n",
    "    - endpoints: [{node: a, netem: {delay: 1m}}, {node: b}]\n",
    "host",
    "1h",
    "0",
    "\n",
];

/// Parses a topology and its schedule, and checks that both are consistent.
pub(crate) fn topology(bytes: &[u8]) {
    let options = ReadOptions::default();
    let paths = match parse_topology("file", bytes, options) {
        Ok(paths) => paths,
        Err(error) => return claims::refusal(&error, bytes),
    };
    if let Some((paths, _)) = &paths {
        let n = paths.matrix.len();
        assert_eq!(paths.effects.len(), n * n);
        let delays = paths.effects.iter().map(|effects| effects.delay);
        assert!(delays.eq(paths.matrix.delays().iter().copied()));
    }
    let Ok(text) = std::str::from_utf8(bytes) else {
        return;
    };
    match parse_schedule("file", text) {
        Ok(Some((schedule, _))) => {
            let ats = schedule.steps.iter().map(|step| step.at);
            assert!(ats.is_sorted_by(|earlier, later| earlier < later));
            assert_eq!(schedule.steps[0].at, Span::ZERO);
        }
        Ok(None) => {}
        Err(error) => claims::refusal(&error, bytes),
    }
}

/// Derives a delay unit from the input's length, so that the fuzzer exercises all units.
fn unit(bytes: &[u8]) -> Option<DelayUnit> {
    [
        None,
        Some(DelayUnit::Ns),
        Some(DelayUnit::Us),
        Some(DelayUnit::Ms),
        Some(DelayUnit::S),
    ][bytes.len() % 5]
}

/// Returns the most permissive read options.
pub(crate) fn lenient(bytes: &[u8]) -> ReadOptions {
    let split_rtt = Some(RttSplit::Halves);
    ReadOptions {
        split_rtt,
        latency_unit: unit(bytes),
        ignore_unsupported: true,
        ..ReadOptions::default()
    }
}

/// Parses with strict and with lenient options. A matrix that the strict options accept must not
/// change with `ignore_unsupported`.
pub(crate) fn any(bytes: &[u8]) {
    let strict = parse("file", bytes, ReadOptions::default());
    let lenient = parse("file", bytes, lenient(bytes));
    for result in [&strict, &lenient] {
        match result {
            Ok(matrix) => assert_round_trips(matrix),
            Err(error) => claims::refusal(error, bytes),
        }
    }
    if let Ok(strict) = strict {
        let dropping = ReadOptions {
            ignore_unsupported: true,
            ..ReadOptions::default()
        };
        assert_eq!(Some(strict), parse("file", bytes, dropping).ok());
    }
}

/// Asserts that writing and reading `matrix` in every format preserves its delays exactly.
pub(crate) fn assert_round_trips(matrix: &DelayMatrix) {
    // Skip large matrices. A short list may name many nodes, and the resource limits are meant for
    // parsing, not for writing all paths.
    if matrix.len() > 64 {
        return;
    }
    let again = read("json", &to_json(matrix));
    assert_eq!(
        (again.names(), again.delays(), &again.metadata),
        (matrix.names(), matrix.delays(), &matrix.metadata)
    );
    // Comments do not depend on the unit, so test only one unit if there are thousands of comments.
    let units = if matrix.metadata.comments.len() > 1_000 {
        1
    } else {
        4
    };
    for unit in [DelayUnit::Ns, DelayUnit::Us, DelayUnit::Ms, DelayUnit::S]
        .into_iter()
        .take(units)
    {
        for delimiter in [Delimiter::Comma, Delimiter::Semicolon, Delimiter::Tab] {
            let text = to_csv(
                matrix,
                CsvOptions {
                    unit,
                    names: true,
                    delimiter,
                },
            );
            let again = read("csv", &text);
            assert_eq!(
                (again.names(), again.delays()),
                (matrix.names(), matrix.delays()),
                "{text}"
            );
            assert_eq!(
                to_csv(
                    &again,
                    CsvOptions {
                        unit,
                        names: true,
                        delimiter
                    }
                ),
                text,
                "metadata change"
            );
        }
        let text = to_csv(
            matrix,
            CsvOptions {
                unit,
                names: false,
                delimiter: Delimiter::Comma,
            },
        );
        assert_eq!(read("csv", &text).delays(), matrix.delays(), "{text}");
    }
    let text = to_gml(matrix);
    let again = read("gml", &text);
    assert_eq!(
        (again.names(), again.delays(), &again.metadata),
        (matrix.names(), matrix.delays(), &matrix.metadata),
        "{text}"
    );
}

fn read(format: &str, text: &str) -> DelayMatrix {
    parse(format, text.as_bytes(), ReadOptions::default())
        .unwrap_or_else(|error| panic!("{error}\n{text}"))
}
