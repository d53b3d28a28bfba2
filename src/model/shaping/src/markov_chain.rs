//! Statistics of correlated per-packet decisions such as loss: the long-run fraction of affected
//! packets, and how much bursts inflate its variance.

/// Maximum lag, in packets, at which draws are considered correlated.
const MAX_LAG: usize = 20_000;
/// Two decisions count as independent if one raises the probability of the other by less than this.
const NEGLIGIBLE: f64 = 1e-7;
/// Number of bins in the discretised distribution of correlated random numbers.
const CELLS: usize = 1_024;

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
pub(super) fn inflation(share: f64, later: impl Iterator<Item = f64>) -> f64 {
    let sum: f64 = later
        .take(MAX_LAG)
        .map(|chance| chance - share)
        .take_while(|excess| excess.abs() > NEGLIGIBLE)
        .sum();
    (1.0 + 2.0 * sum / (1.0 - share)).max(1.0)
}

/// Distribution of netem's correlated draws, each a weighted mean of the previous draw and a fresh
/// random number.
pub(super) struct CorrelatedRandomDistribution {
    /// Cumulative probability at `i / CELLS`, for each index `i`.
    below: Vec<f64>,
}

impl CorrelatedRandomDistribution {
    pub(super) fn stationary(correlation: f64) -> Self {
        let mut draws = Self {
            below: (0..=CELLS).map(|cell| cell as f64 / CELLS as f64).collect(),
        };
        // The weight of the first draw is the correlation to the power of the number of draws.
        let iterations = (1e-9f64.ln() / correlation.ln()).ceil().clamp(1.0, 2_000.0);
        let mut done = 0.0;
        while done < iterations {
            draws = draws.stepped(correlation);
            done += 1.0;
        }
        draws
    }

    /// Returns the probability that a draw is at most `share`.
    pub(super) fn below(&self, share: f64) -> f64 {
        let position = share.clamp(0.0, 1.0) * CELLS as f64;
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // between 0 and CELLS
        let cell = (position as usize).min(CELLS - 1);
        self.below[cell] + (self.below[cell + 1] - self.below[cell]) * (position - cell as f64)
    }

    /// Returns the distribution conditioned on the draw being at most `share`.
    pub(super) fn given_below(&self, share: f64) -> Self {
        let all = self.below(share);
        Self {
            below: self
                .below
                .iter()
                .map(|below| (below / all).min(1.0))
                .collect(),
        }
    }

    pub(super) fn stepped(&self, correlation: f64) -> Self {
        let mut sum = 0.0;
        let mut below: Vec<f64> = vec![0.0];
        for cell in 0..CELLS {
            sum += self.next_density(cell, correlation) + self.next_density(cell + 1, correlation);
            below.push(sum);
        }
        Self {
            below: below.into_iter().map(|below| below / sum).collect(),
        }
    }

    /// Returns the unnormalised probability density of the next random number at the lower edge of
    /// bin `cell`.
    fn next_density(&self, cell: usize, correlation: f64) -> f64 {
        let fresh = 1.0 - correlation;
        let draw = cell as f64 / CELLS as f64;
        self.below(draw / correlation) - self.below((draw - fresh) / correlation)
    }
}
