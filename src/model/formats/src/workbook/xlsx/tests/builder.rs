//! Builds workbooks for this crate's tests and the command tests.

use std::io::Write;

use zip::ZipWriter;
use zip::write::SimpleFileOptions;

/// Styles 0 to 4: general, Excel's built-in percentage, microseconds, thousands as milliseconds,
/// and date with time.
const STYLES: &str = r#"<styleSheet><numFmts><numFmt numFmtId="164" formatCode="0 &quot;µs&quot;"/>
<numFmt numFmtId="165" formatCode="0,&quot;ms&quot;"/></numFmts>
<cellXfs><xf numFmtId="0"/><xf numFmtId="10"/><xf numFmtId="164"/><xf numFmtId="165"/>
<xf numFmtId="22"/></cellXfs></styleSheet>"#;

const MAIN: &str = "http://schemas.openxmlformats.org/spreadsheetml/2006/main";
const OFFICE: &str = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
const PACKAGE: &str = "http://schemas.openxmlformats.org/package/2006/relationships";

/// Builds a workbook from sheet names and XML, with `properties` after the sheet list. A sheet
/// named `hidden` is hidden, and one named `chart` is a chart sheet. Each ZIP entry's size is
/// written after its data, as LibreOffice and Google Sheets do.
pub(crate) fn workbook(sheets: &[(&str, String)], properties: &str) -> Vec<u8> {
    let mut parts = Vec::new();
    let mut list = Vec::new();
    let mut links = Vec::new();
    for ((name, xml), id) in sheets.iter().zip(1..) {
        let state = if *name == "hidden" {
            "hidden"
        } else {
            "visible"
        };
        let kind = if *name == "chart" {
            "chartsheet"
        } else {
            "worksheet"
        };
        list.push(format!(
            r#"<sheet name="{name}" sheetId="{id}" state="{state}" r:id="r{id}"/>"#
        ));
        links.push(format!(
            r#"<Relationship Id="r{id}" Type="{OFFICE}/{kind}" Target="{kind}s/sheet{id}.xml"/>"#
        ));
        parts.push((
            format!("xl/{kind}s/sheet{id}.xml"),
            format!(r#"<{kind} xmlns="{MAIN}">{xml}</{kind}>"#),
        ));
    }
    let list = list.concat();
    let book = format!(
        r#"<workbook xmlns="{MAIN}" xmlns:r="{OFFICE}"><sheets>{list}</sheets>{properties}</workbook>"#
    );
    let root = format!(
        r#"<Relationship Id="r1" Type="{OFFICE}/officeDocument" Target="xl/workbook.xml"/>"#
    );
    parts.push(("xl/workbook.xml".to_owned(), book));
    parts.push(("xl/styles.xml".to_owned(), STYLES.to_owned()));
    for (name, links) in [
        ("_rels/.rels", root),
        ("xl/_rels/workbook.xml.rels", links.concat()),
    ] {
        let xml = format!(r#"<Relationships xmlns="{PACKAGE}">{links}</Relationships>"#);
        parts.push((name.to_owned(), xml));
    }
    let mut archive = ZipWriter::new_stream(Vec::new());
    for (name, xml) in parts {
        archive
            .start_file(name, SimpleFileOptions::default())
            .unwrap();
        archive.write_all(xml.as_bytes()).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

/// Builds a sheet's XML from lines of comma-separated cells. A cell is a number, text, or raw XML
/// starting with `<c`.
pub(crate) fn sheet(lines: &str) -> String {
    let rows: Vec<String> = lines
        .lines()
        .map(|line| {
            format!(
                "<row>{}</row>",
                line.split(',').map(cell).collect::<String>()
            )
        })
        .collect();
    format!("<sheetData>{}</sheetData>", rows.concat())
}

fn cell(text: &str) -> String {
    match text {
        "" => "<c/>".to_owned(),
        _ if text.starts_with("<c") => text.to_owned(),
        _ if text.parse().is_ok_and(f64::is_finite) => format!("<c><v>{text}</v></c>"),
        _ => format!(r#"<c t="inlineStr"><is><t>{text}</t></is></c>"#),
    }
}
