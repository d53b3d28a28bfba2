//! Compares a placement with all other known placements for the same problem. They come from other
//! strategies and other sweep points, such as those with a longer time limit.

use std::collections::BTreeMap;

use longhaul_experiment::kind_traits::TrialRecord;

/// Adds the metrics `ratio` and `missed` to all trials with a feasible placement.
pub(crate) fn compare(records: &mut [TrialRecord]) {
    let mut known: BTreeMap<u64, f64> = BTreeMap::new();
    for (problem, cost) in records.iter().filter_map(feasible) {
        let best = known.entry(problem).or_insert(cost);
        *best = best.min(cost);
    }
    for record in records {
        let Some((problem, cost)) = feasible(record) else {
            continue;
        };
        let best = known[&problem];
        let start_cost = record.metric("startCost");
        let missed = start_cost.and_then(|start_cost| missed(cost, best, start_cost));
        record.metrics.insert("ratio".to_owned(), ratio(cost, best));
        record.metrics.insert("missed".to_owned(), missed);
    }
}

/// Returns a trial's problem fingerprint and cost, if its placement is feasible.
fn feasible(record: &TrialRecord) -> Option<(u64, f64)> {
    let problem = record.metric("problem")?.to_bits();
    let cost = record.metric("cost")?;
    (record.metric("feasible")? > 0.5).then_some((problem, cost))
}

/// Returns `cost / best`, or `None` if only `best` is zero.
fn ratio(cost: f64, best: f64) -> Option<f64> {
    if cost <= best {
        Some(1.0)
    } else {
        (best > 0.0).then(|| cost / best)
    }
}

/// Returns the fraction of the possible cost reduction, from `start_cost` to `best`, that was not
/// achieved. Returns `None` if no reduction was possible.
fn missed(cost: f64, best: f64, start_cost: f64) -> Option<f64> {
    (start_cost > best).then(|| (cost - best) / (start_cost - best))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(problem: f64, cost: f64, feasible: f64) -> TrialRecord {
        let metrics = [
            ("problem", problem),
            ("cost", cost),
            ("feasible", feasible),
            ("startCost", 50.0),
        ];
        TrialRecord {
            id: String::new(),
            version: None,
            point: 0,
            topology: 0,
            repetition: 0,
            strategy: 0,
            metrics: metrics
                .map(|(name, value)| (name.to_owned(), Some(value)))
                .into(),
            caveats: Vec::new(),
            tables: Vec::new(),
            ..TrialRecord::default()
        }
    }

    #[test]
    fn ratio_is_relative_to_best_feasible_cost() {
        let mut records = [
            record(1.0, 30.0, 1.0),
            record(1.0, 10.0, 1.0),
            record(1.0, 5.0, 0.0),
            record(2.0, 0.0, 1.0),
            record(2.0, 8.0, 1.0),
        ];
        compare(&mut records);
        let ratios = records.each_ref().map(|record| record.metric("ratio"));
        assert_eq!(ratios, [Some(3.0), Some(1.0), None, Some(1.0), None]);
        let missing = records.each_ref().map(|record| record.metric("missed"));
        assert_eq!(missing, [Some(0.5), Some(0.0), None, Some(0.0), Some(0.16)]);
        assert!(missed(5.0, 5.0, 5.0).is_none(), "nothing could be saved");
    }
}
