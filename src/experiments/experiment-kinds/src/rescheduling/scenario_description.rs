//! Human-readable description of the scenario for reports.

use super::{InitialPlacement, RequestSource, ReschedulingScenario, TimelineEvent, TrafficUnit};
use crate::shared_plan_fields::{profile_in_words, time_in_words};
use longhaul_core::units::Span;
use longhaul_experiment::kind_traits::ScenarioDescription;

impl ReschedulingScenario {
    pub(super) fn in_words(&self) -> ScenarioDescription {
        let graph = &self.application;
        let mut description = ScenarioDescription::default();
        description.add("duration", self.duration);
        let services = graph.services.len();
        description.add("application", format!("{}: {services} services", self.file));
        description.add("requests", self.requests_in_words());
        if !self.call_times.is_empty() {
            description.add("time per call", "from the application, without a core");
        }
        if self.call_times.is_empty() || self.time.mean() > Span::ZERO {
            description.add("processing time per service", time_in_words(self.time));
            description.add("cores per service", self.cores);
        }
        description.add("client timeout", self.timeout);
        for (subject, capacity) in self.capacities.in_words() {
            description.add(&subject, capacity);
        }
        let initial = match self.initial {
            InitialPlacement::Kubernetes => "as the Kubernetes scheduler would choose",
            InitialPlacement::Spread => "round-robin over all nodes",
            InitialPlacement::Random => "each on a random node",
        };
        description.add("initial placement", initial);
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
        description.add("rescheduling trigger", self.trigger_in_words());
        let traffic = match self.trigger.traffic {
            TrafficUnit::Calls => "calls",
            TrafficUnit::Bytes => "bytes",
        };
        description.add("traffic measured in", traffic);
        description.add("start-up time of an instance", self.start_time);
        description.add("round-trip time within a node", self.local_rtt);
        if self.trigger.rule.least_gain > 0.0 {
            let percent = format!("{} %", self.trigger.rule.least_gain * 100.0);
            description.add("minimum cost reduction", percent);
        }
        if self.warm_up > Span::ZERO {
            description.add("warm-up (excluded from results)", self.warm_up);
        }
        for (at, change) in &self.changes {
            let change = match change {
                TimelineEvent::Delays(new) => new.words(),
                TimelineEvent::Link(link) => link.words(),
                TimelineEvent::FailMove(service) => {
                    let name = &graph.services[*service].name;
                    format!("the next new instance of {name} fails")
                }
            };
            description.add(&format!("at {at}"), change);
        }
        description
    }

    pub(super) fn trigger_in_words(&self) -> String {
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

    pub(super) fn requests_in_words(&self) -> String {
        let mut mix = Vec::new();
        for (kind, share) in self.application.requests.iter().zip(&self.load.mix) {
            if *share > 0.0 {
                mix.push(format!("{:.0} % {}", share * 100.0, kind.name));
            }
        }
        let mix = mix.join(", ");
        match &self.load.source {
            RequestSource::Drawn(profile) => format!("{}: {mix}", profile_in_words(profile)),
            RequestSource::Traced { file, trace } if trace.has_kinds() => {
                format!("replayed from {file}")
            }
            RequestSource::Traced { file, .. } => format!("send times from {file}: {mix}"),
        }
    }
}
