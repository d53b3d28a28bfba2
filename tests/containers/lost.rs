//! Checks that lost container delays are restored or reported, and that detached delays can always
//! be cleared.

use super::ci::{DB, WEB, run, shop};
use super::{in_own_namespaces, wait_until};

const APPLY: &str = "apply regions.csv --split-rtt halves --for 10m";

const UNDELAYED: &str = "no delays, although the testbed has some";

#[test]
fn reconnected_container_regains_delays() {
    in_own_namespaces(|| {
        let mut engine = shop();
        run(&engine, APPLY, 0);
        engine.reconnect("shop-db-1", "10.77.0.9");
        wait_until("the delays are back", || {
            (60.0..1000.0).contains(&engine.ping_ms("shop-web-1", "shop-db-1"))
        });
        run(&engine, "status", 0);
        run(&engine, "clear", 0);
        engine.assert_clean();
    });
}

#[test]
fn undelayed_containers_are_reported() {
    in_own_namespaces(|| {
        let mut engine = shop();
        run(&engine, APPLY, 0);
        engine.kill_follower();
        engine.exit("shop-db-1", 0);
        let output = run(&engine, "status", 1);
        assert!(
            output.contains("`shop-db-1` has exited with code 0"),
            "{output}"
        );
        engine.start("shop-db-1", "10.77.0.9", &DB);
        for (command, code) in [
            ("status", 1),
            ("measure --probes 2", 1),
            ("watch --rounds 1", 1),
            ("set eu us --loss 1%", 2),
        ] {
            let output = run(&engine, command, code);
            assert!(output.contains(UNDELAYED), "{output}");
        }
        // The missing delays must be reported even if no running container still has its delays.
        engine.stop("shop-web-1");
        engine.stop("shop-web-2");
        assert!(run(&engine, "status", 1).contains(UNDELAYED));
        run(&engine, "clear", 0);
        run(&engine, "status", 0);
        engine.assert_clean();
    });
}

#[test]
fn clearing_stopped_project_leaves_no_background_process() {
    in_own_namespaces(|| {
        let mut engine = shop();
        for command in ["clear", "panic"] {
            engine.start("shop-db-1", "10.77.0.4", &DB);
            engine.start("shop-web-1", "10.77.0.2", &WEB);
            run(&engine, APPLY, 0);
            run(&engine, APPLY, 0);
            for name in ["shop-web-1", "shop-web-2", "shop-db-1"] {
                engine.stop(name);
            }
            assert!(run(&engine, "status", 1).contains("its delays are kept until"));
            assert!(run(&engine, command, 0).contains("no container is running"));
            engine.assert_clean();
            assert!(!engine.path("run").exists());
        }
    });
}
