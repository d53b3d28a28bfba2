//! Tests that `longhaul set` changes individual paths, reports them, and restores them.

use std::process::Stdio;
use std::time::{Duration, Instant};

use longhaul_harness::{accuracy, skip_without_namespaces};
use serde_json::Value;

use super::ping::assert_round_trip;
use super::user::User;

const MATRIX: &str = ",a,b,c\na,0,20,20\nb,20,0,20\nc,20,20,0\n";

/// Returns the current delays from `a` to `b`, from `b` to `a`, and from `a` to `c`.
fn delays(user: &User) -> [String; 3] {
    let status = user.succeed(&["status", "--json"]);
    let status: Value = serde_json::from_str(&status).unwrap();
    [("a", "b"), ("b", "a"), ("a", "c")].map(|(from, to)| {
        let paths = status["nodes"][from]["paths"].as_array().unwrap();
        let path = paths.iter().find(|path| path["to"] == to).unwrap();
        path["delay_ms"].to_string()
    })
}

#[test]
fn lab_of_listed_nodes_takes_changes_of_one_node() {
    skip_without_namespaces!();
    for (user, delay) in User::all().into_iter().zip(["--delay=20ms", "--rtt=40ms"]) {
        user.succeed(&["lab", "up", "a,b,c", delay, "--detach"]);
        assert_eq!(delays(&user), ["20.0", "20.0", "20.0"]);
        assert_round_trip(&user, ("b", "c"), 40.0);

        user.succeed(&["set", "a", "--delay", "60ms"]);
        assert_eq!(delays(&user), ["60.0", "20.0", "60.0"]);
        user.succeed(&["set", "a", "--clear"]);
        user.succeed(&["set", "b", "--delay", "30ms", "--both"]);
        assert_eq!(delays(&user), ["30.0", "30.0", "20.0"]);
        assert_round_trip(&user, ("b", "c"), 60.0);

        let set = user.succeed(&["set", "c", "--loss", "5%"]);
        assert!(set.starts_with("c → a  20ms loss 5%"), "{set}");

        user.succeed(&["set", "c", "--loss", "50%"]);
        let verified = user.run(&["lab", "verify", "a,b,c", delay, "--probes", "2"]);
        let text = String::from_utf8_lossy(&verified.stdout);
        assert_eq!(verified.status.code(), Some(1), "{verified:?}");
        assert!(
            text.contains("also has loss") && !text.contains("MTU"),
            "{text}"
        );

        let error = user.fail(&["heal", "c:80"], 2);
        assert!(error.contains("add `--only 80`"), "{error}");
        user.succeed(&["lab", "down", "a-b-c"]);
    }
}

#[test]
fn lab_refuses_names_that_resolve_elsewhere() {
    skip_without_namespaces!();
    let user = User::all().remove(0);
    for node in ["db", "localhost"] {
        user.write("net.csv", &format!(",DB,{node}\nDB,0,1\n{node},1,0\n"));
        let error = user.fail(&["lab", "up", "net.csv", "--detach"], 2);
        assert!(
            error.contains(&format!("not reach node `{node}`")),
            "{error}"
        );
    }
}

#[test]
fn first_rate_of_a_link_is_refused_unless_paths_share_it() {
    skip_without_namespaces!();
    let user = User::all().remove(0);
    for (rate, option, code) in [
        ("", "--unshared", 2),
        (", rate: 9mbit", "--unshared", 0),
        ("", "-q", 0),
    ] {
        let link = format!("{{ab: {{between: [a, b], delay: 1ms{rate}}}}}");
        user.write(
            "net.yaml",
            &format!("apiVersion: longhaul/v1\nlinks: {link}\n"),
        );
        user.succeed(&["lab", "up", "net.yaml", "--detach", option]);
        let error = user.fail(&["set", "--link", "ab", "--rate", "1mbit"], code);
        assert_eq!(error.contains("--unshared"), code == 2, "{error}");
        user.succeed(&["lab", "down"]);
    }
}

#[test]
fn set_changes_and_restores_paths() {
    skip_without_namespaces!();
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.write(
            "net.yaml",
            "apiVersion: longhaul/v1\nmatrix: net.csv\nregions: {left: [a], right: [b, c]}\n",
        );
        user.succeed(&["lab", "up", "net.csv", "--name", "net", "--detach"]);
        let set = user.succeed(&["set", "a", "b", "--delay", "60ms", "--both"]);
        assert!(set.starts_with("a → b  60ms (before: 20ms)\n"), "{set}");
        assert_eq!(delays(&user), ["60.0", "60.0", "20.0"]);
        assert_round_trip(&user, ("a", "b"), 120.0);
        // Measurements are compared with the changed delays.
        let measured = user.succeed(&[
            "measure",
            "--tolerance",
            accuracy::tolerance(),
            "--probes",
            "20",
        ]);
        assert!(measured.contains("PASS"), "{measured}");
        let set = user.succeed(&["set", "a", "*", "--delay", "-5ms", "--json"]);
        let set: Value = serde_json::from_str(&set).unwrap();
        assert_eq!(set["format"], "longhaul/set/v1");
        assert_eq!(set["paths"][1]["did"], "20ms");
        assert_eq!(delays(&user), ["55.0", "60.0", "15.0"]);
        let status = user.succeed(&["status", "-v"]);
        for line in [
            "manual overrides, until `longhaul set --clear`:",
            "a → b  55ms (before: 20ms)",
            "a → c  15ms (before: 20ms)",
        ] {
            assert!(status.contains(line), "{line}: {status}");
        }
        user.succeed(&["set", "a", "b", "--clear"]);
        assert_eq!(delays(&user), ["15.0", "20.0", "15.0"]);
        user.succeed(&[
            "set",
            "left",
            "right",
            "--delay",
            "+1ms",
            "--region-file",
            "net.yaml",
        ]);
        assert_eq!(delays(&user), ["16.0", "20.0", "16.0"]);
        user.succeed(&["set", "--clear"]);
        assert_eq!(delays(&user), ["20.0", "20.0", "20.0"]);
        assert!(!user.succeed(&["status"]).contains("manual overrides"));
        // A new file replaces what was set.
        user.succeed(&["set", "a", "b", "--loss", "100%"]);
        user.succeed(&["apply", "net.csv"]);
        assert!(!user.succeed(&["status"]).contains("manual overrides"));
        user.succeed(&["lab", "down"]);
    }
}

#[test]
fn invalid_set_command_changes_nothing() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    user.succeed(&["lab", "up", "net.csv", "--name", "net", "--detach"]);
    for (arguments, expected) in [
        (
            &["a", "d", "--loss", "1%"][..],
            "there is no node and no region called `d`",
        ),
        (
            &["a", "a", "--loss", "1%"],
            "this rule matches no path: `from` and `to` are the same node",
        ),
        (
            &["a", "b", "--jitter", "30ms"],
            "the path from a to b: a jitter of 30ms is more than the delay of 20ms",
        ),
        (&["a", "b"], "required arguments were not provided"),
        (&["a:80", "--loss", "1%"], "add `--only 80`"),
        (
            &["a", "b", "--clear", "--loss", "1%"],
            "cannot be used with",
        ),
    ] {
        let error = user.fail(&[&["set"], arguments].concat(), 2);
        assert!(error.contains(expected), "{arguments:?}: {error}");
    }
    user.succeed(&["lab", "down"]);
}

#[test]
fn concurrent_changes_stay_on_top_of_replay() {
    skip_without_namespaces!();
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.write("far.csv", &MATRIX.replace("20", "50"));
        user.write(
            "net.yaml",
            "apiVersion: longhaul/v1\nmatrix: net.csv\nregions: {right: [b, c]}\n",
        );
        user.succeed(&["lab", "up", "net.yaml", "--name", "net", "--detach"]);
        user.succeed(&["set", "b", "a", "--delay", "7ms"]);
        user.succeed(&[
            "replay", "--every", "500ms", "--repeat", "forever", "--detach", "net.csv", "far.csv",
        ]);
        let set = ["set", "a", "right", "--delay", "+1ms"];
        for mut child in [(); 6].map(|()| user.command(&set).stdout(Stdio::null()).spawn().unwrap())
        {
            assert!(child.wait().unwrap().success());
        }
        let deadline = Instant::now() + Duration::from_secs(60);
        for step in ["56.0", "26.0", "56.0"] {
            while delays(&user) != [step, "7.0", step] {
                assert!(Instant::now() < deadline, "{:?}", delays(&user));
                // Virtual time advances only during sleep, and each poll there is expensive.
                std::thread::sleep(Duration::from_millis(200));
            }
        }
        user.succeed(&["set", "a", "b", "--delay", "90ms"]);
        assert_round_trip(&user, ("a", "b"), 97.0);
        user.succeed(&["lab", "down"]);
    }
}

#[test]
fn apply_and_clear_report_their_changes_as_json() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    user.write(
        "net.yaml",
        "apiVersion: longhaul/v1\nmatrix: net.csv\nregions: {right: [b, c]}\ndefaults: {loss: 1%}\n",
    );
    let run = |line: &str| user.succeed(&line.split(' ').collect::<Vec<_>>());
    let json = |line: &str| serde_json::from_str::<Value>(&run(line)).unwrap();
    run("lab up net.yaml --detach --node-backend right=userspace");
    assert_eq!(json("status --json")["nodes"]["c"]["backend"], "userspace");
    let planned = json("apply net.csv --dry-run --json");
    let applied = json("apply net.csv --json");
    assert_eq!(applied["changes"], planned["changes"]);
    let removed = |what: &str| serde_json::json!([{"what": what, "paths": 6}]);
    assert_eq!(applied["changes"]["removed"], removed("loss"));
    assert_eq!(json("clear --json")["changes"]["removed"], removed("delay"));
    run("lab down");
}

#[test]
fn per_packet_outlasts_the_rate_and_its_queue() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    let path = "{from: a, to: b, jitter: 2ms, rate: 10mbit, queue: 50ms, perPacket: true}";
    user.write(
        "net.yaml",
        &format!("apiVersion: longhaul/v1\nmatrix: net.csv\npaths: [{path}]\n"),
    );
    user.succeed(&["lab", "up", "net.yaml", "--detach"]);

    user.succeed(&["set", "a", "b", "--rate", "none"]);

    let status: Value = user.succeed(&["status", "--json"]).parse().unwrap();
    user.succeed(&["lab", "down"]);
    let does = status["nodes"]["a"]["paths"][0]["does"].as_str().unwrap();
    assert!(does.ends_with("uniform per packet"), "{does}");
}
