//! [`EstimateFormat`]: formats a mean with its interval consistently in tables, pages and
//! terminals.

use super::MeanEstimate;
use crate::number_format::number;

/// The format of an estimate and its interval.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct EstimateFormat<'a> {
    pub decimals: usize,
    /// Factor by which values are multiplied for printing, such as 100 for percentages.
    pub factor: f64,
    /// The unit, including its leading space.
    pub unit: &'a str,
    /// The minimum and maximum possible value.
    pub limits: (f64, f64),
    /// True if a plus sign is printed, as for differences.
    pub signed: bool,
}

impl EstimateFormat<'_> {
    /// Formats `estimate` as `95 ± 2 %`, or as `63 % (0–100 %)` if the confidence interval extends
    /// beyond the possible values.
    pub fn text(&self, estimate: MeanEstimate) -> String {
        let unit = self.unit;
        let mean = self.format(estimate.mean, self.signed);
        let Some(half) = estimate.half else {
            return format!("{mean}{unit}");
        };
        let (low, high) = estimate.bounds();
        let min = self.limits.0.min(estimate.mean);
        let max = self.limits.1.max(estimate.mean);
        // Ignore a limit violation that is too small to show after rounding.
        let rounding = 0.5 * 10f64.powi(-i32::try_from(self.decimals).unwrap_or(0)) / self.factor;
        if low >= min - rounding && high <= max + rounding {
            return format!("{mean} ± {}{unit}", self.format(half, false));
        }
        self.range(estimate.mean, (low.max(min), high.min(max)))
    }

    /// Formats a mean with an interval that need not be symmetric.
    pub fn with_ends(&self, mean: f64, (low, high): (f64, f64)) -> String {
        let half = self.format(high - mean, false);
        if half == self.format(mean - low, false) {
            format!("{} ± {half}{}", self.format(mean, self.signed), self.unit)
        } else {
            self.range(mean, (low, high))
        }
    }

    /// Formats a mean with the range of its values, unless all of them print alike.
    pub fn with_range(&self, mean: f64, (low, high): (f64, f64)) -> String {
        let to = if low < 0.0 { " to " } else { "–" };
        let [mean, low, high] = [mean, low, high].map(|value| self.format(value, self.signed));
        if low == high {
            format!("{mean}{}", self.unit)
        } else {
            format!("{mean}{} ({low}{to}{high})", self.unit)
        }
    }

    fn range(&self, mean: f64, (low, high): (f64, f64)) -> String {
        let unit = self.unit;
        let [mean, low, high] = [mean, low, high].map(|value| self.format(value, self.signed));
        let to = if self.signed { " to " } else { "–" };
        format!("{mean}{unit} ({low}{to}{high}{unit})")
    }

    fn format(&self, value: f64, signed: bool) -> String {
        number(value * self.factor, self.decimals, signed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_are_clamped_to_possible_values() {
        let share = EstimateFormat {
            decimals: 0,
            factor: 100.0,
            unit: " %",
            limits: (0.0, 1.0),
            signed: false,
        };
        let points = EstimateFormat {
            unit: " points",
            limits: (-1.0, 1.0),
            signed: true,
            ..share
        };
        let time = EstimateFormat {
            decimals: 1,
            factor: 1.0,
            unit: " ms",
            limits: (0.0, f64::INFINITY),
            signed: false,
        };
        for (printed, mean, half, text) in [
            (share, 0.63, Some(2.26), "63 % (0–100 %)"),
            (share, 0.63, Some(0.2), "63 ± 20 %"),
            (share, 1.0, Some(0.004), "100 ± 0 %"),
            (share, 0.63, None, "63 %"),
            (points, 0.63, Some(2.26), "+63 points (−100 to +100 points)"),
            (time, 12.0, Some(28.0), "12.0 ms (0.0–40.0 ms)"),
        ] {
            assert_eq!(
                printed.text(MeanEstimate {
                    n: 2,
                    mean,
                    sd: 0.0,
                    half
                }),
                text
            );
        }
    }
}
