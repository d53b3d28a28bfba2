//! Hosts named h1, h2 and so on, in the network layouts of real testbeds.

use std::fmt::Write;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use longhaul_harness::{contract, programs, wait_until};

use crate::bridged_nodes::v4;
use crate::fixture::{Fixture, Running, by_v4, by_v6};
use crate::traffic;

/// The round-trip time between any two hosts in `net.csv`.
pub(crate) const APPLIED_MS: f64 = 100.0;

/// Translates between private and public addresses.
const NAT_BY_NFT: &str = "nft 'table ip cloud {
  chain inward {
    type nat hook prerouting priority 0
    ip daddr 203.0.113.0/24 dnat to ip daddr & 0.0.0.255 | 10.9.0.0
  }
  chain outward {
    type nat hook postrouting priority 0
    ct status dnat snat to ip saddr & 0.0.0.255 | 203.0.113.0
  }
}'";

/// The same for User-Mode Linux, whose nftables has no NAT.
const NAT_BY_TC: &str = "tc qdisc add dev br0 clsact
tc filter add dev br0 ingress protocol ip u32 match u32 0 0 action nat ingress 203.0.113.0/24 10.9.0.0
tc filter add dev br0 egress protocol ip u32 match u32 0 0 action nat egress 10.9.0.0/24 203.0.113.0";

/// Makes a namespace forward packets, also to the network that they came from.
pub(crate) const FORWARD: &str = "cd /proc/sys/net/ipv4
echo 1 > ip_forward
for file in conf/*/send_redirects conf/*/rp_filter; do echo 0 > $file; done";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Layout {
    /// One network, on eth0.
    Flat,
    /// ssh uses eth0, but the hosts know each other by their addresses on eth1.
    TwoNetworks,
    /// The names stand for public addresses, which a router translates.
    Cloud,
    /// Only h1 has eth0. It is the gateway and the jump host of the others, which are on eth1.
    HeadNode,
    /// longhaul runs on h1.
    Member,
    /// Every host has the same address on docker0, and another bridge of its own.
    Docker,
    /// Like `HeadNode`, but the jump host is not one of the hosts.
    JumpHost,
    /// The names stand for addresses in a VXLAN over eth0.
    Overlay,
}

impl Layout {
    /// Returns the address to which the name of a host resolves.
    pub(crate) fn named_address(self, host: usize) -> String {
        let network = match self {
            Self::Flat | Self::Member | Self::Docker => "10.9.0",
            Self::TwoNetworks | Self::HeadNode | Self::JumpHost => "10.10.1",
            Self::Cloud => "203.0.113",
            Self::Overlay => "10.20.0",
        };
        format!("{network}.{}", host + 1)
    }
}

pub(crate) fn name(host: usize) -> String {
    format!("h{}", host + 1)
}

pub(crate) fn is_user_mode_linux() -> bool {
    std::env::var_os("LONGHAUL_UML").is_some()
}

pub(crate) struct Site {
    pub(crate) fixture: Fixture,
    /// Selects the home and runtime folder of later commands.
    pub(crate) is_second_operator: bool,
    /// The program that later commands run.
    pub(crate) program: PathBuf,
    /// The node on which longhaul runs.
    pub(crate) operator: usize,
    layout: Layout,
    hosts: usize,
    initial_qdiscs: Vec<String>,
}

impl Site {
    /// Creates the hosts, and the matrix `net.csv` for them. ssh also knows h1 as alias-h1.
    pub(crate) fn new(layout: Layout, hosts: usize) -> Self {
        let machines = hosts + usize::from(layout == Layout::JumpHost);
        // This comes first, as each sshd gets a copy of the mounts.
        publish_names(layout, machines);
        let mut site = Self {
            fixture: Fixture::with_separate_kernels(machines),
            is_second_operator: false,
            program: env!("CARGO_BIN_EXE_longhaul").into(),
            operator: if layout == Layout::Member {
                0
            } else {
                machines
            },
            layout,
            hosts,
            initial_qdiscs: Vec::new(),
        };
        match layout {
            Layout::Flat | Layout::Member => {}
            Layout::TwoNetworks | Layout::HeadNode | Layout::JumpHost => site.add_eth1(machines),
            Layout::Cloud => site.add_nat(),
            Layout::Docker => site.add_bridges(),
            Layout::Overlay => site.add_overlay(),
        }
        site.write_ssh_config(machines);
        site.write_matrix("net.csv", hosts);
        for host in 0..hosts {
            site.fixture.node(host).begin(traffic::listen)();
        }
        site.initial_qdiscs = (0..hosts).map(|host| site.qdiscs(host)).collect();
        site
    }

    fn jump_host(&self) -> Option<usize> {
        match self.layout {
            Layout::HeadNode => Some(0),
            Layout::JumpHost => Some(self.hosts),
            _ => None,
        }
    }

    fn add_eth1(&self, machines: usize) {
        shell("ip link add br1 up type bridge");
        for host in 0..machines {
            let thread = self.fixture.node(host).pid;
            shell(&format!(
                "ip link add w{host} up master br1 type veth peer name eth1 netns {thread}"
            ));
            let address = self.layout.named_address(host);
            self.shell_on(
                host,
                &format!("ip addr add {address}/24 dev eth1; ip link set eth1 up"),
            );
            if let Some(jump) = self.jump_host().filter(|jump| *jump != host) {
                let gateway = self.layout.named_address(jump);
                self.shell_on(
                    host,
                    &format!("ip link del eth0; ip route add default via {gateway}"),
                );
            }
        }
    }

    fn add_nat(&self) {
        shell("ip addr add 10.9.0.254/16 dev br0");
        shell(FORWARD);
        if is_user_mode_linux() {
            shell(NAT_BY_TC);
        } else {
            programs::require("nft");
            // The file exists only with br_netfilter, which would bridge the translated packets.
            let _ = fs::write("/proc/sys/net/bridge/bridge-nf-call-iptables", "0");
            shell(NAT_BY_NFT);
        }
        for node in 0..=self.hosts {
            self.fixture.on(node, "ip route add default via 10.9.0.254");
        }
    }

    fn add_bridges(&self) {
        for host in 0..self.hosts {
            let script = format!(
                "ip link add docker0 up type bridge
                 ip addr add 172.17.0.1/16 dev docker0
                 ip link add br-own up type bridge
                 ip addr add 172.18.{host}.1/24 dev br-own
                 ip route add default via {}",
                v4(self.operator)
            );
            self.shell_on(host, &script);
        }
    }

    fn add_overlay(&self) {
        for host in 0..self.hosts {
            let script = format!(
                "ip link add vx0 up type vxlan id 7 dstport 4789 dev eth0
                 ip addr add {}/24 dev vx0",
                self.layout.named_address(host)
            );
            self.shell_on(host, &script);
            for peer in (0..self.hosts).filter(|peer| *peer != host).map(v4) {
                let flood = format!("bridge fdb append 00:00:00:00:00:00 dev vx0 dst {peer}");
                self.shell_on(host, &flood);
            }
        }
    }

    fn write_ssh_config(&self, machines: usize) {
        let mut config = String::new();
        for host in 0..machines {
            let jump = self.jump_host().filter(|jump| *jump != host);
            let target = if jump.is_some() || self.layout == Layout::Cloud {
                name(host)
            } else {
                by_v4(host)
            };
            writeln!(config, "Host {0} alias-{0}\n HostName {target}", name(host)).unwrap();
            if let Some(jump) = jump {
                writeln!(config, " ProxyJump {}", name(jump)).unwrap();
            }
        }
        config += &self.fixture.ssh_config("user_key", "known_hosts");
        self.fixture.write("ssh_config", &config);
    }

    /// Writes a matrix with round trips of [`APPLIED_MS`] between the first `hosts` hosts.
    pub(crate) fn write_matrix(&self, file: &str, hosts: usize) {
        let names: Vec<String> = (0..hosts).map(name).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let matrix = contract::uniform_matrix(&names, APPLIED_MS / 2.0);
        self.fixture.write(file, &matrix);
    }

    /// Returns the name of a host, and every other address at which its peers reach it.
    pub(crate) fn destinations(&self, host: usize) -> Vec<String> {
        let mut destinations = vec![name(host)];
        match self.layout {
            Layout::HeadNode if host == 0 => destinations.push(by_v4(host)),
            Layout::HeadNode | Layout::JumpHost => {}
            Layout::Flat | Layout::Member | Layout::Docker => destinations.push(by_v6(host)),
            Layout::TwoNetworks | Layout::Cloud | Layout::Overlay => {
                destinations.extend([by_v4(host), by_v6(host)]);
            }
        }
        destinations
    }

    pub(crate) fn shell_on(&self, host: usize, script: &str) {
        let script = script.to_owned();
        self.fixture.node(host).begin(move || shell(&script))();
    }

    fn command(&self) -> Command {
        let home = self.fixture.path(if self.is_second_operator {
            "second"
        } else {
            "first"
        });
        fs::create_dir_all(&home).unwrap();
        let ssh = format!("ssh -F {}", self.fixture.path("ssh_config").display());
        let mut command = self
            .fixture
            .command_on(self.operator, self.program.to_str().unwrap());
        command
            .current_dir(self.fixture.path(""))
            .env("LONGHAUL_SSH", ssh)
            .env("LONGHAUL_RUNTIME_DIR", home.join("runtime"))
            .env("HOME", home)
            .env_remove("XDG_RUNTIME_DIR")
            .env_remove("XDG_STATE_HOME")
            .env_remove("XDG_CACHE_HOME")
            .stdin(Stdio::null());
        command
    }

    /// Starts longhaul, with its standard output and standard error in `output`.
    pub(crate) fn spawn(&self, arguments: &[&str], output: File) -> Child {
        let mut command = self.command();
        command.args(arguments).stdout(output.try_clone().unwrap());
        command.stderr(output).spawn().unwrap()
    }

    /// Starts longhaul, and waits until it prints `sign` to a file such as `apply.log`.
    pub(crate) fn start(&self, line: &str, sign: &str) -> Running {
        let arguments: Vec<&str> = line.split(' ').collect();
        let log = self.fixture.path(&format!("{}.log", arguments[0]));
        let mut running = Running(self.spawn(&arguments, File::create(&log).unwrap()));
        running.wait_for_output(&log, sign);
        running
    }

    /// Starts an `apply` that holds `net.csv` on `hosts`.
    pub(crate) fn hold(&self, hosts: &str) -> Running {
        self.start(&format!("apply net.csv --hosts {hosts}"), "press Ctrl-C")
    }

    /// Runs longhaul, and returns its exit code and all that it prints.
    pub(crate) fn try_run(&self, line: &str) -> (Option<i32>, String) {
        let output = self.command().args(line.split(' ')).output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        // The test runner shows this history if the test fails.
        println!("$ longhaul {line}\n{printed}");
        (output.status.code(), printed)
    }

    /// Runs longhaul, asserts that it exits with `code`, and returns all that it prints.
    #[track_caller]
    pub(crate) fn run(&self, line: &str, code: i32) -> String {
        let (actual, printed) = self.try_run(line);
        assert_eq!(actual, Some(code), "longhaul {line}");
        printed
    }

    pub(crate) fn qdiscs(&self, host: usize) -> String {
        self.fixture.on(host, "tc qdisc show")
    }

    /// Waits until all hosts have only the devices and qdiscs that they started with.
    #[track_caller]
    pub(crate) fn wait_until_clean(&self) {
        for (host, initial) in self.initial_qdiscs.iter().enumerate() {
            wait_until(&format!("{} is clean", name(host)), || {
                self.qdiscs(host) == *initial
            });
        }
    }
}

/// Asserts that one line of `printed` contains all `parts`.
#[track_caller]
pub(crate) fn assert_line(printed: &str, parts: &[&str]) {
    let mut lines = printed.lines();
    let is_found = lines.any(|line| parts.iter().all(|part| line.contains(part)));
    assert!(is_found, "no line has {parts:?}:\n{printed}");
}

/// Replaces `/etc/hosts` in the test's mount namespace, and turns off other sources of names.
fn publish_names(layout: Layout, machines: usize) {
    let mut names = "127.0.0.1 localhost\n".to_owned();
    for host in 0..machines {
        writeln!(names, "{} {}", layout.named_address(host), name(host)).unwrap();
    }
    fs::write("/run/hosts", names).unwrap();
    shell(
        "mount --bind /run/hosts /etc/hosts
         sed 's/^hosts:.*/hosts: files/' /etc/nsswitch.conf > /run/nsswitch.conf
         mount --bind /run/nsswitch.conf /etc/nsswitch.conf",
    );
}

/// Runs a script in the network namespace of the calling thread.
fn shell(script: &str) {
    let output = programs::command("sh")
        .args(["-ec", script])
        .output()
        .unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
}
