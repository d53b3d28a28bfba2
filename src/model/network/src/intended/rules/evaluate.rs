//! Computes rows from their base and the rules.
//!
//! A rule is validated against the base at the time of its command. On a later base it applies as
//! far as it can: delays end at zero, and jitter at the delay.

use std::collections::BTreeMap;

use super::link_rules::routes;
use super::port_filter::{cut_ports, exempt_services, is_covered, set_path};
use super::profiles;
use super::{NameScope, PathSetting, Rules, SettingEffect, signed};
use crate::intended::impairment_builder::{FieldSourceLocation, ImpairmentBuilder};
use crate::intended::path_rule::set_uplink;
use crate::intended::resolved_rule::{NodePair, ResolvedRule};
use crate::intended::rule_field_types::DistributionSpec;
use crate::intended::rule_fields::Rule;
use crate::intended::{AccessProfile, ImpairmentFileErrorKind, LinkChange, PathRule};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Delay;
use longhaul_core::yaml::YamlLocation;
use longhaul_matrix::MAX_DELAY;
use longhaul_shaping::{
    AccessLink, CorrelatedProbability, Downlink, Impairment, ImpairmentError, ImpairmentField,
    Jitter, LossModel, PathImpairments, ProtocolPorts, Route, Row, Topology,
};

/// The settings that concern the row of one node.
struct SenderSettings<'a> {
    scope: &'a NameScope,
    from: NodeIndex,
    base: &'a Row,
    settings: Vec<&'a PathSetting>,
    base_profiles: &'a BTreeMap<String, AccessProfile>,
    /// The uplink and downlink of the base.
    base_links: [Option<AccessLink>; 2],
    links: [Option<AccessLink>; 2],
    /// The links and the route to each node, if rules have changed any link.
    rerouted: Option<(Topology, Vec<Option<Route>>)>,
}

impl Rules {
    /// Returns the rows of all nodes, as [`row`](Self::row) does.
    pub fn rows(&self, scope: &NameScope, base: &[Row]) -> Vec<Row> {
        let rows = base.iter().enumerate();
        rows.map(|(from, base)| self.row(scope, from, base))
            .collect()
    }

    /// Returns the row that the rules make of the `base` of node `from`.
    pub fn row(&self, scope: &NameScope, from: NodeIndex, base: &Row) -> Row {
        if self.is_empty() {
            return base.clone();
        }
        let sender = self.sender(scope, from, base);
        let mut row = base.clone();
        for to in scope.peers(from) {
            if let Some(intent) = sender.intent(to) {
                set_path(&mut row, scope, (from, to), &intent);
            }
            let cuts: Vec<_> = self
                .lossy_cuts()
                .filter(|cut| cut.paths.separates(scope, (from, to)))
                .collect();
            if cuts.iter().any(|cut| cut.ports.is_empty()) {
                row.cut(&scope.nodes, (from, to), base);
            } else if !cuts.is_empty() {
                cut_ports(&mut row, scope, (from, to), &cuts);
            }
        }
        if sender.links[1] != sender.base_links[1] {
            row.downlink = sender.links[1].map(|link| Downlink::new(link, &scope.nodes, from));
        }
        if let Some((topology, _)) = sender.rerouted {
            row.topology = Some(topology.into());
        }
        if row == *base {
            return row;
        }
        row.protecting(&scope.protected, from)
    }

    fn sender<'a>(
        &'a self,
        scope: &'a NameScope,
        from: NodeIndex,
        base: &'a Row,
    ) -> SenderSettings<'a> {
        let settings: Vec<&PathSetting> = self
            .settings
            .iter()
            .filter(|setting| setting.paths.starts_at(scope, from))
            .collect();
        let base_links = [
            base.paths.iter().find_map(|path| path.impairment.uplink),
            base.downlink.as_ref().map(|downlink| downlink.link),
        ];
        let mut links = base_links;
        for setting in &settings {
            match &setting.effect {
                SettingEffect::Fields(fields) => links = change_links(&fields.0, links, base_links),
                _ => {
                    if let Some(rule) = setting.profile_links(scope, from) {
                        links = change_links(&rule.0, links, base_links);
                    }
                }
            }
        }
        let topology = base.topology.as_deref().filter(|_| !self.links.is_empty());
        let rerouted = topology.map(|base| {
            let topology = self.links.on(base);
            let routes = routes(&topology, scope, from);
            (topology, routes)
        });
        SenderSettings {
            scope,
            from,
            base,
            settings,
            base_profiles: &self.profiles,
            base_links,
            links,
            rerouted,
        }
    }

    /// Fails if `rule` is invalid for one of `paths`, on top of the settings so far.
    pub(super) fn check(
        &self,
        rule: &PathRule,
        paths: &[NodePair],
        scope: &NameScope,
        base: &[Row],
    ) -> Result<(), ImpairmentFileErrorKind> {
        if paths.is_empty() {
            return Ok(());
        }
        let names: Vec<_> = scope.nodes.iter().map(|node| node.name.clone()).collect();
        let step = ResolvedRule::without_ends(&rule.0)?;
        let mut has_link = false;
        for paths in paths.chunk_by(|a, b| a.0 == b.0) {
            let from = paths[0].0;
            let sender = self.sender(scope, from, &base[from]);
            for &(_, to) in paths {
                let before = sender.intent(to);
                let before = before.unwrap_or_else(|| sender.base.to_node(&scope.nodes[to]));
                step.changed(&names, (from, to), before, YamlLocation::File)
                    .map_err(super::problem)?;
            }
            let [uplink, downlink] = change_links(&rule.0, sender.links, sender.base_links);
            if let Some(link) = rule.0.downlink.and(downlink) {
                link.checked().map_err(ImpairmentFileErrorKind::Link)?;
            }
            has_link |= uplink.or(downlink).is_some();
        }
        let mut changes = [rule.0.uplink, rule.0.downlink].into_iter().flatten();
        if !has_link && changes.any(|change| change.queue.is_some()) {
            return Err(ImpairmentFileErrorKind::QueueAlone);
        }
        Ok(())
    }
}

fn change_links(
    rule: &Rule,
    now: [Option<AccessLink>; 2],
    base: [Option<AccessLink>; 2],
) -> [Option<AccessLink>; 2] {
    let changed = |change: Option<LinkChange>, now, base| {
        change.map_or(now, |change| change.on(change.base(now, base)))
    };
    [
        changed(rule.uplink, now[0], base[0]),
        changed(rule.downlink, now[1], base[1]),
    ]
}

impl SenderSettings<'_> {
    /// Returns the impairments of the path to `to`, or `None` if no setting concerns it.
    fn intent(&self, to: NodeIndex) -> Option<PathImpairments> {
        let mut settings = self.settings.clone();
        settings.retain(|setting| setting.paths.contains(self.scope, (self.from, to)));
        let settings = &settings[..];
        let is_profile =
            |setting: &&PathSetting| matches!(setting.effect, SettingEffect::Profile(_));
        let expanded = (settings.iter().any(is_profile))
            .then(|| profiles::expand(settings, self.scope, (self.from, to), self.base_profiles));
        let expanded: Option<Vec<&PathSetting>> = expanded.as_deref().map(Vec::from_iter);
        let settings = expanded.as_deref().unwrap_or(settings);
        let has_new_uplink = self.links[0] != self.base_links[0];
        let route = self
            .rerouted
            .as_ref()
            .and_then(|(_, routes)| routes[to].as_ref());
        if settings.is_empty() && !has_new_uplink && route.is_none() {
            return None;
        }
        let mut intent = self.base.to_node(&self.scope.nodes[to]);
        // Paths between separate parts of an imported topology are cut without a route.
        if route.is_some() && intent.all.route.is_some() {
            intent = intent.rerouted(route);
        }
        if has_new_uplink {
            set_uplink(&mut intent, self.links[0]);
        }
        let mut named: Vec<_> = settings
            .iter()
            .filter_map(|setting| setting.service)
            .collect();
        for service in settings.iter().flat_map(|setting| &setting.except) {
            if !is_covered(*service, &exempt_services(self.base, self.scope, to)) {
                named.push(*service);
            }
        }
        intent.set_all_apart(&named);
        intent.all = impair(intent.all, effects_on(ProtocolPorts::All, settings));
        for (ports, impairment) in &mut intent.ports {
            *impairment = impair(impairment.clone(), effects_on(*ports, settings));
        }
        Some(intent)
    }
}

/// Returns the effects of the settings that cover `ports`.
fn effects_on<'a>(
    ports: ProtocolPorts,
    settings: &'a [&'a PathSetting],
) -> impl Iterator<Item = &'a SettingEffect> {
    settings
        .iter()
        .filter(move |setting| setting.service.is_none_or(|own| own.covers(&ports)))
        .filter(move |setting| !is_covered(ports, &setting.except))
        .map(|setting| &setting.effect)
}

/// Applies effects to the impairment of a path or link in the base. Only the result must be valid,
/// as an effect that others depend on may have been replaced by a later one.
pub(super) fn impair<'a>(
    mut impairment: Impairment,
    effects: impl IntoIterator<Item = &'a SettingEffect>,
) -> Impairment {
    let uplink = impairment.uplink;
    let fixed = signed(impairment.fixed_delay());
    let mut nanos = signed(impairment.delay) - fixed;
    for effect in effects {
        match effect {
            SettingEffect::Delay(delay) => nanos = signed(*delay),
            SettingEffect::Shift(shift) => nanos = nanos.saturating_add(*shift),
            SettingEffect::Fields(fields) => impairment = with_fields(impairment, &fields.0),
            SettingEffect::Profile(profile) => {
                nanos = nanos.saturating_add(signed(profile.one_way()));
                profile.disturb(&mut impairment);
            }
            SettingEffect::WithoutProfile(profile) => {
                nanos = (nanos - signed(profile.one_way())).max(0);
                profile.calm(&mut impairment);
            }
        }
    }
    impairment.uplink = uplink;
    impairment.delay =
        Delay::from_nanos(u64::try_from(nanos.max(0).saturating_add(fixed)).unwrap_or(0))
            .min(MAX_DELAY);
    made_valid(impairment)
}

fn layer(impairment: Impairment) -> ImpairmentBuilder<'static> {
    let location = FieldSourceLocation {
        file: "",
        location: YamlLocation::File,
    };
    ImpairmentBuilder::new(impairment, location)
}

fn with_fields(below: Impairment, rule: &Rule) -> Impairment {
    let shape = match rule.distribution.as_ref().map(|shape| &shape.value) {
        Some(DistributionSpec::Named(distribution)) => Some((distribution.clone(), None)),
        _ => None,
    };
    let mut builder = layer(below);
    if rule.apply("", shape.clone(), &mut builder).is_err() {
        // This base has no reordering that the rule could refine.
        let mut rest = rule.clone();
        rest.gap = None;
        rest.reorder_correlation = None;
        let _ = rest.apply("", shape, &mut builder);
    }
    let mut impairment = builder.impairment;
    if let Some(length) = rule.burst_length
        && let Ok(loss) = length.value.0.loss(impairment.expected_loss())
    {
        impairment.loss = loss;
    }
    impairment
}

/// Removes the parts of an impairment that lack what they depend on.
fn made_valid(mut impairment: Impairment) -> Impairment {
    loop {
        let before = impairment.clone();
        match layer(before.clone()).finish() {
            Ok(valid) => return valid,
            Err(ImpairmentError::JitterAboveDelay { jitter, delay }) if jitter > delay.into() => {
                impairment.jitter.span = delay.into();
            }
            Err(error) => match error.aspect() {
                ImpairmentField::Delay => impairment.fit_to_delay(),
                ImpairmentField::Jitter => impairment.jitter = Jitter::default(),
                ImpairmentField::Loss => impairment.loss = LossModel::None,
                ImpairmentField::Duplicate => {
                    impairment.duplicate = CorrelatedProbability::default();
                }
                ImpairmentField::Corrupt => impairment.corrupt = CorrelatedProbability::default(),
                ImpairmentField::Reorder => impairment.reorder = None,
                ImpairmentField::Rate => impairment.queue = None,
            },
        }
        if impairment == before {
            return impairment;
        }
    }
}
