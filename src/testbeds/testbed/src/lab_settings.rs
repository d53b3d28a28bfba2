//! The settings of a network file that only a lab provides, and only from its start.

use longhaul_network::intended::{IntendedNetwork, Mtu};

use crate::TestbedError;
use crate::effective_tcp::EffectiveTcpSettings;
use crate::port::node_matching::mismatch;

/// The settings that a testbed provides. The default is that of every testbed but a lab.
#[derive(Debug, Default)]
pub struct LabSettings {
    pub mtu: Option<Mtu>,
    pub tcp: Option<EffectiveTcpSettings>,
    pub shares_links: bool,
}

#[derive(Debug, thiserror::Error)]
enum UnmetSetting {
    #[error("`mtu` is {wanted}, but this lab started with {actual}; {RESTART}")]
    OtherMtu { wanted: Mtu, actual: Mtu },
    #[error("`mtu` applies only to labs; remove it, and set the MTU with `ip link`")]
    MtuWithoutLab,
    #[error("`tcp` differs from this lab, which started with {0}; {RESTART}")]
    OtherTcp(EffectiveTcpSettings),
    #[error("`tcp` applies only to labs; remove it, and configure the nodes with sysctl")]
    TcpWithoutLab,
    #[error(
        "paths share the rates of links only in labs; add --unshared to give each path the full \
         rate of its slowest link"
    )]
    SharedLinks,
}

const RESTART: &str = "start a lab for this file, or remove the field";

impl LabSettings {
    /// Fails if the network from the file `source` needs other settings than these.
    pub fn check(&self, network: &IntendedNetwork, source: &str) -> Result<(), TestbedError> {
        match self.first_unmet(network) {
            Some(setting) => Err(mismatch(format!("{source}: {setting}"))),
            None => Ok(()),
        }
    }

    fn first_unmet(&self, network: &IntendedNetwork) -> Option<UnmetSetting> {
        match (network.mtu(), self.mtu) {
            (Some(_), None) => return Some(UnmetSetting::MtuWithoutLab),
            (Some(wanted), Some(actual)) if wanted != actual => {
                return Some(UnmetSetting::OtherMtu { wanted, actual });
            }
            _ => {}
        }
        match &self.tcp {
            None if !network.tcp().is_empty() => return Some(UnmetSetting::TcpWithoutLab),
            Some(actual) if !actual.satisfies(network.tcp()) => {
                return Some(UnmetSetting::OtherTcp(actual.clone()));
            }
            _ => {}
        }
        (network.needs_shared_links() && !self.shares_links).then_some(UnmetSetting::SharedLinks)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::path::Path;

    use super::*;

    #[expect(
        clippy::default_trait_access,
        reason = "the type is in a crate that this one does not use"
    )]
    fn network(fields: &str) -> IntendedNetwork {
        let text = format!(
            "apiVersion: longhaul/v1\nlinks: {{ab: {{between: [a, b], delay: 5ms{fields}\n"
        );
        let read = |_: &Path| Ok(text.clone().into_bytes());
        IntendedNetwork::load(Path::new("net.yaml"), Default::default(), read).unwrap()
    }

    #[test]
    fn other_testbeds_refuse_the_settings_of_labs() {
        let check = |network: &IntendedNetwork| LabSettings::default().check(network, "net.yaml");
        for (fields, expected) in [
            ("}}\nmtu: 1400", "net.yaml: `mtu` applies only to labs"),
            ("}}\ntcp: {congestion: reno}", "`tcp` applies only to labs"),
            (", rate: 1mbit}}", "add --unshared"),
        ] {
            let error = check(&network(fields)).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        check(&network("}}")).unwrap();
        check(&network(", rate: 1mbit}}").unshared()).unwrap();
    }
}
