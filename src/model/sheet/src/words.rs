//! Splits headers and notes into words.

use longhaul_core::units::DeclaredUnit;

/// Splits `text` into words, preserving case. `packetLoss`, `packet_loss` and `rate Mbit/s` each
/// have two.
pub(crate) fn words(text: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        let Some(word) = words.last_mut() else { break };
        let is_camel_boundary =
            c.is_uppercase() && word.chars().count() > 1 && word.ends_with(char::is_lowercase);
        if c == '/'
            && chars.peek() == Some(&'s')
            && DeclaredUnit::from_name(&format!("{word}/s")).is_some()
        {
            word.push(c);
        } else if !is_word_char(c, chars.peek()) {
            words.push(String::new());
        } else if is_camel_boundary {
            words.push(c.to_string());
        } else {
            word.push(c);
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

/// Returns `true` if `c` is part of a word. This includes replacement characters, because `�s` and
/// `?s` are garbled forms of `µs`.
fn is_word_char(c: char, next: Option<&char>) -> bool {
    let is_garbled = c == char::REPLACEMENT_CHARACTER
        || c == '?' && next.is_some_and(|next| next.is_alphabetic());
    c.is_alphanumeric() || c == '%' || is_garbled
}

/// Splits `text` into the part outside brackets and the contents of each bracket.
pub(crate) fn without_brackets(text: &str) -> (String, Vec<String>) {
    let mut outside = String::new();
    let mut inside = Vec::new();
    let mut rest = text;
    while let Some(start) = rest.find(['(', '[']) {
        let close = if rest[start..].starts_with('(') {
            ')'
        } else {
            ']'
        };
        let Some(length) = rest[start..].find(close) else {
            break;
        };
        outside.push_str(&rest[..start]);
        outside.push(' ');
        inside.push(rest[start + 1..start + length].to_owned());
        rest = &rest[start + length + 1..];
    }
    (outside + rest, inside)
}

/// Returns `true` if `word` is the country `US`, as in `Latency (US)` but not `DELAY_US`.
pub(crate) fn is_country(word: &str, text: &str) -> bool {
    word == "US" && text.contains(char::is_lowercase)
}

/// Splits `text` into lowercase words.
pub(crate) fn lower(text: &str) -> Vec<String> {
    words(text).iter().map(|word| word.to_lowercase()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_words_in_all_naming_conventions() {
        for (text, expected) in [
            ("packetLoss", "packet|Loss"),
            ("packet_loss", "packet|loss"),
            ("rate Mbit/s", "rate|Mbit/s"),
            ("from/sender", "from|sender"),
            ("traffic kB", "traffic|kB"),
            ("loss-%", "loss|%"),
            ("DELAY_US", "DELAY|US"),
            ("delay (\u{fffd}s)", "delay|\u{fffd}s"),
            ("delay ?s", "delay|?s"),
            ("which delay? this", "which|delay|this"),
        ] {
            assert_eq!(words(text).join("|"), expected);
        }
        assert_eq!(
            without_brackets("RTT [us] (p50) x"),
            (
                "RTT     x".to_owned(),
                vec!["us".to_owned(), "p50".to_owned()]
            )
        );
    }
}
