//! Starts and ends partitions and rejections.

use super::journal::Operation;
use super::node_selection::PathSelection;
use super::{
    Expiry, NameScope, NodePair, Partition, PortFilter, Rejection, ResolvedPartition, RuleChange,
    RuleError, Rules,
};
use crate::intended::{ImpairmentFileErrorKind, Regions};

impl Rules {
    /// Returns the partitions, without the rejections.
    pub(super) fn lossy_cuts(&self) -> impl Iterator<Item = &ResolvedPartition> {
        self.cuts.iter().filter(|cut| cut.loses_packets())
    }

    pub(super) fn partition(
        &mut self,
        partition: &Partition,
        ports: &PortFilter,
        until: Option<Expiry>,
        scope: &NameScope,
        regions: &Regions,
    ) -> Result<Vec<NodePair>, RuleError> {
        let cut = ResolvedPartition {
            until,
            ..self.resolve_partition(partition, ports, scope, regions)?
        };
        let may_cut_later = cut.paths.from != cut.paths.to && scope.may_gain(&cut.paths);
        let selected = paths_cut_by(std::slice::from_ref(&cut), scope);
        if selected.is_empty() && !may_cut_later {
            return Err(RuleError::CutsNothing(cut.stated));
        }

        self.add_cut(cut);
        Ok(selected)
    }

    pub(super) fn reject(
        &mut self,
        rejection: &Rejection,
        until: Option<Expiry>,
        scope: &NameScope,
        regions: &Regions,
    ) -> Result<Vec<NodePair>, RuleError> {
        let cut = self.resolve_rejection(rejection, until, scope, regions)?;
        let selected = paths_cut_by(std::slice::from_ref(&cut), scope);
        if selected.is_empty() && !scope.may_gain(&cut.paths) {
            return Err(RuleError::RejectsNothing(cut.paths.from.to_string()));
        }

        self.add_cut(cut);
        Ok(selected)
    }

    pub(super) fn heal(
        &mut self,
        partition: Option<&Partition>,
        scope: &NameScope,
        regions: &Regions,
    ) -> Result<Vec<NodePair>, RuleError> {
        let earlier = self.clone();
        let Some(partition) = partition else {
            self.perform(Operation::Heal(None));
            return Ok(self.healed_paths(&earlier, scope));
        };

        let rejections = self.rejections_between(partition);
        if let Some(stated) = self.as_stated(partition, scope, regions) {
            self.perform(Operation::Heal(Some(stated)));
        } else if rejections.is_empty() {
            let known = self.partitions().cloned().collect();
            return Err(RuleError::NoSuchPartition(partition.clone(), known));
        } else {
            for rejection in rejections {
                self.perform(Operation::Undo(rejection));
            }
        }
        Ok(self.healed_paths(&earlier, scope))
    }

    /// Ends the partitions and rejections, between these sides if any, that affect only the
    /// services that `ports` selects.
    pub(super) fn heal_services(
        &mut self,
        sides: Option<&Partition>,
        ports: &PortFilter,
        scope: &NameScope,
        regions: &Regions,
    ) -> Result<Vec<NodePair>, RuleError> {
        let mut ended = self.cuts.clone();
        if let Some(sides) = sides {
            let stated = self.as_stated(sides, scope, regions);
            ended.retain(|cut| stated.as_ref().is_some_and(|own| cut.is_partition(own)));
            ended.extend(self.rejections_between(sides));
        }
        ended.retain(|cut| cut.services().iter().all(|own| ports.selects(*own)));
        if ended.is_empty() && !self.cuts.is_empty() {
            let labels = self.cuts.iter().map(ResolvedPartition::label);
            return Err(RuleError::NotLimitedToServers(labels.collect()));
        }

        let earlier = self.clone();
        for cut in ended {
            self.perform(Operation::Undo(cut));
        }
        Ok(self.healed_paths(&earlier, scope))
    }

    pub(super) fn undo(
        &mut self,
        change: &RuleChange,
        scope: &NameScope,
        regions: &Regions,
    ) -> Result<Vec<NodePair>, RuleError> {
        let (ports, change) = match change {
            RuleChange::Selected(ports, inner) => (ports.clone(), &**inner),
            other => (PortFilter::default(), other),
        };
        let undone = match change {
            RuleChange::Partition(partition) => {
                self.resolve_partition(partition, &ports, scope, regions)?
            }
            RuleChange::Reject(rejection) => {
                self.resolve_rejection(rejection, None, scope, regions)?
            }
            _ => return Err(RuleError::NotUndoable),
        };

        let earlier = self.clone();
        self.perform(Operation::Undo(undone));
        Ok(self.healed_paths(&earlier, scope))
    }

    fn resolve_partition(
        &self,
        partition: &Partition,
        ports: &PortFilter,
        scope: &NameScope,
        regions: &Regions,
    ) -> Result<ResolvedPartition, RuleError> {
        Ok(ResolvedPartition {
            stated: partition.clone(),
            paths: self.sides(partition, scope, regions)?,
            ports: ports.clone(),
            until: None,
            rejection: None,
        })
    }

    /// Adds a partition or rejection in place of an equal one, whichever of them ends first.
    fn add_cut(&mut self, cut: ResolvedPartition) {
        if cut.until.is_some() {
            self.perform(Operation::Lift(cut.clone()));
        }
        self.perform(Operation::Cut(cut));
    }

    pub(super) fn sides(
        &self,
        partition: &Partition,
        scope: &NameScope,
        regions: &Regions,
    ) -> Result<PathSelection, ImpairmentFileErrorKind> {
        Ok(PathSelection {
            both_ways: !partition.one_way,
            ..self.both_ways(&partition.a, partition.b.as_deref(), scope, regions)?
        })
    }

    /// Finds `partition`, whose sides may be spelled differently.
    fn as_stated(
        &self,
        partition: &Partition,
        scope: &NameScope,
        regions: &Regions,
    ) -> Option<Partition> {
        if let Some(known) = self.partitions().find(|known| known.is_same(partition)) {
            return Some(known.clone());
        }

        let sides = self.sides(partition, scope, regions).ok()?;
        let known = self.lossy_cuts().find(|cut| {
            cut.paths.both_ways == sides.both_ways
                && cut.paths.covers(&sides)
                && sides.covers(&cut.paths)
        })?;
        Some(known.stated.clone())
    }
}

/// Returns the paths of partitions, and those from the servers of rejections to their clients.
pub(super) fn paths_cut_by(cuts: &[ResolvedPartition], scope: &NameScope) -> Vec<NodePair> {
    scope
        .paths()
        .filter(|path| {
            cuts.iter().any(|cut| match cut.rejection {
                None => cut.paths.separates(scope, *path),
                Some(_) => cut.paths.contains(scope, *path),
            })
        })
        .collect()
}
