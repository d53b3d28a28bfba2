//! The QEdgeProxy balancer: periodic maintenance, request routing, and adding and removing
//! instances (algorithms 1 to 4 of the paper).

use std::collections::VecDeque;

use rand::Rng;
use rand_chacha::ChaCha8Rng;

use crate::balance::instance_list::Roster;
use crate::balance::smooth_weighted_round_robin::SmoothWeightedRoundRobin;
use crate::balance::{Balancer, Completion, InstanceId, Qos, RequestId, weights};
use longhaul_core::units::{Moment, Rtt, Span};

use super::QEdgeConfig;
use super::exploit_explore_pool::{PoolRole, SuccessEstimate};
use super::instance_stats::{InstanceStats, drop_before};

/// The balancer of one node.
///
/// `records` and `swrr` use the same indices, and every change of the shares is passed on by
/// `publish`. Some instance always has a share, if there is any: when none is usable, the last
/// resort gets all requests. Each maintenance run with recent `results` lets `epsilon` decay if
/// they meet the target, and resets it otherwise.
#[derive(Debug)]
pub(super) struct QEdge {
    pub(super) records: Roster<InstanceStats>,
    swrr: SmoothWeightedRoundRobin,
    config: QEdgeConfig,
    /// The share of requests used for exploration (ε).
    pub(super) epsilon: f64,
    /// Time and success of each request of this node within the sliding window.
    results: VecDeque<(Moment, bool)>,
    /// Time at which to look for a better instance while the only candidate is in cooldown.
    recheck_at: Option<Moment>,
    sort_buffer: Vec<f64>,
    rng: ChaCha8Rng,
}

impl QEdge {
    pub(super) fn new(config: QEdgeConfig, rng: ChaCha8Rng) -> Self {
        Self {
            records: Roster::default(),
            swrr: SmoothWeightedRoundRobin::default(),
            config,
            epsilon: config.epsilon,
            results: VecDeque::new(),
            recheck_at: None,
            sort_buffer: Vec::new(),
            rng,
        }
    }

    /// Returns `true` if an instance may receive requests (the paper's feasible set F).
    pub(super) fn is_usable(&self, index: usize, now: Moment) -> bool {
        let record = &self.records.kept()[index];
        record.admitted && record.is_within_reach(&self.config) && !record.is_cooling(now)
    }

    /// Assigns request shares from the current success estimates (algorithm 1 of the paper, lines
    /// 20 to 24).
    fn assign(&mut self, now: Moment) {
        let mut usable: Vec<usize> = (0..self.records.len()).collect();
        usable.retain(|index| self.is_usable(*index, now));
        let records = self.records.kept();
        let estimates: Vec<SuccessEstimate> = usable
            .iter()
            .map(|index| records[*index].estimate)
            .collect();
        let shares = self.config.shares(&estimates, self.epsilon);
        self.recheck_at = None;
        let records = self.records.kept_mut();
        for record in &mut *records {
            record.share = 0.0;
        }
        for (index, share) in usable.iter().zip(shares) {
            records[*index].share = share;
        }
        if usable.is_empty()
            && let Some(index) = self.last_resort(now)
        {
            self.records.kept_mut()[index].share = 1.0;
            self.recheck_at = self
                .earliest_cooldown_end(now)
                .filter(|_| self.records.kept()[index].is_cooling(now));
        }
        self.publish();
    }

    /// Returns the instance that gets all requests when none is usable (the paper's feasible set F
    /// is empty).
    ///
    /// Prefers instances whose RTT leaves time for a response, then those not in cooldown, then the
    /// nearest. Ties follow a random order that is fixed per balancer.
    fn last_resort(&self, now: Moment) -> Option<usize> {
        self.records
            .kept()
            .iter()
            .enumerate()
            .map(|(index, record)| {
                let beyond = !record.is_within_reach(&self.config);
                let rtt = record.rtt.unwrap_or(Rtt::from_nanos(u64::MAX));
                (beyond, record.is_cooling(now), rtt, record.rank, index)
            })
            .min()
            .map(|(.., index)| index)
    }

    /// Returns when the earliest active cooldown ends.
    fn earliest_cooldown_end(&self, now: Moment) -> Option<Moment> {
        self.records
            .kept()
            .iter()
            .filter(|record| record.is_cooling(now))
            .map(|record| record.cooldown)
            .min()
    }

    /// Rescales the shares to sum to 1, or reassigns them if all are 0.
    fn renormalise(&mut self, now: Moment) {
        let sum: f64 = self.records.kept().iter().map(|record| record.share).sum();
        if sum > 0.0 {
            for record in self.records.kept_mut() {
                record.share /= sum;
            }
            self.publish();
        } else {
            self.assign(now);
        }
    }

    /// Passes the shares to the weighted round robin.
    fn publish(&mut self) {
        let shares = self.records.kept().iter().map(|record| record.share);
        self.swrr.set(shares, &mut self.rng);
    }

    /// Withdraws the share of an instance that failed too often (algorithm 2, line 8). If there is
    /// no alternative, the instance keeps its share during the cooldown.
    fn start_cooldown(&mut self, index: usize, now: Moment) {
        let old_share = std::mem::take(&mut self.records.kept_mut()[index].share);
        let others_remain = self.records.kept().iter().any(|record| record.share > 0.0);
        let better = self
            .last_resort(now)
            .is_some_and(|index| !self.records.kept()[index].is_cooling(now));
        if others_remain || better {
            self.renormalise(now);
        } else {
            self.records.kept_mut()[index].share = old_share;
            self.recheck_at = self.earliest_cooldown_end(now);
        }
    }

    /// Predicts whether an instance would answer in time if it were as fast as the fastest other
    /// one (algorithm 3). An instance with unknown RTT is admitted, since only requests can reveal
    /// its latency.
    fn passes_admission(&mut self, index: usize, now: Moment) -> bool {
        let Some(rtt) = self.records.kept()[index].rtt else {
            return true;
        };
        // The RTT alone exceeds the bound, whatever the processing time.
        if rtt.as_millis_f64() > self.config.within.as_millis_f64() {
            return false;
        }
        let config = &self.config;
        let sorted = &mut self.sort_buffer;
        let best = self
            .records
            .kept()
            .iter()
            .enumerate()
            .filter(|(other, _)| *other != index)
            .filter_map(|(_, record)| record.processing(now, config, sorted))
            .min_by(f64::total_cmp);
        rtt.as_millis_f64() + best.unwrap_or(0.0) <= config.within.as_millis_f64()
    }

    /// Counts the usable instances with a positive share that are exploited or explored, as `role`
    /// specifies.
    fn count_active(&self, role: PoolRole, now: Moment) -> usize {
        self.records
            .kept()
            .iter()
            .enumerate()
            .filter(|(index, record)| record.share > 0.0 && self.is_usable(*index, now))
            .filter(|(_, record)| self.config.part(record.estimate) == role)
            .count()
    }

    /// Returns the initial weight of a new instance (w₀), or `None` if no instance currently meets
    /// the target.
    fn newcomer_share(&self, now: Moment) -> Option<f64> {
        let share = if self.config.newcomer > 0.0 {
            self.config.newcomer
        } else {
            self.epsilon / (self.count_active(PoolRole::Explored, now) + 1) as f64
        };
        (self.count_active(PoolRole::Exploited, now) > 0)
            .then_some(share.max(self.config.min_newcomer))
    }
}

impl Balancer for QEdge {
    /// Adds an instance (algorithm 3 of the paper).
    fn add(&mut self, now: Moment, instance: InstanceId, rtt: Option<Rtt>) {
        let share = self.newcomer_share(now);
        let mut record = InstanceStats::new(rtt);
        record.rank = self.rng.next_u64();
        let Some(index) = self.records.insert(instance, record) else {
            return;
        };
        self.swrr.insert(index);
        self.records.kept_mut()[index].admitted = self.passes_admission(index, now);
        let usable = self.is_usable(index, now);
        match share {
            Some(share) if usable => {
                for record in self.records.kept_mut() {
                    record.share *= 1.0 - share;
                }
                self.records.kept_mut()[index].share = share;
                self.publish();
            }
            // The instance is not usable yet. Each maintenance run tests it again.
            Some(_) => {}
            None => self.assign(now),
        }
    }

    /// Removes an instance (algorithm 4 of the paper).
    fn remove(&mut self, now: Moment, instance: InstanceId) {
        if let Some(index) = self.records.remove(instance) {
            self.swrr.remove(index);
            // If it was the last one within reach, a distant instance may now be better than one
            // that is in cooldown.
            self.recheck_at = self.recheck_at.map(|_| now);
            self.renormalise(now);
        }
    }

    fn measured(&mut self, now: Moment, instance: InstanceId, rtt: Rtt) {
        let Some(index) = self.records.index_of(instance) else {
            return;
        };
        let record = &mut self.records.kept_mut()[index];
        let guessed = record.rtt.replace(rtt).is_none() && record.is_untried();
        if guessed {
            self.records.kept_mut()[index].admitted = self.passes_admission(index, now);
        }
        // The instance may now be better than one that is in cooldown.
        self.recheck_at = self.recheck_at.map(|_| now);
    }

    fn interval(&self) -> Option<Span> {
        Some(self.config.interval)
    }

    /// Updates the estimates and shares (algorithm 1 of the paper). Membership changes were already
    /// handled by `add` and `remove`.
    fn maintain(&mut self, now: Moment) {
        for record in self.records.kept_mut() {
            record.update_estimate(now, &self.config, &mut self.sort_buffer);
        }
        for index in 0..self.records.len() {
            if !self.records.kept()[index].admitted {
                self.records.kept_mut()[index].admitted = self.passes_admission(index, now);
            }
        }
        self.assign(now);
        drop_before(&mut self.results, now, self.config.window, |result| {
            result.0
        });
        let good = self.results.iter().filter(|(_, good)| *good).count();
        if self.results.is_empty() {
            return;
        }
        self.epsilon = if (good as f64) < self.config.target * self.results.len() as f64 {
            self.config.epsilon
        } else {
            (self.config.decay * self.epsilon).max(self.config.min_epsilon)
        };
    }

    /// Picks an instance (algorithm 2 of the paper, lines 1 to 4).
    fn pick(&mut self, now: Moment, _request: RequestId) -> Option<InstanceId> {
        if self.recheck_at.is_some_and(|at| at <= now) {
            self.assign(now);
        }
        self.swrr.next().map(|index| self.records.id(index))
    }

    /// Records a completed request (algorithm 2 of the paper, lines 5 to 8). Results from a removed
    /// instance count only towards the node's totals.
    fn complete(&mut self, now: Moment, completion: &Completion) {
        let qos = Qos {
            within: self.config.within,
            at_least: self.config.target,
            window: self.config.window,
        };
        let good = completion.is_good(&qos);
        drop_before(&mut self.results, now, self.config.window, |result| {
            result.0
        });
        self.results.push_back((now, good));
        let Some(index) = self.records.index_of(completion.instance) else {
            return;
        };
        let latency = completion.latency_or(self.config.failure);
        if self.records.kept_mut()[index].record_result(now, latency, good, &self.config) {
            self.start_cooldown(index, now);
        }
    }

    fn weights(&self) -> Vec<(InstanceId, f64)> {
        weights(&self.records, |record| record.share)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::balance::contract_tests::{Event, TestBalancer, events};
    use crate::balance::qedge::tests::rule;
    use proptest::prelude::*;
    use rand::SeedableRng;

    fn driven(given: &[(&str, &str)], rtts: &[f64]) -> TestBalancer<QEdge> {
        let balancer = QEdge::new(rule(given), ChaCha8Rng::seed_from_u64(1));
        let mut balancer = TestBalancer::new(Box::new(balancer), &[]);
        for (instance, rtt) in (1..).zip(rtts) {
            balancer.add(instance, Some(*rtt));
        }
        balancer
    }

    fn assert_close(balancer: &TestBalancer<QEdge>, expected: &[f64]) {
        balancer.assert_shares(expected, 1e-9);
    }

    /// Serves 40 requests over one second, then runs the maintenance if it is due.
    fn second(balancer: &mut TestBalancer<QEdge>, ms: impl Fn(u32) -> f64) -> Vec<u32> {
        let picked = (0..40)
            .map(|_| {
                balancer.now += Span::from_millis(25);
                balancer.served_in(&ms)
            })
            .collect();
        if balancer.now.as_nanos().is_multiple_of(5_000_000_000) {
            balancer.maintain();
        }
        picked
    }

    #[test]
    fn instances_within_latency_limit_start_with_equal_shares() {
        let balancer = driven(&[], &[5.0, 30.0, 80.0, 200.0]);
        assert_close(&balancer, &[0.5, 0.5, 0.0, 0.0]);
    }

    #[test]
    fn falls_back_to_nearest_instance() {
        let mut balancer = driven(&[], &[200.0, 120.0, 130.0]);
        assert_close(&balancer, &[0.0, 1.0, 0.0]);
        balancer.add(4, None);
        assert_close(&balancer, &[0.0, 0.0, 0.0, 1.0]);
        balancer.measured(4, 300.0);
        balancer.maintain();
        assert_close(&balancer, &[0.0, 1.0, 0.0, 0.0]);
        (1..=4).for_each(|instance| balancer.remove(instance));
        assert_eq!(balancer.pick(), None);
    }

    #[test]
    fn exploration_decays_and_resets() {
        let mut balancer = driven(&[], &[5.0, 5.0]);
        balancer.maintain();
        let epsilon = balancer.balancer.epsilon;
        assert!((epsilon - 0.3).abs() < 1e-12, "no requests, no verdict");
        (0..10).for_each(|_| _ = second(&mut balancer, |_| 20.0));
        assert!((balancer.balancer.epsilon - 0.3 * 0.81).abs() < 1e-12);
        (0..400).for_each(|_| _ = second(&mut balancer, |_| 20.0));
        assert!((balancer.balancer.epsilon - 0.005).abs() < 1e-12);
        (0..5).for_each(|_| _ = second(&mut balancer, |_| 100.0));
        assert!((balancer.balancer.epsilon - 0.3).abs() < 1e-12);
    }

    fn second_is_late(instance: u32) -> f64 {
        if instance == 2 { 100.0 } else { 20.0 }
    }

    #[test]
    fn consecutive_violations_trigger_cooldown() {
        let mut balancer = driven(&[], &[5.0, 5.0, 5.0]);
        let before: Vec<u32> = (0..18)
            .map(|_| balancer.served_in(second_is_late))
            .collect();
        assert_eq!(before.iter().filter(|instance| **instance == 2).count(), 6);
        assert_close(&balancer, &[0.5, 0.0, 0.5]);
        assert!((0..100).all(|_| balancer.served_in(second_is_late) != 2));
        // After the cooldown it is explored again.
        balancer.now += Span::from_secs(5);
        balancer.maintain();
        let [_, share, _] = balancer.shares()[..] else {
            panic!("three")
        };
        assert!((share - 0.3).abs() < 1e-9, "the only one explored: {share}");
    }

    #[test]
    fn last_instance_serves_during_cooldown() {
        let mut balancer = driven(&[], &[5.0, 200.0]);
        (0..20).for_each(|_| assert_eq!(balancer.served_in(|_| 100.0), 1));
        assert!(balancer.balancer.records.kept()[0].is_cooling(balancer.now));
        balancer.add(3, Some(20.0));
        assert_eq!(balancer.picks(5), [3; 5]);
    }

    /// Both instances are in cooldown and the nearer one serves. The other recovers first and takes
    /// over without maintenance.
    #[test]
    fn recovered_instance_takes_over() {
        let mut balancer = driven(&[], &[5.0, 10.0]);
        (0..12).for_each(|_| {
            _ = balancer.served_in(|instance| if instance == 2 { 100.0 } else { 20.0 });
        });
        balancer.now += Span::from_secs(1);
        (0..6).for_each(|_| assert_eq!(balancer.served_in(|_| 100.0), 1));
        assert_eq!(balancer.picks(2), [1, 1]);
        balancer.now += Span::from_secs(4);
        assert_eq!(balancer.picks(2), [2, 2]);
    }

    /// Instance 1 serves during its cooldown, as the only one within reach is in cooldown too.
    #[test]
    fn removing_an_instance_reselects_the_fallback() {
        let mut balancer = driven(&[], &[5.0, 10.0, 150.0]);
        (0..12).for_each(|_| _ = balancer.served_in(second_is_late));
        balancer.measured(1, 200.0);
        (0..6).for_each(|_| assert_eq!(balancer.served_in(|_| 300.0), 1));
        assert_eq!(balancer.picks(2), [1, 1]);
        balancer.remove(2);
        assert_eq!(balancer.picks(2), [3, 3]);
    }

    fn first_is_faster(instance: u32) -> f64 {
        if instance == 1 { 20.0 } else { 60.0 }
    }

    #[test]
    fn new_instance_is_judged_by_known_processing_times() {
        let mut balancer = driven(&[], &[5.0]);
        // The RTT is 5 ms, so processing takes 45 ms.
        (0..5).for_each(|_| _ = second(&mut balancer, |_| 50.0));
        assert_close(&balancer, &[1.0]);
        balancer.add(2, Some(36.0));
        assert_close(&balancer, &[1.0, 0.0]);
        balancer.add(3, Some(35.0));
        let epsilon = balancer.balancer.epsilon;
        assert_close(&balancer, &[1.0 - epsilon, 0.0, epsilon]);
        balancer.add(4, Some(35.0));
        assert_close(
            &balancer,
            &[
                (1.0 - epsilon) * (1.0 - epsilon / 2.0),
                0.0,
                epsilon * (1.0 - epsilon / 2.0),
                epsilon / 2.0,
            ],
        );
        // The share of the removed instance is redistributed. Processing is faster now, so instance
        // 2 is admitted.
        balancer.remove(4);
        balancer.now += Span::from_secs(11);
        (0..5).for_each(|_| _ = second(&mut balancer, first_is_faster));
        balancer.maintain();
        assert!(balancer.shares()[1] > 0.0, "{:?}", balancer.shares());
    }

    fn latency_ms(instance: u32) -> f64 {
        [120.0, 78.0, 40.0][instance as usize - 1]
    }

    /// Of three instances, one is always late and one is borderline. The target is met after a
    /// minute.
    #[test]
    fn converges_to_target() {
        let mut balancer = driven(&[], &[5.0, 10.0, 20.0]);
        (0..60).for_each(|_| _ = second(&mut balancer, latency_ms));
        let picks: Vec<u32> = (0..60)
            .flat_map(|_| second(&mut balancer, latency_ms))
            .collect();
        let good = picks
            .iter()
            .filter(|instance| latency_ms(**instance) <= 80.0)
            .count();
        assert!(good * 100 >= picks.len() * 95, "{good} of {}", picks.len());
    }

    proptest! {
        /// An instance in cooldown is picked only if all eligible instances are in cooldown. After
        /// maintenance, only usable instances have a share.
        #[test]
        fn instances_in_cooldown_are_avoided(events in events(300), few in 0u64..3) {
            let few = few.to_string();
            let mut driven = driven(&[("error-count", &few)], &[]);
            for event in &events {
                let picked = driven.play(event);
                let records = driven.balancer.records.kept();
                let now = driven.now;
                if let Some(picked) = picked {
                    let rule = rule(&[]);
                    let index = driven.balancer.records.index_of(InstanceId(picked)).expect("known");
                    let reach = records.iter().any(|record| record.is_within_reach(&rule));
                    let mut eligible = records.iter().filter(|record| !reach || record.is_within_reach(&rule));
                    let all_rest = eligible.all(|record| record.is_cooling(now));
                    prop_assert!(!records[index].is_cooling(now) || all_rest, "{picked} at {now}: {records:?}");
                }
                if matches!(event, Event::Maintain) {
                    let usable = |index: &usize| driven.balancer.is_usable(*index, now);
                    let used = (0..records.len()).filter(|index| records[*index].share > 0.0);
                    let any = (0..records.len()).any(|index| usable(&index));
                    prop_assert!(used.clone().all(|index| usable(&index)) || (!any && used.count() == 1));
                }
            }
        }
    }
}
