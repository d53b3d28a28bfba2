//! The `--sheet` option, which selects the worksheet to read from Excel input files.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::ensure;
use clap::Args;

use longhaul_formats::{ReadError, SheetChoice, TableFile, read_matrix_file, read_table_file};

// The option applies to every workbook among the inputs, including those named by an impairment
// file, so whether it was used is only known after all are read.
#[derive(Debug, Clone, Default, Args)]
pub(in crate::cli) struct SheetArg {
    /// Sheet to read from an Excel workbook (.xlsx)
    #[arg(long, value_name = "NAME")]
    sheet: Option<String>,
    #[arg(skip)]
    has_read_workbook: Arc<AtomicBool>,
}

impl SheetArg {
    /// Reads a file of delays, or standard input for `-`.
    pub(in crate::cli) fn read_matrix(&self, path: &Path) -> Result<Vec<u8>, ReadError> {
        read_matrix_file(path, self.choice()).map(|file| self.take(file))
    }

    /// Reads a table that is not a delay matrix.
    pub(in crate::cli) fn read_table(&self, path: &Path) -> Result<Vec<u8>, ReadError> {
        read_table_file(path, self.choice()).map(|file| self.take(file))
    }

    /// Reads a table that accompanies a matrix. `--sheet` applies to this table only if the matrix
    /// itself was not a workbook.
    pub(in crate::cli) fn read_companion(&self, path: &Path) -> Result<Vec<u8>, ReadError> {
        if self.has_read_workbook.load(Ordering::Relaxed) {
            return Ok(read_table_file(path, SheetChoice::Only)?.text.into_bytes());
        }
        self.read_table(path)
    }

    /// Fails if `--sheet` was given but no workbook was read.
    pub(in crate::cli) fn check_used(&self) -> anyhow::Result<()> {
        ensure!(
            self.sheet.is_none() || self.has_read_workbook.load(Ordering::Relaxed),
            "--sheet: the input is not an Excel workbook; remove the option"
        );
        Ok(())
    }

    /// Formats `--sheet` and its value as a flag, preceded by a space.
    pub(super) fn as_flag(&self) -> String {
        self.sheet.as_ref().map_or_else(String::new, |name| {
            format!(" --sheet '{}'", name.replace('\'', r"'\''"))
        })
    }

    fn choice(&self) -> SheetChoice<'_> {
        SheetChoice::Option(self.sheet.as_deref())
    }

    fn take(&self, file: TableFile) -> Vec<u8> {
        self.has_read_workbook
            .fetch_or(file.is_workbook, Ordering::Relaxed);
        file.text.into_bytes()
    }
}
