//! Balancing strategies implemented by external programs, in a lab.

use longhaul_harness::namespaces::run_on_private_host;

use crate::host::Host;
use crate::results::{lines, unchanged};
use crate::user::User;

/// A policy that picks the instance named in the file `chosen`, and saves the first two lines that
/// it receives. It starts a child in a new session.
const PROGRAM: &str = r#"
setsid sleep 1000 & echo $! >> children
read hello; echo '{"ready":true,"asks":"picks"}'; read first
rest=${hello##*'"nodes":{"'}; echo "$hello $first" > "said-${rest%%'"'*}"
chosen=$(cat chosen); while read line; do
  case $line in *'"pick"'*) echo '{"instance":"'$chosen'"}';; esac
done
"#;

const PLAN: &str = "\
apiVersion: longhaul/v1
name: own
question: Does a program balance?
testbed: lab
timeScale: 0.5
topologies: [{name: two, matrix: net.csv}]
strategies: [{name: mine, program: [sh, mine.sh], parameters: {power: 2}}]
balancing:
  duration: 2s
  service: {time: {fixed: 5ms}}
  instances: {on: [a, b]}
  clients: {each: 2, rate: 10/s, arrivals: fixed}
  qos: {within: 80ms, atLeast: 90%, window: 2s}
";

#[test]
fn external_policy_sees_plan_time_despite_time_scaling() {
    run_on_private_host(|| {
        for user in User::all() {
            let host = Host::look();
            user.write("net.csv", ",a,b\na,0,40\nb,40,0\n");
            user.write("mine.sh", PROGRAM);
            user.write("chosen", "i2");
            user.write("plan.yaml", PLAN);
            user.succeed(&["run", "plan.yaml", "--output", "out"]);
            let requests = lines(&user.folder().join("out/trials/p0-t0-r0-s0/requests.csv"));
            assert_eq!(requests.len(), 80, "as {}", user.name());
            // On a busy machine some replies are late, and those requests go to the nearest
            // instance.
            let from_a = requests.iter().filter(|line| line["node"] == "a");
            let far = from_a.filter(|line| line["instance"] == "i2").count();
            assert!(far > 20, "as {}: {far}", user.name());
            let received = std::fs::read_to_string(user.folder().join("said-a")).unwrap();
            for part in ["\"power\":2", "\"withinMs\":80,", "\"windowMs\":2000}"] {
                assert!(received.contains(part), "as {}: {received}", user.name());
            }
            // The policy sees the plan's 80 ms, although the round trip to `b` takes 160 ms of real
            // time.
            let (_, far) = received.split_once("\"i2\":").unwrap();
            let far: f64 = far.split([',', '}']).next().unwrap().parse().unwrap();
            assert!(
                (79.0..120.0).contains(&far),
                "as {}: {received}",
                user.name()
            );
            let children = std::fs::read_to_string(user.folder().join("children")).unwrap();
            assert_eq!(children.lines().count(), 2);
            for pid in children.lines() {
                let command = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
                assert!(
                    !command.starts_with(b"sleep"),
                    "as {}: {pid} is left",
                    user.name()
                );
            }
            unchanged(&user, &host);
        }
    });
}
