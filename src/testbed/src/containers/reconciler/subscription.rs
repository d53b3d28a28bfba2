//! Follows the engines' events, and holds the programs of starting containers.

use crate::TestbedError;
use crate::containers::Adoption;
use crate::containers::compose::{self, ENGINES};
use crate::containers::engine_cli::ContainerFilter;
use crate::containers::events::{ContainerAction, EventStreams};
use crate::containers::run_tracker::is_relevant;
use crate::containers::start_gate::StartGate;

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
