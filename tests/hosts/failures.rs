//! Tests of failures on hosts, and of their error messages.

use std::fs;
use std::time::Duration;

use longhaul_agent::peer_version::PROTOCOL;
use longhaul_harness::executable;
use nix::sys::signal::{Signal, kill};

use super::bridged_nodes::{v4, v6};
use super::fixture::{Fixture, by_v4, in_own_namespaces};

fn addresses(host: usize) -> String {
    format!("addresses: [{}, \"{}\"]", v4(host), v6(host))
}

#[test]
fn ssh_errors_leave_hosts_unchanged() {
    in_own_namespaces(|| {
        let mut fixture = Fixture::new(3);
        fixture.inventory("edge.yaml", by_v4, addresses);
        fixture.write("net.csv", "0,10,10\n10,0,10\n10,10,0\n");
        let apply = [
            "apply",
            "--hosts",
            "edge.yaml",
            "net.csv",
            "--detach",
            "--for",
            "1h",
        ];
        let good = fs::read_to_string(fixture.path("ssh_config")).unwrap();

        fixture.write(
            "ssh_config",
            &fixture.ssh_config("other_key", "known_hosts"),
        );
        let (_, error) = fixture.run_expecting(&apply, 2);
        let denied = "@10.9.0.2: Permission denied (publickey); check the user and the key that ssh uses for this host\n";
        assert!(
            error.starts_with("error: 3 nodes failed:\n") && error.contains(denied),
            "{error}"
        );

        fixture.write("empty", "");
        fixture.write("ssh_config", &fixture.ssh_config("user_key", "empty"));
        let (_, error) = fixture.run_expecting(&apply, 2);
        let unknown = "ssh: Host key verification failed; connect to the host once with ssh, or add the key to known_hosts\n";
        assert!(error.contains(unknown), "{error}");

        // Settings for interactive sessions must not interfere.
        fixture.write(
            "ssh_config",
            &format!("{good} RemoteCommand tmux attach\n SessionType none\n StdinNull yes\n"),
        );
        let agent = fixture.path("h1/bin/longhaul-agent");
        fs::remove_file(&agent).unwrap();
        let (_, error) = fixture.run_expecting(&[&apply[..], &["--push=no"]].concat(), 2);
        assert!(
            error.starts_with("error: node `n2`: ")
                && error.contains("the host has no working longhaul; copy it there with --push;"),
            "{error}"
        );

        for (protocol, expected) in [
            (PROTOCOL + 1, "speaks another protocol"),
            (
                PROTOCOL,
                "cannot parse the handshake of the agent: missing field",
            ),
        ] {
            let hello = format!(r#""response":{{"hello":{{"protocol":{protocol}}}}}}}"#);
            let script =
                format!("#!/bin/sh\necho welcome\nsed -u -n 's/\"request\":.*/{hello}/p'\n");
            executable::write(&agent, &script);
            let (_, error) = fixture.run_expecting(&[&apply[..], &["--push=no"]].concat(), 2);
            assert!(
                error.contains("node `n2`: ") && error.contains(expected),
                "{error}"
            );
        }

        fixture.end_server(2);
        let (table, _) = fixture.run_expecting(&["status", "--hosts", "edge.yaml"], 1);
        let refused = "ssh: connect to host 10.9.0.3 port 22: Connection refused";
        assert!(
            table.contains(refused) && table.contains("2 of 3 nodes differ"),
            "{table}"
        );
        for host in 0..3 {
            assert!(
                fixture.is_clear_within(host, Duration::from_secs(1)),
                "host {host} was changed"
            );
        }
    });
}

#[test]
fn swapped_addresses_are_refused() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(2);
        fixture.inventory("swapped.yaml", by_v4, |host| {
            format!("interface: eth0, addresses: [{}]", v4(1 - host))
        });
        let (_, error) = fixture.run_expecting(&["status", "--hosts", "swapped.yaml"], 2);
        assert_eq!(
            error,
            "error: the inventory assigns `10.9.0.2` to host `n1`, but it belongs to host `n2`; correct the inventory\n"
        );
    });
}

#[test]
fn push_installs_missing_agent() {
    in_own_namespaces(|| {
        let fixture = Fixture::new(2);
        fixture.inventory("edge.yaml", by_v4, addresses);
        for host in 0..2 {
            fs::remove_file(fixture.path(&format!("h{host}/bin/longhaul-agent"))).unwrap();
        }
        let status = ["status", "--hosts", "edge.yaml"];
        let pushing = ["status", "--hosts", "edge.yaml", "--push"];
        // One host's login shell prints a banner that ends without a newline.
        fixture.write("h1/profile", "printf 'Welcome to n2\\nmail: 3'\n");
        fixture.run_expecting(&status, 1);
        fixture.run_expecting(&pushing, 0);
        // The next call needs no --push, and another --push copies nothing.
        fixture.run_expecting(&status, 0);
        let before = pushed_inodes(&fixture);
        fixture.run_expecting(&pushing, 0);
        assert_eq!((pushed_inodes(&fixture), before.len()), (before, 1));
        // A broken agent is replaced.
        let name = fs::read_dir(fixture.path("h1/cache/longhaul"))
            .unwrap()
            .next()
            .unwrap()
            .unwrap()
            .path();
        executable::write(&name, "#!/bin/sh\n");
        fixture.run_expecting(&status, 1);
        fixture.run_expecting(&pushing, 0);
    });
}

#[test]
fn panic_command_clears_reachable_hosts() {
    in_own_namespaces(|| {
        let mut fixture = Fixture::new(4);
        fixture.inventory("edge.yaml", by_v4, addresses);
        fixture.write(
            "net.csv",
            "0,10,10,10\n10,0,10,10\n10,10,0,10\n10,10,10,0\n",
        );
        let before: Vec<String> = (0..4).map(|host| fixture.network_state(host)).collect();
        fixture.run_expecting(
            &[
                "apply",
                "--hosts",
                "edge.yaml",
                "net.csv",
                "--detach",
                "--for",
                "1h",
            ],
            0,
        );
        // One host's processes hang, another's are dead, and a third host is unreachable.
        for pid in fixture.processes(1) {
            kill(pid, Signal::SIGSTOP).unwrap();
        }
        for pid in fixture.processes(2) {
            kill(pid, Signal::SIGKILL).unwrap();
        }
        fixture.end_server(3);
        let during = fixture.network_state(0);
        let (would, _) = fixture.run_expecting(&["panic", "--hosts", "edge.yaml", "--dry-run"], 2);
        assert!(
            would.contains("n1: would stop: the agent daemon for this host (process "),
            "{would}"
        );
        assert!(
            would.contains(
                "n2: would kill: the agent daemon for this host, which is not responding\n"
            ),
            "{would}"
        );
        assert_eq!(
            fixture.network_state(0),
            during,
            "a dry run changes nothing"
        );
        let (did, _) = fixture.run_expecting(&["panic", "--hosts", "edge.yaml"], 2);
        assert!(
            did.contains("n1: stopped: the agent daemon for this host (process "),
            "{did}"
        );
        assert!(
            did.contains(
                "n2: killed: the agent daemon for this host, which did not respond (processes "
            ),
            "{did}"
        );
        for (host, before) in before.iter().take(3).enumerate() {
            assert!(
                did.contains(&format!("n{}: no longhaul state is left", host + 1)),
                "{did}"
            );
            assert_eq!(&fixture.network_state(host), before, "host {host}");
            assert_eq!(fixture.processes(host), [], "host {host}");
        }
        let refused =
            "n4: state unknown: ssh: connect to host 10.9.0.4 port 22: Connection refused; check";
        let summary = "3 of 4 hosts are clean; 1 could not be reached or have no agent\n";
        assert!(did.contains(refused) && did.ends_with(summary), "{did}");
        assert_ne!(
            fixture.network_state(3),
            before[3],
            "what cannot be reached keeps its delays"
        );
    });
}

/// Returns the inode numbers of the agents that were pushed to host 1.
fn pushed_inodes(fixture: &Fixture) -> Vec<u64> {
    fs::read_dir(fixture.path("h1/cache/longhaul"))
        .unwrap()
        .map(|entry| std::os::unix::fs::MetadataExt::ino(&entry.unwrap().metadata().unwrap()))
        .collect()
}
