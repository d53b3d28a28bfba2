//! Combines the tcconfig files of several hosts into one matrix.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use std::net::IpAddr;

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use super::TcconfigProblem;
use super::error::NoMatchingRuleError;
use crate::address_list::{AddressList, assumption_note};
use crate::csv::delay_cell;
use crate::error::{Kind, Place, Problem, ReadError};
use crate::format_types::NodeFile;
use crate::graph::short_unit;
use crate::interpretation_notes::counted;
use crate::json::{OrderedJson, next_string};
use crate::{DelayUnit, ReadOptions};
use longhaul_core::text_decoding::decode;
use longhaul_core::topology::NodeName;
use longhaul_core::units::Delay;
use longhaul_matrix::DelayMatrix;

/// Rates at or above this, in bits per second, count as unlimited. `tcshow` prints a rate for every
/// rule; without `--rate` it is the interface speed: 10 Gbit/s for a veth pair, and at most 32
/// Gbit/s.
const UNLIMITED: f64 = 10e9;

/// netem's default queue limit in packets, which newer tcconfig releases print even if it was not
/// set.
const DEFAULT_LIMIT: f64 = 1_000.0;

/// Builds a matrix from one tcconfig file per node. A path without a matching rule has a delay of
/// 0.
pub fn parse_tcconfig(
    files: &[NodeFile],
    addresses: &AddressList,
    options: ReadOptions,
) -> Result<DelayMatrix, ReadError> {
    let names: Vec<NodeName> = files.iter().map(|(name, ..)| name.clone()).collect();
    let mut delays = Vec::with_capacity(names.len() * names.len());
    let mut comments = Vec::new();
    let mut remarks = Vec::new();
    let mut first_unused = None;
    let mut first_used = None;
    let mut by_name: HashMap<&NodeName, Vec<IpAddr>> = HashMap::new();
    for (name, address) in addresses.entries() {
        by_name.entry(name).or_default().push(*address);
    }
    for (name, file, bytes) in files {
        let rules = HostDelayRules::read(file, bytes, options)?;
        let mut unused = rules.delaying();
        for to in &names {
            if to == name {
                delays.push(Delay::ZERO);
                continue;
            }
            let own = by_name.get(to).map_or(&[][..], Vec::as_slice);
            for address in own {
                if let Some((network, _)) = rules.longest_prefix(*address)
                    && unused.remove(&network)
                {
                    first_used.get_or_insert((*address, to));
                }
            }
            let delay = rules.delay_to(to, own);
            delays.push(delay.map_err(|problem| ReadError::new(file, Place::File, problem))?);
        }
        if let Some(network) = unused.first() {
            first_unused.get_or_insert((file, *network));
            remarks.push(format!(
                "{file}: ignored {} matching no other node's address, such as the one for \
                 {network}",
                counted(unused.len(), "rule")
            ));
        }
        if let [first, second, ..] = &rules.devices[..] {
            remarks.push(format!(
                "{file}: using the rules of both `{first}` and `{second}`, regardless of which \
                 interface leads to a node"
            ));
        }
        for (what, count) in &rules.dropped {
            let rules = counted(*count, "rule");
            comments.push(format!("dropped from {name}: {what} ({rules})"));
        }
    }
    if addresses.is_assumed() {
        match (first_used, first_unused) {
            (Some((address, name)), _) => remarks.push(assumption_note(address, name)),
            (None, Some((file, network))) => {
                let problem = NoMatchingRuleError(network.addr());
                return Err(ReadError::new(file, Place::File, problem));
            }
            (None, None) => {}
        }
    }
    let file = files.first().map_or("<none>", |(_, file, _)| file);
    let mut matrix = DelayMatrix::new(names, delays)
        .map_err(|error| ReadError::new(file, Place::File, error))?;
    matrix.metadata.comments = comments;
    for remark in remarks {
        matrix.remark(remark);
    }
    Ok(matrix)
}

/// One host's tcconfig delay rules, by destination network.
#[derive(Default)]
struct HostDelayRules {
    delays: HashMap<IpNet, Delay>,
    /// The prefix lengths that occur in the rules.
    lengths: BTreeSet<u8>,
    dropped: BTreeMap<String, usize>,
    /// The interfaces that the rules apply to.
    devices: Vec<String>,
}

impl HostDelayRules {
    fn read(file: &str, bytes: &[u8], options: ReadOptions) -> Result<Self, ReadError> {
        let text = &*decode(bytes).map_err(|problem| ReadError::new(file, Place::File, problem))?;
        let document: OrderedJson = serde_json::from_str(text).map_err(|error| {
            let place = Place::Line(error.line() as u64);
            ReadError::new(file, place, TcconfigProblem::Json(error.to_string()))
        })?;
        let mut rules = Self::default();
        let mut locator = KeyLocator {
            text,
            offset: 0,
            next: 0,
        };
        for (device, directions) in locator.object(file, &document)? {
            locator.go_to(device);
            let before = rules.delays.len();
            for (direction, filters) in locator.object(file, directions)? {
                locator.go_to(direction);
                if direction != "outgoing" && direction != "incoming" {
                    let unknown = TcconfigProblem::Direction(delay_cell::excerpt(direction));
                    return Err(locator.error(file, unknown));
                }
                for (filter, attributes) in locator.object(file, filters)? {
                    locator.go_to(filter);
                    let attributes = locator.object(file, attributes)?;
                    rules
                        .add_rule(direction, filter, attributes, options)
                        .map_err(|problem| locator.error(file, problem))?;
                }
            }
            if rules.delays.len() > before {
                rules.devices.push(delay_cell::excerpt(device));
            }
        }
        Ok(rules)
    }

    /// Returns the networks with a non-zero delay.
    fn delaying(&self) -> BTreeSet<IpNet> {
        self.delays
            .iter()
            .filter(|(_, delay)| **delay > Delay::ZERO)
            .map(|(network, _)| *network)
            .collect()
    }

    fn add_rule(
        &mut self,
        direction: &str,
        filter: &str,
        attributes: &[(String, OrderedJson)],
        options: ReadOptions,
    ) -> Result<(), Problem> {
        if attributes.iter().all(|(key, _)| key == "filter_id") {
            return Ok(());
        }
        let mut set = attributes.iter().filter(|(key, value)| is_set(key, value));
        let rule = filter.to_owned();
        if direction == "incoming" {
            if set.next().is_none() {
                return Ok(());
            }
            let problem = TcconfigProblem::Incoming(rule);
            return self.reject_or_drop("rules for incoming packets", problem, options);
        }
        let network = match parse_filter(filter)? {
            RuleFilter::Destination(network) => network,
            RuleFilter::Unsupported(key) => {
                let what = format!("rules with {key}");
                return self.reject_or_drop(
                    &what,
                    TcconfigProblem::Selector { rule, key },
                    options,
                );
            }
        };
        for (key, _) in set.clone().filter(|(key, _)| key != "delay") {
            let what = delay_cell::excerpt(key);
            let rule = rule.clone();
            let key = what.clone();
            self.reject_or_drop(&what, TcconfigProblem::Attribute { rule, key }, options)?;
        }
        // A rule without a delay still shadows the rules of wider networks.
        let found = match set.find(|(key, _)| key == "delay") {
            Some((_, value)) => delay(filter, value)?,
            None => Delay::ZERO,
        };
        Ok(self.add(network, found)?)
    }

    fn reject_or_drop(
        &mut self,
        what: &str,
        problem: TcconfigProblem,
        options: ReadOptions,
    ) -> Result<(), Problem> {
        if !options.ignore_unsupported {
            return Err(problem.into());
        }
        *self.dropped.entry(what.to_owned()).or_default() += 1;
        Ok(())
    }

    fn add(&mut self, network: IpNet, second: Delay) -> Result<(), TcconfigProblem> {
        self.lengths.insert(network.prefix_len());
        match self.delays.insert(network, second) {
            Some(first) if first != second => Err(TcconfigProblem::RuleTwice {
                network,
                first,
                second,
            }),
            _ => Ok(()),
        }
    }

    /// Returns the delay to a node, by longest-prefix match on its addresses.
    fn delay_to(&self, name: &NodeName, addresses: &[IpAddr]) -> Result<Delay, TcconfigProblem> {
        if addresses.is_empty() {
            return Err(TcconfigProblem::NoAddress(name.clone()));
        }
        let found: Vec<Delay> = addresses
            .iter()
            .filter_map(|address| self.longest_prefix(*address))
            .map(|(_, delay)| delay)
            .collect();
        match found.iter().find(|second| **second != found[0]) {
            Some(second) => Err(TcconfigProblem::Ambiguous {
                name: name.clone(),
                first: found[0],
                second: *second,
            }),
            None => Ok(found.first().copied().unwrap_or_default()),
        }
    }

    fn longest_prefix(&self, address: IpAddr) -> Option<(IpNet, Delay)> {
        self.lengths.iter().rev().find_map(|length| {
            let network = IpNet::new(address, *length).ok()?.trunc();
            Some((network, *self.delays.get(&network)?))
        })
    }
}

/// Returns `true` if a rule's attribute has an effect. Older tcconfig releases print `None` for
/// unset attributes.
fn is_set(key: &str, value: &OrderedJson) -> bool {
    if key == "filter_id" || key == "direct_qlen" || *value == OrderedJson::Null {
        return false;
    }
    let Some(text) = value.scalar() else {
        return true;
    };
    if text.is_empty() || text.eq_ignore_ascii_case("none") {
        return false;
    }
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.');
    let (number, unit) = text.split_at(digits.unwrap_or(text.len()));
    let Ok(number) = number.parse::<f64>() else {
        return true;
    };
    match key {
        "rate" => number * factor(unit) < UNLIMITED,
        "limit" => number < DEFAULT_LIMIT,
        "delay" => true,
        _ => number > 0.0,
    }
}

/// Returns a rate unit's value in bits per second. tcconfig treats `G`, `Gbps` and `Gbit` alike.
fn factor(unit: &str) -> f64 {
    match unit.trim().chars().next().map(|c| c.to_ascii_lowercase()) {
        Some('k') => 1e3,
        Some('m') => 1e6,
        Some('g') => 1e9,
        Some('t') => 1e12,
        _ => 1.0,
    }
}

/// The packets that a rule selects.
enum RuleFilter {
    Destination(IpNet),
    /// A filter on something other than the destination network. Holds the filter's key.
    Unsupported(String),
}

/// Parses a filter such as `dst_network=10.0.0.2/32, protocol=ip`, accepting the key spellings of
/// all tcconfig releases.
fn parse_filter(filter: &str) -> Result<RuleFilter, TcconfigProblem> {
    let mut network = None;
    let mut ipv6 = false;
    let parts = filter.split(',').map(str::trim);
    for part in parts.filter(|part| !part.is_empty()) {
        match part.split_once('=').unwrap_or((part, "")) {
            (_, "None") | ("protocol", "ip" | "all") => {}
            ("dst_network" | "dst-network" | "network", text) => network = Some(text),
            ("protocol", "ipv6") => ipv6 = true,
            ("protocol", other) => {
                return Ok(RuleFilter::Unsupported(format!(
                    "protocol={}",
                    delay_cell::excerpt(other)
                )));
            }
            (key, _) => return Ok(RuleFilter::Unsupported(delay_cell::excerpt(key))),
        }
    }
    let Some(text) = network else {
        return Ok(RuleFilter::Destination(if ipv6 {
            IpNet::V6(Ipv6Net::default())
        } else {
            IpNet::V4(Ipv4Net::default())
        }));
    };
    match text
        .parse::<IpNet>()
        .or_else(|_| text.parse::<IpAddr>().map(IpNet::from))
    {
        Ok(network) => Ok(RuleFilter::Destination(network.trunc())),
        Err(_) => Err(TcconfigProblem::Network {
            rule: delay_cell::excerpt(filter),
            network: delay_cell::excerpt(text),
        }),
    }
}

/// Parses a delay given as a string or number. The default unit is milliseconds.
fn delay(filter: &str, value: &OrderedJson) -> Result<Delay, Problem> {
    let Some(text) = value.scalar() else {
        return Err(TcconfigProblem::DelayType(delay_cell::excerpt(filter)).into());
    };
    delay_cell::parse(&short_unit(&text), Kind::OneWay, DelayUnit::Ms).map(Delay::from_nanos)
}

/// Finds the source positions of a JSON document's keys, for error messages. Keys must be visited
/// in document order.
struct KeyLocator<'a> {
    text: &'a str,
    /// Byte offset of the most recently visited key.
    offset: usize,
    next: usize,
}

impl KeyLocator<'_> {
    /// Advances to the next JSON string that equals `key` after unescaping.
    fn go_to(&mut self, key: &str) {
        while let Some((start, end)) = next_string(self.text, self.next) {
            self.offset = start;
            self.next = end;
            let found = serde_json::from_str::<Cow<'_, str>>(&self.text[start..end]);
            if found.is_ok_and(|found| found == key) {
                break;
            }
        }
    }

    /// Returns the entries of `value` or, if it is not an object, an error located at the most
    /// recently visited key.
    fn object<'j>(
        &self,
        file: &str,
        value: &'j OrderedJson,
    ) -> Result<&'j [(String, OrderedJson)], ReadError> {
        if matches!(value, OrderedJson::Object(_)) {
            return Ok(value.entries());
        }
        let problem = TcconfigProblem::Json("expected an object".to_owned());
        Err(self.error(file, problem))
    }

    fn error(&self, file: &str, problem: impl Into<Problem>) -> ReadError {
        let before = self.text[..self.offset].matches('\n').count();
        ReadError::new(file, Place::Line(before as u64 + 1), problem)
    }
}
