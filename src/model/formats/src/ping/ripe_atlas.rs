//! Reads RIPE Atlas ping results, as a JSON array or JSON Lines. Each probe is a node.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;

use serde_json::Value;

use super::host_results::{HostPingResult, PingTarget, PingedHost};
use super::reply::json_time;
use super::terminal_cleanup::{self, LogCursor};
use super::{ErrorAtLine, PingProblem, PingResultCollector};
use crate::address_list::{AddressList, parse_address};
use crate::csv::delay_cell::excerpt;
use crate::error::{Problem, ReadError};
use crate::format_types::{FormatReader, NamedFormat, PlainFile};
use crate::interpretation_notes::counted;
use crate::read_options::ReadOptions;
use longhaul_core::text_decoding::decode;
use longhaul_core::topology::NodeName;
use longhaul_matrix::DelayMatrix;

pub(crate) const FORMAT: NamedFormat = NamedFormat {
    name: "atlas",
    what: "RIPE Atlas ping results between probes, as JSON",
    reader: FormatReader::Files(parse_atlas),
};

/// Maximum file size in bytes, since parsed JSON needs several times the memory of its text.
pub const MAX_BYTES: usize = 64 << 20;

/// Builds a matrix from the round trips between RIPE Atlas probes. A probe takes its name from the
/// address list, or else from its id.
pub(super) fn parse_atlas(
    files: &[PlainFile],
    addresses: &AddressList,
    options: ReadOptions,
) -> Result<DelayMatrix, ReadError> {
    let mut results = Vec::new();
    let mut remarks = Vec::new();
    for (file, bytes) in files {
        if options.split_rtt.is_none() {
            return Err(ReadError::at_line(file, 0, PingProblem::SplitNeeded));
        }
        let read =
            read(file, bytes).map_err(|(line, problem)| ReadError::at_line(file, line, problem))?;
        remarks.extend(unresolved_note(file, &read));
        results.extend(read);
    }
    // A mesh has one measurement per target, so a probe's address may be in any of the files.
    let names = probe_names(&results, addresses)?;
    remarks.extend(shared_name_note(&names));
    let mut pairs = PingResultCollector::new(with_probes(addresses, &results, &names));
    results.retain(|result| !result.is_unresolved);
    results.sort_by(|a, b| (a.probe, &a.target.host).cmp(&(b.probe, &b.target.host)));
    for result in &results {
        pairs
            .add(result.file, &names[&result.probe], None, &result.target)
            .map_err(|problem| ReadError::at_line(result.file, 0, problem))?;
    }
    let file = files.first().map_or("<none>", |(file, _)| file);
    let mut matrix = pairs.matrix(file, |from, to| {
        PingProblem::NoAtlasResult { from, to }.into()
    })?;
    for remark in remarks {
        matrix.remark(remark);
    }
    Ok(matrix)
}

/// Returns a note on the results dropped because their target could not be resolved.
fn unresolved_note(file: &str, results: &[PingResult<'_>]) -> Option<String> {
    let mut unresolved = results.iter().filter(|result| result.is_unresolved);
    let first = unresolved.next()?;
    Some(format!(
        "{file}: ignored {} whose target could not be resolved, such as `{}` from probe {}",
        counted(1 + unresolved.count(), "result"),
        excerpt(&first.target.host.text),
        first.probe
    ))
}

fn shared_name_note(names: &BTreeMap<u64, NodeName>) -> Option<String> {
    let mut probes = HashMap::new();
    names.iter().find_map(|(probe, name)| {
        let first = probes.insert(name, probe)?;
        Some(format!(
            "probes {first} and {probe} are both named `{name}` in the address list; their \
             results are merged"
        ))
    })
}

/// One ping measurement by one RIPE Atlas probe.
struct PingResult<'a> {
    file: &'a str,
    probe: u64,
    /// The probe's public and local addresses.
    from: [Option<IpAddr>; 2],
    target: PingTarget,
    /// True if the probe failed to resolve the target and so measured nothing.
    is_unresolved: bool,
}

fn read<'a>(file: &'a str, bytes: &[u8]) -> Result<Vec<PingResult<'a>>, ErrorAtLine> {
    if bytes.len() > MAX_BYTES {
        return Err((0, PingProblem::AtlasTooLong(MAX_BYTES >> 20).into()));
    }
    let text = terminal_cleanup::clean(&decode(bytes).map_err(|error| (0, error.into()))?);
    let mut cursor = LogCursor::new(&text);
    let mut results = Vec::new();
    let mut has_json = false;
    while let Some((line, rest)) = cursor.peek() {
        if !starts_json(rest) {
            // Skip prompts and commands, but not a truncated result.
            if cursor.take_line().contains("\"prb_id\":") {
                let message = "the start of this result is missing".to_owned();
                return Err((line, PingProblem::AtlasJson(message).into()));
            }
            continue;
        }
        has_json = true;
        let document = cursor
            .take_json()
            .map_err(|(line, message)| (line, PingProblem::AtlasJson(message).into()))?;
        let entries = match document {
            Value::Array(entries) => entries,
            entry => vec![entry],
        };
        for entry in &entries {
            results.push(PingResult::read(file, entry).map_err(|problem| (0, problem))?);
        }
    }
    if !has_json && !text.trim().is_empty() {
        let message = "no line starts with `[` or `{`".to_owned();
        return Err((0, PingProblem::AtlasJson(message).into()));
    }
    Ok(results)
}

/// Returns `true` if `text` starts with a JSON object or array rather than a prompt such as
/// `[user@host ~]$`.
fn starts_json(text: &str) -> bool {
    match text.strip_prefix('[') {
        Some(list) => list.trim_start().starts_with(['{', '[', ']', '"']),
        None => text.starts_with('{'),
    }
}

impl<'a> PingResult<'a> {
    fn read(file: &'a str, entry: &Value) -> Result<Self, Problem> {
        let kind = entry["type"].as_str().unwrap_or("ping");
        let probe = entry["prb_id"]
            .as_u64()
            .filter(|_| kind == "ping")
            .ok_or_else(|| PingProblem::NoAtlasPing(excerpt(kind)))?;
        // Older firmware has other names for some fields.
        let from = [
            text(entry, &["from"]),
            text(entry, &["src_addr", "srcaddr"]),
        ];
        let to = text(entry, &["dst_addr", "addr"]);
        let name = text(entry, &["dst_name", "name"]).or(to);
        let mut result = HostPingResult {
            sent: entry["sent"].as_u64(),
            answered: entry["rcvd"].as_u64(),
            ..HostPingResult::default()
        };
        let is_silent = result.answered == Some(0);
        match entry["result"].as_array() {
            Some(replies) => {
                for reply in replies.iter().filter(|reply| reply["dup"].is_null()) {
                    result.probe(json_time(&reply["rtt"])?);
                }
            }
            None if !is_silent => result.average = json_time(&entry["avg"])?,
            None => {}
        }
        Ok(Self {
            file,
            probe,
            from: from.map(|text| text.and_then(parse_address)),
            target: PingTarget {
                host: PingedHost::new(name.unwrap_or_default(), to.and_then(parse_address)),
                results: result.into(),
                ..PingTarget::default()
            },
            is_unresolved: !entry["dnserr"].is_null() || to.is_none() && is_silent,
        })
    }
}

fn text<'v>(entry: &'v Value, keys: &[&str]) -> Option<&'v str> {
    keys.iter().find_map(|key| entry[*key].as_str())
}

/// Names each Atlas probe by looking up its addresses in the address list. An unlisted probe is
/// named `probe-ID`.
fn probe_names(
    results: &[PingResult<'_>],
    addresses: &AddressList,
) -> Result<BTreeMap<u64, NodeName>, ReadError> {
    let mut names = BTreeMap::new();
    for result in results {
        let mut own = result.from.iter().flatten();
        let Some(name) = own.find_map(|address| addresses.name_of(*address)) else {
            continue;
        };
        let first = names.entry(result.probe).or_insert_with(|| name.clone());
        if first != name {
            let problem = PingProblem::TwoNames {
                probe: result.probe,
                first: first.clone(),
                second: name.clone(),
            };
            return Err(ReadError::at_line(result.file, 0, problem));
        }
    }
    for result in results {
        if let Entry::Vacant(entry) = names.entry(result.probe) {
            let name = format!("probe-{}", result.probe).parse::<NodeName>();
            entry.insert(name.map_err(|problem| ReadError::at_line(result.file, 0, problem))?);
        }
    }
    Ok(names)
}

/// Returns `addresses` extended with the Atlas probes' own addresses and names.
fn with_probes(
    addresses: &AddressList,
    results: &[PingResult<'_>],
    names: &BTreeMap<u64, NodeName>,
) -> AddressList {
    let mut owners: BTreeMap<IpAddr, BTreeSet<&NodeName>> = BTreeMap::new();
    for result in results {
        for own in result.from.into_iter().flatten() {
            owners.entry(own).or_default().insert(&names[&result.probe]);
        }
    }
    let mut list = addresses.clone();
    for (address, names) in owners {
        // Probes behind one router share its address.
        if let Some(name) = names.first().filter(|_| names.len() == 1)
            && list.name_of(address).is_none()
        {
            list.push((*name).clone(), address);
        }
    }
    list
}
