//! [`GossipMembership`]: sans-I/O membership and address discovery by gossip (SWIM, using `foca`).

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::time::Duration;

use bytes::{Buf, BufMut};
use foca::{
    AccumulatingRuntime, Codec, Config, Foca, Header, Identity, NoCustomBroadcast, PostcardCodec,
    Timer,
};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::DomainIndex;
use longhaul_core::units::{Moment, Span};

/// Interval at which this manager announces itself to absent managers and to one seed (a manager
/// with a configured address). The seed needs this because it forgets the other members when it
/// restarts.
const ANNOUNCE_INTERVAL: Span = Span::from_secs(1);

/// Maximum size of a gossip packet, which fits into an Ethernet frame.
const MAX_PACKET_BYTES: NonZeroUsize = NonZeroUsize::new(1_400).unwrap();

/// The gossip identity of a manager.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Serialize, Deserialize)]
pub(crate) struct GossipIdentity {
    domain: u16,
    address: SocketAddr,
    /// Incarnation number. It grows with each start, so a restarted manager is a new member.
    life: u64,
}

impl Identity for GossipIdentity {
    type Addr = u16;

    fn renew(&self) -> Option<Self> {
        Some(Self {
            life: self.life + 1,
            ..self.clone()
        })
    }

    fn addr(&self) -> u16 {
        self.domain
    }

    fn win_addr_conflict(&self, other: &Self) -> bool {
        self.life > other.life
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct LocalIdentity {
    pub(crate) domain: DomainIndex,
    pub(crate) address: SocketAddr,
    pub(crate) life: u64,
}

/// An error from [`DomainCheckingCodec`].
#[derive(Debug, thiserror::Error)]
enum CodecError {
    #[error(transparent)]
    Postcard(<PostcardCodec as Codec<GossipIdentity>>::Error),
    #[error("unknown domain {0}")]
    UnknownDomain(usize),
}

/// A postcard codec that rejects peers of unknown domains.
struct DomainCheckingCodec {
    domains: usize,
}

impl DomainCheckingCodec {
    fn check(&self, peer: &GossipIdentity) -> Result<(), CodecError> {
        let domain = usize::from(peer.domain);
        if domain < self.domains {
            Ok(())
        } else {
            Err(CodecError::UnknownDomain(domain))
        }
    }
}

impl Codec<GossipIdentity> for DomainCheckingCodec {
    type Error = CodecError;

    fn encode_header(
        &mut self,
        header: &Header<GossipIdentity>,
        into: impl BufMut,
    ) -> Result<(), Self::Error> {
        PostcardCodec
            .encode_header(header, into)
            .map_err(CodecError::Postcard)
    }

    fn decode_header(&mut self, from: impl Buf) -> Result<Header<GossipIdentity>, Self::Error> {
        let header: Header<GossipIdentity> = PostcardCodec
            .decode_header(from)
            .map_err(CodecError::Postcard)?;
        self.check(&header.src)?;
        Ok(header)
    }

    fn encode_member(
        &mut self,
        member: &foca::Member<GossipIdentity>,
        into: impl BufMut,
    ) -> Result<(), Self::Error> {
        PostcardCodec
            .encode_member(member, into)
            .map_err(CodecError::Postcard)
    }

    fn decode_member(
        &mut self,
        from: impl Buf,
    ) -> Result<foca::Member<GossipIdentity>, Self::Error> {
        let member: foca::Member<GossipIdentity> = PostcardCodec
            .decode_member(from)
            .map_err(CodecError::Postcard)?;
        self.check(member.id())?;
        Ok(member)
    }
}

/// An output of the gossip protocol.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum GossipOutput {
    /// Send a packet to a manager.
    Send(DomainIndex, Vec<u8>),
    /// A manager has joined or restarted.
    Joined(DomainIndex),
    /// A manager has left or failed.
    Gone(DomainIndex),
}

/// One manager's view of the group's membership.
///
/// `present` is a copy of the live members of `foca`, and the differences between two copies become
/// the outputs. A new incarnation counts as a join, even if the old one was never reported as gone.
/// A configured address takes precedence over a discovered one.
pub(crate) struct GossipMembership {
    foca: Foca<GossipIdentity, DomainCheckingCodec, ChaCha8Rng, NoCustomBroadcast>,
    own: DomainIndex,
    /// Addresses from the configuration, by domain.
    configured: Vec<Option<SocketAddr>>,
    /// Last known address of each other manager. Addresses of absent managers are kept, since they
    /// may return.
    discovered: BTreeMap<DomainIndex, SocketAddr>,
    /// The live managers with their incarnation numbers.
    present: BTreeMap<DomainIndex, u64>,
    timers: Vec<(Moment, Timer<GossipIdentity>)>,
    next_announcement: Moment,
    /// Number of rounds of announcements so far, by which the seeds take turns.
    announcements: usize,
}

impl fmt::Debug for GossipMembership {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Members")
            .field("own", &self.own)
            .field("present", &self.present)
            .finish_non_exhaustive()
    }
}

fn config() -> Config {
    let periodic = foca::PeriodicParams {
        frequency: Duration::from_millis(200),
        num_members: NonZeroUsize::MIN,
    };
    Config {
        max_packet_size: MAX_PACKET_BYTES,
        // Tell a member that it was declared down, so that it rejoins.
        notify_down_members: true,
        periodic_gossip: Some(periodic),
        ..Config::simple()
    }
}

/// Returns the domain and address that a packet claims to come from.
pub(crate) fn sender(bytes: &[u8]) -> Option<(DomainIndex, SocketAddr)> {
    let (header, _) = postcard::take_from_bytes::<Header<GossipIdentity>>(bytes).ok()?;
    Some((usize::from(header.src.domain), header.src.address))
}

impl GossipMembership {
    /// Starts gossiping with the `configured` addresses as seeds.
    pub(crate) fn start(
        identity: &LocalIdentity,
        configured: &[Option<SocketAddr>],
        rng: ChaCha8Rng,
        now: Moment,
    ) -> Self {
        let peer = GossipIdentity {
            domain: u16::try_from(identity.domain).unwrap_or(u16::MAX),
            address: identity.address,
            life: identity.life,
        };
        let codec = DomainCheckingCodec {
            domains: configured.len(),
        };
        Self {
            foca: Foca::new(peer, config(), rng, codec),
            own: identity.domain,
            configured: configured.to_vec(),
            discovered: BTreeMap::new(),
            present: BTreeMap::new(),
            timers: Vec::new(),
            next_announcement: now,
            announcements: 0,
        }
    }

    /// Returns when [`tick`](Self::tick) must be called next.
    pub(crate) fn wake_at(&self) -> Moment {
        self.timers
            .iter()
            .map(|(at, _)| *at)
            .fold(self.next_announcement, Moment::min)
    }

    /// Returns `true` if a domain's manager is alive.
    pub(crate) fn has(&self, domain: DomainIndex) -> bool {
        self.present.contains_key(&domain)
    }

    /// Returns the address of a manager, or `None` while it is unknown.
    pub(crate) fn address(&self, domain: DomainIndex) -> Option<SocketAddr> {
        let configured = self.configured.get(domain).copied().flatten();
        configured.or_else(|| self.discovered.get(&domain).copied())
    }

    pub(crate) fn tick(&mut self, now: Moment, outputs: &mut Vec<GossipOutput>) {
        let mut out = AccumulatingRuntime::new();
        self.timers.sort();
        let due = self.timers.partition_point(|(at, _)| *at <= now);
        for (_, timer) in self.timers.drain(..due) {
            // After a pause of the machine, a timer may be stale.
            let _ = self.foca.handle_timer(timer, &mut out);
        }
        if self.next_announcement <= now {
            self.next_announcement = now + ANNOUNCE_INTERVAL;
            for domain in self.announce_targets() {
                self.announce(domain, &mut out);
            }
            self.announcements += 1;
        }
        self.drain_runtime(now, out, outputs);
    }

    fn announce_targets(&self) -> Vec<DomainIndex> {
        let others = (0..self.configured.len()).filter(|domain| *domain != self.own);
        let seeds: Vec<_> = others
            .clone()
            .filter(|domain| self.configured[*domain].is_some())
            .collect();
        // If all addresses are configured, a restarted manager announces itself.
        let has_gaps = self.configured.contains(&None);
        let next = seeds
            .get(self.announcements % seeds.len().max(1))
            .copied()
            .filter(|_| has_gaps);
        others
            .filter(|domain| !self.present.contains_key(domain) || Some(*domain) == next)
            .collect()
    }

    /// Processes a gossip packet and returns `true` if it was valid.
    pub(crate) fn receive(
        &mut self,
        now: Moment,
        bytes: &[u8],
        outputs: &mut Vec<GossipOutput>,
    ) -> bool {
        let mut out = AccumulatingRuntime::new();
        let is_valid = self.foca.handle_data(bytes, &mut out).is_ok();
        // Record the address even of a member believed dead, so that it can be told to rejoin.
        if let Some((domain, address)) = sender(bytes).filter(|_| is_valid) {
            self.discovered.insert(domain, address);
        }
        self.drain_runtime(now, out, outputs);
        is_valid
    }

    /// Announces this manager to another, which replies with the members that it knows.
    fn announce(&mut self, domain: DomainIndex, out: &mut AccumulatingRuntime<GossipIdentity>) {
        if let (Some(address), Ok(domain)) = (self.address(domain), u16::try_from(domain)) {
            // Announcements are addressed by domain, so the incarnation is irrelevant. They always
            // fit into a packet.
            let peer = GossipIdentity {
                domain,
                address,
                life: 0,
            };
            let _ = self.foca.announce(peer, out);
        }
    }

    fn drain_runtime(
        &mut self,
        now: Moment,
        mut out: AccumulatingRuntime<GossipIdentity>,
        outputs: &mut Vec<GossipOutput>,
    ) {
        let mut has_changed = false;
        while out.to_notify().is_some() {
            has_changed = true;
        }
        if has_changed {
            for domain in self.update_present(outputs) {
                // Announce to this manager directly instead of waiting for gossip to reach it.
                self.announce(domain, &mut out);
            }
        }
        while let Some((to, bytes)) = out.to_send() {
            outputs.push(GossipOutput::Send(usize::from(to.domain), bytes.to_vec()));
        }
        while let Some((after, timer)) = out.to_schedule() {
            let after = Span::from_nanos(u64::try_from(after.as_nanos()).unwrap_or(u64::MAX));
            self.timers.push((now + after, timer));
        }
    }

    /// Reports the managers that joined or left since the last call, and returns those that joined.
    fn update_present(&mut self, outputs: &mut Vec<GossipOutput>) -> Vec<DomainIndex> {
        let mut now = BTreeMap::new();
        for peer in self.foca.iter_members().map(foca::Member::id) {
            now.insert(usize::from(peer.domain), peer.life);
            self.discovered
                .insert(usize::from(peer.domain), peer.address);
        }
        let before = std::mem::replace(&mut self.present, now);
        let gone = before
            .keys()
            .filter(|domain| !self.present.contains_key(domain));
        outputs.extend(gone.map(|domain| GossipOutput::Gone(*domain)));
        let new: Vec<_> = self
            .present
            .iter()
            .filter(|(domain, life)| before.get(domain) != Some(life))
            .map(|(domain, _)| *domain)
            .collect();
        outputs.extend(new.iter().map(|domain| GossipOutput::Joined(*domain)));
        new
    }
}
