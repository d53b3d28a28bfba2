//! Exempts nodes from the HTTP proxy that a program inherits, which no node can reach. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::net::IpAddr;

use longhaul_agent::lab_link::IPV4_NETWORK;

/// The comment that ends the entries of nodes in a hosts file that has other entries too.
pub(super) const END_OF_NODES: &str = "# longhaul: end\n";

const PROXIES: [&str; 4] = ["http_proxy", "https_proxy", "all_proxy", "grpc_proxy"];

/// Maximum length of a list. Linux starts no program with a variable of 128 KiB or more.
const MAX_LIST_BYTES: usize = 120_000;

/// Returns `true` for a variable that names a proxy.
pub(super) fn is_proxy_variable(name: &str) -> bool {
    PROXIES.contains(&name.to_ascii_lowercase().as_str())
}

/// Returns the values of `no_proxy` and `NO_PROXY` for a program that sees the hosts file `hosts`
/// and inherits `environment`.
///
/// A proxy on a node is part of the experiment. Nodes are not exempt from it, even if they were
/// exempt from another proxy for the program's parent.
pub fn proxy_exceptions(
    hosts: impl FnOnce() -> String,
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Vec<(&'static str, String)> {
    let environment: BTreeMap<String, String> = environment
        .into_iter()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .filter(|(_, value)| !value.trim().is_empty())
        .collect();
    let proxies = environment.iter();
    let proxies: Vec<_> = proxies
        .filter(|(name, _)| is_proxy_variable(name))
        .collect();
    if proxies.is_empty() {
        return Vec::new();
    }
    let hosts = hosts();
    let entries = node_entries(&hosts);
    if proxies.iter().any(|(_, proxy)| is_node(proxy, &entries)) {
        let lists = ["no_proxy", "NO_PROXY"].into_iter();
        return lists
            .filter_map(|name| Some((name, without_nodes(environment.get(name)?, &entries)?)))
            .collect();
    }
    let exceptions = exceptions(&entries);
    [("no_proxy", "NO_PROXY"), ("NO_PROXY", "no_proxy")]
        .into_iter()
        .map(|(name, other)| {
            let inherited = environment.get(name).or_else(|| environment.get(other));
            let inherited = inherited.map_or("", String::as_str);
            (name, extend(inherited, &exceptions))
        })
        .collect()
}

/// Removes the nodes from a list to which [`extend`] has added all of them. Returns `None` for any
/// other list, as its nodes are the user's choice.
fn without_nodes(list: &str, entries: &[(IpAddr, Vec<&str>)]) -> Option<String> {
    let mut nodes = entries.to_vec();
    nodes.retain(|(address, _)| !address.is_loopback());
    let added = exceptions(&nodes);
    let added: BTreeSet<&str> = added.iter().map(String::as_str).collect();
    let (removed, kept): (Vec<_>, Vec<_>) = list.split(',').partition(|item| added.contains(item));
    (BTreeSet::from_iter(removed) == added).then(|| kept.join(","))
}

/// Returns the address and the names in each line about a node or the loopback interface.
fn node_entries(hosts: &str) -> Vec<(IpAddr, Vec<&str>)> {
    let nodes = hosts.split(END_OF_NODES).next().unwrap_or_default();
    nodes
        .lines()
        .filter_map(|line| {
            let mut words = line.split_whitespace();
            Some((words.next()?.parse().ok()?, words.collect()))
        })
        .collect()
}

fn is_node(proxy: &str, entries: &[(IpAddr, Vec<&str>)]) -> bool {
    let host = host_of(proxy);
    entries.iter().any(|(address, names)| {
        let is_named = names.iter().any(|name| name.eq_ignore_ascii_case(host));
        !address.is_loopback() && (is_named || host.parse() == Ok(*address))
    })
}

/// Returns the host of `[scheme://][user@]host[:port][/]`.
fn host_of(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let server = rest.rsplit_once('@').map_or(rest, |(_, server)| server);
    let host = match server.strip_prefix('[') {
        Some(bracketed) => bracketed.split(']').next(),
        None => server.split([':', '/']).next(),
    };
    host.unwrap_or_default()
}

/// Lists the names, then the lab's network, then each address.
///
/// Python and older versions of curl ignore networks. An IPv6 network is left out, as httpx
/// rejects the whole list for it.
fn exceptions(entries: &[(IpAddr, Vec<&str>)]) -> Vec<String> {
    let names = entries.iter().flat_map(|(_, names)| names.iter().copied());
    let is_lab = entries.iter().any(|(address, _)| match address {
        IpAddr::V4(address) => IPV4_NETWORK.contains(address),
        IpAddr::V6(_) => false,
    });
    let mut exceptions: Vec<String> = names.map(str::to_owned).collect();
    exceptions.extend(is_lab.then(|| IPV4_NETWORK.trunc().to_string()));
    exceptions.extend(entries.iter().map(|(address, _)| address.to_string()));
    exceptions
}

fn extend(inherited: &str, exceptions: &[String]) -> String {
    // curl recognises the wildcard only if it is the whole list.
    if inherited.trim() == "*" {
        return inherited.to_owned();
    }
    let mut listed: BTreeSet<&str> = inherited.split(',').map(str::trim).collect();
    let mut list = inherited.trim_end_matches([',', ' ']).to_owned();
    for exception in exceptions {
        if list.len() + exception.len() < MAX_LIST_BYTES && listed.insert(exception) {
            list.extend([if list.is_empty() { "" } else { "," }, exception]);
        }
    }
    list
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTS: &str = "127.0.0.1 localhost\n10.77.0.1 a n1\nfd4c:48::1 a n1\n\
                         # longhaul: end\n192.0.2.9 gateway\n";
    const NODES: &str = "localhost,a,n1,10.77.0.0/16,127.0.0.1,10.77.0.1,fd4c:48::1";

    /// Returns the values of `no_proxy` and `NO_PROXY`.
    fn lists(environment: &[(&str, &str)]) -> Vec<String> {
        let environment = environment.iter();
        let environment = environment.map(|(name, value)| (name.into(), value.into()));
        let variables = proxy_exceptions(|| HOSTS.to_owned(), environment);
        variables.into_iter().map(|(_, list)| list).collect()
    }

    #[test]
    fn nodes_are_exempt_from_a_proxy_outside() {
        for proxy in [
            ("http_proxy", "http://127.0.0.1:3128"),
            ("HTTPS_PROXY", "gateway:80"),
            ("ALL_PROXY", "socks5://a:secret@a.example"),
        ] {
            assert_eq!(lists(&[proxy]), [NODES; 2], "{proxy:?}");
        }
    }

    #[test]
    fn inherited_exceptions_are_kept_and_not_repeated() {
        let proxy = ("http_proxy", "gateway");
        let extended = format!(".corp,{NODES}");
        assert_eq!(
            lists(&[proxy, ("NO_PROXY", ".corp,")]),
            [extended.as_str(); 2]
        );
        assert_eq!(
            lists(&[proxy, ("no_proxy", &extended)]),
            [extended.as_str(); 2]
        );
        assert_eq!(
            lists(&[proxy, ("no_proxy", "*"), ("NO_PROXY", ".corp")]),
            ["*", &extended]
        );
    }

    #[test]
    fn nothing_is_set_without_a_proxy_or_with_one_on_a_node() {
        for proxy in [
            "",
            "http://A:3128/",
            "me@10.77.0.1",
            "http://[fd4c:48::1]:80",
        ] {
            assert_eq!(lists(&[("http_proxy", proxy)]), [""; 0], "{proxy}");
        }
    }

    #[test]
    fn proxy_on_a_node_removes_only_the_exceptions_that_were_added() {
        let proxy = ("http_proxy", "a:3128");
        let inherited = format!(".corp,{NODES}");
        assert_eq!(
            lists(&[proxy, ("no_proxy", &inherited), ("NO_PROXY", "n1")]),
            [".corp,localhost,127.0.0.1"]
        );
    }

    #[test]
    fn list_fits_in_a_variable() {
        let names: Vec<String> = (0..1_000).map(|node| format!("{node:0>253}")).collect();
        assert!((100_000..=MAX_LIST_BYTES).contains(&extend("", &names).len()));
    }
}
