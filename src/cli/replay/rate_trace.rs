//! The `--rate-trace` option, which makes a path's rate follow a Mahimahi packet-delivery trace.

use std::path::{Path, PathBuf};
use std::str::FromStr;

use anyhow::{Context, ensure};

use crate::cli::input::read_text;
use crate::cli::matrix::print_note;
use longhaul_agent::replay::now_ns;
use longhaul_core::topology::{NameError, NodeName};
use longhaul_core::units::Span;
use longhaul_network::intended::Intended;
use longhaul_network::timeline::{
    Deliveries, MAX_TRACE_RATIO, RatedPath, Trace, TraceEntry, parse_delivery_instants,
};
use longhaul_shaping::{DeliveryTimes, Impairment};

/// Time between the last switch of a pass, which only marks its end, and the start of the next
/// pass.
const END_MARGIN: Span = Span::from_millis(100);

/// A path and its trace file, written as `phone,server=up.trace`.
#[derive(Debug, Clone)]
pub(super) struct RateTrace {
    from: NodeName,
    to: NodeName,
    file: PathBuf,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum ParseRateTraceError {
    #[error("write FROM,TO=FILE, such as phone,server=up.trace")]
    Syntax,
    #[error(transparent)]
    Name(#[from] NameError),
}

impl FromStr for RateTrace {
    type Err = ParseRateTraceError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (ends, file) = text.split_once('=').ok_or(ParseRateTraceError::Syntax)?;
        let (from, to) = ends.split_once(',').ok_or(ParseRateTraceError::Syntax)?;
        Ok(Self {
            from: from.parse()?,
            to: to.parse()?,
            file: file.into(),
        })
    }
}

/// A path with the times of its packet deliveries, in milliseconds.
struct TracedPath {
    ends: [NodeName; 2],
    impairment: Impairment,
    instants: Vec<u64>,
}

impl RateTrace {
    fn read(&self, base: &Path, intended: &Intended) -> anyhow::Result<TracedPath> {
        let [from, to] = [&self.from, &self.to].map(|name| {
            let found = intended
                .matrix()
                .names()
                .iter()
                .position(|known| known == name);
            found.with_context(|| {
                format!(
                    "--rate-trace: there is no node `{name}` in {}",
                    base.display()
                )
            })
        });
        let (from, to) = (from?, to?);
        ensure!(
            from != to,
            "--rate-trace: `{}` is both ends; name two nodes",
            self.from
        );
        let mut impairment = intended.impairment(from, to);
        impairment.queue = impairment
            .queue
            .or(intended.fallback_queue())
            .or(impairment.queue);
        Ok(TracedPath {
            ends: [self.from.clone(), self.to.clone()],
            impairment,
            instants: parse_delivery_instants(
                &self.file.display().to_string(),
                &read_text(&self.file)?,
            )?,
        })
    }
}

/// Builds a trace for these paths on top of the network in the file `base`, and returns it with the
/// duration of one pass. If `needs_rates` gives a reason, packet deliveries are converted to rates.
pub(super) fn load(
    traces: &[RateTrace],
    base: &Path,
    intended: &Intended,
    needs_rates: Option<&str>,
) -> anyhow::Result<(Trace, Span)> {
    let paths = traces
        .iter()
        .map(|trace| trace.read(base, intended))
        .collect::<anyhow::Result<Vec<_>>>()?;
    // JSON numbers are exact up to 2^53, so microseconds identify the run.
    let run = now_ns() / 1_000;
    let times: Result<Vec<_>, _> = paths
        .iter()
        .map(|path| DeliveryTimes::new(&path.instants, run))
        .collect();
    let (None, Ok(times)) = (needs_rates, times) else {
        let reason = needs_rates.unwrap_or("a trace is too long");
        print_note(&format!("{reason}, so deliveries are averaged over 100 ms"));
        return as_rates(paths);
    };
    let length = times
        .iter()
        .map(DeliveryTimes::length)
        .max()
        .unwrap_or_default();
    let mut entries: Vec<TraceEntry> = paths
        .into_iter()
        .zip(times)
        .map(|(path, times)| TraceEntry::with_deliveries(path.ends, path.impairment, times))
        .collect::<Result<_, _>>()?;
    // A replay ends with its last switch, so add a switch that changes nothing to mark the end of
    // the pass.
    let at = Span::from_nanos(length.as_nanos().saturating_sub(END_MARGIN.as_nanos()));
    let last = entries.first().filter(|_| at > Span::ZERO).cloned();
    entries.extend(last.map(|entry| TraceEntry { at, ..entry }));
    Ok((Trace::from_deliveries(entries), length))
}

fn as_rates(paths: Vec<TracedPath>) -> anyhow::Result<(Trace, Span)> {
    let paths: Vec<RatedPath> = (paths.into_iter())
        .map(
            |TracedPath {
                 ends: [from, to],
                 impairment,
                 instants,
             }| RatedPath {
                from,
                to,
                beside: impairment,
                deliveries: Deliveries::from_instants(&instants),
            },
        )
        .collect();
    let traces = paths.iter().map(|path| &path.deliveries);
    let longest = traces
        .clone()
        .map(|trace| trace.length.as_nanos())
        .max()
        .unwrap_or(1);
    // Ignore traces with a constant rate, which do not need to be repeated.
    let shortest = traces
        .filter(|trace| trace.rates.len() > 1)
        .map(|trace| trace.length.as_nanos())
        .min();
    ensure!(
        longest / shortest.unwrap_or(longest) <= MAX_TRACE_RATIO,
        "--rate-trace: the longest trace is more than {MAX_TRACE_RATIO} times as long as the shortest, which would be repeated as \
         often; give traces of similar length"
    );
    Ok(Trace::from_rates(&paths))
}
