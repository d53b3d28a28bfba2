//! Entry points for fuzzing the probe parser and the probe bookkeeping (`ProbeLog`).

use std::collections::BTreeMap;

use super::icmp_echo::{EchoKind, IpFamily, ProbeId, parse, request, trailing_probe};
use super::icmp_prober::record;
use super::icmp_socket::SocketEvent;
use super::probe::{ReceivedProbe, SentProbe};
use super::probe_log::ProbeLog;
use super::probe_schedule::ProbeSequenceNumber;

const RUN: u64 = 7;

/// Checks that any packet that parses as a probe gives the same probe when encoded and parsed
/// again.
pub fn packet(bytes: &[u8]) -> Result<(), String> {
    for family in [IpFamily::V4, IpFamily::V6] {
        if let Some((direction, probe)) = parse(family, bytes) {
            let message = request(family, &probe);
            // IPv4 raw sockets deliver a five-word IP header before the message.
            let whole = if family == IpFamily::V4 {
                [&[0x45; 20], &message[..]].concat()
            } else {
                message.to_vec()
            };
            if parse(family, &whole) != Some((EchoKind::Request, probe)) {
                return Err(format!(
                    "{direction:?} of {probe:?} over {family:?} is not read again"
                ));
            }
            if trailing_probe(bytes) != Some(probe) {
                return Err(format!("{probe:?} is another probe from behind"));
            }
        }
    }
    let _ = trailing_probe(bytes);
    Ok(())
}

/// Feeds arbitrary six-byte events to a ledger, and compares its report with a simple model.
pub fn books(bytes: &[u8]) -> Result<(), String> {
    let Some(([nodes, probes, me], events)) = bytes.split_first_chunk() else {
        return Ok(());
    };
    let nodes = 2 + usize::from(nodes % 3);
    let probes = 1 + u32::from(probes % 3);
    let me = usize::from(*me) % nodes;
    let mut log = ProbeLog::new(me, nodes, probes);
    let mut model = ReferenceProbeLog::default();
    for (event, time) in events.as_chunks::<6>().0.iter().zip(1u64..) {
        let [kind, run, from, to, seq, counted] = *event;
        let seq = if counted == 0 {
            ProbeSequenceNumber::WarmUp(seq.into())
        } else {
            ProbeSequenceNumber::Probe(seq.into())
        };
        let probe = ProbeId {
            run: u64::from(run % 8),
            from: u32::from(from % 5),
            to: u32::from(to % 5),
            seq,
        };
        let event = match kind % 4 {
            0 => SocketEvent::Arrived(EchoKind::Request, probe, time),
            1 => SocketEvent::Arrived(EchoKind::Reply, probe, time),
            2 => SocketEvent::Stamped(probe, time),
            _ => {
                model.sending(&mut log, (me, nodes, probes), probe, time);
                continue;
            }
        };
        record(&mut log, RUN, u32::try_from(me).unwrap_or(0), event);
        model.take((me, nodes, probes), event);
    }
    model.compare(log)
}

/// User-space send time, kernel send timestamp, and reply time.
type ProbeTimes = (u64, Option<u64>, Option<u64>);

/// A naive reference implementation of `ProbeLog`.
#[derive(Default)]
struct ReferenceProbeLog {
    sent: BTreeMap<(usize, u32), ProbeTimes>,
    received: Vec<ReceivedProbe>,
    duplicates: u32,
}

impl ReferenceProbeLog {
    fn sending(
        &mut self,
        log: &mut ProbeLog,
        (me, nodes, probes): (usize, usize, u32),
        probe: ProbeId,
        at: u64,
    ) {
        let (to, ProbeSequenceNumber::Probe(seq)) = (probe.to as usize, probe.seq) else {
            return;
        };
        // A schedule contains each probe only once.
        if to < nodes && to != me && seq < probes && !self.sent.contains_key(&(to, seq)) {
            self.sent.insert((to, seq), (at, None, None));
            log.sending(to, seq, at, at);
        }
    }

    fn take(&mut self, (me, nodes, probes): (usize, usize, u32), event: SocketEvent) {
        let (SocketEvent::Arrived(_, probe, at) | SocketEvent::Stamped(probe, at)) = event;
        let (ProbeSequenceNumber::Probe(seq), RUN) = (probe.seq, probe.run) else {
            return;
        };
        let from = probe.from as usize;
        let to = probe.to as usize;
        match event {
            SocketEvent::Arrived(EchoKind::Request, ..) => {
                let known = self
                    .received
                    .iter()
                    .filter(|known| (known.from, known.seq) == (from, seq))
                    .count();
                if to == me && from != me && from < nodes && seq < probes {
                    // The first two arrivals are kept; further ones are only counted.
                    if known >= 2 {
                        self.duplicates += 1;
                    } else {
                        self.received.push(ReceivedProbe {
                            from,
                            seq,
                            rx_ns: at,
                        });
                    }
                }
            }
            SocketEvent::Arrived(EchoKind::Reply, ..) if from == me => {
                if let Some((.., answer)) = self.sent.get_mut(&(to, seq)) {
                    self.duplicates += u32::from(answer.is_some());
                    answer.get_or_insert(at);
                }
            }
            SocketEvent::Stamped(..) if from == me => {
                if let Some((_, stamp, _)) = self.sent.get_mut(&(to, seq)) {
                    stamp.get_or_insert(at);
                }
            }
            SocketEvent::Arrived(..) | SocketEvent::Stamped(..) => {}
        }
    }

    fn compare(self, log: ProbeLog) -> Result<(), String> {
        let report = log.into_report(9, 0);
        let sent: Vec<SentProbe> = self
            .sent
            .into_iter()
            .map(|((to, seq), (user, stamp, rx_ns))| SentProbe {
                to,
                seq,
                tx_ns: stamp.unwrap_or(user),
                rx_ns,
            })
            .collect();
        if (&report.sent, &report.received, report.duplicates)
            == (&sent, &self.received, self.duplicates)
        {
            return Ok(());
        }
        Err(format!(
            "{report:?} instead of {sent:?}, {:?}, {} duplicates",
            self.received, self.duplicates
        ))
    }
}
