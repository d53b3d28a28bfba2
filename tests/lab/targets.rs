//! Measures targets from a node of a lab, whose delays are known, and replays the recording.

use longhaul_harness::{accuracy, skip_without_namespaces};

use super::user::{User, describe};

const SERVER: &str = "import socket, subprocess, sys
server = socket.create_server(('', 5432), backlog=100)
sys.exit(subprocess.call(sys.argv[1:]))";

/// Returns the arguments that run `line` on a node.
fn on<'a>(node: &'a str, line: &'a str) -> Vec<&'a str> {
    ["lab", "exec", node, "--"]
        .into_iter()
        .chain(line.split(' '))
        .collect()
}

/// Returns the cells of the last line for `path`, from its delay on.
fn last_sample(user: &User, path: &str) -> Vec<String> {
    let text = std::fs::read_to_string(user.folder().join("day.csv")).unwrap();
    let (_, rest) = text.rsplit_once(&format!(",{path},")).unwrap();
    let line = rest.lines().next().unwrap();
    line.split(',').map(str::to_owned).collect()
}

/// Runs a command that must exit with `code`, and returns its standard output.
#[track_caller]
fn printed(user: &User, arguments: &[&str], code: i32) -> String {
    let output = user.run(arguments);
    assert_eq!(output.status.code(), Some(code), "{}", describe(&output));
    String::from_utf8(output.stdout).unwrap()
}

/// Runs `measure --targets` on the node `here`, while `db` listens.
fn measure(user: &User, targets: &str, code: i32) -> String {
    user.write("server.py", SERVER);
    let line = format!(
        "python3 server.py ./longhaul lab exec here -- ./longhaul measure --targets {targets} \
         --probes 5 --interval 50ms --append day.csv"
    );
    printed(user, &on("db", &line), code)
}

fn start_lab() -> User {
    let user = User::all().pop().unwrap();
    user.write(
        "net.csv",
        ",here,router,db\nhere,0,10,150\nrouter,30,0,1\ndb,50,1,0\n",
    );
    user.succeed(&["lab", "up", "net.csv", "--detach"]);
    user
}

#[test]
fn round_trips_are_recorded_and_replayed_whole() {
    skip_without_namespaces!();
    let user = start_lab();
    measure(&user, "router,db:5432", 0);
    user.succeed(&["lab", "down"]);

    for (path, half_ms) in [
        ("here,router", 20.0),
        ("router,here", 20.0),
        ("here,db", 100.0),
        ("db,here", 100.0),
    ] {
        let sample = last_sample(&user, path);
        accuracy::assert_within(path, half_ms, sample[0].parse().unwrap(), 9.0);
        assert_eq!(sample[1], "0%");
    }

    user.succeed(&["lab", "up", "day.csv", "--detach"]);
    user.succeed(&["replay", "day.csv"]);
    let pings = user.succeed(&on("here", "ping -q -c 3 -i 0.2 db"));
    user.succeed(&["lab", "down"]);
    let (_, times) = pings.rsplit_once("= ").unwrap();
    let fastest = times.split('/').next().unwrap().parse().unwrap();
    accuracy::assert_within("ping", 200.0, fastest, 18.0);
}

#[test]
fn silent_closed_and_unknown_targets_are_outages() {
    skip_without_namespaces!();
    let user = start_lab();
    user.succeed(&["set", "here", "router", "--loss", "100%"]);
    let targets = "router,web=router:80,db:1,nowhere.invalid,up=db:5432";
    let failure = measure(&user, targets, 1);
    user.succeed(&["lab", "down"]);

    assert_causes(&failure);
    for (target, loss) in [
        ("router", "100%"),
        ("web", "100%"),
        ("db", "100%"),
        ("nowhere.invalid", "100%"),
        ("up", "0%"),
    ] {
        assert_eq!(
            last_sample(&user, &format!("here,{target}"))[1],
            loss,
            "{target}"
        );
    }
    let alarm = printed(&user, &["report", "day.csv", "--check"], 1);
    assert!(alarm.contains("outage"), "{alarm}");
    assert_causes(&alarm);
}

/// Asserts that each kind of failure has its own line, and that only silence suggests a firewall.
fn assert_causes(text: &str) {
    for (target, cause) in [
        ("router", "no answer"),
        ("db: ", "the port refuses connections"),
        ("nowhere.invalid: ", "the name does not resolve"),
    ] {
        let is_named = |line: &str| line.contains(target) && line.contains(cause);
        assert!(text.lines().any(is_named), "{text}");
    }
    let mut hints = text.lines().filter(|line| line.contains("firewall"));
    assert!(
        hints.next().is_some_and(|line| line.contains("router")),
        "{text}"
    );
    assert_eq!(hints.next(), None, "{text}");
}

#[test]
fn name_that_only_getent_knows_is_measured() {
    const SCRIPT: &str = r#"
        ip link set lo up && cd "$1"
        printf '#!/bin/sh\n[ "$2" = nas.local ] && echo 127.0.0.9 STREAM nas.local' > getent
        chmod +x getent
        PATH=$PWD:$PATH "$0" measure --targets nas.local --probes 1"#;
    skip_without_namespaces!();

    let folder = tempfile::tempdir().unwrap();
    let output = std::process::Command::new("unshare")
        .args(["--map-root-user", "--net", "sh", "-ec", SCRIPT])
        .arg(env!("CARGO_BIN_EXE_longhaul"))
        .arg(folder.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", describe(&output));
}

#[test]
fn user_without_ping_sockets_gets_the_ping_program_or_an_error() {
    // A new network namespace allows no group to open ping sockets.
    const SCRIPT: &str = r#"
        ip link set lo up && cd "$1" && mkdir bin && setpriv=$(command -v setpriv)
        measure() {
            PATH=$PWD/bin "$setpriv" --bounding-set=-all --inh-caps=-all "$0" measure \
                --targets router=127.0.0.1 --probes 2 --append day.csv
        }
        measure 2>&1 || echo "exit $?"
        [ ! -e day.csv ]
        printf '#!/bin/sh\necho icmp_seq=2 time=80 ms; echo 2 packets transmitted' > bin/ping
        chmod +x bin/ping
        measure || :
        cat day.csv"#;
    skip_without_namespaces!();

    let folder = tempfile::tempdir().unwrap();
    let output = std::process::Command::new("unshare")
        .args(["--map-root-user", "--net", "sh", "-ec", SCRIPT])
        .arg(env!("CARGO_BIN_EXE_longhaul"))
        .arg(folder.path())
        .output()
        .unwrap();

    let text = String::from_utf8_lossy(&output.stdout);
    for part in ["cannot send pings", "exit 2", ",router,40.000,29.29%,"] {
        assert!(text.contains(part), "{part}: {}", describe(&output));
    }
}
