//! Looks for errors in the sizes of responses, as sockets show no status. Performs no I/O.

use super::response_stats::{DOUBT_SCORE, MIN_SAMPLES};
use super::{Finding, RollbackVerdict};
use crate::statistics::{Moments, share_score};
use crate::traffic::CallSamples;

/// The relative fall in the mean size, and the standard score, that indicate error pages.
const ERROR_SHRINKAGE: f64 = 0.25;
const ERROR_SCORE: f64 = 4.0;

/// The score from which more short responses rule out `Kept`. It allows for four comparisons.
const SHORT_SCORE: f64 = 2.4;

/// The score from which short responses are errors, if there were almost none before.
const APPEARANCE_SCORE: f64 = 2.7;

/// Relative changes below this are within the variation of headers.
const NEGLIGIBLE: f64 = 0.02;

pub(super) fn compare(before: &CallSamples, after: &CallSamples) -> Option<Finding> {
    if before.response_bytes.count.min(after.response_bytes.count) < MIN_SAMPLES {
        return None;
    }
    let (verdict, change) = (0..CallSamples::SHORT_BYTES.len())
        .rev()
        .filter_map(|class| compare_short(before, after, class))
        .chain(compare_means(before.response_bytes, after.response_bytes))
        .max_by_key(|(verdict, _)| *verdict)?;
    Some((verdict, format!("{change}, which suggests errors")))
}

fn compare_means(before: Moments, after: Moments) -> Option<Finding> {
    let old = before.mean()?;
    let new = after.mean()?;
    let shrinkage = 1.0 - new / old;
    let score = after.rise_score(before).abs();
    let was_constant = before.variance().sqrt() < NEGLIGIBLE * old;
    let verdict = if shrinkage > ERROR_SHRINKAGE && score > ERROR_SCORE {
        RollbackVerdict::Failing
    } else if shrinkage.abs() > 2.0 * NEGLIGIBLE && (was_constant || score > DOUBT_SCORE) {
        RollbackVerdict::Inconclusive
    } else {
        return None;
    };
    Some((
        verdict,
        format!("the users' responses went from {old:.0} to {new:.0} bytes"),
    ))
}

/// Compares the shares of short responses, which pages of mixed sizes would hide in a mean.
fn compare_short(before: &CallSamples, after: &CallSamples, class: usize) -> Option<Finding> {
    let limit = CallSamples::SHORT_BYTES[class];
    let counts = [before, after].map(|side| {
        let short = side.short_responses[class];
        [short, side.response_bytes.count - short]
    });
    let [old, new] = counts.map(|[short, long]| short / (short + long));
    let score = share_score(counts);
    // A page near the limit may cross it by a few bytes.
    if new - old < NEGLIGIBLE || score < SHORT_SCORE || before.response_bytes.mean()? < 1.5 * limit
    {
        return None;
    }
    let verdict = if old < NEGLIGIBLE && score > APPEARANCE_SCORE {
        RollbackVerdict::Failing
    } else {
        RollbackVerdict::Inconclusive
    };
    Some((
        verdict,
        format!(
            "the users' sampled responses of under {limit} bytes went from {:.0} to {:.0} %",
            100.0 * old,
            100.0 * new
        ),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_show_among_mixed_pages_and_a_varying_mix_is_no_error() {
        let sizes = |counts: [f64; 4]| {
            let mut samples = CallSamples::default();
            for (bytes, count) in [100.0, 400.0, 2_000.0, 400_000.0].into_iter().zip(counts) {
                samples.add_responses(bytes, count);
            }
            samples
        };
        let verdict = |counts| {
            compare(&sizes([0.0, 40.0, 48.0, 12.0]), &sizes(counts)).map(|(verdict, _)| verdict)
        };
        assert_eq!(
            verdict([20.0, 40.0, 28.0, 12.0]),
            Some(RollbackVerdict::Failing)
        );
        assert_eq!(verdict([0.0, 44.0, 49.0, 7.0]), None);
    }
}
