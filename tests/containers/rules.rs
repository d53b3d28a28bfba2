//! Tests that changes hold as containers come and go, and as a timeline moves on.

use super::ci::{DB, WEB, run, shop};
use super::engine::Engine;
use super::{assert_exit, in_own_namespaces, wait_until};

const NUMBER: &str = "com.docker.compose.container-number";

/// Waits until the round trip from `from` to the database is `ms`.
fn await_round_trip(engine: &Engine, from: &str, ms: f64) {
    wait_until(&format!("{ms} ms from {from}"), || {
        (ms..ms + 15.0).contains(&engine.ping_ms(from, "shop-db-1"))
    });
}

#[test]
fn rules_cover_stopped_and_later_containers() {
    in_own_namespaces(|| {
        let mut engine = shop();
        engine.write(
            "compose.yaml",
            "name: shop\nservices: {web: {}, db: {}, job: {}}\n",
        );
        engine.write(
            "regions.csv",
            "region,eu,us,ap\neu,4,60,90\nus,60,1,80\nap,90,80,1\n",
        );
        run(&engine, "apply regions.csv --split-rtt halves --for 5m", 0);
        std::thread::scope(|threads| {
            for _ in 0..4 {
                threads.spawn(|| run(&engine, "set web db --delay +10ms", 0));
            }
        });
        run(&engine, "set web-1 db --delay +20ms", 0);
        run(&engine, "set db eu --loss 100%", 0);
        for name in ["shop-web-1", "shop-web-2", "shop-db-1"] {
            engine.exit(name, 0);
        }
        run(&engine, "set db eu --clear", 0);
        run(&engine, "set ap db --delay +20ms", 0);
        run(&engine, "set us job --delay +40ms", 0);
        let refusal = run(&engine, "set us jop --delay +40ms", 2);
        assert!(refusal.contains("called `jop`"), "{refusal}");

        engine.start("shop-db-1", "10.77.0.5", &DB);
        // The only replica is listed as `web`, and keeps the rule for `web-1`.
        engine.start(
            "shop-web-1",
            "10.77.0.6",
            &[&WEB[..], &[(NUMBER, "1")]].concat(),
        );
        await_round_trip(&engine, "shop-web-1", 120.0);
        engine.start(
            "shop-web-3",
            "10.77.0.7",
            &[&WEB[..], &[(NUMBER, "3")]].concat(),
        );
        await_round_trip(&engine, "shop-web-3", 100.0);
        engine.start(
            "shop-job-1",
            "10.77.0.8",
            &[DB[0], (DB[1].0, "job"), (DB[2].0, "ap")],
        );
        await_round_trip(&engine, "shop-job-1", 140.0);

        run(&engine, "apply regions.csv --split-rtt halves --for 5m", 0);
        await_round_trip(&engine, "shop-job-1", 80.0);
        run(&engine, "clear", 0);
        engine.assert_clean();
    });
}

#[test]
fn replay_runs_beneath_rules_and_survives_its_worker() {
    in_own_namespaces(|| {
        let mut engine = shop();
        engine.join("shop-web-2", "eth1", "10.78.0.3");
        engine.write("far.csv", "region,eu,us\neu,4,200\nus,200,1\n");
        run(&engine, "apply regions.csv --split-rtt halves --for 5m", 0);
        run(&engine, "set web db --delay +20ms", 0);
        let replay =
            "replay --every 900ms --repeat forever regions.csv far.csv --split-rtt halves --for 5m";
        run(&engine, replay, 0);
        run(&engine, "set us eu --delay +40ms", 0);
        // The container with two networks refuses a link, and the others are rolled back.
        run(&engine, "set web --up 1mbit", 2);
        let await_both_steps = || {
            for ms in [260.0, 120.0] {
                await_round_trip(&engine, "shop-web-1", ms);
            }
        };
        await_both_steps();
        engine.kill_workers();
        await_both_steps();
        engine.assert_line_classes();
        run(&engine, "clear", 0);
        engine.assert_clean();
    });
}

#[test]
fn apply_by_test_becomes_base_of_ci() {
    in_own_namespaces(|| {
        let mut engine = shop();
        engine.write("far.csv", "region,eu,us\neu,4,200\nus,200,1\n");
        let script = "set -e; $0 set web db --loss 100%; $0 apply far.csv --split-rtt halves --for 5m
            $0 set web db --delay +20ms; echo changed; until [ -e finished ]; do sleep 0.1; done; exit 7";
        let options = "ci --matrix regions.csv --split-rtt halves --tolerance 50%,20ms -- sh -c";
        let mut args: Vec<&str> = options.split(' ').collect();
        args.extend([script, env!("CARGO_BIN_EXE_longhaul")]);
        let ci = engine.begin(&args);
        engine.wait_for_output("out", "changed");
        engine.start("shop-db-1", "10.77.0.5", &DB);
        await_round_trip(&engine, "shop-web-1", 220.0);
        engine.write("finished", "");
        assert_exit(&ci.wait_with_output().unwrap(), 7);
        engine.assert_clean();
    });
}
