//! [`AddressList`]: maps addresses to node names, for formats that identify nodes only by address.

use crate::error::SheetErrorExt;
use std::collections::HashMap;
use std::net::IpAddr;

use super::error::{Place, Problem, ReadError};
use longhaul_core::topology::{NameError, NodeName};
use longhaul_sheet::{ColumnMeaning, HeaderRow, Sheet};

/// A list of node names and their addresses. A name may have several addresses, but an address has
/// only one name.
///
/// A host name may be given instead of an address. It is compared with the names in logs and never
/// resolved.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AddressList {
    entries: Vec<(NodeName, IpAddr)>,
    /// The index of each address in `entries`.
    indices: HashMap<IpAddr, usize>,
    /// Nodes keyed by their normalised host names.
    hosts: HashMap<String, NodeName>,
    is_assumed: bool,
}

impl AddressList {
    /// Creates a list from entries that are known to be valid.
    pub fn new(entries: Vec<(NodeName, IpAddr)>) -> Self {
        let mut list = Self::default();
        for (name, address) in entries {
            list.push(name, address);
        }
        list
    }

    /// Creates a list from a lab's default addresses, for use when the user gave no list. Parsers
    /// warn the user if their result depends on these addresses.
    pub fn assumed(entries: Vec<(NodeName, IpAddr)>) -> Self {
        Self {
            is_assumed: true,
            ..Self::new(entries)
        }
    }

    /// Parses `name,address` lines. An optional header may name the columns in any order. `file` is
    /// the name used in errors.
    pub fn parse(file: &str, bytes: &[u8]) -> Result<Self, ReadError> {
        let sheet = Sheet::parse(file, bytes)?;
        // The sheet parser treats a line with only an address as a title. Report it as a missing
        // name.
        if let Some(note) = sheet
            .notes()
            .iter()
            .find(|note| !note.is_comment && note.text.parse::<IpAddr>().is_ok())
        {
            return Err(sheet.read_error(Place::Line(note.line), Problem::Name(NameError::Empty)));
        }
        let mut rows = sheet.rows().peekable();
        let mut name = 0;
        let mut address = 1;
        let columns = rows.peek().and_then(HeaderRow::from_row);
        if let Some(found) = columns
            .as_ref()
            .and_then(|header| header.find(ColumnMeaning::Address))
            && let Some(header) = rows.next()
        {
            address = found.place;
            name = usize::from(address == 0);
            columns
                .iter()
                .try_for_each(|header| header.check(&[ColumnMeaning::Name, ColumnMeaning::Address]))
                .map_err(|(index, problem)| sheet.cell_error(header.line, index, problem))?;
        }
        let mut list = Self::default();
        let mut seen: HashMap<String, u64> = HashMap::new();
        for row in rows {
            if row.len() != 2 {
                return Err(sheet.width_error(&row, "name,address"));
            }
            let node = row
                .get(name)
                .parse::<NodeName>()
                .map_err(|error| sheet.field_error(row.line, name, error))?;
            let text = row.get(address);
            let ip = parse_address(text);
            // An address next to a host name means that the columns are swapped.
            if ip.is_none() && (!is_host_name(text) || parse_address(node.as_str()).is_some()) {
                let problem = Problem::Address(super::csv::delay_cell::excerpt(text));
                return Err(sheet.field_error(row.line, address, problem));
            }
            let key = ip.map_or_else(|| folded(text), |ip| ip.to_string());
            if let Some(first) = seen.insert(key.clone(), row.line) {
                let problem = Problem::ListedTwice { name: key, first };
                return Err(sheet.field_error(row.line, address, problem));
            }
            match ip {
                Some(ip) => list.push(node, ip),
                None => drop(list.hosts.insert(key, node)),
            }
        }
        Ok(list)
    }

    pub(crate) fn push(&mut self, name: NodeName, address: IpAddr) {
        self.indices.entry(address).or_insert(self.entries.len());
        self.entries.push((name, address));
    }

    pub fn entries(&self) -> &[(NodeName, IpAddr)] {
        &self.entries
    }

    pub fn addresses_of<'a>(&'a self, name: &'a NodeName) -> impl Iterator<Item = IpAddr> + 'a {
        self.entries
            .iter()
            .filter(move |(known, _)| known == name)
            .map(|(_, address)| *address)
    }

    pub fn name_of(&self, address: IpAddr) -> Option<&NodeName> {
        let index = self.indices.get(&address)?;
        Some(&self.entries[*index].0)
    }

    /// Finds the node for a host in a log, by address or else by host name.
    pub(crate) fn find(&self, host: &str, address: Option<IpAddr>) -> Option<&NodeName> {
        address
            .and_then(|address| self.name_of(address))
            .or_else(|| self.hosts.get(&folded(host)))
    }

    /// Returns the names of all listed nodes, possibly with duplicates.
    pub(crate) fn names(&self) -> impl Iterator<Item = &NodeName> {
        self.entries
            .iter()
            .map(|(name, _)| name)
            .chain(self.hosts.values())
    }

    pub(crate) fn is_assumed(&self) -> bool {
        self.is_assumed
    }
}

/// Returns a note telling the user that `address` was assumed to belong to `name` (see
/// [`AddressList::assumed`]).
pub(crate) fn assumption_note(address: IpAddr, name: &NodeName) -> String {
    format!(
        "assuming that {address} is `{name}`, by assigning a lab's default addresses to the nodes \
         in command-line order; if that is wrong, pass an address list (`--addresses FILE`)"
    )
}

/// Parses an IP address, ignoring a zone suffix as in `fe80::1%eth0`.
pub(crate) fn parse_address(text: &str) -> Option<IpAddr> {
    text.split('%').next()?.parse().ok()
}

/// Returns `true` if `text` is a host name rather than a mistyped address.
fn is_host_name(text: &str) -> bool {
    let labels: Vec<&str> = text.trim_end_matches('.').split('.').collect();
    let numbers = labels.iter().filter(|label| label.parse::<u32>().is_ok());
    text.chars()
        .all(|c| c.is_alphanumeric() || "-_.".contains(c))
        && text.contains(char::is_alphabetic)
        && !(labels.len() == 4 && numbers.count() == 3)
}

fn folded(host: &str) -> String {
    host.trim_end_matches('.').to_lowercase()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_harness::messages::assert_message;

    #[test]
    fn parses_address_list() {
        let text = b"name,address\n# two families\na,10.0.0.1\na,fd00::1\nb,10.0.0.2\n";
        let list = AddressList::parse("a.csv", text).unwrap();
        let a: NodeName = "a".parse().unwrap();
        let own: Vec<String> = list
            .addresses_of(&a)
            .map(|address| address.to_string())
            .collect();
        assert_eq!(own, ["10.0.0.1", "fd00::1"]);
        assert_eq!(list.name_of("fd00::1".parse().unwrap()), Some(&a));
        for text in [
            "ip;host;\n10.0.0.1;a;\nfd00::1;a;\n10.0.0.2;b;\n",
            "a 10.0.0.1\na fd00::1\nb 10.0.0.2\n",
        ] {
            let other = AddressList::parse("a.csv", text.as_bytes()).unwrap();
            assert_eq!(other, list, "{text}");
        }
    }

    #[test]
    fn address_list_errors_include_location() {
        for case in [
            "a,10.0.0.1,x\n => a.csv:1: the line has 3 fields; expected `name,address`",
            "a,10.0.0.1/24\n => a.csv:1: column 2: `10.0.0.1/24` is not an IP address; write one such as 10.0.0.2 or \
             fd00::2",
            "a,10.0.0.l\n => a.csv:1: column 2: `10.0.0.l` is not an IP address; write one such as 10.0.0.2 or fd00::2",
            "a,10.0.0.1\n10.0.0.2,b\n => a.csv:2: column 2: `b` is not an IP address; write one such as 10.0.0.2 or fd00::2",
            "a,x.example\nb,X.example.\n => a.csv:2: column 2: `x.example` … line 1; remove one",
            "a,10.0.0.1\nb,10.0.0.1\n => a.csv:2: column 2: `10.0.0.1` … line 1; remove one",
            ",10.0.0.1\nb,10.0.0.2\n => a.csv:1: a node name is empty; enter a valid name",
        ] {
            let (text, message) = case.split_once(" => ").unwrap();
            let error = AddressList::parse("a.csv", text.as_bytes()).unwrap_err();
            assert_message(&error.to_string(), message);
        }
    }
}
