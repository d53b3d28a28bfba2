//! Installs the [routes to published ports](longhaul_agent_client::engine::published_ports) in the
//! containers, and reports
//! the packets that the machine relays nevertheless.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use nix::sched::{CloneFlags, setns};

use super::compose::ProjectNode;
use super::project_nodes::ProjectNodes;
use longhaul_agent_client::engine::published_ports::{PublishedPortRoute, counting, redirecting};
use longhaul_core::log::OrLog;
use longhaul_core::topology::NodeName;
use longhaul_tc::nftables::{Table, TableEdit, TableFamily, TableLifetime};
use longhaul_tc::tcp_sockets::TcpSockets;
use longhaul_testbed::port::{DelayGap, MonitorEvent};

/// Minimum time between two reports of relayed packets.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// The tables of a project's containers. The kernel removes them when this is dropped.
#[derive(Default)]
pub(super) struct PortRedirects {
    /// The containers by the PID of their first process.
    redirects: BTreeMap<u32, RedirectTable>,
    /// The containers whose table could not be written. The next update tries again.
    failures: Vec<(NodeName, io::Error)>,
    last_report: Option<Instant>,
}

impl PortRedirects {
    /// Adapts the tables to the running containers. Without the machine as a node there are none.
    pub(super) fn update(&mut self, project_nodes: &ProjectNodes, events: &mut Vec<MonitorEvent>) {
        let Some(machine) = &project_nodes.machine else {
            return;
        };
        let machine = machine.addresses();
        self.failures.clear();
        let mut before = std::mem::take(&mut self.redirects);
        for node in &project_nodes.nodes {
            let Some(pid) = node.container.pid else {
                continue;
            };
            let name = &node.node.name;
            let routes = routes(project_nodes, node);
            let client = match before.remove(&pid) {
                Some(client) => Ok(client),
                None if routes.is_empty() => continue,
                None => RedirectTable::open(name, pid),
            };
            match client.and_then(|client| client.with_routes(&machine, routes)) {
                Ok(client) => _ = self.redirects.insert(pid, client),
                // The container has exited.
                Err(_) if File::open(namespace(pid)).is_err() => {}
                Err(error) => {
                    self.failures.push((name.clone(), error));
                    self.last_report = None;
                }
            }
        }
        for client in before.values_mut() {
            client.report(events);
        }
    }

    /// Reports the packets that were relayed since the last report.
    pub(super) fn report(&mut self, is_final: bool, events: &mut Vec<MonitorEvent>) {
        if is_final
            || self
                .last_report
                .is_none_or(|last| last.elapsed() >= REPORT_INTERVAL)
        {
            self.last_report = Some(Instant::now());
            for (name, error) in &self.failures {
                let cause = format!(
                    "can bypass the delays through published ports, because nftables failed: \
                     {error}; publish the ports on 127.0.0.1 only"
                );
                events.push(MonitorEvent::Gap(DelayGap::now(name.clone(), cause)));
            }
            for client in self.redirects.values_mut() {
                client.report(events);
            }
        }
    }
}

fn routes(project_nodes: &ProjectNodes, client: &ProjectNode) -> BTreeSet<PublishedPortRoute> {
    let mut routes = BTreeSet::new();
    for server in &project_nodes.nodes {
        let ports = project_nodes
            .published
            .get(&server.container.id)
            .into_iter()
            .flatten();
        let peer = server.node.name.as_str();
        routes.extend(ports.filter_map(|port| {
            PublishedPortRoute::find(&client.container, &server.container, peer, *port)
        }));
    }
    routes
}

fn namespace(pid: u32) -> String {
    format!("/proc/{pid}/ns/net")
}

/// The table of one container. Its counters can still be read after the container has exited.
struct RedirectTable {
    name: NodeName,
    table: Table,
    sockets: TcpSockets,
    /// False if the kernel would keep the table after this process, so that it may only count.
    may_redirect: bool,
    machine: Vec<IpAddr>,
    routes: BTreeSet<PublishedPortRoute>,
    reported: BTreeMap<String, u64>,
}

impl RedirectTable {
    fn open(name: &NodeName, pid: u32) -> io::Result<Self> {
        let network = File::open(namespace(pid))?;
        let inside = std::thread::Builder::new().spawn(move || {
            setns(network, CloneFlags::CLONE_NEWNET)?;
            let name = format!("longhaul-{}", std::process::id());
            io::Result::Ok((Table::open(TableFamily::Inet, &name)?, TcpSockets::open()?))
        })?;
        let (table, sockets) = inside
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        let may_redirect = table
            .commit(&[TableEdit::AddTable(TableLifetime::WithSocket)])
            .is_ok();
        if !may_redirect {
            table.commit(&[TableEdit::AddTable(TableLifetime::WithNamespace)])?;
        }
        Ok(Self {
            name: name.clone(),
            table,
            sockets,
            may_redirect,
            machine: Vec::new(),
            routes: BTreeSet::new(),
            reported: BTreeMap::new(),
        })
    }

    fn with_routes(
        mut self,
        machine: &[IpAddr],
        routes: BTreeSet<PublishedPortRoute>,
    ) -> io::Result<Self> {
        if self.machine == machine && self.routes == routes {
            return Ok(self);
        }
        let mut edits = vec![TableEdit::DeleteRules];
        if self.may_redirect {
            edits.extend(redirecting(machine, &routes));
            // Open connections cannot be redirected. Reset them before their packets are counted.
            let (new, others): (Vec<&PublishedPortRoute>, Vec<&PublishedPortRoute>) =
                routes.iter().partition(|route| {
                    route.direct.is_some()
                        && !self.routes.iter().any(|known| {
                            (known.published, known.direct) == (route.published, route.direct)
                        })
                });
            if !new.is_empty() {
                self.table
                    .commit(&[edits.clone(), counting(machine, others)].concat())?;
                // If the kernel cannot reset them, they are reported.
                let _ = self.sockets.reset(|socket| {
                    machine.contains(&socket.peer.ip())
                        && new.iter().any(|route| route.published.accepts(socket.peer))
                });
            }
        }
        edits.extend(counting(machine, &routes));
        self.table.commit(&edits)?;
        self.machine = machine.to_vec();
        self.routes = routes;
        Ok(self)
    }

    fn report(&mut self, events: &mut Vec<MonitorEvent>) {
        let counters = match self.table.counters() {
            Ok(counters) => counters,
            Err(error) => {
                let cause = format!(
                    "may have bypassed the delays through published ports: cannot read its \
                     nftables counters: {error}"
                );
                return events.push(MonitorEvent::Gap(DelayGap::now(self.name.clone(), cause)));
            }
        };
        for (peer, packets) in &counters {
            if *packets > self.reported.get(peer).copied().unwrap_or_default() {
                events.push(MonitorEvent::Gap(DelayGap::now(self.name.clone(), format!(
                    "sent packets to `{peer}` through a published port, which bypasses delays and \
                     partitions; put both containers in the same network, and connect by service \
                     name"
                ))));
            }
        }
        self.reported = counters;
    }
}

impl Drop for RedirectTable {
    fn drop(&mut self) {
        // A table that remains only counts.
        self.table
            .commit(&[TableEdit::DeleteTable])
            .or_log("cannot remove the table of redirects");
    }
}
