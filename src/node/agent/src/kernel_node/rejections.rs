//! Enforces the rejections among a node's rules.
//!
//! Each is an nftables table that answers the first segment of a connection with a reset. That
//! segment and the reset take the emulated paths like any packet. The kernel removes the table when
//! the agent exits.

use std::collections::{BTreeSet, VecDeque};
use std::io;

use super::error::NodeError;
use super::rejected_traffic::{LocalEnds, NodeSurroundings, RejectedTraffic};
use crate::protocol::RejectionTally;
use longhaul_core::log::OrLog;
use longhaul_network::intended::NodeRejection;
use longhaul_shaping::PacketSelector;
use longhaul_tc::namespaces::own_addresses;
use longhaul_tc::nftables::{Hook, Rule, Table, TableEdit, TableFamily, TableLifetime};
use longhaul_tc::tcp_sockets::{TcpSocket, TcpSockets, ephemeral_ports};

const INPUT: &str = "input";
const FORWARD: &str = "forward";
const OUTPUT: &str = "output";
/// The chain that picks the segments with data among those that `--drop-open` drops.
const DROPPED: &str = "dropped";
/// The chain that counts them by their server.
const COUNT: &str = "count";

/// Number of ended rejections that the status still lists.
const KEPT_TALLIES: usize = 64;

/// Number of reset connections for which a later FIN of the client is counted.
const WATCHED_RESETS: usize = 64;

/// Keeps a batch within the default send buffer of a netlink socket.
const EDITS_PER_BATCH: usize = 128;

#[derive(Default)]
pub(super) struct Rejections {
    active: Vec<EnforcedRejection>,
    ended: VecDeque<RejectionTally>,
    /// The number of tables so far.
    tables: u64,
}

struct EnforcedRejection {
    rejection: NodeRejection,
    table: Table,
    has_counter: bool,
    /// The connections that were open at the last command, and at all commands.
    last_open: u64,
    open: u64,
    resets: Vec<ResetConnection>,
}

/// A connection that was open at a command. It is no evidence if its client has closed it before
/// the reset could arrive.
struct ResetConnection {
    /// The index of its selector.
    server: usize,
    was_closed: bool,
}

impl Rejections {
    pub(super) fn len(&self) -> usize {
        self.active.len()
    }

    pub(super) fn tallies(&self) -> Vec<RejectionTally> {
        let active = self.active.iter().map(EnforcedRejection::tally);
        self.ended.iter().cloned().chain(active).collect()
    }

    /// Makes `wanted` the rejections in force.
    pub(super) fn switch(
        &mut self,
        wanted: Vec<NodeRejection>,
        surroundings: NodeSurroundings<'_>,
    ) -> Result<(), NodeError> {
        while let Some(index) = self
            .active
            .iter()
            .position(|known| wanted.iter().all(|own| own.key != known.rejection.key))
        {
            self.end(index)?;
        }

        for rejection in wanted {
            let known = self
                .active
                .iter_mut()
                .find(|known| known.rejection.key == rejection.key);
            match known {
                Some(known) => known.update(rejection, surroundings)?,
                None => self.start(rejection, surroundings)?,
            }
        }
        Ok(())
    }

    fn start(
        &mut self,
        rejection: NodeRejection,
        surroundings: NodeSurroundings<'_>,
    ) -> Result<(), NodeError> {
        tracing::debug!("rejecting {}", rejection.key);
        self.tables += 1;
        let name = format!("longhaul-reject-{}-{}", std::process::id(), self.tables);
        let table = create_table(&name, &rejection, surroundings).map_err(NodeError::Firewall)?;

        let mut enforced = EnforcedRejection {
            rejection,
            table,
            has_counter: true,
            last_open: 0,
            open: 0,
            resets: Vec::new(),
        };
        let outcome = enforced.enforce(surroundings);
        // The rollback of a failed change removes the table.
        self.active.push(enforced);
        outcome
    }

    fn end(&mut self, index: usize) -> Result<(), NodeError> {
        let tally = self.active[index].tally();
        tracing::debug!("no longer rejecting {}", tally.key);
        match self.active[index].table.commit(&[TableEdit::DeleteTable]) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(NodeError::Firewall(error));
            }
            _ => self.active.remove(index),
        };

        if self.ended.len() == KEPT_TALLIES {
            self.ended.pop_front();
        }
        self.ended.push_back(tally);
        Ok(())
    }
}

fn create_table(
    name: &str,
    rejection: &NodeRejection,
    surroundings: NodeSurroundings<'_>,
) -> io::Result<Table> {
    let table = Table::open(TableFamily::Inet, name)?;
    let created = table.commit(&[TableEdit::AddTable(TableLifetime::WithSocket)]);
    if created.is_err() && surroundings.link.is_some() {
        tracing::debug!("this kernel has no tables with owners, so {name} ends with the lab");
        table.commit(&[TableEdit::AddTable(TableLifetime::WithNamespace)])?;
    } else {
        created?;
    }

    let mut chains = vec![TableEdit::AddChain(INPUT, Some(Hook::Input))];
    if rejection.drops_open {
        chains.push(TableEdit::AddChain(OUTPUT, Some(Hook::Output)));
        chains.push(TableEdit::AddChain(DROPPED, None));
        chains.push(TableEdit::AddChain(COUNT, None));
        chains
            .extend(Rule::data_or_syn().map(|rule| TableEdit::AddRule(DROPPED, rule.jump(COUNT))));
    } else if rejection.is_wrapped {
        chains.push(TableEdit::AddChain(FORWARD, Some(Hook::Forward)));
    }
    table.commit(&chains)?;
    Ok(table)
}

impl EnforcedRejection {
    fn tally(&self) -> RejectionTally {
        let counters = self.table.counters().and_then(|counters| {
            let missing = || io::Error::other("the node's firewall has no counter");
            self.has_counter.then_some(counters).ok_or_else(missing)
        });
        let count = |name| {
            counters
                .as_ref()
                .ok()
                .and_then(|all| all.get(&name).copied())
                .unwrap_or(0)
        };

        let stopped: Vec<u64> = (0..self.servers().len())
            .map(|server| count(stopped_counter(server)))
            .collect();
        let mut is_used: Vec<bool> = stopped.iter().map(|count| *count > 0).collect();
        let mut closed = 0;
        for (index, reset) in self.resets.iter().enumerate() {
            if reset.was_closed || count(closed_counter(index)) > 0 {
                closed += 1;
            } else if let Some(is_used) = is_used.get_mut(reset.server) {
                *is_used = true;
            }
        }

        let servers = self.servers().iter().zip(is_used);
        RejectionTally {
            key: self.rejection.key.clone(),
            last_open: self.last_open,
            total: match (self.rejection.drops_open, stopped.iter().sum::<u64>()) {
                // Unlike a reset, silence does not reach a program that sends nothing.
                (true, 0) => 0,
                (true, _) => self.open,
                (false, refused) => self.open.saturating_sub(closed) + refused,
            },
            used_servers: servers
                .filter_map(|(server, is_used)| is_used.then_some(*server))
                .collect(),
            uncounted: counters.err().map(|error| error.to_string()),
        }
    }

    fn servers(&self) -> &[PacketSelector] {
        &self.rejection.servers.only
    }

    /// Follows a repeated command, or a change of the clients.
    fn update(
        &mut self,
        rejection: NodeRejection,
        surroundings: NodeSurroundings<'_>,
    ) -> Result<(), NodeError> {
        let is_repeated = rejection.stated != self.rejection.stated;
        // Connections that were opened after `--drop-open` must keep working.
        let has_new_clients = rejection != self.rejection && !rejection.drops_open;
        self.rejection = rejection;
        if is_repeated {
            self.last_open = 0;
        }
        if is_repeated || has_new_clients {
            self.enforce(surroundings)?;
        }
        Ok(())
    }

    fn enforce(&mut self, surroundings: NodeSurroundings<'_>) -> Result<(), NodeError> {
        let traffic = RejectedTraffic {
            rejection: &self.rejection,
            surroundings,
        };
        let sockets = TcpSockets::open().map_err(NodeError::Reset)?;
        let ends = local_ends(&sockets).map_err(NodeError::Reset)?;

        // A kernel without named counters still rejects, and the tally says so.
        self.has_counter = self.commit(&counters(self.servers())).is_ok();
        let count = if self.rejection.drops_open {
            let open = selected_connections(&sockets, traffic, &ends)?;
            let mut edits = Vec::new();
            for (socket, server) in &open {
                edits.extend(dropping_rules(socket, self.has_counter.then_some(*server)));
            }
            self.commit(&edits)?;
            open.len()
        } else {
            self.commit(&refusing_rules(traffic, self.has_counter))?;
            let resets = self.watch_closings(&sockets, traffic, &ends)?;
            self.resets.extend(resets);
            self.reset(&sockets, traffic, &ends)?
        };
        self.last_open += count as u64;
        self.open += count as u64;
        Ok(())
    }

    /// Lists the connections that are about to be reset, and counts the FINs that are still on
    /// their way.
    fn watch_closings(
        &self,
        sockets: &TcpSockets,
        traffic: RejectedTraffic<'_>,
        ends: &LocalEnds,
    ) -> Result<Vec<ResetConnection>, NodeError> {
        let is_client = |socket: &TcpSocket| traffic.is_client(socket.peer, ends);
        let open = selected_connections(sockets, traffic, ends)?;
        let mut edits = Vec::new();
        for (index, (socket, _)) in (self.resets.len()..WATCHED_RESETS).zip(&open) {
            if self.has_counter && !is_client(socket) {
                let name = closed_counter(index);
                let closing = Rule::default()
                    .connection(socket.peer, socket.local)
                    .closing();
                let rule = TableEdit::AddRule(INPUT, closing.count(&name));
                edits.extend([TableEdit::AddCounter(name), rule]);
            }
        }
        self.commit(&edits)?;

        // A FIN that has arrived before its rule shows in the state.
        let mut live = sockets.connections().map_err(NodeError::Reset)?;
        live.retain(|own| {
            if is_client(own) {
                !own.is_closing
            } else {
                !own.is_peer_closing
            }
        });
        let live: BTreeSet<_> = live.iter().map(|own| (own.local, own.peer)).collect();
        let resets = open.into_iter().map(|(socket, server)| ResetConnection {
            server,
            was_closed: !live.contains(&(socket.local, socket.peer)),
        });
        Ok(resets.collect())
    }

    /// Resets the open connections, and returns their number.
    fn reset(
        &self,
        sockets: &TcpSockets,
        traffic: RejectedTraffic<'_>,
        ends: &LocalEnds,
    ) -> Result<usize, NodeError> {
        let is_selected =
            |socket: &TcpSocket| traffic.select(socket.local, socket.peer, ends).is_some();
        let is_client = |socket: &TcpSocket| traffic.is_client(socket.peer, ends);
        let clients = |is_opening: bool| {
            let mut found = sockets.connections().map_err(NodeError::Reset)?;
            found.retain(|own| is_client(own) && is_selected(own) && own.is_opening == is_opening);
            Ok::<_, NodeError>(found)
        };

        let mut forged = None;
        if self.rejection.is_wrapped {
            // Without the server's answer, a client repeats its first segment, which is refused.
            let answers = clients(true)?.into_iter().map(|socket| {
                let answer = Rule::default().connection(socket.peer, socket.local);
                TableEdit::AddRule(INPUT, answer.accepting().reset())
            });
            self.commit(&answers.collect::<Vec<_>>())?;
            forged = sockets
                .forge_resets(&clients(false)?)
                .or_log("cannot reset the connections to other hosts, so they are aborted");
        }

        let aborted = sockets
            .reset(|socket| is_selected(socket) && !(is_client(socket) && socket.is_opening))
            .map_err(NodeError::Reset)?;
        Ok(forged.unwrap_or_default() + aborted)
    }

    fn commit(&self, edits: &[TableEdit]) -> Result<(), NodeError> {
        edits
            .chunks(EDITS_PER_BATCH)
            .try_for_each(|batch| self.table.commit(batch))
            .map_err(NodeError::Firewall)
    }
}

/// Returns the open connections that `traffic` covers, each with the index of its selector.
fn selected_connections(
    sockets: &TcpSockets,
    traffic: RejectedTraffic<'_>,
    ends: &LocalEnds,
) -> Result<Vec<(TcpSocket, usize)>, NodeError> {
    let open = sockets.connections().map_err(NodeError::Reset)?;
    Ok(open
        .into_iter()
        .filter_map(|socket| {
            let server = traffic.select(socket.local, socket.peer, ends)?;
            Some((socket, server))
        })
        .collect())
}

/// Names the counter of the refused openings, or the dropped segments, of a selector.
fn stopped_counter(server: usize) -> String {
    format!("stopped{server}")
}

fn closed_counter(reset: usize) -> String {
    format!("closed{reset}")
}

fn counters(servers: &[PacketSelector]) -> Vec<TableEdit> {
    (0..servers.len())
        .map(|index| TableEdit::AddCounter(stopped_counter(index)))
        .collect()
}

fn refusing_rules(traffic: RejectedTraffic<'_>, is_counted: bool) -> Vec<TableEdit> {
    let mut refused = Vec::new();
    for (index, server) in traffic.rejection.servers.only.iter().enumerate() {
        for rule in traffic.refused_openings(server) {
            refused.push(if is_counted {
                rule.count(&stopped_counter(index))
            } else {
                rule
            });
        }
    }

    let mut edits = vec![TableEdit::DeleteRules];
    let spared = traffic.spared_openings().into_iter().map(Rule::accept);
    for rule in spared.chain(refused.into_iter().map(Rule::reset)) {
        if traffic.rejection.is_wrapped {
            edits.push(TableEdit::AddRule(FORWARD, rule.clone()));
        }
        edits.push(TableEdit::AddRule(INPUT, rule));
    }
    edits
}

/// Drops the segments of a connection, and counts them for the selector `server`.
fn dropping_rules(socket: &TcpSocket, server: Option<usize>) -> Vec<TableEdit> {
    let TcpSocket { local, peer, .. } = socket;
    let mut edits = Vec::new();
    for (chain, from, to) in [(INPUT, peer, local), (OUTPUT, local, peer)] {
        let segments = Rule::default().connection(*from, *to);
        if let Some(server) = server {
            let counted = segments.clone().count(&stopped_counter(server));
            edits.push(TableEdit::AddRule(COUNT, counted));
            edits.push(TableEdit::AddRule(chain, segments.clone().jump(DROPPED)));
        }
        edits.push(TableEdit::AddRule(chain, segments.discard()));
    }
    edits
}

fn local_ends(sockets: &TcpSockets) -> io::Result<LocalEnds> {
    Ok(LocalEnds {
        addresses: own_addresses()?,
        listening: sockets.listening_ports()?,
        ephemeral: ephemeral_ports()?,
    })
}
