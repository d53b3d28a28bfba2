//! [`Regions`]: generates delays for equally sized regions that are arranged in a line.

use super::GenerateError;
use longhaul_core::topology::NodeName;
use longhaul_core::units::Delay;
use longhaul_matrix::DelayMatrix;

/// Generates delays for regions 1, 2, 3 … arranged on a line. The delay is `within` inside a region
/// and `adjacent` between neighbouring regions, and grows by `step` for each further region. The
/// defaults give 0.7, 3, 5, 7, 9 … ms.
///
/// The defaults come from the network-aware scheduler study (Furnadzhiev et al., Computers 2025).
/// It gives 0.7, 3, 5 and 7 ms as "the communication delay between nodes" without saying whether
/// they are one-way. They are treated as one-way delays here. The paper's live tool uses ping,
/// which suggests round trips; halve the three parameters for that interpretation. Assigning 5 and
/// 7 ms to regions two and three steps apart is also an interpretation; the paper only says
/// "greater distances".
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Regions {
    pub regions: usize,
    pub nodes_each: usize,
    /// The one-way delay between two nodes of one region.
    pub within: Delay,
    /// The one-way delay between neighbouring regions.
    pub adjacent: Delay,
    pub step: Delay,
}

impl Regions {
    /// Creates a generator with the default delays: 0.7 ms within a region, 3 ms to a neighbouring
    /// region, and 2 ms more for each further region.
    pub const fn with_default_delays(regions: usize, nodes_each: usize) -> Self {
        Self {
            regions,
            nodes_each,
            within: Delay::from_micros(700),
            adjacent: Delay::from_millis(3),
            step: Delay::from_millis(2),
        }
    }

    /// Generates the matrix, with nodes r1-n1, r1-n2 and so on.
    pub fn generate(self) -> Result<DelayMatrix, GenerateError> {
        let nodes = self.regions.saturating_mul(self.nodes_each);
        let what = format!(
            "{} regions with {} nodes each",
            self.regions, self.nodes_each
        );
        GenerateError::check_nodes(nodes, what)?;
        GenerateError::check_longest(self.between(0, self.regions - 1), "`adjacent` and `step`")?;
        GenerateError::check_longest(self.within, "--local-delay")?;
        let names = (0..nodes)
            .map(|node| self.name(node))
            .collect::<Result<_, _>>()?;
        let mut delays = vec![Delay::ZERO; nodes * nodes];
        for (index, delay) in delays.iter_mut().enumerate() {
            let from = index / nodes;
            let to = index % nodes;
            if from != to {
                *delay = self.between(from / self.nodes_each, to / self.nodes_each);
            }
        }
        Ok(DelayMatrix::new(names, delays)?)
    }

    fn name(self, node: usize) -> Result<NodeName, GenerateError> {
        let region = node / self.nodes_each + 1;
        let number = node % self.nodes_each + 1;
        Ok(format!("r{region}-n{number}").parse()?)
    }

    fn between(self, from: usize, to: usize) -> Delay {
        match from.abs_diff(to) {
            0 => self.within,
            apart => {
                let steps = self.step.as_nanos().saturating_mul(apart as u64 - 1);
                Delay::from_nanos(self.adjacent.as_nanos().saturating_add(steps))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn delays_grow_with_region_distance() {
        let matrix = Regions::with_default_delays(5, 2).generate().unwrap();
        let from_first = [0.0, 0.7, 3.0, 3.0, 5.0, 5.0, 7.0, 7.0, 9.0, 9.0];
        assert_eq!(matrix.millis()[..10], from_first);
        let names: Vec<&str> = matrix.names().iter().map(NodeName::as_str).collect();
        assert_eq!(names[..4], ["r1-n1", "r1-n2", "r2-n1", "r2-n2"]);
        for (from, to) in matrix.paths() {
            assert_eq!(matrix.delay(from, to), matrix.delay(to, from));
        }
    }

    #[test]
    fn rejects_invalid_parameters() {
        for (regions, each) in [(1, 1), (0, 5), (64, 129)] {
            let error = Regions::with_default_delays(regions, each)
                .generate()
                .unwrap_err()
                .to_string();
            assert!(
                error.ends_with("a matrix needs between 2 and 8192"),
                "{error}"
            );
        }
        let far = Regions {
            step: Delay::from_millis(60_000),
            ..Regions::with_default_delays(3, 1)
        };
        assert_eq!(
            far.generate().unwrap_err().to_string(),
            "`adjacent` and `step` can produce a delay of 60.003s; at most 60s is allowed"
        );
    }
}
