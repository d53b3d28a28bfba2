//! Looks up a host's interfaces, its routes, and the addresses of its peers' names.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use crate::host_protocol::{HostInterface, HostRoute, Survey, SurveyRequest};
use longhaul_core::log::OrLog;
use longhaul_tc::netlink::{Connection, NetlinkError, link, route_lookup};

/// The longest wait for the next answer of the resolver, which may be behind a partition.
const RESOLVER_TIMEOUT: Duration = Duration::from_secs(2);
const TOTAL_TIMEOUT: Duration = Duration::from_secs(20);
const RESOLVER_THREADS: usize = 16;

pub(crate) fn run(request: &SurveyRequest) -> Result<Survey, NetlinkError> {
    let mut kernel = Connection::open()?;
    let links = link::list(&mut kernel)?;
    let name_of = |index| {
        links
            .iter()
            .find(|link| link.index == index && !link.loopback)
            .map(|link| link.name.clone())
    };
    let mut survey = Survey {
        names: resolve(&request.names),
        is_in_login: crate::login_scope::is_inside() && crate::privilege::check().is_ok(),
        ..Survey::default()
    };
    for link in links.iter().filter(|link| link.up) {
        let interface = HostInterface {
            kind: link.kind.clone().unwrap_or_default(),
            controller: link.controller.and_then(name_of),
            addresses: link::addresses(&mut kernel, link)?,
            link_local: link::link_local_addresses(&mut kernel, link)?,
            caveats: longhaul_tc::filter_caveats(&mut kernel, link.index)
                .or_log("cannot list the filters of an interface")
                .unwrap_or_default(),
        };
        survey.interfaces.insert(link.name.clone(), interface);
    }
    let conditional = if request.destinations.is_empty() {
        Vec::new()
    } else {
        route_lookup::conditional_routes(&mut kernel)?
    };
    for address in &request.destinations {
        let covering = conditional
            .iter()
            .filter(|route| route.network.contains(address));
        let mut others = covering.clone().map(|route| route.interface);
        // The kernel answers with an error for each kind of unreachable destination.
        let usual = route_lookup::outgoing(&mut kernel, *address)
            .unwrap_or_else(|_| Some((others.next()?, None)));
        if let Some((index, gateway)) = usual
            && let Some(interface) = name_of(index)
        {
            let alternatives = others
                .filter(|other| *other != index)
                .filter_map(name_of)
                .collect();
            survey.routes.insert(
                *address,
                HostRoute {
                    interface,
                    gateway,
                    alternatives,
                    alternative_gateways: covering.filter_map(|route| route.gateway).collect(),
                },
            );
        }
    }
    Ok(survey)
}

fn resolve(names: &BTreeSet<String>) -> BTreeMap<String, Vec<IpAddr>> {
    let (sender, answers) = mpsc::channel();
    for first in 0..names.len().min(RESOLVER_THREADS) {
        let share: Vec<String> = names
            .iter()
            .skip(first)
            .step_by(RESOLVER_THREADS)
            .cloned()
            .collect();
        let sender = sender.clone();
        let look_up = move || {
            for name in share {
                // An alias of ssh is often unknown to the hosts.
                let found = (name.as_str(), 0).to_socket_addrs().into_iter().flatten();
                let addresses = found.map(|address| address.ip()).collect();
                if sender.send((name, addresses)).is_err() {
                    break;
                }
            }
        };
        std::thread::Builder::new()
            .spawn(look_up)
            .or_log("cannot start a thread to resolve names");
    }
    drop(sender);
    let began = Instant::now();
    std::iter::from_fn(|| answers.recv_timeout(RESOLVER_TIMEOUT).ok())
        .take_while(|_| began.elapsed() < TOTAL_TIMEOUT)
        .collect()
}
