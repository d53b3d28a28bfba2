//! [`NetworkChanges`]: what differs between two states of a network. Every command that changes one
//! reports this.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;

use ipnet::IpNet;
use serde::Serialize;

use super::resolved_rule::NodePair;
use super::{NameScope, Rules};
use longhaul_core::message::Message;
use longhaul_core::topology::NodeIndex;
use longhaul_shaping::{
    AccessLink, Impairment, LossModel, NetworkImpairments, PathImpairments, ProtocolPorts, Row,
};

const DELAY: &str = "delay";

/// Above this number, links and rules are counted instead of named.
const MAX_NAMED: usize = 6;

/// The effective network of a testbed. The default has no impairments.
#[derive(Debug, Default)]
pub struct NetworkState {
    /// The network beneath the partitions, which hide the settings of their paths.
    network: NetworkImpairments,
    partitions: BTreeSet<String>,
    rejections: BTreeSet<String>,
    cut: BTreeSet<NodePair>,
    overrides: BTreeSet<String>,
}

impl From<NetworkImpairments> for NetworkState {
    fn from(network: NetworkImpairments) -> Self {
        Self {
            network,
            ..Self::default()
        }
    }
}

impl NetworkState {
    /// Reads the state from the base and the row of each node of `scope` that has any.
    pub fn new(scope: &NameScope, rules: &Rules, nodes: &[Option<[&Row; 2]>]) -> Self {
        let cut: BTreeSet<NodePair> = rules.cut_paths(scope).into_iter().collect();
        let uncut = rules.has_partitions().then(|| rules.without_partitions());
        let rows = nodes
            .iter()
            .enumerate()
            .map(|(from, node)| match (node, &uncut) {
                (None, _) => Cow::Owned(Row::default()),
                (Some([base, _]), Some(uncut)) => Cow::Owned(uncut.row(scope, from, base)),
                (Some([_, row]), None) => Cow::Borrowed(*row),
            });
        let network = network_of(scope, &rows.collect::<Vec<_>>());
        Self {
            network,
            cut,
            partitions: rules.partition_names().collect(),
            rejections: rules.rejections().map(|rule| rule.description).collect(),
            overrides: rules.overrides().into_iter().collect(),
        }
    }

    /// Leaves out the `set` rules themselves, but not their effects.
    #[must_use]
    pub fn without_rule_list(mut self) -> Self {
        self.overrides.clear();
        self
    }

    fn uplink(&self, node: NodeIndex) -> Option<AccessLink> {
        let nodes = self.network.paths.len().isqrt();
        let mut paths = self.network.paths.iter().skip(node * nodes).take(nodes);
        paths.find_map(|path| path.all.uplink)
    }

    /// Returns the settings of all directions of each link.
    fn links(&self) -> BTreeMap<&str, Vec<String>> {
        let mut links: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for hop in self.network.topology.iter().flat_map(|links| &links.hops) {
            let direction = format!("{hop} {}", hop.settings());
            links.entry(hop.link.as_str()).or_default().push(direction);
        }
        links
    }
}

fn network_of(scope: &NameScope, rows: &[Cow<'_, Row>]) -> NetworkImpairments {
    let count = scope.nodes.len();
    let mut owners: HashMap<IpNet, NodeIndex> = HashMap::new();
    for (index, node) in scope.nodes.iter().enumerate() {
        owners.extend(node.prefixes().into_iter().map(|prefix| (prefix, index)));
    }
    let mut network = NetworkImpairments {
        paths: vec![PathImpairments::default(); count * count],
        topology: rows.iter().find_map(|row| row.topology.clone()),
        ..NetworkImpairments::default()
    };
    for (from, row) in rows.iter().enumerate().take(count) {
        for path in &row.paths {
            let mut selectors = path.selectors.iter();
            let Some((to, service)) =
                selectors.find_map(|own| Some((*owners.get(&own.prefix)?, own.service)))
            else {
                continue;
            };
            let intent = &mut network.paths[from * count + to];
            match service {
                ProtocolPorts::All => intent.all = path.impairment.clone(),
                _ => intent.ports.push((service, path.impairment.clone())),
            }
            for selector in path
                .selectors
                .iter()
                .filter(|own| !owners.contains_key(&own.prefix))
            {
                let networks = network.networks.entry(to).or_default();
                if !networks.contains(&selector.prefix) {
                    networks.push(selector.prefix);
                }
            }
        }
        for selector in &row.exclusions {
            if let Some(&to) = owners.get(&selector.prefix)
                && !scope
                    .protected
                    .get(to)
                    .is_some_and(|own| own.contains(selector))
            {
                network.paths[from * count + to]
                    .except
                    .push(selector.service);
            }
        }
        let downlink = row.downlink.as_ref();
        network
            .downlinks
            .extend(downlink.map(|downlink| (from, downlink.link)));
    }
    network
}

/// A setting that has changed, with the number of paths or nodes if it belongs to those.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ChangedSetting {
    pub what: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paths: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes: Option<usize>,
}

impl fmt::Display for ChangedSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        for (count, noun) in [(self.paths, "path"), (self.nodes, "node")] {
            match count {
                Some(1) => write!(f, " on 1 {noun}")?,
                Some(count) => write!(f, " on {count} {noun}s")?,
                None => {}
            }
        }
        Ok(())
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct NetworkChanges {
    pub removed: Vec<ChangedSetting>,
    pub replaced: Vec<ChangedSetting>,
    pub added: Vec<ChangedSetting>,
    /// True if a partition, a rejection or a manual override is among the removed settings.
    #[serde(skip)]
    removes_rules: bool,
}

/// The owner of a setting.
#[derive(Clone, Copy)]
enum Owner {
    Path,
    Node,
}

impl NetworkChanges {
    /// Compares two states of the same nodes.
    pub fn between(before: &NetworkState, after: &NetworkState) -> Self {
        let mut changes = Self::default();
        let paths = before.network.paths.len().max(after.network.paths.len());
        let unimpaired = PathImpairments::default();
        for index in 0..paths {
            let [old, new] =
                [before, after].map(|state| state.network.paths.get(index).unwrap_or(&unimpaired));
            if old != new {
                changes.compare_paths([old, new]);
            }
        }
        let states = [before, after];
        for node in 0..paths.isqrt() {
            changes.compare(
                "uplink",
                Owner::Node,
                states.map(|state| state.uplink(node)),
            );
            let networks = states.map(|state| &state.network);
            changes.compare(
                "downlink",
                Owner::Node,
                networks.map(|all| all.downlinks.get(&node)),
            );
            changes.compare(
                "networks",
                Owner::Node,
                networks.map(|all| all.networks.get(&node)),
            );
        }
        for path in before.cut.symmetric_difference(&after.cut) {
            changes.compare(
                "the cut",
                Owner::Path,
                states.map(|state| state.cut.contains(path)),
            );
        }
        let topologies = states.map(|state| state.network.topology.as_ref());
        if let [Some(old), Some(new)] = topologies
            && (old.metric, old.convergence) != (new.metric, new.convergence)
        {
            changes
                .replaced
                .push(ChangedSetting::new("routing".to_owned()));
        }
        changes.compare_named("link", states.map(NetworkState::links));
        changes.compare_named("partition", states.map(|state| keys(&state.partitions)));
        changes.compare_named("rejection", states.map(|state| keys(&state.rejections)));
        changes.compare_named(
            "manual override",
            states.map(|state| keys(&state.overrides)),
        );
        changes.removes_rules = !before.partitions.is_subset(&after.partitions)
            || !before.rejections.is_subset(&after.rejections)
            || !before.overrides.is_subset(&after.overrides);
        changes
    }

    fn compare_paths(&mut self, paths: [&PathImpairments; 2]) {
        let all = paths.map(|path| &path.all);
        // Without a route, a path has none of the delay that its links gave it.
        let is_routeless = all.map(|path| path.route.as_ref().is_some_and(|it| it.hops.is_empty()));
        if is_routeless[0] == is_routeless[1] {
            self.compare(DELAY, Owner::Path, all.map(|path| path.delay));
        }
        self.compare("jitter", Owner::Path, all.map(|path| path.jitter.clone()));
        let spreads = all.map(|path| path.spread.as_ref().map(ToString::to_string));
        self.compare("spread", Owner::Path, spreads);
        let shares = all.map(|path| (path.expected_loss() * 1e6).round().to_bits());
        self.compare("loss", Owner::Path, shares);
        self.compare("the pattern of loss", Owner::Path, all.map(loss_pattern));
        self.compare("duplicates", Owner::Path, all.map(|path| path.duplicate));
        self.compare("corruption", Owner::Path, all.map(|path| path.corrupt));
        self.compare("reordering", Owner::Path, all.map(|path| path.reorder));
        self.compare("keepOrder", Owner::Path, all.map(|path| path.keep_order));
        // A queue implies `perPacket`.
        let is_implied = all.iter().all(|path| path.queue.is_some());
        let splitting = all.map(|path| (path.per_packet && !is_implied, path.whole_segments));
        self.compare("perPacket", Owner::Path, splitting);
        // A path that is not impaired is not stored, and neither is its seed.
        if all.iter().all(|path| **path != Impairment::default()) {
            self.compare("the seed", Owner::Path, all.map(|path| path.seed));
        }
        self.compare("rate", Owner::Path, all.map(|path| path.rate));
        self.compare("queue", Owner::Path, all.map(|path| path.queue));
        self.compare(
            "a delivery trace",
            Owner::Path,
            all.map(|path| path.deliveries.as_ref()),
        );
        let services = paths.map(|path| {
            let ports = path.ports.iter();
            ports
                .map(|(service, own)| (*service, own.to_string()))
                .collect::<BTreeSet<_>>()
        });
        self.compare("rules for services", Owner::Path, services);
        let exceptions = paths.map(|path| BTreeSet::from_iter(&path.except));
        self.compare("exceptions", Owner::Path, exceptions);
        // Links that come or go are reported themselves.
        if let [Some(old), Some(new)] = all.map(|path| path.route.as_ref()) {
            let routes =
                [old, new].map(|route| (!route.hops.is_empty()).then(|| route.to_string()));
            self.compare("the route", Owner::Path, routes);
        }
    }

    /// Counts a change of one path or node. The default value stands for no setting.
    fn compare<T: PartialEq + Default>(&mut self, what: &str, owner: Owner, [old, new]: [T; 2]) {
        let list = match () {
            () if old == new => return,
            () if new == T::default() => &mut self.removed,
            () if old == T::default() => &mut self.added,
            () => &mut self.replaced,
        };
        let index = list.iter().position(|known| known.what == what);
        let index = index.unwrap_or_else(|| {
            list.push(ChangedSetting::new(what.to_owned()));
            list.len() - 1
        });
        let count = match owner {
            Owner::Path => &mut list[index].paths,
            Owner::Node => &mut list[index].nodes,
        };
        *count.get_or_insert(0) += 1;
    }

    fn compare_named<T: PartialEq>(&mut self, noun: &str, [old, new]: [BTreeMap<&str, T>; 2]) {
        let mut names = [Vec::new(), Vec::new(), Vec::new()];
        for (name, settings) in &old {
            match new.get(name) {
                None => names[0].push(name),
                Some(other) if other != settings => names[1].push(name),
                Some(_) => {}
            }
        }
        names[2].extend(new.keys().filter(|name| !old.contains_key(*name)));
        for (list, names) in [&mut self.removed, &mut self.replaced, &mut self.added]
            .into_iter()
            .zip(names)
        {
            if names.len() > MAX_NAMED {
                list.push(ChangedSetting::new(format!("{} {noun}s", names.len())));
            } else {
                list.extend(
                    names
                        .iter()
                        .map(|name| ChangedSetting::new(format!("{noun} `{name}`"))),
                );
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Leaves out the delays of paths.
    #[must_use]
    pub fn without_delays(mut self) -> Self {
        for list in [&mut self.removed, &mut self.replaced, &mut self.added] {
            list.retain(|setting| setting.what != DELAY);
        }
        self
    }

    /// Lists what is removed, what is replaced and what is added, each as `None` if nothing is.
    pub fn lists(&self) -> [Option<String>; 3] {
        [&self.removed, &self.replaced, &self.added].map(|list| {
            let all: Vec<String> = list.iter().map(ToString::to_string).collect();
            (!all.is_empty()).then(|| all.join(", "))
        })
    }

    /// Returns notes on what a command removes, and on what it replaces besides delays. The end of
    /// a rule is a warning, as someone else may rely on it.
    pub fn notes(&self, is_dry_run: bool) -> Vec<Message> {
        let (removal, replacement) = if is_dry_run {
            ("would remove", "would replace")
        } else {
            ("removes", "replaces")
        };
        let mut others = self.clone();
        others.replaced.retain(|setting| setting.what != DELAY);
        let [removed, replaced, _] = others.lists();
        let label = if self.removes_rules {
            Message::warning
        } else {
            Message::note
        };
        let removed = removed.map(|list| label(format!("this {removal} {list}")));
        let replaced = replaced.map(|list| Message::note(format!("this {replacement} {list}")));
        removed.into_iter().chain(replaced).collect()
    }
}

impl ChangedSetting {
    pub const fn new(what: String) -> Self {
        Self {
            what,
            paths: None,
            nodes: None,
        }
    }
}

fn keys(names: &BTreeSet<String>) -> BTreeMap<&str, &String> {
    names.iter().map(|name| (name.as_str(), name)).collect()
}

/// Describes how losses depend on each other, if they do.
fn loss_pattern(path: &Impairment) -> Option<String> {
    match path.loss {
        LossModel::None => None,
        LossModel::Random(share) => {
            (share.correlation.billionths() > 0).then(|| share.correlation.to_string())
        }
        // The other parameters follow from the share of lost packets.
        LossModel::Gilbert(model) => Some(format!("{} {}", model.to_good, model.bad_loss)),
        LossModel::States(model) => Some(format!("{} {} {}", model.p31, model.p32, model.p23)),
    }
}
