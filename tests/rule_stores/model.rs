//! The model: a list of all changes, from which the state of a path is computed anew each time.

use longhaul_core::random::fnv1a;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::units::Delay;
use longhaul_network::intended::{
    Expiry, Partition, PathChanges, PathRule, RULE_FIELDS, RuleChange,
};
use longhaul_shaping::{Impairment, Row};

pub(crate) const NODES: usize = 4;

/// The random numbers and the time of a simulation.
pub(crate) struct Surroundings {
    state: u64,
    pub(crate) seconds: u64,
}

impl Surroundings {
    pub(crate) const fn new(seed: u64) -> Self {
        Self {
            state: seed,
            seconds: 1_000,
        }
    }

    pub(crate) fn below(&mut self, limit: usize) -> usize {
        self.state = fnv1a(self.state.to_le_bytes().into_iter());
        usize::try_from(self.state >> 33).unwrap() % limit
    }

    pub(crate) fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    pub(crate) const fn now(&self) -> Expiry {
        Expiry(self.seconds * 1_000)
    }
}

/// A matrix, in which all paths have the same delay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Matrix {
    pub(crate) millis: u64,
}

impl Matrix {
    pub(crate) const FIRST: Self = Self { millis: 50 };

    pub(crate) fn row(self, nodes: &[Node], from: NodeIndex) -> Row {
        let delay = Delay::from_nanos(self.millis * 1_000_000);
        Row::from_paths(nodes, from, |_| Impairment::delay(delay))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PathState {
    millis: u64,
    is_cut: bool,
}

impl PathState {
    /// Returns what pings to `to` meet in `row`.
    pub(crate) fn in_row(row: &Row, to: &Node) -> Self {
        let impairment = row.pings_to(to.address(false).unwrap());
        Self {
            millis: impairment.delay.as_nanos() / 1_000_000,
            is_cut: impairment.expected_loss() > 0.5,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Effect {
    Heal,
    Cut,
    Clear,
    Add(u64),
    Set(u64),
}

/// A change of the paths from `sender` to the `named` nodes. `heal` ends all cuts of the latter.
#[derive(Debug, Clone)]
pub(crate) struct Change {
    effect: Effect,
    sender: NodeIndex,
    pub(crate) named: Vec<NodeIndex>,
    until: Option<Expiry>,
}

impl Change {
    pub(crate) fn draw(world: &mut Surroundings, named: Vec<NodeIndex>) -> Self {
        let effect = match world.below(7) {
            0 => Effect::Heal,
            1 | 2 => Effect::Cut,
            3 => Effect::Clear,
            4 => Effect::Add(3),
            _ => Effect::Set(world.seconds),
        };
        let is_temporary = matches!(effect, Effect::Cut | Effect::Set(_)) && world.one_in(2);
        let end = Expiry(world.now().0 + 500 + 1_000 * world.below(100) as u64);
        Self {
            effect,
            sender: named[world.below(named.len())],
            named,
            until: is_temporary.then_some(end),
        }
    }

    pub(crate) fn is_removal(&self) -> bool {
        matches!(self.effect, Effect::Heal | Effect::Clear)
    }

    /// Returns the change as a command would record it.
    pub(crate) fn to_rule(&self, nodes: &[Node]) -> RuleChange {
        let name = nodes[self.sender].name.as_str();
        let set = |delay: Option<String>| {
            let mut rule = PathRule::new([name, "*"], false, &PathChanges::default());
            let field = RULE_FIELDS.iter().find(|field| field.name == "delay");
            if let Some(delay) = delay {
                rule.set(*field.unwrap(), &delay).unwrap();
            }
            RuleChange::Set(rule)
        };

        let change = match self.effect {
            Effect::Heal => RuleChange::Heal(None),
            Effect::Cut => RuleChange::Partition(Partition {
                a: vec![name.to_owned()],
                b: None,
                one_way: true,
            }),
            Effect::Clear => set(None),
            Effect::Add(millis) => set(Some(format!("+{millis}ms"))),
            Effect::Set(millis) => set(Some(format!("{millis}ms"))),
        };
        if self.until.is_none() {
            return change;
        }
        RuleChange::Several {
            changes: vec![change],
            until: self.until,
            is_standalone: false,
        }
    }

    /// Returns `true` if this change takes back the whole of an `earlier` one.
    fn removes(&self, earlier: &Self) -> bool {
        let common = earlier.named.iter().filter(|it| self.named.contains(it));
        self.sender == earlier.sender
            && match (self.effect, earlier.effect) {
                (Effect::Clear, Effect::Add(_) | Effect::Set(_)) => common.count() >= 2,
                (Effect::Cut, Effect::Cut) => self.named == earlier.named,
                _ => false,
            }
    }

    fn selects(&self, from: NodeIndex, to: NodeIndex) -> bool {
        if self.effect == Effect::Heal {
            self.named.contains(&from)
        } else {
            from == self.sender && self.named.contains(&to)
        }
    }
}

/// Returns the state of a path at the time `now`, after all `changes` on top of `matrix`.
pub(crate) fn expected(
    matrix: Matrix,
    changes: &[Change],
    (from, to): (NodeIndex, NodeIndex),
    now: Expiry,
) -> PathState {
    let mut state = PathState {
        millis: matrix.millis,
        is_cut: false,
    };
    for (index, change) in changes.iter().enumerate() {
        let is_in_force = change.until.is_none_or(|end| now < end)
            && !changes[index + 1..].iter().any(|it| it.removes(change));
        match change.effect {
            _ if !is_in_force || !change.selects(from, to) => {}
            Effect::Heal => state.is_cut = false,
            Effect::Cut => state.is_cut = true,
            Effect::Clear => {}
            Effect::Add(millis) => state.millis += millis,
            Effect::Set(millis) => state.millis = millis,
        }
    }
    state
}
