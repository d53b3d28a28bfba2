//! The interfaces of a node: usually one, or one per network of a container or host.
//!
//! All of the node's impairments are applied to each interface, which delays the packets that leave
//! through it.

use std::sync::Arc;

use super::error::NodeError;
use super::interface::ShapedInterface;
use super::interface::exemptions::Exemptions;
use crate::difference::Difference;
use crate::host_protocol::{HostSettings, ROUTED_INTERFACES};
use crate::intent::NodeIntent;
use crate::lab_link::LabLink;
use crate::protocol::{
    ALL_INTERFACES, ApplyOutcome, BackendCounters, NodeStatus, ReplayRequest, ReplayResumption,
    Response, RowDiff,
};
use crate::replay::ImpairmentSwitcher;
use longhaul_core::log::OrLog;
use longhaul_shaping::{BackendChoice, KernelCapabilities, Row};
use longhaul_tc::KernelTc;
use longhaul_tc::netlink::link::{self, Link};
use longhaul_tc::netlink::{Connection, NetlinkError};

/// The link kinds that container engines use to attach a container to a network.
const ENDPOINTS: [&str; 3] = ["veth", "macvlan", "ipvlan"];

/// Returns the links that `name` refers to: one interface, or [`ALL_INTERFACES`].
pub(crate) fn links(kernel: &mut Connection, name: &str) -> Result<Vec<Link>, NetlinkError> {
    if name != ALL_INTERFACES {
        return Ok(Vec::from_iter(link::find(kernel, name)?));
    }
    let mut links = link::list(kernel)?;
    links.retain(is_endpoint);
    Ok(links)
}

/// Returns `true` if a link attaches the container to a network.
///
/// Engines rename an interface before bringing it up, so only links that are up count. Bridge ports
/// lead to nested containers, and longhaul's own devices get their alias before they are up.
fn is_endpoint(link: &Link) -> bool {
    let kind = link.kind.as_deref().unwrap_or_default();
    let is_longhaul = link
        .alias
        .as_deref()
        .is_some_and(|alias| alias.starts_with("longhaul"));
    ENDPOINTS.contains(&kind) && link.up && link.controller.is_none() && !is_longhaul
}

/// The interfaces of a node, used by one thread at a time.
pub(super) struct NodeInterfaces {
    pub(super) name: String,
    abilities: Option<KernelCapabilities>,
    all: Vec<ShapedInterface>,
    pub(super) settings: HostSettings,
    /// The intent whose rules apply to the steps of the replay.
    replayed: NodeIntent,
    /// The step of the replay that is prepared, without the rules.
    next_step: Option<Row>,
}

impl NodeInterfaces {
    pub(super) fn new(name: String, abilities: Option<KernelCapabilities>) -> Self {
        Self {
            all: Vec::from_iter(
                (name != ALL_INTERFACES && name != ROUTED_INTERFACES)
                    .then(|| ShapedInterface::new(name.clone(), KernelTc::open, abilities.clone())),
            ),
            name,
            abilities,
            settings: HostSettings::default(),
            replayed: NodeIntent::default(),
            next_step: None,
        }
    }

    pub(super) fn set_link(&mut self, link: Option<LabLink>) {
        if let Some(first) = self.all.first_mut() {
            first.link = link;
        }
    }

    pub(super) fn link(&self) -> Option<&LabLink> {
        self.all.first()?.link.as_ref()
    }

    pub(super) fn abilities(&mut self) -> KernelCapabilities {
        match self.all.first_mut() {
            Some(first) => first.abilities(),
            None => self
                .abilities
                .get_or_insert_with(longhaul_tc::abilities::probe)
                .clone(),
        }
    }

    /// Looks up a container's interfaces again, unless delays are applied. In that case the agent's
    /// daemon replaces this process when the interfaces change.
    fn refresh(&mut self) -> Result<(), NodeError> {
        if self.name != ALL_INTERFACES || !self.all.iter().all(ShapedInterface::is_unused) {
            return Ok(());
        }
        self.all = links(&mut Connection::open()?, &self.name)?
            .into_iter()
            .map(|link| {
                ShapedInterface::new(
                    link.name,
                    KernelTc::open_one_of_several,
                    self.abilities.clone(),
                )
            })
            .collect();
        Ok(())
    }

    /// Brings the interfaces into line with the settings, before they get a new row. Nothing is
    /// changed if the row has link limits that the new interfaces cannot keep.
    fn adopt_settings(&mut self, has_link_limits: bool) -> Result<(), NodeError> {
        self.refresh()?;
        let routed = self.routed_links()?;
        if has_link_limits {
            self.check_link_limits(routed.as_ref().map_or(self.all.len(), Vec::len))?;
        }

        if let Some(links) = routed {
            self.use_links(links)?;
        }
        self.adopt_exemptions();
        Ok(())
    }

    /// Returns the links that the settings name, or `None` if the settings do not choose the links.
    fn routed_links(&self) -> Result<Option<Vec<Link>>, NodeError> {
        if self.name != ROUTED_INTERFACES {
            return Ok(None);
        }
        let mut links = link::list(&mut Connection::open()?)?;
        links.retain(|link| self.settings.interfaces.contains(&link.name));
        Ok(Some(links))
    }

    /// Clears the interfaces that are not among `links`, and adds the missing ones.
    fn use_links(&mut self, links: Vec<Link>) -> Result<(), NodeError> {
        self.all.retain(|interface| !interface.is_unused());
        for mut dropped in self
            .all
            .extract_if(.., |known| links.iter().all(|link| link.name != known.name))
        {
            dropped.clear()?;
        }

        let open = if links.len() == 1 {
            KernelTc::open
        } else {
            KernelTc::open_one_of_several
        };
        for link in links {
            if self.all.iter().all(|known| known.name != link.name) {
                let abilities = self
                    .abilities
                    .clone()
                    .map(|abilities| longhaul_tc::beside_others(&link.name, abilities));
                self.all
                    .push(ShapedInterface::new(link.name, open, abilities));
            }
        }
        Ok(())
    }

    /// Fails if the settings have gained an interface, which a running replay cannot include.
    pub(super) fn require_open_interfaces(&self) -> Result<(), NodeError> {
        let added = self.settings.interfaces.iter().find(|name| {
            self.name == ROUTED_INTERFACES && self.all.iter().all(|open| open.name != **name)
        });
        added.map_or(Ok(()), |name| Err(NodeError::NotReplayed(name.clone())))
    }

    fn adopt_exemptions(&mut self) {
        for interface in &mut self.all {
            interface.exemptions = Exemptions::new(&interface.name, &self.settings);
        }
    }

    pub(super) fn applied(&self) -> Option<(Arc<NodeIntent>, BackendChoice)> {
        self.all.first()?.applied()
    }

    /// Runs `work` on each interface until one fails, and combines the results with `join`.
    fn each<T>(
        &mut self,
        mut work: impl FnMut(&mut ShapedInterface) -> Result<T, NodeError>,
        join: fn(T, T) -> T,
    ) -> Result<T, NodeError> {
        let (first, others) = self.all.split_first_mut().ok_or(NodeError::NoNetwork)?;
        others
            .iter_mut()
            .try_fold(work(first)?, |sum, next| Ok(join(sum, work(next)?)))
    }

    /// Rejects uplink and downlink limits if there are several interfaces, as the limit would apply
    /// to each interface separately instead of being shared.
    fn check_link_limits(&self, interfaces: usize) -> Result<(), NodeError> {
        if self.name == ALL_INTERFACES {
            return Err(NodeError::SharedLink);
        }
        if interfaces > 1 {
            return Err(NodeError::SeveralInterfaces);
        }
        Ok(())
    }

    /// Checks that the present interfaces can keep the link limits of `row`.
    fn check(&self, row: &Row) -> Result<(), NodeError> {
        if has_link_limits(row) {
            self.check_link_limits(self.all.len())?;
        }
        Ok(())
    }

    pub(super) fn apply(
        &mut self,
        intent: NodeIntent,
        backend: BackendChoice,
    ) -> Result<ApplyOutcome, NodeError> {
        self.adopt_settings(has_link_limits(intent.row()))?;
        let intent = Arc::new(intent);
        self.each(|interface| interface.apply(&intent, backend), merge_applied)
    }

    /// Replaces the rules of a running replay with those of `intent`.
    pub(super) fn set_overlay(&mut self, intent: NodeIntent) -> Result<ApplyOutcome, NodeError> {
        self.check(intent.row())?;
        self.adopt_exemptions();
        let applied = self.each(|interface| interface.overlay(&intent), merge_applied);
        if applied.is_ok() {
            self.replayed = intent;
        }
        if let Some(step) = self.next_step.take() {
            // A step that cannot be prepared is recorded as failed when it is due.
            self.prepare(&step).or_log("cannot prepare a step");
        }
        applied
    }

    /// Stops impairing new packets, and waits for those in flight. Returns the number of kernel
    /// writes.
    pub(super) fn drain(&mut self) -> usize {
        let drains: Vec<_> = self
            .all
            .iter_mut()
            .map(ShapedInterface::start_drain)
            .collect();
        let mut operations = 0;
        for (interface, drain) in self.all.iter_mut().zip(drains) {
            if let Some(drain) = drain {
                interface.finish_drain(&drain);
                operations += drain.operations;
            }
        }
        operations
    }

    /// Clears all interfaces. With `may_be_gone`, a deleted interface is not an error.
    pub(super) fn clear(&mut self, may_be_gone: bool) -> Result<usize, NodeError> {
        self.refresh()?;
        // Try all interfaces, even if one fails.
        let cleared: Vec<_> = self
            .all
            .iter_mut()
            .map(|interface| match interface.clear() {
                Err(_) if may_be_gone && interface.sweep_without_interface() => Ok(0),
                cleared => cleared,
            })
            .collect();
        cleared.into_iter().sum()
    }

    pub(super) fn status(&mut self) -> Result<NodeStatus, NodeError> {
        self.refresh()?;
        if self.name == ROUTED_INTERFACES && self.all.iter().all(ShapedInterface::is_unused) {
            return Ok(NodeStatus::default());
        }
        self.each(ShapedInterface::status, merge_statuses)
    }

    pub(super) fn compare(
        &mut self,
        row: &Row,
        backend: BackendChoice,
    ) -> Result<RowDiff, NodeError> {
        if self.all.iter().all(ShapedInterface::is_unused) {
            self.adopt_settings(false)?;
        }
        self.check(row)?;
        self.each(
            |interface| interface.compare(row, backend),
            |mut sum, next| {
                sum.operations.extend(next.operations);
                sum.differences.extend(next.differences);
                sum
            },
        )
    }

    /// Checks a timeline and prepares for its first step.
    pub(super) fn accept(&mut self, order: &ReplayRequest) -> Result<Response, NodeError> {
        let mut steps = order.steps.iter();
        self.adopt_settings(steps.any(|step| has_link_limits(step.change.row())))?;
        self.replayed.clone_from(&order.intent);
        self.next_step = None;
        let (backend, reason, operations) = self.each(
            |interface| interface.accept(order),
            |mut sum, next| {
                sum.2
                    .iter_mut()
                    .zip(next.2)
                    .for_each(|(sum, next)| *sum += next);
                sum
            },
        )?;
        Ok(Response::Replaying {
            backend,
            reason,
            operations,
        })
    }

    pub(super) fn take_up(&mut self, taken: &ReplayResumption) -> Result<(), NodeError> {
        self.adopt_settings(false)?;
        self.replayed.clone_from(&taken.order.intent);
        self.each(|interface| interface.take_up(taken), |(), ()| ())
    }

    pub(super) fn end_replay(&mut self) {
        self.all.iter_mut().for_each(ShapedInterface::end_replay);
    }
}

impl ImpairmentSwitcher for NodeInterfaces {
    fn prepare(&mut self, row: &Row) -> Result<usize, String> {
        self.next_step = Some(row.clone());
        let intent = Arc::new(self.replayed.at_step(row.clone()));
        self.each(
            |interface| interface.prepare(&intent),
            usize::saturating_add,
        )
        .map_err(|error| error.to_string())
    }

    fn switch(&mut self) -> Result<u64, String> {
        self.next_step = None;
        self.each(ShapedInterface::switch, u64::max)
            .map_err(|error| error.to_string())
    }
}

/// Returns `true` if a row limits the node's uplink or downlink.
fn has_link_limits(row: &Row) -> bool {
    let mut paths = row.paths.iter();
    row.downlink.is_some() || paths.any(|path| path.impairment.uplink.is_some())
}

fn merge_applied(
    ApplyOutcome { operations, .. }: ApplyOutcome,
    second: ApplyOutcome,
) -> ApplyOutcome {
    ApplyOutcome {
        operations: operations + second.operations,
        ..second
    }
}

/// Merges the statuses of two interfaces of a node.
fn merge_statuses(mut first: NodeStatus, second: NodeStatus) -> NodeStatus {
    if (first.backend, &first.intent) != (second.backend, &second.intent) {
        first.differences.push(Difference::UnequalInterfaces);
    }
    first.differences.extend(second.differences);
    first.lateness = first.lateness + second.lateness;
    if let Some((a, b)) = first.traffic.zip(second.traffic) {
        first.traffic = Some(BackendCounters {
            packets: a.packets + b.packets,
            impaired: a.impaired + b.impaired,
            impaired_incoming: a.impaired_incoming + b.impaired_incoming,
            held: a.held + b.held,
            dropped: a.dropped + b.dropped,
            queue_drops: a.queue_drops + b.queue_drops,
            early_drops: a.early_drops + b.early_drops,
            ecn_marks: a.ecn_marks + b.ecn_marks,
            late: a.late + b.late,
            held_wait_ns: a.held_wait_ns.max(b.held_wait_ns),
            cut_wait_ns: a.cut_wait_ns.max(b.cut_wait_ns),
            ..a
        });
    }
    first
}
