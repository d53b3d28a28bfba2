//! The cost of a placement, and the ranking of placements.

use std::fmt;
use std::ops::{Add, AddAssign, Mul, Sub};

use serde::Serialize;

/// Absolute tolerance for comparing costs, as in the papers' reference implementations. Large costs
/// use a relative tolerance of 10⁻¹² instead.
const TOLERANCE: f64 = 1e-9;

/// Traffic multiplied by one-way delay, in KB·ms. Traffic is the number of kilobytes (1,000 bytes)
/// per observation window.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd, Default, Serialize)]
#[serde(transparent)]
pub struct Cost(f64);

impl Cost {
    pub const ZERO: Self = Self(0.0);

    /// Creates a cost from kilobytes times milliseconds.
    pub const fn from_kb_ms(value: f64) -> Self {
        Self(value)
    }

    /// Returns the cost in kilobytes times milliseconds.
    pub const fn as_kb_ms(self) -> f64 {
        self.0
    }
}

impl Add for Cost {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self(self.0 + other.0)
    }
}

impl AddAssign for Cost {
    fn add_assign(&mut self, other: Self) {
        self.0 += other.0;
    }
}

impl Sub for Cost {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(self.0 - other.0)
    }
}

impl Mul<f64> for Cost {
    type Output = Self;

    fn mul(self, factor: f64) -> Self {
        Self(self.0 * factor)
    }
}

impl fmt::Display for Cost {
    /// Formats the cost with few digits, such as `180585 KB·ms`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = if self.0.abs() >= 100.0 || self.0.fract() == 0.0 {
            0
        } else {
            3
        };
        f.pad(&format!("{:.digits$} KB·ms", self.0))
    }
}

/// Specifies how placements that overcommit a node are ranked.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Overload {
    /// Overload is a violation: less overload always ranks better, whatever the cost. This is the
    /// default.
    Forbidden,
    /// Each unit of demand beyond a node's capacity adds this cost (F in the TraDE paper: 10,000
    /// per core). Savings in traffic can then outweigh an overload, as in the paper's own example.
    Priced(Cost),
}

/// The terms of the objective other than the cost of traffic.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Objective {
    pub overload: Overload,
    /// Price of a move from the current node; a service moves only if it saves more than that.
    pub move_price: Cost,
    /// Maximum number of services that may move; `None` for no limit.
    pub max_moves: Option<usize>,
}

impl Default for Objective {
    /// Returns an objective in which capacities are hard limits and moves cost nothing.
    fn default() -> Self {
        Self {
            overload: Overload::Forbidden,
            move_price: Cost::ZERO,
            max_moves: None,
        }
    }
}

/// The traffic cost, overload and number of moves of a placement.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize)]
pub struct Valuation {
    /// Traffic times delay: equation (1) of the TraDE paper, applied to each direction separately.
    pub traffic: Cost,
    /// Demand beyond capacity, summed over all nodes and resources, in resource units (equation (2)
    /// of the TraDE paper).
    pub excess: f64,
    /// Number of services that leave their current node.
    pub moves: usize,
}

/// Sort key of a placement, where smaller is better. Constraint violations are compared first, then
/// cost.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Rank {
    /// Constraint violation: overload in resource units plus moves beyond the limit. 0 if feasible.
    pub violation: f64,
    /// Total cost of traffic, moves and any overload penalty.
    pub cost: Cost,
}

impl Rank {
    /// A rank worse than that of any placement.
    pub const WORST: Self = Self {
        violation: f64::INFINITY,
        cost: Cost(f64::INFINITY),
    };

    /// Returns `true` if this rank is better than `other` by more than a rounding error.
    pub fn beats(self, other: Self) -> bool {
        let margin = TOLERANCE.max(other.cost.0.abs() * 1e-12);
        if other.cost.0.is_infinite() {
            return self.cost.0.is_finite();
        }
        self.violation < other.violation - TOLERANCE
            || (self.violation <= other.violation + TOLERANCE
                && self.cost.0 < other.cost.0 - margin)
    }

    /// Returns `true` if capacities and the move limit are respected. With [`Overload::Priced`],
    /// overload is not a violation.
    pub fn is_allowed(self) -> bool {
        self.violation <= TOLERANCE
    }
}

impl Objective {
    pub fn rank(&self, valuation: &Valuation) -> Rank {
        let max_moves = self.max_moves.unwrap_or(usize::MAX);
        let surplus = valuation.moves.saturating_sub(max_moves) as f64;
        let cost = valuation.traffic + self.move_price * valuation.moves as f64;
        match self.overload {
            Overload::Forbidden => Rank {
                violation: valuation.excess + surplus,
                cost,
            },
            Overload::Priced(price) => Rank {
                violation: surplus,
                cost: cost + price * valuation.excess,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn valuation(traffic: f64, excess: f64, moves: usize) -> Valuation {
        Valuation {
            traffic: Cost::from_kb_ms(traffic),
            excess,
            moves,
        }
    }

    #[test]
    fn violations_are_compared_before_cost() {
        let hard = Objective::default();
        let few = Objective {
            max_moves: Some(2),
            ..hard
        };
        for (objective, better, worse) in [
            (&hard, (1e6, 0.0, 9), (0.0, 0.25, 0)),
            (&hard, (9.0, 0.25, 0), (0.0, 0.5, 0)),
            (&few, (9.0, 0.0, 2), (1.0, 0.0, 3)),
            (&few, (1.0, 0.0, 1), (2.0, 0.0, 2)),
        ] {
            let rank =
                |(traffic, excess, moves)| objective.rank(&valuation(traffic, excess, moves));
            assert!(rank(better).beats(rank(worse)), "{better:?} {worse:?}");
        }
    }

    #[test]
    fn traffic_savings_can_outweigh_overload_penalty() {
        let priced = Objective {
            overload: Overload::Priced(Cost::from_kb_ms(10_000.0)),
            ..Objective::default()
        };
        let kept = valuation(21_125.0, 0.0, 0);
        let overloaded = valuation(3_036.0, 1.25, 0);
        assert!((priced.rank(&overloaded).cost.as_kb_ms() - 15_536.0).abs() < 1e-9);
        assert!(priced.rank(&overloaded).beats(priced.rank(&kept)));
        assert!(
            priced.rank(&overloaded).is_allowed(),
            "nothing says that it is wrong: the failure of the penalty"
        );
    }

    #[test]
    fn move_must_save_more_than_its_price() {
        let objective = Objective {
            move_price: Cost::from_kb_ms(5.0),
            ..Objective::default()
        };
        let stays = objective.rank(&valuation(10.0, 0.0, 0));
        assert!(!objective.rank(&valuation(5.0, 0.0, 1)).beats(stays));
        assert!(objective.rank(&valuation(4.9, 0.0, 1)).beats(stays));
    }

    fn rank_by_traffic(traffic: f64) -> Rank {
        Objective::default().rank(&valuation(traffic, 0.0, 0))
    }

    #[test]
    fn rank_comparison_ignores_rounding_errors() {
        assert!(!rank_by_traffic(1.0 - 1e-10).beats(rank_by_traffic(1.0)));
        assert!(!rank_by_traffic(1e15 - 0.125).beats(rank_by_traffic(1e15)));
        assert!(rank_by_traffic(1e15 - 1e4).beats(rank_by_traffic(1e15)));
        assert!(rank_by_traffic(1.0).beats(Rank::WORST) && !Rank::WORST.beats(Rank::WORST));
    }

    #[test]
    fn display_rounds_large_costs() {
        let shown = [180_585.0, 1234.56, 0.0, 2.5].map(|value| Cost::from_kb_ms(value).to_string());
        assert_eq!(
            shown,
            ["180585 KB·ms", "1235 KB·ms", "0 KB·ms", "2.500 KB·ms"]
        );
    }
}
