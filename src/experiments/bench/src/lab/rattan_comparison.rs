//! Compares longhaul with Rattan, another user-space emulator, with the same delay and default TCP
//! windows: on one path, and on many loaded paths.

use std::net::Ipv4Addr;
use std::process::Command;
use std::time::Duration;

use anyhow::Context;

use super::accurate_stream::{self, DELAY, highest_gigabits};
use super::packet_rate::search;
use crate::results::{BaselineComparison, ResultRow, ResultUnit, median};
use crate::setup::iperf::transfer;
use crate::setup::loaded_paths::{self, Endpoint, LoadResult, full_mesh, megabits};
use crate::setup::node_commands::{ChildProcess, find_program, output};
use crate::setup::packet_stream::RunningStream;
use crate::setup::{BenchContext, BenchNodes, uniform};
use longhaul_core::remedy;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Rate, Span};

pub(super) const NAME: &str = "rattan";

/// Time for the TCP window to grow before measuring.
const SETTLE: Duration = Duration::from_secs(1);

/// Size of the lab whose paths are all loaded.
const NODES: usize = 5;
const PATHS: usize = NODES * (NODES - 1);
/// Rate of each paced stream. Pacing compares the errors at the same load, whereas unpaced streams
/// load the faster emulator more.
const PACE: Rate = Rate::from_bits_per_second(10_000_000);

/// Target factor by which longhaul should beat Rattan in each measurement.
const GOAL: f64 = 2.0;

pub(super) fn measure(context: &BenchContext<'_>) -> anyhow::Result<Vec<ResultRow>> {
    let what = format!("TCP, 1 stream through {DELAY} each way, default windows");
    let label = format!("TCP throughput at {DELAY} one-way delay, default buffers");
    if let Some(problem) = missing() {
        return Ok(vec![
            ResultRow::not_measured(NAME, what, problem).with_label(label),
        ]);
    }
    let mut stream = ResultRow::new(NAME, what, ResultUnit::Gigabits)
        .with_label(label)
        .relation_at_least(GOAL);
    let what = "round trip, beyond the delays and the plain path";
    let mut trip = ResultRow::new(NAME, what, ResultUnit::Micros)
        .with_label("RTT overhead beyond the configured delays")
        .beside(BaselineComparison::Speedup, [])
        .relation_at_least(GOAL);
    let what = "highest rate of small packets without loss";
    let mut packets = ResultRow::new(NAME, what, ResultUnit::KiloPackets).relation_at_least(GOAL);

    let mut lab = context.lab(NAME, uniform(2, DELAY)?)?;
    for _ in context.repetitions("comparison with Rattan") {
        let plain = round_trip(&lab)?;
        lab.apply()?;
        let delays = 2.0 * DELAY.as_nanos() as f64 / 1e3;
        let rattan = RattanPath::start()?;
        for is_longhaul in [true, false] {
            let path: &dyn BenchNodes = if is_longhaul { &lab } else { &rattan };
            let found = transfer(path, 0, 1, context.durations.tcp, SETTLE)?;
            stream.side(is_longhaul).push(found.gigabits);
            let added = round_trip(path)? - delays - plain;
            trip.side(is_longhaul).push(added);
            let highest = search(|rate| {
                RunningStream::start(path, rate, context.durations.trial, Span::ZERO)?.finish()
            })?;
            packets.side(is_longhaul).push(highest / 1e3);
        }
        lab.clear()?;
    }
    lab.stop()?;
    let mut rows = vec![stream, measure_accurate(context)?, trip, packets];
    rows.extend(measure_loaded(context)?);
    Ok(rows)
}

/// Compares the accurate rates. These need a lab of their own, as they raise its buffers.
fn measure_accurate(context: &BenchContext<'_>) -> anyhow::Result<ResultRow> {
    let mut row = accurate_stream::row(NAME).relation_at_least(GOAL);
    let mut lab = context.lab("rattan-stream", uniform(2, DELAY)?)?;
    lab.apply()?;
    for _ in context.repetitions("comparison with Rattan at accurate rates") {
        let own = highest_gigabits(context, &lab)?;
        row.push(own, highest_gigabits(context, &RattanPath::start()?)?);
    }
    lab.stop()?;
    Ok(row)
}

/// Sends one stream on each of [`PATHS`] paths: those of one lab, and one for each Rattan process.
fn measure_loaded(context: &BenchContext<'_>) -> anyhow::Result<Vec<ResultRow>> {
    let mut levels = [LoadedRows::new(None), LoadedRows::new(Some(PACE))];
    let mut lab = context.lab("rattan-load", uniform(NODES, DELAY)?)?;
    lab.apply()?;
    for _ in context.repetitions("comparison with Rattan on loaded paths") {
        run_levels(context, &full_mesh(&lab), true, &mut levels)?;
        let paths = (0..PATHS)
            .map(|_| RattanPath::start())
            .collect::<anyhow::Result<Vec<_>>>()?;
        let endpoints: Vec<_> = paths.iter().flat_map(RattanPath::endpoints).collect();
        run_levels(context, &endpoints, false, &mut levels)?;
    }
    lab.stop()?;
    Ok(levels
        .into_iter()
        .flat_map(|rows| [rows.carried, rows.p99, rows.lost])
        .collect())
}

fn run_levels(
    context: &BenchContext<'_>,
    endpoints: &[Endpoint<'_>],
    is_longhaul: bool,
    levels: &mut [LoadedRows],
) -> anyhow::Result<()> {
    loaded_paths::prepare(endpoints)?;
    for rows in levels {
        let result = loaded_paths::run(endpoints, context.durations.load(rows.rate))?;
        rows.record(is_longhaul, &result)?;
    }
    Ok(())
}

/// The results of the loaded paths at one pacing rate.
struct LoadedRows {
    rate: Option<Rate>,
    carried: ResultRow,
    p99: ResultRow,
    lost: ResultRow,
}

impl LoadedRows {
    fn new(rate: Option<Rate>) -> Self {
        let load = match rate {
            Some(rate) => format!("TCP at {rate} on each of {PATHS} paths"),
            None => format!("unpaced TCP on {PATHS} paths"),
        };
        let mut carried = ResultRow::new(NAME, format!("{load}: carried"), ResultUnit::Megabits);
        if rate.is_none() {
            carried = carried.relation_at_least(GOAL);
        }
        Self {
            rate,
            carried,
            p99: ResultRow::new(NAME, format!("{load}: RTT |error| p99"), ResultUnit::Millis)
                .with_label("  RTT |error| p99")
                .beside(BaselineComparison::Speedup, [])
                .relation_at_least(GOAL),
            lost: ResultRow::new(NAME, format!("{load}: probes lost"), ResultUnit::Percent)
                .with_label("  probes lost")
                .beside(BaselineComparison::Difference, []),
        }
    }

    fn record(&mut self, is_longhaul: bool, result: &LoadResult) -> anyhow::Result<()> {
        self.carried
            .side(is_longhaul)
            .push(megabits(result.carried));
        self.p99.side(is_longhaul).push(result.error(DELAY, 99)?);
        self.lost.side(is_longhaul).push(result.lost_percent());
        Ok(())
    }
}

/// Returns the reason why Rattan cannot be measured here, if any.
fn missing() -> Option<&'static str> {
    const NEEDED: [(&str, &str); 4] = [
        (NAME, "rattan is not installed (cargo install rattan)"),
        ("iperf3", "iperf3 is not installed (Debian: iperf3)"),
        ("ping", "ping is not installed (Debian: iputils-ping)"),
        ("nsenter", "nsenter is not installed (Debian: util-linux)"),
    ];
    if !nix::unistd::Uid::effective().is_root() {
        return Some("rattan needs root");
    }
    NEEDED
        .iter()
        .find_map(|(name, problem)| find_program(name).is_none().then_some(*problem))
}

/// Returns the RTT to the second node in microseconds, as the median of ten means of ten pings
/// each. `ping` prints single RTTs only to 0.1 ms.
fn round_trip(path: &dyn BenchNodes) -> anyhow::Result<f64> {
    let mut means = Vec::new();
    for _ in 0..10 {
        let mut ping = path.command(0, "ping");
        ping.args(["-n", "-q", "-i", "0.02", "-c", "10"])
            .arg(path.address(1).to_string());
        let printed = output(ping, "", Duration::from_secs(15))?;
        means.push(
            mean(&printed).with_context(|| {
                format!("cannot find the mean RTT in ping's output `{printed}`")
            })?,
        );
    }
    Ok(median(&means) * 1e3)
}

/// Parses the mean in milliseconds from `rtt min/avg/max/mdev = 20.064/20.089/20.141/0.021 ms`.
fn mean(printed: &str) -> Option<f64> {
    let (_, times) = printed.split_once("min/avg/max/mdev = ")?;
    times.split('/').nth(1)?.parse().ok()
}

/// A path between two network namespaces, created by Rattan.
struct RattanPath {
    /// The Rattan process. It is `None` only during drop.
    server: Option<ChildProcess>,
    id: String,
    far: Ipv4Addr,
}

impl RattanPath {
    fn start() -> anyhow::Result<Self> {
        let file = tempfile::Builder::new().suffix(".toml").tempfile()?;
        std::fs::write(&file, config())
            .map_err(remedy::writing)
            .context("cannot write Rattan's configuration")?;
        let mut command = Command::new(NAME);
        command
            .args(["run", "--left-stdout", "--config"])
            .arg(file.path())
            // Suppress Rattan's warnings, which would be mixed into the output that is parsed.
            .env("RUST_LOG", "error");
        let server = ChildProcess::start(command, Duration::from_secs(15))?;
        let line = server.line(|_| true).context("cannot start Rattan")?;
        let (id, far) = line.split_once(' ').context("Rattan printed no address")?;
        Ok(Self {
            server: Some(server),
            id: id.to_owned(),
            far: far
                .parse()
                .with_context(|| format!("Rattan printed the invalid address `{far}`"))?,
        })
    }

    /// Returns the endpoints of one stream from the left namespace to the right one.
    fn endpoints(&self) -> [Endpoint<'_>; 2] {
        [(0, vec![self.far]), (1, Vec::new())].map(|(node, peers)| Endpoint {
            network: self,
            node,
            peers,
        })
    }
}

/// Returns Rattan's configuration. Both directions are delayed, and the program in Rattan's left
/// namespace prints the namespace ID and the right namespace's address.
fn config() -> String {
    let delay = format!("type = \"Delay\"\ndelay = \"{DELAY}\"");
    format!(
        "[env]\nmode = \"Isolated\"\n\n[cells.up]\n{delay}\n\n[cells.down]\n{delay}\n\n\
         [links]\nleft = \"up\"\nup = \"right\"\nright = \"down\"\ndown = \"left\"\n\n\
         [commands]\nleft = [\"sh\", \"-c\", 'echo \"$RATTAN_ID $RATTAN_BASE\"; exec sleep infinity']\n\
         right = [\"sleep\", \"infinity\"]\n"
    )
}

impl BenchNodes for RattanPath {
    fn address(&self, _: NodeIndex) -> Ipv4Addr {
        self.far
    }

    fn command(&self, node: NodeIndex, program: &str) -> Command {
        let side = ["left", "right"][node];
        // Otherwise `/proc/self` would refer to `nsenter`.
        let program = program.replace("/proc/self/", &format!("/proc/{}/", std::process::id()));
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/run/netns/ns-{side}-{}", self.id));
        command.args(["--", &program]);
        command
    }
}

impl Drop for RattanPath {
    fn drop(&mut self) {
        if let Some(server) = self.server.take() {
            // On SIGINT, Rattan removes its namespaces. Leftover ones have unique names and do no
            // harm.
            let _ = server.interrupt();
        }
    }
}
