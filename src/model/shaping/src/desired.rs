//! Computes the kernel state that implements a node's impairments ([`desired`]).

mod error;

use std::collections::{BTreeMap, BTreeSet};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use super::capture_rules::catches;
use super::filter_pattern::patterns;
use super::fragment_capture::capture_fragments;
use super::htb_classes::number;
use super::u32_filter_layout::{PatternTargets, capture_list, list};
use super::{
    Backend, CapabilityStatus, CaptureKind, CorrelatedProbability, DeviceKind, FilterPattern,
    FilterTarget, HtbClassParams, Impairment, IncomingPath, KernelCapabilities, KernelObjectConfig,
    KernelObjectKey, KernelState, PacketSelector, PortRange, PortSide, ProtocolPorts, Row,
};
pub use error::ShapingError;

/// First kernel version whose netem accepts a seed.
const SEEDED_SINCE: (u32, u32) = (6, 6);

/// Returns the kernel state that implements a node's impairments, `row`, with `backend`.
///
/// HTB classes are numbered so as to change `current` as little as possible; pass
/// `&State::default()` if nothing is installed. If `row` has neither paths nor a downlink, the
/// state is empty, since excluding packets then has no effect.
pub fn desired(
    row: &Row,
    backend: Backend,
    abilities: &KernelCapabilities,
    current: &KernelState,
) -> Result<KernelState, ShapingError> {
    let mut impairments = outcomes(row)?;
    let inbound = inbound(row)?;
    if let Some(incoming) = &row.incoming {
        impairments.extend(
            incoming
                .name_lookups(PortSide::Destination)
                .map(|selector| (selector, None)),
        );
    }
    if impairments.values().all(Option::is_none) {
        if inbound.is_empty() && !row.local.keeps_line {
            return Ok(KernelState::default());
        }
        impairments.clear();
    }
    let mut state = match backend {
        Backend::Netem => {
            let state = netem(&impairments, &row.local.by_receiver, current)?;
            check_supported(&impairments, &state, abilities)?;
            state
        }
        Backend::Userspace
            if row.local.keeps_device && current.device_kind() == Some(DeviceKind::Ifb) =>
        {
            line_behind_netem(&impairments, current)?
        }
        Backend::Userspace => userspace(&impairments, abilities.capture(), current)?,
    };
    if !inbound.is_empty() {
        if let Some((_, why, _)) = abilities.lacks(Backend::Userspace).first() {
            return Err(ShapingError::NoDownlink {
                why: (*why).to_owned(),
            });
        }
        state.extend(inbound);
    }
    Ok(state)
}

/// Returns the objects that impair received packets, which are the same for both backends.
fn inbound(row: &Row) -> Result<Vec<(KernelObjectKey, KernelObjectConfig)>, ShapingError> {
    let link = row.downlink.as_ref().map(|downlink| downlink.link);
    let mut setting = link.map(KernelObjectConfig::Downlink);
    let mut senders: Vec<&IpNet> = row
        .downlink
        .iter()
        .flat_map(|downlink| &downlink.senders)
        .collect();
    if let Some(incoming) = &row.incoming {
        let paths = by_sender(incoming)?;
        if !paths.values().all(Impairment::is_nothing) {
            setting = Some(KernelObjectConfig::Incoming(link, paths));
            senders.extend(&incoming.senders);
        }
    }
    let Some(setting) = setting else {
        return Ok(Vec::new());
    };
    let mut objects = vec![
        (KernelObjectKey::Clsact, KernelObjectConfig::Present),
        (KernelObjectKey::Inbound, setting),
    ];
    objects.extend(senders.iter().map(|sender| {
        (
            KernelObjectKey::Sender(sender.trunc()),
            KernelObjectConfig::Present,
        )
    }));
    Ok(objects)
}

/// Returns the impairments of a received path, with the sender's addresses as prefixes.
fn by_sender(
    incoming: &IncomingPath,
) -> Result<BTreeMap<PacketSelector, Impairment>, ShapingError> {
    let mut paths = BTreeMap::new();
    for (selector, outcome) in outcomes(&incoming.row)? {
        if selector.prefix == incoming.receiver {
            let impairment = outcome.unwrap_or_default();
            paths.extend(
                incoming
                    .selectors(selector.service)
                    .map(|sender| (sender, impairment.clone())),
            );
        }
    }
    paths.extend(
        incoming
            .name_lookups(PortSide::Source)
            .map(|selector| (selector, Impairment::default())),
    );
    Ok(paths)
}

/// The impairment of each selector, or `None` for excluded packets.
type SelectorImpairments = BTreeMap<PacketSelector, Option<Impairment>>;

fn outcomes(row: &Row) -> Result<SelectorImpairments, ShapingError> {
    let mut impairments = SelectorImpairments::new();
    for path in &row.paths {
        let impairment = path.impairment.effective();
        for selector in path.selectors.iter().map(|selector| selector.canonical()) {
            impairment
                .clone()
                .checked_with_outage()
                .map_err(|cause| ShapingError::Nonsense { selector, cause })?;
            let previous = impairments
                .insert(selector, Some(impairment.clone()))
                .flatten();
            if let Some(previous) = previous.filter(|previous| *previous != impairment) {
                return Err(ShapingError::Ambiguous {
                    selector,
                    first: previous.to_string(),
                    second: impairment.to_string(),
                });
            }
        }
    }
    for selector in row.exclusions.iter().map(|selector| selector.canonical()) {
        if let Some(impairment) = impairments.insert(selector, None).flatten() {
            return Err(ShapingError::Excluded {
                selector,
                impairment: impairment.to_string(),
            });
        }
    }
    for selector in &row.local.by_receiver {
        impairments.insert(*selector, Some(Impairment::default()));
    }
    check_overlaps(&impairments)?;
    check_single_uplink(&impairments)?;
    Ok(impairments)
}

/// Rejects overlapping port ranges of equal width that would treat packets differently.
fn check_overlaps(impairments: &SelectorImpairments) -> Result<(), ShapingError> {
    // The last range seen for each width; selectors are sorted by port.
    let mut lower: BTreeMap<_, (PortRange, PacketSelector)> = BTreeMap::new();
    for selector in impairments.keys() {
        let ProtocolPorts::Port(transport, ports) = selector.service else {
            continue;
        };
        let host = selector.service.host();
        let group = (selector.prefix, host, transport, ports.width());
        // A port that matches on one side only is compared only with the same port that matches on
        // both sides.
        let low = match ports.side() {
            Some(_) => lower.get(&group).copied(),
            None => lower.insert(group, (ports, *selector)),
        };
        if let Some((low, first)) = low
            && low.contains(ports.first())
            && impairments[&first] != impairments[selector]
        {
            return Err(ShapingError::Overlap {
                first,
                second: *selector,
            });
        }
    }
    Ok(())
}

fn check_single_uplink(impairments: &SelectorImpairments) -> Result<(), ShapingError> {
    let uplinks = impairments.iter().filter_map(|(selector, outcome)| {
        let uplink = outcome.as_ref()?.uplink?;
        Some((*selector, uplink))
    });
    let mut shared = None;
    for (selector, second) in uplinks {
        let first = *shared.get_or_insert(second);
        if first != second {
            return Err(ShapingError::SeveralUplinks {
                selector,
                first: first.into(),
                second: second.into(),
            });
        }
    }
    Ok(())
}

/// Rejects, before anything is changed, settings that this kernel's netem would refuse or silently
/// ignore.
fn check_supported(
    impairments: &SelectorImpairments,
    state: &KernelState,
    abilities: &KernelCapabilities,
) -> Result<(), ShapingError> {
    let several = state
        .iter()
        .filter(|(key, _)| matches!(key, KernelObjectKey::Leaf(_)))
        .count()
        > 1;
    if let CapabilityStatus::Missing { why, .. } = &abilities.netem_duplicate
        && several
        && let Some(selector) = find_selector(impairments, |impairment| {
            impairment.duplicate != CorrelatedProbability::default()
        })
    {
        let why = why.clone();
        return Err(ShapingError::NoDuplicate { selector, why });
    }
    for (link, selector) in [
        (
            "a shared link",
            find_selector(impairments, |path| path.route.is_some()),
        ),
        (
            "a per-flow delay `spread`",
            find_selector(impairments, |path| path.spread.is_some()),
        ),
        (
            "a rate of 0",
            find_selector(impairments, Impairment::has_outage),
        ),
        (
            "an uplink",
            find_selector(impairments, |impairment| impairment.uplink.is_some()),
        ),
        (
            "a queue",
            find_selector(impairments, |impairment| impairment.queue.is_some()),
        ),
        (
            "`perPacket`",
            find_selector(impairments, |path| path.per_packet),
        ),
        (
            "correlated duplication, corruption or reordering",
            find_selector(impairments, Impairment::has_correlation_beyond_loss),
        ),
        (
            "a partition with --hang",
            find_selector(impairments, |path| path.hang.is_some()),
        ),
    ] {
        if let Some(selector) = selector {
            return Err(ShapingError::NoQueue { selector, link });
        }
    }
    if kernel_version(&abilities.kernel).is_some_and(|version| version < SEEDED_SINCE)
        && let Some(selector) = find_selector(impairments, |impairment| impairment.seed.is_some())
    {
        let kernel = abilities.kernel.clone();
        return Err(ShapingError::NoSeed { selector, kernel });
    }
    Ok(())
}

/// Returns the first selector whose impairment satisfies `predicate`.
fn find_selector(
    impairments: &SelectorImpairments,
    predicate: fn(&Impairment) -> bool,
) -> Option<PacketSelector> {
    impairments
        .iter()
        .find(|(_, outcome)| outcome.as_ref().is_some_and(predicate))
        .map(|(selector, _)| *selector)
}

/// Parses the major and minor version from a kernel release string.
fn kernel_version(kernel: &str) -> Option<(u32, u32)> {
    let (major, rest) = kernel.split_once('.')?;
    let minor: String = rest.chars().take_while(char::is_ascii_digit).collect();
    Some((major.parse().ok()?, minor.parse().ok()?))
}

fn netem(
    impairments: &SelectorImpairments,
    by_receiver: &[PacketSelector],
    current: &KernelState,
) -> Result<KernelState, ShapingError> {
    let patterns = patterns(impairments.keys());
    let mut wanted: BTreeMap<FilterPattern, Impairment> = BTreeMap::new();
    // An HTB class cannot copy a packet for each receiver, so such packets are sent to a delay line
    // that runs alongside netem.
    let mut targets = PatternTargets::new();
    for (pattern, selector) in &patterns {
        match impairments.get(selector).cloned().flatten() {
            Some(_) if by_receiver.contains(selector) => {
                targets.insert(*pattern, Some(FilterTarget::Detour));
            }
            Some(mut impairment) => {
                // The option makes no difference to netem, so it needs no class of its own.
                impairment.whole_segments = false;
                wanted.insert(*pattern, impairment);
            }
            None => {}
        }
    }
    let numbering = number(&wanted, current).ok_or_else(|| {
        let distinct: BTreeSet<&Impairment> = wanted.values().collect();
        let count = distinct.len();
        ShapingError::TooMany { count }
    })?;
    let mut state = KernelState::default();
    state.insert(
        KernelObjectKey::Device(DeviceKind::Ifb),
        KernelObjectConfig::Present,
    );
    state.insert(KernelObjectKey::Root, KernelObjectConfig::Present);
    if !targets.is_empty() {
        line(&mut state, impairments);
    }
    // Packets are classified a second time on the device. Storing the class in their priority at
    // capture would overwrite the original priority, and the interface's own qdisc would later
    // mistake it for one of its classes. Excluded packets never reach the device.
    for (pattern, impairment) in &wanted {
        let class = numbering.classes.get(impairment).copied();
        targets.insert(*pattern, class.map(FilterTarget::Class));
    }
    for (class, leaf) in numbering.leaves {
        state.insert(
            KernelObjectKey::Class(class),
            KernelObjectConfig::Class(HtbClassParams::UNLIMITED),
        );
        state.insert(KernelObjectKey::Leaf(class), KernelObjectConfig::Leaf(leaf));
    }
    for (key, setting) in list(&targets)? {
        state.insert(KernelObjectKey::Classify(key), setting);
    }
    capture(&mut state, &patterns, &captured(impairments))?;
    Ok(state)
}

/// Returns the state in which netem's device passes all packets to a delay line. Its qdiscs stay,
/// and send the packets that they still hold.
fn line_behind_netem(
    impairments: &SelectorImpairments,
    current: &KernelState,
) -> Result<KernelState, ShapingError> {
    let mut state: KernelState = current
        .iter()
        .filter(|(key, _)| {
            matches!(
                key,
                KernelObjectKey::Device(_) | KernelObjectKey::Class(_) | KernelObjectKey::Leaf(_)
            )
        })
        .map(|(key, setting)| (*key, setting.clone()))
        .collect();
    state.insert(KernelObjectKey::Root, KernelObjectConfig::Present);
    line(&mut state, impairments);
    let mut captured = captured(impairments);
    capture_fragments(&mut captured);
    let patterns = patterns(captured.keys());
    let targets: PatternTargets = patterns
        .iter()
        .filter(|(_, selector)| captured[selector])
        .map(|(pattern, _)| (*pattern, Some(FilterTarget::Detour)))
        .collect();
    for (key, setting) in list(&targets)? {
        state.insert(KernelObjectKey::Classify(key), setting);
    }
    capture(&mut state, &patterns, &captured)?;
    Ok(state)
}

/// Returns for each selector whether its packets are impaired. Services on a host are left to the
/// line, which gets all packets to other addresses than the nodes'.
fn captured(impairments: &SelectorImpairments) -> BTreeMap<PacketSelector, bool> {
    impairments
        .iter()
        .filter(|(selector, _)| selector.service.host().is_none())
        .map(|(selector, outcome)| (*selector, outcome.is_some()))
        .collect()
}

fn userspace(
    impairments: &SelectorImpairments,
    by: CaptureKind,
    current: &KernelState,
) -> Result<KernelState, ShapingError> {
    let mut state = KernelState::default();
    state.insert(
        KernelObjectKey::Device(DeviceKind::Veth),
        KernelObjectConfig::Present,
    );
    line(&mut state, impairments);
    let mut captured = captured(impairments);
    capture_fragments(&mut captured);
    match by {
        CaptureKind::Program => {
            state.extend(catches(&captured, current));
            state.insert(
                KernelObjectKey::Program,
                KernelObjectConfig::Rule(FilterTarget::Detour),
            );
        }
        CaptureKind::Filters => {
            remove_covered(&mut captured);
            capture(&mut state, &patterns(captured.keys()), &captured)?;
        }
    }
    Ok(state)
}

/// Removes the single addresses that a rule for all addresses captures anyway. Each filter takes
/// kilobytes, and removing a device takes time for each filter on the whole machine.
fn remove_covered(captured: &mut BTreeMap<PacketSelector, bool>) {
    for everything in [IpNet::V4(Ipv4Net::default()), IpNet::V6(Ipv6Net::default())] {
        if captured.get(&PacketSelector::all(everything)) != Some(&true) {
            continue;
        }
        let exceptions = captured.iter().filter(|(_, is_captured)| !**is_captured);
        let (addresses, networks): (BTreeSet<IpNet>, BTreeSet<IpNet>) = exceptions
            .map(|(selector, _)| selector.prefix)
            .partition(|prefix| prefix.prefix_len() == prefix.max_prefix_len());
        captured.retain(|PacketSelector { prefix, .. }, _| {
            prefix.prefix_len() < prefix.max_prefix_len()
                || !everything.contains(prefix)
                || addresses.contains(prefix)
                || networks.iter().any(|network| network.contains(prefix))
        });
    }
}

/// Adds the user-space delay line's table of impairments by selector. It also lists the excluded
/// selectors, since their packets may still reach the delay line.
fn line(state: &mut KernelState, impairments: &SelectorImpairments) {
    for (selector, outcome) in impairments {
        state.insert(
            KernelObjectKey::Line(*selector),
            KernelObjectConfig::Line(outcome.clone().unwrap_or_default()),
        );
    }
}

/// Adds the tc filters that redirect packets to longhaul's device for impairment.
fn capture(
    state: &mut KernelState,
    patterns: &BTreeMap<FilterPattern, PacketSelector>,
    captured: &BTreeMap<PacketSelector, bool>,
) -> Result<(), ShapingError> {
    let mut targets = PatternTargets::new();
    for (pattern, selector) in patterns {
        targets.insert(*pattern, captured[selector].then_some(FilterTarget::Detour));
    }
    state.insert(KernelObjectKey::Clsact, KernelObjectConfig::Present);
    for (key, config) in capture_list(&targets)? {
        state.insert(KernelObjectKey::Capture(key), config);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::AccessLink;
    use crate::{BackendChoice, LossModel, ReorderSettings, RowPath, choose_for};
    use longhaul_core::units::{Delay, Span};

    fn row(impairments: &[Impairment]) -> Row {
        (1..)
            .zip(impairments)
            .map(|(host, impairment): (usize, _)| {
                RowPath::to(
                    &[format!("10.0.0.{host}/32").parse().unwrap()],
                    impairment.clone(),
                )
            })
            .collect()
    }

    fn refusal(impairments: &[Impairment], abilities: &KernelCapabilities) -> Option<String> {
        let state = desired(
            &row(impairments),
            Backend::Netem,
            abilities,
            &KernelState::default(),
        );
        state.err().map(|error| error.to_string())
    }

    fn plain() -> Impairment {
        Impairment::delay(Delay::from_millis(10))
    }

    fn share(probability: &str, correlation: &str) -> CorrelatedProbability {
        CorrelatedProbability {
            probability: probability.parse().unwrap(),
            correlation: correlation.parse().unwrap(),
        }
    }

    fn duplicating() -> Impairment {
        Impairment {
            duplicate: share("1%", "0%"),
            ..plain()
        }
    }

    /// Returns the abilities of a kernel whose netem supports duplication only on nodes with a
    /// single path.
    fn refusing() -> KernelCapabilities {
        KernelCapabilities {
            netem_duplicate: CapabilityStatus::missing("it said no", "none"),
            ..KernelCapabilities::all()
        }
    }

    fn on_kernel(kernel: &str) -> KernelCapabilities {
        KernelCapabilities {
            kernel: kernel.to_owned(),
            ..KernelCapabilities::all()
        }
    }

    #[test]
    fn rejects_unsupported_netem_features() {
        assert_eq!(
            refusal(&[duplicating(), plain()], &KernelCapabilities::all()),
            None
        );
        assert_eq!(refusal(&[duplicating()], &refusing()), None);
        assert_eq!(
            refusal(&[plain(), duplicating()], &refusing()).unwrap(),
            "the path to 10.0.0.2/32 duplicates packets, which this kernel's netem refuses when a node has several paths \
             (it said no); remove the duplication or use the user-space backend"
        );
        let seeded = Impairment {
            seed: Some(1),
            ..duplicating()
        };
        let old = refusal(
            std::slice::from_ref(&seeded),
            &on_kernel("5.15.0-107-generic"),
        )
        .unwrap();
        assert!(
            old.contains("only on Linux 6.6 or later (this is 5.15.0-107-generic)"),
            "{old}"
        );
        assert_eq!(refusal(&[seeded], &on_kernel("6.18.3")), None);
    }

    #[test]
    fn warns_about_partial_seed_support() {
        let warns = |change: fn(&mut Impairment)| {
            let mut impairment = plain();
            impairment.seed = Some(7);
            impairment.whole_segments = true;
            change(&mut impairment);
            let reason = |choice| {
                let chosen = choose_for(
                    choice,
                    &KernelCapabilities::all(),
                    &row(&[impairment.clone()]),
                );
                chosen.unwrap().1
            };
            assert_eq!(reason(BackendChoice::Userspace), "asked for");
            let warns = [BackendChoice::Auto, BackendChoice::Netem]
                .map(|choice| reason(choice).contains("does not make correlated random values"));
            assert_eq!(warns[0], warns[1], "{impairment}");
            warns[0]
        };
        assert!(!warns(
            |impairment| impairment.loss = LossModel::Random(share("1%", "0%"))
        ));
        assert!(!warns(
            |impairment| impairment.loss = LossModel::Random(share("1%", "25%"))
        ));
        assert!(!warns(|impairment| {
            impairment.corrupt = share("1%", "0%");
            impairment.seed = None;
        }));
        assert!(warns(|impairment| impairment.corrupt = share("1%", "0%")));
    }

    #[test]
    fn only_independent_jitter_stays_with_netem() {
        for (keep_order, correlation, expected) in [
            (None, "0%", Backend::Userspace),
            (Some(true), "0%", Backend::Userspace),
            (Some(false), "5%", Backend::Userspace),
            (Some(false), "0%", Backend::Netem),
        ] {
            let mut path = plain().with_kept_order(keep_order);
            path.jitter.span = Span::from_millis(1);
            path.jitter.correlation = correlation.parse().unwrap();
            let [auto, forced] = [BackendChoice::Auto, BackendChoice::Netem].map(|choice| {
                choose_for(choice, &KernelCapabilities::all(), &row(&[path.clone()])).unwrap()
            });
            assert_eq!((auto.0, forced.0), (expected, Backend::Netem), "{path}");
            assert_eq!(forced.1.contains("jitter"), expected != Backend::Netem);
        }
    }

    #[test]
    fn netem_refuses_correlations_that_would_lower_a_share() {
        let share = share("1%", "25%");
        let abilities = KernelCapabilities::all();
        let lossy = plain().with_loss(LossModel::Random(share));
        assert_eq!(refusal(&[lossy], &abilities), None);
        for path in [
            plain().with_duplicate(share),
            plain().with_corrupt(share),
            plain().with_reorder(Some(ReorderSettings { share, gap: 1 })),
        ] {
            let why = refusal(&[path], &abilities).unwrap();
            assert!(why.contains("has correlated duplication"), "{why}");
        }
    }

    #[test]
    fn auto_falls_back_to_userspace() {
        let mut whole = duplicating();
        whole.set_per_packet(false);
        let row = row(&[whole, plain()]);
        let chosen =
            |choice, abilities: &KernelCapabilities| choose_for(choice, abilities, &row).unwrap();
        let (backend, reason) = chosen(BackendChoice::Auto, &refusing());
        assert_eq!(backend, Backend::Userspace);
        assert_eq!(
            reason,
            "netem cannot apply these impairments: on this kernel, it can duplicate packets only if the node has a single path"
        );
        // An explicit choice is kept; the row is rejected later.
        assert_eq!(chosen(BackendChoice::Netem, &refusing()).0, Backend::Netem);
        let able = chosen(BackendChoice::Auto, &KernelCapabilities::all());
        assert_eq!(able, (Backend::Netem, "this kernel has netem".into()));
        let alone = KernelCapabilities {
            packet_socket: CapabilityStatus::missing("no", "none"),
            ..refusing()
        };
        assert_eq!(chosen(BackendChoice::Auto, &alone).0, Backend::Netem);
    }

    fn link(rate: &str) -> AccessLink {
        AccessLink {
            rate: rate.parse().unwrap(),
            queue: crate::QueueConfig::DEFAULT,
        }
    }

    fn with_uplink(rate: &str) -> Impairment {
        Impairment {
            uplink: Some(link(rate)),
            ..plain()
        }
    }

    #[test]
    fn uplinks_and_rate_limit_queues_need_userspace_backend() {
        let queued = Impairment {
            rate: Some("1mbit".parse().unwrap()),
            queue: Some(crate::QueueConfig::DEFAULT),
            ..plain()
        };
        for (impairment, what) in [(with_uplink("1mbit"), "an uplink"), (queued, "a queue")] {
            let row = row(&[impairment.clone(), plain()]);
            let chosen = choose_for(BackendChoice::Auto, &KernelCapabilities::all(), &row).unwrap();
            let reason = format!("netem cannot apply these impairments: they include {what}");
            assert_eq!(chosen, (Backend::Userspace, reason));
            let refused = refusal(&[impairment], &KernelCapabilities::all()).unwrap();
            assert!(
                refused.starts_with(&format!("the path to 10.0.0.1/32 has {what}, which")),
                "{refused}"
            );
        }
        let several = refusal(
            &[with_uplink("1mbit"), with_uplink("2mbit")],
            &KernelCapabilities::all(),
        )
        .unwrap();
        assert!(
            several.ends_with("all paths from a node must share one uplink"),
            "{several}"
        );
    }

    #[test]
    fn error_for_invalid_impairment_names_the_path() {
        let mut jittered = Impairment::default();
        jittered.jitter.span = Span::from_millis(1);
        let error = refusal(&[jittered], &KernelCapabilities::all()).unwrap();
        assert!(
            error.starts_with("the path to 10.0.0.1/32: a jitter of 1ms"),
            "{error}"
        );
    }

    #[test]
    fn addresses_get_no_filter_where_all_are_captured() {
        let selectors = [
            "0.0.0.0/0",
            "10.0.0.1/32",
            "10.0.0.2/32",
            "10.1.0.0/16",
            "10.1.0.1/32",
            "fd00::1/128",
        ]
        .map(|prefix| PacketSelector::all(prefix.parse().unwrap()));
        let all = selectors
            .into_iter()
            .zip([true, true, false, false, true, true]);
        let mut captured: BTreeMap<_, _> = all.collect();
        remove_covered(&mut captured);
        let removed = selectors
            .iter()
            .filter(|selector| !captured.contains_key(selector));
        assert!(removed.eq([&selectors[1]]));
    }

    #[test]
    fn equal_impairments_with_different_stream_ids_stay_separate() {
        let limited = Impairment {
            rate: Some("10mbit".parse().unwrap()),
            ..plain()
        };
        let leaves = |streams: [u16; 3]| {
            let row = row(&streams.map(|stream| Impairment {
                stream,
                ..limited.clone()
            }));
            let state = desired(
                &row,
                Backend::Netem,
                &KernelCapabilities::all(),
                &KernelState::default(),
            )
            .unwrap();
            state
                .iter()
                .filter(|(key, _)| matches!(key, KernelObjectKey::Leaf(_)))
                .count()
        };
        assert_eq!((leaves([1, 2, 3]), leaves([1, 1, 2])), (3, 2));
    }
}
