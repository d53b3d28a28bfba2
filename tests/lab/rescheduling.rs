//! Tests that migrate an application's services in a lab while clients send requests.

use longhaul_harness::namespaces::run_on_private_host;

use crate::host::Host;
use crate::results::{lines, number, unchanged};
use crate::user::User;

const PLAN: &str = "\
apiVersion: longhaul/v1
name: moves
question: Is a request lost while services move?
testbed: lab
redraw: false
topologies: [{name: workers, matrix: light.csv}]
strategies: [{name: search, policy: search}]
rescheduling:
  application: social.yaml
  nodes: {cpu: 1000, memory: 8192}
  pinned: [nginx-thrift, jaeger]
  duration: 17s
  warmUp: 2s
  load: {rate: 20/s}
  loadTest: {each: 2s, rates: [200/s], inFlight: 1}
  service: {time: {fixed: 1ms}}
  startTime: 100ms
  trigger: {every: 1s, target: 60ms, window: 2s, coolDown: 4s}
timeline:
  - {at: 0s, do: {failMove: text-service}}
  - {at: 6s, do: {matrix: heavy.csv}}
";

#[test]
fn no_request_is_lost_or_duplicated_during_migration() {
    run_on_private_host(|| {
        let (user, host) = (User::all().pop().unwrap(), Host::look());
        user.write("light.csv", include_str!("../../matrices/trade-light.csv"));
        user.write("heavy.csv", include_str!("../../matrices/trade-heavy.csv"));
        user.write(
            "social.yaml",
            include_str!("../../graphs/social-network.yaml"),
        );
        user.write("plan.yaml", PLAN);
        user.succeed(&["run", "plan.yaml", "--output", "out"]);
        let trial = user.folder().join("out/trials/p0-t0-r0-s0");

        let history = lines(&trial.join("history.csv"));
        let [moved, stayed] = ["moved", "stayed"].map(|event| {
            history
                .iter()
                .filter(|line| line["event"] == event)
                .collect::<Vec<_>>()
        });
        assert!(number(&history[0], "at_s") >= 2.0, "{history:?}");
        assert!(moved.len() >= 10, "{history:?}");
        let [stayed] = &stayed[..] else {
            panic!("{history:?}")
        };
        assert!(
            stayed["service"] == "text-service" && stayed["why"].contains("was killed"),
            "{stayed:?}"
        );

        let requests = lines(&trial.join("every-request.csv"));
        assert!(requests.len() > 200, "{}", requests.len());
        assert!(
            requests.iter().all(|line| line["outcome"] == "ok"),
            "{requests:?}"
        );
        // A request takes at least 5 ms, so one at a time cannot keep up with the load test.
        let steps = lines(&trial.join("steps.csv"));
        let share = number(&steps[0], "answered_per_s") / number(&steps[0], "sent_per_s");
        assert!(share > 0.0 && share < 0.7, "{steps:?}");
        // The proxies counted exactly the calls that the clients' requests cause.
        let calls = lines(&trial.join("calls.csv"));
        assert!(
            calls.len() > 15 && calls.iter().all(|line| line["calls"] == line["expected"]),
            "{calls:?}"
        );
        assert!(
            calls
                .iter()
                .map(|line| number(line, "request_bytes"))
                .sum::<f64>()
                > 100_000.0
        );
        unchanged(&user, &host);
    });
}

const EDGE_PLAN: &str = "\
apiVersion: longhaul/v1
name: edge
testbed: lab
timeScale: 2
topologies: [{matrix: far.csv}]
strategies: [{policy: stay}]
rescheduling:
  application:
    services: [{name: web, cpu: 1, memory: 1}, {name: db, cpu: 1, memory: 1}]
    requests: {get: {to: web, time: 40ms, then: [{to: db, time: 160ms}]}}
  nodes: {cpu: 9, memory: 9}
  services: {web: {replicas: 2, start: [a, b]}, db: {replicas: 2, start: [a, b]}}
  clients: [a, b]
  routing: nearest
  duration: 10s
  warmUp: 4s
  load: {rate: 30/s}
  trigger: {every: 1s, target: 9s, window: 1s, coolDown: 1s}
";

/// A call to the other node would add 400 ms, and one core could serve only six requests a second.
#[test]
fn nearest_replica_answers_after_the_times_of_its_calls() {
    run_on_private_host(|| {
        let user = User::all().pop().unwrap();
        user.write("far.csv", ",a,b\na,0,200\nb,200,0\n");
        user.write("plan.yaml", EDGE_PLAN);
        user.succeed(&["run", "plan.yaml", "--output", "out"]);

        let requests = lines(
            &user
                .folder()
                .join("out/trials/p0-t0-r0-s0/every-request.csv"),
        );
        let mut latencies: Vec<f64> = requests
            .iter()
            .filter(|line| number(line, "intended_ms") > 4_000.0)
            .map(|line| number(line, "latency_ms"))
            .collect();
        latencies.sort_by(f64::total_cmp);
        let upper_quartile = latencies[latencies.len() * 3 / 4];
        assert!((195.0..380.0).contains(&upper_quartile), "{latencies:?}");
    });
}

const SHARED_CPU_PLAN: &str = "\
apiVersion: longhaul/v1
name: shared
testbed: lab
topologies: [{uniform: {nodes: 2, rtt: 1ms}}]
strategies: [{policy: stay}]
rescheduling:
  application:
    services: [{name: web, cpu: 1, memory: 1}, {name: db, cpu: 1, memory: 1}]
    requests: {get: {to: web, time: 1ms, then: [{to: db, time: 100ms}]}}
  nodes: {cpu: 500, memory: 9}
  pinned: {web: n1, db: n1}
  services: {web: {time: {fixed: 50ms}}, db: {cpuShare: 50%}}
  duration: 1s
  load: {rate: 1/s}
  loadTest: {each: 8s, rates: [50/s], inFlight: 3}
  trigger: {every: 1s, target: 9s, window: 1s, coolDown: 1s}
";

/// A request computes for 100 ms on half a core. With a core for each service, 20 would pass a
/// second.
#[test]
fn services_on_a_node_share_its_cpu() {
    run_on_private_host(|| {
        let user = User::all().pop().unwrap();
        user.write("plan.yaml", SHARED_CPU_PLAN);
        user.succeed(&["run", "plan.yaml", "--output", "out"]);

        let steps = lines(&user.folder().join("out/trials/p0-t0-r0-s0/steps.csv"));
        let answered = number(&steps[0], "answered_per_s");
        assert!((4.0..5.3).contains(&answered), "{steps:?}");
    });
}
