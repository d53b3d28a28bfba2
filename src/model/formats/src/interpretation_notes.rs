//! User-facing notes on how a table was interpreted. All table readers share them, so that the
//! wording is the same for every format.

use longhaul_core::sanitize::excerpt;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_matrix::DelayMatrix;
use longhaul_sheet::{ColumnHeader, ColumnMeaning, Row, Sheet};

/// Maximum number of items listed in a message.
const MAX_LISTED: usize = 5;

/// Joins the first few of `count` items and appends how many were omitted.
pub(crate) fn first_few(items: impl Iterator<Item = String>, count: usize) -> String {
    let shown: Vec<String> = items.take(MAX_LISTED).collect();
    match count.saturating_sub(shown.len()) {
        0 => shown.join(", "),
        others => format!("{} and {others} more", shown.join(", ")),
    }
}

/// Formats a count with a noun whose plural ends in `s`: `1 edge`, `2 edges`.
pub(crate) fn counted(count: usize, noun: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{plural}")
}

/// Returns a note listing the missing paths that were filled with the value of their reverse path.
pub(crate) fn filled_paths(names: &[NodeName], paths: &[(NodeIndex, NodeIndex)]) -> Option<String> {
    let labels = paths.iter().map(|(from, to)| {
        let [from, to] = [from, to].map(|node| excerpt(names[*node].as_str()));
        format!("`{from}` → `{to}`")
    });
    (!paths.is_empty()).then(|| {
        let paths = first_few(labels, paths.len());
        format!("paths without a value use the value of the reverse path: {paths}")
    })
}

/// Returns a note listing the ignored columns, by header or, if they have none, by number.
pub fn unused_columns(
    sheet: &Sheet<'_>,
    header: Option<&Row>,
    indices: &[usize],
) -> Option<String> {
    let labels: Vec<String> = indices
        .iter()
        .map(|index| match header.map_or("", |row| row.get(*index)) {
            "" => format!("number {}", sheet.column(*index)),
            text => format!("`{}`", excerpt(text)),
        })
        .collect();
    (!labels.is_empty()).then(|| format!("ignored columns: {}", labels.join(", ")))
}

/// Returns a note that lists all columns except the `used` ones as ignored.
pub(crate) fn other_columns(
    sheet: &Sheet<'_>,
    header: Option<&Row>,
    used: &[usize],
) -> Option<String> {
    let others: Vec<usize> = (0..sheet.width())
        .filter(|index| !used.contains(index))
        .collect();
    unused_columns(sheet, header, &others)
}

/// Records in a comment and in a note that `matrix` lacks the rates of its file.
pub(crate) fn drop_rates(matrix: &mut DelayMatrix, what: &str) {
    matrix.metadata.comments.push(format!("dropped: {what}"));
    matrix.remark(format!(
        "{what} are dropped, since a delay matrix holds only delays; to keep them, pass the \
         original file directly to `apply` or `lab up`"
    ));
}

/// Notes that `matrix` lacks the variation of the measurements that it was made from.
pub(crate) fn drop_jitter(matrix: &mut DelayMatrix) {
    matrix.remark(
        "the measured jitter is dropped, since a delay matrix holds only delays; to emulate it, \
         set `jitter` in an impairment file"
            .to_owned(),
    );
}

/// Returns `true` if `name` denotes a link property such as delay or loss.
pub(crate) fn is_quantity(name: &str) -> bool {
    matches!(
        ColumnHeader::from_header(name, 0).field,
        Some(
            ColumnMeaning::Delay
                | ColumnMeaning::Rtt
                | ColumnMeaning::Jitter
                | ColumnMeaning::Loss
                | ColumnMeaning::Rate
        )
    )
}
