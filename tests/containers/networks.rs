//! Containers in several networks: `api` is in a front network with `web`, and in a back network
//! with `db`.

use super::engine::Engine;
use super::{assert_exit, in_own_namespaces, wait_until};

const INVENTORY: &str = "\
apiVersion: longhaul/v1
testbed: shop
hosts:
  - {name: web, container: web}
  - {name: api, container: api}
  - {name: db, container: db}
";
const NET: &str = ",web,api,db\nweb,0,10,50\napi,15,0,20\ndb,50,25,0\n";

const API_FRONT: &str = "10.77.0.3";
const API_BACK: &str = "10.78.0.3";

fn shop() -> Engine {
    let mut engine = Engine::new();
    engine.start("web", "10.77.0.2", &[]);
    engine.start("api", API_FRONT, &[]);
    engine.join("api", "eth1", API_BACK);
    engine.start("db", "10.78.0.4", &[]);
    engine.write("shop.yaml", INVENTORY);
    engine.write("net.csv", NET);
    engine
}

/// Runs longhaul on the `shop.yaml` inventory, asserts its exit code, and returns its output.
fn run(engine: &Engine, args: &str, code: i32) -> String {
    let args: Vec<&str> = args.split(' ').chain(["--hosts", "shop.yaml"]).collect();
    let (out, errors) = assert_exit(&engine.run(&args), code);
    out + &errors
}

/// Waits until the round-trip time from `from` to `address` is about `ms` milliseconds, which
/// requires the delays of both directions to be applied.
fn expect(engine: &Engine, from: &str, address: &str, ms: f64) {
    wait_until(&format!("{ms} ms from {from} to {address}"), || {
        (ms..ms + 9.0).contains(&engine.ping_address_ms(from, address))
    });
}

fn is_untouched(engine: &Engine) -> bool {
    !engine.run_in("api", "ip link").contains("longhaul")
        && !engine.run_in("api", "tc qdisc").contains("clsact")
}

#[test]
fn each_network_is_delayed_and_verified() {
    in_own_namespaces(|| {
        let engine = shop();
        run(&engine, "apply net.csv --for 10m", 0);
        let output = run(&engine, "verify -v net.csv --output proof", 0);
        assert!(output.contains("all 4 paths are "), "{output}");
        assert!(
            output.contains("2 paths are left out, as their containers have no network in common")
        );
        assert!(output.contains("delivered from 3 nodes"), "{output}");

        expect(&engine, "web", API_FRONT, 25.0);
        expect(&engine, "db", API_BACK, 45.0);
        run(&engine, "set api db --delay 40ms", 0);
        expect(&engine, "db", API_BACK, 65.0);
        run(&engine, "measure --csv measured.csv", 0);
        let output = run(&engine, "set api --up 10mbit", 2);
        assert!(
            output.contains("one uplink or downlink limit cannot cover"),
            "{output}"
        );
        run(&engine, "status", 0);
        run(&engine, "clear", 0);
        assert!(is_untouched(&engine));
        engine.assert_clean();
    });
}

#[test]
fn containers_without_shared_network_are_not_measured() {
    in_own_namespaces(|| {
        let mut engine = Engine::new();
        let project = [("com.docker.compose.project", "shop")];
        engine.start("web", "10.77.0.2", &project);
        engine.start("db", "10.78.0.4", &project);
        engine.write(
            "shop.yaml",
            &INVENTORY.replace("  - {name: api, container: api}\n", ""),
        );
        let output = run(&engine, "measure", 2);
        assert!(
            output.contains("NOT MEASURED: there are no paths"),
            "{output}"
        );
        engine.assert_clean();
    });
}

#[test]
fn timeline_changes_delays_on_all_networks() {
    in_own_namespaces(|| {
        let engine = shop();
        engine.write(
            "far.csv",
            ",web,api,db\nweb,0,30,50\napi,35,0,40\ndb,50,45,0\n",
        );
        let output = run(
            &engine,
            "replay -v net.csv far.csv --every 2s --until 4s --measure --output proof",
            0,
        );
        assert_eq!(output.matches(" 4/4 ").count(), 2, "{output}");
        assert!(is_untouched(&engine));
        engine.assert_clean();
    });
}

#[test]
fn delays_follow_network_changes() {
    in_own_namespaces(|| {
        let mut engine = shop();
        run(&engine, "apply net.csv --for 10m", 0);
        engine.leave("api", "eth0", API_FRONT);
        wait_until("the status is in order", || {
            engine
                .run(&["status", "--hosts", "shop.yaml"])
                .status
                .success()
        });
        expect(&engine, "db", API_BACK, 45.0);
        engine.join("api", "eth2", "10.77.0.8");
        expect(&engine, "web", "10.77.0.8", 25.0);
        expect(&engine, "db", API_BACK, 45.0);

        engine.start("api", "10.77.0.9", &[]);
        engine.join("api", "eth1", "10.78.0.9");
        expect(&engine, "web", "10.77.0.9", 25.0);
        expect(&engine, "db", "10.78.0.9", 45.0);
        run(&engine, "clear", 0);
        assert!(is_untouched(&engine));
        engine.assert_clean();
    });
}

#[test]
fn second_network_joined_later_is_reported() {
    in_own_namespaces(|| {
        let mut engine = shop();
        run(&engine, "apply net.csv --for 10m", 0);
        engine.join("web", "eth1", "10.78.0.2");
        let output = run(&engine, "status", 1);
        assert!(output.contains("joined another network"), "{output}");
        run(&engine, "clear", 0);
        engine.assert_clean();
        run(&engine, "apply net.csv --for 10m", 0);
        expect(&engine, "db", "10.78.0.2", 100.0);
        // `web` and `api` share two networks now.
        expect(&engine, "api", "10.78.0.2", 25.0);
        expect(&engine, "api", "10.77.0.2", 25.0);
        run(&engine, "clear", 0);
        engine.assert_clean();
    });
}

#[test]
fn panic_command_clears_every_network() {
    in_own_namespaces(|| {
        let engine = shop();
        run(&engine, "apply net.csv --for 10m", 0);
        engine.kill_follower();
        engine.kill_agents();
        assert!(!is_untouched(&engine));
        run(&engine, "panic", 0);
        assert!(is_untouched(&engine));
        expect(&engine, "db", API_BACK, 0.0);
        engine.assert_clean();
    });
}
