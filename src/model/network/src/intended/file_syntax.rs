//! Syntax of the impairment file: its fields with their source locations, before names are
//! resolved.

use std::path::PathBuf;
use std::str::FromStr;

use ipnet::IpNet;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::error::{ImpairmentFileErrorKind, LocatedFileError, NetworkLoadError};
use super::mtu::Mtu;
use super::rule_fields::Rule;
use super::shared_links::{LinkDocument, RoutingDocument, SharedLinkError};
use super::tcp_settings::TcpSettings;
use longhaul_core::file_kind::FileKind;
use longhaul_core::units::{Delay, Rate};
use longhaul_core::yaml::{FromStrValue, Located, OrderedMap, YamlLocation};
use longhaul_shaping::QueueDocument;
use longhaul_shaping::{AccessLink, PacketSelector, QueueConfig, SelectorError};

const VERSION: &str = "longhaul/v1";

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct ImpairmentDocument {
    /// Version of the format: `longhaul/v1`.
    #[cfg_attr(feature = "schema", schemars(extend("words" = [VERSION])))]
    api_version: Located<String>,
    /// Path of the delay matrix, relative to the file.
    pub(super) matrix: Option<Located<PathBuf>>,
    /// Separate matrices for delay, jitter, loss and rate.
    #[serde(default)]
    pub(super) matrices: MatrixFiles,
    /// Named lists of nodes or patterns, such as `{eu: [paris, oslo]}`.
    #[serde(default)]
    pub(super) regions: OrderedMap<Located<Vec<Located<String>>>>,
    /// One-way delays between regions, such as `{eu: {us: 40ms}}`. They override the matrix.
    pub(super) delays: Option<Located<RegionDelays>>,
    /// Ends of links that have no address or process.
    #[serde(default)]
    pub(super) routers: Vec<Located<String>>,
    /// Links that paths share, by name.
    #[serde(default)]
    pub(super) links: OrderedMap<LinkDocument>,
    /// Choice of the routes over `links`.
    pub(super) routing: Option<Located<RoutingDocument>>,
    /// Settings for a node, a pattern or a region.
    #[serde(default)]
    pub(super) nodes: OrderedMap<NodeSettings>,
    /// Whole number that makes random effects repeatable.
    pub(super) seed: Option<FromStrValue<Seed>>,
    /// Largest IP packet in a lab, from 1280 to 65535 bytes. Default: 1500.
    pub(super) mtu: Option<FromStrValue<Mtu>>,
    /// TCP settings of a lab's nodes.
    #[serde(default)]
    pub(super) tcp: TcpSettings,
    /// Rule for every path.
    #[serde(default)]
    pub(super) defaults: Rule,
    /// Path rules; later rules override earlier ones field by field.
    #[serde(default)]
    pub(super) paths: Vec<Rule>,
    /// Programs that a lab starts.
    // The crate `experiment-kinds` parses them, and provides their schema.
    #[cfg_attr(feature = "schema", schemars(with = "Option<()>"))]
    pub(super) programs: Option<IgnoredAny>,
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(super::IntendedNetwork: ImpairmentDocument);

pub(super) type RegionDelays = OrderedMap<OrderedMap<Located<FromStrValue<Delay>>>>;

/// File paths of the delay, jitter, loss and rate matrices, relative to the impairment file.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub(super) struct MatrixFiles {
    /// File with the delay of each path.
    pub(super) delay: Option<Located<PathBuf>>,
    /// File with the jitter of each path.
    pub(super) jitter: Option<Located<PathBuf>>,
    /// File with the loss of each path.
    pub(super) loss: Option<Located<PathBuf>>,
    /// File with the bandwidth of each path.
    pub(super) rate: Option<Located<PathBuf>>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct NodeSettings {
    /// Networks that are reached through the node.
    #[serde(default)]
    pub(super) networks: Vec<FromStrValue<IpPrefix>>,
    /// Access network, such as `lte`. It also gives the defaults of `up` and `down`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<super::AccessProfile>"))]
    pub(super) profile: Option<FromStrValue<super::AccessProfile>>,
    /// Rate of the uplink, shared by all paths from the node.
    pub(super) up: Option<Located<FromStrValue<Rate>>>,
    /// Rate of the downlink, shared by all paths to the node.
    pub(super) down: Option<Located<FromStrValue<Rate>>>,
    /// Queue setting for both the uplink and the downlink.
    pub(super) queue: Option<Located<QueueDocument>>,
    /// Queue of the uplink, in place of `queue`.
    up_queue: Option<Located<QueueDocument>>,
    /// Queue of the downlink, in place of `queue`.
    down_queue: Option<Located<QueueDocument>>,
}

impl NodeSettings {
    /// Takes over the fields that `other` sets.
    pub(super) fn overlay(&mut self, other: &Self) {
        self.networks.extend(&other.networks);
        self.profile = other.profile.or(self.profile);
        self.up = other.up.or(self.up);
        self.down = other.down.or(self.down);
        self.queue = other.queue.or(self.queue);
        self.up_queue = other.up_queue.or(self.up_queue);
        self.down_queue = other.down_queue.or(self.down_queue);
    }

    pub(super) fn has_separate_queues(&self) -> bool {
        self.up_queue.is_some() || self.down_queue.is_some()
    }

    /// Returns the node's uplink and downlink.
    pub(super) fn links(&self) -> Result<[Option<AccessLink>; 2], LocatedFileError> {
        if let (Some(queue), None, None) = (&self.queue, &self.up, &self.down) {
            return Err((queue.spot, ImpairmentFileErrorKind::QueueAlone));
        }
        if let (Some(queue), None) = (self.up_queue, self.up) {
            return Err((queue.spot, ImpairmentFileErrorKind::Alone("upQueue", "up")));
        }
        if let (Some(queue), None) = (self.down_queue, self.down) {
            return Err((
                queue.spot,
                ImpairmentFileErrorKind::Alone("downQueue", "down"),
            ));
        }

        Ok([
            self.up
                .map(|rate| link(rate, self.up_queue.or(self.queue)))
                .transpose()?,
            self.down
                .map(|rate| link(rate, self.down_queue.or(self.queue)))
                .transpose()?,
        ])
    }
}

fn link(
    rate: Located<FromStrValue<Rate>>,
    queue: Option<Located<QueueDocument>>,
) -> Result<AccessLink, LocatedFileError> {
    AccessLink {
        rate: rate.value.0,
        queue: queue.map_or(QueueConfig::DEFAULT, |queue| queue.value.0),
    }
    .checked()
    .map_err(|cause| (rate.spot, ImpairmentFileErrorKind::Link(cause)))
}

/// An IP address with an optional prefix length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct IpPrefix(pub(super) IpNet);

impl FromStr for IpPrefix {
    type Err = SelectorError;

    fn from_str(text: &str) -> Result<Self, SelectorError> {
        Ok(Self(text.parse::<PacketSelector>()?.prefix))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Seed(pub(super) u64);

#[derive(Debug, thiserror::Error)]
#[error("`{0}` is not a seed; write a whole number from 0 to {max}", max = u64::MAX)]
pub(super) struct InvalidSeed(String);

impl FromStr for Seed {
    type Err = InvalidSeed;

    fn from_str(text: &str) -> Result<Self, InvalidSeed> {
        text.parse()
            .map(Self)
            .map_err(|_| InvalidSeed(text.to_owned()))
    }
}

impl ImpairmentDocument {
    /// Returns a document without settings, used when the input is only a delay matrix.
    pub(super) fn empty() -> Self {
        Self {
            api_version: Located {
                value: VERSION.to_owned(),
                spot: YamlLocation::File,
            },
            matrix: None,
            matrices: MatrixFiles::default(),
            regions: OrderedMap::default(),
            delays: None,
            routers: Vec::new(),
            links: OrderedMap::default(),
            routing: None,
            nodes: OrderedMap::default(),
            seed: None,
            mtu: None,
            tcp: TcpSettings::default(),
            defaults: Rule::default(),
            paths: Vec::new(),
            programs: None,
        }
    }

    /// Parses an impairment file; `name` is used in error messages.
    pub(super) fn parse(name: &str, bytes: &[u8]) -> Result<Self, NetworkLoadError> {
        let document: Self = FileKind::Network.parse(bytes).map_err(|error| {
            NetworkLoadError::new(name, error.spot, ImpairmentFileErrorKind::Form(error.words))
        })?;
        document
            .check()
            .map_err(|(location, problem)| NetworkLoadError::new(name, location, problem))?;
        Ok(document)
    }

    fn check(&self) -> Result<(), LocatedFileError> {
        let version = &self.api_version;
        if version.value != VERSION {
            return Err((
                version.spot,
                ImpairmentFileErrorKind::Version(version.value.clone()),
            ));
        }
        let defaults = &self.defaults;
        if let Some(end) = defaults.from.as_ref().or(defaults.to.as_ref()) {
            return Err((end.spot, ImpairmentFileErrorKind::DefaultsWithEnds));
        }
        if let Some(between) = &defaults.between {
            return Err((between.spot, ImpairmentFileErrorKind::DefaultsBetween));
        }
        for rule in self.paths.iter().chain([defaults]) {
            let name = rule.name.as_ref().map(|name| name.spot);
            if let Some(location) = name.or(rule.state.map(|state| state.spot)) {
                return Err((location, SharedLinkError::InPathRule.into()));
            }
        }
        Ok(())
    }
}
