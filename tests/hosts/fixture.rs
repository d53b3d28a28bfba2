//! Test hosts: bridged network namespaces that each run an sshd, and one more that runs longhaul.
//!
//! Root needs no user namespace. Other users get one that keeps their UID: an unprivileged sshd
//! logs in only its own user, needs no privilege-separation user, and passes on the capabilities
//! that the namespace grants.

// The test of the last release includes this file from another folder.
#[path = "running.rs"]
mod running;

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use longhaul_harness::{accuracy, executable, namespaces, programs};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, Uid, User};
use tempfile::TempDir;

use self::running::children_of;
pub(crate) use self::running::{Running, stderr_path};
use crate::bridged_nodes::{Bridged, Node, v4, v6};

/// Stands in for `sudo -n`, which lists of names use. Sessions already have all capabilities.
const SUDO: &str = "#!/bin/sh\nshift\nexec \"$@\"\n";

/// Runs `body` of the calling test in new namespaces, in which `/run` is empty.
pub(crate) fn in_own_namespaces(body: impl FnOnce()) {
    programs::require("sshd");
    let user: &[&str] = if Uid::effective().is_root() {
        &[]
    } else {
        &["--user", "--map-current-user", "--keep-caps"]
    };
    // `tests/scripts/uml/run` keeps temporary files in `/run/tmp`.
    let script = "mount -t tmpfs tmpfs /run && mkdir /run/sshd /run/tmp && exec \"$@\"";
    let rest = ["--net", "--mount", "--", "sh", "-c", script, "sh"];
    namespaces::run(&[user, &rest].concat(), body);
}

/// A set of hosts, and an extra node after the last host on which longhaul runs.
pub(crate) struct Fixture {
    bridged: Bridged,
    folder: TempDir,
    servers: Vec<Child>,
    hosts: usize,
}

impl Fixture {
    /// Creates `hosts` hosts named n1, n2 and so on, each with the agent in its `PATH`.
    pub(crate) fn new(hosts: usize) -> Self {
        Self::build(hosts, false)
    }

    /// Like [`Fixture::new`], but each host has its own boot ID, as if it ran its own kernel.
    pub(crate) fn with_separate_kernels(hosts: usize) -> Self {
        Self::build(hosts, true)
    }

    fn build(hosts: usize, many_kernels: bool) -> Self {
        let folder = tempfile::Builder::new().prefix("lh").tempdir().unwrap();
        let mut fixture = Self {
            bridged: Bridged::build(hosts + 1),
            folder,
            servers: vec![],
            hosts,
        };
        for key in ["host_key", "user_key", "other_key"] {
            let file = fixture.path(key);
            let made = Command::new("ssh-keygen")
                .args(["-q", "-t", "ed25519", "-N", "", "-f"])
                .arg(file)
                .status()
                .unwrap();
            assert!(made.success(), "ssh-keygen");
        }
        fs::copy(
            fixture.path("user_key.pub"),
            fixture.path("authorized_keys"),
        )
        .unwrap();
        let key = fs::read_to_string(fixture.path("host_key.pub")).unwrap();
        fixture.write("known_hosts", &format!("* {key}"));
        fixture.write("ssh_config", &fixture.ssh_config("user_key", "known_hosts"));
        for host in 0..hosts {
            let bin = fixture.path(&format!("h{host}/bin"));
            fs::create_dir_all(&bin).unwrap();
            symlink(env!("CARGO_BIN_EXE_longhaul"), bin.join("longhaul-agent")).unwrap();
            executable::write(bin.join("sudo"), SUDO);
            fixture.draw_boot_id(host);
            fixture.serve(host, many_kernels);
        }
        fixture
    }

    /// Returns the path of a file in the test's folder.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Writes a file in the test's folder.
    pub(crate) fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    /// Returns an ssh configuration that uses this key file and this file of known hosts.
    pub(crate) fn ssh_config(&self, key: &str, known: &str) -> String {
        let (key, known) = (self.path(key), self.path(known));
        let user = User::from_uid(Uid::current()).unwrap().unwrap().name;
        format!(
            "Host *\n User {user}\n IdentityFile {}\n IdentitiesOnly yes\n IdentityAgent none\n UserKnownHostsFile {}\n \
             GlobalKnownHostsFile /dev/null\n StrictHostKeyChecking yes\n",
            key.display(),
            known.display()
        )
    }

    /// Writes an inventory. For each host index, `ssh` returns the ssh destination and `host`
    /// returns the entry's remaining fields.
    pub(crate) fn inventory(
        &self,
        name: &str,
        ssh: fn(usize) -> String,
        host: impl Fn(usize) -> String,
    ) {
        let head = format!(
            "apiVersion: longhaul/v1\ntestbed: edge\nsshCommand: [ssh, -F, {}]\nhosts:\n",
            self.path("ssh_config").display()
        );
        let hosts = (0..self.hosts).map(|index| {
            format!(
                "  - {{name: n{}, ssh: \"{}\", {}}}\n",
                index + 1,
                ssh(index),
                host(index)
            )
        });
        self.write(name, &(head + &hosts.collect::<Vec<String>>().concat()));
    }

    /// Writes the inventory `name` with the hosts of the inventory `source` in reverse order.
    pub(crate) fn reversed(&self, source: &str, name: &str) {
        let text = fs::read_to_string(self.path(source)).unwrap();
        let (hosts, head): (Vec<&str>, Vec<&str>) =
            text.lines().partition(|line| line.starts_with("  - {name"));
        let lines = head.into_iter().chain(hosts.into_iter().rev());
        self.write(
            name,
            &lines.flat_map(|line| [line, "\n"]).collect::<String>(),
        );
    }

    fn draw_boot_id(&self, host: usize) {
        let id = fs::read_to_string("/proc/sys/kernel/random/uuid").unwrap();
        self.write(&format!("h{host}/boot"), &id);
    }

    /// Starts the sshd of a host and waits until it listens.
    fn serve(&mut self, host: usize, own_kernel: bool) {
        let own = self.path(&format!("h{host}"));
        let config = format!(
            "Port 22\nKexAlgorithms curve25519-sha256\nHostKey {}\nAuthorizedKeysFile {}\nUsePAM no\nStrictModes no\n\
             PidFile none\nPasswordAuthentication no\nKbdInteractiveAuthentication no\nPrintMotd no\nUseDNS no\n\
             SetEnv PATH={}:/usr/bin:/bin:/usr/sbin:/sbin XDG_CACHE_HOME={} BASH_ENV={} HOME={}\n",
            self.path("host_key").display(),
            self.path("authorized_keys").display(),
            own.join("bin").display(),
            own.join("cache").display(),
            own.join("profile").display(),
            own.display(),
        );
        // Under sshd, bash reads `.bashrc`. The user's own may be slow, or break if it is killed.
        fs::write(
            own.join(".bashrc"),
            "[ ! -e \"$BASH_ENV\" ] || . \"$BASH_ENV\"\n",
        )
        .unwrap();
        fs::write(own.join("sshd_config"), config).unwrap();
        let boot = "mount --bind \"$0/boot\" /proc/sys/kernel/random/boot_id && ";
        let script = format!(
            "{}exec /usr/sbin/sshd -D -e -f \"$0/sshd_config\"",
            if own_kernel { boot } else { "" }
        );
        #[allow(clippy::zombie_processes)] // Reaped when the fixture is dropped.
        let start = move || {
            Command::new("unshare")
                .args(["--mount", "--", "sh", "-c", &script])
                .arg(own)
                .stdin(Stdio::null())
                .stderr(Stdio::piped())
                .spawn()
                .unwrap()
        };
        let mut server = self.bridged.nodes[host].begin(start)();
        let mut stderr = BufReader::new(server.stderr.take().unwrap());
        let mut line = String::new();
        while !line.contains("Server listening on ::") {
            line.clear();
            assert!(
                stderr.read_line(&mut line).unwrap() > 0,
                "sshd of host {host} ended"
            );
        }
        // Later output is discarded, but must not block the process.
        std::thread::spawn(move || std::io::copy(&mut stderr, &mut std::io::sink()));
        self.servers.push(server);
    }

    /// Kills the sshd of a host. Its sessions continue until their clients disconnect.
    pub(crate) fn end_server(&mut self, host: usize) {
        let server = &mut self.servers[host];
        let _ = server.kill();
        let _ = server.wait();
    }

    /// Returns one process for each connection to the sshd of a host.
    pub(crate) fn sessions(&self, host: usize) -> Vec<Pid> {
        children_of(self.servers[host].id())
    }

    /// Ends the sshd of a host and its sessions. The agent continues.
    pub(crate) fn go_offline(&mut self, host: usize) {
        let sessions = self.sessions(host);
        self.end_server(host);
        for session in sessions {
            let _ = kill(session, Signal::SIGTERM);
        }
    }

    /// Starts the sshd of a host with a separate kernel again.
    pub(crate) fn come_online(&mut self, host: usize) {
        self.serve(host, true);
        self.servers.swap_remove(host).wait().unwrap();
    }

    /// Ends the agent and the sshd of a host, as a shutdown does.
    pub(crate) fn shut_down(&mut self, host: usize) {
        self.go_offline(host);
        assert!(self.run_from(host, &["panic"]).status.success());
    }

    /// Starts a host again, with a new boot ID.
    pub(crate) fn boot(&mut self, host: usize) {
        self.draw_boot_id(host);
        self.come_online(host);
    }

    pub(crate) fn node(&self, host: usize) -> &Node {
        &self.bridged.nodes[host]
    }

    /// Returns a command that runs `program` on a host, without ssh.
    pub(crate) fn command_on(&self, host: usize, program: &str) -> Command {
        let thread = self.bridged.nodes[host].pid;
        let mut command = Command::new("nsenter");
        command.args([&format!("--net=/proc/{thread}/ns/net"), program]);
        command
    }

    /// Starts longhaul on the controller node, with its standard output in the file `stdout`.
    pub(crate) fn start(&self, arguments: &[&str], stdout: &Path) -> Running {
        let stderr = fs::File::create(stderr_path(stdout)).unwrap();
        Running(self.spawn(arguments, fs::File::create(stdout).unwrap(), stderr))
    }

    /// Like [`Fixture::start`], but with open files for standard output and standard error.
    pub(crate) fn spawn(&self, arguments: &[&str], stdout: fs::File, stderr: fs::File) -> Child {
        let folder = self.folder.path().to_owned();
        let arguments: Vec<String> = arguments.iter().map(ToString::to_string).collect();
        self.bridged.nodes[self.hosts].begin(move || {
            Command::new(env!("CARGO_BIN_EXE_longhaul"))
                .args(&arguments)
                .env("XDG_STATE_HOME", &folder)
                .current_dir(folder)
                .env_remove("LONGHAUL_SSH")
                .stdin(Stdio::null())
                .stdout(stdout)
                .stderr(stderr)
                .spawn()
                .unwrap()
        })()
    }

    /// Runs longhaul to completion on the controller node, which has no delays.
    pub(crate) fn run(&self, arguments: &[&str]) -> Output {
        self.run_from(self.hosts, arguments)
    }

    /// Runs longhaul to completion on `node`.
    pub(crate) fn run_from(&self, node: usize, arguments: &[&str]) -> Output {
        self.run_program(Path::new(env!("CARGO_BIN_EXE_longhaul")), node, arguments)
    }

    /// Runs the longhaul binary `program`, of any version, to completion on `node`.
    pub(crate) fn run_program(&self, program: &Path, node: usize, arguments: &[&str]) -> Output {
        let program = program.to_owned();
        let folder = self.folder.path().to_owned();
        let arguments: Vec<String> = arguments.iter().map(ToString::to_string).collect();
        self.bridged.nodes[node].begin(move || {
            Command::new(program)
                .args(&arguments)
                .env("XDG_STATE_HOME", &folder)
                .current_dir(folder)
                .env_remove("LONGHAUL_SSH")
                .stdin(Stdio::null())
                .output()
                .unwrap()
        })()
    }

    /// Runs longhaul, asserts that it exits with `code`, and returns its standard output and
    /// standard error.
    pub(crate) fn run_expecting(&self, arguments: &[&str], code: i32) -> (String, String) {
        let output = self.run(arguments);
        let [out, error] = [&output.stdout, &output.stderr]
            .map(|bytes| String::from_utf8_lossy(bytes).into_owned());
        assert_eq!(
            output.status.code(),
            Some(code),
            "longhaul {arguments:?}\n{out}\n{error}"
        );
        (out, error)
    }

    /// Runs a command on a host, without ssh.
    pub(crate) fn on(&self, host: usize, command: &str) -> String {
        self.bridged.nodes[host].run(command)
    }

    /// Starts a command on a host, without ssh, and returns a function that waits for its output.
    /// Until then, other commands can reach that host only by ssh.
    pub(crate) fn begin_on<'a>(
        &'a self,
        host: usize,
        command: &str,
    ) -> impl FnOnce() -> String + use<'a> {
        let args: Vec<String> = command.split_whitespace().map(str::to_owned).collect();
        let wait = self.bridged.nodes[host].begin(move || {
            Command::new(&args[0])
                .args(&args[1..])
                .output()
                .unwrap()
                .stdout
        });
        move || String::from_utf8(wait()).unwrap()
    }

    /// Returns the fastest round trip that `ping` measures between two hosts, in milliseconds.
    pub(crate) fn ping_ms(&self, from: usize, to: usize) -> f64 {
        let output = self.on(from, &format!("ping -n -c 3 -i 0.01 {}", v4(to)));
        let times = output.lines().filter_map(|line| {
            line.split_once("time=")?
                .1
                .split(' ')
                .next()?
                .parse::<f64>()
                .ok()
        });
        times.fold(f64::INFINITY, f64::min)
    }

    /// Asserts that the fastest of many pings takes `intended_ms`.
    #[track_caller]
    pub(crate) fn assert_round_trip(&self, from: usize, to: usize, intended_ms: f64) {
        let ping = format!("ping {} {}", accuracy::PING_BATCH.join(" "), v4(to));
        let path = format!("host {from} to host {to}");
        accuracy::assert_round_trip(&path, intended_ms, || self.on(from, &ping));
    }

    /// Returns the devices, qdiscs and filters of a host, without counters or ages.
    pub(crate) fn network_state(&self, host: usize) -> String {
        let links = self.on(host, "ip -o -br link");
        let disciplines = self.on(host, "tc qdisc show");
        links + &disciplines + &self.on(host, "tc filter show dev eth0 egress")
    }

    /// Returns the agent's processes in a host's network namespace: its daemon (keeper), worker and
    /// watchdog.
    pub(crate) fn processes(&self, host: usize) -> Vec<Pid> {
        let own = self.on(host, "readlink /proc/thread-self/ns/net");
        let entries = fs::read_dir("/proc").unwrap().flatten();
        let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
        let matching = pids.filter(|pid| {
            let name = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
            let namespace = fs::read_link(format!("/proc/{pid}/ns/net")).unwrap_or_default();
            name.starts_with("lh-") && namespace.to_str() == Some(own.trim())
        });
        matching.map(Pid::from_raw).collect()
    }

    /// Waits up to `timeout` until a host has no longhaul filter or device. Returns `true` if that
    /// happened.
    pub(crate) fn is_clear_within(&self, host: usize, timeout: Duration) -> bool {
        let deadline = Instant::now() + timeout;
        while Instant::now() < deadline {
            let links = self.on(host, "ip -o link");
            let filters = self.on(host, "tc filter show dev eth0 egress");
            if links.lines().count() == 2 && filters.is_empty() {
                return true;
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        false
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        for host in 0..self.servers.len() {
            // Detached delays would outlive the test, in a namespace that is no longer reachable.
            let _ = self.bridged.nodes[host].begin(|| {
                Command::new(env!("CARGO_BIN_EXE_longhaul"))
                    .arg("panic")
                    .stdout(Stdio::null())
                    .status()
            })();
            // A killed client cannot close its connection once its namespace is gone, so the
            // session would linger for hours.
            self.go_offline(host);
        }
    }
}

/// Returns the IPv4 address of a host as its ssh target.
pub(crate) fn by_v4(host: usize) -> String {
    v4(host).to_string()
}

/// Returns the IPv6 address of a host as its ssh target.
pub(crate) fn by_v6(host: usize) -> String {
    v6(host).to_string()
}
