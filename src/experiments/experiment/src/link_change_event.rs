//! [`LinkChangeEvent`]: an event that changes individual links.
//!
//! Its effect on each path is computed when the plan is loaded, so that errors have a source
//! location and trials only apply the result.

mod path_tracker;

use std::collections::BTreeSet;
use std::sync::Arc;

pub use self::path_tracker::PathTracker;
use crate::plan::{PlanErrorKind, ScenarioInput};
use crate::time_scale::TimeScale;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;
use longhaul_matrix::{DelayMatrix, MAX_DELAY};
use longhaul_network::intended::PathRule;
use longhaul_shaping::{PathImpairments, Topology};

/// A path and its new impairments, in plan time.
pub(crate) type ChangedPath = ((NodeIndex, NodeIndex), PathImpairments);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkChangeEvent {
    rule: Box<PathRule>,
    lasts: ChangeLifetime,
    /// Changed paths per topology. Events with the same effect share a list.
    changed: Vec<Arc<[ChangedPath]>>,
    /// The links of each topology after the event.
    links: Vec<Option<Arc<Topology>>>,
    /// Description of the rule for each topology, naming the randomly chosen nodes. Empty if no
    /// nodes are chosen at random.
    drawn: Vec<String>,
}

/// The lifetime of a change. Temporary changes carry an ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ChangeLifetime {
    Always,
    From(usize),
    /// Ends the temporary change with this ID.
    Until(usize),
    /// Lets the routes converge, in the topologies where they take this long.
    Converged(Span),
}

impl LinkChangeEvent {
    /// Creates an event whose effect on the paths is not yet known. [`PathTracker::follow`]
    /// computes it.
    pub fn new(rule: &PathRule) -> Self {
        Self {
            rule: Box::new(rule.clone()),
            lasts: ChangeLifetime::Always,
            changed: Vec::new(),
            links: Vec::new(),
            drawn: Vec::new(),
        }
    }

    /// Makes the change temporary with the ID `number`, and returns the event that ends it.
    #[must_use]
    pub fn until(&mut self, number: usize) -> Self {
        self.lasts = ChangeLifetime::From(number);
        Self {
            lasts: ChangeLifetime::Until(number),
            ..Self::new(&self.rule)
        }
    }

    /// Returns the events in which routes take notice of a failure or repair, each with its time
    /// after this event.
    pub fn convergence(&self, input: &ScenarioInput) -> Vec<(Span, Self)> {
        let networks = input
            .topologies
            .iter()
            .filter_map(|topology| topology.impaired.as_ref());
        let times: BTreeSet<Span> = networks
            .filter_map(|network| Some(network.topology()?.convergence))
            .filter(|time| *time > Span::ZERO && self.rule.changes_state())
            .collect();
        let events = times.into_iter().map(|time| {
            let lasts = ChangeLifetime::Converged(time);
            (
                time,
                Self {
                    lasts,
                    ..Self::new(&self.rule)
                },
            )
        });
        events.collect()
    }

    /// Returns the links after the event, in the topology with this index.
    pub(crate) fn links(&self, topology: usize) -> Option<&Arc<Topology>> {
        self.links.get(topology)?.as_ref()
    }

    /// Returns the changed paths in the topology with this index.
    pub fn paths(&self, topology: usize) -> &[ChangedPath] {
        self.changed
            .get(topology)
            .map_or(&[], |changed| &changed[..])
    }

    /// Returns the nodes from which the changed paths start.
    pub fn senders(&self, topology: usize) -> Vec<NodeIndex> {
        let senders = self.paths(topology).iter().map(|((from, _), _)| *from);
        senders.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Returns `true` if the event only undoes or follows an earlier one.
    pub fn is_end(&self) -> bool {
        self.rule.puts_back()
            || matches!(
                self.lasts,
                ChangeLifetime::Until(_) | ChangeLifetime::Converged(_)
            )
    }

    /// Describes the event in a phrase such as `links between a and b: loss 100%`.
    pub fn describe(&self) -> String {
        let links = match self.drawn.as_slice() {
            [] => self.rule.to_string(),
            drawn => drawn.join(", or "),
        };
        let noun = if self.rule.link().is_some() {
            ""
        } else {
            "links "
        };
        match self.lasts {
            ChangeLifetime::Until(_) => format!("end of {noun}{links}"),
            ChangeLifetime::Converged(_) => format!(
                "routes follow link {}",
                self.rule.link().unwrap_or_default()
            ),
            _ => format!("{noun}{links}"),
        }
    }

    /// Fails if the testbed cannot emulate these paths at the given time scale.
    pub fn check(&self, scale: TimeScale) -> Result<(), PlanErrorKind> {
        for (_, intent) in self.changed.iter().flat_map(|changed| changed.iter()) {
            let services = intent.ports.iter().map(|(_, impairment)| impairment);
            for impairment in services.chain([&intent.all]) {
                let scaled = scale.path_on_testbed(impairment.clone());
                let what = match scaled.clone().checked() {
                    Err(error) => error.to_string(),
                    Ok(_) if scaled.delay > MAX_DELAY => {
                        format!(
                            "a delay of {} exceeds the maximum of {MAX_DELAY}",
                            scaled.delay
                        )
                    }
                    Ok(_) => continue,
                };
                return Err(PlanErrorKind::Pace { what });
            }
        }
        Ok(())
    }
}

/// Effect of an event on the paths of a topology.
pub enum EventPathEffect<'a> {
    Nothing,
    /// Replaces the delays of all paths, with one matrix for each topology or one for all.
    Delays(&'a [DelayMatrix]),
    Link(&'a mut LinkChangeEvent),
}

/// An event in a plan's timeline. Each kind of experiment has its own event type; this trait gives
/// shared code access to the events that change network paths.
pub trait PlanEvent: Sized {
    /// The events that take `for`.
    const TEMPORARY: &str = "link";

    fn from_link(link: LinkChangeEvent) -> Self;

    /// Returns the event that ends this one, if that is possible and it is not a
    /// [`LinkChangeEvent`]. `number` tells temporary events apart.
    fn end(&mut self, _number: usize) -> Option<Self> {
        None
    }

    fn on_paths(&mut self) -> EventPathEffect<'_>;
}

/// Lets [`LinkChangeEvent`] be the event type of experiment kinds whose events only change links.
impl PlanEvent for LinkChangeEvent {
    fn from_link(link: Self) -> Self {
        link
    }

    fn on_paths(&mut self) -> EventPathEffect<'_> {
        EventPathEffect::Link(self)
    }
}
