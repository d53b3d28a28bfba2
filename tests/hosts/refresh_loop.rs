//! Runs the manual's cron line as a loop, with seeded incidents between its runs. After each run,
//! ping judges the paths, and a model the exit code and the output.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use longhaul_core::random::fnv1a;

use crate::fixture::in_own_namespaces;
use crate::released_program::released;
use crate::site::{Layout, Site, assert_line, name};
use crate::traffic::CUT;

const HOSTS: usize = 4;

const CRON_LINE: &str = "apply --hosts edge.yaml net.csv --for 1h --refresh";

/// An inventory may name the network by its interface, or by addresses.
const INVENTORY: &str = "apiVersion: longhaul/v1
testbed: edge
hosts:
  - {name: h1, interface: eth1}
  - {name: h2, interface: eth1}
  - {name: h3, addresses: [10.10.1.3]}
  - {name: h4, addresses: [10.10.1.4]}
";

/// The round trips of the matrices. They differ by more than a ping may be late.
const ROUND_TRIPS_MS: [u32; 3] = [10, 60, 110];

type Pair = (usize, usize);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Condition {
    Up,
    /// The host refuses ssh, and keeps its delays.
    Offline,
    /// The host's network for ssh is down, so a login takes until its timeout.
    Unplugged,
    ShutDown,
}

#[derive(Debug, Clone, Copy)]
struct Host {
    condition: Condition,
    /// The last byte of the address.
    address: usize,
    /// True if the last run has found the host down.
    is_lost: bool,
    /// True if the host has rebooted, or changed its address, since the last run.
    has_changed: bool,
    /// True if the host has been reinstalled since the last run.
    lacks_agent: bool,
}

/// The resources that must not grow.
#[derive(Debug)]
struct Footprint {
    processes: usize,
    descriptors: usize,
    memory_kib: u64,
    files: usize,
    file_bytes: u64,
}

struct Loop {
    site: Site,
    random: u64,
    hosts: [Host; HOSTS],
    matrix: BTreeMap<Pair, u32>,
    /// The round trips that the second operator has set, and the pairs that are cut.
    settings: BTreeMap<Pair, u32>,
    cuts: Vec<Pair>,
    /// True if the last run has found an error in the file.
    has_input_error: bool,
    /// The number of incidents of each kind so far.
    incidents: BTreeMap<&'static str, usize>,
}

fn pairs() -> impl Iterator<Item = Pair> {
    (0..HOSTS).flat_map(|first| (first + 1..HOSTS).map(move |second| (first, second)))
}

impl Loop {
    fn new(seed: u64) -> Self {
        let site = Site::new(Layout::TwoNetworks, HOSTS);
        site.fixture.write("edge.yaml", INVENTORY);
        let host = |index| Host {
            condition: Condition::Up,
            address: index + 1,
            is_lost: false,
            has_changed: false,
            lacks_agent: false,
        };
        let this = Self {
            site,
            random: seed,
            hosts: std::array::from_fn(host),
            matrix: pairs().map(|pair| (pair, ROUND_TRIPS_MS[1])).collect(),
            settings: BTreeMap::new(),
            cuts: Vec::new(),
            has_input_error: false,
            incidents: BTreeMap::new(),
        };
        this.site.fixture.write("net.csv", &this.matrix_text());
        for host in 0..HOSTS {
            let script = format!("ip address add fd10::{}/64 dev eth1 nodad", host + 1);
            this.site.shell_on(host, &script);
        }
        this.publish_names();
        this
    }

    /// Gives each host its name, and a second one such as `h1-v6` for its IPv6 address.
    fn publish_names(&self) {
        let mut names = String::new();
        for (index, host) in self.hosts.iter().enumerate() {
            let name = name(index);
            writeln!(names, "10.10.1.{} {name}", host.address).unwrap();
            writeln!(names, "fd10::{} {name}-v6", index + 1).unwrap();
        }
        fs::write("/run/hosts", names).unwrap();
    }

    /// Lets the `released` program keep the hosts and cut one path, before the operators upgrade.
    fn begin_with(&mut self, released: &Path) {
        let current = std::mem::replace(&mut self.site.program, released.into());
        for index in 0..HOSTS {
            let agent = self
                .site
                .fixture
                .path(&format!("h{index}/bin/longhaul-agent"));
            fs::remove_file(&agent).unwrap();
            symlink(released, agent).unwrap();
        }
        self.site.run(CRON_LINE, 0);
        assert_eq!(self.run_as_colleague("partition h1 h2 --for 2h"), Some(0));
        self.cuts.push((0, 1));
        self.site.program = current;

        assert_line(&self.site.run(CRON_LINE, 0), &["upgraded the agent", "h4"]);
        self.run_and_judge();
    }

    fn below(&mut self, limit: usize) -> usize {
        self.random = fnv1a(self.random.to_le_bytes().into_iter());
        usize::try_from(self.random >> 33).unwrap() % limit
    }

    fn count(&mut self, kind: &'static str, detail: &str) {
        println!("== {kind} {detail}");
        *self.incidents.entry(kind).or_default() += 1;
    }

    fn is_up(&self, host: usize) -> bool {
        self.hosts[host].condition == Condition::Up
    }

    /// Returns the matrix, with a spare node.
    fn matrix_text(&self) -> String {
        let mut text = ",h1,h2,h3,h4,h5\n".to_owned();
        for from in 0..=HOSTS {
            text += &name(from);
            for to in 0..=HOSTS {
                let round_trip = self.matrix.get(&(from.min(to), from.max(to)));
                let spare = u32::from(from != to);
                write!(text, ",{}", round_trip.map_or(spare, |ms| ms / 2)).unwrap();
            }
            text.push('\n');
        }
        text
    }

    fn round(&mut self, number: usize) {
        if self.below(12) == 0 {
            return self.run_with_half_a_file();
        }
        match number % 15 {
            3 => self.apply_as_colleague(),
            7 => self.run_with_invalid_file("edge.yaml", "hosts: [{name: h1"),
            _ => {}
        }

        if self.below(2) == 0 {
            self.change_faults();
        }
        for _ in 0..self.below(3) {
            let host = self.below(HOSTS);
            let down = (0..HOSTS).find(|host| !self.is_up(*host));
            match (self.below(8), down) {
                (0..=2, Some(down)) => self.revive(down),
                (3, _) => self.readdress(host),
                (4, _) => self.edit_matrix(),
                _ => self.fail(host),
            }
        }
        self.run_and_judge();
    }

    fn fail(&mut self, host: usize) {
        let down = (0..HOSTS).filter(|host| !self.is_up(*host)).count();
        if !self.is_up(host) || down >= 2 {
            return;
        }

        // A fault outlasts the reboot of one end, as the other keeps it. The first host stays, so
        // that its agent would show a leak.
        let is_settled =
            |it: &Host| it.condition == Condition::Up && !it.is_lost && !it.has_changed;
        let may_reboot = host > 0 && self.hosts.iter().all(is_settled);
        let kind = self.below(if may_reboot { 9 } else { 4 });
        self.hosts[host].condition = match kind {
            0 => Condition::Unplugged,
            1..=3 => Condition::Offline,
            _ => Condition::ShutDown,
        };
        match self.hosts[host].condition {
            Condition::Unplugged => self.site.shell_on(host, "ip link set eth0 down"),
            Condition::Offline => self.site.fixture.go_offline(host),
            _ => self.site.fixture.shut_down(host),
        }
        self.count(
            "dead host",
            &format!("{}: {:?}", name(host), self.hosts[host].condition),
        );

        // This reboot falls between two runs.
        if kind >= 7 {
            self.revive(host);
        }
    }

    fn revive(&mut self, host: usize) {
        println!("== {} returns", name(host));
        match std::mem::replace(&mut self.hosts[host].condition, Condition::Up) {
            Condition::Up => {}
            Condition::Offline => self.site.fixture.come_online(host),
            Condition::Unplugged => {
                self.site.shell_on(host, "ip link set eth0 up");
                self.site.shell_on(HOSTS, "ip neighbour flush all");
            }
            Condition::ShutDown => {
                if self
                    .incidents
                    .get("reboot")
                    .is_none_or(|count| count % 4 == 0)
                {
                    self.reinstall(host);
                }
                self.site.fixture.boot(host);
                self.hosts[host].has_changed = true;
                self.count("reboot", &name(host));
            }
        }
    }

    fn reinstall(&mut self, host: usize) {
        let agent = self
            .site
            .fixture
            .path(&format!("h{host}/bin/longhaul-agent"));
        let copies = self.site.fixture.path(&format!("h{host}/cache"));
        let removals = [fs::remove_file(agent), fs::remove_dir_all(copies)];
        assert!(removals.iter().any(Result::is_ok), "{removals:?}");
        self.hosts[host].lacks_agent = true;
        self.count("reinstalled host", &name(host));
    }

    fn readdress(&mut self, host: usize) {
        let old = self.hosts[host].address;
        // The host passes through 20 addresses of its own.
        let new = (old + 10) % 200;
        if self.hosts[host].has_changed {
            return;
        }

        let script = format!(
            "ip address del 10.10.1.{old}/24 dev eth1; ip address add 10.10.1.{new}/24 dev eth1"
        );
        self.site.shell_on(host, &script);
        self.hosts[host].address = new;
        self.hosts[host].has_changed = true;

        self.publish_names();
        self.count("new address", &name(host));
    }

    fn edit_matrix(&mut self) {
        for pair in pairs() {
            let round_trip = ROUND_TRIPS_MS[self.below(ROUND_TRIPS_MS.len())];
            self.matrix.insert(pair, round_trip);
        }
        self.site.fixture.write("net.csv", &self.matrix_text());
        self.count("new matrix", "");
    }

    /// Runs a command of the second operator, who has another home folder.
    fn run_as_colleague(&mut self, command: &str) -> Option<i32> {
        self.site.is_second_operator = true;
        let (code, _) = self.site.try_run(&format!("{command} --hosts edge.yaml"));
        self.site.is_second_operator = false;
        code
    }

    fn apply_as_colleague(&mut self) {
        self.site.write_matrix("trial.csv", HOSTS);
        self.site.is_second_operator = true;
        let printed = self
            .site
            .run("apply trial.csv --for 2h --hosts edge.yaml", 2);
        self.site.is_second_operator = false;
        if (0..HOSTS).all(|host| self.is_up(host)) {
            assert_line(&printed, &["a refresh keeps", "net.csv"]);
        }
        self.count("second matrix", "");
        self.judge_paths();
    }

    fn change_faults(&mut self) {
        let healthy: Vec<_> = pairs()
            .filter(|(a, b)| self.is_up(*a) && self.is_up(*b))
            .collect();
        let pair = healthy[self.below(healthy.len())];
        let [first, second] = [pair.0, pair.1].map(name);
        let is_complete = healthy.len() == pairs().count();

        match self.below(4) {
            0 if !self.cuts.contains(&pair) => {
                let command = format!("partition {first} {second} --for 2h");
                assert_eq!(self.run_as_colleague(&command), Some(0));
                self.cuts.push(pair);
            }
            1 => {
                let command = format!("set {first} {second} --both --delay 80ms --for 2h");
                assert_eq!(self.run_as_colleague(&command), Some(0));
                self.settings.insert(pair, 160);
            }
            2 => {
                // A host that is down may hold a partition, which makes the answer "no".
                let code = self.run_as_colleague("heal");
                assert!(code == Some(0) || code == Some(1) && !is_complete);
                self.cuts.clear();
            }
            _ => {
                let code = self.run_as_colleague("set --clear");
                assert!(code == Some(0) || code == Some(1) && !is_complete);
                self.settings.clear();
            }
        }
        self.count("fault", "");
    }

    fn run_with_half_a_file(&mut self) {
        let text = self.matrix_text();
        // Without only its last line break, the file is complete.
        let length = self.below(text.len() - 2);
        self.count("half a file", &length.to_string());
        self.run_with_invalid_file("net.csv", &text[..length]);
    }

    fn run_with_invalid_file(&mut self, file: &str, invalid: &str) {
        let valid = fs::read_to_string(self.site.fixture.path(file)).unwrap();
        self.site.fixture.write(file, invalid);

        let printed = self.site.run(CRON_LINE, 1);
        let is_repeated = std::mem::replace(&mut self.has_input_error, true) && printed.is_empty();
        assert!(printed.contains(file) || is_repeated, "{printed}");
        assert_eq!(self.site.run(CRON_LINE, 1), "");
        self.judge_paths();
        self.site.fixture.write(file, &valid);
    }

    fn run_and_judge(&mut self) {
        let mut expected = Vec::new();
        if std::mem::take(&mut self.has_input_error) {
            expected.push("testbed `edge` is refreshed again".to_owned());
        }
        for (index, host) in self.hosts.iter_mut().enumerate() {
            let is_down = host.condition != Condition::Up;
            if is_down && !host.is_lost {
                expected.push(format!("lost: `{}`", name(index)));
            } else if !is_down && (host.is_lost || host.has_changed) {
                expected.push(format!("back: `{}`", name(index)));
            }
            host.is_lost = is_down;
            host.has_changed &= is_down;
        }

        let mut installed = Vec::new();
        for (index, host) in self.hosts.iter_mut().enumerate() {
            if !host.is_lost && std::mem::take(&mut host.lacks_agent) {
                installed.push(name(index));
            }
        }
        if !installed.is_empty() {
            let version = own_version();
            expected.push(format!(
                "note: installed the agent {version} on {}",
                installed.join(", ")
            ));
        }

        let is_any_lost = self.hosts.iter().any(|host| host.is_lost);
        let printed = self.site.run(CRON_LINE, is_any_lost.into());
        let news: Vec<_> = printed
            .lines()
            .map(|line| line.split(" of ").next().unwrap())
            .collect();
        assert_eq!(news, expected);
        self.judge_paths();
    }

    fn judge_paths(&self) {
        let healthy = pairs().filter(|(first, second)| self.is_up(*first) && self.is_up(*second));
        let paths = healthy.flat_map(|pair| {
            let round_trip = self.settings.get(&pair).unwrap_or(&self.matrix[&pair]);
            let is_cut = self.cuts.contains(&pair);
            let expected = if is_cut { CUT } else { f64::from(*round_trip) };
            [
                (pair.0, name(pair.1), expected),
                (pair.1, format!("{}-v6", name(pair.0)), expected),
            ]
        });
        self.site.assert_pings(paths);
    }

    /// Ends all incidents and faults, and returns what the first host and the operator use then.
    fn settle(&mut self) -> Footprint {
        (0..HOSTS).for_each(|host| self.revive(host));
        self.run_and_judge();
        for command in ["heal", "set --clear", "status"] {
            assert_eq!(self.run_as_colleague(command), Some(0));
        }
        self.cuts.clear();
        self.settings.clear();
        self.run_and_judge();

        let fixture = &self.site.fixture;
        longhaul_harness::wait_until("the sessions end", || fixture.sessions(0).is_empty());
        let processes = fixture.processes(0);
        let folders = [fixture.path("first"), fixture.path("h0"), "/run".into()];
        let sizes: Vec<_> = folders
            .iter()
            .flat_map(|folder| file_sizes(folder))
            .collect();
        let descriptors = |pid| fs::read_dir(format!("/proc/{pid}/fd")).unwrap().count();
        Footprint {
            processes: processes.len(),
            descriptors: processes.iter().map(descriptors).sum(),
            memory_kib: processes
                .iter()
                .map(|pid| own_memory_kib(pid.as_raw()))
                .sum(),
            files: sizes.len(),
            file_bytes: sizes.iter().sum(),
        }
    }
}

fn file_sizes(folder: &Path) -> Vec<u64> {
    let entries = fs::read_dir(folder).unwrap().map(Result::unwrap);
    entries
        .flat_map(|entry| match entry.metadata().unwrap() {
            metadata if metadata.is_dir() => file_sizes(&entry.path()),
            metadata => vec![metadata.len()],
        })
        .collect()
}

/// Returns the resident memory of a process, without that of files.
fn own_memory_kib(pid: i32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find(|line| line.starts_with("RssAnon:"));
    line.unwrap()
        .split_whitespace()
        .nth(1)
        .unwrap()
        .parse()
        .unwrap()
}

fn run_loop(seed: u64, rounds: usize, released: Option<&Path>) {
    let mut job = Loop::new(seed);
    if let Some(released) = released {
        job.begin_with(released);
    }
    // The first run already meets a dead host.
    job.site.fixture.go_offline(3);
    job.hosts[3].condition = Condition::Offline;
    job.run_and_judge();

    (0..rounds / 3).for_each(|number| job.round(number));
    let early = job.settle();
    (rounds / 3..rounds).for_each(|number| job.round(number));
    let late = job.settle();

    let figures = format!("{:?}\nearly: {early:?}\nlate: {late:?}", job.incidents);
    println!("{figures}");
    assert_eq!(job.incidents.len(), 8, "an incident is missing: {figures}");
    assert!(early.processes > 0 && early.files > 0, "{figures}");
    assert!(
        late.processes <= early.processes
            && late.descriptors <= early.descriptors
            && late.memory_kib <= early.memory_kib + 1_024
            && late.files <= early.files
            && late.file_bytes <= early.file_bytes + 1_024,
        "{figures}"
    );
}

/// Returns the version of the program under test, with its commit.
fn own_version() -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    let printed = String::from_utf8(command.arg("-V").output().unwrap().stdout).unwrap();
    printed.trim().replace("longhaul ", "")
}

#[test]
fn short_loop_keeps_the_matrix_and_the_faults() {
    in_own_namespaces(|| run_loop(1, 30, None));
}

#[test]
fn long_loop_keeps_the_matrix_and_the_faults() {
    // The build may need the network, which the namespaces lack.
    let released = released();
    in_own_namespaces(|| run_loop(2, 300, Some(&released)));
}
