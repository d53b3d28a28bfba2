//! Tests of manifest-based plans that run without a cluster.
#![allow(clippy::unwrap_used)]

use std::any::Any;
use std::fs;
use std::path::Path;

use longhaul_core::units::{Moment, Span};
use longhaul_formats::read_bytes;

use super::{ClusterScenario, load_test};
use crate::rescheduling::metrics::FinishedRequest;
use longhaul_experiment::kind_traits::RealProcessScenario;
use longhaul_experiment::trial_outcome::TrialOutcome;
use longhaul_experiment::trials::Plan;

const PLAN: &str = "
apiVersion: longhaul/v1
name: shop
question: Does moving pods help?
testbed: kubernetes
topologies: [{name: apart, uniform: {nodes: 3, delay: 20ms}}]
strategies: [{policy: search}]
rescheduling:
  application: {manifests: shop, entry: front, requests: {read: /}}
  pinned: {front: n1}
  duration: 60s
  load: {rate: 20/s, arrivals: fixed}
  loadTest: {each: 10s, rates: [10/s, 40/s]}
  trigger: {every: 2s, target: 10ms, window: 5s, coolDown: 5s}
";

fn folder_with_plan(plan: &str) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for name in ["shop/nested.yaml", "empty"] {
        fs::create_dir_all(folder.path().join(name)).unwrap();
    }
    for name in ["shop/b.yml", "shop/a.json", "shop/notes.txt"] {
        fs::write(folder.path().join(name), name).unwrap();
    }
    fs::write(folder.path().join("plan.yaml"), plan).unwrap();
    folder
}

#[test]
fn plan_reloads_from_stored_inputs() {
    let folder = folder_with_plan(PLAN);
    let path = folder.path().join("plan.yaml");
    let plan = Plan::load(&path, read_bytes).unwrap();
    let names: Vec<_> = plan.files.keys().collect();
    assert_eq!(
        names,
        ["shop/.longhaul-files", "shop/a.json", "shop/b.yml"].map(Path::new)
    );

    fs::remove_dir_all(folder.path().join("shop")).unwrap();
    let again = Plan::load(&path, |file| {
        let stored = plan.files.get(file.strip_prefix(folder.path()).unwrap());
        stored.map_or_else(|| read_bytes(file), |bytes| Ok(bytes.clone()))
    });
    assert_eq!(again.unwrap().files, plan.files);
}

#[test]
fn load_test_finds_the_capacity_of_a_queue() {
    let folder = folder_with_plan(PLAN);
    let plan = Plan::load(&folder.path().join("plan.yaml"), read_bytes).unwrap();
    let trial = plan.trials().next().unwrap();
    let scenario: &dyn Any = &*trial.point.scenario;
    let scenario: &ClusterScenario = scenario.downcast_ref().unwrap();
    assert_eq!(RealProcessScenario::duration(scenario), Span::from_secs(80));

    // A server that answers 20 requests a second, and rejects those that would wait for 2 s.
    let mut free = Moment::START;
    let mut requests = Vec::new();
    for (sent, kind) in scenario
        .steps
        .iter()
        .flat_map(|step| step.sends(trial.streams))
    {
        assert!(sent >= Moment::START + Span::from_secs(60));
        let took = (free < sent + Span::from_secs(2)).then(|| {
            free = free.max(sent) + Span::from_nanos(50_000_000);
            free.since(sent)
        });
        requests.push(FinishedRequest { kind, sent, took });
    }
    let mut outcome = TrialOutcome::new([], Vec::new());
    load_test::add_results(&mut outcome, &scenario.steps, &requests);
    // The queue holds 40 requests at the end.
    for (name, expected) in [
        ("throughput", 20.0),
        ("goodput", (100.0 + 200.0 + 40.0) / 500.0),
    ] {
        let found = outcome.metrics[name];
        assert!((found / expected - 1.0).abs() < 0.02, "{name}: {found}");
    }
}

#[test]
fn invalid_plans_are_rejected() {
    for (right, wrong, message) in [
        ("manifests: shop", "manifests: empty", "has no .yaml"),
        ("manifests: shop", "manifests: missing/", "missing"),
        ("testbed: kubernetes", "testbed: lab", "only in a cluster"),
        (
            "testbed: kubernetes",
            "testbed: simulation",
            "only in a cluster",
        ),
        ("read: /", "read: cart", "a URL path without spaces"),
        ("each: 10s", "each: 0s", "each for 1s to 1h"),
        ("[10/s, 40/s]", "[]", "1 to 100 rates"),
        ("front: n1", "front: n9", "n9"),
        ("window: 5s", "window: 2s", "from 5s to 1h"),
    ] {
        let folder = folder_with_plan(&PLAN.replace(right, wrong));
        let error = Plan::load(&folder.path().join("plan.yaml"), read_bytes).unwrap_err();
        assert!(error.to_string().contains(message), "{wrong}: {error}");
    }
}
