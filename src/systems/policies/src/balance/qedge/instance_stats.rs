//! Per-instance state: recent latencies, latency limit violations, cooldown and RTT.

use std::collections::VecDeque;

use crate::balance::kernel_density;
use longhaul_core::percentiles::interpolated;
use longhaul_core::units::{Moment, Rtt, Span};

use super::QEdgeConfig;
use super::exploit_explore_pool::SuccessEstimate;

/// A completed request.
#[derive(Debug, Clone, Copy)]
struct LatencySample {
    at: Moment,
    latency: Span,
    /// Latency minus RTT, if the RTT was known.
    processing: Option<Span>,
}

/// This balancer's view of one instance.
#[derive(Debug, Default)]
pub(super) struct InstanceStats {
    pub(super) rtt: Option<Rtt>,
    /// Random tie-breaker among equally good instances.
    pub(super) rank: u64,
    /// True if the instance was predicted to answer in time (the admission test in algorithm 3 of
    /// the paper). A passed test is repeated only if the first RTT is measured while the instance
    /// has no samples.
    pub(super) admitted: bool,
    /// End of the cooldown.
    pub(super) cooldown: Moment,
    /// Estimated probability of answering in time, as of the last periodic update.
    pub(super) estimate: SuccessEstimate,
    /// Current share of the requests.
    pub(super) share: f64,
    samples: VecDeque<LatencySample>,
    /// Times of recent late or failed requests, either consecutive ones or all within the window.
    /// Only as many are kept as are needed to trigger a cooldown.
    violations: VecDeque<Moment>,
}

impl InstanceStats {
    pub(super) fn new(rtt: Option<Rtt>) -> Self {
        Self {
            rtt,
            ..Self::default()
        }
    }

    /// Returns `true` if the RTT is unknown or leaves time for an answer within the latency limit.
    pub(super) fn is_within_reach(&self, config: &QEdgeConfig) -> bool {
        self.rtt.is_none_or(|rtt| Span::from(rtt) < config.within)
    }

    /// Returns `true` if the instance is in cooldown.
    pub(super) fn is_cooling(&self, now: Moment) -> bool {
        self.cooldown > now
    }

    /// Returns `true` if there are no samples.
    pub(super) fn is_untried(&self) -> bool {
        self.samples.is_empty()
    }

    /// Records a completed request (algorithm 2) and returns `true` if it starts a cooldown.
    pub(super) fn record_result(
        &mut self,
        now: Moment,
        latency: Span,
        good: bool,
        config: &QEdgeConfig,
    ) -> bool {
        if self.samples.len() >= config.sample_cap {
            self.samples.pop_front();
        }
        self.samples.push_back(LatencySample {
            at: now,
            latency,
            processing: self.rtt.map(|rtt| latency.saturating_sub(rtt.into())),
        });
        if good {
            if config.consecutive {
                self.violations.clear();
            }
            return false;
        }
        if !config.consecutive {
            drop_before(&mut self.violations, now, config.window, |at| *at);
        }
        self.violations.push_back(now);
        let exceeded = self.violations.len() > config.error_count;
        if exceeded {
            self.violations.clear();
            self.cooldown = now + config.cooldown;
        }
        exceeded
    }

    /// Drops samples older than the window and recomputes the estimate.
    pub(super) fn update_estimate(
        &mut self,
        now: Moment,
        config: &QEdgeConfig,
        sorted: &mut Vec<f64>,
    ) {
        drop_before(&mut self.samples, now, config.window, |sample| sample.at);
        let latencies = self.samples.iter().map(|sample| sample.latency);
        sort_into(sorted, latencies);
        self.estimate = kernel_density::success(sorted, config.within, config.bandwidth);
    }

    /// Returns the configured percentile of the processing times in the window, in milliseconds, or
    /// `None` without samples.
    pub(super) fn processing(
        &self,
        now: Moment,
        config: &QEdgeConfig,
        sorted: &mut Vec<f64>,
    ) -> Option<f64> {
        let recent = self
            .samples
            .iter()
            .filter(|sample| now.since(sample.at) <= config.window);
        sort_into(sorted, recent.filter_map(|sample| sample.processing));
        interpolated(sorted, config.percentile)
    }
}

/// Drops entries older than `window` from a chronologically ordered list.
pub(super) fn drop_before<T>(
    list: &mut VecDeque<T>,
    now: Moment,
    window: Span,
    at: impl Fn(&T) -> Moment,
) {
    while list
        .front()
        .is_some_and(|first| now.since(at(first)) > window)
    {
        list.pop_front();
    }
}

fn sort_into(sorted: &mut Vec<f64>, spans: impl Iterator<Item = Span>) {
    sorted.clear();
    sorted.extend(spans.map(Span::as_millis_f64));
    sorted.sort_unstable_by(f64::total_cmp);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::balance::qedge::tests::rule;

    const MS: fn(u64) -> Span = Span::from_millis;

    fn at(second: u64) -> Moment {
        Moment::START + Span::from_secs(second)
    }

    fn record_failure(record: &mut InstanceStats, second: u64, config: &QEdgeConfig) -> bool {
        record.record_result(at(second), MS(100), false, config)
    }

    #[test]
    fn violations_trigger_cooldown() {
        let consecutive = rule(&[("error-count", "2")]);
        let window = rule(&[("error-count", "2"), ("errors", "window")]);
        let mut record = InstanceStats::default();
        assert!(
            !record_failure(&mut record, 1, &consecutive)
                && !record_failure(&mut record, 2, &consecutive)
        );
        assert!(
            !record.record_result(at(3), MS(10), true, &consecutive),
            "a good one ends the row"
        );
        assert!(
            !record_failure(&mut record, 4, &consecutive)
                && !record_failure(&mut record, 5, &consecutive)
                && record_failure(&mut record, 6, &consecutive)
        );
        assert!(record.is_cooling(at(10)) && !record.is_cooling(at(11)));
        assert!(
            !record_failure(&mut record, 7, &consecutive),
            "the count begins anew"
        );
        let mut record = InstanceStats::default();
        assert!(
            !record_failure(&mut record, 1, &window)
                && !record.record_result(at(2), MS(10), true, &window)
        );
        // The violation at 1 s has left the 10 s window. Those at 3, 12 and 13 s make three.
        assert!(
            !record_failure(&mut record, 3, &window)
                && !record_failure(&mut record, 12, &window)
                && record_failure(&mut record, 13, &window)
        );
    }

    #[test]
    fn estimate_respects_time_window_and_sample_limit() {
        let config = rule(&[("sample-cap", "3")]);
        let mut sorted = Vec::new();
        let mut record = InstanceStats::new(Some(Rtt::from_millis(10)));
        record.update_estimate(at(0), &config, &mut sorted);
        assert_eq!(record.estimate, None);
        for (second, latency) in [(1, 500), (2, 20), (3, 30), (4, 40)] {
            record.record_result(at(second), MS(latency), true, &config);
        }
        let processing = record.processing(at(4), &config, &mut sorted);
        assert_eq!(processing, Some(28.0), "10, 20 and 30 ms at the 90th");
        record.update_estimate(at(13), &config, &mut sorted);
        assert_eq!(sorted, [30.0, 40.0]);
        record.update_estimate(at(20), &config, &mut sorted);
        assert_eq!(record.estimate, None);
        assert_eq!(record.processing(at(20), &config, &mut sorted), None);
    }

    #[test]
    fn unknown_rtt_counts_as_within_latency_limit() {
        let config = rule(&[]);
        let mut record = InstanceStats::new(None);
        assert!(record.is_within_reach(&config));
        record.record_result(at(1), MS(50), true, &config);
        assert_eq!(record.processing(at(1), &config, &mut Vec::new()), None);
        record.rtt = Some(Rtt::from_millis(80));
        let is_within = record.is_within_reach(&config);
        assert!(!is_within, "as long as the bound is too long");
    }
}
