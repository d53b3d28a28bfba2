//! [`Builder`]: configures and starts a lab.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::network::apply_rule;
use crate::verification::VerificationSettings;
use crate::{Error, Impairment, Lab};
use longhaul_core::topology::NodeName;
use longhaul_core::units::Delay;
use longhaul_formats::{ReadOptions, read_bytes};
use longhaul_matrix::DelayMatrix;
use longhaul_netns::addressing::{MAX_LAB_NODES, check_host_names};
use longhaul_network::intended::IntendedNetwork;
use longhaul_testbed::evidence::JobCriteria;

/// The file name that error messages show for the text passed to [`Builder::yaml`].
const INLINE_FILE: &str = "inline.yaml";

/// A builder that configures and starts a lab, created by [`Lab::builder`].
///
/// The nodes come from one call to [`nodes`](Self::nodes), [`file`](Self::file) or
/// [`yaml`](Self::yaml). Delays and impairments are then applied in order. Configuration errors are
/// reported by [`start`](Self::start).
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct Builder {
    sources: Vec<TopologySource>,
    changes: Vec<PathChange>,
    settings: VerificationSettings,
    criteria: JobCriteria,
}

#[derive(Debug, Clone)]
enum TopologySource {
    Nodes(Vec<String>),
    File(PathBuf),
    Yaml(String),
}

#[derive(Debug, Clone)]
struct PathChange {
    ends: [String; 2],
    both_ways: bool,
    impairment: Impairment,
}

impl Builder {
    /// Sets the names of the nodes. A lab has 2 to 1,000 nodes, and their paths initially have no
    /// delay.
    pub fn nodes(mut self, names: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let names = names.into_iter().map(|name| name.as_ref().to_owned());
        self.sources.push(TopologySource::Nodes(names.collect()));
        self
    }

    /// Reads the nodes and paths from a delay matrix, a topology or an impairment file, as
    /// `longhaul lab up` does.
    pub fn file(mut self, path: impl AsRef<Path>) -> Self {
        self.sources
            .push(TopologySource::File(path.as_ref().to_owned()));
        self
    }

    /// Reads the nodes and paths from the text of an impairment file. That format also has uplinks
    /// and downlinks, rules for single ports, the MTU, TCP settings, and a seed for random loss.
    ///
    /// ```
    /// let lab = longhaul_lab::Lab::builder()
    ///     .yaml(
    ///         "
    /// apiVersion: longhaul/v1
    /// regions: {city: [home], datacenter: [cloud]}
    /// delays: {city: {datacenter: 15ms}}
    /// nodes: {home: {up: 20mbit, down: 100mbit}}
    /// paths:
    ///   - {from: home, to: cloud, service: 'udp:53', loss: 100%}
    /// ",
    ///     )
    ///     .start()?;
    /// let _listener = lab.node("cloud").tcp_listener(443)?;
    /// lab.node("home").tcp_connect("cloud", 443)?;
    /// # Ok::<(), longhaul_lab::Error>(())
    /// ```
    pub fn yaml(mut self, text: &str) -> Self {
        self.sources.push(TopologySource::Yaml(text.to_owned()));
        self
    }

    /// Sets the one-way delay between `a` and `b` in both directions, so a round trip takes twice
    /// as long. `a` and `b` use the same syntax as in [`Lab::impair`].
    pub fn delay(self, a: &str, b: &str, delay: Duration) -> Self {
        self.impair(a, b, &Impairment::new().delay(delay))
    }

    /// Changes the paths between `a` and `b` in both directions, like [`Lab::impair`].
    pub fn impair(self, a: &str, b: &str, impairment: &Impairment) -> Self {
        self.change([a, b], true, impairment)
    }

    /// Changes the paths from `from` to `to` only.
    pub fn impair_one_way(self, from: &str, to: &str, impairment: &Impairment) -> Self {
        self.change([from, to], false, impairment)
    }

    /// Sets how many probes [`Lab::verify`] sends on each path, from 1 to 100,000. The default is
    /// 10; paths with much jitter or loss need more.
    pub fn probes(mut self, probes: u32) -> Self {
        self.settings.probes = probes;
        self
    }

    /// Sets how far [`Lab::verify`] allows a path's median delay to deviate from the configured
    /// delay: the larger of `percent` of that delay and `duration`. The default is 5 % and 1 ms.
    /// It also limits the mean lateness of the test's own packets.
    pub fn tolerance(mut self, percent: f64, duration: Duration) -> Self {
        self.settings.percent = percent;
        self.settings.duration = duration;
        self
    }

    /// Sets whether the test fails if the delays or a fault meet no traffic. The default is `true`.
    pub fn require_traffic(mut self, is_required: bool) -> Self {
        self.criteria.requires_traffic = is_required;
        self
    }

    /// Starts the lab, and returns when all impairments are in force.
    pub fn start(self) -> Result<Lab, Error> {
        self.settings.check()?;
        let mut intended = match self.sources.as_slice() {
            [source] => source.load()?,
            _ => {
                return Err(Error::invalid(
                    "define the lab by calling exactly one of `nodes`, `file` and `yaml`",
                ));
            }
        };
        check_host_names(intended.matrix().names()).map_err(Error::invalid)?;
        if intended.has_programs() {
            return Err(Error::invalid(
                "`programs:` in a lab file is supported only by `longhaul lab up`; start programs \
                 with `Node::command`",
            ));
        }
        for change in &self.changes {
            let ends = change.ends.each_ref().map(String::as_str);
            apply_rule(
                &mut intended,
                &change.impairment.rule(ends, change.both_ways)?,
            )?;
        }
        let criteria = JobCriteria {
            tolerance: self.settings.tolerance(),
            ..self.criteria
        };
        Lab::start(intended, self.settings, criteria)
    }

    fn change(mut self, ends: [&str; 2], both_ways: bool, impairment: &Impairment) -> Self {
        self.changes.push(PathChange {
            ends: ends.map(str::to_owned),
            both_ways,
            impairment: impairment.clone(),
        });
        self
    }
}

impl TopologySource {
    fn load(&self) -> Result<IntendedNetwork, Error> {
        let options = ReadOptions::default();
        match self {
            Self::Nodes(names) => without_delays(names),
            Self::File(path) => {
                IntendedNetwork::load(path, options, read_bytes).map_err(Error::invalid)
            }
            Self::Yaml(text) => IntendedNetwork::load(Path::new(INLINE_FILE), options, |path| {
                if path == Path::new(INLINE_FILE) {
                    Ok(text.clone().into_bytes())
                } else {
                    read_bytes(path)
                }
            })
            .map_err(Error::invalid),
        }
    }
}

fn without_delays(names: &[String]) -> Result<IntendedNetwork, Error> {
    if !(2..=MAX_LAB_NODES).contains(&names.len()) {
        return Err(Error::Invalid(format!(
            "a lab needs 2 to {MAX_LAB_NODES} nodes, got {}",
            names.len()
        )));
    }
    let names: Vec<NodeName> = names
        .iter()
        .map(|name| name.parse().map_err(Error::invalid))
        .collect::<Result<_, _>>()?;
    let delays = vec![Delay::ZERO; names.len() * names.len()];
    DelayMatrix::new(names, delays)
        .map(IntendedNetwork::plain)
        .map_err(Error::invalid)
}
