//! [`ChangedPaths`]: compact storage for the paths that a step changes.
//!
//! A trace can have hundreds of thousands of steps, most with a single path.

use std::sync::Arc;

use longhaul_core::topology::NodeIndex;
use longhaul_shaping::{Impairment, ImpairmentPool, PackedImpairment};

type NodePair = (NodeIndex, NodeIndex);

/// Paths with their new impairments, sorted by path. Clones share their memory.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChangedPaths(Arc<[(NodePair, PackedImpairment)]>);

impl ChangedPaths {
    /// Collects paths, each of which must occur at most once.
    pub(super) fn new(
        paths: impl IntoIterator<Item = (NodePair, Impairment)>,
        pool: &mut ImpairmentPool,
    ) -> Self {
        let mut paths: Vec<_> = paths
            .into_iter()
            .map(|(path, impairment)| (path, pool.pack(impairment)))
            .collect();
        paths.sort_unstable_by_key(|(path, _)| *path);
        Self(paths.into())
    }

    pub fn iter(&self) -> impl Iterator<Item = (NodePair, Impairment)> {
        self.0.iter().map(unpack)
    }

    pub fn values(&self) -> impl Iterator<Item = Impairment> {
        self.0.iter().map(|(_, impairment)| impairment.unpack())
    }

    pub fn get(&self, path: NodePair) -> Option<Impairment> {
        let index = self.0.binary_search_by_key(&path, |(path, _)| *path).ok()?;
        Some(self.0[index].1.unpack())
    }

    /// Returns the paths whose sender is `from`.
    pub fn from_node(&self, from: NodeIndex) -> impl Iterator<Item = (NodePair, Impairment)> {
        let first = self.0.partition_point(|((node, _), _)| *node < from);
        let end = self.0.partition_point(|((node, _), _)| *node <= from);
        self.0[first..end].iter().map(unpack)
    }
}

fn unpack((path, impairment): &(NodePair, PackedImpairment)) -> (NodePair, Impairment) {
    (*path, impairment.unpack())
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_core::units::Delay;

    fn delay(ms: u64) -> Impairment {
        Impairment::delay(Delay::from_millis(ms))
    }

    #[test]
    fn looks_up_by_path_and_sender() {
        let paths = [((2, 0), 5), ((0, 1), 1), ((1, 2), 4), ((1, 0), 3)]
            .map(|(path, ms)| (path, delay(ms)));
        let paths = ChangedPaths::new(paths, &mut ImpairmentPool::default());
        assert_eq!(paths.get((1, 2)), Some(delay(4)));
        assert_eq!(paths.get((0, 2)), None);
        assert!(
            paths
                .from_node(1)
                .eq([((1, 0), delay(3)), ((1, 2), delay(4))])
        );
        assert_eq!(paths.from_node(3).count(), 0);
        assert_eq!(paths.values().count(), 4);
    }
}
