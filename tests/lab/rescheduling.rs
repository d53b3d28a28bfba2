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
