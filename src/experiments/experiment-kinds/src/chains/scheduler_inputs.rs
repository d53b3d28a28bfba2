//! The loads, latencies and carbon intensities that schedulers and sidecars base their choices on.

use std::collections::VecDeque;

use longhaul_policies::chains::{
    Chain, Chooser, Replica, Seen, Solver, integer_program, label_setting,
};

use super::ChainsScenario;
use super::replica_host::ReplicaHost;
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::kind_traits::{TrialClock, TrialError};

/// Number of times that the solver is timed. The fastest run is used.
const SOLVER_RUNS: usize = 3;

/// Number of sidecar decisions that are timed as one batch, since a single decision is shorter than
/// the clock's resolution.
const CHOICES: u64 = 10_000;

/// The latencies and carbon intensities that a policy uses to choose a replica.
#[derive(Debug)]
pub(super) struct ReplicaCosts {
    /// Region of each replica, which is the same for all services.
    pub(super) regions: Vec<usize>,
    /// Latencies between regions, as fractions of the highest latency.
    latencies: Vec<Vec<f64>>,
    /// Carbon intensity per region, as a fraction of the highest intensity.
    carbon: Vec<f64>,
    actors: f64,
    /// Reusable buffer for the policy's view of one service's replicas.
    seen: Vec<Seen>,
}

impl ReplicaCosts {
    pub(super) fn new(plan: &ChainsScenario, delays: &[Vec<Span>]) -> Self {
        let greatest = plan.carbon.iter().copied().fold(1e-9, f64::max);
        let mut costs = Self {
            regions: (0..plan.replicas)
                .map(|replica| replica % delays.len())
                .collect(),
            latencies: Vec::new(),
            carbon: plan.carbon.iter().map(|grams| grams / greatest).collect(),
            actors: plan.actors as f64,
            seen: Vec::new(),
        };
        costs.learn(delays);
        costs
    }

    /// Updates the latencies between regions.
    pub(super) fn learn(&mut self, delays: &[Vec<Span>]) {
        let longest = delays
            .iter()
            .flatten()
            .max()
            .map_or(1.0, |delay| delay.as_millis_f64().max(1e-9));
        self.latencies = delays
            .iter()
            .map(|row| {
                row.iter()
                    .map(|delay| delay.as_millis_f64() / longest)
                    .collect()
            })
            .collect();
    }

    /// Returns the view of a service's replicas from region `from`. Each entry of `extra` adds one
    /// request to that replica's load.
    pub(super) fn see(
        &mut self,
        from: usize,
        loads: impl Iterator<Item = u32>,
        extra: &[u32],
    ) -> &[Seen] {
        let latencies = &self.latencies[from];
        let carbon = &self.carbon;
        let actors = self.actors;
        self.seen.clear();
        self.seen
            .extend(loads.zip(&self.regions).map(|(load, region)| Seen {
                load: f64::from(load) / actors,
                latency: latencies[*region],
                carbon: carbon[*region],
            }));
        for replica in extra {
            self.seen[*replica as usize].load += 1.0 / actors;
        }
        &self.seen
    }
}

/// The host loads as the sidecars see them: the last snapshot plus the requests that each sidecar
/// has sent since then.
#[derive(Debug)]
pub(super) struct LoadEstimates {
    snapshot: Vec<u32>,
    /// For each sidecar and the client: a snapshot version, and the replicas that it has sent
    /// requests to since that snapshot.
    own: Vec<(u32, Vec<u32>)>,
    version: u32,
}

impl LoadEstimates {
    /// Creates the views of all sidecars and, at the last index, of the client.
    pub(super) fn new(plan: &ChainsScenario) -> Self {
        let hosts = plan.services * plan.replicas;
        Self {
            snapshot: vec![0; hosts],
            own: vec![(0, Vec::new()); hosts + 1],
            version: 0,
        }
    }

    pub(super) fn refresh(&mut self, hosts: &[ReplicaHost]) {
        self.version += 1;
        for (snapshot, host) in self.snapshot.iter_mut().zip(hosts) {
            *snapshot = host.load;
        }
    }

    /// Returns the snapshot loads of the replicas starting at `first`, and the replicas that
    /// `chooser` has sent requests to since.
    pub(super) fn loads(
        &mut self,
        chooser: usize,
        first: usize,
        replicas: usize,
    ) -> (impl Iterator<Item = u32> + '_, &[u32]) {
        let (own_version, own) = &mut self.own[chooser];
        if *own_version != self.version {
            own.clear();
            *own_version = self.version;
        }
        (self.snapshot[first..first + replicas].iter().copied(), own)
    }

    pub(super) fn count(&mut self, chooser: usize, replica: usize) {
        self.own[chooser]
            .1
            .push(u32::try_from(replica).unwrap_or(u32::MAX));
    }
}

/// The times at which a central scheduler expects its requests to arrive at each host.
#[derive(Debug)]
pub(super) struct ExpectedArrivals {
    /// Planned arrival times at each host, in ascending order.
    arrivals: Vec<VecDeque<Moment>>,
    work: Span,
}

impl ExpectedArrivals {
    pub(super) fn new(plan: &ChainsScenario) -> Self {
        Self {
            arrivals: vec![VecDeque::new(); plan.services * plan.replicas],
            work: plan.work,
        }
    }

    /// Returns the number of planned requests at `host` that overlap in time with a request
    /// arriving at `arrival`.
    pub(super) fn load(&self, host: usize, arrival: Moment) -> u32 {
        let overlapping = self.arrivals[host]
            .iter()
            .rev()
            .skip_while(|other| **other >= arrival + self.work)
            .take_while(|other| **other + self.work > arrival);
        u32::try_from(overlapping.count()).unwrap_or(u32::MAX)
    }

    /// Records a planned arrival at `host`, and drops the requests that have finished.
    pub(super) fn enter(&mut self, host: usize, now: Moment, arrival: Moment) {
        let arrivals = &mut self.arrivals[host];
        while arrivals
            .front()
            .is_some_and(|first| *first + self.work <= now)
        {
            arrivals.pop_front();
        }
        let index = arrivals.partition_point(|other| *other <= arrival);
        arrivals.insert(index, arrival);
    }
}

/// Measures how long a sidecar takes to choose a replica on this machine.
pub(super) fn choice_time(
    costs: &mut ReplicaCosts,
    chooser: &mut dyn Chooser,
    clock: TrialClock,
) -> Span {
    let replicas = costs.regions.len();
    let begun = clock().elapsed;
    for _ in 0..CHOICES {
        let loads = (0..7).cycle().take(replicas);
        chooser.choose(costs.see(0, loads, &[]), &mut |_| 0);
    }
    let took = clock().elapsed.saturating_sub(begun);
    Span::from_nanos((took.as_nanos() / CHOICES).max(1))
}

/// Measures how long a central decision takes for one request when all replicas have capacity.
/// Returns `None` for an assumed time, and fails if no route meets the plan's latency bound.
pub(super) fn decision_time(
    plan: &ChainsScenario,
    costs: &ReplicaCosts,
    delays: &[Vec<Span>],
    solver: Solver,
    clock: TrialClock,
) -> Result<Option<Span>, TrialError> {
    let solve = match solver {
        Solver::Assumed => return Ok(None),
        Solver::Labels => label_setting::solve,
        Solver::Milp => integer_program::solve,
    };
    let replicas = costs.regions.iter().map(|&region| Replica {
        region,
        emission: emission(plan, region),
    });
    let chain = Chain {
        hops: vec![replicas.collect(); plan.services],
        latencies: delays
            .iter()
            .map(|row| row.iter().map(|delay| delay.as_millis_f64()).collect())
            .collect(),
        client: 0,
        longest: plan.within.as_millis_f64(),
    };
    let mut fastest: Option<Span> = None;
    for _ in 0..if solver == Solver::Milp {
        1
    } else {
        SOLVER_RUNS
    } {
        let begun = clock().elapsed;
        let found = solve(&chain);
        let took = clock().elapsed.saturating_sub(begun);
        if found.is_none() {
            return Err(TrialError::NoRoute(plan.within));
        }
        fastest = Some(fastest.map_or(took, |fastest| fastest.min(took)));
    }
    Ok(fastest)
}

/// Returns the micrograms of carbon dioxide that one service call emits in a region.
pub(super) fn emission(plan: &ChainsScenario, region: usize) -> f64 {
    plan.carbon[region % plan.carbon.len()] * plan.core_power * plan.work.as_secs_f64() / 3.6e6
        * 1e6
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn load_counts_only_overlapping_requests() {
        let mut expected_arrivals = ExpectedArrivals {
            arrivals: vec![VecDeque::new()],
            work: Span::from_millis(50),
        };
        for arrival in [600, 100, 140] {
            expected_arrivals.enter(0, Moment::START, Moment::from_millis(arrival));
        }
        for (arrival, load) in [
            (0, 0),
            (60, 1),
            (120, 2),
            (150, 1),
            (300, 0),
            (551, 1),
            (650, 0),
        ] {
            let found = expected_arrivals.load(0, Moment::from_millis(arrival));
            assert_eq!(found, load, "{arrival} ms");
        }
        expected_arrivals.enter(0, Moment::from_millis(190), Moment::from_millis(700));
        assert_eq!(expected_arrivals.arrivals[0].len(), 2);
    }
}
