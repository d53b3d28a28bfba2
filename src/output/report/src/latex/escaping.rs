//! Escapes text so that pdflatex prints it without further packages.

use std::fmt::Write;

use unicode_normalization::UnicodeNormalization;

/// Maximum number of characters without a line break opportunity.
pub(super) const MAX_WORD: usize = 16;

/// The lowercase Greek letters from alpha to omega. Omicron is written as `o`, and sigma has two
/// forms.
const GREEK: [&str; 25] = [
    r"\alpha",
    r"\beta",
    r"\gamma",
    r"\delta",
    r"\epsilon",
    r"\zeta",
    r"\eta",
    r"\theta",
    r"\iota",
    r"\kappa",
    r"\lambda",
    r"\mu",
    r"\nu",
    r"\xi",
    "o",
    r"\pi",
    r"\rho",
    r"\sigma",
    r"\sigma",
    r"\tau",
    r"\upsilon",
    r"\phi",
    r"\chi",
    r"\psi",
    r"\omega",
];

/// Characters with their commands in math mode.
const MATH: [(char, &str); 24] = [
    ('±', r"\pm"),
    ('−', "-"),
    ('·', r"\cdot"),
    ('×', r"\times"),
    ('≤', r"\le"),
    ('≥', r"\ge"),
    ('≠', r"\ne"),
    ('≈', r"\approx"),
    ('∞', r"\infty"),
    ('→', r"\to"),
    ('←', r"\gets"),
    ('↔', r"\leftrightarrow"),
    ('µ', r"\mu"),
    ('°', r"^\circ"),
    ('²', "^2"),
    ('³', "^3"),
    ('✓', r"\surd"),
    ('✗', r"\times"),
    ('Δ', r"\Delta"),
    ('Γ', r"\Gamma"),
    ('Θ', r"\Theta"),
    ('Λ', r"\Lambda"),
    ('Σ', r"\Sigma"),
    ('Ω', r"\Omega"),
];

/// Characters with their replacements in text mode.
const TEXT: [(char, &str); 29] = [
    ('\\', r"\textbackslash{}"),
    ('~', r"\textasciitilde{}"),
    ('^', r"\textasciicircum{}"),
    ('<', r"\textless{}"),
    ('>', r"\textgreater{}"),
    ('|', r"\textbar{}"),
    ('"', "''"),
    ('–', "--"),
    ('—', "---"),
    ('…', r"\dots{}"),
    ('‘', "`"),
    ('’', "'"),
    ('“', "``"),
    ('”', "''"),
    ('ß', r"\ss{}"),
    ('ø', r"\o{}"),
    ('Ø', r"\O{}"),
    ('æ', r"\ae{}"),
    ('Æ', r"\AE{}"),
    ('œ', r"\oe{}"),
    ('ł', r"\l{}"),
    ('Ł', r"\L{}"),
    ('ı', r"\i{}"),
    ('§', r"\S{}"),
    ('£', r"\pounds{}"),
    ('€', r"\texteuro{}"),
    // At the start of a row, LaTeX would read these characters as arguments of the preceding
    // command.
    ('[', "{[}"),
    ('*', "{*}"),
    ('\u{a0}', "~"),
];

/// Combining accents with their commands.
const ACCENTS: [(char, &str); 12] = [
    ('\u{300}', "`"),
    ('\u{301}', "'"),
    ('\u{302}', "^"),
    ('\u{303}', "~"),
    ('\u{304}', "="),
    ('\u{306}', "u"),
    ('\u{307}', "."),
    ('\u{308}', "\""),
    ('\u{30a}', "r"),
    ('\u{30b}', "H"),
    ('\u{30c}', "v"),
    ('\u{327}', "c"),
];

fn lookup(table: &[(char, &'static str)], character: char) -> Option<&'static str> {
    table
        .iter()
        .find(|(known, _)| *known == character)
        .map(|(_, command)| *command)
}

/// Escapes `text`. A character that the standard fonts lack is printed as its code point.
pub(super) fn escape(text: &str) -> String {
    let mut escaped = String::new();
    let mut word_length = 0;
    for character in text.nfc() {
        word_length = if character == ' ' { 0 } else { word_length + 1 };
        if word_length > MAX_WORD {
            escaped.push_str(r"\allowbreak{}");
            word_length = MAX_WORD - 3;
        }
        push(&mut escaped, character);
    }
    escaped
}

fn push(escaped: &mut String, character: char) {
    if let Some(replacement) = lookup(&TEXT, character) {
        return escaped.push_str(replacement);
    }
    if let Some(command) = lookup(&MATH, character) {
        return escaped.extend(["$", command, "$"]);
    }
    match character {
        '&' | '%' | '$' | '#' | '_' | '{' | '}' => escaped.extend(['\\', character]),
        'α'..='ω' => escaped.extend(["$", GREEK[character as usize - 'α' as usize], "$"]),
        _ if character.is_control() || character.is_whitespace() => escaped.push(' '),
        _ if character.is_ascii() => escaped.push(character),
        _ => {
            // Writing to a string cannot fail.
            let _ = match accented(character) {
                Some((accent, letter)) => write!(escaped, "\\{accent}{{{letter}}}"),
                None => write!(
                    escaped,
                    "{{\\tiny U+{:04X}}}\\allowbreak{{}}",
                    u32::from(character)
                ),
            };
        }
    }
}

/// Splits a Latin letter with one accent into the accent's command and the letter.
fn accented(character: char) -> Option<(&'static str, char)> {
    match std::iter::once(character).nfd().collect::<Vec<_>>()[..] {
        [letter, accent] if letter.is_ascii_alphabetic() => {
            Some((lookup(&ACCENTS, accent)?, letter))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_special_characters() {
        for (text, expected) in [
            ("γ ω", r"$\gamma$ $\omega$"),
            ("\\input{a}\u{1b}", r"\textbackslash{}input\{a\} "),
            ("[A1]", "{[}A1]"),
            ("0.66–∞", r"0.66--$\infty$"),
            ("São", r"S\~{a}o"),
            ("東", r"{\tiny U+6771}\allowbreak{}"),
        ] {
            assert_eq!(escape(text), expected);
        }
    }

    #[test]
    fn output_is_ascii() {
        assert!(escape(&('\0'..'\u{3000}').collect::<String>()).is_ascii());
    }
}
