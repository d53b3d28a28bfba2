//! Parses the parts of Excel number formats that affect meaning: percent signs, units and other
//! text.

use super::decimal;

/// The parts of a number format that affect the meaning of the value.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct NumberFormat {
    /// Literal text that is displayed before the digits.
    prefix: String,
    suffix: String,
    /// True if the number is displayed multiplied by 100.
    is_per_cent: bool,
}

impl NumberFormat {
    /// Reads a format code such as `0.0%` or `0 "ms"`. Returns `None` if the format divides by
    /// thousands, or if its unit depends on the value.
    pub(super) fn parse(code: &str) -> Option<Self> {
        let sections = sections(code);
        let first = sections.first()?;
        let is_conditional = sections.iter().any(|section| section.has_condition);
        if first.is_scaled
            || is_conditional
                && sections
                    .iter()
                    .any(|other| other.is_scaled || other.format != first.format)
        {
            return None;
        }
        Some(first.format.clone())
    }

    /// Formats `number` at full precision, with the text that Excel displays around it.
    pub(super) fn show(&self, mut number: f64) -> String {
        if self.is_per_cent {
            // Multiplying would turn 0.07 into 7.000000000000001.
            number = format!("{number}e2").parse().unwrap_or(number);
        }
        format!("{}{}{}", self.prefix, decimal(number), self.suffix)
    }
}

/// One of the `;`-separated sections of a format code. Unless the code has conditions such as
/// `[>100]`, the first section applies to positive numbers.
#[derive(Default)]
struct FormatSection {
    format: NumberFormat,
    has_digits: bool,
    has_condition: bool,
    /// True if a comma follows the last digit placeholder, which makes Excel display the value
    /// divided by 1,000.
    is_scaled: bool,
}

impl FormatSection {
    fn push(&mut self, text: impl IntoIterator<Item = char>) {
        if self.has_digits {
            self.format.suffix.extend(text);
        } else {
            self.format.prefix.extend(text);
        }
    }

    /// Drops text that is mere decoration, such as brackets and currency signs.
    fn trim(&mut self) {
        for text in [&mut self.format.prefix, &mut self.format.suffix] {
            if !text.contains(|c: char| c.is_alphanumeric() || c == '%') {
                text.clear();
            }
        }
    }
}

fn starts_with_ignoring_case(mut chars: impl Iterator<Item = char>, start: &str) -> bool {
    start.chars().all(|expected| {
        chars
            .next()
            .is_some_and(|c| c.eq_ignore_ascii_case(&expected))
    })
}

fn sections(code: &str) -> Vec<FormatSection> {
    let mut sections = Vec::new();
    let mut section = FormatSection::default();
    let mut chars = code.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            ';' => sections.push(std::mem::take(&mut section)),
            '"' => section.push(chars.by_ref().take_while(|c| *c != '"')),
            '\\' => section.push(chars.next()),
            // Padding or fill with the next character.
            '_' | '*' => _ = chars.next(),
            '[' => {
                let inside: String = chars.by_ref().take_while(|c| *c != ']').collect();
                section.has_condition |= inside.starts_with(['<', '>', '=']);
                if let Some(symbol) = inside.strip_prefix('$') {
                    section.push(symbol.chars().take_while(|c| *c != '-'));
                }
            }
            '0'..='9' | '#' | '?' | '@' => {
                section.has_digits = true;
                section.is_scaled = false;
            }
            ',' => section.is_scaled = section.has_digits,
            '.' => {}
            'G' | 'g' if starts_with_ignoring_case(chars.clone(), "eneral") => {
                chars.nth("eneral".len() - 1);
                section.has_digits = true;
            }
            'E' | 'e' if matches!(chars.peek(), Some('+' | '-')) => _ = chars.next(),
            _ => {
                section.format.is_per_cent |= c == '%';
                section.push([c]);
            }
        }
    }
    sections.push(section);
    sections.iter_mut().for_each(FormatSection::trim);
    sections
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formatting_keeps_units_and_percent_signs() {
        for (code, number, expected) in [
            ("General", 1.5, Some("1.5")),
            ("GENERAL", 1.5, Some("1.5")),
            (r#"general" ms""#, 1.5, Some("1.5 ms")),
            ("@", 1.5, Some("1.5")),
            ("#,##0.00", 1250.0, Some("1250")),
            ("0.00E+00", 1250.0, Some("1250")),
            ("# ?/?", 1.5, Some("1.5")),
            ("[>100][Red]0.0;0.0", 1.5, Some("1.5")),
            (
                r#"_("$"* #,##0_);_(* \(#,##0\);_(* "-"??_)"#,
                7.0,
                Some("7"),
            ),
            ("0.0%", 0.07, Some("7%")),
            ("0%", 0.011_25, Some("1.1250%")),
            (r#"0.0"%""#, 0.5, Some("0.5%")),
            (r#"0 "µs""#, 250.0, Some("250 µs")),
            (r"General\ \m\s", 2.5, Some("2.5 ms")),
            (r#""n"0"#, 3.0, Some("n3")),
            (r#"0.0, "ms""#, 2500.0, None),
            (r#"[>=1]0 "s";0 "ms""#, 2.0, None),
        ] {
            let shown = NumberFormat::parse(code).map(|format| format.show(number));
            assert_eq!(shown.as_deref(), expected, "{code}");
        }
    }
}
