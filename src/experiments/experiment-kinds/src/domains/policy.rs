//! The policies for domain managers, and their parameters.

use super::NAME;
use longhaul_consensus::simulated_voting::LeaderRotation;
use longhaul_consensus::voting_rules::{VoterSet, VotingRules};
use longhaul_core::units::{Rtt, Span};
use longhaul_experiment::plan::PolicyDescriptor;
use longhaul_policies::parameters::{Definition, Kind, Parameters, Value};

const FIRST: Definition = Definition {
    name: "first",
    what: "which domain is the first leader, by its position in the topology",
    kind: Kind::Count(1, 1_000),
    default: Value::Count(1),
};

const BACKWARDS: Definition = Definition {
    name: "backwards",
    what: "rotate leadership in reverse topology order",
    kind: Kind::Flag,
    default: Value::Flag(false),
};

const ROTATION: Definition = Definition {
    name: "rotation",
    what: "when leadership rotates: after each migration, or only when the leader has nothing to propose",
    kind: Kind::Choice(&["each", "idle"]),
    default: Value::Choice("each"),
};

const VIEWS: Definition = Definition {
    name: "views",
    what: "whether services assume that their peers are where the application declares them, or \
        know their actual domains",
    kind: Kind::Choice(&["declared", "accurate"]),
    default: Value::Choice("declared"),
};

const LEAST: Definition = Definition {
    name: "least",
    what: "minimum number of services that a domain keeps",
    kind: Kind::Count(0, 10_000),
    default: Value::Count(0),
};

const LONGEST: Definition = Definition {
    name: "longest",
    what: "reference round-trip time by which voters normalise the distances between domains (l_max)",
    kind: Kind::Time(Span::from_millis(1), Span::from_secs(60)),
    default: Value::Time(Span::from_millis(1_000)),
};

const PROPOSAL_SCALE: Definition = Definition {
    name: "proposal_scale",
    what: "how slowly a proposal's distance penalty fades as its affinity gain grows (γ of proposals)",
    kind: Kind::Number(0.001, 1e6),
    default: Value::Number(20.0),
};

const VOTERS: Definition = Definition {
    name: "voters",
    what: "whether a proposal needs a majority of all managers, or of all except the leader",
    kind: Kind::Choice(&["all", "others"]),
    default: Value::Choice("all"),
};

pub const POLICIES: &[PolicyDescriptor] = &[
    PolicyDescriptor {
        kind: NAME,
        name: "dreams",
        what: "the leader proposes the migration with the highest gain, and the other managers vote on it",
        parameters: &[
            FIRST,
            BACKWARDS,
            ROTATION,
            VIEWS,
            LEAST,
            LONGEST,
            PROPOSAL_SCALE,
            VOTERS,
        ],
    },
    PolicyDescriptor {
        kind: NAME,
        name: SAGA,
        what: "a central planner partitions the services by repeated halving, as SAGA does",
        parameters: &[],
    },
];

/// Name of the centralized placement policy, which needs no managers.
pub(super) const SAGA: &str = "saga";

/// The policy parameters of a trial.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct PolicySettings {
    pub(super) order: Vec<usize>,
    pub(super) rotation: LeaderRotation,
    pub(super) is_accurate: bool,
    pub(super) rules: VotingRules,
}

impl PolicySettings {
    /// Reads the parameters for a topology with `domains` domains.
    pub(super) fn new(policy: &str, parameters: &Parameters, domains: usize) -> Self {
        if policy == SAGA {
            let order = (0..domains).collect();
            return Self {
                order,
                rotation: LeaderRotation::default(),
                is_accurate: true,
                rules: VotingRules::default(),
            };
        }
        let first = (count(parameters, &FIRST) - 1) % domains;
        let step = if parameters.flag(BACKWARDS.name) {
            domains - 1
        } else {
            1
        };
        let rules = VotingRules {
            proposal_scale: parameters.number(PROPOSAL_SCALE.name),
            longest: Rtt::from_nanos(parameters.time(LONGEST.name).as_nanos()),
            least: count(parameters, &LEAST),
            voters: if parameters.choice(VOTERS.name) == "others" {
                VoterSet::Others
            } else {
                VoterSet::All
            },
            ..VotingRules::default()
        };
        Self {
            order: (0..domains)
                .map(|index| (first + index * step) % domains)
                .collect(),
            rotation: if parameters.choice(ROTATION.name) == "idle" {
                LeaderRotation::WhenIdle
            } else {
                LeaderRotation::AfterEach
            },
            is_accurate: parameters.choice(VIEWS.name) == "accurate",
            rules,
        }
    }
}

fn count(parameters: &Parameters, definition: &Definition) -> usize {
    usize::try_from(parameters.count(definition.name)).unwrap_or(usize::MAX)
}
