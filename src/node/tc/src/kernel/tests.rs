//! Tests of the kernel adapter, which acts by netlink and is observed with `tc`, `ip` and `ping`.
//!
//! Each test re-executes itself in a new user and network namespace. If the kernel lacks netem, the
//! leaf qdiscs are kept in memory so that everything else is still tested; under User-Mode Linux
//! (`LONGHAUL_UML`) they are real.
#![allow(clippy::unwrap_used)]

use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::Instant;

use super::super::contract_tests::{ContractFixture, row, suite, wide_row};
use super::*;
use crate::{ApplyError, abilities, clear, impair, sweep};
use longhaul_core::units::{Delay, Probability, Span};
use longhaul_harness::{Holder, namespaces, root_or_skip, skip};
use longhaul_shaping::{
    Backend, CapabilityStatus, CorrelatedProbability, GilbertElliott, Impairment, Jitter,
    KernelCapabilities, LossModel, ReorderSettings, Row, RowPath,
};

mod capture;
mod failures;
mod inbound;
mod interim;
mod netem;
mod others;
mod program;
mod scale;
mod services;

/// A capture method and its `unshare` arguments. A BPF program needs the initial user namespace.
type CaptureMethod = (&'static str, &'static [&'static str]);
const BY_FILTERS: CaptureMethod = ("filters", &["--map-root-user", "--net"]);
const BY_PROGRAM: CaptureMethod = ("program", &["--net"]);
const FILTERS: &[CaptureMethod] = &[BY_FILTERS];
const PROGRAM: &[CaptureMethod] = &[BY_PROGRAM];
const BOTH: &[CaptureMethod] = &[BY_FILTERS, BY_PROGRAM];

/// Re-runs the calling test in new namespaces for each capture method. Returns the test network in
/// each re-run, and `None` in the original process.
fn lab(kinds: &[CaptureMethod]) -> Option<Lab> {
    inside(kinds).then(Lab::new)
}

fn inside(kinds: &[CaptureMethod]) -> bool {
    if namespaces::is_inside() {
        return true;
    }
    if !namespaces::available_or_skip() {
        return false;
    }
    let test = std::thread::current().name().unwrap().to_owned();
    // Run in parallel: the tests mostly wait for packets, each in its own namespaces.
    std::thread::scope(|scope| {
        for kind in kinds {
            // Skips are reported under the name of the thread.
            let thread = std::thread::Builder::new().name(test.clone());
            thread
                .spawn_scoped(scope, || run_inside(&test, *kind))
                .unwrap();
        }
    });
    false
}

fn by_program() -> bool {
    namespaces::variant().is_some_and(|kind| kind == BY_PROGRAM.0)
}

fn run_inside(test: &str, (kind, arguments): CaptureMethod) {
    if kind == BY_PROGRAM.0
        && let CapabilityStatus::Missing { why, .. } = abilities::probe().tcx
    {
        // User-Mode Linux has no TCX, and runs only to test netem.
        if std::env::var_os("LONGHAUL_UML").is_none() && root_or_skip() {
            skip(format!("capture by a BPF program: {why}"));
        }
        return;
    }
    namespaces::rerun(arguments, test, kind);
}

/// A veth pair whose ends are both named `eth0` and have addresses: one in this namespace and one
/// in another.
struct Lab {
    far: Holder,
}

impl Lab {
    fn new() -> Self {
        let lab = Self {
            far: Holder::network(),
        };
        run("ip link set lo up");
        lab.there("ip link set lo up");
        lab.connect();
        lab
    }

    /// Creates both interfaces with their addresses.
    fn connect(&self) {
        run(&format!(
            "ip link add eth0 type veth peer name eth0 netns {}",
            self.far.id()
        ));
        run("ip link set eth0 up");
        self.there("ip link set eth0 up");
        run("ip address add 10.77.0.1/24 dev eth0");
        run("ip address add fd77::1/64 dev eth0 nodad");
        for host in 2..=4 {
            self.there(&format!("ip address add 10.77.0.{host}/24 dev eth0"));
            self.there(&format!("ip address add fd77::{host}/64 dev eth0 nodad"));
        }
    }

    fn there(&self, command: &str) -> String {
        run(&format!("nsenter --net={} {command}", self.far.path()))
    }
}

fn run(command: &str) -> String {
    let args: Vec<&str> = command.split_whitespace().collect();
    let output = Command::new(args[0])
        .args(&args[1..])
        .stdin(Stdio::null())
        .output()
        .unwrap_or_else(|error| panic!("cannot run `{command}`: {error}"));
    assert!(output.status.success(), "`{command}`: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Dumps all externally visible links, qdiscs, classes and filters.
fn everything() -> String {
    let commands = [
        "ip -j link show",
        "tc -j qdisc show",
        "tc -j class show dev eth0",
        "tc -j filter show dev eth0 egress",
        "tc -j filter show dev eth0 ingress",
        "tc -j filter show dev eth0 root",
    ];
    uncounted(&commands.map(run).join("\n"))
}

/// Removes the packet counter that `tc` prints among the HTB options, so that outputs can be
/// compared.
fn uncounted(shown: &str) -> String {
    let mut parts = shown.split("\"direct_packets_stat\":");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        text + part.trim_start_matches(|digit: char| digit.is_ascii_digit())
    })
}

/// Returns the fastest of ten pings in milliseconds, asserting that none is lost.
fn fastest_ping(to: &str) -> f64 {
    // The pings span more time than a stall.
    let command = format!("ping -q -n -c 10 -i 0.03 -W 5 {to}");
    let report = longhaul_harness::accuracy::assert_all_answered(|| run(&command));
    round_trips(&report)[0]
}

/// Returns `true` if `ping` has received its first `count` replies. It waits for the last ones only
/// for two round trips, so these are missing after a stall.
fn has_first_replies(report: &str, count: usize) -> bool {
    (1..=count).all(|number| report.contains(&format!("icmp_seq={number} ttl")))
}

/// Parses ping's minimum, mean and maximum round trip, in milliseconds.
fn round_trips(report: &str) -> [f64; 3] {
    let times = report.split("min/avg/max/mdev = ").nth(1).unwrap();
    let mut times = times.split('/').map(|time| time.parse().unwrap());
    std::array::from_fn(|_| times.next().unwrap())
}

fn refusal(tc: &mut dyn TrafficControl, row: &Row, backend: Backend) -> String {
    let refused = impair(tc, row, backend, this_kernel());
    refused.unwrap_err().to_string()
}

/// Parses the number that follows `mark` in a command's output.
fn number_after(shown: &str, mark: &str) -> u64 {
    let rest = shown.split(mark).nth(1).unwrap();
    rest.split(|c: char| !c.is_ascii_digit())
        .next()
        .unwrap()
        .parse()
        .unwrap()
}

/// Applies `row` and returns the number of operations.
fn apply(tc: &mut dyn TrafficControl, row: &Row, backend: Backend) -> usize {
    impair(tc, row, backend, this_kernel()).unwrap().operations
}

/// A kernel adapter that keeps leaf qdiscs in memory if the kernel lacks netem.
struct Leafless {
    kernel: KernelTc,
    leaves: Option<KernelState>,
    fail_after: Option<usize>,
}

impl Leafless {
    fn open() -> Self {
        let netem = abilities::probe().netem.is_present();
        assert!(
            netem || std::env::var_os("LONGHAUL_UML").is_none(),
            "no netem under User-Mode Linux"
        );
        let leaves = (!netem).then(KernelState::default);
        Self {
            kernel: KernelTc::open("eth0").unwrap(),
            leaves,
            fail_after: None,
        }
    }
}

impl TrafficControl for Leafless {
    fn current(&mut self) -> Result<KernelState, TcError> {
        let mut state = self.kernel.current()?;
        if let Some(leaves) = &self.leaves
            && state.contains(&KernelObjectKey::Root)
        {
            state.extend(leaves.iter().map(|(key, setting)| (*key, setting.clone())));
        }
        Ok(state)
    }

    fn execute(&mut self, operations: &[KernelOperation]) -> Result<(), TcError> {
        let fail_after = self.fail_after.take();
        if let Some(count) = fail_after.filter(|count| *count < operations.len()) {
            self.execute(&operations[..count])?;
            return Err(TcError::Conflict {
                operation: operations[count].to_string(),
                why: "as the test demands".to_owned(),
            });
        }
        let Some(leaves) = &mut self.leaves else {
            return self.kernel.execute(operations);
        };
        for operation in operations {
            match operation {
                KernelOperation::Add(key @ KernelObjectKey::Leaf(_), setting)
                | KernelOperation::Change(key @ KernelObjectKey::Leaf(_), setting) => {
                    leaves.insert(*key, setting.clone());
                }
                KernelOperation::Delete(key @ KernelObjectKey::Leaf(_)) => {
                    leaves.remove(key);
                }
                _ => {}
            }
        }
        let rest = operations
            .iter()
            .filter(|operation| !matches!(operation.key(), KernelObjectKey::Leaf(_)));
        self.kernel.execute(&rest.cloned().collect::<Vec<_>>())
    }
}

/// Returns this kernel's abilities, with the capture method under test.
fn this_kernel() -> &'static KernelCapabilities {
    static FOUND: OnceLock<KernelCapabilities> = OnceLock::new();
    FOUND.get_or_init(|| {
        let found = abilities::probe();
        let all = KernelCapabilities {
            kernel: found.kernel,
            netem_duplicate: found.netem_duplicate,
            ..KernelCapabilities::all()
        };
        if by_program() {
            all
        } else {
            without_program(&all)
        }
    })
}

fn without_program(abilities: &KernelCapabilities) -> KernelCapabilities {
    KernelCapabilities {
        tcx: CapabilityStatus::missing("test", "none"),
        ..abilities.clone()
    }
}

/// Runs the contract suite and asserts that it leaves nothing behind.
fn keeps_the_contract(tc: &mut dyn TrafficControl, backend: Backend) {
    let before = everything();
    suite(&mut ContractFixture {
        tc,
        backend,
        abilities: this_kernel().clone(),
    });
    assert_eq!(everything(), before);
}

#[test]
fn userspace_backend_passes_contract() {
    let Some(_lab) = lab(BOTH) else { return };
    keeps_the_contract(&mut KernelTc::open("eth0").unwrap(), Backend::Userspace);
}

fn some_row() -> Row {
    row(&[
        ("10.77.0.2/32", 20),
        ("fd77::2/128", 20),
        ("10.77.0.3/32", 60),
        ("10.99.0.0/16", 5),
    ])
}

/// Returns the backends under test; under User-Mode Linux only netem.
fn backends() -> &'static [Backend] {
    if by_program() {
        &[Backend::Userspace]
    } else if std::env::var_os("LONGHAUL_UML").is_some() {
        &[Backend::Netem]
    } else {
        &[Backend::Netem, Backend::Userspace]
    }
}

/// Returns the backends under test that this kernel supports, each with its own adapter.
fn real_backends() -> impl Iterator<Item = (Backend, KernelTc)> {
    let netem = abilities::probe().netem.is_present();
    let found: Vec<Backend> = backends()
        .iter()
        .copied()
        .filter(|backend| netem || *backend != Backend::Netem)
        .collect();
    assert!(!found.is_empty(), "no netem under User-Mode Linux");
    found
        .into_iter()
        .map(|backend| (backend, KernelTc::open("eth0").unwrap()))
}

/// Runs `body` for each backend under test.
fn both(mut body: impl FnMut(&mut Leafless, Backend)) {
    for backend in backends().iter().copied() {
        body(&mut Leafless::open(), backend);
    }
}

/// Simulates a crash: replaces the adapter without dropping the old one.
fn restart(tc: &mut Leafless) {
    let next = Leafless {
        leaves: tc.leaves.take(),
        ..Leafless::open()
    };
    std::mem::forget(std::mem::replace(tc, next));
}
