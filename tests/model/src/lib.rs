//! Tests features in combination: generates networks, and compares what longhaul does to their
//! packets with a reference model and with relations that need no model.
//!
//! ```text
//! seed ──generate──► scenario ──files──► offline, or sockets ──► run ──► model, relations
//! ```

mod features;
mod files;
mod generate;
mod model;
mod offline;
mod relations;
mod scenario;
mod shrink;
pub mod sockets;
mod statistics;
#[cfg(test)]
mod tests;
mod traffic;
mod wire;

use std::ops::Range;

pub use generate::suits_netem;
use scenario::{Path, Scenario, pairs};
pub use statistics::Statistics;
use traffic::Run;

/// Returns the seeds that `LONGHAUL_MODEL_SEEDS` names, such as `17` or `0..2000`, or else
/// `default`.
///
/// # Panics
///
/// Panics if the variable is malformed.
pub fn seeds(default: Range<u64>) -> Range<u64> {
    let Ok(text) = std::env::var("LONGHAUL_MODEL_SEEDS") else {
        return default;
    };
    let parse = |number: &str| -> u64 {
        number
            .parse()
            .expect("LONGHAUL_MODEL_SEEDS must be a seed or a range, such as 0..2000")
    };
    match text.split_once("..") {
        Some((start, end)) => parse(start)..parse(end),
        None => parse(&text)..parse(&text) + 1,
    }
}

/// Checks the network of a seed on delay lines without I/O. An error has the files of the simplest
/// variant that still fails.
pub fn check_offline(seed: u64) -> Result<Statistics, String> {
    check_scenario(seed, Scenario::generate(seed))
}

/// Like [`check_offline`], for the network with shared links that has this seed.
pub fn check_links_offline(seed: u64) -> Result<Statistics, String> {
    check_scenario(seed, Scenario::generate_with_links(seed))
}

fn check_scenario(seed: u64, scenario: Scenario) -> Result<Statistics, String> {
    let check = |scenario: &Scenario| {
        let run = offline::run(scenario, Run::planned(scenario))?;
        let statistics = judge(scenario, &run)?;
        if scenario.routing.is_none() {
            relations::check_variant(scenario, &run, seed)?;
        }
        Ok(statistics)
    };
    check(&scenario).map_err(|error: String| {
        let (scenario, error) = shrink::shrink(scenario, error, |simpler| check(simpler).err());
        report(seed, &scenario, &error)
    })
}

fn judge(scenario: &Scenario, run: &Run) -> Result<Statistics, String> {
    // The relations assume that nothing but a path's own limiters holds up or drops its packets.
    if scenario.routing.is_some() {
        return model::compare(scenario, run, run);
    }
    relations::check_rates(scenario, run)?;
    relations::check_counters(run)?;
    if pairs().any(|(from, to)| scenario.queue_hides_loss(from, to)) {
        let unlimited = offline::run(&scenario.map_paths(Path::remove_rates), run.clone())?;
        model::compare(scenario, run, &unlimited)
    } else {
        model::compare(scenario, run, run)
    }
}

fn report(seed: u64, scenario: &Scenario, error: &str) -> String {
    let features = features::of_scenario(scenario).join(", ");
    format!("LONGHAUL_MODEL_SEEDS={seed} ({features}): {error}\n{scenario}")
}
