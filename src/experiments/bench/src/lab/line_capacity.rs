//! Measures how many small packets the central line carries in a second, on one CPU and on all.
//!
//! Senders would take as much CPU time as the line. So they fill its sockets while it is stopped,
//! and the time counts from when it continues until all packets have arrived.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::results::{ResultRow, ResultUnit};
use crate::setup::node_commands::output;
use crate::setup::process_stats::{agents_of, descendants_running};
use crate::setup::{BenchContext, BenchLab, BenchNodes, star};
use longhaul_agent::central_line::{DelayLineMode, PROCESS_NAME};
use longhaul_core::units::Delay;
use longhaul_network::intended::IntendedNetwork;

const NAME: &str = "capacity";

const DELAY: Delay = Delay::from_millis(20);
/// Number of packets that each node sends. They fit into the receive buffers of an ordinary user.
const PACKETS_PER_NODE: u64 = 8_000;
const NODES: usize = 24;
const TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

pub(super) fn measure(context: &BenchContext<'_>) -> anyhow::Result<Vec<ResultRow>> {
    let network = star(NODES, DELAY)?;
    let mut rows = Vec::new();
    for (cpus, is_one_cpu) in [("one CPU", true), ("all CPUs", false)] {
        let [mut direct, mut shared] = ["", ", shared links"].map(|links| {
            let what = format!("small packets through the central line on {cpus}{links}");
            ResultRow::new(NAME, what, ResultUnit::KiloPackets)
        });

        let mut lab = start_lab(context, &network, is_one_cpu)?;
        for _ in context.repetitions(&format!("measure the central line on {cpus}")) {
            lab.apply()?;
            direct.longhaul.push(packets_per_second(&lab)? / 1e3);
            lab.apply_network(&network)?;
            shared.longhaul.push(packets_per_second(&lab)? / 1e3);
        }
        lab.stop()?;
        rows.extend([direct, shared]);
    }
    Ok(rows)
}

/// Starts a lab, whose line inherits the CPUs of this thread.
fn start_lab(
    context: &BenchContext<'_>,
    network: &IntendedNetwork,
    is_one_cpu: bool,
) -> anyhow::Result<BenchLab> {
    let this = Pid::from_raw(0);
    let all = sched_getaffinity(this)?;
    if is_one_cpu {
        let mut one = CpuSet::new();
        one.set(sched_getcpu()?)?;
        sched_setaffinity(this, &one)?;
    }

    let lab = context.lab_with_line(NAME, network.matrix().clone(), DelayLineMode::Central);
    sched_setaffinity(this, &all)?;
    lab
}

fn packets_per_second(lab: &BenchLab) -> anyhow::Result<f64> {
    let line = descendants_running(PROCESS_NAME);
    let line = Pid::from_raw(*line.first().context("cannot find the central line")?);
    let agents = agents_of(lab.lab.info().holder);
    let packets = PACKETS_PER_NODE * NODES as u64;
    let expected = received(&agents)? + packets;

    kill(line, Signal::SIGSTOP)?;
    let sent = (0..NODES).try_for_each(|node| {
        let mut sender = lab.command(node, "/proc/self/exe");
        sender
            .args(["bench", "traffic", "send"])
            .arg(format!("{}:9", lab.address((node + 1) % NODES)))
            .args([1_000_000, PACKETS_PER_NODE].map(|number| number.to_string()));
        output(sender, "", TIMEOUT).map(drop)
    });
    let start = Instant::now();
    kill(line, Signal::SIGCONT)?;
    sent?;

    while received(&agents)? < expected {
        ensure!(
            start.elapsed() < TIMEOUT,
            "the central line has lost packets"
        );
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(packets as f64 / start.elapsed().as_secs_f64())
}

/// Returns the number of UDP datagrams to closed ports that the nodes of `agents` have received.
fn received(agents: &[i32]) -> anyhow::Result<u64> {
    let counts = agents.iter().map(|pid| {
        let text = std::fs::read_to_string(format!("/proc/{pid}/net/snmp")).ok()?;
        // The second line of a protocol has its values, which start with `InDatagrams NoPorts`.
        let values = text
            .lines()
            .filter(|line| line.starts_with("Udp:"))
            .nth(1)?;
        values.split(' ').nth(2)?.parse::<u64>().ok()
    });
    counts
        .sum::<Option<u64>>()
        .context("cannot read the counters of a node")
}
