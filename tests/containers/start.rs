//! Tests of delays between containers, including restarted ones.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::engine::Engine;
use super::{assert_exit, in_own_namespaces, wait_until};
use longhaul_harness::shaping;

const INVENTORY: &str = "\
apiVersion: longhaul/v1
testbed: shop
hosts:
  - {name: a, container: one}
  - {name: b, container: docker/two}
  - {name: c, container: three}
";
const NET: &str = ",a,b,c\na,0,10,30\nb,10,0,20\nc,30,20,0\n";

fn three() -> Engine {
    let mut engine = Engine::new();
    for (name, address) in [
        ("one", "10.77.0.2"),
        ("two", "10.77.0.3"),
        ("three", "10.77.0.4"),
    ] {
        engine.start(name, address, &[]);
    }
    engine.write("shop.yaml", INVENTORY);
    engine.write("net.csv", NET);
    engine
}

fn is_about(ms: f64, expected: f64) -> bool {
    (expected..expected + 9.0).contains(&ms)
}

#[test]
fn containers_need_no_inventory_or_matrix() {
    in_own_namespaces(|| {
        let engine = three();
        let run = |line: &str| assert_exit(&engine.run(&line.split(' ').collect::<Vec<_>>()), 0);
        let (printed, notes) = run("set -v --containers one,two one two --rtt 50ms --for 10m");
        assert!((printed + &notes).contains("10.77.0.3"), "{notes}");
        wait_until("the path is delayed", || {
            is_about(engine.ping_ms("one", "two"), 50.0)
        });
        wait_until("others are not", || {
            is_about(engine.ping_ms("one", "three"), 0.0)
        });
        run("set --containers two,one one two --delay +20ms --for 1s");
        wait_until("only the second change ends", || {
            is_about(engine.ping_ms("one", "two"), 50.0)
        });
        run("clear --containers one,two");
        wait_until("nothing is delayed", || {
            is_about(engine.ping_ms("one", "two"), 0.0)
        });
    });
}

#[test]
fn overlapping_lists_survive_restarts() {
    fn run(engine: &Engine, line: &str) {
        assert_exit(&engine.run(&line.split(' ').collect::<Vec<_>>()), 0);
    }
    fn wait_for(engine: &Engine, from: &str, to: &str, ms: f64) {
        wait_until(&format!("{from} reaches {to} in {ms} ms"), || {
            is_about(engine.ping_ms(from, to), ms)
        });
    }
    in_own_namespaces(|| {
        let mut engine = three();
        engine.start("four", "10.77.0.5", &[]);
        run(
            &engine,
            "set --containers one,two one two --rtt 50ms --for 10m",
        );
        run(
            &engine,
            "set --containers three,four three four --rtt 30ms --for 10m",
        );
        run(
            &engine,
            "set --containers three,two three two --rtt 80ms --for 5m",
        );
        engine.start("two", "10.77.0.8", &[]);
        wait_for(&engine, "one", "two", 50.0);
        wait_for(&engine, "three", "two", 80.0);
        wait_for(&engine, "one", "three", 0.0);

        // `three` keeps its rule toward `two`.
        assert_exit(&engine.run(&["clear", "--containers=one,two"]), 1);
        engine.start("four", "10.77.0.9", &[]);
        wait_for(&engine, "three", "four", 30.0);
        wait_for(&engine, "one", "two", 0.0);
        run(&engine, "clear --containers two,three,four");
        engine.assert_clean();
    });
}

#[test]
fn delays_follow_restarted_containers() {
    in_own_namespaces(|| {
        let mut engine = three();
        let mut apply = engine.begin(&["apply", "--hosts", "shop.yaml", "net.csv"]);
        engine.wait_for_output("out", "press Ctrl-C to remove the delays");
        assert!(engine.ping_ms("one", "two") >= 20.0);
        assert!(engine.ping_ms("two", "three") >= 40.0);

        // Two containers restart with new addresses.
        engine.stop("one");
        engine.stop("two");
        engine.wait_for_output("err", "container `b` has exited");
        engine.start("two", "10.77.0.2", &[]);
        engine.start("one", "10.77.0.9", &[]);
        for name in ["a", "b"] {
            engine.wait_for_output(
                "err",
                &format!("`{name}` restarted; its delays were restored"),
            );
        }
        for (from, to, ms) in [
            ("one", "two", 20.0),
            ("three", "two", 40.0),
            ("three", "one", 60.0),
        ] {
            wait_until("delays are those of the matrix", || {
                is_about(engine.ping_ms(from, to), ms)
            });
        }
        let (_, error) = assert_exit(
            &engine.run(&["apply", "--hosts", "gone.yaml", "net.csv"]),
            2,
        );
        assert!(error.contains("gone.yaml"), "{error}");

        kill(
            Pid::from_raw(i32::try_from(apply.id()).unwrap()),
            Signal::SIGINT,
        )
        .unwrap();
        // Expect a failure, because both containers ran without their delays for a moment.
        assert_eq!(apply.wait().unwrap().code(), Some(1));
        assert!(engine.ping_ms("three", "one") < 20.0);
        engine.assert_clean();
    });
}

#[test]
fn background_process_runs_until_delays_end() {
    in_own_namespaces(|| {
        let mut engine = three();
        let apply = ["apply", "--hosts", "shop.yaml", "net.csv", "--for", "10m"];
        assert_exit(&engine.run(&apply), 0);
        engine.start("three", "10.77.0.7", &[]);
        wait_until("the delays are back", || {
            engine.ping_ms("one", "three") >= 60.0
        });
        wait_until("the status says so", || {
            engine
                .run(&["status", "--hosts", "shop.yaml"])
                .status
                .success()
        });
        assert_exit(&engine.run(&["clear", "--hosts", "shop.yaml"]), 0);
        assert!(engine.ping_ms("one", "three") < 20.0);
        engine.assert_clean();
    });
}

#[test]
fn rejects_invalid_containers() {
    in_own_namespaces(|| {
        let engine = three();
        engine.write("other.yaml", &INVENTORY.replace("three", "four"));
        let (_, error) = assert_exit(
            &engine.run(&["apply", "--hosts", "other.yaml", "net.csv"]),
            2,
        );
        let expected = "node `c`: there is no container `four` (podman: it does not run; nerdctl: it does not run)";
        assert!(error.contains(expected), "{error}");
        engine.write(
            "other.yaml",
            &INVENTORY.replace("container: three", "netns: /proc/self/ns/net"),
        );
        let (_, error) = assert_exit(
            &engine.run(&["apply", "--hosts", "other.yaml", "net.csv"]),
            2,
        );
        assert!(error.contains("is the host's network namespace"), "{error}");
        engine.assert_clean();
    });
}

#[test]
fn peers_apply_full_round_trip_to_agentless_node() {
    in_own_namespaces(|| {
        let engine = three();
        engine.write(
            "shop.yaml",
            &INVENTORY.replace("container: three", "address: 10.77.0.4"),
        );
        let hosts = ["--hosts", "shop.yaml"];
        assert_exit(
            &engine.run(&[&["apply", "net.csv", "--for", "1m"], &hosts[..]].concat()),
            0,
        );
        for (from, to, ms) in [
            ("one", "two", 20.0),
            ("one", "three", 60.0),
            ("three", "two", 40.0),
        ] {
            wait_until("delays are those of the matrix", || {
                is_about(engine.ping_ms(from, to), ms)
            });
        }
        // Half of any round trip would be wrong by 10 ms or more.
        let measure = &[&["measure", "--json", "--tolerance=5ms"], &hosts[..]].concat();
        let mut measured = engine.run(measure);
        // On a busy machine a measurement may be inconclusive.
        wait_until("a measurement is conclusive", || {
            if measured.status.code() == Some(2) {
                measured = engine.run(measure);
            }
            measured.status.code() != Some(2)
        });
        let (out, _) = assert_exit(&measured, 0);
        let result: serde_json::Value = serde_json::from_str(&out).unwrap();
        assert_eq!(result["paths"].as_array().unwrap().len(), 4, "{out}");
        let (_, error) = assert_exit(
            &engine.run(&[&["set", "c", "a", "--delay", "5ms"], &hosts[..]].concat()),
            2,
        );
        assert!(
            error.contains("this host is listed only by its address and has no agent"),
            "{error}"
        );
        assert_exit(&engine.run(&[&["clear"], &hosts[..]].concat()), 0);
        engine.assert_clean();
    });
}

#[test]
fn root_qdisc_shapes_delayed_packets() {
    in_own_namespaces(|| {
        let engine = three();
        let ping = format!("{} {}", shaping::PING, engine.address("two"));
        engine.run_in(
            "one",
            &format!("tc qdisc add dev eth0 root {}", shaping::QDISC),
        );

        let set = "set --containers one,two one two --delay 50ms --loss 0.0001%";
        assert_exit(&engine.run(&set.split(' ').collect::<Vec<_>>()), 0);
        assert!(shaping::is_shaped(&engine.run_in("one", &ping)));
        wait_until("the path is delayed once", || {
            is_about(engine.ping_ms("one", "two"), 50.0)
        });
        assert_exit(&engine.run(&["clear", "--containers", "one,two"]), 0);
    });
}
