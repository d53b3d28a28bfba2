//! Verification of a testbed, and the judgement of what was measured.

use std::collections::BTreeMap;
use std::iter::Sum;
use std::time::Duration;

use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_core::units::{Delay, Span};
use longhaul_matrix::DelayMatrix;
use longhaul_measure::{
    DelayComparison, ImpairmentCheck, LargePacketResult, MissingNodes, NodeClocks, PathRateResult,
    ProbeSample, Tolerance,
};
use longhaul_network::compat::{Impairment, ToEngine, forward, mirror, released, wrapper};
use longhaul_network::intended::IntendedNetwork;
use longhaul_shaping::{DelayDistribution, FractionRange};
use longhaul_testbed::{MeasureOptions, MeasurementData, OperationError};
use longhaul_verify::MeasurementListener;
use longhaul_verify::judgement as engine;
use longhaul_verify::judgement::compat::Unproved;

use super::protocol::NodeStatus;
use super::testbed::Testbed;

mirror! {
    #[derive(Debug, Clone, PartialEq)]
    pub struct PathExpectation: exact longhaul_measure::PathExpectation {
        pub delays: DelayDistribution,
        pub ahead: FractionRange,
        pub arriving: f64,
        pub bursts: f64,
        pub noise: Span,
    }
}

impl PathExpectation {
    pub fn of(delay: Delay) -> Self {
        released(longhaul_measure::PathExpectation::constant(delay))
    }

    pub fn impaired(impairment: &Impairment, ipv6: bool) -> Self {
        released(longhaul_measure::PathExpectation::impaired(
            &impairment.to_engine(),
            ipv6,
        ))
    }
}

pub fn compare_expected(
    clocks: &NodeClocks,
    intended: &DelayMatrix,
    expected: impl Fn(NodeIndex, NodeIndex) -> PathExpectation,
    samples: &[ProbeSample],
    tolerance: Tolerance,
) -> DelayComparison {
    longhaul_measure::compare_expected(
        clocks,
        intended,
        |from, to| expected(from, to).to_engine(),
        samples,
        tolerance,
    )
}

wrapper! {
    #[derive(Debug, Default)]
    pub struct Expectation(engine::ExpectedResults);
}

impl Expectation {
    forward! { to [.0]
        #[must_use]
        pub fn with_services(self, paths: usize) -> Self;
        #[must_use]
        pub fn with_subtracted_base(self) -> Self;
        #[must_use]
        pub fn with_rates(self, rates: &[PathRateResult]) -> Self;
        pub fn judge(
            &self, matrix: &DelayMatrix, samples: &[ProbeSample], measured: &MeasurementData, late: &[u64],
            tolerance: Tolerance
        ) -> (DelayComparison, ImpairmentCheck);
        pub fn unproved(&self, comparison: &DelayComparison) -> Vec<Unproved>;
        pub fn notes(&self, comparison: &DelayComparison, beyond: &ImpairmentCheck) -> Vec<String>;
    }

    pub fn crowding(&self) -> Option<String> {
        self.0.crowding().map(|note| note.text)
    }

    pub fn of(
        matrix: &DelayMatrix,
        path: impl Fn(NodeIndex, NodeIndex) -> Impairment,
        options: MeasureOptions,
    ) -> Self {
        Self(engine::ExpectedResults::new(
            matrix,
            |from, to| path(from, to).to_engine(),
            options,
        ))
    }
}

mirror! {
    #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
    pub struct Faults: extended engine::EmulationFaults {
        pub dropped: u64,
        pub late: u64,
    }
}

impl Faults {
    pub fn of(status: &NodeStatus) -> Self {
        released(engine::EmulationFaults::from_status(&status.to_engine()))
    }

    #[must_use]
    pub fn since(self, before: Self) -> Self {
        released(self.to_engine().since(before.to_engine()))
    }
}

impl Sum for Faults {
    fn sum<I: Iterator<Item = Self>>(faults: I) -> Self {
        released(
            faults
                .map(|each| each.to_engine())
                .sum::<engine::EmulationFaults>(),
        )
    }
}

mirror! {
    #[derive(Clone)]
    pub struct Known: exact engine::TestbedStatus {
        pub statuses: Vec<NodeStatus>,
        pub silent: BTreeMap<NodeIndex, String>,
    }
}

impl Known {
    pub fn of(testbed: &mut dyn Testbed) -> Result<Self, OperationError> {
        released(engine::TestbedStatus::query(testbed.adapter().engine()))
    }

    pub fn answers(&self) -> impl Iterator<Item = Option<&NodeStatus>> {
        self.statuses
            .iter()
            .enumerate()
            .map(|(node, status)| (!self.silent.contains_key(&node)).then_some(status))
    }

    pub fn faults_since(&self, before: &Self) -> Faults {
        released(self.to_engine().faults_since(&before.to_engine()))
    }

    pub fn late_since(&self, before: &Self) -> Vec<u64> {
        self.to_engine().late_since(&before.to_engine())
    }

    pub fn missing(&self, measurement: &MeasurementData) -> MissingNodes {
        self.to_engine().missing(measurement)
    }
}

pub fn caveats(measurement: &MeasurementData, faults: Faults) -> Vec<String> {
    engine::caveats(measurement, faults.to_engine())
}

pub fn drops_note(statuses: &[NodeStatus]) -> Option<String> {
    engine::drops_note(&statuses.to_vec().to_engine()).map(|note| note.text)
}

pub fn lost_as_intended_note(paths: usize) -> Option<String> {
    engine::lost_as_intended_note(paths).map(|note| note.text)
}

pub fn queue_note(intended: &IntendedNetwork) -> Option<String> {
    engine::queue_note(intended).map(|note| note.text)
}

pub fn link_lines<'a>(nodes: impl IntoIterator<Item = (&'a Node, &'a NodeStatus)>) -> Vec<String> {
    let nodes: Vec<_> = nodes
        .into_iter()
        .map(|(node, status)| (node, status.to_engine()))
        .collect();
    engine::link_lines(nodes.iter().map(|(node, status)| (*node, status)))
}

pub fn queue_note_of(
    names: &[NodeName],
    paths: impl Iterator<Item = (NodeIndex, NodeIndex, Impairment)>,
) -> Option<String> {
    engine::queue_note_of(
        names,
        paths.map(|(from, to, path)| (from, to, path.to_engine())),
    )
    .map(|note| note.text)
}

pub struct Verification<'a> {
    pub intended: &'a IntendedNetwork,
    pub base: &'a MeasurementData,
    pub tolerance: Tolerance,
    pub subtract_base: bool,
    pub is_interval_fixed: bool,
    pub fastest: Span,
    pub listener: MeasurementListener<'a>,
}

impl Verification<'_> {
    pub fn measure(
        &self,
        testbed: &mut dyn Testbed,
        options: MeasureOptions,
    ) -> Result<Outcome, OperationError> {
        let verification = longhaul_verify::VerificationInput {
            intended: self.intended,
            base: self.base,
            tolerance: self.tolerance,
            subtract_base: self.subtract_base,
            is_interval_fixed: self.is_interval_fixed,
            fastest: self.fastest,
            listener: self.listener,
        };
        released(verification.measure(testbed.adapter().engine(), options))
    }
}

mirror! {
    pub struct Outcome: output longhaul_verify::MeasurementOutcome {
        pub interval: Span,
        pub measurement: Measurement,
        pub samples: Vec<ProbeSample>,
        pub expectation: Expectation = expected,
        pub comparison: DelayComparison,
        pub beyond: ImpairmentCheck = check,
    }
}

mirror! {
    #[non_exhaustive]
    pub struct Measurement: output longhaul_verify::Measurement {
        pub measured: MeasurementData,
        pub took: Duration,
        pub known: Known,
        pub faults: Faults,
    }
}

pub fn check_large(
    testbed: &mut dyn Testbed,
    intended: &IntendedNetwork,
    ipv6: bool,
) -> Result<Vec<LargePacketResult>, OperationError> {
    longhaul_verify::check_large(testbed.adapter().engine(), intended, ipv6)
}

pub fn check_rates(
    testbed: &mut dyn Testbed,
    intended: &IntendedNetwork,
    ipv6: bool,
) -> Result<Vec<PathRateResult>, OperationError> {
    longhaul_verify::check_rates(testbed.adapter().engine(), intended, ipv6)
}

pub fn in_turns(
    testbed: &mut dyn Testbed,
    options: MeasureOptions,
    what: &str,
    listener: &MeasurementListener<'_>,
) -> Result<MeasurementData, OperationError> {
    longhaul_verify::in_turns(testbed.adapter().engine(), options, what, listener)
}
