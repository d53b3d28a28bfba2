//! Probes targets, which run no agent, from this machine and without root.

mod handshakes;
mod ping_program;
mod target;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, ScopedJoinHandle};
use std::time::Duration;

use longhaul_core::outage_cause::OutageCause;

use crate::icmp_socket::{SocketKind, realtime_ns};
use crate::{
    IcmpProber, ProbeError, ProbePattern, ProbeReport, ProbeRequest, Prober, SentProbe, StopSignal,
};

pub use handshakes::slowest_handshake;
pub use target::{Target, TargetListError};

/// Time for opening sockets, in the first attempt and at most.
const MIN_LEAD_NS: u64 = 20_000_000;
const MAX_LEAD_NS: u64 = 5_000_000_000;

#[derive(Debug, thiserror::Error)]
pub enum TargetError {
    #[error(
        "this user cannot send pings ({0}); install ping, or name each target with a port, as in \
         router:80"
    )]
    NoPings(String),
    #[error("cannot time a TCP handshake: {0}")]
    Handshake(std::io::Error),
    #[error(transparent)]
    Probe(#[from] ProbeError),
}

/// The round trip of each probe to one target, or `None` if it was lost.
#[derive(Debug, Default)]
struct Outcome {
    round_trips: Vec<Option<Duration>>,
    /// The reason why probes failed, if it is not mere silence.
    failure: Option<OutageCause>,
    /// The kernel's reason for rejecting probes.
    refusal: Option<String>,
}

impl Outcome {
    fn failed(probes: u32, cause: OutageCause) -> Self {
        Self {
            round_trips: vec![None; probes as usize],
            failure: Some(cause),
            refusal: None,
        }
    }

    fn lost(&self) -> usize {
        self.round_trips
            .iter()
            .filter(|time| time.is_none())
            .count()
    }

    fn is_answered(&self) -> bool {
        self.lost() < self.round_trips.len()
    }

    fn cause(&self) -> Option<OutageCause> {
        let is_silent = self.lost() > 0 && !self.is_answered();
        self.failure.or(is_silent.then_some(OutageCause::Silent))
    }
}

/// The result of probing targets.
#[derive(Debug)]
pub struct TargetReport {
    pub probes: ProbeReport,
    /// The reason why probes failed, by position in the request. Stray losses have none.
    pub failures: BTreeMap<usize, OutageCause>,
}

/// Sends pings and TCP handshakes. A clone can end its measurement.
#[derive(Debug, Clone)]
pub struct TargetProber {
    stop: StopSignal,
    is_finished: Arc<AtomicBool>,
}

impl TargetProber {
    pub fn new() -> std::io::Result<Self> {
        Ok(Self {
            stop: StopSignal::new()?,
            is_finished: Arc::default(),
        })
    }

    /// Makes the measurement report the probes that it has sent so far.
    pub fn finish(&self) {
        self.is_finished.store(true, Ordering::Relaxed);
        self.stop.finish();
    }

    /// Probes `targets`, which has an entry for each of the request's nodes. The addresses of the
    /// request only select the family, as names are resolved anew each time.
    pub fn run(
        &self,
        request: &ProbeRequest,
        targets: &[Option<&Target>],
    ) -> Result<TargetReport, TargetError> {
        let ipv6 = request.addresses.iter().any(IpAddr::is_ipv6);
        let outcomes = thread::scope(|scope| {
            let threads: Vec<_> = (0..)
                .zip(targets)
                .filter_map(|(node, target)| Some((node, (*target)?)))
                .map(|(node, target)| {
                    scope
                        .spawn(move || Ok((node, target, self.probe(request, node, target, ipv6)?)))
                })
                .collect();
            threads
                .into_iter()
                .map(join)
                .collect::<Result<Vec<_>, TargetError>>()
        })?;

        let now_ns = realtime_ns();
        let mut report = ProbeReport {
            heard_until_ns: Some(now_ns),
            ..ProbeReport::default()
        };
        let mut failures = BTreeMap::new();
        let mut refusals = Vec::new();
        for (to, target, outcome) in outcomes {
            failures.extend(outcome.cause().map(|cause| (to, cause)));
            if let Some(reason) = &outcome.refusal {
                report.refused += u32::try_from(outcome.lost()).unwrap_or(u32::MAX);
                refusals.push(format!("{}: {reason}", target.name));
            }
            for (seq, time) in (0..).zip(outcome.round_trips) {
                let nanos = time.and_then(|time| u64::try_from(time.as_nanos()).ok());
                report.sent.push(SentProbe {
                    to,
                    seq,
                    tx_ns: now_ns,
                    rx_ns: nanos.map(|nanos| now_ns + nanos),
                });
            }
        }
        report.first_refusal = (!refusals.is_empty()).then(|| refusals.join("; ").into());
        Ok(TargetReport {
            probes: report,
            failures,
        })
    }

    fn probe(
        &self,
        request: &ProbeRequest,
        node: usize,
        target: &Target,
        ipv6: bool,
    ) -> Result<Outcome, TargetError> {
        // A resolver that fails is as much an outage as a target that does.
        let Some(addresses) = target.resolve(ipv6) else {
            return Ok(Outcome::failed(request.probes, OutageCause::Unresolved));
        };

        let mut first_failure = None;
        for address in addresses {
            tracing::debug!("[{}] probing {address}", target.name);
            let outcome = match target.port {
                Some(port) => {
                    handshakes::time(SocketAddr::new(address, port), request, &self.is_finished)
                        .map_err(TargetError::Handshake)
                }
                None => self.ping(request, node, address),
            };
            match outcome {
                Ok(outcome) if outcome.is_answered() => return Ok(outcome),
                // This machine may lack the family of a further address.
                failure => first_failure = first_failure.or(Some(failure)),
            }
        }
        first_failure.unwrap_or_else(|| Ok(Outcome::default()))
    }

    /// Pings with the first means that this user has.
    fn ping(
        &self,
        request: &ProbeRequest,
        node: usize,
        address: IpAddr,
    ) -> Result<Outcome, TargetError> {
        let own = ProbeRequest {
            run: (realtime_ns() ^ (node as u64).reverse_bits()) | 1,
            me: 1,
            addresses: vec![address, Ipv4Addr::UNSPECIFIED.into()],
            pattern: ProbePattern::Steady,
            ..request.clone()
        };

        for kind in [SocketKind::Ping, SocketKind::Raw] {
            match self.ping_by_socket(own.clone(), kind) {
                Err(error @ ProbeError::Socket { .. }) => tracing::debug!("{error}"),
                report => return Ok(outcome_of_pings(report?)),
            }
        }
        ping_program::run(address, request)
    }

    fn ping_by_socket(
        &self,
        mut request: ProbeRequest,
        kind: SocketKind,
    ) -> Result<ProbeReport, ProbeError> {
        let mut lead_ns = MIN_LEAD_NS;
        loop {
            request.start_realtime_ns = realtime_ns() + lead_ns;
            match IcmpProber::for_targets(self.stop.clone(), kind).run(&request) {
                Err(ProbeError::StartMissed { .. }) if lead_ns < MAX_LEAD_NS => lead_ns *= 4,
                outcome => return outcome,
            }
        }
    }
}

fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread
        .join()
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn outcome_of_pings(report: ProbeReport) -> Outcome {
    let round_trip = |probe: &SentProbe| {
        Some(Duration::from_nanos(
            probe.rx_ns?.saturating_sub(probe.tx_ns),
        ))
    };
    let is_unsent = report.refused > 0 && report.refused as usize == report.sent.len();
    Outcome {
        round_trips: report.sent.iter().map(round_trip).collect(),
        failure: is_unsent.then_some(OutageCause::Unsent),
        refusal: report.first_refusal.map(|refusal| refusal.message),
    }
}
