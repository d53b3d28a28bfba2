//! [`Separator`]: detects a sheet's field separator from its first lines.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Separator {
    Sign(u8),
    /// Any run of whitespace.
    Blanks,
}

impl Separator {
    /// Detects the separator used by most of `lines`, so that a title above the table cannot
    /// mislead the detection.
    ///
    /// Tabs and semicolons take precedence over commas, which may also occur within fields.
    pub(crate) fn detect(lines: &[&str]) -> Self {
        let unquoted: Vec<String> = lines
            .iter()
            .map(|line| line.split('"').step_by(2).collect())
            .collect();
        if majority(&unquoted, is_markdown) {
            return Self::Sign(b'|');
        }
        if let Some(sign) = ["\t", ";"]
            .into_iter()
            .find(|sign| majority(&unquoted, |line| line.contains(sign)))
        {
            return Self::Sign(sign.as_bytes()[0]);
        }
        if majority(&unquoted, |line| line.contains(',')) {
            return if majority(&unquoted, has_decimal_commas_between_blanks) {
                Self::Blanks
            } else {
                Self::Sign(b',')
            };
        }
        if majority(&unquoted, |line| line.contains('|')) {
            return Self::Sign(b'|');
        }
        if majority(&unquoted, |line| line.split_whitespace().count() > 1) {
            Self::Blanks
        } else {
            Self::Sign(b',')
        }
    }

    /// Parses a spreadsheet directive such as `sep=;`.
    pub(crate) fn from_directive(line: &str) -> Option<Self> {
        let line = line.trim().trim_matches('"');
        let sign = line
            .strip_prefix("sep=")
            .or_else(|| line.strip_prefix("SEP="))?;
        match sign.as_bytes() {
            [sign] | [sign, _] if b",;|:".contains(sign) => Some(Self::Sign(*sign)),
            [] | [b'\t'] => Some(Self::Sign(b'\t')),
            _ => None,
        }
    }
}

/// Returns `true` if `predicate` holds for more than half of `lines`.
fn majority(lines: &[String], predicate: impl Fn(&str) -> bool) -> bool {
    2 * lines.iter().filter(|line| predicate(line)).count() > lines.len()
}

/// Returns `true` if a line is a Markdown table row. A leading `|` is not enough, because a name in
/// another format may start with one.
fn is_markdown(line: &str) -> bool {
    let signs = line.matches('|').count();
    line.trim_start().starts_with('|')
        && signs > 1
        && (line.trim_end().ends_with('|') || !line.contains(['\t', ';']))
}

/// Returns `true` if the line has whitespace-separated fields, and has commas only as the decimal
/// separators of numbers, as in `Paris 0,5 1,25`.
fn has_decimal_commas_between_blanks(line: &str) -> bool {
    let fields: Vec<&str> = line.split_whitespace().collect();
    fields.len() > 1
        && fields.iter().any(|field| is_comma_decimal(field))
        && fields
            .iter()
            .all(|field| is_comma_decimal(field) || !field.contains(','))
}

fn is_comma_decimal(field: &str) -> bool {
    field
        .split_once(',')
        .is_some_and(|(whole, fraction)| is_digits(whole) && is_digits(fraction))
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_separator_by_majority() {
        for (text, expected) in [
            ("0,1,2", Separator::Sign(b',')),
            ("\t|a\tb\n|a\t0\t1\nb\t1\t0", Separator::Sign(b'\t')),
            (";|a|;b\n|a|;0;1\nb;1;0", Separator::Sign(b';')),
            ("0;1,5;2,5", Separator::Sign(b';')),
            ("0\t1,5\t2", Separator::Sign(b'\t')),
            ("\"a;b\",c", Separator::Sign(b',')),
            ("\"a\tb\";c", Separator::Sign(b';')),
            ("single", Separator::Sign(b',')),
            (
                "Latency; measured, today\n,a,b\na,0,1\nb,1,0",
                Separator::Sign(b','),
            ),
            (
                "| a, b | c |\n|---|---|\n| 1,5 | 2,5 |",
                Separator::Sign(b'|'),
            ),
            ("a | b\n1 | 2", Separator::Sign(b'|')),
            ("0 12 13\n12 0 14", Separator::Blanks),
            ("0,0 12,5\n12,5 0", Separator::Blanks),
            ("0, 12, 13", Separator::Sign(b',')),
            ("New York,12,5\nLos Angeles,1,2", Separator::Sign(b',')),
        ] {
            let found = Separator::detect(&text.lines().collect::<Vec<_>>());
            assert_eq!(found, expected, "{text}");
        }
        let found = Separator::from_directive("\"sep=;\"");
        assert_eq!(found, Some(Separator::Sign(b';')));
    }
}
