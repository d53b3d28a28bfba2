//! The part that a kind of experiment has in a report, in terms of the released trial records.

use std::collections::BTreeMap;
use std::fmt::Debug;

use longhaul_matrix::DelayMatrix;
use longhaul_network::compat::{ToEngine, forward, mirror, released};
use longhaul_report::page::Block;
use serde::Serialize;

use super::run::TrialRecord;
use crate::kind_traits::{self as engine, self, PointDescription, ReportParameters};
use crate::metric_validity::MetricValidity;
use crate::result_table::{ResultTable, TableRow};
use crate::trial_outcome::PerRequestMetrics;

mirror! {
    #[derive(Debug, Clone)]
    pub struct TrialTables: exact kind_traits::TrialTables {
        pub record: TrialRecord,
        pub tables: BTreeMap<String, ResultTable>,
    }
}

impl TrialTables {
    pub fn rows<R: TableRow>(&self) -> Vec<R> {
        self.to_engine().rows()
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Given<'a> {
    pub point: &'a PointDescription,
    pub trials: &'a [TrialTables],
    pub matrix: &'a DelayMatrix,
    pub over: &'a str,
}

pub trait Shown: Debug + Send + Sync {
    fn headlines(&self) -> Vec<&str>;

    fn figures(&self, given: &Given) -> Vec<Block>;

    fn shared(&self) -> &'static str;

    fn caveat(&self) -> Option<&'static str> {
        None
    }

    fn absence(&self, _metric: &str) -> Option<&'static str> {
        None
    }

    fn by_request(&self) -> Option<PerRequestMetrics<'_>> {
        None
    }

    fn of_request(&self, _table: &ResultTable, _metric: &str, _request: &str) -> Option<f64> {
        None
    }

    fn compare(&self, _records: &mut [TrialRecord]) {}
}

/// Forwards the methods that are the same in both traits.
#[macro_export]
macro_rules! forward_unchanged {
    ($target:tt) => {
        forward! { to $target
            fn headlines(&self) -> Vec<&str>;
            fn shared(&self) -> &'static str;
            fn caveat(&self) -> Option<&'static str>;
            fn by_request(&self) -> Option<PerRequestMetrics<'_>>;
            fn of_request(&self, table: &ResultTable, metric: &str, request: &str) -> Option<f64>;
        }
    };
}

impl Shown for ReportParameters {
    forward_unchanged!([.report()]);

    fn absence(&self, metric: &str) -> Option<&'static str> {
        self.report().validity(metric).absence
    }

    fn figures(&self, given: &Given) -> Vec<Block> {
        figures(self.report(), given)
    }

    fn compare(&self, records: &mut [TrialRecord]) {
        change_in_engine(records, |records| self.report().compare(records));
    }
}

/// Draws the figures of an engine's report from released inputs.
pub fn figures(report: &dyn engine::KindReportSections, given: &Given) -> Vec<Block> {
    let Given {
        point,
        trials,
        matrix,
        over,
    } = *given;
    let trials = &trials.to_vec().to_engine();
    report.figures(&kind_traits::FigureInput {
        point,
        trials,
        matrix,
        over,
        results: None,
        event_labels: &[],
    })
}

impl ReportParameters {
    pub fn new(kind: &'static str, facts: impl Shown + Serialize + 'static) -> Self {
        Self::from_report(kind, Adapter(facts))
    }

    pub fn shown(&self) -> &dyn Shown {
        self
    }
}

/// Implements the engine's trait for a caller's type.
#[derive(Debug, Serialize)]
#[serde(transparent)]
struct Adapter<T>(T);

impl<T: Shown> engine::KindReportSections for Adapter<T> {
    forward_unchanged!([.0]);

    fn validity(&self, metric: &str) -> MetricValidity {
        MetricValidity {
            absence: self.0.absence(metric),
            requirement: None,
        }
    }

    fn figures(&self, input: &kind_traits::FigureInput) -> Vec<Block> {
        self.0.figures(&Given {
            point: input.point,
            trials: &released::<Vec<TrialTables>>(input.trials.to_vec()),
            matrix: input.matrix,
            over: input.over,
        })
    }

    fn compare(&self, records: &mut [kind_traits::TrialRecord]) {
        let mut changed: Vec<TrialRecord> = released(records.to_vec());
        self.0.compare(&mut changed);
        for (record, changed) in records.iter_mut().zip(changed) {
            *record = changed.over(std::mem::take(record));
        }
    }
}

/// Applies a change of the engine's records to released ones.
pub fn change_in_engine(
    records: &mut [TrialRecord],
    change: impl FnOnce(&mut [kind_traits::TrialRecord]),
) {
    let mut changed = records.to_vec().to_engine();
    change(&mut changed);
    for (record, changed) in records.iter_mut().zip(changed) {
        *record = released(changed);
    }
}
