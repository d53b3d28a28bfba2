//! The lab of `longhaul wrap`: a command runs on the node `client`, and all its packets take the
//! paths to and from the node `server`.
//!
//! ```text
//! command ── lo ──┬─ its own servers, back on lo
//!                 └─ server ── relays ── the machine's loopback
//!         ── eth0 ── server ── gateway ── other destinations
//! ```

mod relay;

use std::collections::HashSet;
use std::io::{self, PipeWriter};
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use std::{fs, panic};

use nix::sched::{CloneFlags, setns};
use nix::sys::stat::{fstat, stat};
use nix::unistd::{getegid, geteuid};

use self::relay::{ServerLocator, lock};
use super::addressing::{self, hardware_address};
use super::exec::SignalForwarder;
use super::gateway::no_masquerading;
use super::lab_process::raise_file_limit;
use super::masquerade::masquerade;
use super::{
    HostNetworkAccess, LAB_VARIABLE, Lab, LabOptions, NODE_INTERFACE, enter_network, enter_user,
    system, temporary_name, uplink,
};
use crate::judgement::LatenessReport;
use crate::{Testbed, TestbedError};
use longhaul_agent::entry_points::lab_environment;
use longhaul_agent::lab_link;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::child::Child;
use longhaul_core::topology::{Node, NodeName};
use longhaul_tc::line::loopback::{BridgeActivity, BridgeEnd, LoopbackBridge, source_address};
use longhaul_tc::namespaces::enter_user_namespace;
use longhaul_tc::nftables::{Hook, Rule, TableEdit, TableLifetime};
use longhaul_tc::tcp_sockets::TcpSockets;

pub const CLIENT: &str = "client";
pub const SERVER: &str = "server";
/// The source of the lab, in place of a file name.
const SOURCE: &str = "wrap";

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

/// Time for a relay to pass on data that has arrived.
const RELAY_TIME: Duration = Duration::from_millis(200);
/// Time in which TCP sends lost data again, besides round trips.
const RETRANSMIT_TIME: Duration = Duration::from_secs(1);
/// Maximum wait for the data that a command has left on its way.
const MAX_DRAIN: Duration = Duration::from_secs(30);
const DRAIN_POLL: Duration = Duration::from_millis(5);

/// Returns the two nodes.
pub fn nodes() -> Vec<Node> {
    let names: Vec<NodeName> = [CLIENT, SERVER]
        .iter()
        .flat_map(|name| name.parse())
        .collect();
    addressing::nodes(&names)
}

/// Returns `true` if these are the nodes of a wrapped command.
pub fn is_wrapper(nodes: &[Node]) -> bool {
    nodes
        .iter()
        .map(|node| node.name.as_str())
        .eq([CLIENT, SERVER])
}

/// Returns `true` if `wrap` has started this lab.
pub(super) fn is_wrapper_lab(lab: &Lab) -> bool {
    lab.info().source == SOURCE && is_wrapper(&lab.info().nodes)
}

/// Returns `true` if this process belongs to a wrapped command.
pub(super) fn is_inside_wrapper() -> bool {
    let lab = std::env::var(LAB_VARIABLE)
        .ok()
        .and_then(|name| Lab::connect(&name).ok());
    lab.is_some_and(|lab| is_wrapper_lab(&lab))
}

/// Starts the lab. The second result is the reason if only loopback is reachable.
pub fn start_lab() -> Result<(Lab, Option<String>), TestbedError> {
    // All labs use the same addresses, so the outer lab's names would lead to the wrong nodes.
    if let Some(outer) = super::enclosing_lab() {
        return Err(format!(
            "`wrap` cannot run on a node of lab `{outer}`, as it would hide the other nodes; \
             impair this node with `longhaul set NODE`, as in `--profile lte`"
        )
        .into());
    }
    let names: Vec<NodeName> = nodes().into_iter().map(|node| node.name).collect();
    let environment = lab_environment(names.len());
    let start = |outside| {
        let options = LabOptions {
            outside,
            is_wrapper: true,
            ..LabOptions::default()
        };
        Lab::start_with_options(
            &temporary_name(),
            &names,
            SOURCE,
            environment.clone(),
            options,
        )
    };
    let access = HostNetworkAccess::detect().map_err(|error| TestbedError::from(error.to_string()));
    let connected = access.and_then(|outside| {
        let lab = start(Some(outside))?;
        uplink::start(&lab.info().name).map(|()| lab)
    });
    let reason = match connected {
        Ok(lab) => return Ok((lab, None)),
        Err(_) if is_inside_wrapper() => {
            "inside another `wrap`, that means only the servers that were started there".to_owned()
        }
        Err(error) => error.to_string(),
    };
    // Without a default route, programs fail at once instead of waiting for an answer.
    Ok((start(None)?, Some(reason)))
}

/// What a command's packets have met.
#[derive(Debug, Clone, Default)]
pub struct WrapSummary {
    /// Impaired packets from clients and from servers, or `None` if `clear` has removed the counts.
    pub impaired: Option<[u64; 2]>,
    /// Packets on loopback, impaired or not.
    pub carried: u64,
    /// Packets that the emulation sent late or lost by mistake.
    pub lateness: LatenessReport,
    /// Problems that the user must know about.
    pub warnings: Vec<String>,
}

/// The network of a wrapped command.
pub struct WrappedNetwork {
    lab: String,
    client: OwnedFd,
    /// The user and group to become again, if the lab has a user namespace.
    identity: Option<(u32, u32)>,
    activity: Arc<Mutex<BridgeActivity>>,
    stop: PipeWriter,
    bridge: JoinHandle<Result<Option<String>, TestbedError>>,
}

impl WrappedNetwork {
    /// Connects the loopback interfaces. The calling process must be single-threaded, as it enters
    /// the lab's user namespace.
    pub fn connect(lab: &mut Lab, has_outside: bool) -> Result<Self, TestbedError> {
        let (client, server) = (lab.namespaces(0)?, lab.namespaces(1)?);
        let own = (geteuid().as_raw(), getegid().as_raw());
        let machine = open_lookups()?;
        client.user.as_ref().map(enter_user).transpose()?;
        let (near, far) = thread::scope(|scope| {
            let near = scope
                .spawn(|| Ok::<_, TestbedError>((prepare_node(&client.net, 0)?, open_lookups()?)));
            let far = scope.spawn(|| {
                let end = prepare_node(&server.net, 1)?;
                has_outside.then(route_outside).transpose().map(|_| end)
            });
            (joined(near.join()), joined(far.join()))
        });
        let ((near, own_sockets), far) = (near?, far?);
        let (proxies, new_proxies) = mpsc::channel();
        thread::spawn(move || relay::serve(new_proxies));
        let mut locator = ServerLocator {
            own: own_sockets,
            machine,
            proxies,
            proxied: HashSet::new(),
            failure: None,
        };
        let (stopped, stop) = io::pipe().map_err(system("cannot create a pipe"))?;
        let activity = Arc::<Mutex<BridgeActivity>>::default();
        let shared = Arc::clone(&activity);
        let bridge = thread::spawn(move || {
            enter_network(&server.net)?;

            let bridge = LoopbackBridge { ends: [near, far] };
            let carried = bridge.run(stopped.as_fd(), &shared, |ends| locator.is_relayed(ends));
            carried.map_err(system("cannot carry the packets of the loopback interface"))?;
            bridge.ends.into_iter().for_each(BridgeEnd::close);
            Ok(locator.failure)
        });
        Ok(Self {
            lab: lab.info().name.clone(),
            identity: client.user.is_some().then_some(own),
            client: client.net,
            activity,
            stop,
            bridge,
        })
    }

    /// Starts `command` in the client's network. Everything else stays that of this process.
    pub fn spawn(&self, mut command: Command, signals: &SignalForwarder) -> io::Result<Child> {
        command.env(LAB_VARIABLE, &self.lab);
        let (network, identity) = (self.client.try_clone()?, self.identity);
        let child = signals.spawn(command, move || {
            setns(&network, CloneFlags::CLONE_NEWNET)?;
            identity.map_or(Ok(()), |(user, group)| {
                enter_user_namespace(user, group).map_err(io::Error::other)
            })
        })?;
        // Each relayed connection takes two descriptors. The command keeps the original limit.
        raise_file_limit();
        Ok(child)
    }

    /// Lets the data that the command has sent arrive, and disconnects the loopback interfaces.
    pub fn finish(self, lab: &mut dyn Testbed) -> Result<WrapSummary, TestbedError> {
        let mut warnings = Vec::new();
        let statuses = self.drain(lab, &mut warnings)?;
        let left = processes_in(&self.client);
        warnings.extend((left > 0).then(|| {
            format!("the command has left processes behind ({left}), which lose their network now")
        }));
        drop(self.stop);
        warnings.extend(joined(self.bridge.join())?);
        let activity = *lock(&self.activity);
        let [client, server] = [0, 1].map(|node| statuses[node].traffic.unwrap_or_default());
        let LatenessReport(mut lateness) = LatenessReport::from_statuses(&statuses);
        lateness = lateness.in_series(activity.lateness);
        // The backends' counts include the drops of their devices, but do not outlast `clear`.
        lateness.dropped = lateness.dropped.max(client.dropped + server.dropped) + activity.dropped;
        Ok(WrapSummary {
            impaired: statuses
                .iter()
                .all(|status| status.traffic.is_some())
                .then(|| {
                    [(client, server), (server, client)]
                        .map(|(from, to)| from.impaired.max(to.impaired_incoming))
                }),
            carried: activity.carried,
            lateness: LatenessReport(lateness),
            warnings,
        })
    }

    /// Waits for the packets to servers that outlive the command, and returns the final statuses.
    fn drain(
        &self,
        lab: &mut dyn Testbed,
        warnings: &mut Vec<String>,
    ) -> Result<Vec<NodeStatus>, TestbedError> {
        let started = Instant::now();
        loop {
            let statuses = lab.status()?;
            let paths = statuses.iter().flat_map(|status| &status.row.paths);
            let round_trip: Duration = paths
                .map(|path| Duration::from_nanos(path.impairment.delay.as_nanos()))
                .sum();
            let activity = *lock(&self.activity);
            let patience = match activity.undelivered {
                0 => round_trip + RELAY_TIME,
                _ => 2 * round_trip + RETRANSMIT_TIME,
            };
            let is_relaying = activity
                .unanswered_since
                .is_some_and(|since| since.elapsed() < patience);
            let [client, server] = [0, 1].map(|node| statuses[node].traffic.unwrap_or_default());
            let has_other_traffic = client.impaired + server.impaired > activity.carried;
            let is_sending = has_other_traffic && client.held > 0;
            if !is_relaying && !is_sending {
                return Ok(statuses);
            }
            if started.elapsed() > MAX_DRAIN {
                let seconds = MAX_DRAIN.as_secs();
                warnings.push(format!(
                    "data that was still on its way {seconds} s after the command ended is lost"
                ));
                return Ok(statuses);
            }
            thread::sleep(DRAIN_POLL);
        }
    }
}

/// Counts the processes in a network namespace, other than longhaul's.
fn processes_in(network: &OwnedFd) -> usize {
    let identity = |file: &Path| stat(file).ok().map(|file| (file.st_dev, file.st_ino));
    let wanted = fstat(network).ok().map(|file| (file.st_dev, file.st_ino));
    let own = identity(Path::new("/proc/self/exe"));
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    processes
        .map(|entry| entry.path())
        .filter(|process| identity(&process.join("ns/net")) == wanted)
        .filter(|process| {
            identity(&process.join("exe")).is_some_and(|program| Some(program) != own)
        })
        .count()
}

fn joined<T>(result: thread::Result<T>) -> T {
    result.unwrap_or_else(|panic| panic::resume_unwind(panic))
}

fn open_lookups() -> Result<TcpSockets, TestbedError> {
    TcpSockets::open().map_err(system(
        "cannot look up sockets (this needs a kernel with sock_diag)",
    ))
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
    // The client's packets to its own address must not be routed back to it.
    let bridged = Rule::default()
        .ethernet()
        .hardware_source(source_address(true, false));
    let edits = [
        TableEdit::AddChain("in", Some(Hook::Arrival)),
        TableEdit::AddRule("in", bridged.discard()),
    ];
    table.commit(&edits).map_err(no_masquerading)
}
