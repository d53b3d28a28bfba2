//! Domain managers in a lab, with leaders that are killed or partitioned.

use std::path::Path;

use longhaul_harness::namespaces::run_on_private_host;

use crate::host::Host;
use crate::results::{lines, unchanged};
use crate::user::User;

const PLAN: &str = "\
apiVersion: longhaul/v1
name: managers
question: Is a committed migration lost with a leader?
testbed: lab
topologies: [{name: clouds, matrix: clouds.csv}]
strategies: [{policy: dreams, parameters: {first: 3}}]
domains:
  application: {file: ten.yaml}
  duration: 21s
  seeds: 2
  propose: {every: 1s, timeout: 1s}
timeline:
  - {at: 7s, do: {fail: leader}}
  - {at: 10s, do: {restart: leader}}
  - {at: 12s, do: {cut: leader}}
  - {at: 15s, do: {rejoin: leader}}
crossCheck: {cut: 0, lost: 0}
";

#[test]
fn migrations_survive_leader_loss() {
    run_on_private_host(|| {
        let (user, host) = (User::all().pop().unwrap(), Host::look());
        user.write("clouds.csv", include_str!("../../matrices/gcp-dreams.csv"));
        user.write("ten.yaml", include_str!("../../graphs/dreams-10.yaml"));
        user.write("plan.yaml", PLAN);
        let printed = user.succeed(&["run", "plan.yaml", "--output", "out"]);
        assert!(
            printed.contains("2 of 2 means agree within their bounds"),
            "{printed}"
        );
        let trial = user.folder().join("out/trials/p0-t0-r0-s0");
        let cuts: Vec<String> = lines(&trial.join("cut.csv"))
            .iter()
            .map(|line| line["cut"].clone())
            .collect();
        assert_eq!(cuts, ["630", "450", "395"]);
        // After its restart, the killed manager replays the migrations that were committed before.
        let log = lines(&trial.join("log.csv"));
        let killed = log
            .iter()
            .position(|line| line["event"] == "is killed")
            .unwrap();
        let manager = &log[killed]["manager"];
        let again = log[killed..]
            .iter()
            .filter(|line| line["manager"] == *manager && line["event"].starts_with("moves "));
        assert_eq!(again.count(), 2, "{log:?}");
        // Gossip finds the third manager, whose address was not configured anywhere.
        let registration: f64 = metric(&trial, "registration");
        assert!((1.0..1_000.0).contains(&registration), "{registration} ms");
        // The simulation makes the same decisions until a leader is lost. After that, the election
        // depends on timing differences of milliseconds.
        let order = lines(&trial.join("order.csv"));
        assert!(
            order
                .iter()
                .take_while(|line| line["why"].is_empty())
                .count()
                >= 5,
            "{order:?}"
        );
        unchanged(&user, &host);
    });
}

/// Without limits, these managers empty a domain and reach an affinity of 180.
#[test]
fn managers_keep_the_limits_of_domains() {
    let user = User::all().pop().unwrap();
    user.write("clouds.csv", include_str!("../../matrices/gcp-dreams.csv"));
    user.write("ten.yaml", include_str!("../../graphs/dreams-10.yaml"));
    let (head, _) = PLAN.split_once("timeline:").unwrap();
    let head = head
        .replace("first: 3", "views: accurate")
        .replace("21s", "12s");
    user.write(
        "plan.yaml",
        &format!("{head}  limits: [{{least: 2, most: 5}}]\n"),
    );
    user.succeed(&["run", "plan.yaml", "--output", "out"]);
    let trial = user.folder().join("out/trials/p0-t0-r0-s0");
    assert!(metric(&trial, "migrations") >= 1.0);
    let found = ["least", "most", "breaches"].map(|name| metric(&trial, name));
    let [least, most, breaches] = found;
    assert!(least >= 2.0 && most <= 5.0 && breaches < 1.0, "{found:?}");
}

/// Uses round trips of 500 and 800 ms, which are longer than Raft's usual timeouts.
#[test]
fn distant_managers_keep_leader_and_migrate() {
    let user = User::all().pop().unwrap();
    user.write("ten.yaml", include_str!("../../graphs/dreams-10.yaml"));
    for (name, ms) in [("far.csv", 250), ("farther.csv", 400)] {
        let head = ",us-east4,europe-west3,asia-southeast1";
        let rows =
            format!("us-east4,0,{ms},{ms}\neurope-west3,{ms},0,{ms}\nasia-southeast1,{ms},{ms},0");
        user.write(name, &format!("{head}\n{rows}\n"));
    }
    let plan = "\
apiVersion: longhaul/v1
name: far-managers
question: Do managers that are far apart agree?
testbed: lab
topologies: [{name: far, matrix: far.csv}, {name: farther, matrix: farther.csv}]
strategies: [{policy: dreams, parameters: {first: 3, rotation: idle}}]
domains: {application: {file: ten.yaml}, duration: 14s, propose: {every: 1s, timeout: 1s}}
";
    user.write("plan.yaml", plan);
    user.succeed(&["run", "plan.yaml", "--output", "out"]);
    for topology in ["p0-t0-r0-s0", "p0-t1-r0-s0"] {
        let trial = user.folder().join("out/trials").join(topology);
        let log = lines(&trial.join("log.csv"));
        assert!(metric(&trial, "cut") < 630.0, "{topology}: {log:?}");
        assert!(
            metric(&trial, "leaderless") < 3_000.0,
            "{topology}: {log:?}"
        );
    }
}

fn metric(trial: &Path, name: &str) -> f64 {
    let record = std::fs::read(trial.join("trial.json")).unwrap();
    serde_json::from_slice::<serde_json::Value>(&record).unwrap()["metrics"][name]
        .as_f64()
        .unwrap()
}
