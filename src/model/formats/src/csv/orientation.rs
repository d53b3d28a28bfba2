//! [`Orientation`]: whether the rows of a table are senders or receivers.

use crate::error::Problem;
use crate::read_options::RowEnds;
use longhaul_core::sanitize::excerpt;
use longhaul_matrix::DelayMatrix;
use longhaul_matrix::statistics::asymmetry;
use longhaul_sheet::{ColumnMeaning, rows_by_corner};

/// What a file declares about whether its rows are senders or receivers.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Orientation {
    /// The orientation declared by a line such as `# rows: receivers`.
    stated: Option<RowEnds>,
    /// The orientation implied by the top-left cell (`None` if ambiguous), and that cell's text.
    corner: Option<(Option<RowEnds>, String)>,
}

fn ends(meaning: ColumnMeaning) -> RowEnds {
    if meaning == ColumnMeaning::To {
        RowEnds::Receivers
    } else {
        RowEnds::Senders
    }
}

impl Orientation {
    pub(crate) fn state(&mut self, rows: ColumnMeaning) {
        self.stated = Some(ends(rows));
    }

    /// Records the orientation implied by the table's top-left cell.
    pub(crate) fn apply_corner(&mut self, corner: &str) {
        if let Some((rows, is_sure)) = rows_by_corner(corner) {
            self.corner = Some((is_sure.then(|| ends(rows)), excerpt(corner)));
        }
    }

    /// Decides whether rows are senders or receivers; `given` is the `--rows` option. Fails if the
    /// top-left cell is ambiguous.
    pub(crate) fn rows(&self, given: Option<RowEnds>) -> Result<RowEnds, Problem> {
        match (given.or(self.stated), &self.corner) {
            (Some(rows), _) => Ok(rows),
            (None, Some((Some(rows), _))) => Ok(*rows),
            (None, Some((None, corner))) => Err(Problem::WhoSends(corner.clone())),
            (None, None) => Ok(RowEnds::Senders),
        }
    }

    /// Transposes `n` × `n` cells if needed so that rows are senders. An ambiguous orientation is
    /// accepted if `agree` holds for each cell and its transposed counterpart.
    pub(crate) fn transpose_to_senders<T: Copy>(
        &self,
        cells: Vec<T>,
        n: usize,
        given: Option<RowEnds>,
        agree: impl Fn(T, T) -> bool,
    ) -> Result<Vec<T>, Problem> {
        let transposed: Vec<T> = (0..n * n)
            .map(|index| cells[index % n * n + index / n])
            .collect();
        let mut pairs = cells.iter().zip(&transposed);
        match self.rows(given) {
            Ok(RowEnds::Receivers) => Ok(transposed),
            Err(problem) if pairs.any(|(there, back)| !agree(*there, *back)) => Err(problem),
            _ => Ok(cells),
        }
    }

    /// Transposes `matrix` if needed so that rows are senders.
    pub(crate) fn apply(
        &self,
        matrix: DelayMatrix,
        given: Option<RowEnds>,
    ) -> Result<DelayMatrix, Problem> {
        match self.rows(given) {
            Ok(RowEnds::Senders) => Ok(matrix),
            _ if asymmetry(&matrix).is_none() => Ok(matrix),
            Ok(RowEnds::Receivers) => {
                let mut matrix = matrix.transposed();
                if let (None, None, Some((_, corner))) = (given, self.stated, &self.corner) {
                    matrix.remark(format!(
                        "reading columns as senders because the top-left cell is `{corner}`; add \
                         `--rows senders` if the rows are the senders"
                    ));
                }
                Ok(matrix)
            }
            Err(problem) => Err(problem),
        }
    }
}
