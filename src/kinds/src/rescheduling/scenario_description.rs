//! Human-readable description of the scenario for reports.

use super::{InitialPlacement, RequestSource, ReschedulingScenario, TimelineEvent, TrafficUnit};
use crate::shared_plan_fields::{profile_in_words, time_in_words};
use longhaul_core::units::Span;
use longhaul_experiment::kind_traits::ScenarioDescription;

impl ReschedulingScenario {
    pub(super) fn in_words(&self) -> ScenarioDescription {
        let graph = &self.application;
        let mut words = ScenarioDescription::default();
        words.add("duration", self.duration);
        let services = graph.services.len();
        words.add("application", format!("{}: {services} services", self.file));
        words.add("requests", self.requests_in_words());
        words.add("processing time per service", time_in_words(self.time));
        words.add("cores per service", self.cores);
        words.add("client timeout", self.timeout);
        for (subject, capacity) in self.capacities.in_words() {
            words.add(&subject, capacity);
        }
        let start = match self.start {
            InitialPlacement::Kubernetes => "as the Kubernetes scheduler would choose",
            InitialPlacement::Spread => "round-robin over all nodes",
            InitialPlacement::Random => "each on a random node",
        };
        words.add("initial placement", start);
        let pinned: Vec<&str> = self
            .pinned
            .iter()
            .map(|service| graph.services[*service].name.as_str())
            .collect();
        let pinned = match pinned.as_slice() {
            [] => "none".to_owned(),
            names => names.join(", "),
        };
        words.add("pinned services", pinned);
        words.add("rescheduling trigger", self.trigger_in_words());
        let traffic = match self.watch.traffic {
            TrafficUnit::Calls => "calls",
            TrafficUnit::Bytes => "bytes",
        };
        words.add("traffic measured in", traffic);
        words.add("start-up time of an instance", self.start_time);
        words.add("round-trip time within a node", self.local_rtt);
        if self.watch.rule.least_gain > 0.0 {
            let percent = format!("{} %", self.watch.rule.least_gain * 100.0);
            words.add("minimum cost reduction", percent);
        }
        if self.warm_up > Span::ZERO {
            words.add("warm-up (excluded from results)", self.warm_up);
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
            words.add(&format!("at {at}"), change);
        }
        words
    }

    pub(super) fn trigger_in_words(&self) -> String {
        let rule = &self.watch.rule;
        format!(
            "fires if the mean response time of the last {} is above {}, or if more than {} % of \
             requests fail (at most once every {})",
            self.watch.window,
            rule.target,
            rule.errors * 100.0,
            rule.cool_down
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
