//! [`LocalSearch`]: local search with moves of one or two services.
//!
//! It revisits only services affected by a change, and its moves can be undone.

use std::collections::VecDeque;

use crate::placement::problem::{Problem, ServiceIndex};
use crate::placement::{Evaluator, Placement, Rank, TimeUp};
use longhaul_core::topology::NodeIndex;

/// Number of services on a full node that are tried as swap partners.
const PARTNERS: usize = 16;

/// The state of a local search.
///
/// `members` mirrors the placement in `evaluator`, and `queued` marks exactly the services in
/// `queue`. A move queues only the service and its peers, so an empty queue does not prove a local
/// optimum: an unrelated service might now fit on the node that was left.
#[derive(Debug)]
pub(super) struct LocalSearch<'a> {
    evaluator: Evaluator<'a>,
    /// The services on each node.
    members: Vec<Vec<ServiceIndex>>,
    /// Queue of services whose placement may have become improvable, without duplicates.
    queue: VecDeque<ServiceIndex>,
    queued: Vec<bool>,
    /// Moves since the last `keep`: service and former node.
    undo_log: Vec<(ServiceIndex, NodeIndex)>,
    /// A reusable buffer for a service's traffic cost on each node, as is `other_row`.
    row: Vec<f64>,
    other_row: Vec<f64>,
    /// Number of moves since the traffic cost was last recomputed.
    changes: u64,
}

impl<'a> LocalSearch<'a> {
    pub(super) fn new(evaluator: Evaluator<'a>) -> Self {
        let problem = evaluator.problem();
        let mut members = vec![Vec::new(); problem.hosts().len()];
        evaluator
            .placement()
            .iter()
            .for_each(|(service, node)| members[node].push(service));
        let queued = vec![false; problem.services().len()];
        let queue = VecDeque::new();
        let undo_log = Vec::new();
        let row = Vec::new();
        let other_row = Vec::new();
        Self {
            evaluator,
            members,
            queue,
            queued,
            undo_log,
            row,
            other_row,
            changes: 0,
        }
    }

    pub(super) fn problem(&self) -> &'a Problem {
        self.evaluator.problem()
    }

    pub(super) fn evaluator(&self) -> &Evaluator<'a> {
        &self.evaluator
    }

    pub(super) fn into_placement(self) -> Placement {
        self.evaluator.into_placement()
    }

    pub(super) fn members(&self, node: NodeIndex) -> &[ServiceIndex] {
        &self.members[node]
    }

    /// Commits all moves so far, so that `undo` no longer reverts them.
    pub(super) fn keep(&mut self) {
        self.undo_log.clear();
        if self.changes > 4096 {
            self.changes = 0;
            self.evaluator.refresh();
        }
    }

    /// Reverts the moves since the last `keep`.
    pub(super) fn undo(&mut self) {
        while let Some((service, from)) = self.undo_log.pop() {
            self.transfer(service, from);
        }
        while let Some(service) = self.queue.pop_front() {
            self.queued[service] = false;
        }
    }

    /// Queues all services for improvement.
    pub(super) fn wake_all(&mut self) {
        (0..self.queued.len()).for_each(|service| self.enqueue(service));
    }

    fn enqueue(&mut self, service: ServiceIndex) {
        if !std::mem::replace(&mut self.queued[service], true) {
            self.queue.push_back(service);
        }
    }

    /// Moves a service, and queues it and the services it communicates with for re-examination.
    pub(super) fn apply(&mut self, service: ServiceIndex, to: NodeIndex) {
        let from = self.evaluator.node(service);
        if from == to {
            return;
        }
        self.undo_log.push((service, from));
        self.transfer(service, to);
        self.enqueue(service);
        for link in self.problem().links(service) {
            self.enqueue(link.peer);
        }
    }

    fn transfer(&mut self, service: ServiceIndex, to: NodeIndex) {
        let from = self.evaluator.node(service);
        self.changes += 1;
        self.evaluator.apply(service, to);
        if let Some(index) = self.members[from]
            .iter()
            .position(|member| *member == service)
        {
            self.members[from].swap_remove(index);
        }
        self.members[to].push(service);
    }

    /// Improves until no move helps. After the deadline, continues only while the placement is
    /// infeasible.
    pub(super) fn run(&mut self, time_up: TimeUp<'_>) {
        let mut visited = 0u32;
        let mut is_late = false;
        while let Some(service) = self.queue.pop_front() {
            self.queued[service] = false;
            visited += 1;
            is_late = is_late || visited.is_multiple_of(64) && time_up();
            if is_late && self.evaluator.rank().is_allowed() {
                continue;
            }
            // A service that moves is queued again, so the result can be ignored.
            let _ = self.shift(service) || self.join(service) || self.swap(service);
        }
    }

    /// Moves a service to its best node. Returns `true` if it moved.
    fn shift(&mut self, service: ServiceIndex) -> bool {
        let mut row = std::mem::take(&mut self.row);
        self.evaluator.traffic_row(service, None, &mut row);
        let now = self.evaluator.rank();
        let (best, to) = self.best_move(service, &row, now);
        self.row = row;
        let better = best.beats(now);
        if better {
            self.apply(service, to);
        }
        better
    }

    /// Returns the best placement rank (violations, then cost) achievable by moving only `service`,
    /// and the target node.
    fn best_move(&self, service: ServiceIndex, row: &[f64], now: Rank) -> (Rank, NodeIndex) {
        let home = self.evaluator.node(service);
        let problem = self.problem();
        let mut best = (now, home);
        // With no overload to fix and no move price to recover, only lower traffic cost can help.
        let only_traffic_matters = self.evaluator.valuation().excess <= 0.0
            && now.is_allowed()
            && problem.services()[service]
                .current
                .is_none_or(|current| current == home);
        for (to, cost) in row.iter().enumerate() {
            let delta = cost - row[home];
            if to == home || (only_traffic_matters && delta >= 0.0) || !problem.allows(service, to)
            {
                continue;
            }
            let rank = self.evaluator.rank_with(service, to, delta);
            if rank.beats(best.0) {
                best = (rank, to);
            }
        }
        best
    }

    /// Tries to move a service and one of its peers together to the best node for both. Returns
    /// `true` if they moved.
    fn join(&mut self, service: ServiceIndex) -> bool {
        let problem = self.problem();
        let home = self.evaluator.node(service);
        let now = self.evaluator.rank();
        for link in problem.links(service) {
            let peer_node = self.evaluator.node(link.peer);
            if peer_node == home || link.there + link.back <= 0.0 {
                continue;
            }
            if problem.pinned(service) == Some(home) && problem.pinned(link.peer) == Some(peer_node)
            {
                continue;
            }
            let mut row = std::mem::take(&mut self.row);
            let mut other = std::mem::take(&mut self.other_row);
            self.evaluator
                .traffic_row(service, Some(link.peer), &mut row);
            self.evaluator
                .traffic_row(link.peer, Some(service), &mut other);
            let apart = row[home] + other[peer_node] + problem.link_cost(link, home, peer_node);
            let candidates = (0..row.len()).filter(|node| row[*node] + other[*node] < apart);
            let found =
                candidates.min_by(|a, b| (row[*a] + other[*a]).total_cmp(&(row[*b] + other[*b])));
            (self.row, self.other_row) = (row, other);
            if let Some(node) = found
                .filter(|&node| problem.allows(service, node) && problem.allows(link.peer, node))
                && self
                    .evaluator
                    .rank_after_both((service, node), (link.peer, node))
                    .beats(now)
            {
                self.apply(service, node);
                self.apply(link.peer, node);
                return true;
            }
        }
        false
    }

    /// Tries to swap a service with one on a full node where it would cost less. Returns `true` if
    /// they were swapped.
    fn swap(&mut self, service: ServiceIndex) -> bool {
        let problem = self.problem();
        let home = self.evaluator.node(service);
        let now = self.evaluator.rank();
        let mut row = std::mem::take(&mut self.row);
        self.evaluator.traffic_row(service, None, &mut row);
        let mut best = (now, None);
        for to in 0..row.len() {
            if row[to] >= row[home]
                || !problem.allows(service, to)
                || self.evaluator.fits(service, to)
            {
                continue;
            }
            for index in 0..self.members[to].len().min(PARTNERS) {
                let partner = self.members[to][index];
                if problem.allows(partner, home) {
                    let rank = self
                        .evaluator
                        .rank_after_both((service, to), (partner, home));
                    if rank.beats(best.0) {
                        best = (rank, Some((to, partner)));
                    }
                }
            }
        }
        self.row = row;
        let Some((to, partner)) = best.1 else {
            return false;
        };
        self.apply(service, to);
        self.apply(partner, home);
        true
    }

    /// Returns the cheapest other node that a service fits on, with the added cost. Used to free
    /// capacity.
    pub(super) fn cheapest_other_node(
        &mut self,
        service: ServiceIndex,
    ) -> Option<(f64, NodeIndex)> {
        let mut row = std::mem::take(&mut self.row);
        self.evaluator.traffic_row(service, None, &mut row);
        let home = self.evaluator.node(service);
        let nearest = (0..row.len())
            .filter(|&node| {
                node != home
                    && self.problem().allows(service, node)
                    && self.evaluator.fits(service, node)
            })
            .min_by(|a, b| row[*a].total_cmp(&row[*b]));
        let found = nearest.map(|node| (row[node] - row[home], node));
        self.row = row;
        found
    }
}
