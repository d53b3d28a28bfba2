//! [`WorkbookPackage`]: the ZIP archive of a workbook, with its list of sheets.

use std::collections::HashMap;
use std::io::{BufReader, Cursor, Read};

use zip::ZipArchive;

use super::sheet_scanner::{self, SheetScan};
use super::{WorkbookProblem, malformed};

type WorkbookArchive<'a> = ZipArchive<Cursor<&'a [u8]>>;

/// Size limit for the archive's XML files that list sheets and relationships, which are parsed into
/// DOM trees.
const MAX_INDEX_BYTES: u64 = 32 << 20;

/// The `calcId` of Excel 2007. Libraries that do not evaluate formulas write the same value.
const LIBRARY_CALC_ID: &str = "124519";

#[derive(Debug, Clone)]
pub(super) struct SheetEntry {
    pub(super) name: String,
    pub(super) is_hidden: bool,
    /// Index of the sheet's XML file in the archive; `None` for charts and other sheets without
    /// cells.
    part: Option<usize>,
}

pub(super) struct WorkbookPackage<'a> {
    archive: WorkbookArchive<'a>,
    sheets: Vec<SheetEntry>,
    /// True if the program that wrote the workbook did not evaluate its formulas.
    is_uncalculated: bool,
}

/// An OOXML relationship: a reference from one file in the archive to another.
struct Relationship {
    /// The last segment of the relationship's type URI, such as `worksheet`.
    kind: String,
    target: String,
}

impl<'a> WorkbookPackage<'a> {
    /// Opens a workbook whose contents decompress to at most `limit` bytes.
    pub(super) fn open(bytes: &'a [u8], limit: u64) -> Result<Self, WorkbookProblem> {
        let mut archive = ZipArchive::new(Cursor::new(bytes)).map_err(malformed)?;
        let parts = index_parts(&mut archive, limit)?;
        let main = relationships(&mut archive, &parts, "")?
            .into_values()
            .find(|link| link.kind == "officeDocument")
            .map_or_else(|| "xl/workbook.xml".to_owned(), |link| link.target);
        let links = relationships(&mut archive, &parts, &main)?;
        let text = read_part(&mut archive, &parts, &main)?
            .ok_or_else(|| malformed("it has no list of sheets"))?;
        let document = roxmltree::Document::parse(&text).map_err(malformed)?;

        let mut sheets = Vec::new();
        for sheet in elements(&document, "sheet") {
            let link = sheet
                .attributes()
                .find(|attribute| attribute.name() == "id")
                .and_then(|id| links.get(id.value()))
                .filter(|link| link.kind == "worksheet");
            let part = link
                .map(|link| parts.get(&link.target).copied())
                .map(|part| part.ok_or_else(|| malformed("a sheet is missing")))
                .transpose()?;
            sheets.push(SheetEntry {
                name: sheet.attribute("name").unwrap_or_default().to_owned(),
                is_hidden: matches!(sheet.attribute("state"), Some("hidden" | "veryHidden")),
                part,
            });
        }
        Ok(Self {
            archive,
            sheets,
            is_uncalculated: elements(&document, "calcPr").any(is_uncalculated),
        })
    }

    pub(super) fn sheets(&self) -> &[SheetEntry] {
        &self.sheets
    }

    /// Returns `true` if a sheet has a value or a formula. Cells with only a style do not count.
    pub(super) fn has_cells(&mut self, sheet: &SheetEntry) -> Result<bool, WorkbookProblem> {
        let Some(part) = sheet.part else {
            return Ok(false);
        };
        let xml = self.archive.by_index(part).map_err(malformed)?;
        sheet_scanner::has_cells(BufReader::new(xml))
    }

    pub(super) fn survey(&mut self, sheet: &SheetEntry) -> Result<SheetScan, WorkbookProblem> {
        let Some(part) = sheet.part else {
            return Ok(SheetScan::default());
        };
        let xml = self.archive.by_index(part).map_err(malformed)?;
        SheetScan::scan(BufReader::new(xml), self.is_uncalculated)
    }
}

/// Returns `true` if the calculation properties show that the writer did not evaluate formulas.
/// `XlsxWriter` requests a calculation on load or, in manual mode, disables the calculation on
/// save.
fn is_uncalculated(properties: roxmltree::Node<'_, '_>) -> bool {
    matches!(properties.attribute("fullCalcOnLoad"), Some("1" | "true"))
        || matches!(properties.attribute("calcOnSave"), Some("0" | "false"))
            && properties.attribute("calcId") == Some(LIBRARY_CALC_ID)
}

/// Maps the archive's file names to indices and checks their total decompressed size. The ZIP
/// central directory records every size, even for streamed files, and the `zip` crate never reads
/// more than that.
fn index_parts(
    archive: &mut WorkbookArchive<'_>,
    limit: u64,
) -> Result<HashMap<String, usize>, WorkbookProblem> {
    let mut parts = HashMap::new();
    let mut remaining = limit;
    for index in 0..archive.len() {
        // A damaged part, such as a picture, is an error only if it is needed.
        let Ok(part) = archive.by_index(index) else {
            continue;
        };
        remaining = remaining
            .checked_sub(part.size())
            .ok_or(WorkbookProblem::TooLarge)?;
        parts.insert(normalise(&String::from_utf8_lossy(part.name_raw())), index);
    }
    Ok(parts)
}

/// Normalizes the name of a file in the archive. Names are case-insensitive, and some programs
/// write backslashes.
fn normalise(name: &str) -> String {
    name.replace('\\', "/")
        .trim_start_matches('/')
        .to_ascii_lowercase()
}

fn read_part(
    archive: &mut WorkbookArchive<'_>,
    parts: &HashMap<String, usize>,
    name: &str,
) -> Result<Option<String>, WorkbookProblem> {
    let Some(index) = parts.get(name) else {
        return Ok(None);
    };
    let part = archive.by_index(*index).map_err(malformed)?;
    let mut bytes = Vec::new();
    part.take(MAX_INDEX_BYTES)
        .read_to_end(&mut bytes)
        .map_err(malformed)?;
    let text = longhaul_core::text_decoding::decode(&bytes).map_err(malformed)?;
    Ok(Some(text.into_owned()))
}

/// Returns the relationships of a file in the archive, by id. The empty name denotes the package
/// itself.
fn relationships(
    archive: &mut WorkbookArchive<'_>,
    parts: &HashMap<String, usize>,
    part: &str,
) -> Result<HashMap<String, Relationship>, WorkbookProblem> {
    let (folder, file) = part.split_at(part.rfind('/').map_or(0, |slash| slash + 1));
    let mut links = HashMap::new();
    let Some(text) = read_part(archive, parts, &format!("{folder}_rels/{file}.rels"))? else {
        return Ok(links);
    };
    let document = roxmltree::Document::parse(&text).map_err(malformed)?;
    for link in elements(&document, "Relationship") {
        let [id, kind, target] =
            ["Id", "Type", "Target"].map(|name| link.attribute(name).unwrap_or_default());
        let base = if target.starts_with('/') { "" } else { folder };
        let link = Relationship {
            kind: kind.rsplit('/').next().unwrap_or_default().to_owned(),
            target: normalise(&format!("{base}{target}")),
        };
        links.insert(id.to_owned(), link);
    }
    Ok(links)
}

fn elements<'a, 'input>(
    document: &'a roxmltree::Document<'input>,
    name: &'a str,
) -> impl Iterator<Item = roxmltree::Node<'a, 'input>> {
    document
        .descendants()
        .filter(move |node| node.tag_name().name() == name)
}
