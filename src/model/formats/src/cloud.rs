//! The built-in delays between cloud regions, selected by names such as `aws:us-east-1,eu-west-1`.

use std::path::Path;

use super::csv::{CsvOptions, to_csv};
use super::error::{FormatProblem, Problem};
use super::generate::Spread;
use super::{ReadError, ReadOptions, RegionTable, RttSplit};
use longhaul_core::topology::{NodeIndex, NodeName, lookup};
use longhaul_core::units::Delay;
use longhaul_matrix::MAX_NODES;

/// The one-way delay between two nodes of a region for which the source has none.
pub const ASSUMED_LOCAL_DELAY: Delay = Delay::from_nanos(500_000);

/// A provider, with the published round trips between all its listed regions.
#[derive(Debug, Clone, Copy)]
pub struct CloudProvider {
    pub name: &'static str,
    table: &'static str,
}

pub const CLOUD_PROVIDERS: [CloudProvider; 3] = [
    CloudProvider {
        name: "aws",
        table: include_str!("../data/aws.csv"),
    },
    CloudProvider {
        name: "azure",
        table: include_str!("../data/azure.csv"),
    },
    CloudProvider {
        name: "gcp",
        table: include_str!("../data/gcp.csv"),
    },
];

#[derive(Debug, thiserror::Error)]
enum SelectionError {
    #[error("there are no measurements of a region `{0}`; {1} (see `longhaul networks`)")]
    UnknownRegion(String, String),
    #[error("`{0}` is listed twice; for two nodes in the region, write `{0}=2`")]
    Duplicate(String),
    #[error("`{0}` is not a number of nodes; expected 1 to {MAX_NODES}, as in `us-east-1=3`")]
    Count(String),
    #[error("a network needs at least two nodes; add a region, or write `{0}=2`")]
    OneNode(String),
    #[error("{0}")]
    Table(String),
}

impl FormatProblem for SelectionError {}

impl CloudProvider {
    /// Returns the one-way delays, which are halves of the round trips.
    pub fn table(self) -> Result<RegionTable, ReadError> {
        let options = ReadOptions {
            split_rtt: Some(RttSplit::Halves),
            ..ReadOptions::default()
        };
        RegionTable::parse(self.name, self.table.as_bytes(), options)
    }

    /// Returns the matrix of a list of regions as CSV. An empty list, or `all`, selects all.
    fn matrix(self, list: &str) -> Result<String, SelectionError> {
        let invalid = |error: &dyn std::error::Error| SelectionError::Table(error.to_string());
        let table = self.table().map_err(|error| invalid(&error))?;
        let mut nodes = Vec::new();
        for (region, count) in select(&table.names, list)? {
            let name = &table.names[region];
            let Some(count) = count else {
                nodes.push((name.clone(), region));
                continue;
            };
            for number in 1..=count {
                let node = format!("{name}-n{number}").parse::<NodeName>();
                nodes.push((node.map_err(|error| invalid(&error))?, region));
            }
        }
        if let [(_, region)] = nodes[..] {
            return Err(SelectionError::OneNode(table.names[region].to_string()));
        }
        let spread = Spread {
            table: &table,
            nodes,
            within: (!has_local_delays(&table)).then_some(ASSUMED_LOCAL_DELAY),
        };
        let matrix = spread.generate().map_err(|error| invalid(&error))?;
        Ok(to_csv(&matrix, CsvOptions::default()))
    }
}

/// Returns `true` if the source has measured the delay within each region.
pub fn has_local_delays(table: &RegionTable) -> bool {
    (0..table.names.len()).all(|region| table.within(region).is_some_and(|own| own > Delay::ZERO))
}

/// Parses `REGION[=NODES],…` into the index of each region and its stated number of nodes.
fn select(
    known: &[NodeName],
    list: &str,
) -> Result<Vec<(NodeIndex, Option<usize>)>, SelectionError> {
    let mut selected: Vec<(NodeIndex, Option<usize>)> = Vec::new();
    for entry in list.split(',').map(str::trim) {
        let (name, count) = match entry.split_once('=') {
            Some((name, text)) => {
                let count = text
                    .parse()
                    .ok()
                    .filter(|count| (1..=MAX_NODES).contains(count));
                (
                    name,
                    Some(count.ok_or_else(|| SelectionError::Count(text.to_owned()))?),
                )
            }
            None => (entry, None),
        };
        let is_all = list.is_empty() || name == "all";
        let matches =
            |region: &NodeIndex| is_all || known[*region].as_str().eq_ignore_ascii_case(name);
        let regions: Vec<NodeIndex> = (0..known.len()).filter(matches).collect();
        if regions.is_empty() {
            let names: Vec<&str> = known.iter().map(NodeName::as_str).collect();
            let hint = lookup::suggest_or_list(name, &names);
            return Err(SelectionError::UnknownRegion(name.to_owned(), hint));
        }
        for region in regions {
            if selected.iter().any(|(other, _)| *other == region) {
                return Err(SelectionError::Duplicate(known[region].to_string()));
            }
            selected.push((region, count));
        }
    }
    Ok(selected)
}

/// Returns the provider and the list of regions that `path` names, unless such a file exists. The
/// folder is ignored, as a file puts its own before the names that it refers to.
pub fn cloud_selection(path: &Path) -> Option<(CloudProvider, &str)> {
    let (name, list) = path.file_name()?.to_str()?.split_once(':')?;
    let mut providers = CLOUD_PROVIDERS.into_iter();
    let provider = providers.find(|provider| provider.name.eq_ignore_ascii_case(name))?;
    (!path.exists()).then_some((provider, list))
}

/// Returns the region of a node, if it is one of several such as `us-east-1-n2`.
pub fn cloud_region(node: &NodeName) -> Option<&str> {
    let (region, number) = node.as_str().rsplit_once('-')?;
    lookup::is_numbered(number).then_some(region)
}

/// Returns the delay within each of the `regions` that `path` selects, which a matrix cannot hold.
/// The list is empty if `path` is a file.
pub fn cloud_local_delays(path: &Path, regions: &[NodeName]) -> Vec<Option<Delay>> {
    let Some(Ok(table)) = cloud_selection(path).map(|(provider, _)| provider.table()) else {
        return Vec::new();
    };
    let is_measured = has_local_delays(&table);
    let delays = regions.iter().map(|region| {
        let index = table.names.iter().position(|name| name == region)?;
        if is_measured {
            table.within(index)
        } else {
            Some(ASSUMED_LOCAL_DELAY)
        }
    });
    delays.collect()
}

/// Returns the matrix that `path` selects as CSV, or `None` if it is the path of a file.
pub(super) fn read(path: &Path) -> Option<Result<String, Problem>> {
    let (provider, list) = cloud_selection(path)?;
    Some(provider.matrix(list).map_err(Problem::from))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_matrix::DelayMatrix;

    fn load(name: &str) -> Result<DelayMatrix, String> {
        crate::read(Path::new(name), ReadOptions::default()).map_err(|error| error.to_string())
    }

    #[test]
    fn every_pair_is_measured_and_plausible() {
        for provider in CLOUD_PROVIDERS {
            let rows = provider.table.lines().filter(|line| !line.starts_with('#'));
            assert!(
                rows.flat_map(|row| row.split(','))
                    .all(|cell| !cell.is_empty())
            );
            let matrix = load(&format!("{}:", provider.name)).unwrap();
            assert!(matrix.len() >= 13 && matrix.metadata.date.is_some());
            for (from, to) in matrix.paths() {
                let [there, back] =
                    [(from, to), (to, from)].map(|(a, b)| matrix.delay(a, b).as_millis_f64());
                assert!((1.0..250.0).contains(&there) && (there - back).abs() < 3.5 + there * 0.15);
            }
        }
    }

    #[test]
    fn selects_regions_in_order_with_their_nodes() {
        let matrix = load("folder/aws:eu-west-1,us-east-1=2").unwrap();
        let names: Vec<&str> = matrix.names().iter().map(NodeName::as_str).collect();
        assert_eq!(names, ["eu-west-1", "us-east-1-n1", "us-east-1-n2"]);
        // Halves of the round trips of 69.558 ms, and of 5.349 ms within the region.
        assert_eq!(matrix.delay(2, 0), Delay::from_nanos(34_779_000));
        assert_eq!(matrix.delay(1, 2), Delay::from_nanos(2_674_500));
        let regions: Vec<_> = matrix.names().iter().map(cloud_region).collect();
        assert_eq!(regions, [None, Some("us-east-1"), Some("us-east-1")]);
        assert_eq!(
            load("azure:eastus=2").unwrap().delay(0, 1),
            ASSUMED_LOCAL_DELAY
        );
    }

    #[test]
    fn aws_has_all_regions_of_its_source() {
        assert_eq!(load("aws:all").unwrap().len(), 32);
    }

    #[test]
    fn refuses_invalid_selections() {
        for (name, expected) in [
            ("aws:us-east1,eu-west-1", "did you mean `us-east-1`?"),
            ("aws:us-east-1", "write `us-east-1=2`"),
            ("aws:us-east-1,us-east-1", "listed twice"),
            ("aws:us-east-1=0", "not a number of nodes"),
            ("aws:us-east-1,", "region ``"),
        ] {
            let error = load(name).unwrap_err();
            assert!(error.contains(expected), "{name}: {error}");
        }
    }
}
