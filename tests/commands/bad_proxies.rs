//! Error messages for invalid proxy configurations and instance lists.

use crate::refusals::{Outcome, assert_refused, longhaul};

const PROXY: &str = "\
apiVersion: longhaul/v1
listen: 127.0.0.1:0
instances: instances.yaml
seed: 1
limits: {inFlight: 100}
timeouts: {request: 30s}
services:
  - {name: a, policy: round-robin}
";

const INSTANCES: &str = "\
apiVersion: longhaul/v1
instances:
  - {name: a, service: s, address: '10.0.0.1:80'}
";

fn check(proxy: &str, instances: &str) -> Outcome {
    longhaul(
        "proxy --check --config proxy.yaml",
        &[("proxy.yaml", proxy), ("instances.yaml", instances)],
    )
}

#[test]
#[rustfmt::skip]
fn rejects_bad_documents() {
    assert_refused(|proxy| check(proxy, INSTANCES), PROXY, &[
        (PROXY, "", "proxy.yaml:1:1: unexpected end of file"),
        (PROXY, "- a\n", "proxy.yaml:1:1: expected a mapping, as in {name: value}"),
        (PROXY, "listen: [\n", "proxy.yaml:1:9: expected a string"),
        ("apiVersion: longhaul/v1\n", "", "proxy.yaml:1:1: missing field `apiVersion`"),
        ("longhaul/v1", "longhaul/v9", "proxy.yaml:1:13: unsupported apiVersion `longhaul/v9`; expected longhaul/v1"),
        ("seed: 1", "seed: 1\ncolour: red",
         "proxy.yaml:5:1: unknown field `colour` … apiVersion, listen"),
        ("seed: 1", "seed: 1\ninstances: j.yaml", "proxy.yaml:5:1: duplicate key `instances`; remove one"),
        ("listen: 127.0.0.1:0\n", "", "proxy.yaml:1:1: missing field `listen`"),
        ("127.0.0.1:0", "localhost:80", "proxy.yaml:2:9: `localhost:80` … address with a port"),
        ("127.0.0.1:0", "127.0.0.1", "proxy.yaml:2:9: `127.0.0.1` … address with a port"),
        ("seed: 1", "seed: 1\nadmin: 0.0.0.0:9090",
         "proxy.yaml:5:8: … 0.0.0.0 … not a loopback address; use 127.0.0.1:PORT or unix:FILE"),
        ("instances: instances.yaml\n", "", "proxy.yaml:1:1: missing field `instances`"),
        ("seed: 1", "seed: 1\nserviceHeader: 'a b'", "proxy.yaml:5:16: `a b` is not a header name"),
        ("seed: 1", "seed: -1", "proxy.yaml:4:7: expected a whole number, 0 or more"),
        ("seed: 1", "seed: 1\nprobes: {interval: 1s}", "proxy.yaml:5:9: missing field `listen`"),
        ("seed: 1", "seed: 1\nprobes: {listen: '0.0.0.0:9', interval: 1ms}",
         "proxy.yaml:5:41: 1ms … from 10ms to 3600s"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_limits_and_timeouts() {
    assert_refused(|proxy| check(proxy, INSTANCES), PROXY, &[
        ("inFlight: 100", "requests: 5",
         "proxy.yaml:5:10: unknown field `requests`, expected one of connections, inFlight, headBytes"),
        ("100", "-1", "proxy.yaml:5:20: expected a whole number, 0 or more"),
        ("100", "0", "proxy.yaml:5:20: 0 … from 1 to 1000000"),
        ("inFlight", "headBytes", "proxy.yaml:5:21: 100 … from 8192 to 131072"),
        ("request", "answer", "proxy.yaml:6:12: unknown field `answer` … connect, request"),
        ("30s", "30", "proxy.yaml:6:21: `30` … not a duration … 20ms"),
        ("30s", "0ms", "proxy.yaml:6:21: 0ms … from 1ms to 86400s"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_services() {
    assert_refused(|proxy| check(proxy, INSTANCES), PROXY, &[
        ("services:\n  - {name: a, policy: round-robin}", "services: []",
         "proxy.yaml:7:11: no services are configured; list at least one"),
        ("round-robin}", "round-robin}\n  - {name: a, policy: proximity}",
         "proxy.yaml:9:12: service `a` is listed twice; remove one"),
        ("name: a", "name: ''",
         "proxy.yaml:8:12: `` … not a valid name … up to 64 letters, digits"),
        ("name: a", "name: a b",
         "proxy.yaml:8:12: `a b` … not a valid name … up to 64 letters, digits"),
        ("round-robin", "guess",
         "proxy.yaml:8:23: unknown policy `guess` … round-robin, least-outstanding"),
        (", policy: round-robin", "", "proxy.yaml:8:12: the service has no policy; set `policy` or `program`"),
        ("round-robin", "round-robin, program: [./mine]",
         "proxy.yaml:8:45: a service can have a `policy` or a `program`, but not both"),
        ("policy: round-robin", "program: []", "proxy.yaml:8:24: the command is empty; `program` must name a program to run"),
        ("round-robin", "round-robin, parameters: {x: 1}",
         "proxy.yaml:8:52: `x` is not a parameter of round-robin; its parameters: start"),
        ("round-robin", "qedgeproxy, parameters: {gamma: 2}",
         "proxy.yaml:8:55: invalid value `2` for gamma; expected a number from 0 to 1"),
        ("round-robin", "round-robin, protocol: h3",
         "proxy.yaml:8:46: unknown protocol `h3`; expected one of: http1, h2c"),
        ("round-robin", "round-robin, protocol: [h2c]", "proxy.yaml:8:46: expected a string"),
        ("round-robin", "round-robin, qos: {within: 80}",
         "proxy.yaml:8:50: `80` … not a duration … 20ms"),
        ("round-robin", "round-robin, qos: {atLeast: 1.2}", "proxy.yaml:8:51: 1.2 … from 0 to 1"),
        ("round-robin", "round-robin, qos: {atLeast: .nan}", "proxy.yaml:8:51: NaN … from 0 to 1"),
        ("round-robin", "round-robin, qos: {window: 0s}", "proxy.yaml:8:50: 0ms … from 1ms to 86400s"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_instances() {
    assert_refused(|instances| check(PROXY, instances), INSTANCES, &[
        (INSTANCES, "", "instances.yaml:1:1: unexpected end of file"),
        (INSTANCES, "  - {name: a, service: s, address: '10.0.0.1:80'}\n",
         "instances.yaml:1:3: expected a mapping, as in {name: value}"),
        (INSTANCES, r#"{"apiVersion": "longhaul/v1", "instances": [{"name": "a", "service": "s", "addr"#,
         "instances.yaml:1:75: unclosed quote"),
        ("apiVersion: longhaul/v1\n", "", "instances.yaml:1:1: missing field `apiVersion`"),
        ("longhaul/v1", "longhaul/v9",
         "instances.yaml:1:13: unsupported apiVersion `longhaul/v9`; expected longhaul/v1"),
        ("instances:\n  - {name: a, service: s, address: '10.0.0.1:80'}\n", "",
         "instances.yaml:1:1: missing field `instances`"),
        ("80'}", "80'}\n  - {name: a, service: s, address: '10.0.0.1:80'}",
         "instances.yaml:4:12: instance `a` of service `s` is listed twice; remove one"),
        ("'}", "', weight: 3}", "instances.yaml:3:51: unknown field `weight` … name, service"),
        ("name: a", "name: a b",
         "instances.yaml:3:12: `a b` … not a valid name … up to 64 letters, digits"),
        ("service: s", &format!("service: {}", "s".repeat(65)),
         "instances.yaml:3:24: `ssssssssssssssssssssssssssssssssssssssss…` … not a valid name … up to 64 letters, digits"),
        (", address: '10.0.0.1:80'", "", "instances.yaml:3:5: missing field `address`"),
        ("10.0.0.1", "host", "instances.yaml:3:36: `host:80` … address with a port"),
        (":80", "", "instances.yaml:3:36: `10.0.0.1` … address with a port"),
        ("'}", "', probe: '10.0.0.1'}", "instances.yaml:3:58: `10.0.0.1` … address with a port"),
    ]);
}
