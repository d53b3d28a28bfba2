//! Fuzz targets for plans, the proxy's files, and HTTP requests.

use std::collections::BTreeSet;
use std::path::Path;

use longhaul_application::{Application, traces};
use longhaul_core::yaml::{MAX_ERRORS, YamlLocation};
use longhaul_dataplane::proxy;
use longhaul_dataplane::serving::{FramingError, FramingParser};
use longhaul_experiment::plan::{MAX_TRIALS, PlanError};
use longhaul_experiment::trials::Plan;
use longhaul_experiment_kinds::placement::ServiceGraph;

use crate::claims;

pub(crate) const PLAN: &[&str] = &[
    "apiVersion: longhaul/v1\n",
    "name: it\n",
    "question: what\n",
    "testbed: simulation\n",
    "testbed: lab\n",
    "repetitions: 3\n",
    "seed: 7\n",
    "topologies: [{matrix: m.csv}]\n",
    "topologies: [{impairments: net.yaml}]\n",
    "strategies: [{policy: round-robin}]\n",
    "parameters: {alpha: 0.5}",
    "balancing:\n",
    "  duration: 20s\n",
    "timeline:\n",
    "  - {at: 5s, do: {fail: i1}}\n",
    "sweep:\n",
    "  - {vary: balancing.duration, over: [1s, 2s]}\n",
    "claims:\n",
    "  - {says: it, metric: jain, of: round-robin, between: [0, 1]}\n",
    "jitter: 1ms",
    "loss: 1%",
    "scale: 2",
    "add: 1ms",
    "&a ",
    "*a",
    "\n",
    "  ",
    ", ",
    "[",
    "]",
    "{",
    "}",
];

pub(crate) const APPLICATION: &[&str] = &[
    "{",
    "}",
    "\"a\": {\"external_services\": [], \"internal_service\": {\"f\": {\"mean_response_size\": 1}}}",
    "\"b\": {\"external_services\": [{\"seq_len\": 1, \"services\": [\"a\"]}], \"internal_service\": {\"f\": {\"mean_response_size\": 2}}}",
    "\"probabilities\": {\"a\": 0.5}",
    "\"cpu-requests\": \"500m\"",
    "\"memory-requests\": \"1Gi\"",
    ", ",
    "1e300",
    "-1",
    "apiVersion: longhaul/v1\n",
    "services: [{name: a, cpu: 1, memory: 1}]\n",
    "requests: {x: {to: a, times: 2}}\n",
    "\n",
];

/// Parses a service graph or a muBench work model, and checks that all calls refer to existing
/// services.
pub(crate) fn application(bytes: &[u8]) {
    match ServiceGraph::parse("application", bytes) {
        Err(error) => claims::message(&error),
        Ok(graph) => {
            let services = graph.services.len();
            let calls = graph.requests.iter().flat_map(|kind| &kind.calls);
            assert!(calls.into_iter().all(|call| call.to < services));
            assert!(
                graph
                    .edges
                    .iter()
                    .all(|edge| edge.from.max(edge.to) < services)
            );
        }
    }
}

pub(crate) const SPANS: &[&str] = &[
    r#"{"traceId":"1","id":"3","parentId":"2","localEndpoint":{"serviceName":"c"}},"#,
    r#""kind":"CLIENT","#,
    r#""shared":true,"#,
    r#""duration":18446744073709551615,"#,
    r#"{"result":"#,
    "null",
    "-1",
    "1e300",
    "[",
    "]",
    "{",
    "}",
    "\n",
];

/// Imports traces, and checks that the written application can be read back.
pub(crate) fn spans(bytes: &[u8]) {
    match traces::import(bytes) {
        Err(error) => claims::message(&error),
        Ok(imported) => {
            let read = Application::parse("application", imported.to_yaml().as_bytes());
            assert_eq!(read.ok(), Some(imported.application));
        }
    }
}

const MATRIX: &[u8] = b",a,b\na,0,10\nb,10,0\n";
const IMPAIRMENTS: &[u8] =
    b"apiVersion: longhaul/v1\nmatrix: m.csv\ndefaults: {jitter: 2ms, loss: 1%}\n";

/// Loads a plan that may refer to a fixed matrix and impairment file, and checks its trials or its
/// errors.
pub(crate) fn plan(bytes: &[u8]) {
    // Skip generators, which turn a few bytes into large matrices and have their own limits.
    let text = String::from_utf8_lossy(bytes);
    if ["addition", "regions", "cities"]
        .iter()
        .any(|generator| text.contains(generator))
    {
        return;
    }
    let read = |path: &Path| {
        Ok(match path.to_str() {
            Some("plan.yaml") => bytes.to_vec(),
            Some("net.yaml") => IMPAIRMENTS.to_vec(),
            _ => MATRIX.to_vec(),
        })
    };
    match Plan::load(Path::new("plan.yaml"), read) {
        Err(error) => {
            let mistakes = error.each();
            assert!(mistakes.len() <= MAX_ERRORS, "too many to read");
            for mistake in &mistakes {
                check_error(mistake, bytes);
            }
        }
        Ok(plan) => {
            let trials: BTreeSet<_> = plan.trials().take(1_000).map(|trial| trial.id).collect();
            assert!(!trials.is_empty(), "a plan of nothing");
            let count: usize = plan
                .points
                .iter()
                .map(|point| point.topologies.len() * point.strategies.len())
                .sum();
            assert!(count as u64 * u64::from(plan.repetitions) <= MAX_TRIALS);
            for point in &plan.points {
                assert_ne!(point.scenario.describe(), []);
                assert!(
                    point
                        .topologies
                        .iter()
                        .all(|topology| topology.matrix.len() == 2)
                );
            }
        }
    }
}

/// Asserts that a plan error is one line, with a position inside the file.
fn check_error(mistake: &PlanError, bytes: &[u8]) {
    claims::message(mistake);
    if let PlanError::Plan { spot, .. } = mistake {
        match *spot {
            YamlLocation::At { line, .. } | YamlLocation::Line(line) => {
                claims::line_within(line, bytes);
            }
            YamlLocation::File => {}
        }
    }
}

pub(crate) const PROXY: &[&str] = &[
    "apiVersion: longhaul/v1\n",
    "listen: 127.0.0.1:0\n",
    "admin: unix:/run/p.sock\n",
    "instances: i.yaml\n",
    "serviceHeader: X-Service\n",
    "probes: {listen: '0.0.0.0:9', interval: 1s}\n",
    "limits: {inFlight: 5}\n",
    "timeouts: {request: 1s}\n",
    "services:\n",
    "  - {name: a, policy: qedgeproxy}\n",
    "parameters: {gamma: 0.5}",
    "qos: {within: 80ms, atLeast: 0.9, window: 10s}",
    "  - {name: a, service: s, address: '10.0.0.1:80', probe: '[fd00::1]:9'}\n",
    ".nan",
    ".inf",
    "&a ",
    "*a",
    "<<: ",
    "\n",
    "{",
    "}",
    "[",
    "]",
];

/// Parses a proxy configuration, and checks that its values are within the bounds that the rest of
/// the proxy relies on.
pub(crate) fn proxy_config(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return;
    };
    match proxy::parse("proxy.yaml", text) {
        Err(error) => claims::message(&error),
        Ok(config) => {
            assert!(
                !config.services.is_empty()
                    && config.limits.in_flight > 0
                    && config.limits.connections > 0
            );
            let shares = config.services.values().map(|service| service.qos.at_least);
            assert!(shares.into_iter().all(|share| (0.0..=1.0).contains(&share)));
            assert!(
                config
                    .services
                    .iter()
                    .all(|(name, service)| *name == service.name)
            );
        }
    }
}

/// Checks that the parsed instances are sorted and unique.
pub(crate) fn instances(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return;
    };
    match proxy::parse_instances("instances.yaml", text) {
        Err(error) => claims::message(&error),
        Ok(instances) => {
            let names: Vec<_> = instances
                .iter()
                .map(|instance| (&instance.service, &instance.name))
                .collect();
            assert!(names.windows(2).all(|pair| pair[0] < pair[1]), "{names:?}");
        }
    }
}

pub(crate) const HTTP: &[&str] = &[
    "GET / HTTP/1.1\r\n",
    "POST /x HTTP/1.1\r\n",
    "GET / HTTP/1.0\r\n",
    "Host: a\r\n",
    "Content-Length: 5\r\n",
    "Content-Length: 0\r\n",
    "Transfer-Encoding: chunked\r\n",
    "\r\n",
    "\n",
    "\r",
    "5\r\nhello\r\n",
    "0\r\n\r\n",
    "5;x=y\r\n",
    "T: 1\r\n",
    " ",
    "\t",
    ":",
    "hello",
    "ffffffffffffffff\r\n",
];

/// Checks three properties of the HTTP framing parser: the result does not depend on how the input
/// is split, the messages before a rejected one are complete, and more input does not change a
/// rejection.
pub(crate) fn http(bytes: &[u8]) {
    let whole = FramingParser::default().feed(bytes);
    for size in [1, 2, 3, 7, 64] {
        let mut framing = FramingParser::default();
        let pieces = bytes.chunks(size).try_for_each(|piece| framing.feed(piece));
        assert_eq!(what(pieces), what(whole), "in pieces of {size}");
    }
    let Err(FramingError { at, in_head, .. }) = whole else {
        return;
    };
    assert!(
        at < bytes.len().max(1),
        "refused at {at} of {}",
        bytes.len()
    );
    if in_head {
        let mut framing = FramingParser::default();
        assert_eq!(framing.feed(&bytes[..at]), Ok(()));
        assert!(
            !framing.is_in_head() && !framing.is_in_body(),
            "what stands before is not whole"
        );
    }
    let longer = [bytes, b"GET / HTTP/1.1\r\nHost: a\r\n\r\n"].concat();
    assert_eq!(FramingParser::default().feed(&longer), whole);
}

fn what(verdict: Result<(), FramingError>) -> Option<&'static str> {
    verdict.err().map(|refusal| refusal.what)
}
