//! Tests that concurrent commands on the same hosts leave the result of one command, never a
//! mixture.

use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use super::bridged_nodes::{v4, v6};
use super::fixture::{Fixture, by_v4, in_own_namespaces, stderr_path};

fn addresses(host: usize) -> String {
    format!("addresses: [{}, \"{}\"]", v4(host), v6(host))
}

const SHORT: &str = "0,20,20\n20,0,20\n20,20,0\n";
const LONG: &str = "0,60,60\n60,0,60\n60,60,0\n";

/// Pings between all pairs of three hosts, and returns the round trips in milliseconds.
fn pings(fixture: &Fixture) -> [f64; 3] {
    [(0, 1), (1, 2), (0, 2)].map(|(from, to)| fixture.ping_ms(from, to))
}

/// An ssh wrapper that delays `apply` requests to one host. Without locking, two commands that are
/// slow on different hosts would leave a mixture of their delays.
const SLOW: &str = "\
slow=$1 config=$2
shift 2
case \"$*\" in *\"-- $slow \"*) ;; *) exec ssh -F \"$config\" \"$@\" ;; esac
while read -r line; do
  case $line in *'{\"apply\"'*) sleep 0.7 ;; esac
  printf '%s\\n' \"$line\"
done | ssh -F \"$config\" \"$@\"
";

#[test]
fn concurrent_applies_do_not_mix() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(3);
        fixture.write("slow.sh", SLOW);
        fixture.inventory("edge.yaml", by_v4, addresses);
        let slow_to = |source: &str, host: usize, name: &str| {
            let text = std::fs::read_to_string(fixture.path(source)).unwrap();
            let slow = format!("[sh, {}, {}, ", fixture.path("slow.sh").display(), v4(host));
            fixture.write(name, &text.replace("[ssh, -F, ", &slow));
        };
        slow_to("edge.yaml", 0, "one.yaml");
        // List the hosts in reverse: locks are taken in name order, not in inventory order.
        fixture.reversed("edge.yaml", "egde.yaml");
        slow_to("egde.yaml", 2, "two.yaml");
        fixture.write("short.csv", SHORT);
        fixture.write("long.csv", LONG);
        for round in 0..3 {
            let files = [fixture.path("one.txt"), fixture.path("two.txt")];
            let keep = ["--detach", "--for", "1h"];
            let one = fixture.start(
                &[&["apply", "--hosts", "one.yaml", "short.csv"], &keep[..]].concat(),
                &files[0],
            );
            let two = fixture.start(
                &[&["apply", "--hosts", "two.yaml", "long.csv"], &keep[..]].concat(),
                &files[1],
            );
            for (running, file) in [one, two].into_iter().zip(&files) {
                assert_eq!(
                    running.end(),
                    Some(0),
                    "round {round}: {}",
                    std::fs::read_to_string(stderr_path(file)).unwrap()
                );
            }
            let found = pings(&fixture);
            let short = found.iter().all(|ms| (40.0..80.0).contains(ms));
            let long = found.iter().all(|ms| (120.0..300.0).contains(ms));
            assert!(
                short || long,
                "round {round}: a mixture of 40 and 120: {found:?}"
            );
        }
    });
}

/// An ssh wrapper that drops `apply` requests to one host, so that the command keeps its lock.
const DEAF: &str = "\
deaf=$1 config=$2
shift 2
case \"$*\" in *\"-- $deaf \"*) ;; *) exec ssh -F \"$config\" \"$@\" ;; esac
while read -r line; do
  case $line in *'{\"apply\"'*) touch \"$0.dropped\"; continue ;; esac
  printf '%s\\n' \"$line\"
done | ssh -F \"$config\" \"$@\"
";

#[test]
fn change_holds_lock_until_lease_expires() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(3);
        fixture.inventory("edge.yaml", by_v4, addresses);
        fixture.write("short.csv", SHORT);
        fixture.write("long.csv", LONG);
        fixture.write("deaf.sh", DEAF);
        let inventory = std::fs::read_to_string(fixture.path("edge.yaml")).unwrap();
        let deaf = format!("[sh, {}, {}, ", fixture.path("deaf.sh").display(), v4(2));
        fixture.write("deaf.yaml", &inventory.replace("[ssh, -F, ", &deaf));
        // This awaits the answer for longer than other commands wait for the lock.
        let apply = ["apply", "--hosts", "deaf.yaml", "short.csv", "--for", "1h"];
        let stuck = fixture.start(&apply, &fixture.path("stuck.txt"));
        let deadline = Instant::now() + Duration::from_secs(60);
        while !fixture.path("deaf.sh.dropped").exists() {
            assert!(Instant::now() < deadline, "nothing is applied");
            std::thread::sleep(Duration::from_millis(10));
        }
        let start = Instant::now();
        let (_, error) = fixture.run_expecting(
            &[
                "apply",
                "--hosts",
                "edge.yaml",
                "long.csv",
                "--detach",
                "--for",
                "1h",
            ],
            2,
        );
        assert!(
            error.starts_with("error: host `n1` is being changed by user "),
            "{error}"
        );
        assert!(
            error.contains(" since 2") && error.contains("; gave up waiting after 30s; "),
            "{error}"
        );
        assert!(start.elapsed() >= Duration::from_secs(30));
        assert!(
            pings(&fixture).iter().all(|ms| *ms < 80.0),
            "what waited in vain has changed nothing"
        );
        // An unresponsive command loses the lock when its lease expires, and the next command
        // acquires it.
        stuck.signal(Signal::SIGSTOP);
        fixture.run_expecting(
            &[
                "apply",
                "--hosts",
                "edge.yaml",
                "long.csv",
                "--detach",
                "--for",
                "1h",
            ],
            0,
        );
        assert!(pings(&fixture).iter().all(|ms| *ms >= 120.0));
        stuck.signal(Signal::SIGKILL);
        assert_eq!(stuck.end(), None);
        assert!(pings(&fixture).iter().all(|ms| *ms >= 120.0));
    });
}
