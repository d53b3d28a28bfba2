//! Human-readable description of the scenario for reports.

use super::{InitialPlacement, RequestSource, ReschedulingScenario, TimelineEvent, TrafficUnit};
use crate::shared_plan_fields::{describe_profile, describe_time};
use longhaul_core::units::Span;
use longhaul_experiment::kind_traits::ScenarioDescription;

impl ReschedulingScenario {
    pub(super) fn description(&self) -> ScenarioDescription {
        let graph = &self.application;
        let mut description = ScenarioDescription::default();
        description.add("duration", self.duration);
        let services = graph.services.len();
        description.add("application", format!("{}: {services} services", self.file));
        description.add("requests", self.describe_requests());
        if !self.call_times.is_empty() {
            let time = format!("from the application, {} of it on a core", self.cpu_share);
            description.add("time per call", time);
        }
        if self.call_times.is_empty() || self.time.mean() > Span::ZERO {
            description.add("processing time per service", describe_time(self.time));
            description.add("cores per service", self.cores);
        }
        description.add("client timeout", self.timeout);
        for (subject, capacity) in self.capacities.description() {
            description.add(&subject, capacity);
        }
        description.add("initial placement", self.initial.describe());
        let pinned: Vec<&str> = self
            .pinned
            .iter()
            .map(|service| graph.services[*service].name.as_str())
            .collect();
        let pinned = match pinned.as_slice() {
            [] => "none".to_owned(),
            names => names.join(", "),
        };
        description.add("pinned services", pinned);
        description.add("rescheduling trigger", self.describe_trigger());
        description.add("traffic measured in", self.trigger.traffic.describe());
        description.add("start-up time of an instance", self.start_time);
        description.add("round-trip time within a node", self.local_rtt);
        self.add_optional_settings(&mut description);
        description
    }

    /// Adds the minimum gain, the warm-up and the timeline, where the plan has them.
    pub(super) fn add_optional_settings(&self, description: &mut ScenarioDescription) {
        if self.trigger.rule.least_gain > 0.0 {
            let percent = format!("{} %", self.trigger.rule.least_gain * 100.0);
            description.add("minimum cost reduction", percent);
        }
        if self.warm_up > Span::ZERO {
            description.add("warm-up (excluded from results)", self.warm_up);
        }
        for (at, change) in &self.changes {
            let change = match change {
                TimelineEvent::Delays(new) => new.describe(),
                TimelineEvent::Link(link) => link.describe(),
                TimelineEvent::FailMove(service) => {
                    let name = &self.application.services[*service].name;
                    format!("the next new instance of {name} fails")
                }
            };
            description.add(&format!("at {at}"), change);
        }
    }

    pub(super) fn describe_trigger(&self) -> String {
        let rule = &self.trigger.rule;
        let timeouts = if self.is_in_cluster {
            ""
        } else {
            ", timeouts included,"
        };
        let errors = if rule.errors < 1.0 {
            format!(
                ", or if more than {} % of requests fail",
                rule.errors * 100.0
            )
        } else {
            String::new()
        };
        format!(
            "fires if the mean response time of the last {}{timeouts} is above {}{errors} (at most \
             once every {})",
            self.trigger.window, rule.target, rule.cool_down
        )
    }

    pub(super) fn describe_requests(&self) -> String {
        let (names, operations) = self.application.operations();
        let mut shares = vec![0.0; names.len()];
        for (operation, share) in operations.into_iter().zip(&self.load.mix) {
            shares[operation] += share;
        }
        let mix = names
            .into_iter()
            .zip(shares)
            .filter(|(_, share)| *share > 0.0);
        let mix = Vec::from_iter(mix.map(|(name, share)| format!("{:.0} % {name}", share * 100.0)));
        let mix = mix.join(", ");
        match &self.load.source {
            RequestSource::Drawn(profile) => format!("{}: {mix}", describe_profile(profile)),
            RequestSource::Traced { file, trace } if trace.has_kinds() => {
                format!("replayed from {file}")
            }
            RequestSource::Traced { file, .. } => format!("send times from {file}: {mix}"),
        }
    }
}

impl InitialPlacement {
    pub(super) fn describe(self) -> &'static str {
        match self {
            Self::Kubernetes => "as the Kubernetes scheduler would choose",
            Self::Spread => "round-robin over all nodes",
            Self::Random => "each on a random node",
        }
    }
}

impl TrafficUnit {
    pub(super) fn describe(self) -> &'static str {
        match self {
            Self::Calls => "calls",
            Self::Bytes => "bytes",
        }
    }
}
