//! The parameters that all plug-ins have.

use crate::parameters::{Definition, Kind, Value};
use crate::placement::anew::ANEW;
use crate::placement::kubernetes_scorer::TIES;
use longhaul_core::units::Span;

pub(super) const MODE: Definition = Definition {
    name: "mode",
    what: "whether to place services one at a time, as kube-scheduler does (pods), or a whole \
        group at once",
    kind: Kind::Choice(&["pods", "group"]),
    default: Value::Choice("pods"),
};

pub(super) const RESOURCE_MODE: Definition = Definition {
    name: "resource_mode",
    what: "whether to prefer the most allocated nodes (bin packing) or the least allocated ones",
    kind: Kind::Choice(&["most", "least"]),
    default: Value::Choice("most"),
};

pub(super) const BENEFIT: Definition = Definition {
    name: "latency_benefit",
    what: "whether a node's latency score falls linearly or exponentially with its delay to the group",
    kind: Kind::Choice(&["linear", "exp"]),
    default: Value::Choice("linear"),
};

/// Like [`BENEFIT`], but defaults to the exponential latency score, which the paper uses for the
/// integer program.
pub(super) const BENEFIT_EXP: Definition = Definition {
    default: Value::Choice("exp"),
    ..BENEFIT
};

pub(super) const LAMBDA: Definition = Definition {
    name: "lambda",
    what: "delay at which the latency score falls to 1/e if `latency_benefit` is `exp`",
    kind: Kind::Time(Span::from_nanos(1_000), Span::from_secs(60)),
    default: Value::Time(Span::from_millis(3)),
};

const fn weight(name: &'static str, what: &'static str) -> Definition {
    Definition {
        name,
        what,
        kind: Kind::Number(0.0, 1000.0),
        default: Value::Number(1.0),
    }
}

pub(super) const WEIGHT_CPU: Definition =
    weight("weight_cpu", "relative weight of CPU use in a node's score");
pub(super) const WEIGHT_MEMORY: Definition = weight(
    "weight_memory",
    "relative weight of memory use in a node's score",
);
pub(super) const WEIGHT_LATENCY: Definition = weight(
    "weight_latency",
    "relative weight of latency in a node's score",
);

pub(super) const ROUND: Definition = Definition {
    name: "round",
    what: "whether to round node scores to integers, as kube-scheduler expects (similar nodes may \
        then tie)",
    kind: Kind::Flag,
    default: Value::Flag(true),
};

/// Returns the parameters common to all plug-ins, followed by `own`. `benefit` defines the
/// parameter that selects the latency score function.
pub(super) const fn with_shared<const ALL: usize>(
    benefit: Definition,
    own: &[Definition],
) -> [Definition; ALL] {
    let shared = [
        MODE,
        ANEW,
        TIES,
        RESOURCE_MODE,
        benefit,
        LAMBDA,
        WEIGHT_CPU,
        WEIGHT_MEMORY,
        WEIGHT_LATENCY,
        ROUND,
    ];
    assert!(ALL == shared.len() + own.len());
    let mut all = [MODE; ALL];
    let mut index = 0;
    while index < ALL {
        all[index] = if index < shared.len() {
            shared[index]
        } else {
            own[index - shared.len()]
        };
        index += 1;
    }
    all
}
