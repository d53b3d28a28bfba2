//! Computes a trial's metrics and tables from the managers' logs, for simulation and testbeds.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use longhaul_consensus::manager::ManagerEvent;
use longhaul_consensus::{DomainLimits, DomainModel, Migration, ServiceLocations, saga_placement};
use longhaul_core::units::{Moment, Rtt, Span};

use super::DomainsScenario;
use super::decision_order::decisions;
use super::interruptions::interruptions;
use super::manager_group::{LogEntry, LogEvent, domains};
use super::placement_figure::placement_table;
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::metric_validity::{MetricValidity, Requirement};
use longhaul_experiment::result_table::{FixedDecimals, ResultTable, TableRow};
use longhaul_experiment::trial_outcome::MetricUnit::{Count, Factor, Milliseconds, Share};
use longhaul_experiment::trial_outcome::{MetricSpec, TrialOutcome};

pub(super) static METRICS: [MetricSpec; 14] = [
    Count.less("cut", "total cross-domain affinity at the end of the run"),
    Count.more(
        "least",
        "number of services in the smallest domain at the end",
    ),
    Count.less("migrations", "services that moved"),
    Count.less(
        "lost",
        "committed migrations that a manager lost or recorded differently",
    ),
    Count.less("rejected", "rejected proposals"),
    Milliseconds.less("voteTime", "time from proposal to commit"),
    Share.less(
        "voteSpread",
        "standard deviation of the voting time, relative to its mean",
    ),
    Factor.less(
        "roundTrips",
        "voting time as a multiple of the round-trip time to a majority",
    ),
    Milliseconds.less(
        "leaderless",
        "longest time without a leader after the first election",
    ),
    Milliseconds.less(
        "noticed",
        "time until the first peer detects that a manager is back",
    ),
    Milliseconds.less(
        "registration",
        "time until all peers detect that a manager is back",
    ),
    Count.less("interruptions", "leaders lost between two migrations"),
    Count.less(
        "most",
        "number of services in the largest domain at the end",
    ),
    Count.less("breaches", "times that a domain went beyond its limits"),
];

/// Returns the metrics of a scenario. The last two of [`METRICS`] need limits.
pub(crate) fn metrics(has_limits: bool) -> &'static [MetricSpec] {
    &METRICS[..METRICS.len() - if has_limits { 0 } else { 2 }]
}

pub(super) fn validity(metric: &str, has_restarts: bool) -> MetricValidity {
    match metric {
        "cut" => MetricValidity::requiring(Requirement::WithinLimits("breaches")),
        "leaderless" => MetricValidity::AWAITED,
        "noticed" | "registration" if has_restarts => MetricValidity::AWAITED,
        _ => MetricValidity::ALWAYS,
    }
}

/// The time after which an election or a registration counts as not coming at all.
const LONGEST_WAIT: Span = Span::from_secs(12);

/// Time allowed for all managers to learn of a migration before it counts as lost.
const SETTLED: Span = Span::from_secs(2);

/// A table row with the cross-domain affinity from time `at_s` onwards.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct CrossDomainAffinityRow {
    #[serde(with = "FixedDecimals::<3>")]
    pub(super) at_s: f64,
    pub(super) cut: u64,
}

impl TableRow for CrossDomainAffinityRow {
    const TABLE: &'static str = "cut";
}

/// A table row with an event that a manager reported, or an action that the plan applied to it.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct LogRow {
    #[serde(with = "FixedDecimals::<3>")]
    pub(super) at_s: f64,
    pub(super) manager: String,
    pub(super) event: String,
}

impl TableRow for LogRow {
    const TABLE: &'static str = "log";
}

/// Computes a trial's outcome. `alive` marks the managers that are still running when the trial
/// ends.
pub(super) fn outcome(
    plan: &DomainsScenario,
    trial: &Trial,
    log: &[LogEntry],
    alive: &[bool],
) -> TrialOutcome {
    let domains = domains(plan, trial);
    let (migrations, lost) = committed(log, alive, Moment::START + plan.duration);
    let (cuts, locations) = cut_over_time(&domains, &migrations);
    let votes = votes(log);
    let returns = registrations(log, alive);
    let rejected = log
        .iter()
        .filter(|entry| matches!(entry.what, LogEvent::Reported(ManagerEvent::Rejected(_))));
    let times = votes.iter().map(|proposal| proposal.took.as_millis_f64());
    let trips = votes.iter().map(|proposal| round_trips(trial, proposal));
    let metrics = [
        ("cut", domains.cut(&locations) as f64),
        ("least", smallest(&domains, &locations)),
        ("migrations", migrations.len() as f64),
        ("lost", lost as f64),
        ("interruptions", interruptions(log, &migrations) as f64),
        ("rejected", rejected.count() as f64),
        ("voteTime", mean(times.clone())),
        ("voteSpread", spread(times)),
        ("roundTrips", mean(trips)),
        (
            "leaderless",
            leaderless(plan, log).map_or(f64::NAN, Span::as_millis_f64),
        ),
        ("noticed", mean(returns.iter().map(|(first, _)| *first))),
        ("registration", mean(returns.iter().map(|(_, last)| *last))),
    ];
    let log_rows = log.iter().map(|entry| LogRow {
        at_s: entry.at.as_secs_f64(),
        manager: domains.names[entry.by].clone(),
        event: match entry.what {
            LogEvent::Reported(event) => describe(&domains, event),
            done => done.describe().to_owned(),
        },
    });
    let tables = vec![
        ResultTable::from_rows(cuts),
        ResultTable::from_rows(decisions(&domains, log, &migrations)),
        ResultTable::from_rows(log_rows),
        placement_table(&domains, &locations),
    ];
    let limits = plan.limits(trial);
    let mut current = domains.homes.clone();
    let breaches = migrations.iter().map(|(_, migration)| {
        current.real[migration.service] = migration.to;
        let breached = limits.breached(&current).into_iter();
        breached
            .filter(|domain| [migration.from, migration.to].contains(domain))
            .count()
    });
    let mut outcome = TrialOutcome::new(metrics, tables);
    omit_open_waits(&mut outcome, log, alive, Moment::START + plan.duration);
    with_limits(outcome, &limits, &locations, breaches.sum())
}

/// Removes the waits that the end of the trial cut short, as their event might still have come.
fn omit_open_waits(outcome: &mut TrialOutcome, log: &[LogEntry], alive: &[bool], end: Moment) {
    let is_recent = |events: &[LogEvent]| {
        let mut all = log.iter().filter(|entry| events.contains(&entry.what));
        all.any(|entry| entry.at > Moment::START && end.since(entry.at) < LONGEST_WAIT)
    };
    let has_majority = 2 * alive.iter().filter(|alive| **alive).count() > alive.len();
    let may_elect = has_majority && is_recent(&[LogEvent::Failed, LogEvent::Cut]);
    let has_failure = log.iter().any(|entry| entry.what == LogEvent::Failed);
    let may_notice = has_failure && is_recent(&[LogEvent::Started]);
    let waits = [
        ("leaderless", may_elect),
        ("noticed", may_notice),
        ("registration", may_notice),
    ];
    for (name, is_open) in waits {
        if is_open && outcome.metrics[name].is_nan() {
            outcome.metrics.remove(name);
            outcome.caveats.push(format!(
                "`{name}` is unknown, as the trial ended too soon after an event; lengthen `duration`"
            ));
        }
    }
}

/// Adds the metrics of a scenario with limits. `locations` is the final placement.
fn with_limits(
    mut outcome: TrialOutcome,
    limits: &DomainLimits,
    locations: &ServiceLocations,
    breaches: usize,
) -> TrialOutcome {
    if !limits.is_empty() {
        let mut sizes: BTreeMap<usize, u32> = BTreeMap::new();
        for home in &locations.real {
            *sizes.entry(*home).or_default() += 1;
        }
        let most = f64::from(sizes.into_values().max().unwrap_or(0));
        outcome.metrics.insert("most".to_owned(), most);
        outcome
            .metrics
            .insert("breaches".to_owned(), breaches as f64);
    }
    outcome
}

/// Computes the outcome of a central placement, which needs no votes and no time.
pub(super) fn central(plan: &DomainsScenario, trial: &Trial) -> TrialOutcome {
    let domains = domains(plan, trial);
    let mut migrations = Vec::new();
    let homes = saga_placement::homes(&domains)
        .into_iter()
        .zip(&domains.homes.real);
    for (service, (to, from)) in homes.enumerate() {
        let from = *from;
        if to != from {
            migrations.push((Moment::START, Migration { service, from, to }));
        }
    }
    let (cuts, locations) = cut_over_time(&domains, &migrations);
    let metrics = [
        ("cut", domains.cut(&locations) as f64),
        ("least", smallest(&domains, &locations)),
        ("migrations", migrations.len() as f64),
    ];
    // Keep only the initial and final values, because all services move at once.
    let ends = cuts.first().into_iter().chain(cuts.last()).copied();
    let tables = vec![
        ResultTable::from_rows(ends),
        placement_table(&domains, &locations),
    ];
    let mut outcome = TrialOutcome::new(metrics, tables);
    if migrations
        .iter()
        .any(|(_, migration)| domains.fixed[migration.service])
    {
        outcome.caveats.push(
            "`saga` moved services that are `fixed`, so the managers may be unable to reach its cost"
                .to_owned(),
        );
    }
    if !plan.events.is_empty() {
        let caveat = "`saga` places all services at the start, so the timeline does not affect it";
        outcome.caveats.push(caveat.to_owned());
    }

    let limits = plan.limits(trial);
    with_limits(
        outcome,
        &limits,
        &locations,
        limits.breached(&locations).len(),
    )
}

fn mean(values: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = values.len();
    values.sum::<f64>() / count as f64
}

/// Returns the coefficient of variation, or NaN for fewer than two values.
fn spread(values: impl ExactSizeIterator<Item = f64> + Clone) -> f64 {
    let count = values.len() as f64;
    let mean = mean(values.clone());
    let squares: f64 = values.map(|value| (value - mean).powi(2)).sum();
    (squares / (count - 1.0)).sqrt() / mean
}

/// Returns the number of services in the smallest domain.
fn smallest(domains: &DomainModel, locations: &ServiceLocations) -> f64 {
    let mut sizes = vec![0u32; domains.names.len()];
    for home in &locations.real {
        sizes[*home] += 1;
    }
    f64::from(sizes.into_iter().min().unwrap_or(0))
}

/// Returns the migrations in commit order, and the largest number of them that any live manager is
/// missing or has out of order.
///
/// Migrations that a restarted manager reports again count once.
fn committed(log: &[LogEntry], alive: &[bool], end: Moment) -> (Vec<(Moment, Migration)>, usize) {
    let mut lives: BTreeMap<usize, Vec<(Moment, Migration)>> = BTreeMap::new();
    let mut longest: Vec<(Moment, Migration)> = Vec::new();
    for entry in log {
        match entry.what {
            LogEvent::Started => drop(lives.insert(entry.by, Vec::new())),
            LogEvent::Reported(ManagerEvent::Committed(migration)) => {
                let own = lives.entry(entry.by).or_default();
                own.push((entry.at, migration));
                if own.len() > longest.len() {
                    longest.push((entry.at, migration));
                }
            }
            _ => {}
        }
    }
    // The most recent migrations may not have reached every manager yet.
    let settled = longest
        .iter()
        .filter(|(at, _)| *at + SETTLED <= end)
        .count();
    let mut lost = 0;
    for domain in (0..alive.len()).filter(|domain| alive[*domain]) {
        let own = lives.remove(&domain).unwrap_or_default();
        let other = own.iter().zip(&longest).filter(|(a, b)| a.1 != b.1).count();
        lost = lost.max(settled.saturating_sub(own.len()) + other);
    }
    (longest, lost)
}

/// Returns the cross-domain affinity over time, and the final placement.
fn cut_over_time(
    domains: &DomainModel,
    migrations: &[(Moment, Migration)],
) -> (Vec<CrossDomainAffinityRow>, ServiceLocations) {
    let mut locations = domains.homes.clone();
    let cut = domains.cut(&locations);
    let mut cuts = vec![CrossDomainAffinityRow { at_s: 0.0, cut }];
    for (at, migration) in migrations {
        locations.apply(&domains.links, *migration);
        cuts.push(CrossDomainAffinityRow {
            at_s: at.as_secs_f64(),
            cut: domains.cut(&locations),
        });
    }
    (cuts, locations)
}

/// A proposal that was committed.
struct CommittedProposal {
    by: usize,
    /// Time until the proposer learned that the proposal was committed.
    took: Span,
    /// Managers that were down or cut off when the proposal was made.
    away: BTreeSet<usize>,
}

fn votes(log: &[LogEntry]) -> Vec<CommittedProposal> {
    let mut open: BTreeMap<usize, (Moment, Migration, BTreeSet<usize>)> = BTreeMap::new();
    let mut found = Vec::new();
    let mut away = BTreeSet::new();
    for entry in log {
        match entry.what {
            LogEvent::Reported(ManagerEvent::Proposed(migration)) => {
                drop(open.insert(entry.by, (entry.at, migration, away.clone())));
            }
            LogEvent::Reported(ManagerEvent::Committed(migration)) => {
                let own = open
                    .remove(&entry.by)
                    .filter(|(_, proposed, _)| *proposed == migration);
                found.extend(own.map(|(since, _, away)| CommittedProposal {
                    by: entry.by,
                    took: entry.at.since(since),
                    away,
                }));
            }
            LogEvent::Failed | LogEvent::Cut => drop(away.insert(entry.by)),
            LogEvent::Started | LogEvent::Rejoined => {
                away.remove(&entry.by);
                open.remove(&entry.by);
            }
            LogEvent::Reported(_) => {}
        }
    }
    found
}

/// Returns a vote's duration as a multiple of the round-trip time to the nearest majority of
/// reachable managers.
fn round_trips(trial: &Trial, proposal: &CommittedProposal) -> f64 {
    let matrix = &trial.topology.matrix;
    let mut trips: Vec<Rtt> = (0..matrix.len())
        .filter(|to| !proposal.away.contains(to))
        .map(|to| matrix.round_trip(proposal.by, to))
        .collect();
    trips.sort_unstable();
    let majority = trips.get(matrix.len() / 2);
    proposal.took.as_millis_f64() / majority.map_or(f64::NAN, |trip| trip.as_millis_f64())
}

/// Returns the longest gap between the loss of a leader and the next election, or `None` if the
/// trial ends without a leader. A handover that has just begun at the end is no such loss.
fn leaderless(plan: &DomainsScenario, log: &[LogEntry]) -> Option<Span> {
    let mut leader = None;
    let mut loss: Option<&LogEntry> = None;
    let mut longest = Span::ZERO;
    for entry in log {
        match entry.what {
            _ if entry.leads() => {
                longest = longest.max(
                    loss.take()
                        .map_or(Span::ZERO, |loss| entry.at.since(loss.at)),
                );
                leader = Some(entry.by);
            }
            LogEvent::Reported(ManagerEvent::Leader { .. }) | LogEvent::Failed | LogEvent::Cut
                if leader == Some(entry.by) =>
            {
                leader = None;
                loss = Some(entry);
            }
            _ => {}
        }
    }
    let Some(loss) = loss else {
        return leader.map(|_| longest);
    };
    let open = (Moment::START + plan.duration).since(loss.at);
    let is_handover = matches!(loss.what, LogEvent::Reported(_)) && open < plan.timeout;
    is_handover.then(|| longest.max(open))
}

/// Returns, for each manager restart, how many milliseconds the first and the last of the other
/// live managers took to notice it. A time is NaN if the trial ended before.
fn registrations(log: &[LogEntry], alive: &[bool]) -> Vec<(f64, f64)> {
    let mut times = Vec::new();
    for (index, start) in log.iter().enumerate() {
        let mut before = log[..index].iter().filter(|entry| entry.by == start.by);
        if start.what != LogEvent::Started || before.all(|entry| entry.what != LogEvent::Failed) {
            continue;
        }
        let joined = LogEvent::Reported(ManagerEvent::Joined { domain: start.by });
        let mut delays_ms: BTreeMap<usize, f64> = BTreeMap::new();
        for entry in log[index..].iter().filter(|entry| entry.what == joined) {
            let after = entry.at.since(start.at).as_millis_f64();
            delays_ms.entry(entry.by).or_insert(after);
        }
        let others = (0..alive.len())
            .filter(|domain| alive[*domain] && *domain != start.by)
            .count();
        // A manager that has failed again need not be noticed.
        let is_noticed = delays_ms.len() >= others;
        if others > 0 && (is_noticed || alive[start.by]) {
            let first = delays_ms.values().copied().fold(f64::NAN, f64::min);
            let last = delays_ms.values().copied().fold(0.0, f64::max);
            times.push((first, if is_noticed { last } else { f64::NAN }));
        }
    }
    times
}

/// Describes an event in a phrase.
fn describe(domains: &DomainModel, event: ManagerEvent) -> String {
    match event {
        ManagerEvent::Leader { domain: None, term } => format!("has no leader in term {term}"),
        ManagerEvent::Leader {
            domain: Some(domain),
            term,
        } => format!("follows leader {} in term {term}", domains.names[domain]),
        ManagerEvent::Proposed(migration) => {
            format!("proposes to move {}", describe_move(domains, migration))
        }
        ManagerEvent::Voted { by, yes: true } => {
            format!("receives a yes vote from {}", domains.names[by])
        }
        ManagerEvent::Voted { by, yes: false } => {
            format!("receives a no vote from {}", domains.names[by])
        }
        ManagerEvent::Rejected(migration) => format!(
            "abandons its proposal to move {}",
            describe_move(domains, migration)
        ),
        ManagerEvent::Committed(migration) => {
            format!("moves {}", describe_move(domains, migration))
        }
        ManagerEvent::Idle => "has nothing to propose".to_owned(),
        ManagerEvent::Joined { domain } => format!("detects that {} is up", domains.names[domain]),
        ManagerEvent::Gone { domain } => format!("detects that {} is down", domains.names[domain]),
    }
}

fn describe_move(domains: &DomainModel, migration: Migration) -> String {
    format!(
        "{} from {} to {}",
        domains.services[migration.service],
        domains.names[migration.from],
        domains.names[migration.to]
    )
}
