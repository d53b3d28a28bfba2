//! Writes the output directory of `longhaul verify`: matrices, samples, plots and provenance.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde_json::json;

use super::VerifyArgs;
use super::run_verification::VerifyResult;
use crate::cli::measure::missing_suffix;
use crate::cli::output_formatting::backends;
use longhaul_core::formats::{self, WithFormat};
use longhaul_core::host_info;
use longhaul_core::storage;
use longhaul_core::storage::output_directory::{self, OutputCommand};
use longhaul_formats::csv::{CsvOptions, to_csv};
use longhaul_matrix::DelayMatrix;
use longhaul_measure::ComparisonBasis;
use longhaul_report::HeatMap;
use longhaul_report::plot::{self, LinkMap};
use longhaul_report::result_files::{measured_csv, missing_words, result_json, samples_csv};
use longhaul_report::unverified_properties::with_unjudged;
use longhaul_report::{MatrixProvenance, NodeBackend, RunRecord};
use longhaul_shaping::{CapabilityStatus, Topology};

/// Pixels per SVG unit in PNG files, enough for a sharp image at print size.
const PNG_SCALE: f32 = 2.0;

pub(super) struct VerifyOutput<'a> {
    pub(super) args: &'a VerifyArgs,
    pub(super) matrix: &'a DelayMatrix,
    pub(super) topology: Option<&'a Topology>,
    pub(super) result: &'a VerifyResult,
    /// Notes on how the input was read.
    pub(super) notes: &'a [String],
    pub(super) started: SystemTime,
}

impl VerifyOutput<'_> {
    /// Writes all files into `folder`, creating it if necessary. Returns where an earlier
    /// measurement was moved to, if there was one.
    pub(super) fn write(&self, folder: &Path) -> anyhow::Result<Option<PathBuf>> {
        let moved = output_directory::begin(folder, OutputCommand::Verify)?;
        let mut document = json!(self.record());
        document["tcp"] = json!(self.result.tcp);
        document["notes"] = json!(self.notes);
        // Write this first: it marks the folder as longhaul's even if the disk fills up afterwards.
        let record = WithFormat {
            format: formats::VERIFY_RUN,
            document,
        };
        storage::write(&folder.join("run.json"), record.to_json())?;
        let intended = to_csv(self.matrix, CsvOptions::default());
        storage::write(&folder.join("intended.csv"), intended)?;
        let names = self.matrix.names();
        let comparison = &self.result.comparison;
        let without = missing_suffix(&missing_words(names, &comparison.missing));
        let baseline = if self.result.subtracted {
            " minus their baselines"
        } else {
            ""
        };
        let source = format!(
            "longhaul verify {}, medians{baseline}{without}",
            self.args.matrix.source_name()
        );
        let measured = measured_csv(names, comparison, source, self.date())?;
        storage::write(&folder.join("measured.csv"), measured)?;
        // Samples stay raw, even if the baseline is subtracted from all derived figures.
        let samples = &self.result.measurement.collected.samples;
        storage::write(&folder.join("samples.csv"), samples_csv(names, samples))?;
        storage::write(&folder.join("result.json"), self.result_json())?;
        for (name, svg) in self.plots() {
            for ending in output_directory::picture_extensions() {
                let picture = plot::converted(&svg, ending, PNG_SCALE)?;
                storage::write(&folder.join(format!("{name}.{ending}")), picture)?;
            }
        }
        Ok(moved)
    }

    pub(super) fn result_json(&self) -> String {
        let VerifyResult {
            comparison,
            check,
            unverified,
            ..
        } = self.result;
        let result = result_json(
            formats::VERIFY,
            &self.backend(),
            self.matrix.names(),
            comparison,
            check,
        );
        with_unjudged(
            formats::VERIFY,
            result,
            unverified,
            self.notes,
            &self.result.links,
        )
    }

    fn backend(&self) -> String {
        backends(
            self.result
                .outcome
                .iter()
                .map(|(_, applied)| applied.backend),
        )
    }

    fn date(&self) -> String {
        humantime::format_rfc3339_seconds(self.started).to_string()
    }

    fn plots(&self) -> Vec<(&'static str, String)> {
        let names = self.matrix.names();
        let comparison = &self.result.comparison;
        let stem = self.args.matrix.stem();
        let subtitle = format!(
            "{stem}, {} backend, {} probes per path",
            self.backend(),
            self.args.probes.probes(self.matrix)
        );
        let (quantity, intended) = match comparison.basis {
            ComparisonBasis::OneWay => (
                "one-way delay",
                HeatMap::from_matrix("Intended one-way delay", &stem, self.matrix),
            ),
            ComparisonBasis::RoundTrip => (
                "round-trip time",
                HeatMap::from_round_trips("Intended round-trip time", &stem, self.matrix),
            ),
        };
        let measured = HeatMap::from_measured(
            &format!("Measured {quantity} (median)"),
            &subtitle,
            names,
            comparison,
        );
        let (intended, measured) = intended.on_one_scale(measured);
        let error = HeatMap::from_errors(
            "Error of the median: measured − intended",
            &subtitle,
            names,
            comparison,
        );
        let cdf = plot::ErrorCdf::new(
            &format!("Error of the {quantity}"),
            &subtitle,
            &self.result.samples,
            comparison,
        );
        let links = self.topology.filter(|_| !self.result.links.is_empty());
        let links = links.map(|links| LinkMap::from_verdicts(&stem, links, &self.result.links));
        let mut plots = vec![
            ("intended", plot::heat_map(&intended)),
            ("measured", plot::heat_map(&measured)),
            ("error", plot::heat_map(&error)),
            ("error-cdf", plot::error_cdf(&cdf)),
        ];
        plots.extend(links.map(|map| ("links", plot::link_map(&map))));
        plots
    }

    fn record(&self) -> RunRecord {
        let names = self.matrix.names();
        let backends = self
            .result
            .outcome
            .iter()
            .map(|(node, outcome)| NodeBackend {
                node: names[*node].to_string(),
                backend: outcome.backend.to_string(),
                reason: outcome.reason.clone(),
            });
        let capabilities = self
            .result
            .abilities
            .list()
            .into_iter()
            .map(|(name, ability)| (name.to_owned(), describe(ability)));
        let uid = nix::unistd::Uid::effective();
        RunRecord {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            revision: option_env!("LONGHAUL_REVISION").map(str::to_owned),
            command: std::env::args().collect(),
            started: self.date(),
            kernel: host_info::kernel(),
            machine: host_info::machine(),
            uid: uid.as_raw(),
            root: uid.is_root(),
            backends: backends.collect(),
            capabilities: capabilities.collect(),
            seed: self.args.probes.seed(),
            probes: self.args.probes.probes(self.matrix),
            interval: self.result.interval.to_string(),
            matrix: MatrixProvenance {
                source: self.args.matrix.source_name(),
                digest: longhaul_formats::digest(self.matrix),
            },
            tolerance: self.args.tolerance.to_string(),
            base_path: Some(self.base_path()),
            missing: missing_words(names, &self.result.comparison.missing),
            incomplete: self.result.comparison.interrupted,
            probing: self.result.quality(),
            host_noise: self.result.noise,
        }
    }

    fn base_path(&self) -> String {
        let handling = if self.result.subtracted {
            "subtracted"
        } else {
            "not subtracted"
        };
        let Some(base) = &self.result.base else {
            return format!("not measured, as the nodes had delays; {handling}");
        };
        match base.error {
            Some(base) => format!(
                "one-way p50 {}, p99 {}, max {}; {handling}",
                base.p50, base.p99, base.max
            ),
            None => format!("no probes arrived; {handling}"),
        }
    }
}

fn describe(ability: &CapabilityStatus) -> String {
    match ability {
        CapabilityStatus::Present => "yes".to_owned(),
        CapabilityStatus::Missing { why, .. } => format!("no: {why}"),
    }
}
