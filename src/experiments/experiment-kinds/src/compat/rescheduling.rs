//! The rescheduling scenario without settings of single services.

use std::any::Any;
use std::sync::Arc;

use longhaul_application::{CallTimes, ServiceGraph};
use longhaul_core::units::{Moment, Rtt, Span};
use longhaul_dataplane::workload::ServiceTime;
use longhaul_external_policies::PolicyConnection;
use longhaul_matrix::DelayMatrix;
use longhaul_network::compat::{ToEngine, forward, mirror, released};
use longhaul_policies::placement::problem::ServiceIndex;

use crate::rescheduling::{
    self as engine, InitialPlacement, Load, NodeCapacities, ServiceLayout, TimelineEvent,
    TriggerSettings,
};
use longhaul_experiment::kind_traits::{
    RealProcessScenario, ReportParameters, Scenario, SimulationResult, SweepPoint, Trial,
    TrialClock, TrialError,
};
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_experiment::plan::PlanErrorKind;
use longhaul_experiment::time_scale::TimeScale;
use longhaul_experiment::trial_outcome::{MetricSpec, TrialOutcome};

mirror! {
    #[derive(Debug, Clone, PartialEq)]
    pub struct Rescheduling: output engine::ReschedulingScenario {
        pub duration: Span,
        pub warm_up: Span,
        pub file: String,
        pub application: ServiceGraph,
        pub text: String,
        pub capacities: NodeCapacities,
        pub pinned: Vec<ServiceIndex>,
        pub start: InitialPlacement = initial,
        pub load: Load,
        pub time: ServiceTime,
        pub cores: usize,
        pub timeout: Span,
        pub local_rtt: Rtt,
        pub start_time: Span,
        pub watch: TriggerSettings = trigger,
        pub changes: Vec<(Moment, TimelineEvent)>,
    }
}

impl ToEngine for Rescheduling {
    fn to_engine(&self) -> engine::ReschedulingScenario {
        let own = self.clone();
        engine::ReschedulingScenario {
            duration: own.duration,
            warm_up: own.warm_up,
            file: own.file,
            application: own.application,
            text: own.text,
            capacities: own.capacities,
            pinned: own.pinned,
            initial: own.start,
            load: own.load,
            time: own.time,
            cores: own.cores,
            timeout: own.timeout,
            local_rtt: own.local_rtt,
            start_time: own.start_time,
            trigger: own.watch,
            changes: own.changes,
            layout: ServiceLayout::default(),
            load_test: engine::LoadTest::default(),
            draws_order: false,
            has_revised_moves: false,
            has_revised_placers: false,
            call_times: CallTimes::new(),
        }
    }
}

/// Lets callers downcast the point's scenario to [`Rescheduling`], if that can express all of it.
pub(super) fn release_scenario(point: &mut SweepPoint) {
    let scenario: &dyn Any = &*point.scenario;
    if let Some(engine) = scenario.downcast_ref::<engine::ReschedulingScenario>() {
        let scenario: Rescheduling = released(engine.clone());
        if scenario.to_engine() == *engine {
            point.scenario = Arc::new(scenario);
        }
    }
}

impl Rescheduling {
    pub fn path_changes(&self) -> impl Iterator<Item = Moment> {
        engine::path_changes(&self.changes)
    }
}

impl Scenario for Rescheduling {
    forward! { to [.to_engine()]
        fn words(&self) -> Vec<(String, String)>;
        fn facts(&self) -> ReportParameters;
        fn simulate(&self, trial: &Trial, clock: TrialClock) -> Result<SimulationResult, String>;
        fn simulate_program(&self, trial: &Trial, clock: TrialClock, partner: &mut dyn PolicyConnection)
            -> Option<Result<SimulationResult, TrialError>>;
    }

    fn metrics(&self) -> &'static [MetricSpec] {
        &engine::METRICS
    }

    fn later_delays(&self) -> Vec<(String, &DelayMatrix)> {
        engine::later_delays(&self.changes)
    }

    fn live(&self) -> Option<&dyn RealProcessScenario> {
        Some(self)
    }
}

impl RealProcessScenario for Rescheduling {
    forward! { to [.to_engine()]
        fn duration(&self) -> Span;
        fn play(&self, trial: &Trial, lab: LabTrial) -> anyhow::Result<TrialOutcome>;
    }

    fn check(&self, scale: TimeScale) -> Result<(), PlanErrorKind> {
        RealProcessScenario::check(&self.to_engine(), scale)
    }
}
