//! Counters of passed and dropped packets.

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::tc::{TcAttribute, TcMessage, TcStats2, TcXstats};

use super::{KernelTc, device};
use crate::TcError;
use longhaul_core::units::Span;
use longhaul_line::Lateness;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TrafficCounters {
    pub packets: u64,
    /// Outgoing packets that met an impairment, whether or not they survived it.
    pub impaired: u64,
    /// Incoming packets that met a downlink.
    pub impaired_incoming: u64,
    /// Packets that are being delayed or wait in a queue now.
    pub held: u64,
    /// Packets dropped because the emulation ran out of capacity, as opposed to configured loss.
    pub dropped: u64,
    /// True if `dropped` may include configured loss, which netem could not tell apart.
    pub may_include_loss: bool,
    /// Packets that left more than a millisecond late. Always 0 for netem, which does not report
    /// this.
    pub late: u64,
    pub lateness: Lateness,
    /// Packets dropped by a link's configured queue.
    pub queue_drops: u64,
    /// The part of `queue_drops` that a queue discipline dropped before its queue was full.
    pub early_drops: u64,
    /// Packets that a queue discipline marked with ECN.
    pub ecn_marks: u64,
    /// Current queueing delay of the uplink, or `None` without one.
    pub uplink_wait: Option<Span>,
    /// Current queueing delay of the downlink, or `None` without one.
    pub downlink_wait: Option<Span>,
    /// Time until cut paths have delivered their earlier packets, or `None` if they hold none.
    pub cut_wait: Option<Span>,
    /// Time until the delays of the line's packets have ended, or `None` if it holds none.
    pub held_wait: Option<Span>,
}

impl KernelTc {
    /// Reads the counters of the backend and of the downlink's queue.
    pub fn traffic(&mut self) -> Result<TrafficCounters, TcError> {
        let mut traffic = self.outbound()?;
        if let Some(downlink) = &self.downlink {
            let counters = downlink.line.counters();
            traffic.dropped += counters.dropped();
            traffic.impaired_incoming = counters.captured.saturating_sub(counters.unmatched);
            traffic.held += counters.held;
            traffic.late += counters.late;
            traffic.lateness = traffic.lateness + counters.lateness;
            traffic.queue_drops += counters.dropped_queue;
            traffic.early_drops += counters.dropped_early;
            traffic.ecn_marks += counters.marked;
            traffic.downlink_wait = counters.uplink_wait;
            traffic.cut_wait = traffic.cut_wait.max(counters.cut_wait);
        }
        Ok(traffic)
    }

    /// Sums the counters of the delay line and of all netem leaves.
    fn outbound(&mut self) -> Result<TrafficCounters, TcError> {
        let mut traffic = TrafficCounters::default();
        if let Some(line) = &self.line {
            let counters = line.line.try_counters()?;
            // A recreated device counts from 0.
            let device_drops =
                device::lost(&mut self.connection, &line.names)?.saturating_sub(line.lost_before);
            traffic = TrafficCounters {
                packets: counters.emitted,
                impaired: counters.captured.saturating_sub(counters.unmatched),
                impaired_incoming: 0,
                held: counters.held,
                dropped: counters.dropped() + device_drops,
                may_include_loss: false,
                late: counters.late,
                lateness: counters.lateness,
                queue_drops: counters.dropped_queue,
                early_drops: counters.dropped_early,
                ecn_marks: counters.marked,
                uplink_wait: counters.uplink_wait,
                downlink_wait: None,
                cut_wait: counters.cut_wait,
                held_wait: counters.held_wait,
            };
            if line.names.near == self.names.near {
                return Ok(traffic);
            }
        }
        let Some(device) = device::find(&mut self.connection, &self.names, &self.interface)? else {
            return Ok(traffic);
        };
        let list = RouteNetlinkMessage::GetQdisc(TcMessage::default());
        Ok(self
            .connection
            .dump(&list)?
            .into_iter()
            .filter_map(|object| match object {
                RouteNetlinkMessage::NewQdisc(message) => Some(message),
                _ => None,
            })
            .filter(|leaf| {
                let netem = leaf
                    .attributes
                    .iter()
                    .any(|a| matches!(a, TcAttribute::Kind(kind) if kind == "netem"));
                netem
                    && u32::try_from(leaf.header.index)
                        .is_ok_and(|index| index == device.link.index)
            })
            .fold(traffic, |sum, leaf| add(sum, &leaf)))
    }
}

fn add(mut sum: TrafficCounters, leaf: &TcMessage) -> TrafficCounters {
    let statistics = leaf
        .attributes
        .iter()
        .filter_map(|attribute| match attribute {
            TcAttribute::Stats2(statistics) => Some(statistics),
            _ => None,
        });
    let mut drops = 0;
    let mut losses = None;
    for statistic in statistics.flatten() {
        match statistic {
            TcStats2::Basic(basic) => {
                sum.packets += u64::from(basic.packets);
                sum.impaired += u64::from(basic.packets);
            }
            TcStats2::Queue(queue) => {
                drops = u64::from(queue.drops);
                sum.held += u64::from(queue.qlen);
                sum.impaired += drops + u64::from(queue.qlen);
            }
            TcStats2::App(TcXstats::Other(bytes)) => losses = configured_losses(bytes),
            _ => {}
        }
    }
    // The kernel reads the two counters one after the other while packets pass, so a difference
    // does not prove that there were other drops.
    if losses != Some(drops) {
        sum.dropped += drops;
        sum.may_include_loss |= losses != Some(0);
    }
    sum
}

/// Returns the number of packets that netem dropped as configured, from the `tc_netem_xstats` of
/// recent kernels. A loss that cancels a duplicate drops nothing, so both together give `None`.
fn configured_losses(xstats: &[u8]) -> Option<u64> {
    let ([_delayed, lost, _corrupted, duplicated, ..], _) = xstats.as_chunks() else {
        return None;
    };
    let lost = u64::from_ne_bytes(*lost);
    (lost == 0 || u64::from_ne_bytes(*duplicated) == 0).then_some(lost)
}

#[cfg(test)]
mod tests {
    use netlink_packet_route::tc::TcStatsQueue;

    use super::*;

    fn count(drops: u32, xstats: &[u64]) -> (u64, bool) {
        let mut queue = TcStatsQueue::default();
        queue.drops = drops;
        let bytes = xstats.iter().flat_map(|count| count.to_ne_bytes());
        let mut leaf = TcMessage::default();
        leaf.attributes.push(TcAttribute::Stats2(vec![
            TcStats2::App(TcXstats::Other(bytes.collect())),
            TcStats2::Queue(queue),
        ]));
        let traffic = add(TrafficCounters::default(), &leaf);
        (traffic.dropped, traffic.may_include_loss)
    }

    #[test]
    fn separates_configured_loss_only_where_the_counters_prove_it() {
        assert_eq!(count(5, &[90, 5, 0, 0, 0, 0, 0]), (0, false));
        assert_eq!(count(5, &[90, 0, 0, 3, 0, 0, 0]), (5, false));
        assert_eq!(count(6, &[90, 5, 0, 0, 0, 0, 0]), (6, true));
        assert_eq!(count(5, &[90, 5, 0, 3, 0, 0, 0]), (5, true));
        assert_eq!(count(5, &[]), (5, true));
    }
}
