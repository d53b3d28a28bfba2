//! Finds the failures of a leader that fall within the optimisation.

use super::manager_group::{LogEntry, LogEvent};
use longhaul_consensus::Migration;
use longhaul_consensus::manager::ManagerEvent;
use longhaul_core::units::Moment;

/// Counts the leaders that were killed or cut off after the first migration and before the last.
pub(super) fn interruptions(log: &[LogEntry], migrations: &[(Moment, Migration)]) -> usize {
    let Some(((first, _), (last, _))) = migrations.first().zip(migrations.last()) else {
        return 0;
    };
    let mut leader = None;
    let mut count = 0;
    for entry in log {
        match entry.what {
            _ if entry.leads() => leader = Some(entry.by),
            LogEvent::Failed | LogEvent::Cut if leader == Some(entry.by) => {
                leader = None;
                count += usize::from(*first < entry.at && entry.at < *last);
            }
            LogEvent::Reported(ManagerEvent::Leader { .. }) if leader == Some(entry.by) => {
                leader = None;
            }
            _ => {}
        }
    }
    count
}
