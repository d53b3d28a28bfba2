//! Notes on standard error about how an input file was interpreted.

use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::sanitize::OneLine;
use longhaul_matrix::DelayMatrix;

/// Prints the assumptions made while reading a matrix to standard error, and returns `read`.
/// `matrix` extracts the matrix from `read`.
pub(super) fn noted<T>(read: T, matrix: impl Fn(&T) -> &DelayMatrix) -> T {
    for remark in matrix(&read).remarks() {
        print_note(remark);
    }
    read
}

/// Prints a note to standard error about how an input file was interpreted.
pub(in crate::cli) fn print_note(note: &str) {
    output::eprint([Message::note(OneLine(note))]);
}

/// Prints a warning to standard error.
pub(in crate::cli) fn print_warning(warning: &str) {
    output::eprint([Message::warning(OneLine(warning))]);
}
