//! Tests of proxies whose balancing policy is a user's program.

use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use crate::fixture::{Files, Origin, get, wait_for};

/// A policy that reads three queries before answering any, so a proxy that waited for each answer
/// would deadlock.
const IN_THREES: &str = "read hello; echo '{\"ready\":true,\"asks\":\"picks\"}'; n=0
while read line; do
  case $line in *'\"pick\"'*) n=$((n+1));; esac
  if [ $n = 3 ]; then n=0; for i in 1 2 3; do echo '{\"instance\":\"i2\"}'; done; fi
done
";

fn files(program: &str) -> (Files, Origin) {
    let origin = Origin::start();
    let files = Files::new("", &[("i1", origin.address), ("i2", origin.address)]);
    std::fs::write(files.path("mine.sh"), program).unwrap();
    choose(&files, "program: [sh, mine.sh], timeScale: 0.001");
    (files, origin)
}

/// Sets the service's load-balancing policy in the proxy configuration.
fn choose(files: &Files, balancer: &str) {
    let text = std::fs::read_to_string(files.path("proxy.yaml")).unwrap();
    let (before, _) = text.split_once("{name: s,").unwrap();
    let text = format!("{before}{{name: s, {balancer}}}\n");
    std::fs::write(files.path("proxy.yaml"), text).unwrap();
}

#[test]
fn policy_queries_are_pipelined() {
    let (files, _origin) = files(IN_THREES);
    let proxy = files.start();
    let address = proxy.address();
    let clients: Vec<_> = (0..3)
        .map(|_| thread::spawn(move || get(address).status))
        .collect();
    for client in clients {
        assert_eq!(client.join().unwrap(), 200);
    }
    wait_for(&proxy, "/instances", |text| {
        text.contains("\"asked\":3") && text.contains("\"late\":0")
    });
}

#[test]
fn proxy_serves_while_new_policy_program_starts() {
    let (files, _origin) = files(IN_THREES);
    choose(&files, "policy: round-robin");
    let proxy = files.start();
    let slow = "read hello; while [ ! -e go ]; do sleep 0.05; done; echo '{\"ready\":true,\"asks\":\"weights\",\"everyMs\":1000}'
while read line; do case $line in *'\"done\"'*) echo '{\"weights\":{\"i2\":1}}';; esac; done\n";
    std::fs::write(files.path("mine.sh"), format!("echo x > started; {slow}")).unwrap();
    choose(&files, "program: [sh, mine.sh]");
    proxy.signal(Signal::SIGHUP);
    let start = Instant::now();
    while !std::path::Path::new(&files.path("started")).exists() {
        assert!(start.elapsed() < Duration::from_secs(60));
        assert_eq!(get(proxy.address()).status, 200);
    }
    assert_eq!(get(proxy.address()).status, 200, "it still waits for `go`");
    std::fs::write(files.path("go"), "").unwrap();
    wait_for(&proxy, "/instances", |text| text.contains("\"asked\""));
}
