//! Tables of nftables, written by netlink. The numbers are those of `linux/netfilter/nf_tables.h`.

mod packet_log;
mod rule;
mod set;

use std::collections::BTreeMap;
use std::io;

use nix::sys::socket::SockProtocol;

pub use self::packet_log::{LoggedPacket, PacketLog};
pub use self::rule::{PacketField, Rule};
pub use self::set::SetEdit;
use crate::netlink::raw_socket::{self, DUMP, RawSocket, attribute, nested, number, text};

const SUBSYSTEM: u8 = 10;
const BATCH_BEGIN: u16 = 0x10;
const BATCH_END: u16 = 0x11;
const NEW_TABLE: u8 = 0;
const DELETE_TABLE: u8 = 2;
const NEW_CHAIN: u8 = 3;
const NEW_RULE: u8 = 6;
const DELETE_RULE: u8 = 8;
const NEW_OBJECT: u8 = 18;
const GET_OBJECT: u8 = 19;
const COUNTER: u32 = 1;
const OWNER: u32 = 2;
const CREATE: u16 = 0x400;
const APPEND: u16 = 0x800;

/// The packets that a table sees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TableFamily {
    /// IPv4 and IPv6.
    Inet = 1,
    Ipv4 = 2,
    /// The frames of all bridges.
    Bridge = 7,
}

/// Lifetime of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TableLifetime {
    /// The table lasts as long as its network namespace.
    WithNamespace,
    /// The table is removed with its [`Table`], even if the process is killed. Needs Linux 5.12.
    WithSocket,
}

/// The place of a chain on the way of a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hook {
    /// All packets that arrive, before anything else sees them.
    Arrival,
    /// The first packet of a connection that arrives.
    ArrivalNat,
    /// All packets that leave, after anything else has seen them.
    Departure,
    Input,
    Forward,
    /// Own packets, before their connection is looked up.
    RawOutput,
    /// The first packet of an own connection.
    DestinationNat,
    /// Own packets, after their destination has been translated.
    Output,
    SourceNat,
    /// Frames that enter a bridge, before their destination is translated.
    BridgePrerouting,
    /// Frames between two ports that the firewall has let pass.
    BridgeForward,
    BridgeOutput,
}

/// A change to a table. Adding a table, chain or counter that exists has no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TableEdit {
    AddTable(TableLifetime),
    DeleteTable,
    /// Adds a chain, which without a hook is only the target of jumps.
    AddChain(&'static str, Option<Hook>),
    AddCounter(String),
    /// Appends a rule to a chain.
    AddRule(&'static str, Rule),
    DeleteRules,
    Set(&'static str, SetEdit),
}

/// A handle of a table, which need not exist yet.
#[derive(Debug)]
pub struct Table {
    socket: RawSocket,
    family: TableFamily,
    name: String,
}

impl Table {
    /// Opens the handle in the calling thread's network namespace, which it keeps alive.
    pub fn open(family: TableFamily, name: &str) -> io::Result<Self> {
        Ok(Self {
            socket: RawSocket::open(SockProtocol::NetlinkNetFilter)?,
            family,
            name: name.to_owned(),
        })
    }

    /// Makes all edits at once, or none.
    pub fn commit(&self, edits: &[TableEdit]) -> io::Result<()> {
        let subsystem = [0, 0, 0, SUBSYSTEM];
        let mut batch = raw_socket::message(BATCH_BEGIN, 0, &subsystem);
        batch.extend(edits.iter().flat_map(|edit| self.encode(edit)));
        batch.extend(raw_socket::message(BATCH_END, 0, &subsystem));
        let result = self.socket.exchange(&batch).map(drop);
        tracing::debug!(
            requests = edits.len(),
            ?result,
            "netlink: edit nftables table {}",
            self.name
        );
        result
    }

    /// Returns the number of packets of each counter.
    pub fn counters(&self) -> io::Result<BTreeMap<String, u64>> {
        let request = self.message(GET_OBJECT, DUMP, &[number(3, COUNTER)]);
        self.socket
            .exchange(&request)?
            .iter()
            .map(|body| parse_counter(body).ok_or_else(|| io::ErrorKind::InvalidData.into()))
            .collect()
    }

    fn encode(&self, edit: &TableEdit) -> Vec<u8> {
        match edit {
            TableEdit::AddTable(TableLifetime::WithNamespace) => {
                self.message(NEW_TABLE, CREATE, &[])
            }
            TableEdit::AddTable(TableLifetime::WithSocket) => {
                self.message(NEW_TABLE, CREATE, &[number(2, OWNER)])
            }
            TableEdit::DeleteTable => self.message(DELETE_TABLE, 0, &[]),
            TableEdit::AddChain(name, hook) => {
                let hook = hook.map_or_default(encode_hook);
                self.message(NEW_CHAIN, CREATE, &[text(3, name), hook])
            }
            TableEdit::AddCounter(name) => {
                let attributes = [text(2, name), number(3, COUNTER), nested(4, &[])];
                self.message(NEW_OBJECT, CREATE, &attributes)
            }
            TableEdit::AddRule(chain, rule) => {
                let attributes = [text(2, chain), nested(4, &rule.expressions)];
                self.message(NEW_RULE, CREATE | APPEND, &attributes)
            }
            TableEdit::Set(name, edit) => self.encode_set(name, edit),
            TableEdit::DeleteRules => self.message(DELETE_RULE, 0, &[]),
        }
    }

    fn message(&self, kind: u8, flags: u16, attributes: &[Vec<u8>]) -> Vec<u8> {
        let header = vec![self.family as u8, 0, 0, 0];
        let body = [header, text(1, &self.name), attributes.concat()].concat();
        raw_socket::message(u16::from_be_bytes([SUBSYSTEM, kind]), flags, &body)
    }
}

fn encode_hook(hook: Hook) -> Vec<u8> {
    let (kind, place, priority) = match hook {
        Hook::Arrival => ("filter", 0, -450),
        Hook::ArrivalNat => ("nat", 0, -100),
        Hook::Departure => ("filter", 4, 450),
        Hook::Input => ("filter", 1, 0_i32),
        Hook::Forward => ("filter", 2, 0),
        Hook::RawOutput => ("filter", 3, -300),
        Hook::DestinationNat => ("nat", 3, -99),
        Hook::Output => ("filter", 3, 0),
        Hook::SourceNat => ("nat", 4, 100),
        Hook::BridgePrerouting => ("filter", 0, -200),
        Hook::BridgeForward => ("filter", 2, 200),
        Hook::BridgeOutput => ("filter", 3, 200),
    };
    let place = [number(1, place), attribute(2, &priority.to_be_bytes())];
    [nested(4, &place), text(7, kind)].concat()
}

fn parse_counter(body: &[u8]) -> Option<(String, u64)> {
    let attributes = body.get(4..)?;
    let name = raw_socket::find(attributes, 2)?.strip_suffix(b"\0")?;
    let packets = raw_socket::field(raw_socket::find(raw_socket::find(attributes, 4)?, 2)?, 0)?;
    Some((
        String::from_utf8_lossy(name).into_owned(),
        u64::from_be_bytes(packets),
    ))
}
