//! Decides which files an output may overwrite: empty files, and results of the same kind that
//! longhaul wrote. Performs no I/O.

use std::fmt;

use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};

use crate::formats;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutputKind {
    /// Results as JSON or JSON Lines.
    Json,
    /// The request log of a load test, as CSV.
    Requests,
    /// A binary file that starts with these bytes.
    Binary(&'static [u8]),
    /// An SVG, PNG or PDF picture.
    Picture,
    ManPage,
    /// The input of other commands, such as a matrix or a plan. Users edit it, so it is never
    /// replaced.
    Editable,
}

/// Number of leading bytes searched for notes and headers.
const HEAD: usize = 64 << 10;

/// Maximum size of a JSON document that is parsed, in bytes.
const MAX_DOCUMENT_BYTES: u64 = 256 << 20;

impl OutputKind {
    /// Returns how many bytes must be read to determine whether longhaul wrote a file.
    pub(super) fn sniff_len(self) -> u64 {
        match self {
            Self::Json => MAX_DOCUMENT_BYTES,
            _ => HEAD as u64,
        }
    }
}

/// First columns of a load test's request log.
const REQUESTS: &str = "client,intended_ms,lateness_ms,latency_ms,";

/// The PNG file signature.
const PNG: &[u8] = b"\x89PNG\r\n\x1a\n";
/// Key and value of the PNG text chunk that names the program.
pub const PNG_SOFTWARE: (&str, &str) = ("Software", "longhaul");

/// The `Creator` entry of PDF files.
pub const PDF_CREATOR: &str = "longhaul";

/// Attributes of the root element of every SVG that longhaul writes.
pub const SVG_FONT: &str = "font-family=\"'DejaVu Sans', Verdana, sans-serif\" role=\"img\"";

/// Field names by which longhaul's JSON documents are recognized if they have no `format` field.
const UNNAMED: [(&str, &[&str]); 6] = [
    (
        formats::VERIFY,
        &["backend", "nodes", "paths", "summary", "tolerance"],
    ),
    (
        formats::REPLAY,
        &["cut_short_ms", "gaps", "lost", "switches"],
    ),
    (formats::LOAD, &["arrivals", "figures", "rate_per_client"]),
    (formats::BENCH, &["rows", "run"]),
    (formats::MATRIX, &["delays_ns", "names", "unit"]),
    // A manager's view, which other programs read, has no `format` field in any version.
    (formats::MANAGER, &["leader", "manager", "services"]),
];

/// Returns `true` if an output of type `kind` may replace `existing`. `force` always allows it.
pub fn may_replace(existing: &[u8], kind: OutputKind, force: bool) -> bool {
    force || existing.trim_ascii().is_empty() || is_own(existing, kind)
}

/// Returns `true` if `bytes` is an output of type `kind` written by longhaul.
fn is_own(bytes: &[u8], kind: OutputKind) -> bool {
    let head = String::from_utf8_lossy(&bytes[..bytes.len().min(HEAD)]);
    match kind {
        // A matrix is an input, even if longhaul wrote it.
        OutputKind::Json => format_of(bytes).is_some_and(|format| format != formats::MATRIX),
        OutputKind::Requests => head
            .lines()
            .find(|line| !line.starts_with('#'))
            .is_some_and(|line| line.starts_with(REQUESTS)),
        OutputKind::Binary(header) => bytes.starts_with(header),
        OutputKind::Picture => is_picture(bytes, &head),
        OutputKind::ManPage => head
            .lines()
            .take(5)
            .any(|line| line.starts_with(".TH longhaul")),
        OutputKind::Editable => false,
    }
}

/// Returns the format of a JSON document written by longhaul.
fn format_of(bytes: &[u8]) -> Option<String> {
    // Only the first of several documents is inspected.
    let mut documents = serde_json::Deserializer::from_slice(bytes).into_iter::<JsonFields>();
    let fields = documents.next()?.ok()?;
    if let Some(format) = fields.format {
        return Some(format).filter(|format| format.starts_with("longhaul/"));
    }
    UNNAMED
        .iter()
        .find(|(_, required)| {
            required
                .iter()
                .all(|field| fields.names.iter().any(|name| name == field))
        })
        .map(|(format, _)| (*format).to_owned())
}

fn is_picture(bytes: &[u8], head: &str) -> bool {
    if bytes.starts_with(PNG) {
        let mark = format!("tEXt{}\0{}", PNG_SOFTWARE.0, PNG_SOFTWARE.1);
        return bytes[..bytes.len().min(HEAD)]
            .windows(mark.len())
            .any(|part| part == mark.as_bytes());
    }
    if head.starts_with("%PDF-") {
        return head.contains(&format!("/Creator ({PDF_CREATOR})"));
    }
    let first = head.lines().next().unwrap_or_default();
    first.starts_with("<svg ") && first.contains(SVG_FONT)
}

/// The field names and format of a JSON document, or of the first element of a JSON array.
#[derive(Default)]
struct JsonFields {
    format: Option<String>,
    names: Vec<String>,
}

impl<'de> Deserialize<'de> for JsonFields {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(JsonFieldsVisitor)
    }
}

struct JsonFieldsVisitor;

impl<'de> Visitor<'de> for JsonFieldsVisitor {
    type Value = JsonFields;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON document")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<JsonFields, A::Error> {
        let mut fields = JsonFields::default();
        while let Some(name) = map.next_key::<String>()? {
            if name == "format" {
                let format: serde_json::Value = map.next_value()?;
                fields.format = format.as_str().map(str::to_owned);
            } else {
                map.next_value::<IgnoredAny>()?;
            }
            fields.names.push(name);
        }
        Ok(fields)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut documents: A) -> Result<JsonFields, A::Error> {
        let first = documents.next_element::<JsonFields>()?;
        while documents.next_element::<IgnoredAny>()?.is_some() {}
        Ok(first.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asserts whether an output of type `kind` may replace each of `files`.
    fn check(kind: OutputKind, allowed: bool, files: &[&str]) {
        for existing in files {
            let replaces = may_replace(existing.as_bytes(), kind, false);
            assert_eq!(replaces, allowed, "{kind:?}: {existing}");
            assert!(may_replace(existing.as_bytes(), kind, true));
        }
    }

    #[test]
    fn replaces_only_empty_files_and_longhaul_output() {
        let own = [
            "",
            r#"{"format": "longhaul/replay/v1", "nodes": []}"#,
            r#"{"nodes": [], "format": "longhaul/replay/v1"}"#,
            r#"[{"format": "longhaul/replay/v1"}, {}]"#,
            "{\"format\": \"longhaul/replay/v1\"}\n{\"format\": 3}\n",
            r#"{"cut_short_ms": null, "gaps": [], "lost": {}, "nodes": [], "switches": []}"#,
            r#"{"format": "longhaul/verify/v1"}"#,
            r#"{"cut": 3, "leader": null, "manager": "a", "managers": ["a"], "services": {}}"#,
        ];
        check(OutputKind::Json, true, &own);
        let others = [
            r#"{"format": "longhaul/matrix/v1"}"#,
            r#"{"name": "mine", "version": "1.0.0"}"#,
            "[]",
            "[1, 2]",
            r#"{"format": "longhaul/rep"#,
            ",a,b\na,0,20\nb,20,0\n",
        ];
        check(OutputKind::Json, false, &others);
        check(
            OutputKind::Requests,
            true,
            &["client,intended_ms,lateness_ms,latency_ms,outcome\n"],
        );
        check(OutputKind::Requests, false, &["client,latency_ms\n"]);
        check(OutputKind::Editable, true, &["", "\n"]);
        check(OutputKind::Editable, false, &own[1..]);
        check(OutputKind::ManPage, true, &[".TH longhaul-run 1\n"]);
        check(OutputKind::ManPage, false, &[".TH ls 1\n"]);
        check(
            OutputKind::Picture,
            true,
            &["\n", &format!("<svg width=\"9\" {SVG_FONT}>\n")],
        );
        check(OutputKind::Picture, false, &["<svg width=\"9\">\n"]);
        for (software, allowed) in [("longhaul", true), ("gimp", false)] {
            let text = format!("tEXtSoftware\0{software}");
            let png = [PNG, b"\0\0\0\rIHDR............\0\0\0\x11", text.as_bytes()].concat();
            assert_eq!(may_replace(&png, OutputKind::Picture, false), allowed);
            let pdf = format!("%PDF-1.7\n/Creator ({software})");
            assert_eq!(
                may_replace(pdf.as_bytes(), OutputKind::Picture, false),
                allowed
            );
        }
    }
}
