//! [`ChangedPaths`]: compact storage for the paths that a step changes.
//!
//! A trace can have hundreds of thousands of steps, most with a single path.

use std::slice::Iter;
use std::sync::Arc;

use longhaul_core::topology::NodeIndex;
use longhaul_shaping::Impairment;

type NodePair = (NodeIndex, NodeIndex);

/// Paths with their new impairments, sorted by path. Clones share their memory.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChangedPaths(Arc<[(NodePair, Impairment)]>);

impl ChangedPaths {
    pub fn iter(&self) -> Iter<'_, (NodePair, Impairment)> {
        self.0.iter()
    }

    pub fn values(&self) -> impl Iterator<Item = &Impairment> {
        self.0.iter().map(|(_, impairment)| impairment)
    }

    pub fn get(&self, path: NodePair) -> Option<&Impairment> {
        let index = self.0.binary_search_by_key(&path, |(path, _)| *path).ok()?;
        Some(&self.0[index].1)
    }

    /// Returns the paths whose sender is `from`.
    pub fn from_node(&self, from: NodeIndex) -> &[(NodePair, Impairment)] {
        let first = self.0.partition_point(|((node, _), _)| *node < from);
        let end = self.0.partition_point(|((node, _), _)| *node <= from);
        &self.0[first..end]
    }
}

impl FromIterator<(NodePair, Impairment)> for ChangedPaths {
    /// Collects paths, each of which must occur at most once.
    fn from_iter<I: IntoIterator<Item = (NodePair, Impairment)>>(paths: I) -> Self {
        let mut paths: Vec<_> = paths.into_iter().collect();
        paths.sort_unstable_by_key(|(path, _)| *path);
        Self(paths.into())
    }
}

impl<'a> IntoIterator for &'a ChangedPaths {
    type Item = &'a (NodePair, Impairment);
    type IntoIter = Iter<'a, (NodePair, Impairment)>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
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
        let paths: ChangedPaths = [((2, 0), 5), ((0, 1), 1), ((1, 2), 4), ((1, 0), 3)]
            .into_iter()
            .map(|(path, ms)| (path, delay(ms)))
            .collect();
        assert_eq!(paths.get((1, 2)), Some(&delay(4)));
        assert_eq!(paths.get((0, 2)), None);
        assert_eq!(paths.from_node(1), [((1, 0), delay(3)), ((1, 2), delay(4))]);
        assert!(paths.from_node(3).is_empty());
        assert_eq!(paths.values().count(), 4);
    }
}
