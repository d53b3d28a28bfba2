//! The `--map` option. Performs no I/O.

use std::str::FromStr;

use crate::kubectl::TestbedNode;
use longhaul_core::topology::NodeName;
use longhaul_testbed::port::mismatch;
use longhaul_testbed::{ErrorKind, TestbedError};

/// Mapping from the nodes of a matrix to the nodes of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeMap {
    /// Pairs matrix nodes with cluster nodes in the order of their names.
    Sorted,
    /// Explicit pairs of matrix node and cluster node.
    Pairs(Vec<(NodeName, NodeName)>),
}

impl FromStr for NodeMap {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "sorted" {
            return Ok(Self::Sorted);
        }
        let mut pairs = Vec::new();
        for pair in text.split(',') {
            let (own, node) = pair
                .split_once('=')
                .ok_or("expected `sorted`, or pairs such as n1=worker-a,n2=worker-b")?;
            let [own, node] = [own, node].map(|name| {
                name.trim()
                    .parse::<NodeName>()
                    .map_err(|error| error.to_string())
            });
            pairs.push((own?, node?));
        }
        for (index, (own, node)) in pairs.iter().enumerate() {
            if let Some((other, _)) = pairs[..index]
                .iter()
                .find(|(known, used)| known == own || used == node)
            {
                return Err(format!(
                    "`{own}={node}` repeats a node from the pair `{other}=…`; map each node once"
                ));
            }
        }
        Ok(Self::Pairs(pairs))
    }
}

/// Returns the `nodes` that `map` selects, in its order. Fails if they get delays, but are too few.
pub(super) fn in_map_order(
    mut nodes: Vec<TestbedNode>,
    map: Option<&NodeMap>,
    get_delays: bool,
) -> Result<Vec<TestbedNode>, TestbedError> {
    if let Some(NodeMap::Pairs(pairs)) = map {
        let selected = pairs.iter().map(|(_, wanted)| {
            let node = nodes.iter().find(|node| node.name == wanted.as_str());
            node.cloned()
                .ok_or_else(|| mismatch(format!("--map: the testbed has no node `{wanted}`")))
        });
        nodes = selected.collect::<Result<_, _>>()?;
    }
    if let [only] = nodes.as_slice()
        && get_delays
    {
        let message = format!(
            "delays need at least two nodes, but only `{}` is selected; select more",
            only.name
        );
        return Err(TestbedError::new(ErrorKind::NoNodes, message));
    }
    Ok(nodes)
}

/// Returns the names that `nodes`, which are in the order of `map`, have in a file.
pub(super) fn aliases(
    nodes: &[TestbedNode],
    map: Option<&NodeMap>,
) -> Result<Vec<NodeName>, TestbedError> {
    if let Some(NodeMap::Pairs(pairs)) = map {
        return Ok(pairs.iter().map(|(own, _)| own.clone()).collect());
    }
    let alias = |node: &TestbedNode| node.row.clone().map_or_else(|| node.name.parse(), Ok);
    nodes.iter().map(|it| alias(it).map_err(mismatch)).collect()
}

/// Returns the label selector of the nodes that should all have an object, unless `map` names them.
pub(super) fn object_selector<'a>(
    map: Option<&NodeMap>,
    selector: Option<&'a str>,
) -> Option<&'a str> {
    (!matches!(map, Some(NodeMap::Pairs(_)))).then(|| selector.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn rejects_repeated_nodes() {
        assert_eq!("sorted".parse(), Ok(NodeMap::Sorted));
        let Ok(NodeMap::Pairs(pairs)) = "n1=worker-a, n2=worker-b".parse() else {
            panic!()
        };
        assert_eq!(
            pairs[1],
            ("n2".parse().unwrap(), "worker-b".parse().unwrap())
        );
        for (text, expected) in [
            ("n1", "expected `sorted`"),
            ("n1=a,n2=a", "`n2=a` repeats a node from"),
            ("n1=a,n1=b", "`n1=b` repeats a node from"),
        ] {
            assert!(
                text.parse::<NodeMap>().unwrap_err().starts_with(expected),
                "{text}"
            );
        }
    }
}
