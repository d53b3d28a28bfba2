//! Human-readable description of the scenario for reports.

use super::{ApplicationSource, DomainsScenario, ManagerSelector, TimelineEvent};
use longhaul_experiment::kind_traits::ScenarioDescription;

impl DomainsScenario {
    pub(super) fn description(&self) -> ScenarioDescription {
        let application = match &self.application {
            ApplicationSource::File { name, domains } => {
                let services = domains.first().map_or(0, |domains| domains.services.len());
                format!("{name}: {services} services")
            }
            ApplicationSource::Generated(generated) => format!(
                "{} random services in each domain, with {} affinities each",
                generated.each, generated.links
            ),
        };
        let mut description = ScenarioDescription::default();
        description.add("duration", self.duration);
        description.add("services", application);
        description.add("proposal interval", self.every);
        description.add("voting timeout", self.timeout);
        description.add("disk write time", self.disk);
        if let Some(seeds) = self.seeds {
            description.add("seed managers for discovery", seeds);
        }
        if let Some(limits) = self.limits.first() {
            description.add("limits of the domains", limits);
        }
        for (at, change) in &self.events {
            description.add(&format!("at {at}"), change.describe());
        }
        description
    }
}

impl TimelineEvent {
    pub(super) fn describe(&self) -> String {
        match self {
            Self::Fail(selector) => format!("{} fails", selector.describe("the leader")),
            Self::Restart(selector) => {
                format!("{} starts again", selector.describe("the failed manager"))
            }
            Self::Cut(selector) => format!("{} is cut off", selector.describe("the leader")),
            Self::Rejoin(selector) => {
                format!(
                    "{} is back",
                    selector.describe("the manager that was cut off")
                )
            }
            Self::Link(link) => link.describe(),
        }
    }
}

impl ManagerSelector {
    fn describe(&self, leader: &str) -> String {
        match self {
            Self::Leader => leader.to_owned(),
            Self::Node(name) => name.to_string(),
        }
    }
}
