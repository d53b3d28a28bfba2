//! Chernoff bounds on observed fractions of probes, valid for any sample size. Performs no I/O.

/// Returns the Kullback–Leibler divergence of the observed fraction `seen` from `expected`.
///
/// The probability of a fraction at least this extreme is at most exp(−probes × divergence).
pub(crate) fn divergence(seen: f64, expected: f64) -> f64 {
    divergence_term(seen, expected) + divergence_term(1.0 - seen, 1.0 - expected)
}

fn divergence_term(seen: f64, expected: f64) -> f64 {
    if seen > 0.0 {
        seen * (seen / expected).ln()
    } else {
        0.0
    }
}

/// Returns the number of probes needed so that the observed fraction is below half of the true
/// fraction `share` with probability at most `chance`.
pub(crate) fn probes_for_half(share: f64, chance: f64) -> f64 {
    -chance.ln() / divergence(share / 2.0, share)
}

/// Returns a lower confidence bound for a probability, given the fraction `seen` observed in
/// `probes` probes. The bound is wrong with a probability of at most `chance`.
pub(crate) fn least_probability(seen: f64, probes: f64, chance: f64) -> f64 {
    let max_divergence = -chance.ln() / probes.max(f64::MIN_POSITIVE);
    let mut low = 0.0;
    let mut high = seen;
    // `verify` computes two bounds for each path, so this stops at six digits.
    for _ in 0..60 {
        if high - low < high * 1e-6 {
            break;
        }
        let middle = f64::midpoint(low, high);
        if divergence(seen, middle) > max_divergence {
            low = middle;
        } else {
            high = middle;
        }
    }
    high
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the exact probability of at least `seen` successes in `probes` draws.
    fn at_least(seen: u32, probes: u32, probability: f64) -> f64 {
        let mut chance = libm::pow(1.0 - probability, f64::from(probes));
        let mut sum = 0.0;
        for count in 0..=probes {
            sum += if count >= seen { chance } else { 0.0 };
            chance *= f64::from(probes - count) / f64::from(count + 1) * probability
                / (1.0 - probability);
        }
        sum
    }

    #[test]
    fn bounds_hold_for_binomial() {
        for (seen, probes, chance) in [
            (1, 1, 1e-3),
            (2, 3, 1e-4),
            (5, 10, 1e-5),
            (50, 100, 1e-6),
            (500, 1_000, 1e-6),
        ] {
            let least = least_probability(
                f64::from(seen) / f64::from(probes),
                f64::from(probes),
                chance,
            );
            let exact = at_least(seen, probes, least);
            assert!(
                exact <= chance * 1.001 && exact > chance / 100.0,
                "{seen} of {probes}: {least} {exact}"
            );
        }
    }

    #[test]
    fn suggested_probe_count_meets_error_bound() {
        for share in [0.05, 0.4, 0.75, 0.99] {
            let probes = probes_for_half(share, 1e-4).ceil();
            assert!(
                (-probes * divergence(share / 2.0, share)).exp() <= 1e-4,
                "{share}"
            );
        }
        assert!(probes_for_half(1.0, 1e-4) < 1e-9, "one is enough");
    }
}
