//! Reads PDF plots with Poppler.

use std::process::Command;

use longhaul_harness::programs;

#[test]
fn pdf_plot_has_extractable_text() {
    let Some(pdftotext) = programs::find_or_skip("pdftotext") else {
        return;
    };
    let folder = tempfile::tempdir().unwrap();
    let pdf = folder.path().join("trade.pdf");
    let plot = Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .args(["matrix", "plot", "matrices/trade.csv", "--title", "Delays"])
        .arg("--output")
        .arg(&pdf)
        .output()
        .unwrap();
    assert!(plot.status.success(), "{plot:?}");
    let read = Command::new(pdftotext).arg(&pdf).arg("-").output().unwrap();
    let text = String::from_utf8(read.stdout).unwrap();
    assert!(
        text.starts_with("Delays\n") && text.contains("n9"),
        "{text}"
    );
}
