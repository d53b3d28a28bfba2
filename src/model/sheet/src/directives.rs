//! Parses the lines above and below a table: titles, and directives such as `# unit: us`.

use super::column_header::{ColumnHeader, is_other_unit};
use super::error::SheetErrorKind;
use super::header_keywords::{self, DelayKind};
use super::words::{is_country, lower, without_brackets, words};
use super::{ColumnMeaning, trimmed};
use longhaul_core::sanitize::excerpt;
use longhaul_core::units::{DeclaredUnit, DelayUnit, UnknownUnit};

/// The key of a directive such as `# unit: us`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DirectiveKey {
    Unit,
    /// Declares whether the values are one-way delays or round-trip times.
    Kind,
    /// The decimal separator.
    Decimal,
    /// The base matrix that a trace modifies.
    Base,
    /// The start time of a trace.
    Start,
}

const KEYS: [(&str, DirectiveKey); 16] = [
    ("einheit", DirectiveKey::Unit),
    ("einheiten", DirectiveKey::Unit),
    ("unité", DirectiveKey::Unit),
    ("unidad", DirectiveKey::Unit),
    ("unit", DirectiveKey::Unit),
    ("units", DirectiveKey::Unit),
    ("uom", DirectiveKey::Unit),
    ("kind", DirectiveKey::Kind),
    ("kinds", DirectiveKey::Kind),
    ("decimal", DirectiveKey::Decimal),
    ("decimals", DirectiveKey::Decimal),
    ("decimal mark", DirectiveKey::Decimal),
    ("decimal sign", DirectiveKey::Decimal),
    ("decimal separator", DirectiveKey::Decimal),
    ("base", DirectiveKey::Base),
    ("start", DirectiveKey::Start),
];

/// Filler words that are ignored in a key, as in `time unit` or `unit of all values`.
const FILLER_WORDS: &str = "all, and, cell, cells, data, delay, delays, file, for, in, latencies, latency, matrix, measure, \
     measurement, measurements, measuring, number, numbers, of, our, rtt, rtts, table, the, these, this, time, \
     times, traffic, values";

const ROWS: [&str; 2] = ["row", "rows"];
const COLUMNS: [&str; 4] = ["column", "columns", "col", "cols"];

/// Parses the unit in a directive's value: `us`, `microseconds (us)`, `µs, one-way`.
pub fn stated_unit(value: &str) -> Option<DeclaredUnit> {
    // `1 unit = 1 us` is equivalent to `unit: us`. Other factors are not supported.
    let value = value.strip_prefix("1 ").unwrap_or(value);
    let has_number = value.contains(|c: char| c.is_ascii_digit());
    DeclaredUnit::from_name(value).or_else(|| {
        ColumnHeader::from_header(value, 0)
            .unit
            .filter(|_| !has_number)
    })
}

/// A title, caption or comment line outside the table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SheetNote {
    /// The 1-based line number.
    pub line: u64,
    /// The text, without `#` and the trailing separators that spreadsheets add.
    pub text: String,
    /// True if the line starts with `#`; titles and captions do not.
    pub is_comment: bool,
    /// True if the line precedes the first row of the table.
    pub is_above: bool,
}

impl SheetNote {
    /// Splits `key: value` into the lowercase key and the value.
    pub fn key_and_value(&self) -> Option<(String, &str)> {
        let (key, value) = self.text.split_once(':')?;
        let value = trimmed(value).trim_end_matches([',', ';', '\t']).trim_end();
        (!value.is_empty()).then(|| (trimmed(key).to_lowercase(), value))
    }

    /// Creates a note from a comment line, stripping its `#`.
    pub fn comment(line: u64, text: &str) -> Self {
        Self {
            line,
            text: text.trim_start_matches('#').trim().to_owned(),
            is_comment: true,
            is_above: true,
        }
    }

    /// Returns `true` if the note is a directive that affects how a matrix is parsed.
    pub fn is_statement(&self) -> bool {
        matches!(
            self.stated(),
            Some((
                DirectiveKey::Unit | DirectiveKey::Kind | DirectiveKey::Decimal,
                _
            ))
        ) || self.rows().is_some()
    }

    /// Returns the delay unit declared by a line such as `# unit: us`.
    pub fn delay_unit(&self) -> Result<Option<DelayUnit>, UnknownUnit> {
        let Some((DirectiveKey::Unit, value)) = self.stated() else {
            return Ok(None);
        };
        let unit = stated_unit(value).and_then(DeclaredUnit::time);
        unit.map(Some).ok_or_else(|| UnknownUnit(excerpt(value)))
    }

    /// Parses a directive into key and value: `# units: us`, `# unit = us`, `Time unit is us`, `#
    /// unit us`.
    pub fn stated(&self) -> Option<(DirectiveKey, &str)> {
        // Strip the comment markers that other programs use.
        let text = self.text.trim_start_matches(['%', '/', '!', ';', '*', ' ']);
        if let Some((index, _)) = find_first(text, &[":", "="]) {
            let value = trim_trailing_separators(&text[index + 1..]);
            let key = key(&text[..index]).or_else(|| unit_key(&text[..index], value));
            return key.filter(|_| !value.is_empty()).map(|key| (key, value));
        }
        let (index, length) = find_first(text, &[" is ", " are "])
            .or_else(|| find_first(text, &[" ", ",", ";", "\t"]))?;
        let key = key(&text[..index])?;
        let value = trim_trailing_separators(&text[index + length..]);
        is_value(key, value).then_some((key, value))
    }

    /// Extracts the unit and delay kind (one-way or round-trip) implied by a title or comment:
    /// `Latency in us`, `RTT (ms)`, `# latency, us`.
    ///
    /// The result's field is [`ColumnMeaning::Rtt`] for round trips. If the note mentions a
    /// quantity other than delay, the field is that quantity.
    pub fn title(&self) -> ColumnHeader {
        let text = self.text.as_str();
        if text.len() < 2 {
            // Every word in the vocabulary is longer than this.
            return ColumnHeader {
                field: None,
                unit: None,
                odd_unit: None,
                strange: None,
                way: None,
                text: text.to_owned(),
                place: 0,
            };
        }
        let words = words(text);
        let lower: Vec<String> = words.iter().map(|word| word.to_lowercase()).collect();
        let mentions_delay = lower.iter().any(|word| header_keywords::is_delay(word));
        let is_plain = is_of_values(&words, text);
        let way = header_keywords::way(&lower).filter(|way| match way {
            DelayKind::OneWay => !self.is_comment || is_plain,
            // A comment that mentions `ping` may only be naming the measuring tool.
            DelayKind::RoundTrip => {
                !self.is_comment
                    || mentions_delay
                    || is_plain
                    || header_keywords::has(&lower, header_keywords::ROUND_TRIP)
            }
        });
        let field = match way {
            Some(DelayKind::RoundTrip) => Some(ColumnMeaning::Rtt),
            _ if mentions_delay => None,
            _ => lower.iter().find_map(|word| {
                header_keywords::find(word).filter(|field| {
                    matches!(
                        field,
                        ColumnMeaning::Jitter
                            | ColumnMeaning::Loss
                            | ColumnMeaning::Rate
                            | ColumnMeaning::Back
                            | ColumnMeaning::Hops
                            | ColumnMeaning::Stress
                    )
                })
            }),
        };
        let unit = implied_unit(text, &words, is_plain);
        let odd_unit = match unit {
            Some(_) => None,
            None if is_plain && words.iter().any(|word| is_country(word, text)) => {
                Some("US".to_owned())
            }
            None => odd_in_brackets(text),
        };
        ColumnHeader {
            field,
            unit,
            odd_unit,
            strange: None,
            way,
            text: excerpt(text),
            place: 0,
        }
    }

    /// Fails if the note only names a quantity other than `wanted`, such as `Packet loss (%)`.
    pub fn check_subject(&self, wanted: ColumnMeaning) -> Result<(), SheetErrorKind> {
        let lower: Vec<String> = words(&self.text)
            .into_iter()
            .filter(|word| DeclaredUnit::from_name(word).is_none())
            .map(|word| word.to_lowercase())
            .collect();
        if lower.len() > 6
            || header_keywords::strange(&lower, false).is_some()
            || self.stated().is_some()
        {
            return Ok(());
        }
        self.title().check_subject(wanted)
    }

    /// Returns whether a matrix's rows are sources or destinations, if the note declares it: `#
    /// rows: senders`, `Columns are the senders`.
    pub fn rows(&self) -> Option<ColumnMeaning> {
        // Fast path: a file may have thousands of notes, and nearly all of them return here.
        if !self
            .text
            .as_bytes()
            .windows(3)
            .any(|part| part.eq_ignore_ascii_case(b"row") || part.eq_ignore_ascii_case(b"col"))
        {
            return None;
        }
        let lower = lower(&self.text);
        if self.text.contains([':', '=']) && !lower.first().is_some_and(|first| is_axis(first)) {
            return None;
        }
        let axes: Vec<&String> = lower.iter().filter(|word| is_axis(word)).collect();
        let ends: Vec<ColumnMeaning> = lower.iter().filter_map(|word| end(word)).collect();
        let is_noun = lower
            .iter()
            .all(|word| !["from", "to", "start", "end"].contains(&word.as_str()));
        let has_sign = self.text.contains([':', '=']);
        if axes.len() != ends.len() || axes.len() > 2 || !(is_noun || has_sign || axes.len() == 2) {
            return None;
        }
        let end = *ends.first()?;
        let is_row = ROWS.contains(&axes.first()?.as_str());
        Some(if is_row { end } else { other_end(end) })
    }
}

/// Returns the offset and length of the earliest of `patterns` in `text`.
fn find_first(text: &str, patterns: &[&str]) -> Option<(usize, usize)> {
    patterns
        .iter()
        .filter_map(|pattern| Some((text.find(pattern)?, pattern.len())))
        .min()
}

fn is_axis(word: &str) -> bool {
    ROWS.contains(&word) || COLUMNS.contains(&word)
}

/// Infers from a matrix's top-left cell whether its rows are sources or destinations: `From \\ To`,
/// `Destination / Source`, `From → / To ↓`.
///
/// The flag is `false` if the result is a guess: a single word such as `dst` may label either the
/// first column or the first row, and one of two words may be unknown.
pub fn rows_by_corner(corner: &str) -> Option<(ColumnMeaning, bool)> {
    by_arrow(corner)
        .or_else(|| {
            SheetNote::comment(0, corner)
                .rows()
                .map(|rows| (rows, true))
        })
        .or_else(|| by_order(corner))
}

/// Infers from arrows in the top-left cell whether rows are sources or destinations: the word with
/// the down arrow labels the rows.
fn by_arrow(corner: &str) -> Option<(ColumnMeaning, bool)> {
    let parts = corner.split(['/', '\\', '|', ',', ';']);
    let (down, others): (Vec<&str>, Vec<&str>) =
        parts.partition(|part| part.contains(['↓', '⇓', '▼', '⬇']));
    let by_down = first_end(down.first()?);
    let by_other = others.first().and_then(|other| first_end(other));
    match (down.len() + others.len(), by_down, by_other) {
        (2, Some(rows), _) => Some((rows, true)),
        (2, None, Some(columns)) => Some((other_end(columns), true)),
        _ => Some((first_end(corner)?, false)),
    }
}

/// Returns the first path endpoint (source or destination) that `text` names.
fn first_end(text: &str) -> Option<ColumnMeaning> {
    lower(text).iter().find_map(|word| end(word))
}

/// Infers whether rows are sources or destinations from the order of words such as `from` and `to`
/// in the top-left cell, or from a single such word.
fn by_order(corner: &str) -> Option<(ColumnMeaning, bool)> {
    let (outside, _) = without_brackets(corner);
    let lower = lower(&outside);
    let ends: Vec<ColumnMeaning> = lower.iter().filter_map(|word| end(word)).collect();
    let has_two = lower.len() == 2 && outside.contains(['/', '\\', '|']);
    match ends[..] {
        [first, second] if first != second => Some((first, true)),
        [only] if header_keywords::end(&lower).is_some() => {
            Some((only, only == ColumnMeaning::From))
        }
        [only] if has_two => Some((only, false)),
        _ => None,
    }
}

/// Returns the path endpoint (source or destination) that `word` names, in singular or plural.
fn end(word: &str) -> Option<ColumnMeaning> {
    let field =
        header_keywords::find(word).or_else(|| header_keywords::find(word.strip_suffix('s')?));
    match word {
        // In other contexts, these words mean byte counts.
        "tx" => Some(ColumnMeaning::From),
        "rx" => Some(ColumnMeaning::To),
        _ => field.filter(|field| matches!(field, ColumnMeaning::From | ColumnMeaning::To)),
    }
}

fn other_end(end: ColumnMeaning) -> ColumnMeaning {
    if end == ColumnMeaning::From {
        ColumnMeaning::To
    } else {
        ColumnMeaning::From
    }
}

fn key(text: &str) -> Option<DirectiveKey> {
    let mut named = lower(text);
    named.retain(|word| {
        word != "1" && !header_keywords::phrases(FILLER_WORDS).any(|filler| filler == word)
    });
    let named = named.join(" ");
    let key = KEYS.iter().find(|(name, _)| *name == named);
    key.map(|(_, key)| *key)
}

/// Recognizes a multi-word key as a unit directive if it mentions a unit and its value is one:
/// `display unit: us`, but not `business unit: Europe`.
fn unit_key(text: &str, value: &str) -> Option<DirectiveKey> {
    let mentions_unit = lower(text)
        .iter()
        .any(|word| word == "unit" || word == "units");
    let is_unit = value.chars().count() > 1
        && !is_country(value, text)
        && DeclaredUnit::from_name(value).is_some();
    (mentions_unit && is_unit).then_some(DirectiveKey::Unit)
}

/// For a directive without `:` or `=`, returns `true` if the text after the key is a valid value
/// rather than prose.
fn is_value(key: DirectiveKey, value: &str) -> bool {
    let is_word = !value.is_empty() && !value.contains(char::is_whitespace);
    match key {
        DirectiveKey::Unit => DeclaredUnit::from_name(value).is_some(),
        DirectiveKey::Kind => header_keywords::way(&words(&value.to_lowercase())).is_some(),
        DirectiveKey::Decimal => ["comma", "point", "dot"].contains(&value.to_lowercase().as_str()),
        DirectiveKey::Base => is_word && value.contains('.'),
        DirectiveKey::Start => false,
    }
}

/// Trims the trailing separators that spreadsheets add to a directive's value.
fn trim_trailing_separators(value: &str) -> &str {
    let value = trimmed(value);
    let ends = [',', ';', '\t'];
    // `# decimal: ,`
    if value.chars().count() == 1 {
        value
    } else {
        trimmed(value.trim_end_matches(ends)).trim_end_matches('.')
    }
}

/// Returns `true` if a title or comment has only words that describe a table's values, and at most
/// one unit. In such a text, the unit may stand anywhere.
fn is_of_values(words: &[String], text: &str) -> bool {
    let is_unit = |word: &String| {
        word.chars().count() > 1 && DeclaredUnit::from_name(word).is_some()
            || is_country(word, text)
    };

    words.iter().filter(|word| is_unit(word)).count() <= 1
        && words
            .iter()
            .all(|word| is_unit(word) || header_keywords::is_of_values(&word.to_lowercase()))
}

/// Finds the unit that a title or comment mentions outside a directive.
fn implied_unit(text: &str, words: &[String], is_plain: bool) -> Option<DeclaredUnit> {
    let (outside, brackets) = without_brackets(text);
    brackets
        .iter()
        .find_map(|inside| unit_in_brackets(inside, text))
        .or_else(|| unit_after_in(words, text))
        .or_else(|| unit_after_punctuation(&outside, text))
        .or_else(|| unit_after_keyword(words, text))
        .or_else(|| unit_in_header(&outside))
        .or_else(|| {
            words
                .iter()
                .filter(|word| is_plain && word.chars().count() > 1)
                .find_map(|word| parse_unit(word, text))
        })
}

/// Parses `name` as a unit, unless it is the country `US` in `text`.
fn parse_unit(name: &str, text: &str) -> Option<DeclaredUnit> {
    DeclaredUnit::from_name(name).filter(|_| !is_country(name, text))
}

/// Finds a unit in brackets, as in `(us)`, `(in us)` and `(us, median)`.
fn unit_in_brackets(inside: &str, text: &str) -> Option<DeclaredUnit> {
    let inside = trimmed(inside).trim_start_matches("in ");
    let first = inside.split([',', ';']).next().unwrap_or_default();
    parse_unit(inside, text).or_else(|| parse_unit(trimmed(first), text))
}

/// Finds a unit after the word `in`, as in `delays in us`.
fn unit_after_in(words: &[String], text: &str) -> Option<DeclaredUnit> {
    words
        .iter()
        .enumerate()
        .filter(|(_, word)| word.eq_ignore_ascii_case("in"))
        .map(|(index, _)| index + 1)
        .find_map(|start| {
            let rest = words.get(start..).filter(|rest| !rest.is_empty())?;
            let before = words
                .get(start.wrapping_sub(2))
                .map_or_default(|word| word.to_lowercase());
            let mentions_values = header_keywords::is_of_values(&before)
                || header_keywords::find(&before) == Some(ColumnMeaning::Stress);
            let next = parse_unit(&rest[0], text)
                .filter(|_| mentions_values && rest[0].chars().count() > 1);
            parse_unit(&rest.join(" "), text).or(next)
        })
}

/// Finds a unit after punctuation, as in `latency, us` and `latency: us`.
fn unit_after_punctuation(outside: &str, text: &str) -> Option<DeclaredUnit> {
    let (before, last) = outside.rsplit_once([',', ';', ':', '–', '—'])?;
    parse_unit(trimmed(last), text).filter(|_| {
        words(before).iter().any(|word| {
            let word = word.to_lowercase();
            header_keywords::is_delay(&word)
                || header_keywords::find(&word) == Some(ColumnMeaning::Stress)
        })
    })
}

/// Finds a unit after the word `unit`, as in `unit us`, among other words.
fn unit_after_keyword(words: &[String], text: &str) -> Option<DeclaredUnit> {
    let index = words
        .iter()
        .position(|word| ["unit", "units"].contains(&word.to_lowercase().as_str()))?;
    let next = words.get(index + 1)?;
    parse_unit(next, text).filter(|_| next.chars().count() > 1)
}

/// Finds a unit in text written like a column name, such as `rtt_us`.
fn unit_in_header(outside: &str) -> Option<DeclaredUnit> {
    outside
        .split_whitespace()
        .filter(|part| part.contains('_'))
        .map(|header| ColumnHeader::from_header(header, 0))
        .find(|column| column.field.is_some_and(ColumnMeaning::is_delay))?
        .unit
}

/// Returns an unsupported unit in the brackets of a short title, such as `Distance (km)`.
fn odd_in_brackets(text: &str) -> Option<String> {
    let (outside, brackets) = without_brackets(text);
    let is_short = words(&outside).len() <= 3;
    brackets
        .into_iter()
        .find(|inside| is_short && is_other_unit(trimmed(inside)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(text: &str) -> SheetNote {
        SheetNote::comment(1, text)
    }

    #[test]
    fn parses_directive_variants() {
        for (text, expected) in [
            ("unit: us", Some((DirectiveKey::Unit, "us"))),
            ("Units = us,,", Some((DirectiveKey::Unit, "us"))),
            ("time unit: us", Some((DirectiveKey::Unit, "us"))),
            (
                "unit of all delays: parsecs",
                Some((DirectiveKey::Unit, "parsecs")),
            ),
            ("the unit is us", Some((DirectiveKey::Unit, "us"))),
            ("unit us", Some((DirectiveKey::Unit, "us"))),
            ("% unit: us", Some((DirectiveKey::Unit, "us"))),
            ("Einheit: us", Some((DirectiveKey::Unit, "us"))),
            ("1 unit = 0.1 ms", Some((DirectiveKey::Unit, "0.1 ms"))),
            ("kind = RTT", Some((DirectiveKey::Kind, "RTT"))),
            ("decimal = comma", Some((DirectiveKey::Decimal, "comma"))),
            ("decimal mark: ,", Some((DirectiveKey::Decimal, ","))),
            ("base = x.csv", Some((DirectiveKey::Base, "x.csv"))),
            ("start: 10:30", Some((DirectiveKey::Start, "10:30"))),
            ("display unit: us", Some((DirectiveKey::Unit, "us"))),
            ("unit tests passed", None),
            ("business unit: Europe", None),
            ("start of the measurement", None),
            ("source: unit 7", None),
        ] {
            assert_eq!(note(text).stated(), expected, "{text}");
        }
    }

    fn declared_unit(value: &str) -> Result<Option<DelayUnit>, UnknownUnit> {
        note(&format!("unit: {value}")).delay_unit()
    }

    #[test]
    fn rejects_scaled_units() {
        assert_eq!(declared_unit("1 us"), Ok(Some(DelayUnit::Us)));
        assert_eq!(
            declared_unit("0.1 ms"),
            Err(UnknownUnit("0.1 ms".to_owned()))
        );
        assert_eq!(declared_unit("microseconds (us)"), Ok(Some(DelayUnit::Us)));
    }

    #[test]
    fn infers_units_from_titles_but_not_from_prose() {
        for text in [
            "latency, us",
            "values are microseconds",
            "all values in us",
            "Latency of our sites (us)",
            "delays in us from our probes",
            "Latency between sites, µs",
            "latency: us",
            "one-way delays (in us)",
            "Delay matrix, unit us, source: lab",
            "field: rtt_us",
            "us",
        ] {
            let found = note(text).title().unit;
            assert_eq!(found, Some(DeclaredUnit::Time(DelayUnit::Us)), "{text}");
        }
        for text in [
            "measured by us",
            "by us, all",
            "pinged every 5 s",
            "latency within the US",
            "a site's delay",
            "took 250 ms",
            "every 10 ms a probe",
            "see us-east",
        ] {
            let title = note(text).title();
            assert_eq!(
                (title.unit, title.odd_unit, title.field),
                (None, None, None),
                "{text}"
            );
        }
        assert_eq!(note("Latency (US)").title().odd_unit.as_deref(), Some("US"));
        assert_eq!(
            note("there and back (ms)").title().field,
            Some(ColumnMeaning::Rtt)
        );
        assert_eq!(
            note("Distance (km)").title().odd_unit.as_deref(),
            Some("km")
        );
        for (text, is_ok) in [
            ("Packet loss (%)", false),
            ("Bandwidth between sites, Mbit/s", false),
            ("latency (ms)", true),
            ("jitter (us) is left out", true),
            ("loss: 0.1 %", true),
        ] {
            let found = note(text).check_subject(ColumnMeaning::Delay).is_ok();
            assert_eq!(found, is_ok, "{text}");
        }
        let found = note("latencies measured by ping").title().field;
        assert_eq!(found, Some(ColumnMeaning::Rtt));
        assert_eq!(note("measured by ping on Monday").title().field, None);
    }

    #[test]
    fn detects_row_orientation() {
        for (text, expected) in [
            ("rows: senders", Some(ColumnMeaning::From)),
            ("rows = destinations", Some(ColumnMeaning::To)),
            ("Columns are the senders", Some(ColumnMeaning::To)),
            ("row = from, column = to", Some(ColumnMeaning::From)),
            ("rows: 9", None),
            ("note: rows: senders", None),
            ("two rows to check", None),
        ] {
            assert_eq!(note(text).rows(), expected, "{text}");
        }
        for (corner, expected) in [
            ("From \\ To", Some((ColumnMeaning::From, true))),
            ("To \\ From", Some((ColumnMeaning::To, true))),
            ("Destination / Source (ms)", Some((ColumnMeaning::To, true))),
            ("dst", Some((ColumnMeaning::To, false))),
            ("Source region", Some((ColumnMeaning::From, true))),
            ("From → / To ↓", Some((ColumnMeaning::To, true))),
            ("To → / From ↓", Some((ColumnMeaning::From, true))),
            ("From ↓ To →", Some((ColumnMeaning::From, false))),
            ("From (columns), to (rows)", Some((ColumnMeaning::To, true))),
            ("Ziel \\ Quelle", Some((ColumnMeaning::To, true))),
            ("Towards / From", Some((ColumnMeaning::To, true))),
            ("rx\\tx", Some((ColumnMeaning::To, true))),
            ("Whence / To", Some((ColumnMeaning::To, false))),
            ("latency", None),
            ("", None),
        ] {
            assert_eq!(rows_by_corner(corner), expected, "{corner}");
        }
    }
}
