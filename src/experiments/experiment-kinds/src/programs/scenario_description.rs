//! Human-readable description of the scenario for reports.

use super::ProgramsScenario;
use super::events::on;
use super::node_command::{CommandLine, NodeCommand, ReadyCondition};
use longhaul_core::units::Span;
use longhaul_experiment::kind_traits::ScenarioDescription;

impl ProgramsScenario {
    pub(super) fn description(&self) -> ScenarioDescription {
        let mut description = ScenarioDescription::default();
        description.add("duration", self.duration);
        if self.warm_up > Span::ZERO {
            description.add("warm-up", self.warm_up);
        }
        for preparation in &self.prepare {
            let when = match preparation.after {
                None => "before all programs".to_owned(),
                Some(service) => format!("once {} is ready", self.start[service].name),
            };
            description.add(&when, preparation.command.description());
        }
        for service in &self.start {
            description.add(&service.name, service.command.description());
            if service.restarts_on_failure {
                description.add(&format!("{} restarts", service.name), "on failure");
            }
            let ready = service
                .readiness
                .as_ref()
                .map(|ready| match &ready.condition {
                    ReadyCondition::Run(command) => {
                        format!("when this succeeds: {}", command.description())
                    }
                    ReadyCondition::Port(port) => format!("when port {port} accepts connections"),
                    ReadyCondition::Log(log) => format!("when its output matches {log}"),
                });
            if let Some(ready) = ready {
                description.add(&format!("{} is ready", service.name), ready);
            }
        }
        for load in &self.load {
            description.add("load", load.description());
        }
        if let Some(workload) = &self.workload {
            description.add("adapter", workload.adapter.description());
            description.add(
                "workload",
                format!(
                    "{}; servers{}",
                    workload.settings,
                    on(workload.servers.as_deref())
                ),
            );
        }
        for (at, change) in &self.events {
            description.add(&format!("at {at}"), change.describe(self));
        }
        if let Some(faults) = &self.faults {
            description.add(
                "faults per trial",
                faults.describe(&self.start, &self.roles),
            );
        }
        for role in &self.roles {
            description.add(&format!("role {}", role.name), role.command.description());
        }
        for check in &self.checks {
            description.add("check", check.description());
        }
        for property in &self.consistency_checks {
            description.add("check", property);
        }
        description
    }
}

impl NodeCommand {
    fn description(&self) -> String {
        let line = match &self.line {
            CommandLine::Shell(text) => text.trim().to_owned(),
            CommandLine::Words(_) => self.text.clone(),
        };
        format!("{line}{}", on(self.on.as_deref()))
    }
}
