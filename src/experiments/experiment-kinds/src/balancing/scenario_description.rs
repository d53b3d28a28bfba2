//! Human-readable description of the scenario for reports.

use super::{
    BalancingScenario, ClientGroup, ClientSettings, ConnectionMode, InstancePlacement,
    NodeSelection, QueueDiscipline, RequestSource, TimelineEvent,
};
use crate::shared_plan_fields::{describe_profile, describe_time};
use longhaul_core::topology::NodeName;
use longhaul_core::units::Span;
use longhaul_experiment::kind_traits::ScenarioDescription;

impl BalancingScenario {
    pub(super) fn description(&self) -> ScenarioDescription {
        let Self {
            clients,
            qos,
            service,
            ..
        } = self;
        let mut description = ScenarioDescription::default();
        description.add("duration", self.duration);
        let clients: Vec<String> = clients.iter().map(ClientSettings::describe).collect();
        description.add("clients", clients.join("; "));
        description.add("instances", self.instances.describe());
        let time = match &self.measured_times {
            Some(times) => times.describe(),
            None => describe_time(service.time),
        };
        description.add("service time", time);
        let discipline = match service.discipline {
            QueueDiscipline::Fifo => "first come, first served",
            QueueDiscipline::Sharing => "processor sharing",
        };
        let cores = format!("{}, {discipline}", self.describe_cores());
        description.add("cores per instance", cores);
        let share = qos.at_least * 100.0;
        let kept = format!(
            "{share} % of each client's requests are answered within {}, in any window of {}",
            qos.within, qos.window
        );
        description.add("quality of service", kept);
        description.add("timeout", self.timeout);
        description.add("round-trip time within a node", self.local_rtt);
        description.add("round-trip probe interval", self.probe_every);
        if self.connections == ConnectionMode::Opened {
            let opened = "opened when none is idle, which costs one round trip";
            description.add("connections", opened);
        }
        if self.warm_up > Span::ZERO {
            description.add("warm-up (excluded from results)", self.warm_up);
        }
        for (at, change) in &self.events {
            description.add(&format!("at {at}"), change.describe());
        }
        description
    }

    /// Formats the cores per instance, as a range if they differ.
    fn describe_cores(&self) -> String {
        let InstancePlacement::On(instances) = &self.instances else {
            return self.service.cores.to_string();
        };
        let cores = instances.iter().map(|(_, cores)| *cores);
        match (cores.clone().min(), cores.max()) {
            (Some(min), Some(max)) if min < max => format!("{min} to {max}"),
            (Some(cores), _) => cores.to_string(),
            _ => self.service.cores.to_string(),
        }
    }
}

impl InstancePlacement {
    fn describe(&self) -> String {
        match self {
            Self::KCenter { count, first } => {
                let first = first.as_ref().map_or("a random node", NodeName::as_str);
                format!("{count}, placed by greedy k-center starting from {first}")
            }
            Self::On(placed) => {
                let is_even = placed
                    .array_windows()
                    .all(|[first, second]| first.1 == second.1);
                let placed: Vec<String> = placed
                    .iter()
                    .map(|(name, cores)| match cores {
                        _ if is_even => name.to_string(),
                        1 => format!("{name} (1 core)"),
                        cores => format!("{name} ({cores} cores)"),
                    })
                    .collect();
                format!("on {}", placed.join(", "))
            }
        }
    }
}

impl ClientSettings {
    fn describe(&self) -> String {
        let each = self.each;
        let location = match &self.on {
            None => "per node".to_owned(),
            Some(names) if names.len() == 1 => format!("on {}", listed(names)),
            Some(names) => format!("on each of {}", listed(names)),
        };
        match &self.source {
            RequestSource::Drawn(profile) => {
                format!("{each} {location} at {}", describe_profile(profile))
            }
            RequestSource::Traced { file, .. } => format!("{each} {location}, replaying {file}"),
        }
    }
}

impl TimelineEvent {
    /// Describes the change in a phrase such as `3 clients join`.
    pub(super) fn describe(&self) -> String {
        match self {
            Self::Join(crowd) => crowd.describe("join"),
            Self::Leave(crowd) => crowd.describe("leave"),
            Self::Add(node) => format!("an instance appears on {node}"),
            Self::Remove(instance) => format!("instance i{} is removed", instance + 1),
            Self::Fail(instance) => format!("instance i{} fails", instance + 1),
            Self::Cut(node) => format!("{node} is cut off"),
            Self::Rejoin(node) => format!("{node} is back"),
            Self::Matrix(new) => new.describe(),
            Self::Link(link) => link.describe(),
        }
    }
}

impl ClientGroup {
    fn describe(&self, verb: &str) -> String {
        let nodes = match &self.nodes {
            NodeSelection::Drawn(count) => format!("{count} random nodes"),
            NodeSelection::Named(names) => listed(names),
        };
        if self.each == 1 {
            format!("1 client on each of {nodes} {verb}s")
        } else {
            format!("{} clients on each of {nodes} {verb}", self.each)
        }
    }
}

fn listed(names: &[NodeName]) -> String {
    let names: Vec<&str> = names.iter().map(NodeName::as_str).collect();
    names.join(", ")
}
