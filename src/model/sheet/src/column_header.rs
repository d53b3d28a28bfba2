//! [`ColumnHeader`]: the quantity, unit and delay kind (one-way or round-trip) parsed from a column
//! header, a matrix's top-left cell or a key.

use super::error::SheetErrorKind;
use super::header_keywords::{self, DelayKind};
use super::words::{is_country, lower, without_brackets, words};
use longhaul_core::sanitize::excerpt;
use longhaul_core::units::{DeclaredUnit, DelayUnit};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ColumnMeaning {
    From,
    To,
    /// A delay, one-way unless the file says otherwise.
    Delay,
    Rtt,
    /// The delay of the reverse path.
    Back,
    Jitter,
    Loss,
    Rate,
    Time,
    /// The name of a node, city or service.
    Name,
    Region,
    /// Degrees north.
    Latitude,
    /// Degrees east.
    Longitude,
    Address,
    Request,
    Response,
    /// Traffic in both directions combined.
    Stress,
    /// Server-side processing time of a request.
    Work,
    /// Number of samples, packets or nodes.
    Count,
    Hops,
    /// Smallest or largest of several samples.
    Extreme,
    /// A column that gives each row's unit.
    Unit,
    /// Metadata that is neither a name nor a value, such as an id or a provider.
    Remark,
}

/// Units that appear in headers but are not supported for any field.
const OTHER_UNITS: &str = "minutes, minute, mins, hours, hour, hrs, days, ticks, cycles, jiffies, ps, picoseconds, km, miles, meters";

/// Units of latitudes and longitudes.
const DEGREES: [&str; 10] = [
    "deg", "degree", "degrees", "decimal", "dd", "wgs84", "n", "e", "x", "y",
];

pub(crate) fn is_other_unit(word: &str) -> bool {
    let word = word.to_lowercase();
    header_keywords::phrases(OTHER_UNITS).any(|unit| unit == word)
}

impl ColumnMeaning {
    pub fn name(self) -> &'static str {
        header_keywords::WORDS
            .iter()
            .find(|(field, _)| *field == self)
            .and_then(|(_, list)| header_keywords::phrases(list).next())
            .unwrap_or_default()
    }

    /// Returns whether `unit` is valid for this field, or `None` if the field has no units.
    pub fn takes(self, unit: DeclaredUnit) -> Option<bool> {
        match self {
            Self::Delay
            | Self::Rtt
            | Self::Back
            | Self::Jitter
            | Self::Time
            | Self::Extreme
            | Self::Work => Some(matches!(unit, DeclaredUnit::Time(_))),
            Self::Loss => Some(unit == DeclaredUnit::PerCent),
            Self::Rate => Some(matches!(unit, DeclaredUnit::Rate(_))),
            Self::Request | Self::Response | Self::Stress => {
                Some(matches!(unit, DeclaredUnit::Bytes(_)))
            }
            _ => None,
        }
    }

    /// Lists the valid units of this field, for error messages.
    pub fn units(self) -> &'static str {
        match self {
            Self::Loss => "%",
            Self::Rate => "kbit, mbit or gbit",
            Self::Request | Self::Response | Self::Stress => "bytes, KB, MB or GB",
            Self::Latitude | Self::Longitude => "degrees",
            _ => "ms, us, s or ns",
        }
    }

    /// Returns `true` if the field is a one-way delay or a round-trip time.
    pub(crate) fn is_delay(self) -> bool {
        matches!(self, Self::Delay | Self::Rtt)
    }

    /// Returns `true` if the field is a delay in either direction or a round-trip time.
    fn is_any_delay(self) -> bool {
        matches!(self, Self::Delay | Self::Rtt | Self::Back)
    }

    /// Returns the plural name of the quantity, for error messages.
    pub const fn plural(self) -> &'static str {
        match self {
            Self::Loss => "losses",
            Self::Rate => "rates",
            Self::Jitter => "jitters",
            _ => "delays",
        }
    }

    /// Returns `true` if values of this field need a unit.
    fn has_units(self) -> bool {
        self.takes(DeclaredUnit::PerCent).is_some()
            || matches!(self, Self::Latitude | Self::Longitude)
    }

    /// Returns an example header for this field.
    const fn example(self) -> &'static str {
        match self {
            Self::Loss => "loss_%",
            Self::Rate => "rate_mbit",
            Self::Jitter => "jitter_ms",
            Self::Rtt => "rtt_ms",
            Self::Time => "time_s",
            Self::Work => "work_ms",
            Self::Request | Self::Response | Self::Stress => "traffic_KB",
            Self::Latitude => "latitude",
            Self::Longitude => "longitude",
            _ => "delay_ms",
        }
    }
}

/// A parsed column header: its meaning and the unit of its values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ColumnHeader {
    /// The meaning of the column; `None` if the header contains no known word.
    pub field: Option<ColumnMeaning>,
    /// The unit in the header: `us` in `delay_us`, `delay (us)`, `RTT [us]` and `latency in us`.
    pub unit: Option<DeclaredUnit>,
    /// An unknown or ambiguous unit, such as `ticks` in `delay (ticks)`.
    pub odd_unit: Option<String>,
    /// An unknown word that may be a unit or change the quantity, such as `rank` in `latency_rank`.
    pub strange: Option<String>,
    /// Whether the header declares one-way delays or round-trip times, if it declares either.
    pub way: Option<DelayKind>,
    pub text: String,
    /// The 0-based column index.
    pub place: usize,
}

impl ColumnHeader {
    /// Parses a column header, the top-left cell of a matrix, or a key.
    pub fn from_header(text: &str, index: usize) -> Self {
        let (outside, brackets) = without_brackets(text);
        let mut words = words(&outside);
        let mut unit = None;
        let mut odd_unit = None;
        for inside in &brackets {
            match HeaderBracketContent::parse(inside, text) {
                HeaderBracketContent::Unit(named, others) => {
                    unit = unit.or(named);
                    words.extend(others);
                }
                HeaderBracketContent::Odd(odd) => odd_unit = odd_unit.or(Some(odd)),
                HeaderBracketContent::Remark => {}
            }
        }
        if unit.is_none() {
            let (taken, odd) = take_unit(&mut words, text);
            unit = taken;
            odd_unit = odd_unit.or(odd);
        }
        let words: Vec<String> = lowercased(&words);
        let field = match unit {
            // The header consists only of a unit.
            Some(DeclaredUnit::Time(_)) if words.is_empty() => Some(ColumnMeaning::Delay),
            Some(DeclaredUnit::Rate(_)) if words.is_empty() => Some(ColumnMeaning::Rate),
            _ => header_keywords::field(&words),
        };
        if let (Some(meaning), Some(named)) = (field, unit)
            && meaning.takes(named) == Some(false)
        {
            unit = None;
            odd_unit = brackets.first().cloned();
        }
        odd_unit = odd_unit.filter(|odd| {
            let is_degrees = matches!(
                field,
                Some(ColumnMeaning::Latitude | ColumnMeaning::Longitude)
            ) && DEGREES.contains(&odd.to_lowercase().as_str());
            unit.is_none()
                && !is_degrees
                && field.map_or(is_other_unit(odd), ColumnMeaning::has_units)
        });
        let strange = header_keywords::strange(&words, unit.is_some())
            .filter(|_| field.is_some_and(ColumnMeaning::has_units))
            .cloned();
        Self {
            field,
            unit,
            odd_unit,
            strange,
            way: header_keywords::way(&words),
            text: excerpt(text),
            place: index,
        }
    }

    /// Returns the time unit in the header, if any.
    pub fn delay_unit(&self) -> Result<Option<DelayUnit>, SheetErrorKind> {
        self.unit_for(ColumnMeaning::Delay)
            .map(|unit| unit.and_then(DeclaredUnit::time))
    }

    /// Returns the unit in the header if it is valid for `meaning`. Fails on unknown units and
    /// words.
    pub fn unit_for(&self, meaning: ColumnMeaning) -> Result<Option<DeclaredUnit>, SheetErrorKind> {
        if let Some(unit) = &self.odd_unit {
            return Err(SheetErrorKind::OddUnit {
                unit: excerpt(unit),
                column: self.text.clone(),
                known: meaning.units(),
            });
        }
        if let Some(word) = &self.strange {
            let example = self.field.unwrap_or(meaning).example();
            return Err(SheetErrorKind::StrangeWord {
                word: excerpt(word),
                column: self.text.clone(),
                example,
            });
        }
        Ok(self.unit.filter(|unit| meaning.takes(*unit) == Some(true)))
    }

    /// Returns `true` if the text mentions delays or round trips.
    pub fn mentions_delays(&self) -> bool {
        lower(&self.text)
            .iter()
            .any(|word| header_keywords::is_delay(word))
    }

    /// Fails if this text, a table's top-left cell or title, names a quantity other than `wanted`.
    pub fn check_subject(&self, wanted: ColumnMeaning) -> Result<(), SheetErrorKind> {
        let is_other = self.field.is_some_and(|meaning| {
            let is_quantity = meaning == ColumnMeaning::Hops
                || meaning.has_units()
                    && !matches!(meaning, ColumnMeaning::Time | ColumnMeaning::Extreme);
            is_quantity && meaning != wanted && !(meaning.is_any_delay() && wanted.is_any_delay())
        });
        if is_other {
            return Err(SheetErrorKind::OtherQuantity {
                column: self.text.clone(),
                wanted: wanted.plural(),
            });
        }
        Ok(())
    }

    /// Ranks a column that names the source or destination of a path; the lowest rank is preferred,
    /// so `from` wins over `source_id`. Returns `None` for any other column.
    pub fn naming(&self) -> Option<usize> {
        header_keywords::end(&lower(&self.text)).map(|(_, rank)| rank)
    }
}

enum HeaderBracketContent {
    /// Brackets that contain a unit or other known header words, as in `(ms, one-way)`.
    Unit(Option<DeclaredUnit>, Vec<String>),
    /// An unknown or ambiguous unit.
    Odd(String),
    Remark,
}

impl HeaderBracketContent {
    fn parse(inside: &str, header: &str) -> Self {
        let inside = super::trimmed(inside);
        let inside = inside.strip_prefix("in ").unwrap_or(inside);
        if is_country(inside, header) {
            return Self::Odd(inside.to_owned());
        }
        if let Some(unit) = DeclaredUnit::from_name(inside) {
            return Self::Unit(Some(unit), vec![]);
        }
        let words = words(inside);
        let (units, others): (Vec<&String>, Vec<&String>) = words
            .iter()
            .partition(|word| DeclaredUnit::from_name(word).is_some() && !is_country(word, header));
        let all_known = others.iter().all(|word| {
            let word = word.to_lowercase();
            header_keywords::find(&word).is_some()
                || header_keywords::is_of_values(&word)
                || header_keywords::way(&[word]).is_some()
        });
        match (&units[..], all_known) {
            ([] | [_], true) => {
                let unit = units.first().and_then(|unit| DeclaredUnit::from_name(unit));
                Self::Unit(unit, others.into_iter().cloned().collect())
            }
            ([], false) if is_remark(inside, &words) => Self::Remark,
            _ => Self::Odd(inside.to_owned()),
        }
    }
}

/// Returns `true` if unknown words in brackets are a remark, such as a location, rather than a
/// unit.
fn is_remark(inside: &str, words: &[String]) -> bool {
    let is_lower = inside.chars().all(|c| c.is_lowercase() || c == '/');
    let has_digit = words.len() == 1 && inside.contains(|c: char| c.is_ascii_digit());
    let is_garbled = inside.contains([char::REPLACEMENT_CHARACTER, '?', 'µ', 'μ']);
    words.len() > 1 || !(is_lower || has_digit || is_garbled || is_other_unit(inside))
}

/// Removes and returns the unit in a header's words, either at the end (`delay_us`) or inside
/// (`latency_us_p50`). An unknown or ambiguous unit is returned as the second value.
fn take_unit(words: &mut Vec<String>, header: &str) -> (Option<DeclaredUnit>, Option<String>) {
    split_unit_suffix(words);
    split_statistic(words);
    let ends = (1..=3.min(words.len()))
        .rev()
        .map(|length| words.len() - length..words.len());
    let inner = (0..words.len().saturating_sub(1))
        .rev()
        .filter(|index| words[*index].chars().count() > 1);
    for range in ends
        .chain(inner.map(|index| index..index + 1))
        .collect::<Vec<_>>()
    {
        let name = words[range.clone()].join(" ");
        let Some(unit) = DeclaredUnit::from_name(&name) else {
            continue;
        };
        let mut others = words.clone();
        others.drain(range.clone());
        let fits = match header_keywords::field(&lowercased(&others)) {
            Some(meaning) => meaning.takes(unit) == Some(true),
            None if others.is_empty() => name.chars().count() > 1,
            None => name.chars().count() > 1 && range.end == words.len(),
        };
        if !fits {
            continue;
        }
        // `us_latency` may be the latency of a country.
        let is_ambiguous =
            is_country(&name, header) || range.start == 0 && name == "us" && !others.is_empty();
        *words = others;
        return if is_ambiguous {
            (None, Some(name))
        } else {
            (Some(unit), None)
        };
    }
    let last = words.last().filter(|last| is_other_unit(last));
    let odd = last.cloned();
    if odd.is_some() {
        words.pop();
    }
    (None, odd)
}

fn lowercased(words: &[String]) -> Vec<String> {
    words.iter().map(|word| word.to_lowercase()).collect()
}

/// Splits a trailing unit off words such as `latencyms` and `RTTus`.
fn split_unit_suffix(words: &mut Vec<String>) {
    let Some(last) = words.last().cloned() else {
        return;
    };
    let lower = last.to_lowercase();
    let stem = ["usec", "msec", "nsec", "us", "ms", "ns"]
        .iter()
        .find_map(|unit| lower.strip_suffix(unit));
    if let Some(stem) = stem
        && (header_keywords::is_delay(stem) || ["ping", "owd", "jitter"].contains(&stem))
        && last.is_char_boundary(stem.len())
    {
        let (stem, unit) = last.split_at(stem.len());
        words.pop();
        words.extend([stem.to_owned(), unit.to_owned()]);
    }
}

/// Splits a leading statistic off words such as `avgrtt` and `minlatency`.
fn split_statistic(words: &mut Vec<String>) {
    for index in 0..words.len() {
        let lower = words[index].to_lowercase();
        let parts = ["avg", "mean", "median", "min", "max"]
            .into_iter()
            .find_map(|statistic| Some([statistic, lower.strip_prefix(statistic)?]))
            .filter(|[_, quantity]| header_keywords::is_delay(quantity));
        if let Some(parts) = parts {
            words.splice(index..=index, parts.map(str::to_owned));
            return;
        }
    }
}

#[cfg(test)]
mod tests;
