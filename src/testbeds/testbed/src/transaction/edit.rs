//! [`RuleEdit`]: the input of a transaction.

use std::time::Duration;

use crate::port::TestbedIdentity;
use longhaul_core::topology::Node;
use longhaul_network::intended::{NameScope, Regions, RuleChange, Rules};
use longhaul_shaping::{BackendChoice, Row};

/// A change of the rules or of the base beneath them, with everything that its names refer to.
pub struct RuleEdit<'a> {
    pub identity: &'a TestbedIdentity,
    pub scope: NameScope,
    /// The change of the rules, and further groups of nodes that it may name.
    pub change: Option<(&'a RuleChange, &'a Regions)>,
    pub base: BaseChange<'a>,
    /// True if a record outside the store says that all nodes should have a network.
    pub expects_network: bool,
    /// Adapts the computed rows to the testbed. It cannot open a partition.
    pub finalizer: Option<RowFinalizer<'a>>,
}

type RowFinalizer<'a> = &'a (dyn Fn(&[Node], &mut [Row]) + Sync);

/// The change of the rows beneath the rules.
#[derive(Debug, Clone, Copy)]
pub enum BaseChange<'a> {
    Keep,
    /// Gives these rows to all nodes or to none.
    Replace(&'a [Row]),
    /// Gives a matrix to every node that takes it, and restores the rules of those that lost them.
    Refresh(&'a MatrixRefresh),
}

/// A matrix that has been matched to the nodes.
#[derive(Debug)]
pub struct MatrixRefresh {
    pub rows: Vec<Row>,
    pub backends: Vec<BackendChoice>,
    /// The regions and profiles that the file defines.
    pub definitions: Rules,
    /// The time for which the matrix lasts. Only a lab can do without.
    pub stay: Option<Duration>,
}

impl<'a> RuleEdit<'a> {
    pub fn for_rules(
        identity: &'a TestbedIdentity,
        scope: NameScope,
        change: &'a RuleChange,
        regions: &'a Regions,
    ) -> Self {
        Self {
            change: Some((change, regions)),
            ..Self::for_base(identity, scope, BaseChange::Keep)
        }
    }

    pub fn for_base(identity: &'a TestbedIdentity, scope: NameScope, base: BaseChange<'a>) -> Self {
        Self {
            identity,
            scope,
            change: None,
            base,
            expects_network: false,
            finalizer: None,
        }
    }

    /// Returns `true` if there is a change of the rules, and `condition` holds for it.
    pub(super) fn change_is(&self, condition: impl FnOnce(&RuleChange) -> bool) -> bool {
        self.change.is_some_and(|(change, _)| condition(change))
    }

    pub(super) fn is_heal(&self) -> bool {
        self.change_is(|change| match change {
            RuleChange::Selected(_, inner) => matches!(**inner, RuleChange::Heal(_)),
            other => matches!(other, RuleChange::Heal(_)),
        })
    }

    pub(super) const fn refresh(&self) -> Option<&'a MatrixRefresh> {
        match self.base {
            BaseChange::Refresh(matrix) => Some(matrix),
            BaseChange::Keep | BaseChange::Replace(_) => None,
        }
    }

    /// Returns `true` if the edit must reach all running nodes or none. A removal or a refresh
    /// helps even if it is partial.
    pub(super) fn is_atomic(&self) -> bool {
        self.refresh().is_none() && !self.change_is(RuleChange::only_removes)
    }
}
