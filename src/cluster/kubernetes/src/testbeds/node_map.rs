//! Parses the `--map` option. Performs no I/O.

use std::str::FromStr;

use longhaul_core::topology::NodeName;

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
