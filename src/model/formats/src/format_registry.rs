//! Registry of the formats that delay matrices can be read from.

use super::format_types::{DetectedFormat, NamedFormat, ParseFn};
use super::{csv, generate, graph, json, owping, ping, region_table, tcconfig, topology};

/// All auto-detected formats. To add one, write a module and list it here.
const FORMATS: [&DetectedFormat; 5] = [
    &topology::KOLLAPS,
    &topology::CONTAINERLAB,
    &graph::GRAPHML,
    &graph::GML,
    &json::FORMAT,
];

/// Returns the parser for `text`. CSV has no signature, so it is the fallback.
pub(super) fn parser_of(text: &str) -> ParseFn {
    let format = FORMATS.iter().find(|format| (format.recognises)(text));
    format.map_or(csv::parse, |format| format.parse)
}

/// All formats that `matrix convert --from` can select. To add one, write a module and list it
/// here.
pub const NAMED_FORMATS: [&NamedFormat; 6] = [
    &tcconfig::FORMAT,
    &ping::FORMAT,
    &ping::ripe_atlas::FORMAT,
    &owping::FORMAT,
    &region_table::FORMAT,
    &generate::PAIRS,
];
