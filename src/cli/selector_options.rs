//! The options `--only` and `--except` of `wrap`, `set`, `partition` and `reject`.

use anyhow::ensure;
use clap::Args;

use longhaul_console::output;
use longhaul_jobs::wrap::{PublishedPort, SavedSelection};
use longhaul_network::intended::{PortFilter, TrafficSelector};
use longhaul_shaping::{PortRange, ProtocolPorts, TransportProtocol};
use longhaul_testbed::port::ConnectedTestbed;

#[derive(Debug, Args)]
pub(super) struct SelectorOptions {
    /// Affect only these ports, such as 5432,80-89,udp:53
    #[arg(long, value_name = "PORTS", value_delimiter = ',')]
    pub(super) only: Vec<TrafficSelector>,
    /// Leave these ports as they are
    #[arg(long, value_name = "PORTS", value_delimiter = ',')]
    pub(super) except: Vec<TrafficSelector>,
}

impl SelectorOptions {
    /// Returns the selection for a change between nodes.
    pub(super) fn ports(&self) -> anyhow::Result<PortFilter> {
        let ports = PortFilter {
            only: services(&self.only)?,
            except: services(&self.except)?,
        };
        for selector in &self.only {
            ensure!(
                selector
                    .services
                    .iter()
                    .any(|service| ports.selects(*service)),
                "--except leaves nothing of --only {selector}; remove one of them"
            );
        }
        Ok(ports)
    }

    /// Refuses ports that bypass the network of a `wrap`, and notes that others do.
    pub(super) fn check_bypass(&self, testbed: &ConnectedTestbed) -> anyhow::Result<()> {
        let selection = SavedSelection::load(testbed)?;
        let Some(selection) = selection.filter(|saved| !saved.options.is_empty()) else {
            return Ok(());
        };
        let options = &selection.options;
        for selector in &self.only {
            ensure!(
                !selector
                    .services
                    .iter()
                    .all(|service| selection.bypasses(*service)),
                "--only {selector} would have no effect, as it bypasses the network of `wrap \
                 {options}`; start `wrap` with options that select it"
            );
        }
        let mut services = self.only.iter().flat_map(|selector| &selector.services);
        if self.only.is_empty() || !services.all(|service| selection.includes(*service)) {
            output::eprint([format!(
                "note: this affects only the servers that `wrap {options}` selects"
            )]);
        }
        Ok(())
    }

    /// Returns a warning if an option names a published port by its number outside.
    pub(super) fn outer_port_warning(&self, published: PublishedPort) -> Option<String> {
        let PublishedPort { local, port, .. } = published;
        let (option, _) = [("--only", &self.only), ("--except", &self.except)]
            .into_iter()
            .find(|(_, selectors)| has_port(selectors, local) && !has_port(selectors, port))?;
        Some(format!(
            "warning: the published port {local} is port {port} inside; use {option} {port}"
        ))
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

fn services(selectors: &[TrafficSelector]) -> anyhow::Result<Vec<ProtocolPorts>> {
    let mut all: Vec<ProtocolPorts> = Vec::new();
    for selector in selectors {
        ensure!(
            selector.host.is_none(),
            "`{selector}` names a host, which only the options of `longhaul wrap` can select; \
             give the port alone, as in `--only 5432`"
        );
        all.extend(&selector.services);
    }
    all.sort_unstable();
    all.dedup();
    // A relative change would count twice for a port that a range includes.
    Ok(all
        .iter()
        .copied()
        .filter(|service| {
            !all.iter()
                .any(|wider| wider != service && wider.covers(service))
        })
        .collect())
}
