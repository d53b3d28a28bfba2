//! The lab of `longhaul wrap`: a command runs on the node `client`, and all its packets take the
//! paths to and from the node `server`.
//!
//! ```text
//! command ── lo ──┬─ its own servers, back on lo
//!                 └─ server ── relays ── the machine's loopback
//!         ── eth0 ── server ── gateway ── other destinations
//! ```

mod bypass;
mod drain;
mod other_hosts;
mod recording;
mod relay;
mod saved_selection;
mod selection;
mod ssh_config;
mod startup;
mod summary;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, PipeWriter, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::panic;
use std::process::{Command, ExitStatus};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use nix::sched::{CloneFlags, setns};
use nix::unistd::{getegid, geteuid};

use self::bypass::Bypass;
use self::drain::{Drained, LabSockets};
use self::other_hosts::{OtherHosts, ipv6_warning};
use self::recording::Recording;
use self::relay::Relays;
pub use self::relay::{PublishedPort, RelayFailure};
pub use self::saved_selection::SavedSelection;
pub use self::selection::{ServerSelection, named_services};
use self::ssh_config::SshConfigCopies;
pub use self::startup::{Reach, start_lab};
pub use self::summary::WrapSummary;
use longhaul_agent::lab_link;
use longhaul_core::child::Child;
use longhaul_core::log::OrLog;
use longhaul_core::sync::lock;
use longhaul_core::topology::{Node, NodeName};
use longhaul_netns::addressing::hardware_address;
use longhaul_netns::exec::SignalForwarder;
use longhaul_netns::gateway::no_masquerading;
use longhaul_netns::lab_process::raise_file_limit;
use longhaul_netns::masquerade::masquerade;
use longhaul_netns::wrapper_lab::{CLIENT, SERVER};
use longhaul_netns::{Lab, NODE_INTERFACE, addressing, enter_network, enter_user, loopback_counts};
use longhaul_tc::line::loopback::{BridgeActivity, BridgeEnd, LoopbackBridge, source_address};
use longhaul_tc::namespaces::enter_user_namespace;
use longhaul_tc::nftables::{Hook, Rule, TableEdit, TableLifetime};
use longhaul_tc::tcp_sockets::ephemeral_ports;
use longhaul_testbed::TestbedError;
use longhaul_testbed::enclosing_job::LAB_VARIABLE;
use longhaul_testbed::error::system;

/// Settings under `/proc/sys/net/ipv4`, which a new namespace inherits from the machine. Loopback
/// addresses must be accepted from `lo` alone, also for connected UDP sockets.
const SYSCTLS: [(&str, u8); 9] = [
    ("conf/all/rp_filter", 0),
    ("conf/lo/rp_filter", 0),
    ("conf/all/route_localnet", 0),
    ("conf/eth0/route_localnet", 0),
    ("conf/lo/route_localnet", 1),
    ("conf/all/accept_local", 0),
    ("conf/eth0/accept_local", 0),
    ("conf/lo/accept_local", 1),
    ("ip_early_demux", 0),
];

/// Settings with which the server node forwards packets, without telling the client a shorter way.
const ROUTER_SYSCTLS: [(&str, u8); 3] = [
    ("ip_forward", 1),
    ("conf/all/send_redirects", 0),
    ("conf/eth0/send_redirects", 0),
];

/// Time for which a server must have listened in vain before it is reported.
const UNVISITED_TIME: Duration = Duration::from_secs(1);
const BRIDGE_POLL: Duration = Duration::from_micros(200);

/// Returns the two nodes.
pub fn nodes() -> Vec<Node> {
    let names: Vec<NodeName> = [CLIENT, SERVER]
        .iter()
        .flat_map(|name| name.parse())
        .collect();
    addressing::nodes(&names)
}

#[derive(Debug, Default)]
pub struct WrapConfig {
    /// True if the lab has a gateway to other hosts.
    pub has_outside: bool,
    pub selection: ServerSelection,
    pub published: Vec<PublishedPort>,
    /// The file for a capture of the command's packets.
    pub capture: Option<File>,
}

/// The network of a wrapped command.
pub struct WrappedNetwork {
    lab: String,
    client: OwnedFd,
    /// The user and group to become again, if the lab has a user namespace.
    identity: Option<(u32, u32)>,
    ssh: SshConfigCopies,
    selection: ServerSelection,
    bypass: Option<Bypass>,
    other_hosts: Option<OtherHosts>,
    recording: Option<Recording>,
    relays: Relays,
    activity: Arc<Mutex<BridgeActivity>>,
    sockets: LabSockets,
    /// Wakes the bridge, and stops it when it is closed.
    control: PipeWriter,
    bridge: JoinHandle<Result<(), TestbedError>>,
}

impl WrappedNetwork {
    /// Connects the loopback interfaces. The calling process must be single-threaded, as it enters
    /// the lab's user namespace.
    pub fn connect(lab: &mut Lab, config: WrapConfig) -> Result<Self, TestbedError> {
        let WrapConfig {
            has_outside,
            selection,
            published,
            capture,
        } = config;
        let client = lab.namespaces(0)?;
        let server = lab.namespaces(1)?;
        let gateway = has_outside.then(|| lab.gateway()).transpose()?;
        SavedSelection::save(&selection, &lab.info().name)?;
        let own = (geteuid().as_raw(), getegid().as_raw());
        let mut ssh = SshConfigCopies::default();
        if let Some(user) = &client.user {
            ssh = SshConfigCopies::prepare(&lab.info().name);
            enter_user(user)?;
        }
        let (near, far) = thread::scope(|scope| {
            let near = scope.spawn(|| prepare_node(&client.net, 0));
            let far = scope.spawn(|| {
                let end = prepare_node(&server.net, 1)?;
                has_outside.then(route_outside).transpose()?;
                let needs_bypass = has_outside && !selection.is_everything();
                let bypass =
                    needs_bypass.then(|| Bypass::build(&client.net, &server.net, &selection));
                Ok::<_, TestbedError>((end, bypass.transpose()?))
            });
            (joined(near.join()), joined(far.join()))
        });
        let near = near?;
        let (far, bypass) = far?;
        let (relays, mut locator) = Relays::start(&client.net, &server.net, &published)?;
        let gateway = gateway.as_ref().map(|gateway| &gateway.net);
        let other_hosts = gateway
            .map(|gateway| OtherHosts::connect(gateway, &locator))
            .transpose()
            .map_err(system("cannot read the gateway's routes"))?;
        let ports = published.iter().map(|published| published.port).collect();
        let sockets = LabSockets::open([&client.net, &server.net], gateway, ports)?;
        let recording = capture
            .map(|file| Recording::start(lab, file))
            .transpose()?;
        let (commands, control) = io::pipe().map_err(system("cannot create a pipe"))?;
        let activity = Arc::<Mutex<BridgeActivity>>::default();
        let counted = Arc::clone(&activity);
        loopback_counts::serve(&longhaul_netns::folder(&lab.info().name)?, move || {
            lock(&counted).classes.clone()
        })
        .map_err(system("cannot offer the counts of packets"))?;
        let shared = Arc::clone(&activity);
        let impaired = selection.clone();
        let bridge = thread::spawn(move || {
            enter_network(&server.net)?;
            let bridge = LoopbackBridge { ends: [near, far] };
            let carried = bridge.run(
                commands.as_fd(),
                &shared,
                |ends| locator.is_relayed(ends),
                |address| impaired.selects(address),
            );
            carried.map_err(system("cannot carry the packets of the loopback interface"))?;
            bridge.ends.into_iter().for_each(BridgeEnd::close);
            Ok(())
        });
        Ok(Self {
            lab: lab.info().name.clone(),
            identity: client.user.is_some().then_some(own),
            client: client.net,
            ssh,
            selection,
            bypass,
            other_hosts,
            recording,
            relays,
            activity,
            sockets,
            control,
            bridge,
        })
    }

    /// Returns warnings about what will not work as it does outside.
    pub fn warnings(&self) -> Vec<String> {
        let relay = self
            .other_hosts
            .as_ref()
            .and_then(|hosts| hosts.warning.clone());
        self.ssh.warning().into_iter().chain(relay).collect()
    }

    /// Starts `command` in the client's network. Everything else stays that of this process.
    pub fn spawn(&self, mut command: Command, signals: &SignalForwarder) -> io::Result<Child> {
        command.env(LAB_VARIABLE, &self.lab);
        let network = self.client.try_clone()?;
        let identity = self.identity;
        let ssh = self.ssh.clone();
        let child = signals.spawn(command, move || {
            setns(&network, CloneFlags::CLONE_NEWNET)?;
            ssh.mount()?;
            identity.map_or(Ok(()), |(user, group)| {
                enter_user_namespace(user, group).map_err(io::Error::other)
            })
        })?;
        // Each relayed connection takes two descriptors. The command keeps the original limit.
        raise_file_limit();
        Ok(child)
    }

    /// Waits for the command, and reports each port on which it listens without a connection.
    pub fn wait(
        &self,
        child: Child,
        signals: &SignalForwarder,
        mut on_unvisited: impl FnMut(u16) + Send,
    ) -> io::Result<ExitStatus> {
        let Self {
            relays, activity, ..
        } = self;
        let (running, exited) = mpsc::channel::<()>();
        thread::scope(|scope| {
            scope.spawn(move || {
                let mut reported = BTreeSet::new();
                let mut earlier: Vec<u16> = Vec::new();
                while exited.recv_timeout(UNVISITED_TIME) == Err(RecvTimeoutError::Timeout) {
                    let ports = relays.unvisited_ports(&lock(activity));
                    for port in &ports {
                        if earlier.contains(port) && reported.insert(*port) {
                            on_unvisited(*port);
                        }
                    }
                    earlier = ports;
                }
            });
            let status = signals.wait(child);
            drop(running);
            status
        })
    }

    /// Lets the data that the command has sent arrive, and disconnects the loopback interfaces.
    /// If that takes long, `on_long_wait` is called once with the limit of the wait.
    pub fn finish(
        self,
        lab: &mut Lab,
        signals: &SignalForwarder,
        on_long_wait: impl FnOnce(Duration),
    ) -> Result<WrapSummary, TestbedError> {
        let drained = self.drain(lab, signals, on_long_wait);
        let faults = drained.and_then(|drained| {
            let faults = lab.faults()?;
            let gaps = lab.gaps()?;
            self.reset_forwarded(lab)?;
            Ok((drained, faults, gaps))
        });
        let relays_other_hosts = self.relays_other_hosts();
        let capture_warning = self.recording.and_then(Recording::finish);
        let (Drained { statuses, warning }, faults, gaps) = faults?;

        let mut warnings: Vec<_> = warning.into_iter().chain(capture_warning).collect();
        warnings.extend(summary::leftover_warning(&self.client));
        warnings.extend(self.relays.failures().iter().map(ToString::to_string));
        drop(self.control);
        joined(self.bridge.join())?;

        let activity = lock(&self.activity).clone();
        let mut servers: Vec<_> = activity.packets.keys().copied().collect();
        if let Some(bypass) = &self.bypass {
            servers.extend(bypass.servers()?);
        }
        warnings.extend(ipv6_warning(&self.client, &servers));
        let mut summary = WrapSummary::new(&statuses, &activity, &self.selection, &servers);
        if self.selection.is_everything()
            && let Some(ports) = ephemeral_ports().or_log("cannot read the ephemeral ports")
        {
            summary.question_ephemeral_ports(&ports);
        }
        if relays_other_hosts {
            summary.mark_other_hosts(&servers);
        }
        summary.warnings.extend(warnings);
        summary.evidence.faults = faults;
        summary.evidence.gaps = gaps;
        Ok(summary)
    }

    fn relays_other_hosts(&self) -> bool {
        self.other_hosts
            .as_ref()
            .is_some_and(|hosts| hosts.is_relayed)
    }

    /// Returns once the bridge has carried the frames that are waiting for it.
    fn synchronise_bridge(&self) -> Result<(), TestbedError> {
        let before = lock(&self.activity).wakeups;
        (&self.control)
            .write_all(&[0])
            .map_err(system("cannot carry the packets of the loopback interface"))?;
        while lock(&self.activity).wakeups == before && !self.bridge.is_finished() {
            thread::sleep(BRIDGE_POLL);
        }
        Ok(())
    }
}

fn joined<T>(result: thread::Result<T>) -> T {
    result.unwrap_or_else(|panic| panic::resume_unwind(panic))
}

fn write_sysctls(settings: &[(&str, u8)]) -> Result<(), TestbedError> {
    settings.iter().try_for_each(|(name, value)| {
        let file = format!("/proc/sys/net/ipv4/{name}");
        fs::write(&file, value.to_string()).map_err(system(format!("cannot write {file}")))
    })
}

/// Moves the calling thread into a node, and takes over the packets of its loopback interface.
fn prepare_node(network: &OwnedFd, node: usize) -> Result<BridgeEnd, TestbedError> {
    enter_network(network)?;
    write_sysctls(&SYSCTLS)?;
    let failed =
        |error: &dyn std::error::Error| format!("cannot impair the loopback interface: {error}");
    let capture = longhaul_tc::divert_loopback().map_err(|error| failed(&error))?;
    Ok(
        BridgeEnd::open(capture, NODE_INTERFACE, hardware_address(node))
            .map_err(|error| failed(&error))?,
    )
}

/// Makes the calling thread's node the router between the client and the gateway.
fn route_outside() -> Result<(), TestbedError> {
    write_sysctls(&ROUTER_SYSCTLS)?;
    let client = lab_link::addresses(0).ipv4.octets();
    let table = masquerade("longhaul-wrap", &client, TableLifetime::WithNamespace)
        .map_err(no_masquerading)?;
    // The bridge delivers its frames itself. Here, those to the client's own address would be
    // routed back, and a second copy of each fragment would spoil the reassembly.
    let mut edits = vec![TableEdit::AddChain("in", Some(Hook::Arrival))];
    for is_relayed in [false, true] {
        let bridged = Rule::default()
            .ethernet()
            .hardware_source(source_address(true, is_relayed));
        edits.push(TableEdit::AddRule("in", bridged.discard()));
    }
    table.commit(&edits).map_err(no_masquerading)
}
