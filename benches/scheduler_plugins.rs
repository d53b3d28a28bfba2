//! Cost of scheduling by the network-aware plug-ins: 50 regions of 100 nodes, 5,000 pods of one
//! group.
//!
//! `cargo bench --bench scheduler_plugins` prints each plug-in's time per pod (median and 99th
//! percentile) when none, half and nearly all of the group is placed. It then times whole groups in
//! the paper's scenarios.
#![allow(clippy::unwrap_used)]

use std::time::Instant;

use longhaul_core::topology::NodeName;
use longhaul_core::units::{Delay, Moment, Span};
use longhaul_policies::parameters::{Given, Parameters};
use longhaul_policies::placement::plugins::tiered_scoring::{Clock, Tiered};
use longhaul_policies::placement::plugins::{
    GroupScheduler, Objectives, PLUGINS, Plugin, find, worth,
};
use longhaul_policies::placement::problem::{Draft, Host, Resource, Service, ServiceIndex};
use longhaul_policies::placement::sequential_scheduling::{Cluster, Scorer, Ties, schedule};
use longhaul_policies::placement::{NO_DEADLINE, Problem, Setting};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

const PODS: usize = 5_000;

/// The time limit of the `tiered` plug-in for one pod.
const TIME_LIMIT: Span = Span::from_millis(20);

/// Number of pods timed at each stage.
const TIMED: usize = 50;

fn main() {
    let problem = regions(50, 100, PODS);
    println!("one service after the other, 5,000 nodes, 5,000 pods");
    println!("plug-in       in place   us p50/p99");
    println!(
        "{:12} {:>9}  {:>12}",
        "(loop)",
        0,
        one_by_one(&mut ZeroScorer, &problem, 0)
    );
    for plugin in PLUGINS {
        let mut scorer = scorer(plugin);
        for placed in [0, PODS / 2, PODS - TIMED] {
            println!(
                "{:12} {placed:>9}  {:>12}",
                plugin.policy.name,
                one_by_one(scorer.as_mut(), &problem, placed)
            );
        }
    }
    println!(
        "all 5,000 by argmax: {:.1} s",
        schedule_all(&mut *scorer(find("argmax").unwrap()), &problem)
    );
    println!("a group at once\nplug-in      regions x nodes  pods        ms   worth");
    for (count, each, pods) in [(3, 5, 10), (3, 10, 20), (4, 10, 40), (4, 20, 80)] {
        let problem = regions(count, each, pods);
        for plugin in PLUGINS {
            let scenario = format!("{count} x {each}");
            println!(
                "{:12} {scenario:>15} {pods:>5}  {}",
                plugin.policy.name,
                at_once(plugin, &problem)
            );
        }
    }
}

fn scorer(plugin: &Plugin) -> Box<dyn Scorer> {
    let mut setting = setting(plugin, &[]);
    if plugin.policy.name != "tiered" {
        return (plugin.scorer)(setting);
    }
    let objectives = Objectives::new(&setting.parameters);
    let annealing = find("annealing").unwrap();
    setting.parameters =
        Parameters::new("annealing", annealing.policy.parameters, &Given::new()).unwrap();
    let slow = (annealing.group)(setting);
    Box::new(Tiered {
        objectives,
        slow,
        ahead: 50,
        clock: WallClock(Instant::now()),
        patience: TIME_LIMIT,
    })
}

/// A clock that measures the real time since the given instant.
struct WallClock(Instant);

impl Clock for WallClock {
    fn now(&self) -> Moment {
        Moment::from_nanos(nanos(self.0))
    }
}

fn nanos(start: Instant) -> u64 {
    u64::try_from(start.elapsed().as_nanos()).unwrap()
}

struct ZeroScorer;

impl Scorer for ZeroScorer {
    fn scores(&mut self, _: &Cluster<'_>, _: ServiceIndex, nodes: &[usize]) -> Vec<f64> {
        vec![0.0; nodes.len()]
    }
}

/// Formats the scheduling time per pod after `placed` pods have filled nodes in order, 16 each.
fn one_by_one(scorer: &mut dyn Scorer, problem: &Problem, placed: usize) -> String {
    let mut cluster = Cluster::empty(problem);
    for pod in 0..placed {
        cluster.put(pod, pod / 16);
    }
    let mut times = Vec::new();
    for pod in placed..placed + TIMED {
        let start = Instant::now();
        schedule(&mut cluster, pod, scorer, &mut Ties::Lowest);
        times.push(nanos(start) / 1000);
    }
    times.sort_unstable();
    format!("{}/{}", times[TIMED / 2], times[TIMED * 99 / 100])
}

/// Returns the seconds that it takes to schedule all pods.
fn schedule_all(scorer: &mut dyn Scorer, problem: &Problem) -> f64 {
    let mut cluster = Cluster::empty(problem);
    let start = Instant::now();
    for pod in 0..PODS {
        schedule(&mut cluster, pod, scorer, &mut Ties::Lowest);
    }
    start.elapsed().as_secs_f64()
}

fn at_once(plugin: &Plugin, problem: &Problem) -> String {
    let cluster = Cluster::empty(problem);
    let pods: Vec<ServiceIndex> = (0..problem.services().len()).collect();
    let mut scheduler: Box<dyn GroupScheduler> = (plugin.group)(setting(plugin, &[]));
    let start = Instant::now();
    let plan = scheduler.plan(&cluster, &pods, NO_DEADLINE);
    let took = start.elapsed().as_secs_f64() * 1000.0;
    // Score all plug-ins by the same objectives: linear benefit, with packing.
    let objectives = Objectives {
        packing: true,
        lambda_ms: None,
        weights: [1.0; 3],
        rounded: false,
    };
    format!(
        "{took:8.1}  {:6.2}",
        worth(&objectives, &cluster, &pods, &plan.nodes)
    )
}

fn setting(plugin: &Plugin, given: &[(&str, &str)]) -> Setting {
    let given: Given = given
        .iter()
        .map(|(name, text)| ((*name).to_owned(), (*text).to_owned()))
        .collect();
    let parameters = Parameters::new(plugin.policy.name, plugin.policy.parameters, &given).unwrap();
    Setting {
        parameters,
        stream: ChaCha8Rng::seed_from_u64(1),
    }
}

/// Builds a problem with regions on a line. Nodes have 16 cores and 16 GiB; pods need one core and
/// 1 GiB.
fn regions(regions: usize, each: usize, pods: usize) -> Problem {
    let nodes = regions * each;
    Problem::new(Draft {
        resources: [("cpu", 1000), ("memory", 1024)]
            .map(|(name, unit)| Resource {
                name: name.to_owned(),
                unit,
            })
            .to_vec(),
        hosts: (0..nodes)
            .map(|index| Host {
                name: NodeName::numbered(index + 1),
                capacity: vec![16_000, 16_384],
                used: vec![0, 0],
            })
            .collect(),
        services: (0..pods)
            .map(|index| Service {
                name: format!("p{index}"),
                demand: vec![1000, 1024],
                allowed: None,
                current: None,
                group: 0,
            })
            .collect(),
        delays: (0..nodes * nodes)
            .map(|i| match (i / nodes / each).abs_diff(i % nodes / each) {
                0 => 700,
                apart => 1000 + 2000 * apart as u64,
            })
            .map(Delay::from_micros)
            .collect(),
        ..Draft::default()
    })
    .unwrap()
}
