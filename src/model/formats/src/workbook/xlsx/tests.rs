//! Tests for reading workbooks as spreadsheets and libraries write them.

#![allow(clippy::unwrap_used)]

pub(crate) mod builder;

use proptest::prelude::*;

use super::*;
use crate::workbook::read;
use crate::{Grid, ReadOptions, RttSplit, read_bytes_from, read_from};
use builder::{sheet, workbook};
use longhaul_core::units::Probability;

const MATRIX: &str = ",a,b\na,0,12\nb,13,0\n";

fn single(lines: &str) -> Vec<u8> {
    workbook(&[("a", sheet(lines))], "")
}

fn csv(bytes: &[u8], sheet: Option<&str>) -> Result<String, Problem> {
    read(&bytes[..4], &bytes[4..], SheetChoice::Option(sheet)).map(Option::unwrap)
}

fn millis(bytes: &[u8]) -> Vec<f64> {
    let matrix = read_from("t.xlsx", bytes, ReadOptions::default());
    matrix.unwrap().millis()
}

#[track_caller]
fn assert_rejected(bytes: &[u8], message: &str) {
    let error = read_from("t.xlsx", bytes, ReadOptions::default()).unwrap_err();
    assert!(error.to_string().contains(message), "{error}");
}

#[test]
fn preserves_cell_types() {
    let name = r#"<c t="inlineStr"><is><t>007</t></is></c>"#;
    let lines = format!("RTT (ms),Paris FR,{name}\nParis FR,,1.125\n{name},1250,0");
    let rows = sheet(&lines).replace("Paris FR", "Paris, FR");
    let bytes = workbook(&[("empty", sheet("")), ("rtt", rows)], "");
    let table = "\"RTT (ms)\",\"Paris, FR\",007\n\"Paris, FR\",,1.1250\n007,1250,0\n";
    assert_eq!(csv(&bytes, None).unwrap(), table);
    assert_eq!(csv(&bytes, Some("rtt")).unwrap(), table);
    let halves = ReadOptions {
        split_rtt: Some(RttSplit::Halves),
        ..ReadOptions::default()
    };
    let whole = read_from("t.xlsx", &bytes[..], halves).unwrap();
    assert_eq!(whole.names()[1].as_str(), "007");
    assert_eq!(whole.millis(), [0.0, 0.5625, 625.0, 0.0]);
    assert_rejected(&bytes, "--split-rtt halves");
}

#[test]
fn number_format_sets_unit() {
    fn styled(corner: &str, style: u8, value: &str) -> Vec<u8> {
        let cell = format!(r#"<c s="{style}"><v>{value}</v></c>"#);
        single(&format!("{corner},a,b\na,0,{cell}\nb,{cell},0"))
    }
    let losses = read_bytes_from("t", &styled("Loss (%)", 1, "0.05")[..]).unwrap();
    let losses = Grid::<Probability>::parse("t", &losses, None).unwrap();
    assert_eq!(losses.get(0, 1), "5%".parse().ok());
    assert_eq!(millis(&styled("delay", 2, "250")), [0.0, 0.25, 0.25, 0.0]);
    assert_rejected(&styled("delay", 3, "2500"), "cell C2 has the number format");
}

#[test]
fn formulas_need_a_computed_value() {
    const ON_LOAD: &str = r#"<calcPr calcId="124519" fullCalcOnLoad="1"/>"#;
    const MANUAL: &str = r#"<calcPr calcId="124519" calcMode="manual" calcOnSave="0"/>"#;
    const EXCEL: &str = r#"<calcPr calcId="191029"/>"#;
    for (cell, properties, expected) in [
        ("<c><f>C2</f><v>0</v></c>", ON_LOAD, None),
        ("<c><f>C2</f><v>0</v></c>", MANUAL, None),
        ("<c><f>C2</f><v/></c>", ON_LOAD, None),
        ("<c><f>C2</f></c>", "", None),
        (r#"<c><f t="shared" si="0"/></c>"#, EXCEL, None),
        ("<c><f>C2</f><v>12</v></c>", ON_LOAD, Some(12.0)),
        ("<c><f>C2-12</f><v>0</v></c>", EXCEL, Some(0.0)),
        ("<c><f>C2-12</f><v>0</v></c>", "<calcPr/>", Some(0.0)),
        ("0", ON_LOAD, Some(0.0)),
    ] {
        let bytes = workbook(&[("a", sheet(&MATRIX.replace("13", cell)))], properties);
        match expected {
            Some(back) => assert_eq!(millis(&bytes), [0.0, 12.0, back, 0.0], "{cell}"),
            None => assert_rejected(&bytes, "cell B3 has a formula without a computed value"),
        }
    }
    let blank = r#"<c t="str"><f>""</f><v></v></c>"#;
    assert_eq!(
        millis(&single(&MATRIX.replace('0', blank)))[1..3],
        [12.0, 13.0]
    );
    let failed = r#"<c t="e"><f>1/0</f><v>#DIV/0!</v></c>"#;
    assert_rejected(&single(&MATRIX.replace("13", failed)), "`#DIV/0!` is not a");
}

#[test]
fn prefers_visible_non_empty_sheets() {
    let styled = format!("{}\n", [r#"<c s="1"/>"#; 26].join(",")).repeat(1000);
    let sheets = [
        ("chart", String::new()),
        ("styled", sheet(&styled)),
        ("hidden", sheet("0,1\n2,0")),
        ("data", sheet(&format!("{MATRIX}{styled}"))),
    ];
    let bytes = workbook(&sheets, "");
    assert_eq!(csv(&bytes, None).unwrap(), MATRIX);
    assert_eq!(csv(&bytes, Some("hidden")).unwrap(), "0,1\n2,0\n");
    assert_eq!(millis(&workbook(&sheets[..3], "")), [0.0, 1.0, 2.0, 0.0]);
    let chart = csv(&bytes, Some("chart")).unwrap_err().to_string();
    assert!(chart.starts_with("sheet `chart` is empty"), "{chart}");
}

#[test]
fn separators_in_cells_are_quoted() {
    for name in ["a;b", "a|b|c", "|a|", "New York", "#a;b"] {
        let bytes = single(&format!(",{name},x{name}\n{name},0,12\nx{name},13,0"));
        let matrix = read_from("t.xlsx", &bytes[..], ReadOptions::default()).unwrap();
        assert_eq!(matrix.names()[0].as_str(), name);
        assert_eq!(matrix.millis(), [0.0, 12.0, 13.0, 0.0]);
    }
    assert_rejected(&single(";a;b\na;0;12\nb;13;0"), "Text to Columns");
    let commented = single(&format!("# unit: s\n{MATRIX}"));
    assert_eq!(millis(&commented), [0.0, 12_000.0, 13_000.0, 0.0]);
}

#[test]
fn merged_cell_value_fills_its_range() {
    let lines = "Delays in us\nfrom,to,delay,back\na,b,1000,\n,c,2000,3000\nb,c,4000,5000";
    let merged = ["A1:D1", "A3:A4", "C3:D3"].map(|range| format!(r#"<mergeCell ref="{range}"/>"#));
    let xml = format!(
        "{}<mergeCells>{}</mergeCells>",
        sheet(lines),
        merged.concat()
    );
    let matrix = read_from(
        "t",
        &workbook(&[("a", xml)], "")[..],
        ReadOptions::default(),
    )
    .unwrap();
    assert_eq!(
        matrix.millis(),
        [0.0, 1.0, 2.0, 1.0, 0.0, 4.0, 3.0, 5.0, 0.0]
    );
    assert_eq!(matrix.remarks(), [""; 0]);
}

#[test]
fn dates_allowed_only_in_time_columns() {
    let date = r#"<c s="4"><v>45413.5</v></c>"#;
    let list = single(&format!("Date:,{date}\ntime,from,to,delay\n{date},a,b,12"));
    assert!(
        csv(&list, None)
            .unwrap()
            .ends_with("\n2024-05-01T12:00:00.000,a,b,12\n")
    );
    assert_eq!(millis(&list), [0.0, 12.0, 12.0, 0.0]);
    assert_rejected(&single(&MATRIX.replace("13", date)), "cell B3 is a date");
    assert_rejected(&single(&MATRIX.replace('a', date)), "cell B1 is a date");
}

#[test]
fn ignores_declared_dimension() {
    for range in ["A1", "A1:XFD1048576"] {
        let xml = format!(r#"<dimension ref="{range}"/>{}"#, sheet(MATRIX));
        assert_eq!(csv(&workbook(&[("a", xml)], ""), None).unwrap(), MATRIX);
    }
    // The size must be checked before any cell is read, or the first cell's number format would
    // cause a different error.
    let far = sheet(r#"<c s="3"><v>1</v></c>,<c r="XFD9999"><v>1</v></c>"#);
    let bytes = workbook(&[("a", format!(r#"<dimension ref="A1"/>{far}"#))], "");
    assert_rejected(&bytes, "the sheet spans 9999 rows and 16384 columns");
}

#[test]
fn understated_zip_entry_size_cannot_bypass_limit() {
    let mut bytes = workbook(&[("a", sheet(MATRIX) + &" ".repeat(100_000))], "");
    assert!(WorkbookPackage::open(&bytes, 110_000).is_ok());
    assert!(matches!(
        WorkbookPackage::open(&bytes, 50_000),
        Err(WorkbookProblem::TooLarge)
    ));
    // The unpacked size of the sheet in the central directory.
    let entry = bytes
        .windows(4)
        .position(|bytes| bytes == b"PK\x01\x02")
        .unwrap();
    bytes[entry + 24..entry + 28].copy_from_slice(&100u32.to_le_bytes());
    let outcome = WorkbookPackage::open(&bytes, 50_000).and_then(|mut package| {
        let sheet = package.sheets()[0].clone();
        package.survey(&sheet)
    });
    assert!(
        matches!(outcome, Err(WorkbookProblem::Broken(_))),
        "{outcome:?}"
    );
}

#[test]
fn rejects_ambiguous_and_broken_workbooks() {
    let several = workbook(&[("light", sheet("1")), ("heavy", sheet("1"))], "");
    assert_eq!(
        csv(&several, None).unwrap_err().to_string(),
        "the workbook has several sheets; choose one with `--sheet NAME`: `light`, `heavy`"
    );
    assert_eq!(
        csv(&several, Some("mid")).unwrap_err().to_string(),
        "the workbook has no sheet `mid`; available sheets: `light`, `heavy`"
    );
    assert_rejected(
        &several,
        "no sheet can be selected for this input; hide the others",
    );
    assert_rejected(&single(""), "the workbook has no sheet with data");
    assert_rejected(b"\xd0\xcf\x11\xe0\xa1", "is in Excel 97-2003 format");
    assert_rejected(&several[..90], "is not a readable Excel workbook");
    assert_rejected(
        &single(r#"1,<c r="A1"><v>2</v></c>"#),
        "cell A1 is repeated or out of range",
    );
}

proptest! {
    #[test]
    fn numbers_round_trip(values in prop::collection::vec(0u32..60_000_000, 9)) {
        let mut delays: Vec<f64> = values.iter().map(|value| f64::from(*value) / 1e3).collect();
        delays.iter_mut().step_by(4).for_each(|own| *own = 0.0);
        let rows: Vec<String> = delays.chunks(3).map(|row| format!("{},{},{}", row[0], row[1], row[2])).collect();
        prop_assert_eq!(millis(&single(&rows.join("\n"))), delays);
    }
}
