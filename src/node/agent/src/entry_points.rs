//! The entry points of the agent, which serves a session on standard input and output.

#[cfg(feature = "cli")]
mod cli;

use std::io::{self, BufReader, Write};
use std::process::ExitCode;
use std::sync::atomic::Ordering;

#[cfg(feature = "cli")]
pub use cli::command;

use super::kernel_node::KernelNode;
use crate::central_line::CentralLineAccess;
use crate::lab_link::LabLink;
use crate::prober::{MAY_BATCH, NodeProber, interrupt};
use crate::session::serve;
use crate::{interface_lock, multicast_routes, privilege};
use longhaul_core::log::OrLog;
use longhaul_measure::StopSignal;
use longhaul_shaping::{CapabilityStatus, KernelCapabilities};
use longhaul_tc as tc;

/// The interface that connects a lab node to the other nodes.
pub const NODE_INTERFACE: &str = "eth0";

/// Serves one session of a lab node. The process that holds the lab open passes the arguments
/// `--interface eth0 --node 0 --nodes 3`, plus `--gateway` if the lab has a gateway.
pub fn serve_lab_node() -> ExitCode {
    let interface = option_value("--interface").unwrap_or_else(|| NODE_INTERFACE.to_owned());
    let has_gateway = std::env::args().any(|arg| arg == "--gateway");
    let [node, nodes] = ["--node", "--nodes"].map(|option| option_value(option)?.parse().ok());
    let link = node.zip(nodes).map(|(node, nodes)| {
        let mut link = LabLink::new(node, nodes, has_gateway);
        link.keeps_line = std::env::args().any(|arg| arg == "--keep-line");
        link.central = CentralLineAccess::from_environment(nodes);
        link
    });
    // Hold the interface lock, so that a keeper started inside the lab node cannot take it over.
    let _lock = interface_lock::hold(&interface);
    // Probing the kernel needs privileges that are dropped next.
    let abilities = given_abilities().unwrap_or_else(tc::abilities::probe);
    if let Err(error) = privilege::reduce() {
        return outcome(Err(io::Error::other(format!("{error:#}"))));
    }
    outcome(run(interface, abilities, link))
}

/// Returns the command-line argument that follows `option`.
fn option_value(option: &str) -> Option<String> {
    std::env::args().skip_while(|arg| arg != option).nth(1)
}

fn outcome(served: io::Result<()>) -> ExitCode {
    match served {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(longhaul_core::terminal::errors(), "error: {error}");
            ExitCode::from(2)
        }
    }
}

fn run(interface: String, abilities: KernelCapabilities, link: Option<LabLink>) -> io::Result<()> {
    if link.is_some() {
        multicast_routes::keep(&interface).map_err(io::Error::other)?;
        tc::line::allow_slowing_senders();
    }
    MAY_BATCH.store(link.is_some(), Ordering::Relaxed);
    let stop = StopSignal::new()?;
    let prober = NodeProber { stop: stop.clone() };
    let mut node = KernelNode::new(interface, Some(abilities)).in_lab(link);
    serve(
        BufReader::new(io::stdin()),
        io::stdout(),
        &mut node,
        prober,
        move |why| interrupt(&stop, why),
    )
}

/// Removes the delays of the lab node whose network namespace the calling thread is in.
pub fn rescue() {
    tc::sweep(NODE_INTERFACE).or_log("cannot clear the node");
}

/// Environment variable that passes the detected kernel features to a lab's agents. They are the
/// same for all agents, and probing them would dominate each agent's start-up time.
const ABILITIES: &str = "LONGHAUL_ABILITIES";

/// Maximum size of a lab whose nodes capture packets with BPF programs. The kernel attaches and
/// detaches programs serially, at about 10 ms each, so larger labs use filters to start and stop
/// faster.
pub const MAX_NODES_WITH_PROGRAMS: usize = 20;

/// Probes the kernel, and returns the environment for the agents of a lab with `nodes` nodes.
pub fn lab_environment(nodes: usize) -> Vec<(String, String)> {
    environment_with(&in_lab(tc::abilities::probe(), nodes))
}

/// Like [`lab_environment`], for the lab of `wrap`, whose start delays the user's command.
pub fn wrap_environment() -> Vec<(String, String)> {
    environment_with(&tc::abilities::probe_quickly())
}

fn environment_with(abilities: &KernelCapabilities) -> Vec<(String, String)> {
    let abilities = serde_json::to_string(abilities);
    Vec::from_iter(abilities.ok().map(|text| (ABILITIES.to_owned(), text)))
}

/// Restricts the detected kernel features to those that agents use in a lab with `nodes` nodes.
fn in_lab(mut abilities: KernelCapabilities, nodes: usize) -> KernelCapabilities {
    if abilities.tcx.is_present() && nodes > MAX_NODES_WITH_PROGRAMS {
        let why = format!(
            "labs of more than {MAX_NODES_WITH_PROGRAMS} nodes capture packets with tc filters, \
             which are faster to set up and remove"
        );
        abilities.tcx = CapabilityStatus::missing(why, "not needed for delays");
    }
    abilities
}

/// Reads the detected kernel features from [`ABILITIES`]. Only lab agents may trust this variable.
fn given_abilities() -> Option<KernelCapabilities> {
    longhaul_core::json::from_str(&std::env::var(ABILITIES).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn has_programs(abilities: KernelCapabilities, nodes: usize) -> bool {
        in_lab(abilities, nodes).tcx.is_present()
    }

    #[test]
    fn large_labs_avoid_bpf_programs() {
        assert!(has_programs(
            KernelCapabilities::all(),
            MAX_NODES_WITH_PROGRAMS
        ));
        assert!(!has_programs(
            KernelCapabilities::all(),
            MAX_NODES_WITH_PROGRAMS + 1
        ));
        let without = KernelCapabilities {
            tcx: CapabilityStatus::missing("old kernel", "none"),
            ..KernelCapabilities::all()
        };
        // If the kernel lacks the capability anyway, its reason is kept.
        assert_eq!(in_lab(without.clone(), 1000).tcx, without.tcx);
    }
}
