//! Measures link rates by saturating the link and counting what arrives.

use std::io;
use std::net::UdpSocket;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::LargePacketRequest;
use super::packet_sender::is_unanswered;
use super::protocol::{COUNTED, FILLING, RETRY_INTERVAL, ReceiverStats, STREAM_QUERY};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Rate, Span};

/// Sending rate relative to the link's rate, so that its queue fills.
pub(super) const SURPLUS: f64 = 1.5;
/// Time spent filling the link's queue, as a multiple of its maximum queueing delay.
const FILLS_IN: u32 = 2;
const MIN_FILL_TIME: Duration = Duration::from_millis(100);
/// Measurement duration, as a multiple of the link's maximum queueing delay.
const QUEUES: u32 = 10;
const MIN_COUNT_TIME: Duration = Duration::from_secs(1);
const MAX_COUNT_TIME: Duration = Duration::from_secs(5);
/// Datagram size in bytes. Links slower than [`SLOW`] use [`SMALL`] datagrams instead, so that
/// enough arrive in time. Neither is fragmented at the smallest MTU.
const FULL: usize = 1_232;
const SMALL: usize = 200;
const SLOW: Rate = Rate::from_bits_per_second(1_000_000);
/// Maximum sleep between two sends.
const PAUSE: Duration = Duration::from_millis(1);
/// Permitted relative deviation of the rate.
pub(super) const TOLERANCE: f64 = 0.1;
/// Maximum fraction of datagrams that the receiver's socket may drop without invalidating the
/// result.
pub(super) const MAX_MISSED: f64 = 0.01;

/// Parameters of a stream that saturates a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RateTestRequest {
    pub rate: Rate,
    /// Maximum queueing delay of the link.
    pub queue: Span,
}

impl RateTestRequest {
    fn filling(self) -> Duration {
        (self.queue.as_duration() * FILLS_IN).max(MIN_FILL_TIME)
    }

    pub(super) fn counting(self) -> Duration {
        let queues = self.queue.as_duration() * QUEUES;
        queues.clamp(MIN_COUNT_TIME, MAX_COUNT_TIME)
    }

    /// Returns the duration of the stream.
    pub fn takes(self) -> Duration {
        self.filling() + self.counting()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RateTestReport {
    pub offered: Rate,
    /// Received rate including all headers, or `None` if too few datagrams arrived.
    pub received: Option<Rate>,
    /// Datagrams that the receiver's socket dropped.
    pub missed: u32,
    pub counted: u32,
}

/// The reason why a throughput test could not determine the link's rate.
#[derive(Debug, thiserror::Error)]
pub enum RateTestError {
    #[error("too few packets arrived to measure the rate")]
    TooFewPackets,
    #[error("this machine can send only {}, too little to saturate the link", rounded(*offered))]
    SlowSender { offered: Rate },
    #[error("the receiver was too slow and dropped {missed} packets")]
    SlowReceiver { missed: u32 },
}

/// Rounds a measured rate down to three significant digits.
fn rounded(rate: Rate) -> Rate {
    let bits = rate.bits_per_second();
    let step = 10_u64.pow(bits.checked_ilog10().unwrap_or(0).saturating_sub(2));
    Rate::from_bits_per_second(bits - bits % step)
}

/// Intended and measured rate of a path's bottleneck.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PathRateResult {
    pub from: NodeIndex,
    pub to: NodeIndex,
    pub intended: Rate,
    /// The measured rate, or the reason why there is none.
    pub found: Result<Rate, String>,
}

impl PathRateResult {
    /// Judges a path's report against the `intended` rate of its bottleneck.
    pub fn judge(
        (from, to): (NodeIndex, NodeIndex),
        intended: Rate,
        report: Option<RateTestReport>,
        problem: Option<&String>,
    ) -> Self {
        let found = match report {
            None => Err(problem
                .map_or("the sender has reported no rate", String::as_str)
                .to_owned()),
            Some(report) => report.rate(intended).map_err(|why| why.to_string()),
        };
        Self {
            from,
            to,
            intended,
            found,
        }
    }

    /// Returns `true` if the measured rate is outside the tolerance; `false` if there is none.
    pub fn is_wrong(&self) -> bool {
        let intended = self.intended.bits_per_second() as f64;
        self.found
            .as_ref()
            .is_ok_and(|rate| (rate.bits_per_second() as f64 / intended - 1.0).abs() > TOLERANCE)
    }
}

impl RateTestReport {
    fn rate(self, intended: Rate) -> Result<Rate, RateTestError> {
        let Self {
            offered,
            missed,
            counted,
            ..
        } = self;
        let Some(received) = self.received else {
            return Err(RateTestError::TooFewPackets);
        };
        let needed = intended.bits_per_second() as f64 * (1.0 + TOLERANCE);
        if (offered.bits_per_second() as f64) < needed {
            return Err(RateTestError::SlowSender { offered });
        }
        if f64::from(missed) > f64::from(counted) * MAX_MISSED {
            return Err(RateTestError::SlowReceiver { missed });
        }
        Ok(received)
    }
}

pub(super) fn datagram_size(rate: Rate) -> usize {
    if rate < SLOW { SMALL } else { FULL }
}

pub(super) const fn frame_size(datagram: usize, ipv6: bool) -> usize {
    datagram + if ipv6 { 62 } else { 42 }
}

/// Fills the link's queue, then measures its throughput.
pub(super) fn fill(
    order: &LargePacketRequest,
    stream: RateTestRequest,
) -> io::Result<RateTestReport> {
    let socket = super::sockets::connect_udp((order.to, order.ports.udp).into())?;
    socket.set_read_timeout(Some(RETRY_INTERVAL))?;
    let size = datagram_size(stream.rate);
    let frame = frame_size(size, order.to.is_ipv6()) as f64 * 8.0;
    let interval =
        Duration::from_secs_f64(frame / stream.rate.bits_per_second().max(1) as f64 / SURPLUS);
    let queue = stream.queue.as_duration();
    send_for(&socket, &vec![FILLING; size], interval, stream.filling());
    let started = Instant::now();
    let sent = send_for(&socket, &vec![COUNTED; size], interval, stream.counting());
    let offered = f64::from(sent) * frame / started.elapsed().as_secs_f64();
    let counted = counted(
        &socket,
        Instant::now() + queue + order.patience.as_duration(),
    )?;
    let gaps = f64::from(counted.datagrams.saturating_sub(1));
    let seconds = f64::from(counted.micros) / 1e6;
    Ok(RateTestReport {
        offered: rate(offered),
        received: (gaps >= 10.0 && seconds > 0.0).then(|| rate(gaps * frame / seconds)),
        missed: counted.missed,
        counted: counted.datagrams,
    })
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Saturates, and rates are positive.
pub(super) fn rate(bits_per_second: f64) -> Rate {
    Rate::from_bits_per_second(bits_per_second as u64)
}

/// Sends `datagram` at `interval` for `time`, and returns the number sent.
fn send_for(socket: &UdpSocket, datagram: &[u8], interval: Duration, time: Duration) -> u32 {
    let started = Instant::now();
    let mut sent = 0;
    while started.elapsed() < time {
        // A machine that is too slow for the rate never catches up, so the deadline is checked
        // after each datagram.
        if interval * sent <= started.elapsed() {
            // A send error is just another drop by a full queue.
            let _ = socket.send(datagram);
            sent += 1;
        } else {
            sleep(PAUSE.min(interval));
        }
    }
    sent
}

/// Polls the sink's count until two replies agree.
fn counted(socket: &UdpSocket, until: Instant) -> io::Result<ReceiverStats> {
    let mut last = None;
    while Instant::now() < until {
        socket.send(&[STREAM_QUERY])?;
        let mut answer = [0; 64];
        let counted = match socket.recv(&mut answer) {
            Ok(length) => ReceiverStats::read(&answer[..length]),
            Err(error) if is_unanswered(&error) => None,
            Err(error) => return Err(error),
        };
        if let (Some(counted), Some(last)) = (counted, last)
            && counted == last
        {
            return Ok(counted);
        }
        last = counted.or(last);
        sleep(RETRY_INTERVAL);
    }
    last.ok_or_else(|| {
        io::Error::new(
            io::ErrorKind::TimedOut,
            "the receiver did not report its packet count",
        )
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn mbit(rate: u64) -> Rate {
        Rate::from_bits_per_second(rate * 1_000_000)
    }

    fn judge(report: RateTestReport) -> PathRateResult {
        PathRateResult::judge((0, 1), mbit(10), Some(report), None)
    }

    #[test]
    fn rate_measurement_needs_saturated_link() {
        let report = RateTestReport {
            offered: mbit(15),
            received: Some(mbit(10)),
            missed: 0,
            counted: 1_000,
        };
        assert!(!judge(report).is_wrong());
        for wrong in [8, 12] {
            let received = Some(mbit(wrong));
            assert!(judge(RateTestReport { received, ..report }).is_wrong());
        }
        for (unclear, why) in [
            (
                RateTestReport {
                    offered: "10.012345mbit".parse().unwrap(),
                    ..report
                },
                "this machine can send only 10mbit, too little to saturate the link",
            ),
            (
                RateTestReport {
                    missed: 11,
                    ..report
                },
                "the receiver was too slow and dropped 11 packets",
            ),
            (
                RateTestReport {
                    received: None,
                    ..report
                },
                "too few packets arrived to measure the rate",
            ),
        ] {
            let path = judge(unclear);
            assert_eq!((path.is_wrong(), path.found), (false, Err(why.to_owned())));
        }
    }

    #[test]
    fn slow_sender_stops_on_time() {
        let sink = UdpSocket::bind("127.0.0.1:0").expect("a socket");
        let socket = UdpSocket::bind("127.0.0.1:0").expect("a socket");
        socket
            .connect(sink.local_addr().expect("an address"))
            .expect("connected");
        let interval = Duration::from_nanos(1);
        let sent = send_for(&socket, &[0], interval, Duration::from_millis(10));
        assert!(sent < 1_000_000, "{sent}");
    }

    #[test]
    fn stream_statistics_survive_encoding() {
        let counted = ReceiverStats {
            datagrams: 5,
            micros: 1_000_000,
            missed: 2,
        };
        assert_eq!(ReceiverStats::read(&counted.write()), Some(counted));
        assert_eq!(ReceiverStats::read(&counted.write()[..11]), None);
    }
}
