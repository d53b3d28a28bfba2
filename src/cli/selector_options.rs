//! The options `--only` and `--except` of `wrap`, `set` and `partition`.

use anyhow::ensure;
use clap::Args;

use longhaul_network::intended::{PortFilter, TrafficSelector};
use longhaul_shaping::ProtocolPorts;

#[derive(Debug, Args)]
pub(super) struct SelectorOptions {
    /// Affect only these ports, such as 5432, 8000-8010 or udp:53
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
}

fn services(selectors: &[TrafficSelector]) -> anyhow::Result<Vec<ProtocolPorts>> {
    let mut all: Vec<ProtocolPorts> = Vec::new();
    for selector in selectors {
        ensure!(
            selector.host.is_none(),
            "`{selector}` names a host, which only `longhaul wrap` can select; here, name the \
             nodes and a port, as in `app db --only 5432`"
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
