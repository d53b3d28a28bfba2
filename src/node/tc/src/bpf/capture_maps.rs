//! The capture program's BPF maps, and the encoding of their keys and values.

use std::net::{Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use super::BpfError;
use super::capture_program::{PASS, PORT_BITS, PROFILE_BITS, PROTOCOL_BITS, TAKE, TAKEN};
use super::lpm_trie::{LpmTrie, TrieValue};
use super::syscall::BpfObjectName;
use longhaul_shaping::{CaptureAction, CaptureDecision, CaptureRuleKey, PortDecisions, RuleSetId};

/// Maximum number of entries per map. Memory is allocated on demand.
const MAX_ENTRIES: u32 = 1 << 20;
const FIRST_PROFILE: u32 = TAKE + 1;

#[derive(Debug)]
pub(crate) struct CaptureMaps {
    pub(super) ipv4: LpmTrie<8>,
    pub(super) ipv6: LpmTrie<20>,
    pub(super) services: LpmTrie<12>,
}

pub(super) fn name(text: &str) -> BpfObjectName {
    let mut name = BpfObjectName::default();
    for (slot, byte) in name
        .iter_mut()
        .zip(text.bytes().take(size_of::<BpfObjectName>() - 1))
    {
        *slot = byte;
    }
    name
}

impl CaptureMaps {
    pub(super) fn make() -> Result<Self, BpfError> {
        let failed = BpfError::context("create the capture program's BPF maps");
        Ok(Self {
            ipv4: LpmTrie::make(name("longhaul_four"), MAX_ENTRIES).map_err(&failed)?,
            ipv6: LpmTrie::make(name("longhaul_six"), MAX_ENTRIES).map_err(&failed)?,
            services: LpmTrie::make(name("longhaul_ports"), MAX_ENTRIES).map_err(&failed)?,
        })
    }

    /// Sets the action for a prefix; `None` removes the entry.
    pub(crate) fn set_prefix(
        &self,
        prefix: &IpNet,
        action: Option<CaptureAction>,
    ) -> Result<(), BpfError> {
        let result = match (prefix, action.map(encode_catch)) {
            (IpNet::V4(net), Some(value)) => self.ipv4.set(&encode_ipv4(*net), value),
            (IpNet::V6(net), Some(value)) => self.ipv6.set(&encode_ipv6(net), value),
            (IpNet::V4(net), None) => self.ipv4.remove(&encode_ipv4(*net)),
            (IpNet::V6(net), None) => self.ipv6.remove(&encode_ipv6(net)),
        };
        result.map_err(|errno| {
            BpfError::context(format!("set {prefix} in the capture program's BPF map"))(errno)
        })
    }

    /// Sets the verdicts for a protocol and port block in the rule set `rule_set`; `None` removes
    /// the entry.
    pub(crate) fn set_service(
        &self,
        rule_set: RuleSetId,
        rule_key: CaptureRuleKey,
        decisions: Option<PortDecisions>,
    ) -> Result<(), BpfError> {
        let key = encode_service(rule_set, rule_key);
        let result = match decisions {
            Some(decisions) => self
                .services
                .set(&key, [decisions.to, decisions.from].map(encode_verdict)),
            None => self.services.remove(&key),
        };
        result.map_err(|errno| {
            BpfError::context(format!(
                "set {rule_key} of {rule_set} in the capture program's BPF map"
            ))(errno)
        })
    }

    pub(crate) fn prefixes(&self) -> Result<Vec<(IpNet, CaptureAction)>, BpfError> {
        let failed = BpfError::context("read the capture program's BPF map");
        let ipv4 = self
            .ipv4
            .entries()
            .map_err(&failed)?
            .into_iter()
            .filter_map(|(key, value)| Some((IpNet::V4(decode_ipv4(key)?), decode_catch(value))));
        let ipv6 = self
            .ipv6
            .entries()
            .map_err(&failed)?
            .into_iter()
            .filter_map(|(key, value)| Some((IpNet::V6(decode_ipv6(&key)?), decode_catch(value))));
        Ok(ipv4.chain(ipv6).collect())
    }

    pub(crate) fn services(
        &self,
    ) -> Result<Vec<(RuleSetId, CaptureRuleKey, PortDecisions)>, BpfError> {
        Ok(self
            .services
            .entries()
            .map_err(BpfError::context("read the capture program's BPF map"))?
            .into_iter()
            .filter_map(|(key, value)| {
                let (rule_set, rule_key) = decode_service(&key)?;
                let [to, from] = value.map(decode_verdict);
                Some((rule_set, rule_key, PortDecisions { to, from }))
            })
            .collect())
    }
}

fn encode_catch(action: CaptureAction) -> TrieValue {
    let first = match action {
        CaptureAction::Pass => PASS,
        CaptureAction::Take => TAKE,
        CaptureAction::Ask(rule_set) => FIRST_PROFILE.saturating_add(rule_set.number()),
    };
    [first, 0]
}

fn decode_catch([first, _]: TrieValue) -> CaptureAction {
    match first {
        PASS => CaptureAction::Pass,
        TAKE => CaptureAction::Take,
        number => CaptureAction::Ask(RuleSetId::nth(number - FIRST_PROFILE)),
    }
}

fn encode_verdict(decision: CaptureDecision) -> u32 {
    decision.rank << 1 | u32::from(decision.taken)
}

fn decode_verdict(number: u32) -> CaptureDecision {
    CaptureDecision {
        rank: number >> 1,
        taken: number & TAKEN != 0,
    }
}

fn encode_ipv4(net: Ipv4Net) -> [u8; 8] {
    let mut key = [0; 8];
    key[..4].copy_from_slice(&u32::from(net.prefix_len()).to_ne_bytes());
    key[4..].copy_from_slice(&net.network().octets());
    key
}

fn encode_ipv6(net: &Ipv6Net) -> [u8; 20] {
    let mut key = [0; 20];
    key[..4].copy_from_slice(&u32::from(net.prefix_len()).to_ne_bytes());
    key[4..].copy_from_slice(&net.network().octets());
    key
}

/// Splits a key into its leading prefix length and its data.
fn split<const N: usize>(key: &[u8; N]) -> Option<(u32, &[u8])> {
    let (length, rest) = key.split_first_chunk::<4>()?;
    Some((u32::from_ne_bytes(*length), rest))
}

fn decode_ipv4(key: [u8; 8]) -> Option<Ipv4Net> {
    let (length, address) = split(&key)?;
    Ipv4Net::new(
        Ipv4Addr::from(*address.first_chunk::<4>()?),
        u8::try_from(length).ok()?,
    )
    .ok()
}

fn decode_ipv6(key: &[u8; 20]) -> Option<Ipv6Net> {
    let (length, address) = split(key)?;
    Ipv6Net::new(
        Ipv6Addr::from(*address.first_chunk::<16>()?),
        u8::try_from(length).ok()?,
    )
    .ok()
}

fn encode_service(rule_set: RuleSetId, rule_key: CaptureRuleKey) -> [u8; 12] {
    let (length, protocol, port) = match rule_key {
        CaptureRuleKey::Any => (PROFILE_BITS, 0, 0),
        CaptureRuleKey::Protocol(protocol) => (PROTOCOL_BITS, protocol, 0),
        CaptureRuleKey::Ports {
            protocol,
            first,
            bits,
        } => (PORT_BITS - 16 + u32::from(bits), protocol, first),
    };
    let mut key = [0; 12];
    key[..4].copy_from_slice(&length.to_ne_bytes());
    // Native byte order, because the program copies this number from a prefix's value.
    key[4..8].copy_from_slice(
        &FIRST_PROFILE
            .saturating_add(rule_set.number())
            .to_ne_bytes(),
    );
    key[8..10].copy_from_slice(&u16::from(protocol).to_be_bytes());
    key[10..].copy_from_slice(&port.to_be_bytes());
    key
}

fn decode_service(key: &[u8; 12]) -> Option<(RuleSetId, CaptureRuleKey)> {
    let (length, rest) = split(key)?;
    let profile = u32::from_ne_bytes(*rest.first_chunk()?)
        .checked_sub(FIRST_PROFILE)
        .map(RuleSetId::nth)?;
    let protocol = rest[5];
    let block = match length {
        PROFILE_BITS => CaptureRuleKey::Any,
        PROTOCOL_BITS => CaptureRuleKey::Protocol(protocol),
        _ => {
            let bits = u8::try_from(length.checked_sub(PROTOCOL_BITS)?).ok()?;
            CaptureRuleKey::Ports {
                protocol,
                first: u16::from_be_bytes([rest[6], rest[7]]),
                bits,
            }
        }
    };
    Some((profile, block))
}
