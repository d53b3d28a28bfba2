//! [`Pairs`]: builds a matrix from a list of node pairs. Unlisted pairs get the shortest-path delay
//! over the listed ones.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::GenerateError;
use crate::error::FormatProblem;
use crate::imported_network::{ImportedNetwork, NonDelayImpairments};
use crate::{Problem, interpretation_notes};
use longhaul_core::sanitize::excerpt;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Delay;
use longhaul_matrix::{DelayMatrix, Metadata};

pub(super) type ListedPath = ((NodeIndex, NodeIndex), Delay);

/// A possibly incomplete list of node pairs and their delays, as cloud providers often publish.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pairs {
    pub(super) names: Vec<NodeName>,
    /// The listed delays, with one edge for each direction of each pair, sorted.
    pub(super) given: Vec<ListedPath>,
    pub(super) metadata: Metadata,
    /// Notes on how the list was read.
    pub(crate) notes: Vec<String>,
    pub(super) impairments: NonDelayImpairments,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "the file lists {given} of {all} pairs, but a matrix needs them all; add the missing ones \
     ({missing}), or let `longhaul matrix generate pairs` derive them"
)]
struct MissingPairsError {
    given: usize,
    all: usize,
    missing: String,
}

impl FormatProblem for MissingPairsError {}

impl Pairs {
    /// Returns the number of unordered pairs in the list.
    pub fn given(&self) -> usize {
        self.given.len() / 2
    }

    /// Returns the number of unordered node pairs that a complete list would have.
    pub fn all(&self) -> usize {
        self.names.len() * self.names.len().saturating_sub(1) / 2
    }

    /// Generates the matrix. Listed delays are kept, all others are shortest paths over them, and
    /// the metadata records which are which.
    pub fn generate(&self) -> Result<DelayMatrix, GenerateError> {
        let n = self.names.len();
        GenerateError::check_nodes(n, "the list of pairs")?;
        let mut neighbours = vec![Vec::new(); n];
        for ((from, to), delay) in &self.given {
            neighbours[*from].push((*to, *delay));
        }
        let mut delays = Vec::with_capacity(n * n);
        let mut last_hub = None;
        for from in 0..n {
            let mut row = match neighbours[from][..] {
                _ if neighbours[from].len() == n - 1 => vec![Some(Delay::ZERO); n],
                [hub] => by_hub(&neighbours, &mut last_hub, from, hub),
                _ => shortest_delays(&neighbours, from),
            };
            for (to, given) in &neighbours[from] {
                row[*to] = Some(*given);
            }
            for (to, delay) in row.into_iter().enumerate() {
                delays.push(delay.ok_or_else(|| self.unconnected(from, to))?);
            }
        }
        let mut matrix = DelayMatrix::new(self.names.clone(), delays)?;
        matrix.metadata = self.metadata.clone();
        matrix.metadata.comments.push(self.derivation());
        for note in &self.notes {
            matrix.remark(note.clone());
        }
        Ok(matrix)
    }

    /// Generates the matrix, failing if any pair is missing.
    pub(crate) fn complete(self) -> Result<ImportedNetwork, Problem> {
        let given = self.given();
        let all = self.all();
        if given == all {
            return Ok(ImportedNetwork {
                matrix: self.generate()?,
                impairments: self.impairments,
            });
        }
        let n = self.names.len();
        let missing = (0..n)
            .flat_map(|from| (from + 1..n).map(move |to| (from, to)))
            .filter(|pair| {
                self.given
                    .binary_search_by_key(pair, |(way, _)| *way)
                    .is_err()
            })
            .map(|(from, to)| {
                let [from, to] = [from, to].map(|node| excerpt(self.names[node].as_str()));
                format!("`{from}` – `{to}`")
            });
        let missing = interpretation_notes::first_few(missing, all - given);
        Err(MissingPairsError {
            given,
            all,
            missing,
        }
        .into())
    }

    fn unconnected(&self, from: NodeIndex, to: NodeIndex) -> GenerateError {
        GenerateError::Unconnected {
            from: self.names[from].to_string(),
            to: self.names[to].to_string(),
        }
    }

    /// Returns a metadata comment that says which pairs were listed and which were derived by
    /// shortest path.
    fn derivation(&self) -> String {
        let given = self.given();
        let all = self.all();
        if given == all {
            return match all {
                1 => "the input lists the only node pair, so nothing was derived".to_owned(),
                _ => format!("the input lists all {all} node pairs, so nothing was derived"),
            };
        }
        let list: Vec<String> = self
            .given
            .iter()
            .filter(|((from, to), _)| from < to)
            .map(|((from, to), _)| format!("{}/{}", self.names[*from], self.names[*to]))
            .collect();
        format!(
            "{given} of {all} pairs are given: {}; the other {} use the shortest route over the \
             given pairs",
            list.join(", "),
            all - given
        )
    }
}

/// Returns the shortest delay from `start` to each node (Dijkstra), or `None` for unreachable
/// nodes.
pub(crate) fn shortest_delays(
    neighbours: &[Vec<(NodeIndex, Delay)>],
    start: NodeIndex,
) -> Vec<Option<Delay>> {
    let mut shortest = vec![None; neighbours.len()];
    let mut queue = BinaryHeap::from([Reverse((Delay::ZERO, start))]);
    while let Some(Reverse((delay, node))) = queue.pop() {
        if shortest[node].is_some() {
            continue;
        }
        shortest[node] = Some(delay);
        for (next, further) in &neighbours[node] {
            if shortest[*next].is_none() {
                let sum = Delay::from_nanos(delay.as_nanos() + further.as_nanos());
                queue.push(Reverse((sum, *next)));
            }
        }
    }
    shortest
}

/// Returns the shortest delays from a node whose only neighbour is `hub`. Star-shaped lists have
/// many such nodes, so the last hub's result is cached.
fn by_hub(
    neighbours: &[Vec<(NodeIndex, Delay)>],
    last_hub: &mut Option<(NodeIndex, Vec<Option<Delay>>)>,
    from: NodeIndex,
    (hub, first): (NodeIndex, Delay),
) -> Vec<Option<Delay>> {
    let (_, onward) = match last_hub.take_if(|(known, _)| *known == hub) {
        Some(known) => last_hub.insert(known),
        None => last_hub.insert((hub, shortest_delays(neighbours, hub))),
    };
    let mut row: Vec<Option<Delay>> = onward
        .iter()
        .map(|rest| rest.map(|rest| Delay::from_nanos(first.as_nanos() + rest.as_nanos())))
        .collect();
    row[from] = Some(Delay::ZERO);
    row
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::collections::BTreeMap;

    use super::*;
    use crate::generate::parse_pairs;
    use crate::{ReadError, ReadOptions, RttSplit};
    use longhaul_harness::messages::assert_message;
    use proptest::prelude::*;

    fn parse(text: &str) -> Result<Pairs, ReadError> {
        let options = ReadOptions {
            split_rtt: text.contains("rtt").then_some(RttSplit::Halves),
            ..ReadOptions::default()
        };
        parse_pairs("p.csv", text.as_bytes(), options)
    }

    /// Returns the delays from `a` to `b` and back.
    fn both_ways(matrix: &DelayMatrix) -> (Delay, Delay) {
        let [a, b] = ["a", "b"].map(|name| {
            matrix
                .names()
                .iter()
                .position(|other| other.as_str() == name)
                .unwrap()
        });
        (matrix.delay(a, b), matrix.delay(b, a))
    }

    #[test]
    fn leaf_nodes_get_shortest_paths() {
        let pairs = parse("a,hub,1,2\nb,hub,4\nhub,c,8,16\nc,d,32\nd,e,64\n").unwrap();
        let matrix = pairs.generate().unwrap();
        let mut neighbours = vec![Vec::new(); 6];
        for ((from, to), delay) in &pairs.given {
            neighbours[*from].push((*to, *delay));
        }
        let ways: Vec<Delay> = (0..6)
            .flat_map(|from| shortest_delays(&neighbours, from))
            .flatten()
            .collect();
        assert_eq!(matrix.delays(), ways);
    }

    #[test]
    fn derives_only_missing_pairs() {
        let pairs = parse("from,to,there,back\na,b,10,12\nb,c,5\nc,d,1,2\na,c,100,3\n").unwrap();
        let matrix = pairs.generate().unwrap();
        // The given delay of a–c is kept, although a–b–c is shorter. a–d and d–b are derived from
        // routes of two or more hops.
        let expected = [
            0.0, 10.0, 100.0, 16.0, 12.0, 0.0, 5.0, 6.0, 3.0, 5.0, 0.0, 1.0, 5.0, 7.0, 2.0, 0.0,
        ];
        assert_eq!(matrix.millis(), expected);
        let comment = "4 of 6 pairs are given: a/b, a/c, b/c, c/d; the other 2 use the shortest route over the given pairs";
        assert_eq!(matrix.metadata.comments, [comment]);
    }

    #[test]
    fn reads_both_directions_and_drops_self_pairs() {
        for text in ["a,a,1\na,b,10\nb,a,12\n", "b,a,12\na,b,10\na,a,1\n"] {
            let matrix = parse(text).unwrap().generate().unwrap();
            let expected = (Delay::from_millis(10), Delay::from_millis(12));
            assert_eq!(both_ways(&matrix), expected);
            let comment = &matrix.metadata.comments[0];
            assert_eq!(comment, "dropped: 1 pair from a node to itself");
        }
    }

    #[test]
    fn reads_named_columns_and_takes_medians() {
        for text in [
            "to,from,delay\nb,a,10\na,b,20\n",
            "dst;src;latency (us)\nb;a;10.000\na;b;20.000\na\u{a0};b;7.000\n**a**;b;30.000,0\n",
            "\"from\",\"to\",\"back\",\"delay_ms\",\na,b,2e1,1e1,\n,,,,\n",
            "a b 10 20\n",
            "provider,source_location,destination_location,latency_ms\naws,a,b,10\naws,b,a,20\n",
            "id,src_id,src_name,dst_id,dst_name,delay\n7,1,a,2,b,10\n8,2,b,1,a,20\n",
            "from,to,one_way_ms,round_trip_ms\na,b,10,30\nb,a,20,30\n",
            "# to,from,delay_us\nb,a,10000\na,b,20000\n",
            "from,to,latency_micros\na,b,10000\nb,a,20000\n",
            "Quelle,Ziel,Latenz (Sekunden)\na,b,0.01\nb,a,0.02\n",
            "host,target,latency\na,b,10\nb,a,20\n",
            "Var1,Var2,delay\na,b,10\nb,a,20\n",
            ",from,to,latency_id,latency\n0,a,b,7,10\n1,b,a,8,20\n",
            "when,sample count,one way (ms),city,city 2\n2024-05-01,9,10,a,b\n2024-05-02,9,20,b,a\n2024-05-03,0,NA,b,a\n",
        ] {
            let matrix = parse(text).unwrap().generate().unwrap();
            let expected = (Delay::from_millis(10), Delay::from_millis(20));
            assert_eq!(both_ways(&matrix), expected, "{text}");
        }
        let sampled = parse("a,b,10\na,b,14\n").unwrap().generate().unwrap();
        assert_eq!(sampled.delay(0, 1), Delay::from_millis(12));
        let comment = &sampled.metadata.comments[0];
        assert_eq!(comment, "used the median for 1 path with several samples");
    }

    #[test]
    fn complete_lists_skip_path_search() {
        let n = 600;
        let ways = (0..n * n)
            .map(|index| (index / n, index % n))
            .filter(|(from, to)| from != to);
        let pairs = Pairs {
            impairments: NonDelayImpairments::default(),
            names: (1..=n).map(NodeName::numbered).collect(),
            given: ways
                .map(|way| (way, Delay::from_nanos(way.1 as u64 + 1)))
                .collect(),
            metadata: Metadata::default(),
            notes: Vec::new(),
        };
        let matrix = pairs.generate().unwrap();
        assert_eq!(matrix.delay(0, 599).as_nanos(), 600);
        assert_eq!(matrix.delay(599, 0).as_nanos(), 1);
    }

    #[test]
    fn column_naming_another_quantity_is_rejected() {
        let options = ReadOptions {
            ignore_unsupported: true,
            ..ReadOptions::default()
        };
        let read = |lines: &str| {
            let text = format!("from,to,type,delay\n{lines}");
            parse_pairs("p.csv", text.as_bytes(), options).map_err(|error| error.to_string())
        };
        assert!(read("a,b,fibre,10\nb,a,copper,20\n").is_ok());
        for case in [
            "a,b,rtt,10\nb,a,rtt,20\n => indicates round-trip times",
            "a,b,loss,10\nb,a,loss,20\n => names a quantity other than delays",
            "a,b,latency,10\na,b,jitter,2\n => mixes different metrics",
        ] {
            let (lines, message) = case.split_once(" => ").unwrap();
            let error = read(lines).unwrap_err();
            assert!(error.contains(message), "{error}");
        }
    }

    #[test]
    fn round_trips_are_halved() {
        let pairs = parse("# kind: rtt\na,b,10,7\n").unwrap();
        assert_eq!(pairs.generate().unwrap().millis(), [0.0, 5.0, 3.5, 0.0]);
    }

    #[test]
    fn pair_list_errors_include_location() {
        for case in [
            "place,city a,city b,ms\nx,a,b,1\n => p.csv:1: cannot tell which columns hold the sender and the \
             receiver; name them `from` and `to`",
            "from,to,delay\n#VALUE!,b,1\n => p.csv:2: column 1: `#VALUE!` is a spreadsheet formula error … enter the node name",
            "from,to,delay (ticks)\na,b,1\n => p.csv:1: `ticks` in `delay (ticks)` is not a known unit; write ms, us, \
             s or ns instead",
            "from,to,delay,unit\na,b,1,ticks\n => p.csv:2: column 4: unknown unit `ticks`; write ms, us, s or ns",
            "from,to,delay_ms,unit\na,b,1,us\n => p.csv:2: column 4: `us` contradicts the unit ms in line 1; correct one \
             of them",
            "from,to,delay,\na,b,1,us\n => p.csv:2: column 4 has no header … name the column, or remove it",
            "from,to,latency_rank\na,b,1\n => p.csv:1: unknown word `rank` in the label `latency_rank` … use only the quantity and its unit, such as `delay_ms`",
            "from,to,metric,value\na,b,latency,25\na,b,jitter,3\n => p.csv:3: column `metric` suggests that the table mixes different metrics … keep only the rows",
            "from,to,2024\na,b,1\n => p.csv:1: missing column `delay` … add it, and name",
            "a,b\n => p.csv:1: the line has 2 fields; expected `from,to,there,back`",
            "from,to,rtt,mdev\na,b,1,2\n => p.csv:1: column 4: … cannot store column `mdev` … remove … `matrix convert --from pairs --ignore-unsupported`",
            "from,to,km\na,b,1\n => p.csv:1: the list has no recognized delay column (unknown columns: `km`) … name … `delay` … `rtt`",
            "Paris,Oslo,25\nparis,Rome,30\n => p.csv:2: column 1: node name `paris` is too similar to `Paris` in line 1 … spell both the same",
            "a,b,-1\n => p.csv:1: column 3: `-1` is negative … 0 or more milliseconds",
        ] {
            let (text, message) = case.split_once(" => ").unwrap();
            assert_message(&parse(text).unwrap_err().to_string(), message);
        }
        let apart = parse("a,b,1\nc,d,1\n").unwrap().generate();
        assert_eq!(
            apart.unwrap_err().to_string(),
            "the listed pairs form no route from `a` to `c`; add pairs that connect them"
        );
    }

    /// Computes all shortest paths with Floyd–Warshall, as a reference.
    fn all_shortest(n: usize, given: &BTreeMap<(usize, usize), Delay>) -> Vec<Option<u64>> {
        let mut table = vec![None; n * n];
        (0..n).for_each(|node| table[node * n + node] = Some(0));
        for ((from, to), delay) in given {
            table[from * n + to] = Some(delay.as_nanos());
        }
        for via in 0..n {
            for index in 0..n * n {
                if let (Some(a), Some(b)) = (table[index / n * n + via], table[via * n + index % n])
                {
                    table[index] = Some(table[index].map_or(a + b, |old: u64| old.min(a + b)));
                }
            }
        }
        table
    }

    proptest! {
        #[test]
        fn dijkstra_matches_floyd_warshall(
            edges in prop::collection::btree_map((0usize..8, 0usize..8), (0u64..100).prop_map(Delay::from_nanos), 0..30)
        ) {
            let mut neighbours = vec![Vec::new(); 8];
            for ((from, to), delay) in &edges {
                neighbours[*from].push((*to, *delay));
            }
            let given: BTreeMap<_, _> = edges.iter().filter(|((from, to), _)| from != to).map(|(pair, delay)| (*pair, *delay)).collect();
            let expected = all_shortest(8, &given);
            for from in 0..8 {
                let found: Vec<_> =
                    shortest_delays(&neighbours, from).into_iter().map(|way| way.map(Delay::as_nanos)).collect();
                prop_assert_eq!(&found, &expected[from * 8..][..8]);
            }
        }
    }
}
