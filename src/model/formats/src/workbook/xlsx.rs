//! Selects and reads a sheet of an `.xlsx` file.

mod cell_position;
mod cells;
mod number_format;
mod package;
mod sheet_scanner;

use std::io::Cursor;

use calamine::{Reader, Xlsx, XlsxError};

use super::{MAX_CELLS, MAX_UNPACKED, SheetChoice, WorkbookProblem, decimal};
use crate::error::Problem;
use cells::SheetCells;
use longhaul_core::sanitize::excerpt;
use package::{SheetEntry, WorkbookPackage};

impl From<XlsxError> for WorkbookProblem {
    fn from(error: XlsxError) -> Self {
        malformed(error)
    }
}

fn malformed(cause: impl std::fmt::Display) -> WorkbookProblem {
    WorkbookProblem::Broken(excerpt(&cause.to_string()))
}

pub(super) fn table(bytes: &[u8], choice: SheetChoice<'_>) -> Result<String, Problem> {
    let mut package = WorkbookPackage::open(bytes, MAX_UNPACKED)?;
    let sheet = choose(&mut package, choice)?;
    let scan = package.survey(&sheet)?;
    if let Some(cell) = scan.uncomputed {
        return Err(WorkbookProblem::Uncomputed(cell.to_string()).into());
    }
    if scan.rows == 0 {
        return Err(WorkbookProblem::EmptySheet(excerpt(&sheet.name)).into());
    }
    let mut workbook = Xlsx::new(Cursor::new(bytes)).map_err(malformed)?;
    let cells = SheetCells::read(&mut workbook, &sheet.name, &scan)?;
    if cells.is_unsplit() {
        return Err(WorkbookProblem::Unsplit.into());
    }
    Ok(cells.to_csv()?)
}

/// Selects the sheet to read. A hidden sheet is used only if named, or if no visible sheet has
/// cells.
fn choose(
    package: &mut WorkbookPackage<'_>,
    choice: SheetChoice<'_>,
) -> Result<SheetEntry, Problem> {
    let sheets = package.sheets().to_vec();
    if let SheetChoice::Option(Some(name)) = choice {
        let found = sheets.iter().find(|sheet| sheet.name == name);
        return found.cloned().ok_or_else(|| {
            let name = excerpt(name);
            let sheets = list_names(&sheets);
            WorkbookProblem::Unknown { name, sheets }.into()
        });
    }
    let mut filled = Vec::new();
    for sheet in sheets {
        if package.has_cells(&sheet)? {
            filled.push(sheet);
        }
    }
    if filled.iter().any(|sheet| !sheet.is_hidden) {
        filled.retain(|sheet| !sheet.is_hidden);
    }
    match (&filled[..], choice) {
        ([], _) => Err(WorkbookProblem::Empty.into()),
        ([sheet], _) => Ok(sheet.clone()),
        (several, SheetChoice::Only) => Err(WorkbookProblem::NoChoice(list_names(several)).into()),
        (several, _) => Err(WorkbookProblem::Several(list_names(several)).into()),
    }
}

fn list_names(sheets: &[SheetEntry]) -> String {
    let names: Vec<String> = sheets
        .iter()
        .map(|sheet| format!("`{}`", excerpt(&sheet.name)))
        .collect();
    names.join(", ")
}

#[cfg(test)]
pub(crate) mod tests;
