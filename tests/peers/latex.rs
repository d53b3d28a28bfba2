//! Typesets report tables with `pdflatex` in a two-column paper.

use std::fs;
use std::process::Command;

use longhaul_harness::programs;
use longhaul_report::latex;
use longhaul_report::page::{Cell, CellStyle, PageTable};

/// Returns a table with a column of text and `numbers` numeric columns.
fn table(text: &str, numbers: usize) -> PageTable {
    let mut row = vec![Cell::new("[A1]", CellStyle::Short), Cell::plain(text)];
    row.resize(
        2 + numbers,
        Cell::new("2.10 [0.66–∞] times", CellStyle::Best),
    );
    let mut head = vec!["*id".to_owned(), text.chars().take(30).collect()];
    head.resize(row.len(), "QEdgeProxy".to_owned());
    PageTable {
        caption: "one\rtwo \\undefined".to_owned(),
        head,
        rows: vec![row; 2],
    }
}

#[test]
fn tables_compile_and_fit_a_column() {
    let Some(pdflatex) = programs::find_or_skip("pdflatex") else {
        return;
    };
    let folder = tempfile::tempdir().unwrap();
    let texts = [
        "short".to_owned(),
        "a long claim with ≈ 5 % of \\input{x} & $(y) in São Paulo, 東京 and Zürich; ".repeat(3),
        "a-very-long-name_without/any.space".repeat(3),
        ('\0'..'\u{250}')
            .flat_map(|character| [character, ' '])
            .collect(),
    ];
    // Without graphicx, a table of many columns cannot be scaled down.
    for (packages, columns) in [
        ("booktabs", &[0, 1, 3][..]),
        ("booktabs,graphicx", &[0, 3, 7, 14]),
    ] {
        let mut format = format!(
            "\\documentclass[twocolumn]{{article}}\\usepackage{{{packages}}}\\begin{{document}}\n"
        );
        for (text, numbers) in texts
            .iter()
            .flat_map(|text| columns.iter().map(move |numbers| (text, *numbers)))
        {
            format.extend([latex(&table(text, numbers)), "\n\\clearpage\n".to_owned()]);
        }
        fs::write(
            folder.path().join("paper.tex"),
            format + "\\end{document}\n",
        )
        .unwrap();
        let output = Command::new(&pdflatex)
            .args(["-halt-on-error", "-no-shell-escape", "paper.tex"])
            .current_dir(folder.path())
            .output()
            .unwrap();
        let log = String::from_utf8_lossy(&output.stdout);
        assert!(
            output.status.success() && !log.contains("Overfull \\hbox"),
            "{packages}: {log}"
        );
    }
}
