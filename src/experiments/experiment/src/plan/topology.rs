//! Builds a plan's topologies from a file or a generator, and scales their delays.

use std::collections::BTreeSet;

use longhaul_core::file_kind::FileKind;
use longhaul_core::topology::{NameError, NodeIndex, NodeName};
use longhaul_core::units::{Delay, Rtt};
use longhaul_core::yaml::{self, FromStrValue, Located, YamlLocation};
use longhaul_formats::generate::{Cities, Random, Regions, parse_cities};
use longhaul_formats::{ReadError, ReadOptions, cloud_selection};
use longhaul_matrix::DelayMatrix;
use longhaul_network::intended::is_impairment_file;
use longhaul_network::intended::{self, IntendedNetwork, PathRule, TcpSettings};
use longhaul_shaping::{CorrelatedProbability, Impairment, ImpairmentField, Jitter, LossModel};
use longhaul_sim::{JitterAndLoss, PathRates};
use serde_json::{Map, Value};

use super::delay_adjustments::{scaled, with_profiles};
use super::document::{TopologyDocument, UniformMatrixDocument};
use super::error::{LocatedPlanError, PlanError, PlanErrorKind, out_of_range};
use super::file_reader::PlanFileReader;
use super::topology_overrides::impairment_file;

/// A named set of nodes and the paths between them.
#[derive(Debug, Clone)]
pub struct Topology {
    pub name: String,
    pub matrix: DelayMatrix,
    /// The whole network, if it has more than delays: other impairments, an MTU or TCP settings.
    pub impaired: Option<IntendedNetwork>,
    /// Groups of nodes that the plan may name.
    pub regions: intended::Regions,
    /// The reason for which a new plan may not use the topology's file.
    pub refusal: Option<String>,
}

impl Topology {
    /// Returns `true` if a path does more than delay its packets.
    pub fn has_impairments(&self) -> bool {
        self.impaired
            .as_ref()
            .and_then(IntendedNetwork::beyond_delay)
            .is_some()
    }

    /// Returns the TCP settings that the plan or the topology's file asks for.
    pub fn tcp(&self) -> Option<&TcpSettings> {
        self.impaired
            .as_ref()
            .map(IntendedNetwork::tcp)
            .filter(|tcp| !tcp.is_empty())
    }
}

/// The abilities of an experiment kind's simulation.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Simulator {
    pub(crate) has_rates: bool,
}

/// Builds the topology at index `number` in the plan. Fails on impairments that the simulator, if
/// any, does not support.
pub(crate) fn topology(
    document: &TopologyDocument,
    number: usize,
    simulator: Option<Simulator>,
    tcp: Option<&Located<TcpSettings>>,
    read: PlanFileReader,
) -> Result<Topology, PlanError> {
    let name = document.name(number);
    let as_matrix = document.matrix.as_ref().filter(|file| {
        is_impairment_file(&file.value)
            && read(&file.value)
                .is_ok_and(|bytes| FileKind::detect(&bytes) == Some(FileKind::Network))
    });
    let impairments = document.impairments.as_ref().or(as_matrix);
    check_source(document, impairments.is_some())?;
    let mut refusal = None;
    let (mut intended, location) = match impairments {
        Some(file) => {
            let network;
            (network, refusal) = impairment_file(document, &file.value, read)?;
            (network, Some(file.spot))
        }
        None => (
            with_profiles(
                document,
                disturbed(document, scaled(document, source(document, read)?)?)?,
            )?,
            location(&document.profile).or(location(&document.rate)),
        ),
    };
    if let Some((location, simulator)) = location.zip(simulator) {
        let paths: Vec<_> = intended.matrix().paths().collect();
        can_be_simulated(simulator, &intended, &paths).map_err(|problem| (location, problem))?;
    }
    if simulator.is_none() {
        intended = intended.for_lab();
    }
    for tcp in tcp.into_iter().chain(&document.tcp) {
        intended = intended.with_tcp(tcp.value.clone());
    }
    let matrix = intended.matrix().clone();
    let mut regions = intended.regions().clone();
    if document.each.is_some() {
        add_copies(&mut regions, matrix.names());
    }
    if document.has_generated_regions() {
        regions.add_cloud_regions(matrix.names());
    }

    Ok(Topology {
        name,
        matrix,
        regions,
        refusal,
        impaired: (intended.beyond_delay().is_some()
            || intended.has_whole_segments()
            || intended.mtu().is_some()
            || !intended.tcp().is_empty())
        .then_some(intended),
    })
}

/// Adds a region for the copies that `each` has made of a node.
fn add_copies(regions: &mut intended::Regions, names: &[NodeName]) {
    let originals: Vec<_> = names
        .iter()
        .map(|name| name.as_str().rsplit_once('-').map(|(original, _)| original))
        .collect();
    for original in originals.iter().flatten().collect::<BTreeSet<_>>() {
        let members = originals.iter().map(|other| *other == Some(*original));
        regions.add(original, members.collect());
    }
}

/// Adapts the advice on a matrix of round trips to plans, which have no option to split them.
fn matrix_error(error: ReadError, location: YamlLocation) -> PlanError {
    const OPTION: &str = "add `--split-rtt halves`";
    let message = error.to_string();
    if !message.contains(OPTION) {
        return error.into();
    }
    let remedy = "convert it with `longhaul matrix convert --split-rtt halves`";
    (
        location,
        PlanErrorKind::Form(message.replace(OPTION, remedy)),
    )
        .into()
}

impl TopologyDocument {
    /// Returns the fields that have the same meaning as in a rule of an impairment file.
    fn rule_fields(&self) -> impl Iterator<Item = (&'static str, &Located<Value>)> {
        let fields = [
            ("rate", &self.rate),
            ("queue", &self.queue),
            ("burstLength", &self.burst_length),
            ("perPacket", &self.per_packet),
        ];
        fields
            .into_iter()
            .filter_map(|(name, value)| Some((name, value.as_ref()?)))
    }

    /// Returns `true` if the nodes are generated for regions, and named after them.
    fn has_generated_regions(&self) -> bool {
        let file = self.matrix.as_ref();
        self.regions.is_some() || file.is_some_and(|file| cloud_selection(&file.value).is_some())
    }

    pub(crate) fn warning(&self) -> Option<String> {
        (self.burst_length.is_some() && self.loss.is_none())
            .then(|| "`burstLength` of a topology has no effect without `loss`".to_owned())
    }

    /// Returns the topology's name, or a default derived from its index.
    pub(crate) fn name(&self, number: usize) -> String {
        self.name.as_ref().map_or_else(
            || format!("topology-{}", number + 1),
            |name| name.value.clone(),
        )
    }

    /// Returns the source location of the file name in this topology entry.
    pub(crate) fn location(&self) -> Option<YamlLocation> {
        let files = [&self.matrix, &self.cities, &self.impairments];
        files.into_iter().flatten().next().map(|at| at.spot)
    }
}

#[allow(clippy::ref_option)] // for fields of a document
fn location<T>(at: &Option<Located<T>>) -> Option<YamlLocation> {
    at.as_ref().map(|at| at.spot)
}

/// Checks that a topology has exactly one source of delays, and no field that belongs to another
/// source.
fn check_source(
    document: &TopologyDocument,
    has_impairment_file: bool,
) -> Result<(), LocatedPlanError> {
    let locations = [
        location(&document.matrix),
        location(&document.cities),
        location(&document.random),
        location(&document.regions),
        location(&document.uniform),
        location(&document.impairments),
    ];
    let given: Vec<YamlLocation> = locations.into_iter().flatten().collect();
    if given.len() != 1 {
        let location = given
            .get(1)
            .or(given.first())
            .copied()
            .or(document.name.as_ref().map(|at| at.spot));
        return Err((
            location.unwrap_or_default(),
            PlanErrorKind::Sources(given.len()),
        ));
    }
    let has_cities = document.cities.is_some();
    let is_drawn = has_cities || document.random.is_some();
    let has_matrix = document.matrix.is_some() && !has_impairment_file;
    let fields = [
        ("noise", location(&document.noise), has_cities, "cities"),
        (
            "seed",
            location(&document.seed),
            is_drawn,
            "`cities` and `random` topologies",
        ),
        ("each", location(&document.each), has_matrix, "matrix"),
        (
            "set",
            location(&document.set),
            has_impairment_file,
            "impairments",
        ),
    ];
    let delays = "matrix, cities, random, regions and uniform topologies; use `set` to change the values of an impairment file";
    let of_delays = [
        ("scale", location(&document.scale)),
        ("add", location(&document.add)),
        ("profile", location(&document.profile)),
        ("jitter", location(&document.jitter)),
        ("distribution", location(&document.distribution)),
        ("jitterCorrelation", location(&document.jitter_correlation)),
        ("loss", location(&document.loss)),
        ("lossCorrelation", location(&document.loss_correlation)),
    ];
    let has_delays = !has_impairment_file;
    let for_rules = document
        .rule_fields()
        .map(|(field, at)| (field, Some(at.spot)));
    let of_delays = of_delays
        .into_iter()
        .chain(for_rules)
        .map(|(field, location)| (field, location, has_delays, delays));
    for (field, location, belongs, to) in fields.into_iter().chain(of_delays) {
        if let Some(location) = location.filter(|_| !belongs) {
            return Err((location, PlanErrorKind::Belongs { field, to }));
        }
    }
    Ok(())
}

fn source(document: &TopologyDocument, read: PlanFileReader) -> Result<DelayMatrix, PlanError> {
    if let Some(recording) = super::recorded_topology::read(document, read)? {
        return Ok(recording.start);
    }
    let seed = document.seed.as_ref().map_or(0, |at| at.value);
    let (generated, location) = if let Some(Located { value: file, spot }) = &document.matrix {
        let name = file.display().to_string();
        let matrix = longhaul_formats::parse(&name, &read(file)?, ReadOptions::default())
            .map_err(|error| matrix_error(error, *spot))?;
        return match &document.each {
            Some(each) => {
                let mut copies = multiplied(&matrix, each)?;
                for remark in matrix.remarks() {
                    copies.remark(remark.clone());
                }
                Ok(copies)
            }
            None => Ok(matrix),
        };
    } else if let Some(Located { value: file, spot }) = &document.cities {
        let (cities, _) = parse_cities(&file.display().to_string(), &read(file)?)?;
        let cities = Cities {
            noise: document.noise.as_ref().map_or(Rtt::ZERO, |at| at.value.0),
            seed,
            ..Cities::with_default_fit(&cities)
        };
        (cities.generate(), spot)
    } else if let Some(Located { value, spot }) = &document.random {
        let random = Random {
            nodes: value.nodes,
            base: value.base.0,
            addition: value.addition.0,
            seed,
        };
        (random.generate(), spot)
    } else if let Some(Located { value, spot }) = &document.uniform {
        return Ok(uniform_matrix(value, *spot)?);
    } else if let Some(Located { value, spot }) = &document.regions {
        let regions = Regions::with_default_delays(value.regions, value.nodes);
        (regions.generate(), spot)
    } else {
        return Err((YamlLocation::File, PlanErrorKind::Sources(0)).into());
    };
    Ok(generated.map_err(|error| (*location, error.into()))?)
}

/// Builds a matrix with the same delay between all nodes.
fn uniform_matrix(
    document: &UniformMatrixDocument,
    location: YamlLocation,
) -> Result<DelayMatrix, LocatedPlanError> {
    let nodes = document.nodes;
    let delay = match (&document.delay, &document.rtt) {
        (Some(delay), None) => delay.0,
        (None, Some(rtt)) => rtt.0.split_evenly().1,
        _ => {
            let message = "`uniform` needs exactly one of `delay` (one way) and `rtt`";
            return Err((location, PlanErrorKind::Form(message.to_owned())));
        }
    };
    if !(1..=1_000).contains(&nodes) {
        return Err(out_of_range(location, "nodes", &nodes, "from 1 to 1000"));
    }
    let names = (1..=nodes).map(NodeName::numbered).collect();
    DelayMatrix::uniform(names, delay).map_err(|error| (location, error.into()))
}

/// One-way delay between copies of the same node.
const NEAR: Delay = Delay::from_micros(500);

/// Replaces each node with several copies: `paris-1`, `paris-2`.
fn multiplied(matrix: &DelayMatrix, at: &Located<usize>) -> Result<DelayMatrix, LocatedPlanError> {
    let Located { value: each, spot } = at;
    if !(1..=1_000).contains(each) {
        return Err(out_of_range(*spot, "each", each, "from 1 to 1000"));
    }
    let names = matrix
        .names()
        .iter()
        .flat_map(|name| (1..=*each).map(move |number| format!("{name}-{number}").parse()))
        .collect::<Result<Vec<NodeName>, NameError>>()
        .map_err(|error| {
            let problem = PlanErrorKind::Unknown {
                what: "valid node name for",
                name: format!("each: {each}"),
                known: format!(": {error}"),
            };
            (*spot, problem)
        })?;
    let nodes = names.len();
    DelayMatrix::new(
        names,
        (0..nodes * nodes)
            .map(|index| {
                let from = index / nodes;
                let to = index % nodes;
                if from == to {
                    Delay::ZERO
                } else if from / each == to / each {
                    NEAR
                } else {
                    matrix.delay(from / each, to / each)
                }
            })
            .collect(),
    )
    .map_err(|error| (*spot, error.into()))
}

/// Applies a topology entry's jitter, loss and rate to every path.
fn disturbed(
    document: &TopologyDocument,
    matrix: DelayMatrix,
) -> Result<IntendedNetwork, LocatedPlanError> {
    fn text<T: Clone + Default>(at: Option<&Located<FromStrValue<T>>>) -> T {
        at.map_or_else(T::default, |at| at.value.0.clone())
    }
    let locations = [
        location(&document.jitter),
        location(&document.distribution),
        location(&document.jitter_correlation),
        location(&document.loss),
        location(&document.loss_correlation),
    ];
    let rule_location = document.rule_fields().map(|(_, at)| at.spot).next();
    let Some(location) = locations.into_iter().flatten().next().or(rule_location) else {
        return Ok(IntendedNetwork::plain(matrix));
    };
    let jitter = Jitter {
        span: text(document.jitter.as_ref()),
        distribution: text(document.distribution.as_ref()),
        correlation: text(document.jitter_correlation.as_ref()),
    };
    let probability = CorrelatedProbability {
        probability: text(document.loss.as_ref()),
        correlation: text(document.loss_correlation.as_ref()),
    };
    let loss = if probability == CorrelatedProbability::default() {
        LossModel::None
    } else {
        LossModel::Random(probability)
    };
    let mut impairment = Impairment::default().with_jitter(jitter).with_loss(loss);
    if let Some(location) = rule_location {
        let mut fields: Map<String, Value> = document
            .rule_fields()
            .map(|(name, at)| (name.to_owned(), at.value.clone()))
            .collect();
        if let (Some(_), Some(loss)) = (&document.burst_length, &document.loss) {
            fields.insert("loss".to_owned(), loss.value.0.to_string().into());
        }
        let rule: PathRule = yaml::parse(Value::Object(fields).to_string().as_bytes())
            .map_err(|error| (location, PlanErrorKind::Form(error.words)))?;
        impairment = rule
            .on(impairment)
            .map_err(|problem| (location, problem.into()))?;
        // A rule drops the option if it sets nothing else, but an event may add loss later.
        let per_packet = document
            .per_packet
            .as_ref()
            .and_then(|at| at.value.as_bool());
        impairment.whole_segments |= per_packet == Some(false);
    }
    IntendedNetwork::uniform(matrix, &impairment).map_err(|problem| (location, problem.into()))
}

/// Checks that the simulator supports the impairments of these paths.
pub(crate) fn can_be_simulated(
    simulator: Simulator,
    intended: &IntendedNetwork,
    paths: &[(NodeIndex, NodeIndex)],
) -> Result<(), PlanErrorKind> {
    let names = intended.matrix().names();
    let problem = paths.iter().find_map(|(from, to)| {
        let intent = intended.path_intent(*from, *to);
        let mut rest = intent.all.clone();
        if simulator.has_rates && PathRates::supports(&rest) {
            rest.rate = None;
        }
        let what = match JitterAndLoss::beyond(&rest) {
            Some(ImpairmentField::Rate) if simulator.has_rates => {
                "a rate of 0, or one with a queue, a trace, an uplink or links"
            }
            Some(ImpairmentField::Rate) => "a rate limit",
            Some(ImpairmentField::Duplicate) => "duplicates",
            Some(ImpairmentField::Corrupt) => "corruption",
            Some(ImpairmentField::Reorder) => "reordering",
            _ if intended.node_downlink(*to).is_some() => "a downlink limit",
            _ if intent.all.spread.is_some() => "a delay spread",
            _ if !intent.ports.is_empty() => "per-service impairments",
            _ if !intent.except.is_empty() => "exceptions",
            _ => return None,
        };
        Some(PlanErrorKind::NotSimulated {
            from: names[*from].clone(),
            to: names[*to].clone(),
            what,
        })
    });
    problem.map_or(Ok(()), Err)
}
