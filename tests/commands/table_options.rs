//! Tests that options for reading tables either take effect or are rejected, and that every kind of
//! table can be read from a spreadsheet.

use crate::refusals::run;
use crate::workbooks::{sheet, workbook};

const MATRIX: &str = "# kind: one-way\n,a,b\na,0,40\nb,30,0\n";
const PLACE: &str = "place -N nodes.yaml -s services.yaml";

/// Runs a command in a directory with a sample of every input format, and returns its exit code and
/// output.
fn longhaul(command: &str) -> (Option<i32>, String) {
    let traffic = "caller,service,requestBytes,responseBytes,owner\nweb,db,1000,3000,Ann";
    let sheets = [
        ("other", "# kind: one-way\n,a,b\na,0,1\nb,1,0"),
        ("matrix", MATRIX),
        ("list", "from,to,delay\na,b,40\nb,a,NaN"),
        ("cities", "name,lat,lon,height\na,0,10,3\nb,0,100,4"),
        ("trace", "time,from,to,delay\n0,a,b,40\n7,a,b,50"),
        ("traffic", traffic),
    ];
    let texts = [
        ("net.csv", MATRIX),
        ("net.yaml", "apiVersion: longhaul/v1\nmatrix: book.xlsx\n"),
        ("members.csv", "name,region,rack\nx,a,1\ny,b,2\n"),
        (
            "nodes.yaml",
            "apiVersion: longhaul/v1\nnodes: {a: {capacity: {cpu: 1}}, b: {capacity: {cpu: 1}}}\n",
        ),
        (
            "services.yaml",
            "apiVersion: longhaul/v1\nrequests: {cpu: 1}\nservices: {web: {nodes: [a]}, db: {}}\n",
        ),
    ];
    let mut files = Vec::from(texts.map(|(name, text)| (name, text.as_bytes().to_vec())));
    files.push((
        "book.xlsx",
        workbook(&sheets.map(|(name, lines)| (name, sheet(lines))), ""),
    ));
    files.push(("traffic.xlsx", workbook(&[("a", sheet(traffic))], "")));
    let ((code, stderr), stdout) = run(command, &files);
    (code, stderr + &stdout)
}

#[test]
#[rustfmt::skip]
fn sheet_option_selects_worksheet() {
    // 0.5 × 1 KB × 40 ms + 0.5 × 3 KB × 30 ms
    let cost = "65 KB·ms";
    for (command, expected) in [
        ("matrix convert book.xlsx --sheet matrix", "a,0,40"),
        ("matrix check net.yaml --sheet matrix", "30–40 ms"),
        ("matrix convert --from table book.xlsx --sheet matrix", "a,0,40"),
        ("matrix convert --from pairs book.xlsx --sheet list", "b,40,0"),
        ("matrix generate pairs book.xlsx --sheet list", "b,40,0"),
        ("matrix generate table book.xlsx --sheet matrix --members members.csv", "x,0,40"),
        ("matrix generate cities book.xlsx --sheet cities", "a,0,101.205"),
        ("matrix diff net.csv book.xlsx --sheet matrix", ""),
        ("replay book.xlsx --sheet trace --dry-run", "7s"),
        (format!("{PLACE} -m net.csv -t book.xlsx --sheet traffic").as_str(), cost),
        (format!("{PLACE} -m book.xlsx -t traffic.xlsx --sheet matrix").as_str(), cost),
    ] {
        let (code, output) = longhaul(command);
        assert_eq!(code, Some(0), "{command}: {output}");
        assert!(output.contains(expected), "{command}: {output}");
    }
}

#[test]
#[rustfmt::skip]
fn options_without_effect_are_refused() {
    let no_workbook = "--sheet: the input is not an Excel workbook";
    for (command, expected) in [
        ("matrix check net.csv --sheet a", no_workbook),
        ("matrix check --example --sheet a", no_workbook),
        ("matrix convert --from table net.csv --sheet a", no_workbook),
        ("matrix generate table net.csv --sheet a", no_workbook),
        ("matrix diff net.csv net.csv --sheet a", no_workbook),
        ("replay net.csv net.csv --every 1s --dry-run --sheet a", no_workbook),
        ("place -N book.xlsx -s services.yaml -m net.csv -t traffic.xlsx", "the file is a workbook"),
    ] {
        let (code, output) = longhaul(command);
        assert_eq!(code, Some(2), "{command}: {output}");
        assert!(output.contains(expected), "{command}: {output}");
    }
}

#[test]
#[rustfmt::skip]
fn ignored_input_and_filled_paths_print_notes() {
    let filled = "note: paths without a value use the value of the reverse path: `b` → `a`\n";
    for (command, expected) in [
        ("place --example --policy random --split-rtt halves", "note: these options have no effect with --example: --split-rtt halves\n"),
        ("matrix convert net.csv --addresses members.csv", "note: --addresses has no effect"),
        ("matrix generate random --device eth1", "note: --device has no effect"),
        ("matrix check book.xlsx --sheet list", filled),
        ("matrix convert --from pairs book.xlsx --sheet list", filled),
        ("matrix generate pairs book.xlsx --sheet list", filled),
        ("matrix generate cities book.xlsx --sheet cities", "note: ignored columns: `height`\n"),
        ("matrix generate table net.csv --members members.csv", "note: members.csv: ignored columns: `rack`\n"),
        (format!("{PLACE} -m net.csv -t traffic.xlsx").as_str(), "note: traffic.xlsx: ignored columns: `owner`\n"),
    ] {
        let (_, output) = longhaul(command);
        assert!(output.starts_with(expected), "{command}: {output}");
    }
}
