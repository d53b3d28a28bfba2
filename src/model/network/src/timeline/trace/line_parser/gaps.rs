//! Counts the missing samples of a trace, for the notes of a replay.

use super::TraceReader;
use crate::timeline::trace::TraceLine;
use crate::timeline::trace::header::FIELDS;
use crate::timeline::trace::path_values::is_gap;
use longhaul_core::sanitize::excerpt;
use longhaul_sheet::{ColumnMeaning, Row};

impl TraceReader<'_> {
    /// Returns a note for each column with missing samples.
    pub(in crate::timeline::trace) fn gap_notes(&self, header: &Row) -> Vec<String> {
        let mut notes = Vec::new();
        for (index, (first, count)) in &self.gaps {
            let is_sampled = self
                .indices(FIELDS.len())
                .chain(self.links.rate_indices())
                .any(|known| known == *index);
            let effect = if is_sampled {
                "the previous value is kept"
            } else {
                "the base network's value applies"
            };
            notes.push(format!(
                "column `{}` has missing samples on {count} of its lines, starting at line \
                 {first}; {effect}",
                excerpt(header.get(*index))
            ));
        }
        notes
    }

    /// Records the missing samples of a line.
    pub(super) fn record_gaps(&mut self, row: &Row, line: &TraceLine) {
        let mut samples: Vec<usize> = self.links.queue_index().into_iter().collect();
        let rates: Vec<usize> = match line {
            TraceLine::Node(_) => self.links.rate_indices().collect(),
            TraceLine::Path(_) | TraceLine::Link(_) => {
                samples.extend(
                    [ColumnMeaning::Jitter, ColumnMeaning::Loss]
                        .into_iter()
                        .filter_map(|meaning| self.index(meaning)),
                );
                samples.extend(self.further.indices());
                self.index(ColumnMeaning::Rate).into_iter().collect()
            }
        };
        samples.extend(rates);
        samples.retain(|index| is_gap(row.get(*index)));
        samples.extend(self.index(ColumnMeaning::Delay).filter(|index| match line {
            TraceLine::Path(path) => path.values.delay.is_none(),
            TraceLine::Link(entry) if entry.values.is_empty() && entry.target.puts_back() => true,
            _ => is_gap(row.get(*index)),
        }));
        for index in samples {
            self.record_gap(index, row.line);
        }
    }

    pub(super) fn record_gap(&mut self, column: usize, line: u64) {
        self.pending_gaps.push((column, line));
    }

    /// Counts the missing samples of the latest line, if it is selected.
    pub(in crate::timeline::trace) fn finish_line(&mut self, is_selected: bool) {
        if is_selected {
            for &(column, line) in &self.pending_gaps {
                self.gaps.entry(column).or_insert((line, 0)).1 += 1;
            }
        }
        self.pending_gaps.clear();
    }
}
