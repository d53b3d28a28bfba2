//! Escapes CSV cells that a spreadsheet would treat as formulas, using a leading apostrophe.
//! Performs no I/O.

use std::borrow::Cow;

pub fn escape_formula(text: &str) -> Cow<'_, str> {
    if is_formula(text) {
        Cow::Owned(format!("'{text}"))
    } else {
        Cow::Borrowed(text)
    }
}

pub fn unescape_formula(cell: &str) -> &str {
    cell.strip_prefix('\'')
        .filter(|text| is_formula(text))
        .unwrap_or(cell)
}

/// Returns `true` if `text` is a formula, ignoring leading apostrophes.
fn is_formula(text: &str) -> bool {
    let text = text.trim_start_matches('\'');
    let has_formula_prefix =
        text.starts_with(['=', '+', '-', '@', '\t', '\r', '＝', '＋', '－', '＠']);
    // A lone dash marks a missing value and is not a formula.
    has_formula_prefix && text != "-" && text.parse::<f64>().is_err()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formula_escaping_round_trips() {
        for (text, cell) in [
            ("=cmd|'x'!A0", "'=cmd|'x'!A0"),
            ("@SUM(A1)", "'@SUM(A1)"),
            ("-a", "'-a"),
            ("+1+1", "'+1+1"),
            ("'=1", "''=1"),
            ("-0.5", "-0.5"),
            ("+3e2", "+3e2"),
            ("-", "-"),
            ("'t Hart", "'t Hart"),
            ("Paris", "Paris"),
            ("", ""),
        ] {
            assert_eq!(escape_formula(text), cell);
            assert_eq!(unescape_formula(cell), text);
        }
    }
}
