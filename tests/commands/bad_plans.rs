//! Error messages for invalid plans.

use crate::refusals::{Outcome, assert_errors, assert_refused, longhaul};

const PLAN: &str = "\
apiVersion: longhaul/v1
name: good
question: what is wrong?
testbed: simulation
seed: 1
topologies: [{name: two, matrix: m.csv}]
strategies: [{name: turn, policy: round-robin}]
balancing:
  duration: 20s
  service: {time: {fixed: 5ms}}
  instances: {on: [a, b]}
  clients: {each: 1, rate: 10/s, arrivals: fixed}
  qos: {within: 80ms, atLeast: 90%, window: 10s}
timeline:
  - {at: 5s, do: {fail: i1}}
claims: [{says: it is, metric: jain, of: turn, between: [0, 1]}]
sweep: [{vary: balancing.clients.each, over: [2, 3]}]
";

const PLACEMENT: &str = "\
apiVersion: longhaul/v1
name: good
question: what is wrong?
testbed: simulation
topologies: [{name: two, matrix: m.csv}]
strategies: [{policy: stay}]
placement: {services: {generated: {services: 12, callers: 2, kilobytes: 29, cpu: 400}}, nodes: {slack: 1.5}}
";

const RESCHEDULING: &str = "\
apiVersion: longhaul/v1
name: good
question: what is wrong?
testbed: simulation
topologies: [{name: two, matrix: m.csv}]
strategies: [{policy: stay}]
rescheduling:
  application: graph.yaml
  nodes: {each: {cpu: 1000, memory: 512}, b: {cpu: 4000}}
  duration: 20s
  service: {time: {fixed: 1ms}}
  load: {rate: 10/s, stages: [{for: 10s, to: 20/s}]}
  trigger: {every: 1s, window: 2s, target: 100ms, coolDown: 5s}
";

fn check(plan: &str) -> Outcome {
    let files = [
        ("plan.yaml", plan),
        (
            "graph.yaml",
            "apiVersion: longhaul/v1\nservices: [{name: s, cpu: 1, memory: 1}]\nrequests: {get: {to: s}}\n",
        ),
        (
            "nodes.yaml",
            "apiVersion: longhaul/v1\nnodes: {a: {capacity: {cpu: 4, memory: 1Gi}}}\n",
        ),
        (
            "bare.yaml",
            "apiVersion: longhaul/v1\nnodes: {a: {capacity: {cpu: 4}}, b: {capacity: {cpu: 4}}}\n",
        ),
        ("work.csv", "at_ms,client,work_ms\n5,0,2\n"),
        ("kinds.csv", "at_ms,client,request\n5,0,get\n"),
        ("none.csv", "at_ms,client,work_ms\n"),
        ("m.csv", ",a,b\na,0,10\nb,10,0\n"),
        ("near.csv", ",a,b\na,0,1\nb,10,0\n"),
        ("other.csv", ",a,c\na,0,10\nc,10,0\n"),
        ("bad.csv", "0,10\nx,0\n"),
        (
            "loss.yaml",
            "apiVersion: longhaul/v1\nmatrix: m.csv\ndefaults: {loss: 1%}\n",
        ),
        (
            "rate.yaml",
            "apiVersion: longhaul/v1\nmatrix: m.csv\ndefaults: {rate: 10mbit}\n",
        ),
        (
            "duplicate.yaml",
            "apiVersion: longhaul/v1\nmatrix: m.csv\npaths: [{from: b, duplicate: 1%}]\n",
        ),
        (
            "service.yaml",
            "apiVersion: longhaul/v1\nmatrix: m.csv\npaths: [{from: a, service: tcp:80, delay: 1ms}]\n",
        ),
        (
            "stranger.yaml",
            "apiVersion: longhaul/v1\nmatrix: m.csv\npaths: [{from: c, loss: 1%}]\n",
        ),
    ];
    longhaul("plan check plan.yaml", &files)
}

#[test]
#[rustfmt::skip]
fn rejects_bad_documents() {
    assert_refused(check, PLAN, &[
        (PLAN, "", "plan.yaml:1:1: unexpected end of file"),
        (PLAN, "- a\n- b\n", "plan.yaml:1:1: expected a mapping, as in {name: value}"),
        (PLAN, "name: [\n", "plan.yaml:1:7: unclosed bracket '['"),
        ("apiVersion: longhaul/v1\n", "", "plan.yaml:16:1: missing field `apiVersion`"),
        ("longhaul/v1", "longhaul/v2", "plan.yaml:1:13: unsupported apiVersion `longhaul/v2`; expected longhaul/v1"),
        ("name: good", "name: good\ncolour: red",
         "plan.yaml:3:1: unknown field `colour` … apiVersion, name"),
        ("name: good", "name: good\nname: worse", "plan.yaml:3:1: duplicate key `name`; remove one"),
        ("good", "''", "plan.yaml:2:7: `` … not a valid folder name … letters, digits"),
        ("good", "../bad", "plan.yaml:2:7: `../bad` … not a valid folder name … letters, digits"),
        ("testbed: simulation\n", "", "plan.yaml:16:1: missing field `testbed`"),
        ("simulation", "moon", "plan.yaml:4:10: unknown testbed `moon` … expected simulation, lab, virtual"),
        ("simulation", "simulation\ntimeScale: 0.5",
         "plan.yaml:5:12: timeScale has no effect in a simulation; remove it, or set `testbed: lab`"),
        ("simulation", "simulation\ntimeScale: 0", "plan.yaml:5:12: timeScale is 0 … from 0.001 to 1000"),
        ("simulation", "simulation\ncrossCheck: {p50: 3ms}",
         "plan.yaml:5:13: crossCheck has no effect in a simulation; remove it, or set `testbed: lab`"),
        ("seed: 1", "seed: -1", "plan.yaml:5:7: expected a whole number, 0 or more"),
        ("seed: 1", "seed: 1\nrepetitions: 0", "plan.yaml:6:14: repetitions is 0 … from 1 to 10000"),
        ("seed: 1", "seed: 1\nrepetitions: 10001",
         "plan.yaml:6:14: repetitions is 10001 … from 1 to 10000"),
        ("3]}]", "3, 4, 5, 6, 7, 8, 9, 10, 11]}]\nrepetitions: 10000",
         "plan.yaml: the plan asks for 110000 trials; at most 100000 can be run"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_topologies() {
    assert_refused(check, PLAN, &[
        ("{name: two, matrix: m.csv}", "", "plan.yaml:6:13: there must be at least one topology"),
        ("m.csv}", "m.csv}, {name: two, matrix: m.csv}", "plan.yaml:6:13: there are two topologies called `two`"),
        ("name: two", "name: \"t\\e[31m\"",
         "plan.yaml:6:13: `t\\u{1b}[31m` … label … 100 characters"),
        (", matrix: m.csv", "", "plan.yaml:6:21: … exactly one of matrix … has 0"),
        ("m.csv", "m.csv, random: {nodes: 3, base: 1ms, addition: 1ms}",
         "plan.yaml:6:49: … exactly one of matrix … has 2"),
        ("m.csv", "nowhere.csv", "nowhere.csv: there is no such file"),
        ("m.csv", "bad.csv",
         "bad.csv:2: column 1 (path `n2` → `n1`): `x` … not a number … milliseconds"),
        ("m.csv", "m.csv, add: 5", "plan.yaml:6:46: `5` … not a delay … 20ms"),
        ("m.csv", "m.csv, scale: 1001", "plan.yaml:6:48: scale is 1001; it has to be from 0 to 1000"),
        ("m.csv", "m.csv, scale: 1000, add: 55s",
         "plan.yaml:6:48: the delay from `a` to `b` is 65s; at most 60s is allowed"),
        ("m.csv", "m.csv, seed: 3", "plan.yaml:6:47: seed applies only to `cities` and `random` topologies"),
        ("m.csv", "m.csv, noise: 1ms", "plan.yaml:6:48: noise applies only to cities"),
        ("m.csv", "m.csv, jitter: 11ms",
         "plan.yaml:6:49: … a to b … jitter of 11ms … delay of 10ms"),
        ("m.csv", "m.csv, distribution: normal",
         "plan.yaml:6:55: … a to b: a delay distribution needs a jitter above 0"),
        ("m.csv", "m.csv, jitter: 1ms, distribution: gauss",
         "plan.yaml:6:68: unknown distribution `gauss`; expected uniform, normal, pareto or paretonormal"),
        ("m.csv", "m.csv, loss: 101%", "plan.yaml:6:47: `101%` is too large for a probability"),
        ("m.csv", "m.csv, lossCorrelation: 10%",
         "plan.yaml:6:58: … a to b: a loss correlation needs a probability above 0%"),
        ("matrix: m.csv", "random: {nodes: 1, base: 1ms, addition: 1ms}",
         "plan.yaml:6:34: cannot generate 1 nodes (parameter `nodes`) … 2 and 8192"),
        ("matrix: m.csv", "random: {nodes: 1000000000, base: 1ms, addition: 1ms}",
         "plan.yaml:6:34: cannot generate 1000000000 nodes (parameter `nodes`) … 2 and 8192"),
        ("matrix: m.csv", "regions: {regions: 0, nodes: 3}",
         "plan.yaml:6:35: cannot generate 0 nodes (0 regions with 3 nodes each) … 2 and 8192"),
        ("matrix: m.csv", "regions: {regions: 2, nodes: 1000000000}",
         "plan.yaml:6:35: cannot generate 2000000000 nodes (2 regions with 1000000000 nodes each) … 2 and 8192"),
        ("matrix: m.csv", "impairments: stranger.yaml",
         "stranger.yaml:3:16: there is no node and no region called `c`"),
        ("matrix: m.csv", "impairments: duplicate.yaml",
         "plan.yaml:6:39: … b to a has duplicates … simulation"),
        ("matrix: m.csv", "impairments: rate.yaml",
         "plan.yaml:6:39: … a to b has a rate limit … simulation"),
        ("matrix: m.csv", "impairments: service.yaml",
         "plan.yaml:6:39: … a to b has per-service impairments … simulation"),
        ("matrix: m.csv", "impairments: loss.yaml, scale: 2",
         "plan.yaml:6:57: scale … only to matrix, cities, random, regions and uniform topologies … use `set`"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_strategies() {
    assert_refused(check, PLAN, &[
        ("{name: turn, policy: round-robin}", "", "plan.yaml:7:13: there must be at least one strategy"),
        ("{name: turn, policy: round-robin}", "{name: turn}",
         "plan.yaml:7:14: the strategy has no policy … set `policy` … `longhaul policies`"),
        ("{name: turn, policy: round-robin}", "{name: turn, policy: round-robin, program: [./mine]}",
         "plan.yaml:7:57: a strategy may have either `policy` or `program`, not both"),
        ("{name: turn, policy: round-robin}", "{program: [./mine]}",
         "plan.yaml:7:14: a strategy without a policy needs a name"),
        ("{name: turn, policy: round-robin}", "{name: turn, program: []}",
         "plan.yaml:7:36: … at least one word in the command"),
        ("{name: turn, policy: round-robin}", "{policy: round-robin}, {policy: round-robin}",
         "plan.yaml:7:13: … two strategies called `round-robin`"),
        ("name: turn", "name: \"\"", "plan.yaml:7:13: `` … label … 100 characters"),
        ("round-robin", "guess",
         "plan.yaml:7:35: unknown policy `guess` … round-robin, least-outstanding"),
        ("round-robin", "round-robin, parameters: {weight: 3}",
         "plan.yaml:7:69: `weight` is not a parameter of round-robin; its parameters: start"),
        ("round-robin", "proximity, parameters: {alpha: much}",
         "plan.yaml:7:66: invalid value `much` for alpha; expected a number from 0 to 1"),
        ("round-robin", "proximity, parameters: {alpha: 1.5}",
         "plan.yaml:7:66: invalid value `1.5` for alpha; expected a number from 0 to 1"),
    ]);
    let domains = include_str!("../../src/experiments/experiment-kinds/src/domains/template.yaml");
    assert_refused(check, domains, &[
        ("name: DREAMS, policy: dreams", "name: DREAMS, program: [./mine]",
         "plan.yaml:13:29: strategies of domains cannot be programs; name a policy"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_balancing() {
    assert_refused(check, PLAN, &[
        ("duration: 20s", "duration: long", "plan.yaml:9:13: `long` … not a duration … 20ms"),
        ("duration: 20s", "duration: 0s", "plan.yaml:9:13: duration is 0ms … from 1ms to 1000000s"),
        ("duration: 20s", "duration: 20s\n  warmUp: 20s",
         "plan.yaml:10:11: warmUp is 20s … shorter than the duration"),
        ("fixed: 5ms", "gamma: 5ms", "plan.yaml:10:20: unknown variant `gamma` … fixed, logNormal"),
        ("fixed: 5ms", "logNormal: {mean: 5ms, cv: -1}", "plan.yaml:10:19: cv is -1; it has to be from 0 to 10"),
        ("{fixed: 5ms}", "{fixed: 5ms}, cores: 0", "plan.yaml:10:40: cores is 0; it has to be from 1 to 1024"),
        ("{fixed: 5ms}", "{fixed: 5ms}, discipline: lifo",
         "plan.yaml:10:45: there is no discipline `lifo`; expected fifo or sharing"),
        ("[a, b]", "[]", "plan.yaml:11:14: there must be at least one instance"),
        ("[a, b]", "[a, c]", "plan.yaml:11:23: in two: there is no node and no region called `c`"),
        ("on: [a, b]", "kCenter: {count: 3, first: a}",
         "plan.yaml:11:14: count is 3 … from 1 to the number of nodes"),
        ("on: [a, b]", "kCenter: {count: 1, first: c}", "plan.yaml:11:42: there is no node `c` in two"),
        ("each: 1", "each: 10001", "plan.yaml:12:19: each is 10001 … from 0 to 10000"),
        ("10/s", "10", "plan.yaml:12:28: `10` … not a request rate … 10/s"),
        ("10/s", "0/s", "plan.yaml:12:28: `0/s` … not a request rate … 10/s"),
        ("arrivals: fixed", "arrivals: bursty",
         "plan.yaml:12:44: there is no arrival process `bursty`; expected poisson or fixed"),
        ("  qos: {within: 80ms, atLeast: 90%, window: 10s}\n", "", "plan.yaml:9:3: missing field `qos`"),
        ("90%", "190%", "plan.yaml:13:32: `190%` is too large for a probability"),
        ("window: 10s", "window: 10ms", "plan.yaml:13:45: window is 10ms … from 1s to 3600s"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_clients() {
    let plan = PLAN
        .replace("clients: {each: 1, rate: 10/s, arrivals: fixed}", "clients: [{each: 1, rate: 10/s, stages: [{for: 5s, to: 20/s}]}, {on: [a], trace: work.csv}]")
        .replace("on: [a, b]", "on: {a: {cores: 4}, b: {}}")
        .replace("vary: balancing.clients.each, over: [2, 3]", "vary: balancing.duration, over: [21s, 22s]");
    assert_refused(check, &plan, &[
        ("cores: 4", "cores: 0", "plan.yaml:11:31: cores is 0; it has to be from 1 to 1024"),
        ("b: {}", "c: {}", "plan.yaml:11:35: in two: there is no node and no region called `c`"),
        ("each: 1, ", "", "plan.yaml:12:12: clients need either `each` and `rate`, or `trace`"),
        ("trace: work.csv", "trace: work.csv, each: 1", "plan.yaml:12:12: clients need either `each` and `rate`, or `trace`"),
        ("on: [a]", "on: [c]", "plan.yaml:12:73: in two: there is no node and no region called `c`"),
        ("on: [a]", "on: []", "plan.yaml:12:72: there must be at least one node"),
        ("work.csv", "kinds.csv",
         "plan.yaml:12:84: the trace column `request` applies only to rescheduling"),
        ("work.csv", "none.csv", "plan.yaml:12:84: … at least one request in the trace"),
        ("work.csv", "m.csv",
         "plan.yaml:12:84: m.csv: the first line is `,a,b` … expected the header at_ms"),
        ("for: 5s, to: 20/s}", "for: 25s, to: 20/s}, {for: 5s, to: 10/s}",
         "plan.yaml:12:66: the event at 25s is after the end of the trial at 20s"),
        ("[{each: 1, rate: 10/s, stages: [{for: 5s, to: 20/s}]}, {on: [a], trace: work.csv}]", "[]",
         "plan.yaml:12:12: … at least one entry in `clients`"),
    ]);
    let traced = PLAN
        .replace("{each: 1, rate: 10/s, arrivals: fixed}", "{trace: work.csv}")
        .replace("sweep: [{vary: balancing.clients.each, over: [2, 3]}]\n", "");
    assert_refused(check, &traced, &[
        ("fail: i1", "join: {nodes: 1, each: 1}",
         "plan.yaml:15:18: … at least one `clients` entry with a rate, which joining clients copy"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_applications() {
    assert_refused(check, RESCHEDULING, &[
        ("b: {", "c: {", "plan.yaml:9:43: there is no node `c` in two"),
        ("each: {cpu: 1000, memory: 512}, ", "", "plan.yaml:9:14: nodes need either `cpu` and `memory`, or only `slack`"),
        ("each: {cpu: 1000, memory: 512}, b: {cpu: 4000}", "b: {cpu: 4000, memory: 512}",
         "plan.yaml:9:10: a has no capacity … `each:"),
        ("cpu: 4000", "cpu: many", "plan.yaml:9:52: expected a whole number, 0 or more"),
        ("cpu: 4000", "cores: 4", "plan.yaml:9:47: unknown field `cores`, expected one of cpu, memory"),
        ("{each: {cpu: 1000, memory: 512}, b: {cpu: 4000}}", "{cpu: 1000}",
         "plan.yaml:9:10: a has no capacity … `each:"),
        ("{each: {cpu: 1000, memory: 512}, b: {cpu: 4000}}", "nodes.yaml",
         "plan.yaml:9:10: b has no capacity … `each:"),
        ("{each: {cpu: 1000, memory: 512}, b: {cpu: 4000}}", "bare.yaml",
         "plan.yaml:9:10: there is no node resource `memory` in bare.yaml, but the services request it"),
        ("{each: {cpu: 1000, memory: 512}, b: {cpu: 4000}}", "graph.yaml",
         "graph.yaml:2:1: unknown field `services`, expected one of apiVersion, nodes"),
        ("rate: 10/s, stages: [{for: 10s, to: 20/s}]", "mix: {get: 1}", "plan.yaml:12:9: a load needs either `rate` or `trace`"),
        ("rate: 10/s, stages: [{for: 10s, to: 20/s}]", "trace: work.csv",
         "plan.yaml:12:17: a processing time in a trace … only to balancing experiments; in rescheduling, `service: {time: …}`"),
        ("rate: 10/s, stages: [{for: 10s, to: 20/s}]", "trace: kinds.csv, mix: {get: 1}",
         "plan.yaml:12:33: mix applies only to traces without the column `request`"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_timelines() {
    assert_refused(check, PLAN, &[
        ("at: 5s", "at: 21s", "plan.yaml:15:19: the event at 21s is after the end of the trial at 20s"),
        ("fail: i1", "explode: i1", "plan.yaml:15:19: unknown variant `explode` … join, leave"),
        ("fail: i1", "fail: i1, remove: i2", "plan.yaml:15:29: only one variant is allowed here"),
        ("i1", "i0", "plan.yaml:15:18: there is no instance `i0`; the instances are i1 to i2"),
        ("fail: i1", "remove: i3", "plan.yaml:15:18: there is no instance `i3`; the instances are i1 to i2"),
        ("fail: i1", "cut: c", "plan.yaml:15:18: there is no node `c` in two"),
        ("fail: i1", "join: {each: 1}",
         "plan.yaml:15:18: … at least one node; write `nodes: 15` or `on: [a, b]`"),
        ("fail: i1", "join: {on: [c], each: 1}", "plan.yaml:15:18: in two: there is no node and no region called `c`"),
        ("fail: i1", "join: {nodes: 1, each: 10001}", "plan.yaml:15:18: each is 10001 … from 0 to 10000"),
        ("fail: i1", "matrix: other.csv", "plan.yaml:15:18: there is no matrix `other.csv` with the same nodes as topology two"),
        ("fail: i1", "matrix: loss.yaml",
         "plan.yaml:15:18: this event needs a delay matrix, not an impairment file"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_repeating_events() {
    assert_refused(check, PLAN, &[
        ("at: 5s, ", "", "plan.yaml:15:5: an event needs either `at` or `every`, such as `at: 20s`"),
        ("at: 5s", "at: 5s, every: 5s", "plan.yaml:15:5: an event needs either `at` or `every`, such as `at: 20s`"),
        ("at: 5s", "at: 5s, until: 9s", "plan.yaml:15:21: until applies only to every"),
        ("at: 5s", "at: 5s, for: 9s", "plan.yaml:15:19: for applies only to link"),
        ("at: 5s", "every: 5s, until: 2s", "plan.yaml:15:24: until is 2s … no earlier than the event's first occurrence"),
        ("at: 5s", "every: 1ms",
         "plan.yaml:15:13: every is 1ms … long enough for at most 10000 repetitions"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_link_events() {
    assert_refused(check, PLAN, &[
        ("fail: i1", "link: {between: [a, c], loss: 1%}",
         "plan.yaml:15:39: in two: there is no node and no region called `c`"),
        ("fail: i1", "link: {from: 'region:eu', loss: 1%}",
         "plan.yaml:15:32: in two: there is no region called `eu`; define it under `regions`"),
        ("fail: i1", "link: {between: [a], loss: 1%}", "plan.yaml:15:35: expected two endpoints, as in [a, b] or [a, [b, c]]"),
        ("fail: i1", "link: {between: chance, loss: 1%}",
         "plan.yaml:15:26: invalid value: string \"chance\", expected two endpoints, as in [a, b] or [a, [b, c]]"),
        ("fail: i1", "link: {between: [a, b], los: 1%}",
         "plan.yaml:15:43: unknown field `los` … from, to"),
        ("fail: i1", "link: {from: a, rate: 1mbit}",
         "plan.yaml:15:18: … a to b has a rate limit … simulation"),
        ("fail: i1", "link: {from: a, service: tcp}",
         "plan.yaml:15:18: in two: `service` … no effect on its own … add … `loss: 1%`"),
        ("fail: i1", "link: {from: a, delay: 5ms, jitter: 6ms}",
         "plan.yaml:15:55: in two … a to b … jitter of 6ms … delay of 5ms"),
        ("{at: 5s, do: {fail: i1}}",
         "{at: 9s, do: {link: {from: a, delay: -6ms}}}\n  - {at: 5s, do: {link: {delay: -5ms}}}",
         "plan.yaml:15:42: in two … a to b: cannot subtract 6ms from its delay of 5ms"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_claims() {
    assert_refused(check, PLAN, &[
        ("jain", "joy", "plan.yaml:16:32: … no metric `joy` … clientsOk, requestsOk"),
        ("of: turn", "of: twist", "plan.yaml:16:42: there is no strategy `twist`; expected one of turn"),
        ("[0, 1]", "[0, 1], topology: three", "plan.yaml:16:75: there is no topology `three`; expected one of two"),
        (", between: [0, 1]", "", "plan.yaml:16:32: … `crossing` … `metric` and `of`"),
        ("[0, 1]", "[0, 1], above: turn, below: turn",
         "plan.yaml:16:32: … `crossing` … `metric` and `of`"),
        ("[0, 1]", "[1]", "plan.yaml:16:48: expected two values, as in [0, 1]"),
        ("[0, 1]", "[1, 0]", "plan.yaml:16:57: between is 1 to 0 … in ascending order"),
        ("jain, of: turn, between: [0, 1]", "clientsOk, of: turn, between: [90, 100]",
         "plan.yaml:16:62: clientsOk ranges from 0 to 1, so 90 is too large; use 90% or 0.9"),
        ("[0, 1]", "[0, 250]", "plan.yaml:16:57: jain ranges from 0 to 1, so 250 is too large; use at most 100%"),
        ("[0, 1]", "[0, all]",
         "plan.yaml:16:57: between is 0 to all … numbers or percentages, such as [0.9, 100%]"),
        ("jain, of: turn, between: [0, 1]", "p90, of: turn, between: [0, 90%]",
         "plan.yaml:16:56: between is 0 to 90% … times, such as [150ms, 170ms]"),
        ("between: [0, 1]", "above: 90", "plan.yaml:16:55: `above` expects a strategy; for a number, use `between: [90, …]`"),
        ("between: [0, 1]", "below: 90", "plan.yaml:16:55: `below` expects a strategy; for a number, use `atMost: 90`"),
        ("between: [0, 1]", "atLeast: 90", "plan.yaml:16:57: jain ranges from 0 to 1, so 90 is too large; use 90% or 0.9"),
        ("between: [0, 1]", "atLeast: much",
         "plan.yaml:16:57: atLeast is much … a number or a percentage, such as 0.9 or 90%"),
        ("between: [0, 1]", "atLeast: 0.9, atMost: 0.5",
         "plan.yaml:16:70: atMost is 0.5 … greater than or equal to atLeast"),
        ("[0, 1]", "[0, 1], atLeast: 0.5",
         "plan.yaml:16:74: `between` cannot be combined with `atLeast` or `atMost`; use one form or the other"),
        ("[0, 1]", "[0, 1], request: read",
         "plan.yaml:16:74: `request` … only to … several request kinds"),
        ("[0, 1]", "[0, 1], source: {paper: \"\"}", "plan.yaml:16:81: `` … label … 100 characters"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_claims_with_bad_sweep_points() {
    let plan = PLAN.replace("[0, 1]", "[0, 1], at: {balancing.clients.each: 3}");
    assert_refused(check, &plan, &[
        ("each: 3}", "each: 4}",
         "plan.yaml:16:70: there is no value `4` of balancing.clients.each; expected one of 2, 3"),
        ("{balancing.clients.each: 3}", "{speed: 3}",
         "plan.yaml:16:70: there is no sweep label `speed`; expected one of balancing.clients.each"),
        ("{balancing.clients.each: 3}", "{}", "plan.yaml:16:69: … at least one sweep label with a value"),
        ("{balancing.clients.each: 3}", "nowhere",
         "plan.yaml:16:69: `nowhere` is not a point of the sweep; expected `everywhere`, or a label with its value, such as \
          {rate: 400/s}"),
        ("sweep: [{vary: balancing.clients.each, over: [2, 3]}]\n", "",
         "plan.yaml:16:69: `at` … no sweep; add `sweep`, or remove `at`"),
        ("{says: it is, metric: jain, of: turn, between: [0, 1]", "{says: it is, notTestable: why",
         "plan.yaml:16:46: `at` applies only to claims about the means of strategies"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_sweeps() {
    let many = format!("sweep:\n{}", "  - {vary: name, over: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10]}\n".repeat(9));
    assert_refused(check, PLAN, &[
        ("clients.each", "clients.speed",
         "plan.yaml:17:47: with balancing.clients.speed 2: unknown field `speed`"),
        ("balancing.clients.each", "topologies.1.matrix",
         "plan.yaml:17:16: cannot vary `topologies.1.matrix`: the plan has no `1`"),
        ("balancing.clients.each, over: [2, 3]", "topologies.0.matrix, over: [nowhere.csv]",
         "plan.yaml:17:43: with topologies.0.matrix nowhere.csv: nowhere.csv: there is no such file"),
        ("[2, 3]", "[]", "plan.yaml:17:46: there must be at least one value in `over`"),
        ("clients.each, over: [2, 3]", "duration, over: [10s, 0s]",
         "plan.yaml:17:42: with balancing.duration 0s: duration is 0ms … from 1ms to 1000000s"),
        ("sweep: [{vary: balancing.clients.each, over: [2, 3]}]\n", &many,
         "plan.yaml:26:24: the sweep has 1000000000 points; at most 10000 can be run"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_lab_plans() {
    let lab = PLAN
        .replace("simulation", "lab\ntimeScale: 1\ncrossCheck: {p50: 3ms}")
        .replace("m.csv", "m.csv, jitter: 2ms");
    assert_refused(check, &lab, &[
        ("timeScale: 1", "timeScale: 0.001",
         "plan.yaml:5:12: … timeScale: probeEvery is 5000s; it must be from 50ms to 3600s"),
        ("p50", "p51", "plan.yaml:6:14: … no metric `p51` … clientsOk, requestsOk"),
        ("3ms", "3", "plan.yaml:6:19: the bound of a cross-check is 3 … a time, such as 3ms"),
        ("{fixed: 5ms}", "{fixed: 5ms}, discipline: sharing",
         "plan.yaml:4:10: … arrival order … set `discipline: fifo` … `testbed: simulation`"),
        ("fail: i1", "matrix: near.csv",
         "plan.yaml:17:18: … a to b … jitter of 2ms … delay of 1ms"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_placements() {
    assert_refused(check, PLACEMENT, &[
        ("placement:", "# placement:",
         "plan.yaml:2:7: the plan defines no experiment … add `balancing:` … `placement:`"),
        ("simulation", "lab", "plan.yaml:4:10: … only simulated … set `testbed: simulation`"),
        ("slack: 1.5", "slack: 2, cpu: 1", "plan.yaml:7:96: nodes need either `cpu` and `memory`, or only `slack`"),
        ("strategies:", "timeline: [{at: 1s, do: {cut: a}}]\nstrategies:",
         "plan.yaml:6:12: timeline applies only to experiments that send traffic"),
        ("strategies:", "claims: [{says: more, metric: time, of: stay, between: [0, 1], relativeTo: two}]\nstrategies:",
         "plan.yaml:6:76: a claim with `relativeTo` needs `metric`, `of`, `between` (the bounds of the ratio) and `topology`"),
    ]);
}

/// Node capacities may be quoted, like any other number.
#[test]
fn accepts_quoted_capacities() {
    let nodes = "{each: {cpu: 1000, memory: 512}, b: {cpu: 4000}}";
    let quoted = RESCHEDULING.replace(nodes, "{cpu: \"1000\", memory: '512'}");
    assert_eq!(check(&quoted), (Some(0), String::new()));
}

/// If the topology cannot be read, references to its nodes cause no further errors.
#[test]
fn missing_topology_suppresses_node_errors() {
    let missing = ["nowhere.csv: there is no such file"];
    let nodes = "{each: {cpu: 1000, memory: 512}, b: {cpu: 4000}}";
    let named = "{n1: {cpu: 1000, memory: 512}, n2: {cpu: 1000, memory: 512}}";
    let plan = RESCHEDULING.replace(nodes, named);
    assert_errors(&check(&plan.replace("m.csv", "nowhere.csv")), &missing);
    let link = "link: {between: [Paris, Rome], loss: 1%}";
    let plan = PLAN.replace("fail: i1", link).replace("[a, b]", "[n1, n2]");
    assert_errors(&check(&plan.replace("m.csv", "nowhere.csv")), &missing);
}

/// All errors are reported in file order, except those that are a consequence of another error.
#[test]
#[rustfmt::skip]
fn reports_all_errors_in_order() {
    let errors_for = |changes: &[(&str, &str)]| {
        let plan = changes.iter().fold(PLAN.to_owned(), |plan, (text, mistake)| {
            assert!(plan.contains(text), "{text}");
            plan.replacen(text, mistake, 1)
        });
        check(&plan)
    };
    let meaning = [
        ("name: good", "name: no good"), ("m.csv", "nowhere.csv"), ("round-robin", "guess"), ("20s", "0s"),
        ("{fixed: 5ms}", "{fixed: 5ms}, cores: 0"), ("i1", "i0"), ("jain, of: turn", "joy, of: twist"), ("balancing.clients.each,", "speed,"),
    ];
    assert_errors(&errors_for(&meaning), &[
        "plan.yaml:2:7: `no good` … not a valid folder name … letters, digits",
        "nowhere.csv: there is no such file",
        "plan.yaml:7:35: unknown policy `guess` … round-robin, least-outstanding",
        "plan.yaml:9:13: duration is 0ms … from 1ms to 1000000s",
        "plan.yaml:10:40: cores is 0; it has to be from 1 to 1024",
        "plan.yaml:15:18: there is no instance `i0`; the instances are i1 to i2",
        "plan.yaml:16:32: … no metric `joy` … clientsOk, requestsOk",
        "plan.yaml:16:41: there is no strategy `twist`; expected one of turn",
        "plan.yaml:17:16: cannot vary `speed`: the plan has no `speed`",
    ]);
    let form = [
        ("seed: 1", "seed: -1\ncolour: red"), ("20s", "long"), ("90%", "190%"), ("at: 5s", "at: soon"), ("testbed: simulation\n", ""),
        ("[0, 1]", "[0]"),
    ];
    assert_errors(&errors_for(&form), &[
        "plan.yaml:4:7: expected a whole number, 0 or more",
        "plan.yaml:5:1: unknown field `colour` … apiVersion, name",
        "plan.yaml:9:13: `long` … not a duration … 20ms",
        "plan.yaml:13:32: `190%` is too large for a probability",
        "plan.yaml:15:10: `soon` … not a duration … 20ms",
        "plan.yaml:16:48: expected two values, as in [0, 1]",
        "plan.yaml:17:1: missing field `testbed`",
    ]);
}

#[test]
fn validates_overridden_values() {
    let files = [("plan.yaml", PLAN), ("m.csv", ",a,b\na,0,10\nb,10,0\n")];
    let check = |settings: &str| longhaul(&format!("plan check plan.yaml {settings}"), &files);
    let right = "--set balancing.duration=60s --set balancing.warmUp=2s --set sweep=[] --repetitions 3 --seed 7";
    assert_eq!(check(right), (Some(0), String::new()));
    for (settings, message) in [
        (
            "--set balancing.speed.most=3",
            "plan.yaml: with balancing.speed.most 3: unknown field `speed`",
        ),
        (
            "--set balancing.speed=3",
            "plan.yaml: with balancing.speed 3: unknown field `speed` … duration, warmUp",
        ),
        (
            "--set balancing.duration=0s",
            "plan.yaml: with balancing.duration 0s: duration is 0ms … from 1ms to 1000000s",
        ),
        (
            "--seed 3 --set seed=4",
            "plan.yaml: `seed` is set twice; keep one value",
        ),
    ] {
        assert_errors(&check(settings), &[message]);
    }
}
