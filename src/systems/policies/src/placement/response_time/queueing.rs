//! Approximations for random times and for queues.

use std::f64::consts::FRAC_2_PI;
use std::ops::{Add, Mul};

use longhaul_core::units::Span;

/// The highest utilisation for which a queue's wait is computed. Higher ones get the same wait.
const SATURATED: f64 = 0.99;

/// The mean and variance of a time, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct RandomTime {
    pub(super) mean: f64,
    pub(super) variance: f64,
}

impl RandomTime {
    /// Creates a time whose standard deviation is `cv` times its mean.
    pub fn new(mean: Span, cv: f64) -> Self {
        Self::from_millis(mean.as_millis_f64(), cv)
    }

    pub(super) fn from_millis(mean: f64, cv: f64) -> Self {
        let deviation = mean * cv;
        Self {
            mean,
            variance: deviation * deviation,
        }
    }

    pub(super) fn mean_square(self) -> f64 {
        self.variance + self.mean * self.mean
    }

    /// Returns the square of the coefficient of variation.
    pub(super) fn squared_cv(self) -> f64 {
        self.variance / (self.mean * self.mean).max(f64::MIN_POSITIVE)
    }

    /// Returns the later of two independent times. The mean is exact for constant times, and for
    /// normal ones with equal means.
    pub(super) fn later(self, other: Self) -> Self {
        let lead = self.mean - other.mean;
        let distance = (lead * lead + FRAC_2_PI * (self.variance + other.variance)).sqrt();
        if distance <= 0.0 {
            return self;
        }
        let share = f64::midpoint(1.0, lead / distance);
        Self {
            mean: f64::midpoint(self.mean + other.mean, distance),
            variance: share * self.variance + (1.0 - share) * other.variance,
        }
    }

    /// Returns the time that is each of `parts` with its probability.
    pub(super) fn mixture(parts: impl Iterator<Item = (f64, Self)>) -> Self {
        let (mut mean, mut square) = (0.0, 0.0);
        for (share, time) in parts {
            mean += share * time.mean;
            square += share * time.mean_square();
        }
        Self {
            mean,
            variance: (square - mean * mean).max(0.0),
        }
    }
}

impl Add for RandomTime {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            mean: self.mean + other.mean,
            variance: self.variance + other.variance,
        }
    }
}

impl Mul<f64> for RandomTime {
    type Output = Self;

    fn mul(self, factor: f64) -> Self {
        Self {
            mean: self.mean * factor,
            variance: self.variance * factor * factor,
        }
    }
}

/// Returns the mean wait in an M/M/c queue as a multiple of the service time, if `load` cores of
/// `cores` are busy on average. Processor sharing lengthens each job by the same factor.
///
/// This is Sakasegawa's approximation, which is exact for one core and allows fractions of cores.
pub(super) fn wait_factor(cores: f64, load: f64) -> f64 {
    if load <= 0.0 {
        return 0.0;
    }
    let utilisation = (load / cores).min(SATURATED);
    libm::pow(utilisation, (2.0 * (cores + 1.0)).sqrt() - 1.0) / (cores * (1.0 - utilisation))
}
