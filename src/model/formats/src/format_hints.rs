//! Recognizes files of other tools that are not complete matrices, and suggests how to use them.

use super::{json_detection, ping};

/// Description of a ping log. Like the other descriptions here, it completes the sentence "FILE is
/// …".
const LOG: &str = "a ping, fping or mtr log; read it with `matrix convert --from ping \
    --split-rtt halves FROM,TO=FILE`";

const TCCONFIG: &str = "a tcconfig file, which covers only one host; combine the files of all \
    hosts with `matrix convert --from tcconfig --addresses FILE NAME=FILE NAME=FILE …`";

const OWPING: &str = "an owping log; read it with `matrix convert --from owping FILE…`";

const ATLAS: &str = "a list of RIPE Atlas results; read it with `matrix convert --from atlas \
    --split-rtt halves FILE…`";

const NETEM: &str = "a list of containerlab's netem settings per interface, without the links; \
    add the settings to a copy of the topology file as `netem`, and pass that copy";

const MINIEDIT: &str = "a MiniEdit drawing, which has only the link delays that were entered \
    by hand; write the delays between the hosts as a matrix, or the links as a containerlab \
    topology";

const ISTIO: &str = "a list of Prometheus metrics; Istio's request durations include server \
    processing time, so measure network delays with ping or `longhaul measure` instead";

const MUBENCH: &str = "a muBench work model; use it in a plan, as `application` or, in a \
    placement plan (`longhaul plan new placement`), as `services: {graph: FILE}`";

/// Pairs of a text prefix and a description of the files that start with it.
const STARTS: [(&str, &str); 14] = [
    ("--- owping", OWPING),
    ("?SNDlib", SNDLIB),
    ("PING ", LOG),
    ("PING6(", LOG),
    ("HPING ", LOG),
    ("Pinging ", LOG),
    ("64 bytes from ", LOG),
    ("Reply from ", LOG),
    ("Type escape sequence to abort", LOG),
    ("Sending 5, ", LOG),
    ("HOST: ", LOG),
    ("Start: ", LOG),
    ("Mtr_Version,", LOG),
    (
        "traceroute to ",
        "a traceroute log, which shows routes; measure delays with ping, fping or mtr",
    ),
];

const SNDLIB: &str = "an SNDlib network, which has positions but no delays; list its nodes as \
    `name,latitude,longitude` lines (SNDlib has the longitude first, as x) and compute delays with \
    `matrix generate cities`";

/// Pairs of an XML root element and a description of the files that have it.
const ROOTS: [(&str, &str); 4] = [
    ("network", SNDLIB),
    ("gexf", "a GEXF graph; save it as GraphML or GML"),
    ("MTR", LOG),
    (
        "mxfile",
        "a drawing; save the graph as GraphML, or write a table",
    ),
];

/// Returns a description of another tool's file, if its first characters or its JSON keys identify
/// it.
pub(super) fn describe(text: &str) -> Option<&'static str> {
    let start = text.trim_start();
    if let Some((_, what)) = STARTS.iter().find(|(known, _)| start.starts_with(known)) {
        return Some(what);
    }
    if start.lines().next().is_some_and(is_fping_line) {
        return Some(LOG);
    }
    if json_detection::is_json(text) {
        return describe_json(text);
    }
    if ping::recognises(text) {
        return Some(LOG);
    }
    if text
        .lines()
        .take(20)
        .any(|line| line.starts_with("--- owping"))
    {
        return Some(OWPING);
    }
    let has_metrics = start.starts_with("# HELP ") || start.lines().take(20).any(is_metric);
    has_metrics.then_some(ISTIO)
}

/// Returns `true` if a line is a Prometheus type declaration or an Istio sample.
fn is_metric(line: &str) -> bool {
    const TYPES: [&str; 5] = ["counter", "gauge", "histogram", "summary", "untyped"];
    if let Some(declaration) = line.strip_prefix("# TYPE ") {
        let kind = declaration.split_whitespace().nth(1);
        return kind.is_some_and(|kind| TYPES.contains(&kind));
    }
    let Some(name) = line.strip_prefix("istio_") else {
        return false;
    };
    let rest = name.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
    rest.starts_with('{') || rest.starts_with(' ') && rest.trim().parse::<f64>().is_ok()
}

/// Describes a muBench work model, completing the sentence "FILE is …". Returns `None` for other
/// texts.
pub fn describe_work_model(text: &str) -> Option<&'static str> {
    let is_model = text.trim_start().starts_with('{') && text.contains("\"external_services\"");
    is_model.then_some(MUBENCH)
}

/// Returns a description of another tool's JSON file, if its keys identify it.
fn describe_json(text: &str) -> Option<&'static str> {
    if contains_all(text, &["\"prb_id\"", "\"msm_id\""]) {
        return Some(ATLAS);
    }
    if contains_all(text, &["\"packet_loss\"", "\"interface\"", "\"jitter\""]) {
        return Some(NETEM);
    }
    if contains_all(
        text,
        &["\"hosts\"", "\"switches\"", "\"links\"", "\"opts\""],
    ) {
        return Some(MINIEDIT);
    }
    if contains_all(text, &["\"resultType\"", "\"metric\""]) {
        return Some(ISTIO);
    }
    describe_work_model(text).or_else(|| is_tcconfig(text).then_some(TCCONFIG))
}

fn contains_all(text: &str, keys: &[&str]) -> bool {
    keys.iter().all(|key| text.contains(key))
}

fn is_tcconfig(json: &str) -> bool {
    !json.contains("\"delays_ns\"")
        && (json.contains("\"outgoing\"") || json.contains("\"incoming\""))
}

/// Returns `true` if a line is output of `fping -c`, `-C` or `-l`, such as `10.0.0.2 : [0], 64
/// bytes, 0.05 ms (0.05 avg, 0% loss)`.
fn is_fping_line(line: &str) -> bool {
    let probes = line
        .split_once(" : ")
        .map(|(_, probes)| probes.trim_start());
    probes.is_some_and(|probes| {
        probes.starts_with("xmt/rcv/%") || probes.starts_with('[') && probes.contains(" bytes, ")
    })
}

/// Returns a description of another tool's XML file, if its root element identifies it.
pub(super) fn by_root(root: &str) -> Option<&'static str> {
    ROOTS
        .iter()
        .find(|(known, _)| *known == root)
        .map(|(_, what)| *what)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_prometheus_metrics_and_mubench_models() {
        for (text, expected) in [
            ("# HELP up x\n", Some(ISTIO)),
            ("# TYPE istio_requests_total counter\n", Some(ISTIO)),
            (
                "istio_requests_total{source_workload=\"a\"} 5\n",
                Some(ISTIO),
            ),
            ("istio_requests_total 5\n", Some(ISTIO)),
            (
                r#"{"data":{"resultType":"vector","result":[{"metric":{}}]}}"#,
                Some(ISTIO),
            ),
            (r#"{"s0":{"external_services":[]}}"#, Some(MUBENCH)),
            ("# TYPE of delays\nistio_a,istio_b\n0,1\n1,0\n", None),
            ("istio_a 0 1\nistio_b 1 0\n", None),
        ] {
            assert_eq!(describe(text), expected, "{text}");
        }
    }
}
