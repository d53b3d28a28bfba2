//! Released forms of the list of properties that were not judged.

use serde::Serialize;

use super::expected_results::ExpectedResults;
use super::verification_coverage::{NetworkProperty, PropertyOwner};
use longhaul_measure::{DelayComparison, ImpairmentCheck, PathRateResult};

/// A configured path property that a measurement does not verify.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Unproved {
    /// The property: `delay` (if all probes are lost as intended), `rate`, `jitter`, `corruption`
    /// or `rules for services`.
    pub what: &'static str,
    /// Number of paths on which the property is configured but not verified.
    pub paths: usize,
}

impl ExpectedResults {
    /// Sets the number of paths that have per-service rules.
    #[must_use]
    pub fn with_services(mut self, paths: usize) -> Self {
        // Only the number of paths is reported, so any distinct ones do.
        self.coverage.cover_all(NetworkProperty::Services);
        self.coverage
            .ask_paths(NetworkProperty::Services, (0..paths).map(|to| (0, to)));
        self
    }

    /// Marks the rate limits that a throughput test has measured as verified.
    #[must_use]
    pub fn with_rates(mut self, found: &[PathRateResult]) -> Self {
        for path in found.iter().filter(|path| path.found.is_ok()) {
            self.coverage.cover(
                NetworkProperty::Rate,
                PropertyOwner::Path(path.from, path.to),
            );
        }
        self
    }

    /// Returns the configured path properties that the measurement does not verify.
    pub fn unproved(&self, comparison: &DelayComparison) -> Vec<Unproved> {
        self.unjudged(comparison, &ImpairmentCheck::default())
            .into_iter()
            .filter_map(|entry| {
                let paths = match entry.what {
                    "jitter" => self.ordered,
                    "delay" | "rate" | "corruption" | "rules for services" => entry.paths,
                    _ => 0,
                };
                (paths > 0).then_some(Unproved {
                    what: entry.what,
                    paths,
                })
            })
            .collect()
    }
}
