//! Applications and disturbances, drawn from a seed. Times are in seconds.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::network::RoundTrips;

pub(super) const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// The node of the entry. Moves lead there, and it is where `api` has its defect.
pub(super) const HUB: &str = "n1";
/// The index of the workload `api`.
pub(super) const API: usize = 1;

/// The facts after which disturbances occur.
const MOMENTS: [&str; 10] = [
    "start",
    "move Starting",
    "released with data None",
    "move Evicting",
    "move Undoing",
    "move Done",
    "round Kept",
    "round RollingBack",
    "rollback Starting",
    "rollback Evicting",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Defect {
    None,
    Slow,
    /// Calls fail, and the caller tries each three times.
    Failing,
    Unready,
}

/// The source of response times.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sensor {
    None,
    Probe,
    Mesh,
}

/// The work that the probe causes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProbePath {
    /// It calls every workload as users do.
    Full,
    /// It calls every workload, but not the code that has the defect.
    Shallow,
    WithoutApi,
    /// A network policy drops it.
    Blocked,
}

impl ProbePath {
    pub(super) fn reaches(self, workload: usize) -> bool {
        self != Self::WithoutApi || workload != API
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Data {
    None,
    Protected,
    Discardable,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Budget {
    None,
    OneAvailable,
    OneUnavailable,
}

#[derive(Debug, Clone)]
pub(super) struct Workload {
    pub(super) name: &'static str,
    pub(super) replicas: usize,
    pub(super) has_hook: bool,
    pub(super) is_marked_never: bool,
    pub(super) data: Data,
    pub(super) budget: Budget,
    pub(super) start_time: u64,
    pub(super) min_ready: u64,
    pub(super) accepts_overlap: bool,
}

impl Workload {
    fn plain(name: &'static str) -> Self {
        Self {
            name,
            replicas: 1,
            has_hook: true,
            is_marked_never: false,
            data: Data::None,
            budget: Budget::None,
            start_time: 2,
            min_ready: 0,
            accepts_overlap: true,
        }
    }

    fn draw(name: &'static str, rng: &mut ChaCha8Rng) -> Self {
        Self {
            name,
            replicas: pick(rng, &[1, 1, 1, 2, 2, 3]),
            has_hook: rng.random(),
            is_marked_never: rng.random_bool(0.04),
            data: if rng.random_bool(0.12) {
                pick(rng, &[Data::Protected, Data::Discardable])
            } else {
                Data::None
            },
            budget: pick(
                rng,
                &[Budget::None, Budget::OneAvailable, Budget::OneUnavailable],
            ),
            start_time: pick(rng, &[1, 2, 3, 12]),
            min_ready: if rng.random_bool(0.1) {
                pick(rng, &[10, 320])
            } else {
                0
            },
            accepts_overlap: rng.random(),
        }
    }
}

/// A change from outside. A leading `usize` is the index of a workload.
#[derive(Debug, Clone, Copy)]
pub(super) enum Disturbance {
    Scale(usize, usize),
    Rollout(usize),
    DeletePod(usize),
    UnreadyFor(usize, u64),
    MarkNever(usize),
    UserMove(usize, &'static str),
    DeleteMove,
    Cordon(&'static str, bool),
    Load(f64),
    Delays(RoundTrips),
    /// Each request of a user causes this many calls to a database outside the cluster from now on.
    Queries(f64),
    Mode(&'static str),
    /// Budgets allow no disruption, as when they also select unready pods of other workloads.
    BudgetSpentFor(u64),
    ApiErrorsFor(u64),
    WebhookDownFor(u64),
    /// The process dies after this many further requests.
    Crash(u32),
}

/// A disturbance that occurs `delay` after the history first has the fact `after`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Planned {
    pub(super) after: &'static str,
    pub(super) delay: u64,
    pub(super) disturbance: Disturbance,
}

#[derive(Debug, Clone)]
pub(super) struct Scenario {
    pub(super) seed: u64,
    /// The entry, followed by the workloads that it calls.
    pub(super) workloads: Vec<Workload>,
    pub(super) zones: [&'static str; 3],
    pub(super) defect: Defect,
    /// The time from a pod's readiness until its defect shows.
    pub(super) onset: u64,
    pub(super) sensor: Sensor,
    pub(super) probe_path: ProbePath,
    /// True if the sockets of the entry show the times and sizes of the users' responses.
    pub(super) has_samples: bool,
    /// True if pods of other namespaces measure the database's delay from every node.
    pub(super) is_database_shared: bool,
    pub(super) allows_trade_offs: bool,
    pub(super) latency_query: Option<&'static str>,
    /// The probability with which any request fails.
    pub(super) noise: f64,
    pub(super) window: u64,
    /// The time between two steps of the rescheduler.
    pub(super) step: u64,
    pub(super) endpoint_lag: u64,
    /// The probability that a preferred affinity loses to other scores.
    pub(super) preference_loss: f64,
    pub(super) plan: Vec<Planned>,
}

impl Scenario {
    /// Returns an undisturbed, probed application of two pods.
    pub(super) fn plain(defect: Defect) -> Self {
        Self {
            seed: 0,
            workloads: vec![Workload::plain("front"), Workload::plain("api")],
            zones: ["a", "b", "c"],
            defect,
            onset: 10,
            sensor: Sensor::Probe,
            probe_path: ProbePath::Full,
            has_samples: false,
            is_database_shared: false,
            allows_trade_offs: false,
            latency_query: None,
            noise: 0.0,
            window: 30,
            step: 1,
            endpoint_lag: 1,
            preference_loss: 0.0,
            plan: Vec::new(),
        }
    }

    /// Returns `true` if the sensor reports the slowdowns and failures of the users.
    pub(super) fn shows_defects(&self) -> bool {
        self.sensor == Sensor::Mesh
            || (self.sensor == Sensor::Probe && self.probe_path == ProbePath::Full)
    }

    pub(super) fn with(
        mut self,
        after: &'static str,
        delay: u64,
        disturbance: Disturbance,
    ) -> Self {
        self.plan.push(Planned {
            after,
            delay,
            disturbance,
        });
        self
    }

    pub(super) fn draw(seed: u64) -> Self {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut workloads = vec![Workload::plain("front"), Workload::draw("api", rng)];
        if rng.random_bool(0.25) {
            workloads.push(Workload::draw("cart", rng));
        }
        let probe_path = if rng.random_bool(0.3) {
            pick(rng, &[ProbePath::Shallow, ProbePath::WithoutApi])
        } else {
            ProbePath::Full
        };
        let mut scenario = Self {
            probe_path,
            // Without samples, nothing shows a defect that a shallow probe misses.
            has_samples: probe_path == ProbePath::Shallow || rng.random(),
            is_database_shared: rng.random(),
            allows_trade_offs: seed.is_multiple_of(2),
            latency_query: None,
            noise: pick(rng, &[0.0, 0.0, 0.0, 0.02]),
            seed,
            workloads,
            zones: ["a", "b", pick(rng, &["b", "c"])],
            defect: pick(
                rng,
                &[Defect::None, Defect::Slow, Defect::Failing, Defect::Unready],
            ),
            onset: pick(rng, &[1, 8, 12, 16, 24]),
            sensor: pick(
                rng,
                &[
                    Sensor::Probe,
                    Sensor::Probe,
                    Sensor::Mesh,
                    Sensor::Mesh,
                    Sensor::None,
                ],
            ),
            window: pick(rng, &[10, 20]),
            step: pick(rng, &[1, 3, 3, 5, 5, 5]),
            endpoint_lag: pick(rng, &[0, 1, 2, 7]),
            preference_loss: pick(rng, &[0.0, 0.0, 0.3]),
            plan: Vec::new(),
        };
        for _ in 0..rng.random_range(0..9) {
            scenario = scenario.with_random_disturbance(rng);
        }
        // These coincidences are too rare to be left to independent draws.
        scenario = match rng.random_range(0..20) {
            0 => scenario.with("released with data None", 0, Disturbance::Scale(API, 5)),
            1 | 2 => scenario.with("move Evicting", 0, Disturbance::Cordon("n2", true)),
            3 | 4 => scenario.with("round Kept", 1, Disturbance::Rollout(API)),
            7..10 => scenario.with("round Kept", 1, Disturbance::Rollout(0)),
            10..13 => scenario.with(
                pick(rng, &["start", "move Starting"]),
                0,
                Disturbance::Queries(pick(rng, &[0.2, 3.0])),
            ),
            5 | 6 => scenario.with(
                pick(rng, &["move Starting", "rollback Starting"]),
                0,
                Disturbance::BudgetSpentFor(pick(rng, &[25, 40, 400])),
            ),
            _ => scenario,
        };
        if rng.random_bool(0.25) {
            scenario = scenario.with_changing_delays(rng);
        }
        scenario
    }

    fn with_changing_delays(mut self, rng: &mut ChaCha8Rng) -> Self {
        // The best node then depends on the delays.
        if rng.random() {
            self = self.with("start", 0, Disturbance::Cordon(HUB, true));
        }
        for _ in 0..rng.random_range(1..4) {
            let after = pick(rng, &[&["start"; 5][..], &MOMENTS].concat());
            let delay = rng.random_range(0..=if after == "start" { 90 } else { 15 });
            let round_trips = [(); 3].map(|()| pick(rng, &[4, 20, 90]));
            self = self.with(after, delay, Disturbance::Delays(round_trips));
        }
        self
    }

    fn with_random_disturbance(self, rng: &mut ChaCha8Rng) -> Self {
        let after = pick(rng, &MOMENTS);
        let delay = pick(rng, &[0, 1, 2, 4, 7, 12]);
        let length = rng.random_range(2..25);
        let workload = rng.random_range(1..self.workloads.len());
        let node = pick(rng, &NODES);
        let disturbance = match rng.random_range(0..21) {
            0..3 => Disturbance::Scale(workload, rng.random_range(1..5)),
            3..5 => Disturbance::Rollout(pick(rng, &[0, workload, workload])),
            5..7 => Disturbance::DeletePod(workload),
            7..9 => Disturbance::UnreadyFor(workload, length),
            9 => pick(
                rng,
                &[Disturbance::MarkNever(workload), Disturbance::DeleteMove],
            ),
            10..12 => Disturbance::UserMove(workload, node),
            12 => Disturbance::Cordon(node, true),
            13 => Disturbance::Load(pick(rng, &[0.7, 2.0])),
            14 => Disturbance::Mode("Recommend"),
            15..17 => Disturbance::ApiErrorsFor(length),
            17 => Disturbance::WebhookDownFor(length),
            _ => Disturbance::Crash(rng.random_range(0..30)),
        };
        let scenario = self.with(after, delay, disturbance);
        let reversal = match disturbance {
            Disturbance::Cordon(..) if rng.random() => Disturbance::Cordon(node, false),
            Disturbance::Mode(_) if rng.random() => Disturbance::Mode("Move"),
            _ => return scenario,
        };
        scenario.with(after, delay + length, reversal)
    }
}

pub(super) fn pick<T: Copy>(rng: &mut ChaCha8Rng, choices: &[T]) -> T {
    choices[rng.random_range(0..choices.len())]
}
