//! The `links` table of a trial: the traffic of each shared link over time.

use serde::{Deserialize, Serialize};

use crate::result_table::{FixedDecimals, TableRow};
use crate::time_scale::TimeScale;
use longhaul_core::units::Span;
use longhaul_testbed::link_counters::{LinkLoad, LinkUsage};

/// The length of an interval in plan time. It doubles in long trials.
pub(super) const STEP: Span = Span::from_millis(100);

/// The traffic of one direction of a link in one interval, in plan time.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct LinkTrafficRow {
    pub(crate) link: String,
    pub(crate) from: String,
    pub(crate) to: String,
    /// The start of the interval, from the start of the load.
    #[serde(with = "FixedDecimals::<3>")]
    pub(crate) at_s: f64,
    #[serde(with = "FixedDecimals::<3>")]
    pub(crate) length_s: f64,
    pub(crate) packets: u64,
    pub(crate) bytes: u64,
    /// The time in which the link transmitted; 0 if it has no rate.
    #[serde(with = "FixedDecimals::<6>")]
    pub(crate) busy_s: f64,
    #[serde(with = "FixedDecimals::<3>")]
    pub(crate) mean_wait_ms: f64,
    #[serde(with = "FixedDecimals::<3>")]
    pub(crate) longest_wait_ms: f64,
    pub(crate) queue_drops: u64,
    pub(crate) early_drops: u64,
    pub(crate) marks: u64,
    pub(crate) lost: u64,
    pub(crate) failure_drops: u64,
}

impl TableRow for LinkTrafficRow {
    const TABLE: &'static str = "links";
}

/// Returns the rows for histories that began `first_s` after the start of the load. Intervals
/// without traffic are left out, except for the last one of each direction.
pub(super) fn rows(links: &[LinkUsage], first_s: f64, scale: TimeScale) -> Vec<LinkTrafficRow> {
    let mut rows = Vec::new();
    for usage in links {
        let length_s = scale.in_plan(usage.step).as_secs_f64();
        for (index, load) in usage.history.iter().enumerate() {
            if *load == LinkLoad::default() && index + 1 < usage.history.len() {
                continue;
            }
            rows.push(LinkTrafficRow {
                link: usage.link.clone(),
                from: usage.from.clone(),
                to: usage.to.clone(),
                at_s: first_s + length_s * index as f64,
                length_s,
                packets: load.packets,
                bytes: load.bytes,
                busy_s: scale.in_plan(load.busy).as_secs_f64(),
                mean_wait_ms: scale
                    .in_plan(load.mean_wait().unwrap_or_default())
                    .as_millis_f64(),
                longest_wait_ms: scale.in_plan(load.longest_wait).as_millis_f64(),
                queue_drops: load.queue_drops,
                early_drops: load.early_drops,
                marks: load.marks,
                lost: load.lost,
                failure_drops: load.failure_drops,
            });
        }
    }
    rows
}
