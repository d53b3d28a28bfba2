//! Tests that domain managers execute migrations with the example script, against a fake `kubectl`.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use longhaul_harness::executable;
use serde_json::Value;

const DOMAINS: [&str; 3] = ["us-east4", "europe-west3", "asia-southeast1"];
const APPLICATION: &str = include_str!("../../graphs/dreams-10.yaml");

/// A fake `kubectl` that stores each instance as the file `instances/SERVICE@DOMAIN` and logs
/// services without instances to `outages`. It blocks while the file `hold-VERB-SERVICE` exists,
/// and reports `ms10` as unready while the file `unready` exists.
const KUBECTL: &str = r#"#!/bin/sh
domain=${1#*=} service=$(echo "$*" | sed 's/.*deployment.\([a-z0-9]*\).*/\1/')
case "$3 $5" in "scale --replicas=0") verb=stop ;; scale*) verb=start ;; get*) verb=check ;; *) exit 0 ;; esac
echo "$verb $service $domain" >> calls
for _ in $(seq 1200); do [ -e "hold-$verb-$service" ] || break; sleep 0.05; done
case $verb in
  start) touch "instances/$service@$domain" ;;
  stop) rm -f "instances/$service@$domain"; ls "instances/$service@"* > /dev/null || echo "$service" >> outages ;;
  check) [ "$service" = ms10 ] && [ -e unready ] || echo 1 ;;
esac
"#;

struct Group {
    folder: tempfile::TempDir,
    managers: Vec<Child>,
}

impl Group {
    /// Configures three managers with the given keys, each on its own loopback address at `port`.
    fn new(port: u16, keys: [char; 3], extra_config: &str) -> Self {
        let group = Self {
            folder: tempfile::tempdir().unwrap(),
            managers: Vec::new(),
        };
        group.write("ten.yaml", APPLICATION);
        for (name, text) in [
            ("kubectl", KUBECTL),
            (
                "migrate.sh",
                include_str!("../../examples/clusters/migrate.sh"),
            ),
        ] {
            executable::write(group.path().join(name), text);
        }
        fs::create_dir(group.path().join("instances")).unwrap();
        for line in APPLICATION
            .lines()
            .filter_map(|line| line.strip_prefix("  - {name: "))
        {
            group.write(
                &format!(
                    "instances/{}",
                    line.replace(", domain: ", "@").replace('}', "")
                ),
                "",
            );
        }
        let managers = (DOMAINS.iter().zip(1..))
            .map(|(domain, number)| {
                format!("{{domain: {domain}, address: '127.78.0.{number}:{port}'}}")
            })
            .collect::<Vec<_>>()
            .join(", ");
        for (domain, key) in DOMAINS.iter().zip(keys) {
            group.write(&format!("{domain}.key"), &key.to_string().repeat(32));
            let config = format!(
                "apiVersion: longhaul/v1\ndomain: {domain}\napplication: ten.yaml\nmanagers: [{managers}]\n\
                 propose: {{every: 200ms, timeout: 10s}}\nstate: {domain}.state\nsync: false\nview: {domain}.view\n\
                 log: {domain}.log\nkey: {domain}.key\nexecute: {{run: migrate.sh}}\n{extra_config}"
            );
            group.write(&format!("{domain}.yaml"), &config);
        }
        group
    }

    fn path(&self) -> &Path {
        self.folder.path()
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path().join(name), text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path().join(name)).unwrap_or_default()
    }

    fn kill_all(&mut self) {
        for mut manager in self.managers.drain(..) {
            let _ = manager.kill();
            let _ = manager.wait();
        }
    }

    /// Kills any running managers, and starts all three.
    fn restart(&mut self) {
        self.kill_all();
        for domain in DOMAINS {
            let manager = Command::new(env!("CARGO_BIN_EXE_longhaul"))
                .args(["manager", "--config"])
                .arg(self.path().join(format!("{domain}.yaml")))
                .env("PATH", format!("{}:/usr/bin:/bin", self.path().display()))
                .stdout(Stdio::null())
                .spawn();
            self.managers.push(manager.unwrap());
        }
    }

    fn view(&self) -> Value {
        serde_json::from_str(&self.read("europe-west3.view")).unwrap_or_default()
    }

    #[track_caller]
    fn wait_for(&self, condition: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + Duration::from_secs(120);
        while !condition(self) {
            assert!(
                Instant::now() < deadline,
                "{}\n{}",
                self.view(),
                self.read("calls")
            );
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Waits until every service has exactly one instance, in the domain that the managers agreed
    /// on.
    #[track_caller]
    fn wait_until_consistent(&self) {
        self.wait_for(|group| {
            let view = group.view();
            let agreed: BTreeMap<String, String> =
                serde_json::from_value(view["services"].clone()).unwrap_or_default();
            let instances = group.path().join("instances");
            view["migration"].is_null()
                && fs::read_dir(&instances).unwrap().count() == agreed.len()
                && agreed
                    .iter()
                    .all(|(service, domain)| instances.join(format!("{service}@{domain}")).exists())
        });
        assert_eq!(self.read("outages"), "");
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.kill_all();
    }
}

#[test]
fn migrations_survive_kills_at_every_step() {
    let mut group = Group::new(7410, ['k'; 3], "");
    let verbs = ["start", "stop", "check"];
    for verb in verbs {
        group.write(&format!("hold-{verb}-ms10"), "");
    }
    group.restart();
    for verb in verbs {
        group.wait_for(|group| group.read("calls").contains(&format!("{verb} ms10")));
        group.restart();
        fs::remove_file(group.path().join(format!("hold-{verb}-ms10"))).unwrap();
    }
    group.wait_for(|group| group.view()["cut"] == 395);
    group.wait_until_consistent();
}

#[test]
fn failed_readiness_check_rolls_back_migration() {
    let mut group = Group::new(7411, ['k'; 3], "");
    group.write("unready", "");
    group.restart();
    group.wait_for(|group| {
        group
            .read("europe-west3.log")
            .contains(r#""stage":"undone""#)
    });
    group.wait_until_consistent();
    assert_eq!(group.view()["services"]["ms10"], "europe-west3");
    let calls = group.read("calls");
    let calls: Vec<String> = calls
        .lines()
        .filter(|call| call.contains("ms10"))
        .map(|call| call.replace(" ms10", ""))
        .collect();
    assert_eq!(
        calls,
        [
            "start asia-southeast1",
            "stop europe-west3",
            "check asia-southeast1",
            "start europe-west3",
            "stop asia-southeast1"
        ]
    );
}

#[test]
fn mismatched_keys_prevent_migrations() {
    let mut group = Group::new(7412, ['a', 'b', 'c'], "");
    group.restart();
    group.wait_for(|group| {
        DOMAINS.iter().all(|domain| {
            group
                .read(&format!("{domain}.log"))
                .matches("fail authentication")
                .count()
                == 2
        })
    });
    assert!(group.view()["leader"].is_null());
    assert_eq!(group.read("calls"), "");
}

#[test]
fn observed_traffic_overrides_configured_affinities() {
    let mut group = Group::new(7413, ['k'; 3], "observe: {file: edges.csv, every: 100ms}\n");
    group.restart();
    group.wait_for(|group| {
        group
            .read("europe-west3.log")
            .contains("cannot observe the traffic")
    });
    group.write("edges.new", "from,to,calls\nms1,ms2,900\nms2,ms9,500\n");
    fs::rename(
        group.path().join("edges.new"),
        group.path().join("edges.csv"),
    )
    .unwrap();
    group.wait_for(|group| group.view()["cut"] == 0);
    group.wait_until_consistent();
    assert_eq!(
        group.read("calls"),
        "start ms9 us-east4\nstop ms9 asia-southeast1\ncheck ms9 us-east4\n"
    );
}
