//! Simulated binary crossover and polynomial mutation. A gene is an index into a list of nodes.

/// Returns the spread factor: the distance between two children divided by that between their
/// parents. `draw` is a random number in [0, 1).
fn spread(draw: f64, eta: f64) -> f64 {
    let ratio = if draw <= 0.5 {
        2.0 * draw
    } else {
        1.0 / (2.0 * (1.0 - draw))
    };
    libm::pow(ratio, 1.0 / (eta + 1.0))
}

/// Returns the two children of two genes, without rounding.
pub(super) fn crossover((a, b): (f64, f64), draw: f64, eta: f64) -> (f64, f64) {
    let spread = spread(draw, eta);
    (blend(spread, a, b), blend(spread, b, a))
}

/// Returns the child gene that lies closer to the parent `near` than to the parent `far`.
fn blend(spread: f64, near: f64, far: f64) -> f64 {
    f64::midpoint((1.0 + spread) * near, (1.0 - spread) * far)
}

/// Returns the change of a gene as a fraction of its range, for a `draw` from [0, 1).
pub(super) fn mutation(draw: f64, eta: f64) -> f64 {
    let exponent = 1.0 / (eta + 1.0);
    if draw < 0.5 {
        libm::pow(2.0 * draw, exponent) - 1.0
    } else {
        1.0 - libm::pow(2.0 * (1.0 - draw), exponent)
    }
}

/// Rounds a gene to the nearest index in `0..count`.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Within 0 and count.
pub(super) fn nearest(gene: f64, count: usize) -> usize {
    gene.round().clamp(0.0, count.saturating_sub(1) as f64) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    fn near(a: f64, b: f64) -> bool {
        (a - b).abs() < 1e-5
    }

    /// Golden values for eta 20 and genes 2 and 10.
    #[test]
    fn operators_match_test_vector() {
        for (draw, expected, children) in [
            (0.1, 0.926_223, (2.295_11, 9.704_89)),
            (0.9, 1.079_653, (1.681_39, 10.318_61)),
        ] {
            assert!(near(spread(draw, 20.0), expected), "{}", spread(draw, 20.0));
            let (a, b) = crossover((2.0, 10.0), draw, 20.0);
            assert!(near(a, children.0), "{a}");
            assert!(near(b, children.1), "{b}");
        }
        assert!(near(mutation(0.1, 20.0), -0.073_777) && near(mutation(0.9, 20.0), 0.073_777));
        let nearest = [-3.0, 0.4, 1.5, 99.0].map(|gene| nearest(gene, 3));
        assert_eq!(nearest, [0, 0, 2, 2]);
    }
}
