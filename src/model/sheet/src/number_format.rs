//! [`NumberFormatDetector`]: infers a sheet's number format from all of its cells.

use std::borrow::Cow;
use std::net::Ipv4Addr;

use super::error::SheetErrorKind;
use longhaul_core::sanitize::excerpt;

/// Placeholders for a missing value.
const MISSING_VALUES: [&str; 18] = [
    "", "-", "--", "–", "—", "−", "x", "*", ".", "?", "n/a", "#n/a", "na", "<na>", "n.a.", "nan",
    "null", "none",
];

/// Alternative unit spellings and their canonical forms.
const UNITS: [(&str, &str); 18] = [
    ("μs", "us"),
    ("µs", "us"),
    ("usec", "us"),
    ("usecs", "us"),
    ("microsecond", "us"),
    ("microseconds", "us"),
    ("msec", "ms"),
    ("msecs", "ms"),
    ("millisecond", "ms"),
    ("milliseconds", "ms"),
    ("nsec", "ns"),
    ("nanosecond", "ns"),
    ("nanoseconds", "ns"),
    ("sec", "s"),
    ("secs", "s"),
    ("second", "s"),
    ("seconds", "s"),
    ("percent", "%"),
];

/// Maximum absolute exponent that is expanded to a plain decimal.
const MAX_EXPONENT: usize = 40;

/// The decimal separator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DecimalMark {
    /// `1.5`
    Point,
    /// `1,5`
    Comma,
}

impl DecimalMark {
    fn from_byte(byte: u8) -> Self {
        match byte {
            b',' => Self::Comma,
            _ => Self::Point,
        }
    }

    fn other(self) -> Self {
        match self {
            Self::Point => Self::Comma,
            Self::Comma => Self::Point,
        }
    }
}

/// Detects the number format of a sheet.
///
/// `1.250` can mean 1.25 or 1250, so other cells decide: next to `55,5` it is 1250, next to `0.3`
/// it is 1.25. If no cell decides and both readings are plausible, [`plain`](Self::plain) fails and
/// names both.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct NumberFormatDetector {
    /// The decimal separator declared by a `# decimal:` line.
    stated: Option<DecimalMark>,
    evidence: DecimalMarkEvidence,
    /// True if a point may be a thousands separator when no cell settles the question. This applies
    /// to semicolon-separated files, which come from spreadsheets with decimal commas.
    ambiguous_point: bool,
}

/// Evidence from individual cells about the decimal separator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct DecimalMarkEvidence {
    /// Some cell unambiguously has a decimal point.
    point: bool,
    /// Some cell unambiguously has a decimal comma.
    comma: bool,
    /// Some integer has at least four digits and no thousands separator.
    ungrouped: bool,
}

impl NumberFormatDetector {
    /// Creates a number format with an explicitly declared decimal mark.
    pub fn stated(mark: DecimalMark) -> Self {
        Self {
            stated: Some(mark),
            ..Self::default()
        }
    }

    pub(crate) fn treat_points_as_ambiguous(&mut self) {
        self.ambiguous_point = true;
    }

    pub(crate) fn state(&mut self, mark: DecimalMark) {
        self.stated = Some(mark);
    }

    pub fn learn(&mut self, cell: &str) {
        match digits_and_point(cell) {
            Some(true) => return self.evidence.point = true,
            Some(false) => return self.evidence.ungrouped |= cell.len() >= 4,
            None => {}
        }
        let Some(parts) = NumberParts::parse(cell).filter(NumberParts::has_known_unit) else {
            return;
        };
        match parts.pattern {
            SeparatorPattern::Integer => {
                self.evidence.ungrouped |= parts.digits.len() >= 4 && !parts.grouped;
            }
            SeparatorPattern::Decimal(DecimalMark::Point) => self.evidence.point = true,
            SeparatorPattern::Decimal(DecimalMark::Comma) => self.evidence.comma = true,
            SeparatorPattern::Ambiguous(_) => {}
        }
    }

    /// Rewrites the number of a cell as a plain decimal, with its unit: `1.250,5 µs` as `1250.5us`,
    /// `5e-05` as `0.00005`.
    ///
    /// Returns `None` for a missing value (`NA`, `-`, empty). Non-numeric text is returned
    /// unchanged, so that the quantity's parser can report what it expects.
    pub fn plain<'c>(&self, cell: &'c str) -> Result<Option<Cow<'c, str>>, SheetErrorKind> {
        let cell = super::trimmed(cell);
        if is_missing_value(cell) {
            return Ok(None);
        }
        if digits_and_point(cell).is_some() {
            return Ok(Some(Cow::Borrowed(cell)));
        }
        let Some(parts) = NumberParts::parse(cell) else {
            return Ok(Some(Cow::Borrowed(cell)));
        };
        let mark = match parts.pattern {
            SeparatorPattern::Integer => DecimalMark::Point,
            SeparatorPattern::Decimal(mark) => mark,
            SeparatorPattern::Ambiguous(mark) => self.mark_of(&parts, mark)?,
        };
        let plain = parts.plain(mark);
        Ok(Some(plain.map_or(Cow::Borrowed(cell), Cow::Owned)))
    }

    /// Rewrites a count, such as bytes or packets, as a plain decimal. Counts are integers, so
    /// `2.007` means 2007.
    pub fn whole<'c>(&self, cell: &'c str) -> Result<Option<Cow<'c, str>>, SheetErrorKind> {
        let is_decided = self.stated.is_some() || self.evidence.point || self.evidence.comma;
        match NumberParts::parse(cell) {
            Some(parts) if !is_decided => match parts.pattern {
                SeparatorPattern::Ambiguous(_) if parts.digits.ends_with("000") => {
                    let mut strict = Self::default();
                    strict.treat_points_as_ambiguous();
                    strict.plain(cell)
                }
                SeparatorPattern::Ambiguous(mark) => Self::stated(mark.other()).plain(cell),
                _ => self.plain(cell),
            },
            _ => self.plain(cell),
        }
    }

    /// Decides whether the only separator of a number, followed by exactly three digits, is a
    /// decimal or a thousands separator. Returns the decimal separator.
    fn mark_of(
        self,
        parts: &NumberParts<'_>,
        mark: DecimalMark,
    ) -> Result<DecimalMark, SheetErrorKind> {
        let is_unambiguous = self.evidence.ungrouped || !self.ambiguous_point;
        match (self.stated, self.evidence.point, self.evidence.comma) {
            (Some(stated), ..) => Ok(stated),
            (None, true, false) => Ok(DecimalMark::Point),
            (None, false, true) => Ok(DecimalMark::Comma),
            (None, false, false) if mark == DecimalMark::Point && is_unambiguous => Ok(mark),
            _ => Err(SheetErrorKind::TwoReadings {
                text: excerpt(parts.cell),
                decimal: parts.plain(mark).unwrap_or_default(),
                thousands: parts.plain(mark.other()).unwrap_or_default(),
            }),
        }
    }
}

/// Fast path for unambiguous plain numbers. Returns `Some(true)` if `cell` has a decimal point, or
/// `None` if it needs full parsing.
fn digits_and_point(cell: &str) -> Option<bool> {
    let bytes = cell.as_bytes();
    let Some(point) = bytes.iter().position(|byte| !byte.is_ascii_digit()) else {
        return (!bytes.is_empty()).then_some(false);
    };
    let fraction = &bytes[point + 1..];
    let is_unambiguous = fraction.len() != 3 || point > 3 || bytes[0] == b'0';
    let is_decimal = bytes[point] == b'.'
        && point > 0
        && !fraction.is_empty()
        && fraction.iter().all(u8::is_ascii_digit);
    (is_decimal && is_unambiguous).then_some(true)
}

/// Returns `true` if a cell denotes a missing value.
pub fn is_missing_value(cell: &str) -> bool {
    let cell = super::trimmed(cell);
    cell.len() <= 4 && MISSING_VALUES.contains(&cell.to_ascii_lowercase().as_str())
}

/// Returns `true` if a cell looks like a number, with or without a unit.
pub fn is_number(cell: &str) -> bool {
    NumberParts::parse(cell).is_some_and(|parts| parts.has_known_unit())
}

/// Possible interpretations of the points and commas in a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SeparatorPattern {
    /// Only digits, possibly grouped.
    Integer,
    /// The decimal mark is unambiguous.
    Decimal(DecimalMark),
    /// A single point or comma before three digits, which is either a decimal or a thousands
    /// separator.
    Ambiguous(DecimalMark),
}

struct NumberParts<'c> {
    cell: &'c str,
    negative: bool,
    /// The digits of the number, including any points and commas.
    digits: Cow<'c, str>,
    /// True if digit groups were separated by spaces, apostrophes or underscores.
    grouped: bool,
    exponent: i32,
    unit: &'c str,
    pattern: SeparatorPattern,
}

impl<'c> NumberParts<'c> {
    fn parse(cell: &'c str) -> Option<Self> {
        let cell = super::trimmed(cell);
        let unsigned = cell.strip_prefix(['-', '−']).unwrap_or(cell);
        let first = unsigned.bytes().next()?;
        if !first.is_ascii_digit() && first != b'.' && first != b',' {
            return None;
        }
        let end = unsigned
            .find(|c: char| !(c.is_ascii_digit() || ".,'’_".contains(c) || super::is_blank(c)));
        let (number, rest) = unsigned.split_at(end.unwrap_or(unsigned.len()));
        let number = super::trimmed(number);
        let (exponent, unit) = exponent(rest).unwrap_or((0, rest));
        let digits = ungrouped(number)?;
        let grouped = digits.len() != number.len();
        let pattern = if exponent == 0 && unit.len() == rest.len() {
            shape(&digits, grouped)?
        } else {
            scientific(&digits)?
        };
        let is_address = unit.is_empty() && cell.parse::<Ipv4Addr>().is_ok();
        let unit = super::trimmed(unit);
        let is_unit = unit.chars().all(|c| c.is_alphabetic() || "%/".contains(c));
        let negative = unsigned.len() < cell.len();
        (!is_address && is_unit).then_some(Self {
            cell,
            negative,
            digits,
            grouped,
            exponent,
            unit,
            pattern,
        })
    }

    /// Returns `true` if the letters after the number are a unit, and not part of a name.
    fn has_known_unit(&self) -> bool {
        let unit = self.unit;
        ["bit", "bit/s", "bps"]
            .iter()
            .any(|end| unit.ends_with(end))
            || ["", "ns", "us", "ms", "s", "min", "%"].contains(&unit)
            || UNITS.iter().any(|(long, _)| *long == unit)
    }

    /// Formats the number as a plain decimal with its unit. Returns `None` if the exponent exceeds
    /// [`MAX_EXPONENT`].
    fn plain(&self, mark: DecimalMark) -> Option<String> {
        let (decimal, group) = match mark {
            DecimalMark::Point => ('.', ','),
            DecimalMark::Comma => (',', '.'),
        };
        let number = self.digits.replace(group, "");
        let (whole, fraction) = number.split_once(decimal).unwrap_or((&number, ""));
        let (whole, fraction) = shifted(whole, fraction, self.exponent)?;
        let sign = if self.negative { "-" } else { "" };
        let known = UNITS
            .iter()
            .find(|(long, _)| self.unit.eq_ignore_ascii_case(long));
        let unit = known.map_or(self.unit, |(_, short)| short);
        let point = if fraction.is_empty() { "" } else { "." };
        Some(format!("{sign}{whole}{point}{fraction}{unit}"))
    }
}

/// Parses a leading exponent such as `e-3` and returns it with the remaining text.
fn exponent(text: &str) -> Option<(i32, &str)> {
    let rest = text.strip_prefix(['e', 'E'])?;
    let unsigned = rest.strip_prefix(['+', '-']).unwrap_or(rest);
    let end = unsigned.find(|c: char| !c.is_ascii_digit());
    let (digits, unit) = unsigned.split_at(end.unwrap_or(unsigned.len()));
    let exponent: i32 = digits.parse().ok()?;
    let sign = if rest.starts_with('-') { -1 } else { 1 };
    Some((sign * exponent, unit))
}

fn is_group_separator(c: char) -> bool {
    !c.is_ascii_digit() && c != '.' && c != ','
}

/// Removes spaces, apostrophes and underscores between groups of three digits. Returns `None` if
/// they occur anywhere else.
fn ungrouped(number: &str) -> Option<Cow<'_, str>> {
    if !number.contains(is_group_separator) {
        return Some(Cow::Borrowed(number));
    }
    let whole = number.find(['.', ',']).unwrap_or(number.len());
    let groups: Vec<&str> = number[..whole].split(is_group_separator).collect();
    let threes = groups[1..].iter().all(|group| group.len() == 3);
    let first = (1..=3).contains(&groups[0].len());
    (threes && first && !number[whole..].contains(is_group_separator))
        .then(|| Cow::Owned(groups.concat() + &number[whole..]))
}

/// Returns `true` if the points or commas in `digits` separate thousands, as in `1.234.567`.
fn has_thousands_groups(digits: &str) -> bool {
    let groups: Vec<&str> = digits.split(['.', ',']).collect();
    (1..=3).contains(&groups[0].len()) && groups[1..].iter().all(|group| group.len() == 3)
}

fn shape(digits: &str, grouped: bool) -> Option<SeparatorPattern> {
    let marks: Vec<(usize, u8)> = digits
        .bytes()
        .enumerate()
        .filter(|(_, byte)| b".,".contains(byte))
        .collect();
    let Some((last, byte)) = marks.last().copied() else {
        return (!digits.is_empty()).then_some(SeparatorPattern::Integer);
    };
    let mark = DecimalMark::from_byte(byte);
    let fraction_len = digits.len() - last - 1;
    match marks[..] {
        [_] if digits.len() == 1 => None,
        [_] if fraction_len == 3
            && (1..=3).contains(&last)
            && !digits.starts_with('0')
            && !grouped =>
        {
            Some(SeparatorPattern::Ambiguous(mark))
        }
        [_] => Some(SeparatorPattern::Decimal(mark)),
        _ if marks.iter().all(|(_, each)| *each == byte) => {
            has_thousands_groups(digits).then_some(SeparatorPattern::Decimal(mark.other()))
        }
        _ => {
            let one_decimal = marks.iter().filter(|(_, each)| *each == byte).count() == 1;
            (one_decimal && has_thousands_groups(&digits[..last]))
                .then_some(SeparatorPattern::Decimal(mark))
        }
    }
}

/// Classifies the mantissa of a number in scientific notation, where a single point or comma is
/// always the decimal separator.
fn scientific(digits: &str) -> Option<SeparatorPattern> {
    let mut marks = digits.bytes().filter(|byte| b".,".contains(byte));
    match (marks.next(), marks.next()) {
        (None, _) => Some(SeparatorPattern::Integer),
        (Some(mark), None) => Some(SeparatorPattern::Decimal(DecimalMark::from_byte(mark))),
        _ => None,
    }
}

/// Shifts the decimal point by `exponent` places and returns the new integer and fractional digits.
fn shifted<'d>(
    whole: &'d str,
    fraction: &'d str,
    exponent: i32,
) -> Option<(Cow<'d, str>, Cow<'d, str>)> {
    if exponent == 0 {
        return Some((Cow::Borrowed(whole), Cow::Borrowed(fraction)));
    }
    let places = usize::try_from(exponent.unsigned_abs()).ok()?;
    if places > MAX_EXPONENT {
        return None;
    }
    let (number, point) = if exponent > 0 {
        (format!("{whole}{fraction:0<places$}"), whole.len() + places)
    } else {
        let whole = format!("{whole:0>places$}");
        (format!("{whole}{fraction}"), whole.len() - places)
    };
    let (whole, fraction) = number.split_at(point);
    let whole = match whole.trim_start_matches('0') {
        "" => "0",
        significant => significant,
    };
    Some((
        Cow::Owned(whole.to_owned()),
        Cow::Owned(fraction.to_owned()),
    ))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Parses `cells` as one sheet and returns each as a plain decimal, or `-` if it is missing and
    /// `?` if it is ambiguous.
    fn read(cells: &[&str]) -> Vec<String> {
        let mut numbers = NumberFormatDetector::default();
        for cell in cells {
            numbers.learn(cell);
        }
        cells
            .iter()
            .map(|cell| match numbers.plain(cell) {
                Ok(text) => text.map_or("-".to_owned(), Cow::into_owned),
                Err(_) => "?".to_owned(),
            })
            .collect()
    }

    #[test]
    fn infers_decimal_mark_from_all_cells() {
        for (cells, expected) in [
            (&["1,250", "55.5"][..], &["1250", "55.5"][..]),
            (&["1.250", "55,5", "1.251"], &["1250", "55.5", "1251"]),
            (&["1.250", "0.000"], &["1.250", "0.000"]),
            (&["1.250", "70"], &["1.250", "70"]),
            (&["1,250", "70"], &["?", "70"]),
            (&["1,250", "0,5"], &["1.250", "0.5"]),
            (&["1.250", "0,5", "0.5"], &["?", "0.5", "0.5"]),
            (&["1.234.567", "12.500"], &["1234567", "12500"]),
            (&["1,234.5", "1,250"], &["1234.5", "1250"]),
            (
                &["1 250,5", "1'250", "1\u{202f}250 ms", "12 34"],
                &["1250.5", "1250", "1250ms", "12 34"],
            ),
        ] {
            assert_eq!(read(cells), expected, "{cells:?}");
        }
    }

    #[test]
    fn parses_exponents_units_and_placeholders() {
        for (cell, expected) in [
            ("1.250000000000000000e+01", "12.50000000000000000"),
            ("5e-05", "0.00005"),
            ("1.25E+01", "12.5"),
            ("1,25E+01", "12.5"),
            ("0.000000000000000000e+00", "0.000000000000000000"),
            ("5.0E-2 ms", "0.050ms"),
            ("12 ms", "12ms"),
            ("50μs", "50us"),
            ("3 msec", "3ms"),
            ("−3", "-3"),
            ("10.0.0.1", "10.0.0.1"),
            ("10.100.200.100", "10.100.200.100"),
            ("1e400", "1e400"),
            ("12:30", "12:30"),
            ("2024-05-01", "2024-05-01"),
            ("abc", "abc"),
            ("N/A", "-"),
            ("—", "-"),
            (" \u{a0}", "-"),
            ("None", "-"),
        ] {
            assert_eq!(read(&[cell]), [expected], "{cell}");
        }
    }

    #[test]
    fn counts_have_no_decimal_separator() {
        let numbers = NumberFormatDetector::default();
        for (cell, expected) in [
            ("2.007", "2007"),
            ("12,500", "12500"),
            ("7", "7"),
            ("2.5", "2.5"),
            ("2.0", "2.0"),
        ] {
            assert_eq!(numbers.whole(cell).unwrap().unwrap(), expected);
        }
    }
}
