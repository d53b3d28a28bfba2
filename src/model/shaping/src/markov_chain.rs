//! Statistics of correlated per-packet decisions such as loss: the long-run fraction of affected
//! packets, and how much bursts inflate its variance.

/// Maximum lag, in packets, at which draws are considered correlated.
const MAX_LAG: usize = 20_000;
/// Two decisions count as independent if one raises the probability of the other by less than this.
const NEGLIGIBLE: f64 = 1e-7;

/// A Markov chain in which each state has its own probability of selecting a packet, for example
/// for loss.
pub(super) struct MarkovChain<const N: usize> {
    transitions: [[f64; N]; N],
    picks: [f64; N],
}

impl<const N: usize> MarkovChain<N> {
    /// Creates a chain that starts in state 0 and moves from `i` to `j` with probability
    /// `transitions[i][j]`.
    pub(super) fn new(transitions: [[f64; N]; N], picks: [f64; N]) -> Self {
        Self { transitions, picks }
    }

    /// Returns the long-run fraction of selected packets, and the factor by which its variance
    /// exceeds that of independent draws.
    pub(super) fn statistics(&self) -> (f64, f64) {
        let stationary = self.stationary();
        let share = self.picked(&stationary);
        if share <= 0.0 || share >= 1.0 {
            return (share.clamp(0.0, 1.0), 1.0);
        }
        // The variance depends on how a selected packet changes the odds of later ones. So start
        // from the distribution of states given that a packet was selected (Bayes' rule).
        let mut states: [f64; N] =
            std::array::from_fn(|state| stationary[state] * self.picks[state] / share);
        let later = std::iter::from_fn(|| {
            states = advance(&states, &self.transitions);
            Some(self.picked(&states))
        });
        (share, inflation(share, later))
    }

    fn picked(&self, states: &[f64; N]) -> f64 {
        states
            .iter()
            .zip(&self.picks)
            .map(|(state, pick)| state * pick)
            .sum()
    }

    /// Computes the stationary distribution reached from state 0 by repeatedly squaring the lazy
    /// chain, which has the same distribution but is aperiodic.
    fn stationary(&self) -> [f64; N] {
        let mut power: [[f64; N]; N] = std::array::from_fn(|i| {
            std::array::from_fn(|j| self.transitions[i][j] / 2.0 + if i == j { 0.5 } else { 0.0 })
        });
        for _ in 0..60 {
            power = std::array::from_fn(|i| {
                let row = advance(&power[i], &power);
                let sum: f64 = row.iter().sum();
                row.map(|share| share / sum)
            });
        }
        power[0]
    }
}

fn advance<const N: usize>(states: &[f64; N], transitions: &[[f64; N]; N]) -> [f64; N] {
    std::array::from_fn(|to| {
        (0..N)
            .map(|from| states[from] * transitions[from][to])
            .sum()
    })
}

/// Returns the factor, at least 1, by which correlation inflates the variance of the selected
/// fraction of packets. `later` yields the probability that the first, second, … packet after a
/// selected one is also selected.
fn inflation(share: f64, later: impl Iterator<Item = f64>) -> f64 {
    let sum: f64 = later
        .take(MAX_LAG)
        .map(|chance| chance - share)
        .take_while(|excess| excess.abs() > NEGLIGIBLE)
        .sum();
    (1.0 + 2.0 * sum / (1.0 - share)).max(1.0)
}
