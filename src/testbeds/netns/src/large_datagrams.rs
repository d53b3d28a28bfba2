//! Hands fragmented datagrams to `pasta` in one piece.
//!
//! `pasta` takes a first fragment for the whole datagram, and the kernel cuts a datagram that it
//! has reassembled into the same fragments again. So a rule copies the datagram after its
//! translation, and this module sends the copy. The fragments are discarded only at the interface,
//! as dropping the datagram earlier would also drop the state that its answer needs.

use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::thread;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{MsgFlags, send};

use super::gateway::OUTSIDE;
use super::socket_relay::open_sender;
use longhaul_core::log::OrLog;
use longhaul_tc::nftables::{
    Hook, PacketField, PacketLog, Rule, Table, TableEdit, TableFamily, TableLifetime,
};

/// The MTU of the gateway's interface to `pasta`, which is the highest that `pasta` accepts.
pub(super) const OUTSIDE_MTU: u16 = 65_520;

/// The mark of fragments, which their reassembled datagram inherits.
const FRAGMENTED: u32 = 1;
const BATCH: usize = 64;

/// Takes over the large datagrams through the gateway that the calling thread is in.
pub(super) fn serve() -> io::Result<()> {
    let (sender, hardware) = open_sender(OUTSIDE)?;
    let log = PacketLog::open_up_to(u16::MAX.into())?;
    let index = nix::net::if_::if_nametoindex(OUTSIDE)?;
    let fragments = Rule::default().more_fragments().set_mark(FRAGMENTED);
    let datagrams = Rule::default()
        .when(PacketField::OutputInterface, &index.to_ne_bytes())
        .marked(FRAGMENTED)
        .log(log.group());
    thread::Builder::new().spawn(move || forward(&log, &sender, hardware))?;

    Table::open(TableFamily::Ipv4, "longhaul-datagrams")?.commit(&[
        TableEdit::AddTable(TableLifetime::WithNamespace),
        TableEdit::AddChain("in", Some(Hook::Arrival)),
        TableEdit::AddRule("in", fragments),
        TableEdit::AddChain("out", Some(Hook::Departure)),
        TableEdit::AddRule("out", datagrams),
    ])?;
    longhaul_tc::discard_fragments(OUTSIDE).map_err(io::Error::other)
}

fn forward(log: &PacketLog, sender: &OwnedFd, hardware: [u8; 6]) {
    loop {
        let mut waiting = [PollFd::new(log.as_fd(), PollFlags::POLLIN)];
        poll(&mut waiting, PollTimeout::NONE).or_log("cannot wait for large datagrams");

        let packets = log.take(BATCH).or_log("cannot read large datagrams");
        for packet in packets.unwrap_or_default() {
            // `pasta` accepts any destination, and answers to the source.
            let frame = [&[0xff; 6][..], &hardware, &[8, 0], &packet.bytes].concat();
            send(sender.as_raw_fd(), &frame, MsgFlags::empty())
                .or_log("cannot send a large datagram");
        }
    }
}
