//! Compares simulated managers with the published DREAMS example.
#![allow(clippy::unwrap_used)]

use std::path::Path;

use super::metrics::{CrossDomainAffinityRow, LogRow};
use super::placement_figure::PlacementRow;
use longhaul_experiment::kind_traits::TrialClockReading;
use longhaul_experiment::plan::PlanError;
use longhaul_experiment::trial_outcome::TrialOutcome;
use longhaul_experiment::trials::Plan;
use longhaul_formats::ReadError;

const TEN: &str = include_str!("../../../../../graphs/dreams-10.yaml");
const CLOUDS: &str = include_str!("../../../../../matrices/gcp-dreams.csv");

fn load(strategies: &str, domains: &str, timeline: &str) -> Result<Plan, PlanError> {
    load_on(CLOUDS, strategies, domains, timeline)
}

fn load_on(
    clouds: &str,
    strategies: &str,
    domains: &str,
    timeline: &str,
) -> Result<Plan, PlanError> {
    let text = format!(
        "apiVersion: longhaul/v1\nname: it\nquestion: what\ntestbed: simulation\ntopologies: [{{matrix: clouds.csv}}]\n\
         strategies: [{strategies}]\ndomains:\n  application: {{{domains}}}\n  duration: 60s\n  seeds: 1\n\
         \x20 propose: {{every: 2s, timeout: 1s}}\ntimeline: [{timeline}]\n"
    );
    Plan::load(
        Path::new("plan.yaml"),
        |path: &Path| -> Result<Vec<u8>, ReadError> {
            Ok(match path.to_str().unwrap() {
                "plan.yaml" => text.as_bytes(),
                "ten.yaml" => TEN.as_bytes(),
                "fixed.yaml" => {
                    return Ok(TEN.replace("{name: ms", "{fixed: true, name: ms").into());
                }
                _ => clouds.as_bytes(),
            }
            .to_vec())
        },
    )
}

fn run(plan: &Plan) -> Vec<TrialOutcome> {
    plan.trials()
        .map(|trial| {
            let scenario = &trial.point.scenario;
            let simulated = scenario.simulate(&trial, &TrialClockReading::default);
            simulated.unwrap().outcome
        })
        .collect()
}

#[test]
fn saga_reports_moves_of_fixed_services() {
    for (application, count) in [("file: ten.yaml", 0), ("file: fixed.yaml", 1)] {
        let outcomes = run(&load("{policy: saga}", application, "").unwrap());
        assert_eq!(outcomes[0].caveats.len(), count, "{application}");
    }
}

#[test]
fn saga_reports_that_it_ignores_events() {
    let plan = load(
        "{policy: saga}",
        "file: ten.yaml",
        "{at: 1s, do: {fail: leader}}",
    );
    let outcomes = run(&plan.unwrap());
    assert!(outcomes[0].caveats[0].contains("timeline"));
}

#[test]
fn total_packet_loss_prevents_migrations() {
    assert!(migrations("") > 0.0);
    assert!(migrations("{at: 0s, do: {link: {loss: 100%}}}") < 0.5);
}

#[test]
fn failure_of_a_missing_leader_is_a_caveat() {
    for (at, expected) in [("0s", 1), ("30s", 0)] {
        let timeline = format!("{{at: {at}, do: {{fail: leader}}}}");
        let plan = load("{policy: dreams}", "file: ten.yaml", &timeline).unwrap();
        let caveats = run(&plan).remove(0).caveats;
        let found = caveats
            .iter()
            .filter(|caveat| caveat.contains("had no effect"));
        assert_eq!(found.count(), expected, "{at}: {caveats:?}");
    }
}

fn migrations(timeline: &str) -> f64 {
    let plan = load("{policy: dreams}", "file: ten.yaml", timeline).unwrap();
    run(&plan).remove(0).metrics["migrations"]
}

/// GOLDEN: cross-domain affinity falls in the same steps as in the published example, with
/// elections, votes and packets all simulated.
#[test]
fn cross_domain_affinity_matches_published_example() {
    let strategies = [
        accurate(2, ""),
        accurate(3, ""),
        accurate(1, ""),
        accurate(3, ", rotation: idle"),
    ]
    .join(", ");
    let known = [
        &[630, 570, 395][..],
        &[630, 450, 395],
        &[630, 575, 515, 370, 180],
        &[630, 450, 340, 220],
    ];
    let outcomes = run(&load(&strategies, "file: ten.yaml", "").unwrap());
    for (outcome, known) in outcomes.iter().zip(known) {
        let cuts = outcome
            .rows()
            .into_iter()
            .map(|row: CrossDomainAffinityRow| row.cut);
        assert_eq!(cuts.collect::<Vec<_>>(), known);
    }
}

fn accurate(first: u32, more: &str) -> String {
    format!(
        "{{name: s{first}{}, policy: dreams, parameters: {{views: accurate, first: {first}{more}}}}}",
        more.len()
    )
}

#[test]
fn vote_takes_two_round_trips() {
    let outcome = &run(&load("{policy: dreams}", "file: ten.yaml", "").unwrap())[0];
    assert!(
        (1.95..2.1).contains(&outcome.metrics["roundTrips"]),
        "{:?}",
        outcome.metrics
    );
}

#[test]
fn leader_failure_loses_no_migrations() {
    let timeline = "{at: 5s, do: {fail: leader}}, {at: 20s, do: {restart: leader}}, {at: 30s, do: {cut: leader}}, \
                    {at: 40s, do: {rejoin: leader}}";
    let plan = load("{policy: dreams}", "file: ten.yaml", timeline).unwrap();
    let outcome = &run(&plan)[0];
    assert_eq!(
        (outcome.metrics["cut"], outcome.metrics["lost"]),
        (395.0, 0.0)
    );
    assert!(
        (500.0..3_000.0).contains(&outcome.metrics["leaderless"]),
        "{:?}",
        outcome.metrics
    );
    assert_eq!(run(&plan)[0], *outcome, "the simulation is deterministic");
}

/// Returns a matrix of three domains that are `ms` milliseconds apart.
fn apart(ms: u32) -> String {
    format!(
        ",us-east4,europe-west3,asia-southeast1\nus-east4,0,{ms},{ms}\neurope-west3,{ms},0,{ms}\nasia-southeast1,{ms},{ms},0\n"
    )
}

#[test]
fn timeouts_adapt_to_round_trips() {
    for ms in [100, 200, 250, 300, 400, 450] {
        let timeline = "{at: 20s, do: {fail: leader}}, {at: 35s, do: {restart: leader}}";
        let plan = load_on(&apart(ms), "{policy: dreams}", "file: ten.yaml", timeline).unwrap();
        let outcome = &run(&plan)[0];
        assert!(
            outcome.metrics["cut"] < 630.0 && outcome.metrics["lost"] == 0.0,
            "{ms} ms: {:?}",
            outcome.metrics
        );
        assert!(
            outcome.metrics["leaderless"] < 12_000.0,
            "{ms} ms: {:?}",
            outcome.metrics
        );
    }
    for (ms, expected) in [
        (
            500,
            "timeout is 1s, but a vote in topology topology-1 takes at least 1s",
        ),
        (
            1_500,
            "round-trip times of up to 3s, but managers lose contact above 1.2s",
        ),
    ] {
        let refused = load_on(&apart(ms), "{policy: dreams}", "file: ten.yaml", "");
        let message = refused.map(drop).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn gossip_discovers_unlisted_managers() {
    let timeline = "{at: 10s, do: {fail: us-east4}}, {at: 25s, do: {restart: us-east4}}, \
                    {at: 30s, do: {cut: us-east4}}, {at: 50s, do: {rejoin: us-east4}}";
    let outcome = &run(&load("{policy: dreams}", "file: ten.yaml", timeline).unwrap())[0];
    // The other managers discover the unlisted one through the seed manager.
    let first = outcome.metrics["noticed"];
    let last = outcome.metrics["registration"];
    assert!(
        0.0 < first && first < last && last < 500.0,
        "{:?}",
        outcome.metrics
    );
    let log: Vec<LogRow> = outcome.rows();
    // Both other managers see it after its start, its restart and its reconnection. They report it
    // missing before each of the last two.
    assert_eq!(
        (
            count_events(&log, "detects that us-east4 is up"),
            count_events(&log, "detects that us-east4 is down")
        ),
        (6, 4)
    );
}

fn count_events(log: &[LogRow], event: &str) -> usize {
    log.iter().filter(|row| row.event == event).count()
}

#[test]
fn invalid_plans_are_rejected() {
    for (domains, timeline, expected) in [
        ("file: clouds.csv", "", "clouds.csv:"),
        (
            "generated: {each: 0, links: 1}",
            "",
            "each is 0; it has to be from 1 to 100",
        ),
        (
            "file: ten.yaml",
            "{at: 1s, do: {fail: berlin}}",
            "there is no node `berlin` in topology-1; name one of its nodes, or `leader`",
        ),
        (
            "file: ten.yaml",
            "{at: 61s, do: {fail: leader}}",
            "after the end of the trial at 60s",
        ),
    ] {
        let refused = load("{policy: dreams}", domains, timeline);
        let message = refused.map(drop).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
}

/// Loads a plan of five managers that propose as fast as they can, while leaders fail and return.
fn limited(limits: &str) -> Result<Plan, PlanError> {
    let text = format!(
        "apiVersion: longhaul/v1\nname: it\nquestion: what\ntestbed: simulation\nrepetitions: 6\n\
         topologies: [{{random: {{nodes: 5, base: 5ms, addition: 60ms}}}}]\nstrategies: [{{policy: dreams}}]\n\
         domains: {{application: {{generated: {{each: 5, links: 3}}}}, duration: 20s, \
         propose: {{every: 1ms, timeout: 1s}}, limits: [{limits}]}}\n\
         timeline: [{{every: 3s, from: 1500ms, do: {{cut: leader}}}}, {{every: 3s, from: 3s, do: {{rejoin: leader}}}}]\n"
    );
    Plan::load(Path::new("plan.yaml"), |_| Ok(text.clone().into_bytes()))
}

#[test]
fn domains_stay_within_their_limits() {
    let extremes = |limits: &str| {
        let outcomes = run(&limited(limits).unwrap());
        let all =
            |metric: &'static str| outcomes.iter().map(move |outcome| outcome.metrics[metric]);
        assert!(all("migrations").sum::<f64>() > 6.0, "{limits}");
        assert!(all("breaches").all(|count| count < 0.5), "{limits}");
        (
            all("least").fold(f64::NAN, f64::min),
            all("most").fold(0.0, f64::max),
        )
    };
    let (least, most) = extremes("{least: 0}");
    assert!(
        least < 3.0 && most > 7.0,
        "the limits below would not bind: {least} to {most}"
    );
    assert_eq!(extremes("{least: 4, most: 6}"), (4.0, 6.0));
    assert!(extremes("{least: 3}").0 >= 3.0 && extremes("{most: 7}").1 <= 7.0);
}

#[test]
fn initial_services_must_keep_the_limits() {
    let message = limited("{domain: n2, most: 4}").unwrap_err().to_string();
    assert!(
        message.contains("domain n2 are beyond its limits"),
        "{message}"
    );
}

#[test]
fn leader_that_never_comes_is_no_short_wait() {
    let timeline = "{at: 20s, do: {fail: leader}}, {at: 55s, do: {fail: leader}}";
    let plan = load("{policy: dreams}", "file: ten.yaml", timeline).unwrap();
    assert!(run(&plan)[0].metrics["leaderless"].is_nan());
}

#[test]
fn wait_that_the_end_cuts_short_has_no_value() {
    let timeline = "{at: 59900ms, do: {fail: leader}}";
    let plan = load("{policy: dreams}", "file: ten.yaml", timeline).unwrap();
    let outcome = run(&plan).remove(0);
    assert!(!outcome.metrics.contains_key("leaderless"));
    assert!(outcome.caveats[0].contains("ended too soon"));
}

#[test]
fn only_a_leader_lost_between_migrations_interrupts() {
    for (event, expected) in [
        ("{at: 4s, do: {fail: leader}}", 1.0),
        ("{at: 4s, do: {fail: europe-west3}}", 0.0),
        ("{at: 2s, do: {fail: leader}}", 0.0),
        ("{at: 30s, do: {fail: leader}}", 0.0),
    ] {
        let plan = load(&accurate(3, ""), "file: ten.yaml", event).unwrap();
        let count = run(&plan)[0].metrics["interruptions"];
        assert!((count - expected).abs() < 0.5, "{event}: {count}");
    }
}

#[test]
fn placement_table_has_the_published_migrations() {
    let plan = load("{policy: dreams}", "file: ten.yaml", "").unwrap();
    let rows: Vec<PlacementRow> = run(&plan)[0].rows();
    let moved: Vec<_> = rows
        .iter()
        .filter(|row| row.before != row.after)
        .map(|row| (row.service.as_str(), row.after.as_str()))
        .collect();
    assert_eq!(moved, [("ms3", "us-east4"), ("ms10", "asia-southeast1")]);
}

#[test]
fn example_loses_its_leader_during_optimisation() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../experiments/dreams-example");
    let plan = Plan::load(&folder.join("plan.yaml"), longhaul_formats::read_bytes).unwrap();
    for outcome in run(&plan) {
        assert!(
            outcome.metrics["interruptions"] > 0.5,
            "{:?}",
            outcome.metrics
        );
    }
}

#[test]
fn no_service_moves_into_a_domain_that_is_down() {
    let arrivals = |timeline| {
        let plan = load("{policy: dreams}", "file: ten.yaml", timeline).unwrap();
        let rows: Vec<PlacementRow> = run(&plan)[0].rows();
        let moved = rows.iter().filter(|row| row.before != row.after);
        moved.filter(|row| row.after == "asia-southeast1").count()
    };
    assert_eq!(arrivals(""), 1);
    assert_eq!(arrivals("{at: 0s, do: {fail: asia-southeast1}}"), 0);
    let returns =
        "{at: 0s, do: {fail: asia-southeast1}}, {at: 30s, do: {restart: asia-southeast1}}";
    assert!(arrivals(returns) > 0);
}
