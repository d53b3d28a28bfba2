//! Tests of `longhaul run` with trials on ssh hosts.

use std::fs;
use std::time::Duration;

use longhaul_harness::executable;
use serde_json::Value;

use super::fixture::{Fixture, by_v4, in_own_namespaces};

const HEAD: &str =
    "apiVersion: longhaul/v1\nname: it\nquestion: Does it run on hosts?\ntestbed: hosts\n";

const BALANCING: &str = "\
topologies: [{name: three, matrix: net.csv}]
strategies: [{policy: proximity}]
balancing:
  duration: 3s
  service: {time: {fixed: 5ms}}
  instances: {on: [n1, n3]}
  clients: {each: 1, rate: 20/s, arrivals: fixed}
  qos: {within: 80ms, atLeast: 90%, window: 1s}
timeline: [{at: 1s, do: {fail: i2}}]
";

const DOMAINS: &str = "\
topologies: [{name: clouds, matrix: clouds.csv}]
strategies: [{policy: dreams, parameters: {first: 3}}]
domains: {application: {file: ten.yaml}, duration: 10s, seeds: 2, propose: {every: 1s, timeout: 1s}}
timeline: [{at: 4s, do: {fail: leader}}, {at: 6s, do: {restart: leader}}]
";

/// A policy that sends all requests to the instance named in a data file, and fails without that
/// file.
const PROGRAM: &str = r#"
read hello; echo '{"ready":true,"asks":"weights","everyMs":500}'
while read line; do
  case $line in *'"done"'*) echo '{"weights":{"'$(cat tables/chosen)'":1}}';; esac
done
"#;

fn outcome(fixture: &Fixture, run: &str) -> Value {
    let file = fixture.path(run).join("trials/p0-t0-r0-s0/trial.json");
    serde_json::from_str(&fs::read_to_string(file).unwrap()).unwrap()
}

#[test]
fn trials_run_on_hosts() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(3);
        fixture.inventory("edge.yaml", by_v4, |_| "interface: eth0".to_owned());
        fixture.write("net.csv", ",n1,n2,n3\nn1,0,10,40\nn2,10,0,40\nn3,40,40,0\n");
        fixture.write("clouds.csv", include_str!("../../matrices/gcp-dreams.csv"));
        fixture.write("ten.yaml", include_str!("../../graphs/dreams-10.yaml"));
        fixture.write("balancing.yaml", &format!("{HEAD}{BALANCING}"));
        fixture.write("domains.yaml", &format!("{HEAD}{DOMAINS}"));

        let (_, stderr) = fixture.run_expecting(&["run", "balancing.yaml"], 2);
        assert!(
            stderr.contains("pass the inventory with --hosts"),
            "{stderr}"
        );

        let run = |plan| ["run", plan, "--hosts", "edge.yaml", "--output"];
        for (host, max) in [1_000_000, 2_000_000, 1_000_000].into_iter().enumerate() {
            let script = format!(
                "cd /proc/sys/net/ipv4\necho reno > tcp_congestion_control\n\
                 echo 4096 16384 {max} > tcp_wmem\necho 4096 131072 3000000 > tcp_rmem\n"
            );
            fixture.write("tcp.sh", &script);
            fixture.on(host, &format!("sh -e {}", fixture.path("tcp.sh").display()));
        }
        let (summary, _) =
            fixture.run_expecting(&[&run("balancing.yaml")[..], &["one", "-v"]].concat(), 0);
        let tcp = "reno, send buffer up to 1MB, receive buffer up to 3MB on n1, n3; \
                   reno, send buffer up to 2MB, receive buffer up to 3MB on n2 (1 trial)";
        assert!(summary.contains(tcp), "{summary}");
        let read = |file| fs::read_to_string(fixture.path("one").join(file)).unwrap();
        assert!(read("report.html").contains(tcp));
        let record: Value = serde_json::from_str(&read("run.json")).unwrap();
        assert_eq!(record["tcp"][0]["nodes"]["n2"]["sendBuffer"], 2_000_000);
        let metrics = &outcome(&fixture, "one")["metrics"];
        // The median is about 20 ms, the round trip from n2 to its nearest instance.
        let median = metrics["p50"].as_f64().unwrap();
        assert!((5.0..60.0).contains(&median), "{metrics}");
        assert!(metrics["requestsOk"].as_f64().unwrap() > 0.5, "{metrics}");

        // Detached delays are replaced, and are not part of the baseline.
        fixture.run_expecting(
            &["apply", "net.csv", "--hosts", "edge.yaml", "--for", "10m"],
            0,
        );
        let (_, stderr) = fixture.run_expecting(&[&run("domains.yaml")[..], &["two"]].concat(), 0);
        assert!(
            stderr.contains("the plan replaces the existing delays"),
            "{stderr}"
        );
        let cut = outcome(&fixture, "two")["metrics"]["cut"].as_f64().unwrap();
        assert!(cut < 630.0, "nothing was moved: {cut}");

        // A bare agent cannot run trials; `--push` installs the full binary.
        let agent = "#!/bin/sh\ncase $1 in play|files) exit 2;; esac\nexec longhaul-agent \"$@\"\n";
        let file = fixture.path("agent");
        executable::write(&file, agent);
        fixture.inventory("plain.yaml", by_v4, |_| {
            format!("interface: eth0, agent: {}", file.display())
        });
        let plain = ["run", "balancing.yaml", "--hosts", "plain.yaml"];
        let (_, stderr) = fixture.run_expecting(&plain, 2);
        assert!(
            stderr.contains("use --push to copy the full longhaul program there"),
            "{stderr}"
        );
        fixture.run_expecting(&[&plain[..], &["--push"]].concat(), 0);

        for host in 0..3 {
            assert!(fixture.is_clear_within(host, Duration::from_secs(20)));
        }
    });
}

#[test]
fn policy_programs_balance_requests_on_hosts() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(3);
        fixture.inventory("edge.yaml", by_v4, |_| "interface: eth0".to_owned());
        fixture.write("net.csv", ",n1,n2,n3\nn1,0,10,40\nn2,10,0,40\nn3,40,40,0\n");
        fs::create_dir_all(fixture.path("own/tables")).unwrap();
        fixture.write("own/mine.sh", &PROGRAM.replace("tables", "own/tables"));
        fixture.write("own/tables/chosen", "i2");
        let plan = |program: &str| {
            let strategy = format!("{{name: mine, program: {program}}}");
            let plan = BALANCING.replace("{policy: proximity}", &strategy);
            format!(
                "{HEAD}{}",
                plan.replace("timeline: [{at: 1s, do: {fail: i2}}]\n", "")
            )
        };
        fixture.write("plan.yaml", &plan("[sh, own/mine.sh]"));
        let run = ["run", "plan.yaml", "--hosts", "edge.yaml", "--output"];
        fixture.run_expecting(&[&run[..], &["one"]].concat(), 0);
        let requests = fixture.path("one/trials/p0-t0-r0-s0/requests.csv");
        let requests = fs::read_to_string(requests).unwrap();
        let on = |instance: &str| {
            requests
                .lines()
                .filter(|line| line.contains(instance))
                .count()
        };
        // Until the policy first answers, both instances get the same share.
        assert!(on(",i2,") > 5 * on(",i1,"), "{requests}");

        fixture.write("plan.yaml", &plan("[no-such-python3, own/mine.sh]"));
        let (_, stderr) = fixture.run_expecting(&[&run[..], &["two"]].concat(), 1);
        for part in [
            "on n1: `no-such-python3 own/mine.sh` cannot be started",
            "install their interpreter, such as python3, on each host",
        ] {
            assert!(stderr.contains(part), "{stderr}");
        }
        for host in 0..3 {
            assert!(fixture.is_clear_within(host, Duration::from_secs(20)));
        }
    });
}

#[test]
fn moves_need_no_login() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(2);
        let [agent, logins] = ["agent", "logins"].map(|name| fixture.path(name));
        let script = format!(
            "#!/bin/sh\necho \"$*\" >> {}\nexec {} \"$@\"\n",
            logins.display(),
            env!("CARGO_BIN_EXE_longhaul")
        );
        executable::write(&agent, &script);
        fixture.inventory("edge.yaml", by_v4, |_| {
            format!("interface: eth0, agent: {}", agent.display())
        });
        fixture.write("plan.yaml", include_str!("../lab/pair.yaml"));

        let run = "run plan.yaml --hosts edge.yaml --set testbed=hosts --shard 1/1 --output out";
        fixture.run_expecting(&run.split(' ').collect::<Vec<_>>(), 0);
        assert_eq!(outcome(&fixture, "out")["metrics"]["moves"], 1.0);
        let logins = fs::read_to_string(logins).unwrap();
        let services = logins.lines().filter(|line| line.contains("service"));
        assert_eq!(services.count(), 2, "{logins}");
        for host in 0..2 {
            assert!(fixture.is_clear_within(host, Duration::from_secs(20)));
        }
    });
}
