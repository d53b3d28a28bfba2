//! [`GraphHierarchy`]: a hierarchy of coarsened graphs, annealed from the coarsest to the original.

use super::compact_service_graph::Graph;
use super::cost_table::CostTable;
use super::node_data::NodeData;
use crate::placement::search::anneal::CoolingSchedule;
use crate::placement::search::delay_table::FastRng;
use crate::placement::search::multilevel_annealing::SearchContext;

/// A coarser graph, and the merged service that each original service belongs to.
#[derive(Debug)]
pub(super) struct CoarsenedGraph {
    pub(super) graph: Graph,
    part_of: Vec<u32>,
}

impl CoarsenedGraph {
    pub(super) fn new(graph: &Graph, part_of: Vec<u32>, parts: usize) -> Self {
        Self {
            graph: graph.contract(&part_of, parts),
            part_of,
        }
    }

    /// Converts a placement of the finer graph to the coarser one. Merged services must share a
    /// node.
    pub(super) fn up(&self, at: &[u32]) -> Vec<u32> {
        let mut nodes = vec![0; self.graph.services];
        self.part_of
            .iter()
            .zip(at)
            .for_each(|(part, node)| nodes[*part as usize] = *node);
        nodes
    }

    /// Converts a placement of the coarser graph to the finer one.
    pub(super) fn down(&self, at: &[u32]) -> Vec<u32> {
        self.part_of.iter().map(|part| at[*part as usize]).collect()
    }
}

/// A graph and its successively coarser levels.
#[derive(Debug)]
pub(super) struct GraphHierarchy<'a> {
    graph: &'a Graph,
    nodes: &'a NodeData,
    above: Vec<CoarsenedGraph>,
}

impl<'a> GraphHierarchy<'a> {
    /// Repeatedly merges co-located services into groups of up to `percent` of a node's capacity,
    /// as long as that shrinks the graph. Returns the levels and the placement on the coarsest one.
    pub(super) fn together(
        graph: &'a Graph,
        nodes: &'a NodeData,
        (percent, mut at): (f64, Vec<u32>),
        rng: &mut FastRng,
    ) -> (Self, Vec<u32>) {
        let mut levels = Self {
            graph,
            nodes,
            above: Vec::new(),
        };
        let max_demand = nodes.share(percent);
        while let Some((part_of, parts)) = levels.top().match_pairs(&at, &max_demand, rng) {
            let level = CoarsenedGraph::new(levels.top(), part_of, parts);
            at = level.up(&at);
            levels.above.push(level);
        }
        (levels, at)
    }

    fn top(&self) -> &Graph {
        self.above.last().map_or(self.graph, |level| &level.graph)
    }

    /// Anneals from the coarsest level down with the same temperatures, and returns the result on
    /// the original graph. Every other level is skipped to save setup time.
    pub(super) fn anneal(
        &self,
        mut at: Vec<u32>,
        schedule: CoolingSchedule,
        context: &mut SearchContext<'_>,
        rng: &mut FastRng,
    ) -> CostTable<'a> {
        let annealed = (self.above.len() / 2 + 1) as u64;
        let schedule = CoolingSchedule {
            trials: (schedule.trials / annealed).max(1),
            ..schedule
        };
        let left_out = rng.below(2);
        for (below, level) in self.above.iter().enumerate().rev() {
            if below % 2 != left_out {
                let mut costs = CostTable::new(&level.graph, self.nodes, at);
                context.trials += costs.anneal(schedule, rng, context.time_up).0;
                at = costs.at;
            }
            at = level.down(&at);
        }
        let mut costs = CostTable::new(self.graph, self.nodes, at);
        context.trials += costs.anneal(schedule, rng, context.time_up).0;
        costs
    }
}
