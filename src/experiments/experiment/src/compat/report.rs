//! Results, verdicts and reports.

use std::path::Path;

use longhaul_network::compat::{FromEngine, ToEngine, forward, mirror, released};
use longhaul_report::plot::PageFormat;
use longhaul_report::statistics::TrialValues;

use super::error::ReportError;
use super::plan::Claim;
use super::run::{Description, RunDirectory, TrialRecord};
use crate::claims_page;
use crate::kind_traits::PointDescription;
use crate::report::{self as engine, RunMetadata};
use crate::run::{self, MetricDescription};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Held,
    NotHeld,
    Depends,
    Unclear,
    NotTestable,
}

impl FromEngine for Verdict {
    type Engine = engine::Verdict;

    fn from_engine(engine: Self::Engine) -> Self {
        match engine {
            engine::Verdict::Exceeded | engine::Verdict::Held => Self::Held,
            engine::Verdict::NotHeld => Self::NotHeld,
            engine::Verdict::Depends => Self::Depends,
            engine::Verdict::Unclear => Self::Unclear,
            engine::Verdict::NotTestable => Self::NotTestable,
        }
    }
}

impl ToEngine for Verdict {
    fn to_engine(&self) -> Self::Engine {
        match self {
            Self::Held => engine::Verdict::Held,
            Self::NotHeld => engine::Verdict::NotHeld,
            Self::Depends => engine::Verdict::Depends,
            Self::Unclear => engine::Verdict::Unclear,
            Self::NotTestable => engine::Verdict::NotTestable,
        }
    }
}

impl Verdict {
    forward! { to [.to_engine()]
        pub fn word(self) -> &'static str;
        pub fn sign(self) -> &'static str;
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq)]
    pub struct Judged: extended engine::JudgedClaim {
        pub id: Option<String>,
        pub source: Option<String>,
        pub says: String,
        pub deviation: Option<String>,
        pub expected: String,
        pub seen: String,
        pub verdict: Verdict,
    }
}

mirror! {
    #[derive(Debug, Clone)]
    pub struct JudgedRun: exact claims_page::JudgedRun {
        pub name: String,
        pub file: Option<String>,
        pub claims: Vec<Claim>,
        pub judged: Vec<Judged>,
    }
}

pub fn page(runs: &[JudgedRun]) -> String {
    claims_page::page(&runs.to_vec().to_engine())
}

#[derive(Debug, Clone)]
pub struct Results<'a> {
    pub description: &'a Description,
    pub records: Vec<TrialRecord>,
    pub simulated: Vec<TrialRecord>,
    pub conditions: RunMetadata,
}

// The methods of the engine's type are not generic enough over its lifetime to be passed by name.
#[allow(clippy::redundant_closure_for_method_calls)]
impl Results<'_> {
    fn with_engine<T>(&self, read: impl FnOnce(&engine::RunResults) -> T) -> T {
        read(&engine::RunResults {
            description: &self.description.to_engine(),
            records: self.records.to_engine(),
            simulated: self.simulated.to_engine(),
            metadata: self.conditions.clone(),
        })
    }

    pub fn written(&self) -> &PointDescription {
        &self.description.points[0]
    }

    pub fn metric(&self, name: &str) -> Option<&MetricDescription> {
        self.description
            .metrics
            .iter()
            .find(|metric| metric.name == name)
    }

    pub fn cells(&self, point: usize, strategy: usize, metric: &str) -> TrialValues {
        // Callers loop over this method, so it does not convert all records.
        let records = self
            .records
            .iter()
            .filter(|record| record.point == point && record.strategy == strategy);
        TrialValues::new(
            records.filter_map(|record| Some((record.place(), record.metric(metric)?))),
        )
    }

    pub fn planned(&self) -> usize {
        self.with_engine(|results| results.planned())
    }

    pub fn interval_words(&self) -> String {
        self.with_engine(|results| results.interval_words())
    }
}

pub fn verdicts(results: &Results) -> Vec<Judged> {
    released(results.with_engine(engine::verdicts))
}

#[derive(Debug)]
pub struct Report {
    pub judged: Vec<Judged>,
    engine: engine::Report,
}

impl Report {
    pub fn summary(&self, columns: Option<usize>) -> String {
        self.engine.summary(columns)
    }

    pub fn write(&self, output: &Path, format: PageFormat) -> Result<usize, ReportError> {
        self.engine.write(output, format).map_err(released)
    }
}

/// Takes the fields that `description` lacks from the run.
fn complete(directory: &RunDirectory, description: &Description) -> run::RunDescription {
    description.complete(directory.0.description().unwrap_or_default())
}

pub fn judged(
    directory: &RunDirectory,
    description: &Description,
) -> Result<Vec<Judged>, ReportError> {
    engine::judged(&directory.0, &complete(directory, description))
        .map(released)
        .map_err(released)
}

pub fn make(directory: &RunDirectory, description: &Description) -> Result<Report, ReportError> {
    let engine = engine::make(&directory.0, &complete(directory, description))
        .map_err(released::<ReportError>)?;
    let judged = released(engine.judged.clone());
    Ok(Report { judged, engine })
}
