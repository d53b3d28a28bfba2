//! The options `--only` and `--except` of `wrap`, `set`, `partition`, `reject` and `heal`.

use anyhow::{Context, ensure};
use clap::Args;

use super::testbed_selection::TestbedSelectionArgs;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_jobs::wrap::{PublishedPort, SavedSelection, named_services};
use longhaul_netns::wrapper_lab::name_hosts;
use longhaul_network::intended::{PortFilter, TrafficSelector};
use longhaul_shaping::{PortRange, ProtocolPorts, TransportProtocol};
use longhaul_testbed::evidence::HostNames;
use longhaul_testbed::port::ConnectedTestbed;

#[derive(Debug, Args)]
pub(super) struct SelectorOptions {
    /// Affect only these ports, such as 5432,80-89,udp:53
    ///
    /// Inside `longhaul wrap`, also hosts, such as api.example.com:443.
    #[arg(long, value_name = "PORTS", value_delimiter = ',')]
    pub(super) only: Vec<TrafficSelector>,
    /// Leave these ports as they are
    #[arg(long, value_name = "PORTS", value_delimiter = ',')]
    pub(super) except: Vec<TrafficSelector>,
}

impl SelectorOptions {
    /// Returns the selection for a change between the nodes of `target`.
    pub(super) fn ports(&self, target: &TestbedSelectionArgs) -> anyhow::Result<PortFilter> {
        let wrapper = self.find_wrapper(target)?;
        let only = resolve(&self.only)?;
        if let Some(lab) = wrapper {
            name_hosts(&lab, host_names(&self.only, &only))?;
        }

        let ports = PortFilter {
            only: without_repetitions(&only),
            except: without_repetitions(&resolve(&self.except)?),
            hang: false,
        };
        for (selector, services) in self.only.iter().zip(only) {
            ensure!(
                services.iter().any(|service| ports.selects(*service)),
                "--except leaves nothing of --only {selector}; remove one of them"
            );
        }
        Ok(ports)
    }

    /// Returns the name of the lab of `wrap` if an option names a host, which needs one.
    fn find_wrapper(&self, target: &TestbedSelectionArgs) -> anyhow::Result<Option<String>> {
        let mut selectors = self.only.iter().chain(&self.except);
        let Some(selector) = selectors.find(|selector| selector.host.is_some()) else {
            return Ok(None);
        };
        let refusal = format!(
            "`{selector}` names a host, which can be selected only inside `longhaul wrap`; name the \
             node as an argument, and give the port alone, as in `--only 5432`"
        );
        let testbed = target.connect_to_change().context(refusal.clone())?;
        ensure!(SavedSelection::load(&testbed)?.is_some(), refusal);
        Ok(Some(testbed.identity.name.clone()))
    }

    /// Refuses ports that bypass the network of a `wrap`, and notes that others do.
    pub(super) fn check_bypass(&self, testbed: &ConnectedTestbed) -> anyhow::Result<()> {
        let selection = SavedSelection::load(testbed)?;
        let Some(selection) = selection.filter(|saved| !saved.options.is_empty()) else {
            return Ok(());
        };
        let options = &selection.options;
        let only = resolve(&self.only)?;
        for (selector, services) in self.only.iter().zip(&only) {
            ensure!(
                !services.iter().all(|service| selection.bypasses(*service)),
                "--only {selector} would have no effect, as it bypasses the network of `wrap \
                 {options}`; start `wrap` with options that select it"
            );
        }
        let mut services = only.iter().flatten();
        if self.only.is_empty() || !services.all(|service| selection.includes(*service)) {
            output::eprint([Message::note(format!(
                "this affects only the servers that `wrap {options}` selects"
            ))]);
        }
        Ok(())
    }

    /// Returns a warning if an option names a published port by its number outside.
    pub(super) fn outer_port_warning(&self, published: PublishedPort) -> Option<Message> {
        let PublishedPort { local, port, .. } = published;
        let (option, _) = [("--only", &self.only), ("--except", &self.except)]
            .into_iter()
            .find(|(_, selectors)| has_port(selectors, local) && !has_port(selectors, port))?;
        Some(Message::warning(format!(
            "the published port {local} is port {port} inside; use {option} {port}"
        )))
    }
}

/// Adds the way to name a port to an `error`, if `nodes` was written as `NODE:PORT`.
pub(super) fn with_port_hint(error: anyhow::Error, nodes: Option<&str>) -> anyhow::Error {
    match nodes.and_then(|nodes| nodes.rsplit_once(':')) {
        Some((node, port)) if port.parse::<u16>().is_ok() => error.context(format!(
            "for one port, name only `{node}`, and add `--only {port}`"
        )),
        _ => error,
    }
}

fn has_port(selectors: &[TrafficSelector], port: u16) -> bool {
    PortRange::new(port, port).is_some_and(|range| {
        selectors
            .iter()
            .flat_map(|selector| &selector.services)
            .any(|service| service.covers(&ProtocolPorts::Port(TransportProtocol::Tcp, range)))
    })
}

fn resolve(selectors: &[TrafficSelector]) -> anyhow::Result<Vec<Vec<ProtocolPorts>>> {
    Ok(selectors
        .iter()
        .map(named_services)
        .collect::<Result<_, _>>()?)
}

fn host_names(selectors: &[TrafficSelector], resolved: &[Vec<ProtocolPorts>]) -> HostNames {
    let mut names = HostNames::new();
    for (selector, services) in selectors.iter().zip(resolved) {
        let addresses = services.iter().filter_map(|service| service.host());
        names.extend(addresses.zip(selector.host.iter().cloned().cycle()));
    }
    names
}

fn without_repetitions(services: &[Vec<ProtocolPorts>]) -> Vec<ProtocolPorts> {
    let mut all = services.concat();
    all.sort_unstable();
    all.dedup();
    // A relative change would count twice for a port that a range includes.
    all.iter()
        .copied()
        .filter(|service| {
            !all.iter()
                .any(|wider| wider != service && wider.covers(service))
        })
        .collect()
}
