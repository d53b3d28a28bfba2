//! Records the IP packets of a node in the pcap format.
//!
//! A packet tap would see a delayed packet twice or not at all, depending on the backend. Netfilter
//! sees each once: outgoing ones before any impairment, and incoming ones after all.

use std::io::{self, Write};
use std::os::fd::AsFd;
use std::time::{Duration, UNIX_EPOCH};

use nix::poll::{PollFd, PollFlags};

use super::{Lab, enter_network, enter_user};
use longhaul_agent::process_control::ready;
use longhaul_tc::line::loopback::source_address;
use longhaul_tc::nftables::{
    Hook, LoggedPacket, PacketField, PacketLog, Rule, Table, TableEdit, TableFamily, TableLifetime,
};
use longhaul_testbed::TestbedError;
use longhaul_testbed::error::system;

/// The longest packet that netfilter logs whole.
const SNAP_LENGTH: u32 = 65_531;
/// The length and the link type of the header of Linux's "cooked" captures.
const COOKED_HEADER: u32 = 16;
const LINUX_SLL: u32 = 113;
/// The pcap magic number for timestamps in nanoseconds.
const MAGIC: u32 = 0xa1b2_3c4d;
const LOOPBACK_INDEX: u32 = 1;
const COUNTER: &str = "logged";
const BATCH: usize = 256;
/// Time within which the kernel has made the node's own copy of a multicast or broadcast.
const COPY_TIME_NS: u128 = 1_000_000;
/// The longest wait of a packet. With the margin, it is less than the period of the timestamps.
const MAX_WAIT_NS: u128 = 3_600_000_000_000;
const CLOCK_MARGIN_NS: u128 = 600_000_000_000;

/// The first bytes of every capture file: a pcap header of version 2.4.
pub const FILE_HEADER: &[u8] = [
    MAGIC.to_le_bytes(),
    [2, 0, 4, 0],
    [0; 4],
    [0; 4],
    (SNAP_LENGTH + COOKED_HEADER).to_le_bytes(),
    LINUX_SLL.to_le_bytes(),
]
.as_flattened();

/// A running capture. The kernel removes its rules with this process.
pub struct Capture {
    table: Table,
    log: PacketLog,
    received: u64,
    /// No waiting packet is much older than this time.
    read_until: u128,
    /// The last multicast or broadcast that the node has sent, with its time.
    last_group_packet: Option<(u128, Vec<u8>)>,
}

impl Capture {
    /// Starts to capture on `node`. The calling process must be single-threaded, as it enters the
    /// lab's user namespace.
    pub fn start(lab: &mut Lab, node: &str) -> Result<Self, TestbedError> {
        let namespaces = lab.namespaces(lab.find_node(node)?)?;
        match namespaces.user.as_ref().map(enter_user) {
            Some(Err(_)) if super::wrapper_lab::is_inside_wrapper() => {
                let name = &lab.info().name;
                let advice = format!(
                    "a wrapped command lacks the privileges to capture; run this outside it, with `--name {name}`"
                );
                return Err(advice.into());
            }
            entered => entered.transpose()?,
        };
        enter_network(&namespaces.net)?;
        Self::open().map_err(system("cannot capture packets (this needs a kernel with nf_tables, NFT_LOG and NETFILTER_NETLINK_LOG)"))
    }

    fn open() -> io::Result<Self> {
        let log = PacketLog::open_up_to(SNAP_LENGTH)?;
        let table = Table::open(
            TableFamily::Inet,
            &format!("longhaul-capture-{}", log.group()),
        )?;
        let logged = |rule: Rule| rule.count(COUNTER).log_with_time(log.group());
        let looped =
            || Rule::default().when(PacketField::InputInterface, &LOOPBACK_INDEX.to_ne_bytes());
        let from = |rule: Rule, is_upstream, is_relayed| {
            rule.hardware_source(source_address(is_upstream, is_relayed))
        };
        // A loopback packet was logged when it was sent, unless a relay of `wrap` has sent it.
        let arrivals = [
            logged(from(looped(), false, true)),
            looped().accept(),
            from(Rule::default(), false, true).accept(),
            from(Rule::default(), false, false).accept(),
            logged(Rule::default()),
        ];
        let mut edits = vec![
            TableEdit::AddTable(TableLifetime::WithSocket),
            TableEdit::AddCounter(COUNTER.to_owned()),
            TableEdit::AddChain("in", Some(Hook::Arrival)),
            TableEdit::AddChain("out", Some(Hook::Departure)),
            TableEdit::AddRule("out", logged(Rule::default())),
        ];
        edits.extend(arrivals.map(|rule| TableEdit::AddRule("in", rule)));
        table.commit(&edits)?;
        Ok(Self {
            table,
            log,
            received: 0,
            read_until: now_ns(),
            last_group_packet: None,
        })
    }

    /// Waits up to `timeout` for packets, writes at most `limit`, and returns their number.
    pub fn copy_to(
        &mut self,
        out: &mut dyn Write,
        limit: u64,
        timeout: Duration,
    ) -> io::Result<u64> {
        ready(
            vec![((), PollFd::new(self.log.as_fd(), PollFlags::POLLIN))],
            timeout,
        )?;
        let packets = self.log.take(BATCH)?;
        self.received += packets.len() as u64;
        let now = now_ns();
        if packets.is_empty() {
            self.read_until = now;
        }
        let mut records = Vec::new();
        let mut count = 0;
        for packet in &packets {
            let time = full_time(packet.mark, self.read_until, now).ok_or_else(|| {
                io::Error::other(
                    "it was held up for over an hour, so the times of the remaining packets are \
                     unknown; write to a file, or keep reading the output",
                )
            })?;
            self.read_until = self.read_until.max(time);
            if count < limit && !self.is_own_copy(packet, time) {
                records.extend(record(packet, time));
                count += 1;
            }
        }
        out.write_all(&records)?;
        out.flush().map(|()| count)
    }

    /// Stops logging, and writes at most `limit` of the waiting packets. Returns their number.
    pub fn finish(&mut self, out: &mut dyn Write, limit: u64) -> io::Result<u64> {
        self.table.commit(&[TableEdit::DeleteRules])?;
        let mut count = 0;
        loop {
            let before = self.received;
            count += self.copy_to(out, limit - count, Duration::ZERO)?;
            if self.received == before {
                return Ok(count);
            }
        }
    }

    /// Returns the number of packets that were logged, but not received.
    pub fn missed(&self) -> io::Result<u64> {
        let logged: u64 = self.table.counters()?.values().sum();
        Ok(logged.saturating_sub(self.received))
    }

    /// Returns `true` for the copy of a multicast or broadcast that the node sends to itself.
    fn is_own_copy(&mut self, packet: &LoggedPacket, time: u128) -> bool {
        let is_for_group = match packet.bytes[..] {
            [0x40..=0x4f, ..] => matches!(
                packet.bytes.get(16..20),
                Some([224..=255, ..] | [.., 255, 255])
            ),
            _ => packet.bytes.get(24) == Some(&0xff),
        };
        let last = self.last_group_packet.as_ref().filter(|_| is_for_group);
        let is_copy = last
            .is_some_and(|(at, bytes)| *bytes == packet.bytes && time.abs_diff(*at) < COPY_TIME_NS);
        if is_for_group && !is_copy && packet.output != 0 {
            self.last_group_packet = Some((time, packet.bytes.clone()));
        }
        is_copy
    }
}

fn now_ns() -> u128 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos()
}

/// Returns the time in nanoseconds of a packet that was logged with `stamp` between `since` and
/// `now`. Returns `None` if the stamps may have wrapped in that span.
#[allow(clippy::cast_possible_truncation)] // Only the lowest bits are compared.
fn full_time(stamp: u32, since: u128, now: u128) -> Option<u128> {
    // The margin allows for a clock that is set back while packets wait.
    let latest = (now + CLOCK_MARGIN_NS) >> Rule::TIME_SHIFT;
    let time = latest.saturating_sub((latest as u32).wrapping_sub(stamp).into());
    (now.saturating_sub(since) <= MAX_WAIT_NS).then_some(time << Rule::TIME_SHIFT)
}

/// Encodes a packet with the header of its record.
fn record(packet: &LoggedPacket, time_ns: u128) -> Vec<u8> {
    const TO_HOST: u16 = 0;
    const OUTGOING: u16 = 4;
    const NO_HARDWARE: u16 = 0xfffe;
    let bytes = &packet.bytes;
    let word = |offset: usize| {
        bytes
            .get(offset..)
            .and_then(<[u8]>::first_chunk)
            .map_or(0, |word| u32::from(u16::from_be_bytes(*word)))
    };
    let (protocol, stated_length) = match bytes[..] {
        [0x40..=0x4f, ..] => (0x0800, word(2)),
        _ => (0x86dd, word(4) + 40),
    };
    let length = u32::try_from(bytes.len()).unwrap_or(SNAP_LENGTH);
    let [seconds, nanos] = [time_ns / 1_000_000_000, time_ns % 1_000_000_000]
        .map(|part| u32::try_from(part).unwrap_or(u32::MAX));
    let header = [
        seconds,
        nanos,
        COOKED_HEADER + length,
        COOKED_HEADER + length.max(stated_length),
    ];
    let direction = if packet.output == 0 {
        TO_HOST
    } else {
        OUTGOING
    };
    let cooked = [direction, NO_HARDWARE, 0, 0, 0, 0, 0, protocol];
    [
        &header.map(u32::to_le_bytes).concat()[..],
        &cooked.map(u16::to_be_bytes).concat(),
        bytes,
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restores_times_for_an_hour_and_across_an_overflow() {
        for stamp in [0, 7, u32::MAX] {
            let sent = ((5 << 32) + u128::from(stamp)) << Rule::TIME_SHIFT;
            for now in [sent - 5_000, sent, sent + 5_000_000_000, sent + MAX_WAIT_NS] {
                assert_eq!(full_time(stamp, sent, now), Some(sent));
            }
            assert_eq!(full_time(stamp, sent, sent + MAX_WAIT_NS + 1), None);
        }
    }
}
