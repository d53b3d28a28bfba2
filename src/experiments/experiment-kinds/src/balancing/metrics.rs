//! Request counters and the metrics and tables derived from them, shared by simulation and lab.

use super::BalancingScenario;
use super::detail_metrics::{self, RequestCounts};
use super::table_rows::{ClientRow, InstanceRow, PerSecondRow, RouteRow, WindowRow};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::metric_validity::{MetricValidity, Requirement};
use longhaul_experiment::result_table::{LatencyCdfPoint, ResultTable};
use longhaul_experiment::trial_outcome::MetricUnit::{
    Count as Number, Index, Milliseconds, PerSecond, Seconds, Share,
};
use longhaul_experiment::trial_outcome::{MetricSpec, TrialOutcome, percentile};
use longhaul_policies::balance::Qos;

pub(super) static METRICS: [MetricSpec; 19] = [
    Share.more("clientsOk", "share of clients that meet the QoS target"),
    Share.more("requestsOk", "requests answered in time"),
    Share.more(
        "windowsOk",
        "share of per-client time windows that meet the QoS target",
    ),
    Share.more(
        "finalOk",
        "requests answered in time in the last fifth of the run",
    ),
    Index.more("jain", "Jain's index of the instances' request rates"),
    Share.less("failures", "unanswered requests"),
    Share.less(
        "regret",
        "shortfall in on-time requests compared with optimal fixed weights",
    ),
    Milliseconds.less("p50", "median latency of answered requests"),
    Milliseconds.less("p90", "90th percentile latency of answered requests"),
    Milliseconds.less("p99", "99th percentile latency of answered requests"),
    Share.more("worstClient", "on-time rate of the worst-served client"),
    Seconds.less(
        "settling",
        "time until the on-time rate settles at its final level",
    ),
    Share.less(
        "fluctuation",
        "standard deviation of the on-time rate in the run's second half",
    ),
    PerSecond.less("mostRequests", "request rate of the busiest instance"),
    PerSecond.more("leastRequests", "request rate of the least busy instance"),
    Milliseconds.less(
        "processing",
        "90th percentile processing time of the slowest instance",
    ),
    Number.more(
        "instancesUsed",
        "instances that get at least 5 % of a node's requests",
    ),
    Share.more(
        "clientsOkBefore",
        "satisfied clients before the first event",
    ),
    Share.more("clientsOkAfter", "satisfied clients at the end"),
];

/// Returns the metrics of a scenario. The last two of [`METRICS`] need events.
pub(super) fn metrics(has_events: bool) -> &'static [MetricSpec] {
    &METRICS[..METRICS.len() - if has_events { 0 } else { 2 }]
}

pub(super) fn validity(metric: &str) -> MetricValidity {
    match metric {
        "p50" | "p90" | "p99" => MetricValidity::requiring(Requirement::FewUnanswered("failures")),
        _ => MetricValidity::ALWAYS,
    }
}

/// A finished request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FinishedRequest {
    pub(super) client: usize,
    pub(super) instance: Option<usize>,
    pub(super) sent: Moment,
    pub(super) latency: Span,
    pub(super) answered: bool,
    /// Queueing plus service time at the instance.
    pub(super) processing: Option<Span>,
}

#[derive(Debug)]
pub(super) struct RequestStats {
    qos: Qos,
    warm_up: Moment,
    seconds: usize,
    clients: Vec<NodeIndex>,
    /// Request counts per client, bucketed by the second in which they were sent.
    cells: Vec<RequestCounts>,
    instances: Vec<NodeIndex>,
    /// Processing times per instance, in microseconds.
    processing: Vec<Vec<u32>>,
    /// Request counts, indexed by node and instance. Nested vectors avoid a lookup in a huge map
    /// for every request.
    routed: Vec<Vec<u64>>,
    /// Latencies of all answered requests, in microseconds.
    latencies: Vec<u32>,
    failures: u64,
    requests: u64,
}

impl RequestStats {
    pub(super) fn new(qos: Qos, warm_up: Span, duration: Span) -> Self {
        let seconds =
            usize::try_from(duration.as_nanos().div_ceil(1_000_000_000)).unwrap_or(usize::MAX);
        Self {
            qos,
            warm_up: Moment::START + warm_up,
            seconds,
            clients: Vec::new(),
            cells: Vec::new(),
            instances: Vec::new(),
            processing: Vec::new(),
            routed: Vec::new(),
            latencies: Vec::new(),
            failures: 0,
            requests: 0,
        }
    }

    pub(super) fn client(&mut self, node: NodeIndex) -> usize {
        self.clients.push(node);
        self.cells.resize(self.clients.len() * self.seconds, (0, 0));
        self.clients.len() - 1
    }

    pub(super) fn instance(&mut self, node: NodeIndex) -> usize {
        self.instances.push(node);
        self.processing.push(Vec::new());
        self.instances.len() - 1
    }

    /// Records a finished request, unless it was sent during the warm-up.
    pub(super) fn end(&mut self, finished: &FinishedRequest) {
        if finished.sent < self.warm_up {
            return;
        }
        let second =
            usize::try_from(finished.sent.as_nanos() / 1_000_000_000).unwrap_or(usize::MAX);
        let good = finished.answered && finished.latency <= self.qos.within;
        if second < self.seconds {
            let cell = &mut self.cells[finished.client * self.seconds + second];
            cell.0 += 1;
            cell.1 += u32::from(good);
        }
        self.requests += 1;
        if finished.answered {
            self.latencies.push(micros(finished.latency));
        } else {
            self.failures += 1;
        }
        if let Some(instance) = finished.instance {
            self.route(self.clients[finished.client], instance);
            if let Some(processing) = finished.processing {
                self.processing[instance].push(micros(processing));
            }
        }
    }

    fn route(&mut self, node: NodeIndex, instance: usize) {
        if self.routed.len() <= node {
            self.routed.resize_with(node + 1, Vec::new);
        }
        let row = &mut self.routed[node];
        if row.len() <= instance {
            row.resize(self.instances.len().max(instance + 1), 0);
        }
        row[instance] += 1;
    }

    /// Returns `(node, instance, requests)` for each used route, sorted by node and instance.
    fn routes(&self) -> impl Iterator<Item = (NodeIndex, usize, u64)> {
        self.routed
            .iter()
            .enumerate()
            .flat_map(|(node, row)| {
                row.iter()
                    .enumerate()
                    .map(move |(instance, count)| (node, instance, *count))
            })
            .filter(|(_, _, count)| *count > 0)
    }

    /// Computes the trial's outcome; `names` are the node names.
    pub(super) fn outcome(self, plan: &BalancingScenario, names: &[NodeName]) -> TrialOutcome {
        let Some(event) = plan.events.iter().map(|(at, _)| *at).min() else {
            return self.totals(names);
        };
        let mut windows = self.window_rows();
        windows.retain(|row| (row.end_s - self.window()) as f64 >= self.warm_up.as_secs_f64());
        let before = windows
            .iter()
            .rfind(|row| row.end_s as f64 <= event.as_secs_f64());
        let mut outcome = self.totals(names);
        for (name, window) in [
            ("clientsOkBefore", before),
            ("clientsOkAfter", windows.last()),
        ] {
            if let Some(window) = window.filter(|row| row.clients > 0) {
                outcome.metrics.insert(name.to_owned(), window.share());
            }
        }
        outcome.tables.push(ResultTable::from_rows(windows));
        outcome
    }

    /// Computes the metrics and tables that every trial has, with or without events.
    fn totals(mut self, names: &[NodeName]) -> TrialOutcome {
        let latencies = ascending_ms(std::mem::take(&mut self.latencies));
        let routed = self.per_instance();
        let (instances, processing) = self.instance_table(names, &routed);
        let counts: Vec<RequestCounts> = (0..self.clients.len())
            .map(|client| sum(self.row(client)))
            .collect();
        let clients = counts.iter().filter(|count| count.0 > 0).count();
        let kept = counts
            .iter()
            .filter(|count| count.0 > 0 && share(**count) >= self.qos.at_least);
        let seconds: Vec<RequestCounts> = (0..self.seconds)
            .map(|second| sum((0..self.clients.len()).map(|client| &self.row(client)[second])))
            .collect();
        let details = self.details(&counts, &seconds, &routed);
        let last = self.seconds - self.seconds.div_ceil(5);
        let last = (0..self.clients.len()).flat_map(|client| &self.row(client)[last..]);
        let metrics = [
            ("clientsOk", kept.count() as f64 / clients as f64),
            ("requestsOk", share(sum(&counts))),
            ("windowsOk", self.windows()),
            ("finalOk", share(sum(last))),
            ("jain", jain(&routed)),
            ("failures", self.failures as f64 / self.requests as f64),
            ("p50", percentile(&latencies, 0.5)),
            ("p90", percentile(&latencies, 0.9)),
            ("p99", percentile(&latencies, 0.99)),
            ("processing", processing),
        ];
        let clients =
            counts
                .iter()
                .zip(&self.clients)
                .enumerate()
                .map(|(client, (count, node))| ClientRow {
                    client: format!("c{}", client + 1),
                    node: names[*node].to_string(),
                    requests: count.0,
                    good: count.1,
                    share: share(*count),
                });
        let seconds = seconds
            .iter()
            .enumerate()
            .map(|(second, (requests, good))| PerSecondRow {
                second,
                requests: *requests,
                good: *good,
            });
        let routing = self.routes().map(|(node, instance, requests)| RouteRow {
            node: names[node].to_string(),
            instance: format!("i{}", instance + 1),
            requests,
        });
        let tables = vec![
            ResultTable::from_rows(clients),
            ResultTable::from_rows(seconds),
            instances,
            ResultTable::from_rows(routing),
            ResultTable::from_rows(LatencyCdfPoint::all(&latencies)),
        ];
        let mut outcome = TrialOutcome::new(metrics, tables);
        let details = details.map(|(name, value)| (name.to_owned(), value));
        outcome.metrics.extend(details);
        outcome
    }

    /// Returns the per-client, per-instance, per-node and convergence metrics.
    fn details(
        &self,
        counts: &[RequestCounts],
        seconds: &[RequestCounts],
        routed: &[u64],
    ) -> [(&'static str, f64); 6] {
        let worst = counts
            .iter()
            .filter(|count| count.0 > 0)
            .map(|count| share(*count))
            .fold(f64::NAN, f64::min);
        let warm_up = usize::try_from(self.warm_up.as_nanos() / 1_000_000_000).unwrap_or(0);
        let counted = &seconds[warm_up.min(seconds.len())..];
        let (settling, fluctuation) = detail_metrics::convergence(counted, self.window());
        let (max, min) = detail_metrics::extremes(routed, counted.len() as f64);
        [
            ("worstClient", worst),
            ("settling", settling),
            ("fluctuation", fluctuation),
            ("mostRequests", max),
            ("leastRequests", min),
            ("instancesUsed", detail_metrics::used(&self.routed)),
        ]
    }

    /// Returns the per-instance result table and the highest 90th-percentile processing time of any
    /// instance.
    fn instance_table(&mut self, names: &[NodeName], routed: &[u64]) -> (ResultTable, f64) {
        let mut rows = Vec::new();
        let times = std::mem::take(&mut self.processing);
        for (instance, (node, times)) in self.instances.iter().zip(times).enumerate() {
            let times = ascending_ms(times);
            rows.push(InstanceRow {
                instance: format!("i{}", instance + 1),
                node: names[*node].to_string(),
                requests: routed[instance],
                processing_p50_ms: percentile(&times, 0.5),
                processing_p90_ms: percentile(&times, 0.9),
                processing_p99_ms: percentile(&times, 0.99),
            });
        }
        let slowest = rows
            .iter()
            .map(|row: &InstanceRow| row.processing_p90_ms)
            .fold(f64::NAN, f64::max);
        (ResultTable::from_rows(rows), slowest)
    }

    /// Returns the length of the quality-of-service window in seconds.
    fn window(&self) -> usize {
        usize::try_from(self.qos.window.as_nanos() / 1_000_000_000)
            .unwrap_or(1)
            .max(1)
    }

    /// Returns the fraction of all clients' sliding windows that meet the quality-of-service
    /// target, with one window per second (equation 6 of the QEdgeProxy paper).
    fn windows(&self) -> f64 {
        let rows = self.window_rows();
        let seen: f64 = rows.iter().map(|row| f64::from(row.clients)).sum();
        let kept: f64 = rows.iter().map(|row| f64::from(row.satisfied)).sum();
        kept / seen
    }

    /// Counts the active and the satisfied clients in each sliding window.
    fn window_rows(&self) -> Vec<WindowRow> {
        let length = self.window();
        let mut rows: Vec<WindowRow> = (length..=self.seconds)
            .map(|end_s| WindowRow {
                end_s,
                ..WindowRow::default()
            })
            .collect();
        for client in 0..self.clients.len() {
            for (row, window) in rows.iter_mut().zip(self.row(client).windows(length)) {
                let count = sum(window);
                if count.0 > 0 {
                    row.clients += 1;
                    row.satisfied += u32::from(share(count) >= self.qos.at_least);
                }
            }
        }
        rows
    }

    /// Returns the request count of every instance, including unused ones.
    fn per_instance(&self) -> Vec<u64> {
        let mut counts = vec![0; self.instances.len()];
        for (_, instance, count) in self.routes() {
            counts[instance] += count;
        }
        counts
    }

    fn row(&self, client: usize) -> &[RequestCounts] {
        &self.cells[client * self.seconds..(client + 1) * self.seconds]
    }
}

fn sum<'a>(counts: impl IntoIterator<Item = &'a RequestCounts>) -> RequestCounts {
    counts
        .into_iter()
        .fold((0, 0), |(all, good), count: &RequestCounts| {
            (all + count.0, good + count.1)
        })
}

/// Returns Jain's index (Σx)² / (n Σx²), which is 1 if all counts are equal or zero.
fn jain(counts: &[u64]) -> f64 {
    let counts = counts.iter().map(|count| *count as f64);
    let sum: f64 = counts.clone().sum();
    let squares: f64 = counts.clone().map(|count| count * count).sum();
    if squares > 0.0 {
        sum * sum / (counts.len() as f64 * squares)
    } else {
        1.0
    }
}

fn share((all, good): RequestCounts) -> f64 {
    if all == 0 {
        1.0
    } else {
        f64::from(good) / f64::from(all)
    }
}

fn micros(span: Span) -> u32 {
    u32::try_from((span.as_nanos() + 500) / 1_000).unwrap_or(u32::MAX)
}

fn ascending_ms(mut micros: Vec<u32>) -> Vec<f64> {
    micros.sort_unstable();
    micros.into_iter().map(|us| f64::from(us) / 1e3).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks against reference values for two cases: four instances with different rates, and one
    /// instance at 40 requests/s with nine at 128.9.
    #[test]
    fn jain_index_matches_golden_values() {
        assert!((jain(&[10, 20, 30, 40]) - 0.833_33).abs() < 1e-5);
        let uneven: Vec<u64> = std::iter::once(400).chain([1_289; 9]).collect();
        assert!((jain(&uneven) - 0.952_94).abs() < 1e-4);
        assert!((jain(&[3; 7]) - 1.0).abs() < 1e-12);
    }

    #[test]
    fn tally_computes_shares_and_percentiles() {
        let qos = Qos {
            within: Span::from_millis(80),
            at_least: 0.9,
            window: Span::from_secs(2),
        };
        let mut stats = RequestStats::new(qos, Span::from_secs(1), Span::from_secs(5));
        let client = stats.client(0);
        let instance = stats.instance(0);
        // One request is sent in each of the seconds 0 to 4. The first falls in the warm-up, the
        // one in second 2 is too slow, and the one in second 4 is lost.
        for (second, ms, answered) in [
            (0, 500, true),
            (1, 10, true),
            (2, 90, true),
            (3, 80, true),
            (4, 0, false),
        ] {
            let sent = Moment::from_millis(second * 1_000);
            let processing = answered.then_some(Span::from_millis(5));
            let latency = Span::from_millis(ms);
            stats.end(&FinishedRequest {
                client,
                instance: Some(instance),
                sent,
                latency,
                answered,
                processing,
            });
        }
        let outcome = stats.totals(&["a".parse().expect("a name")]);
        for (name, value) in [
            ("clientsOk", 0.0),
            ("requestsOk", 0.5),
            // Of the four two-second windows with requests (0-1, 1-2, 2-3, 3-4), only the first is
            // good.
            ("windowsOk", 0.25),
            ("finalOk", 0.0),
            ("failures", 0.25),
            ("p50", 80.0),
            ("p90", 90.0),
        ] {
            assert!(
                (outcome.metrics[name] - value).abs() < 1e-9,
                "{name}: {}",
                outcome.metrics[name]
            );
        }
        assert_eq!(outcome.tables[0].rows, [["c1", "a", "4", "2", "0.500000"]]);
        assert_eq!(
            outcome.tables[2].rows,
            [["i1", "a", "4", "5.000", "5.000", "5.000"]]
        );
    }
}
