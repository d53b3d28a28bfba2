//! Follows the engines' events, and holds the programs of starting containers.

use crate::compose::ENGINES;
use crate::events::{ContainerAction, EventStreams};
use crate::run_tracker::is_relevant;
use crate::start_gate::StartGate;
use crate::{Adoption, compose};
use longhaul_agent_client::engine::engine_cli::ContainerFilter;
use longhaul_testbed::TestbedError;

pub(super) fn subscribe(
    project: &str,
    adoption: Option<Adoption>,
) -> Result<(StartGate, EventStreams), TestbedError> {
    let gate = StartGate::start();
    let events = EventStreams::subscribe({
        let gate = gate.clone();
        let project = project.to_owned();
        move |event| {
            if let ContainerAction::Created { labels } = &event.action
                && (is_relevant(&project, labels)
                    || adoption
                        .as_ref()
                        .is_some_and(|adoption| adoption.covers(&event.id, labels)))
            {
                gate.watch(&event.id);
            }
        }
    });
    for (_, known) in compose::candidates(project, &ENGINES, ContainerFilter::All)? {
        if is_relevant(project, &known.container.labels) {
            gate.admit(&known.container);
            gate.watch(&known.container.id);
        }
    }
    Ok((gate, events))
}
