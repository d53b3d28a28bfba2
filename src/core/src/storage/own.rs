//! Decides which files an output may overwrite: empty files, and files of the same kind that
//! longhaul wrote. Performs no I/O.

use std::fmt;

use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};

use crate::formats;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Content {
    /// Results as JSON or JSON Lines.
    Json,
    /// A delay matrix in any format. The notes of a CSV or JSON matrix must contain one of these
    /// strings.
    Matrix(&'static [&'static str]),
    /// The request log of a load test, as CSV.
    Requests,
    /// A placement, in the format that `place --from` reads.
    Placement,
    /// An SVG, PNG or PDF picture.
    Picture,
    ManPage,
    /// A plan template. Users edit it afterwards, so it is never replaced.
    Plan,
}

/// Source markers in the notes of generated matrices.
pub const GENERATED: &[&str] = &["longhaul matrix generate"];

pub const MEASURED: &[&str] = &["longhaul measure of", "measured by longhaul"];

pub const CONVERTED: &str = "written by longhaul matrix convert";

/// Markers in the notes of any matrix written by longhaul.
pub const WRITTEN: &[&str] = &[CONVERTED, GENERATED[0], MEASURED[0], MEASURED[1]];

/// Number of leading bytes searched for notes and headers.
const HEAD: usize = 64 << 10;

/// Maximum size of a JSON document that is parsed, in bytes.
const MAX_DOCUMENT_BYTES: u64 = 256 << 20;

impl Content {
    /// Returns how many bytes must be read to determine whether longhaul wrote a file.
    pub(super) fn sniff_len(self) -> u64 {
        match self {
            Self::Json | Self::Matrix(_) => MAX_DOCUMENT_BYTES,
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

/// Characteristic fields of documents that have no `format` field.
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

/// Returns `true` if an output of type `content` may replace `existing`. `force` always allows it.
pub fn may_replace(existing: &[u8], content: Content, force: bool) -> bool {
    force || existing.trim_ascii().is_empty() || is_own(existing, content)
}

/// Returns `true` if `bytes` is an output of type `content` written by longhaul.
fn is_own(bytes: &[u8], content: Content) -> bool {
    let head = String::from_utf8_lossy(&bytes[..bytes.len().min(HEAD)]);
    match content {
        // A matrix is an input, even if longhaul wrote it.
        Content::Json => format_of(bytes).is_some_and(|format| format != formats::MATRIX),
        Content::Matrix(sources) => {
            let has_notes =
                head.starts_with('#') || format_of(bytes).as_deref() == Some(formats::MATRIX);
            is_matrix(bytes, &head)
                && (!has_notes || sources.iter().any(|source| head.contains(source)))
        }
        Content::Requests => head
            .lines()
            .find(|line| !line.starts_with('#'))
            .is_some_and(|line| line.starts_with(REQUESTS)),
        Content::Placement => is_placement(&head),
        Content::Picture => is_picture(bytes, &head),
        Content::ManPage => head
            .lines()
            .take(5)
            .any(|line| line.starts_with(".TH longhaul")),
        Content::Plan => false,
    }
}

/// Returns the format of a JSON document written by longhaul.
fn format_of(bytes: &[u8]) -> Option<String> {
    // Only the first of several documents is inspected.
    let mut documents = serde_json::Deserializer::from_slice(bytes).into_iter::<Fields>();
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

fn is_matrix(bytes: &[u8], head: &str) -> bool {
    if head.starts_with('{') {
        return format_of(bytes).as_deref() == Some(formats::MATRIX) || is_tcconfig_row(bytes);
    }
    if head.starts_with("graph [") || head.starts_with("<?xml") {
        return head.contains("\n  paths \"direct\"\n")
            || head.contains("<data key=\"paths\">direct</data>");
    }
    let notes: Vec<&str> = head
        .lines()
        .take_while(|line| line.starts_with('#'))
        .collect();
    matches!(notes.as_slice(), [.., unit, "# kind: one-way"] if unit.starts_with("# unit: "))
}

/// Returns `true` if `bytes` is an exported tcconfig row, which contains only delays, unlike the
/// output of `tcshow`.
fn is_tcconfig_row(bytes: &[u8]) -> bool {
    let Ok(serde_json::Value::Object(devices)) = serde_json::from_slice(bytes) else {
        return false;
    };
    devices.len() == 1
        && devices.values().all(|device| {
            device["outgoing"]
                .as_object()
                .is_some_and(|rules| rules.values().all(has_only_delay))
        })
}

fn has_only_delay(rule: &serde_json::Value) -> bool {
    rule.as_object()
        .is_some_and(|rule| rule.keys().all(|key| key == "delay"))
}

fn is_placement(head: &str) -> bool {
    let mut lines = head.lines();
    let has_headline = lines.next().is_some_and(|line| line.starts_with("# "));
    has_headline
        && lines.next() == Some("apiVersion: longhaul/v1")
        && lines.next() == Some("placement:")
        && lines.next().is_none_or(|line| line.starts_with("  \""))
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
struct Fields {
    format: Option<String>,
    names: Vec<String>,
}

impl<'de> Deserialize<'de> for Fields {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(FieldsVisitor)
    }
}

struct FieldsVisitor;

impl<'de> Visitor<'de> for FieldsVisitor {
    type Value = Fields;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON document")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Fields, A::Error> {
        let mut fields = Fields::default();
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

    fn visit_seq<A: SeqAccess<'de>>(self, mut documents: A) -> Result<Fields, A::Error> {
        let first = documents.next_element::<Fields>()?;
        while documents.next_element::<IgnoredAny>()?.is_some() {}
        Ok(first.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asserts whether an output of type `content` may replace each of `files`.
    fn check(content: Content, allowed: bool, files: &[&str]) {
        for existing in files {
            let replaces = may_replace(existing.as_bytes(), content, false);
            assert_eq!(replaces, allowed, "{content:?}: {existing}");
            assert!(may_replace(existing.as_bytes(), content, true));
        }
    }

    #[test]
    fn replaces_only_empty_and_own_files() {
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
        check(Content::Json, true, &own);
        let others = [
            r#"{"format": "longhaul/matrix/v1"}"#,
            r#"{"name": "mine", "version": "1.0.0"}"#,
            "[]",
            "[1, 2]",
            r#"{"format": "longhaul/rep"#,
            ",a,b\na,0,20\nb,20,0\n",
        ];
        check(Content::Json, false, &others);
        check(
            Content::Requests,
            true,
            &["client,intended_ms,lateness_ms,latency_ms,outcome\n"],
        );
        check(Content::Requests, false, &["client,latency_ms\n"]);
        let placement = "apiVersion: longhaul/v1\nplacement:\n  \"a\": \"b\"\n";
        check(
            Content::Placement,
            true,
            &[&format!("# search: 5 of 9\n{placement}")],
        );
        check(Content::Placement, false, &[placement]);
        check(Content::ManPage, true, &[".TH longhaul-run 1\n"]);
        check(Content::ManPage, false, &[".TH ls 1\n"]);
        check(
            Content::Picture,
            true,
            &["\n", &format!("<svg width=\"9\" {SVG_FONT}>\n")],
        );
        check(Content::Picture, false, &["<svg width=\"9\">\n"]);
        for (software, allowed) in [("longhaul", true), ("gimp", false)] {
            let text = format!("tEXtSoftware\0{software}");
            let png = [PNG, b"\0\0\0\rIHDR............\0\0\0\x11", text.as_bytes()].concat();
            assert_eq!(may_replace(&png, Content::Picture, false), allowed);
            let pdf = format!("%PDF-1.7\n/Creator ({software})");
            assert_eq!(
                may_replace(pdf.as_bytes(), Content::Picture, false),
                allowed
            );
        }
    }

    #[test]
    fn replaces_only_own_matrices() {
        let own = [
            "# written by longhaul matrix convert\n# unit: ms\n# kind: one-way\n,a,b\n",
            r#"{"comments": ["measured by longhaul"], "format": "longhaul/matrix/v1"}"#,
            r#"{"eth0": {"outgoing": {"dst_network=10.77.0.2/32": {"delay": "3ms"}}}}"#,
            "graph [\n  directed 1\n  paths \"direct\"\n",
        ];
        check(Content::Matrix(WRITTEN), true, &own);
        let others = [
            ",a,b\na,0,20\nb,20,0\n",
            "# kind: one-way\n,a,b\na,0,20\nb,20,0\n",
            "# mine\n# unit: ms\n# kind: one-way\n,a,b\na,0,20\nb,20,0\n",
            r#"{"format": "longhaul/matrix/v1", "names": []}"#,
            r#"{"eth0": {"outgoing": {"dst_network=10.77.0.2/32": {"filter_id": "800"}}}}"#,
            "graph [\n  directed 1\n  node [\n",
        ];
        check(Content::Matrix(WRITTEN), false, &others);
        let notes = "# unit: ms\n# kind: one-way\n,a,b\n";
        let generated = format!("# source: longhaul matrix generate x\n{notes}");
        check(Content::Matrix(GENERATED), true, &[&generated]);
        check(
            Content::Matrix(GENERATED),
            false,
            &[&format!("# source: x\n{notes}")],
        );
    }
}
