//! Parses the metadata keys in `#` comment lines: unit, kind, source and date.

use crate::error::{Kind, Problem};
use longhaul_sheet::{DelayKind, way_of};

/// Parses a `source:` or `date:` comment into key and value, trimming the trailing separators that
/// spreadsheets add.
pub(crate) fn key_and_value(comment: &str) -> Option<(&'static str, &str)> {
    let (key, value) = comment.split_once(':')?;
    let known = ["source", "date"]
        .into_iter()
        .find(|known| key.trim().eq_ignore_ascii_case(known))?;
    let value = value.trim().trim_end_matches([',', ';', '\t']).trim_end();
    (!value.is_empty()).then_some((known, value))
}

pub(crate) fn parse_kind(text: &str) -> Result<Kind, Problem> {
    match way_of(text) {
        Some(DelayKind::OneWay) => Ok(Kind::OneWay),
        Some(DelayKind::RoundTrip) => Ok(Kind::Rtt),
        None => Err(Problem::UnknownKind(text.to_owned())),
    }
}
