//! Tests of inventory parsing and its error messages.
#![allow(clippy::unwrap_used)]

use proptest::prelude::*;

use super::*;
use longhaul_harness::messages::assert_message;

const HEAD: &str = "apiVersion: longhaul/v1\ntestbed: edge\n";
const TWO: &str =
    "hosts:\n  - {name: a, addresses: [10.0.0.1]}\n  - {name: b, addresses: [10.0.0.2]}\n";

fn error(text: &str) -> String {
    parse("hosts.yaml", text).unwrap_err().to_string()
}

#[test]
fn defaults_fill_missing_fields() {
    let text = "\
apiVersion: longhaul/v1
testbed: edge
sshCommand: [ssh, -F, edge.conf]
defaults:
  user: root
  port: 2222
  sshOptions: [IdentityFile=~/.ssh/edge]
  agent: /opt/longhaul-agent
  interface: eth1
hosts:
  - name: paris
    ssh: 192.0.2.11
    addresses: [10.0.0.1, \"fd00::1\", 10.0.0.9]
    networks: [10.42.1.0/24]
  - name: tokyo
    ssh: \"me@[2001:db8::7]:22\"
    sshOptions: [\"ProxyJump gate\"]
    agent: longhaul-agent
    sudo: false
    interface: auto
    addresses: [10.0.0.2]
";
    let inventory = parse("hosts.yaml", text).unwrap();
    assert_eq!(
        inventory.ssh_command.as_deref(),
        Some(["ssh", "-F", "edge.conf"].map(str::to_owned).as_slice())
    );
    let [paris, tokyo] = inventory.hosts.as_slice() else {
        panic!("{inventory:?}")
    };
    assert_eq!(
        (paris.ssh.to_string(), tokyo.ssh.to_string()),
        ("root@192.0.2.11:2222".into(), "me@[2001:db8::7]:22".into())
    );
    assert_eq!(tokyo.ssh.destination(), "me@2001:db8::7");
    assert_eq!(
        (paris.agent.as_deref(), tokyo.agent.as_deref()),
        (Some("/opt/longhaul-agent"), Some("longhaul-agent"))
    );
    assert_eq!(
        tokyo.ssh_options,
        ["IdentityFile=~/.ssh/edge", "ProxyJump gate"]
    );
    assert_eq!(
        (&paris.interface, &tokyo.interface),
        (
            &InterfaceChoice::Named("eth1".into()),
            &InterfaceChoice::Auto
        )
    );
    assert_eq!((paris.sudo, tokyo.sudo), (true, false));
    assert_eq!((paris.addresses.len(), paris.networks.len()), (3, 1));
}

#[test]
fn ssh_target_defaults_to_host_name() {
    let inventory = parse("hosts.yaml", &format!("{HEAD}{TWO}")).unwrap();
    assert_eq!(
        inventory.hosts[1].ssh,
        SshTarget {
            user: None,
            host: "b".into(),
            port: None
        }
    );
}

/// Returns an inventory of two hosts, of which the first has these fields.
fn two(first: &str) -> String {
    format!("{HEAD}hosts:\n  - {{{first}}}\n  - {{name: b, addresses: [10.0.0.2]}}\n")
}

#[test]
fn errors_include_location_and_fix() {
    let cases = [
        (
            "apiVersion: longhaul/v2\ntestbed: edge\nhosts: []\n".to_owned(),
            "1:13: unsupported apiVersion `longhaul/v2`; expected longhaul/v1",
        ),
        (
            "apiVersion: longhaul/v1\ntestbed: a b\nhosts: []\n".to_owned(),
            "2:10: invalid testbed name `a b`: use up to 64 letters, digits, `.`, `_` and `-`, beginning with a letter or digit",
        ),
        (
            format!("{HEAD}hosts: []\n"),
            "3:8: a testbed needs 2 to 1000 hosts, found 0",
        ),
        (
            format!("{HEAD}sshCommand: []\n{TWO}"),
            "3:13: sshCommand is empty … [ssh",
        ),
        (
            two("name: a, ssh: root@, addresses: [10.0.0.1]"),
            "4:20: `root@` has no valid host … expected user@host:port, or an alias",
        ),
        (
            two("name: a, ssh: -oProxyCommand=x, addresses: [10.0.0.1]"),
            "4:20: `-oProxyCommand=x` has no valid host … expected user@host:port, or an alias",
        ),
        (
            two("name: a, ssh: \"h:0\", addresses: [10.0.0.1]"),
            "4:20: `0` is not a port number; use 1 to 65535",
        ),
        (
            two("name: New York, addresses: [10.0.0.1]"),
            "4:12: host `New York` needs an `ssh` field, as its name … not a valid target: `New York` has no valid host … expected user@host:port, or an alias",
        ),
        (
            two("name: a, sshOptions: [-v], addresses: [10.0.0.1]"),
            "4:28: `-v` … not an ssh option … IdentityFile=~/.ssh/edge",
        ),
        (
            two("name: a, agent: ~/agent, addresses: [10.0.0.1]"),
            "4:22: invalid agent path `~/agent` … expected a path, such",
        ),
        (
            two("name: a, interface: eth 1, addresses: [10.0.0.1]"),
            "4:26: invalid interface `eth 1` … expected a name, such as eth1, or `auto`",
        ),
        (
            two("name: a, addresses: [10.0.0.1/24]"),
            "4:27: `10.0.0.1/24` … not an IP address … remove … `networks`",
        ),
        (
            two("name: a, addresses: [fe80::1]"),
            "4:27: `fe80::1` … not a routable unicast address … use an address that",
        ),
        (
            two("name: a, address: 10.0.0.2"),
            "5:27: `10.0.0.2` already belongs to host `a`",
        ),
        (
            two("name: a, addresses: [10.0.0.2]"),
            "5:27: `10.0.0.2` already belongs to host `a`",
        ),
        (
            two("name: a, addresses: [10.0.0.1], networks: [10.0.0.2/32]"),
            "5:27: `10.0.0.2` already belongs to host `a`",
        ),
        (
            two("name: a, addresses: [10.0.0.1], networks: [10.42.1.1/24]"),
            "4:49: `10.42.1.1/24` has host bits set; the network is 10.42.1.0/24",
        ),
        (
            two("name: a, addresses: [10.0.0.1], networks: [0.0.0.0/0]"),
            "4:49: `0.0.0.0/0` matches every address; use a narrower network",
        ),
        (
            two("name: b, addresses: [10.0.0.1]"),
            "5:12: duplicate host name `b` … it is first used on line 4, so rename one",
        ),
        (
            two("name: a, ssh: b, addresses: [10.0.0.1]"),
            "5:12: ssh target `b` is already used by host `a`; list each host once",
        ),
    ];
    for (text, expected) in cases {
        assert_message(&error(&text), &format!("hosts.yaml:{expected}"));
    }
}

#[test]
fn malformed_yaml_reports_location() {
    for (text, location, part) in [
        (format!("{HEAD}{TWO}user: root\n"), "6:1", "user"),
        (format!("{HEAD}hosts:\n  - {{nam: a}}\n"), "4:6", "nam"),
        (
            format!("{HEAD}defaults: {{port: 70000}}\n{TWO}"),
            "3:18",
            "70000",
        ),
        (format!("{HEAD}hosts: 5\n"), "3:8", ""),
        (String::new(), "1:1", ""),
        ("a: [".to_owned(), "1:", ""),
    ] {
        let message = error(&text);
        assert!(
            message.starts_with(&format!("hosts.yaml:{location}")) && message.contains(part),
            "{message}\nof\n{text}"
        );
    }
}

proptest! {
    #[test]
    fn parse_never_panics(text in "[a-z0-9:{}\\[\\],\"&*|>@./ \n-]{0,200}") {
        let _ = parse("x", &text);
        let _ = parse("x", &format!("{HEAD}{text}"));
    }

    #[test]
    fn ssh_target_round_trips(user in prop::option::of("[a-z]{1,8}"), host in "[a-z0-9]{1,9}|[a-f0-9]{1,4}(:[a-f0-9]{1,4}){2,7}", port in prop::option::of(1u16..)) {
        let target = SshTarget { user, host, port };
        prop_assert_eq!(SshTarget::read(&target.to_string()), Ok(target));
    }
}
