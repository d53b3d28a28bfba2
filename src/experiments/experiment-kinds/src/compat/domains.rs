//! The scenario of domain managers without limits.

use std::any::Any;
use std::sync::Arc;

use longhaul_core::units::{Moment, Span};
use longhaul_network::compat::{ToEngine, forward, mirror, released};

use crate::domains::{self as engine, ApplicationSource, TimelineEvent};
use longhaul_experiment::kind_traits::{
    RealProcessScenario, ReportParameters, Scenario, SimulationResult, SweepPoint, Trial,
    TrialClock,
};
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_experiment::plan::PlanErrorKind;
use longhaul_experiment::time_scale::TimeScale;
use longhaul_experiment::trial_outcome::{MetricSpec, TrialOutcome};

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Managing: output engine::DomainsScenario {
        pub application: ApplicationSource,
        pub duration: Span,
        pub every: Span,
        pub timeout: Span,
        pub seeds: Option<usize>,
        pub disk: Span,
        pub events: Vec<(Moment, TimelineEvent)>,
    }
}

impl ToEngine for Managing {
    fn to_engine(&self) -> engine::DomainsScenario {
        let own = self.clone();
        engine::DomainsScenario {
            application: own.application,
            duration: own.duration,
            every: own.every,
            timeout: own.timeout,
            seeds: own.seeds,
            disk: own.disk,
            events: own.events,
            limits: Vec::new(),
            has_revised_moves: false,
        }
    }
}

/// Lets callers downcast the point's scenario to [`Managing`], if that can express all of it.
pub(super) fn release_scenario(point: &mut SweepPoint) {
    let scenario: &dyn Any = &*point.scenario;
    if let Some(engine) = scenario.downcast_ref::<engine::DomainsScenario>()
        && engine.limits.is_empty()
    {
        point.scenario = Arc::new(released::<Managing>(engine.clone()));
    }
}

impl Scenario for Managing {
    forward! { to [.to_engine()]
        fn words(&self) -> Vec<(String, String)>;
        fn facts(&self) -> ReportParameters;
        fn simulate(&self, trial: &Trial, clock: TrialClock) -> Result<SimulationResult, String>;
    }

    fn metrics(&self) -> &'static [MetricSpec] {
        engine::metrics(false)
    }

    fn compare(&self, lab: &mut TrialOutcome, simulated: &TrialOutcome) {
        self.to_engine().compare(lab, simulated);
    }

    fn live(&self) -> Option<&dyn RealProcessScenario> {
        Some(self)
    }
}

impl RealProcessScenario for Managing {
    forward! { to [.to_engine()]
        fn duration(&self) -> Span;
        fn play(&self, trial: &Trial, lab: LabTrial) -> anyhow::Result<TrialOutcome>;
    }

    fn check(&self, scale: TimeScale) -> Result<(), PlanErrorKind> {
        RealProcessScenario::check(&self.to_engine(), scale)
    }
}
