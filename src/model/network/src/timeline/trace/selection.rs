//! [`TraceSelection`]: a time window and a filter of paths, as the user gives them.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use jiff::tz::TimeZone;

use crate::timeline::timestamp::Timestamp;
use longhaul_core::sanitize::excerpt;
use longhaul_core::topology::{NameError, NodeName, lookup};
use longhaul_core::units::parse_time;

#[derive(Debug, thiserror::Error)]
pub enum SelectionError {
    #[error(
        "`{0}` is not a time; write a date such as 2026-11-17, 2026-11-17T14:00 (UTC) or \
         2026-11-17T14:00+01:00, or a duration such as 90m or 2d"
    )]
    Time(String),
    #[error(
        "the trace has no dates, so `{0}` cannot select a part of it; give --since and --until as \
         offsets from its start, such as 90s"
    )]
    NoDates(String),
    #[error("--since ({since}) is not before --until ({until}); change one of them")]
    Reversed { since: String, until: String },
    #[error("--path: the trace has no node `{name}`; {hint}")]
    UnknownNode { name: NodeName, hint: String },
    #[error("--path: no line of the trace is for `{0}`; name another path")]
    UnknownPath(PathFilter),
    #[error("--path: `{0}` fits the trace's node names in several ways; give each path as FROM,TO")]
    AmbiguousPath(PathFilter),
    #[error(
        "nothing is selected {window}; the trace runs from {first} to {last}, so change --since, \
         --until or --path"
    )]
    Nothing {
        window: String,
        first: String,
        last: String,
    },
    #[error(
        "nothing was recorded {period}, although the trace runs from {first} to {last}; choose \
         another period with --since and --until"
    )]
    Gap {
        period: String,
        first: String,
        last: String,
    },
    #[error("the trace has no lines for paths; only `longhaul replay` takes it")]
    NoPaths,
    #[error("--since cannot skip this change of a link; replay the trace from its start")]
    SkippedLink,
    #[error("a trace with `# base:` cannot stand for a matrix; pass it to `longhaul replay`")]
    Base,
    #[error("--path names the nodes of the matrix; name at least two, as in `--path paris,tokyo`")]
    SingleNode,
    #[error(
        "no delay was measured between `{0}` and `{1}`; choose another time with --since and \
         --until, or name the nodes to keep with --path"
    )]
    NoDelay(NodeName, NodeName),
}

/// The part of a trace to use. The default is all of it.
#[derive(Debug, Clone, Default)]
pub struct TraceSelection {
    pub since: Option<TimeBound>,
    /// The first time after the window.
    pub until: Option<TimeBound>,
    pub paths: Vec<PathFilter>,
    /// The current time, since the Unix epoch.
    pub now: Duration,
    /// The zone of the trace's dates that have none. The default is UTC.
    pub zone: Option<TimeZone>,
    /// The time before `since` whose samples a scan also passes on, for comparison.
    pub lookback: Duration,
}

impl TraceSelection {
    pub fn is_given(&self) -> bool {
        self.has_window() || !self.paths.is_empty()
    }

    pub(super) fn has_window(&self) -> bool {
        self.since.is_some() || self.until.is_some()
    }

    /// Returns the ends of the window in nanoseconds, as the trace counts them.
    pub(super) fn window(&self, has_dates: bool) -> Result<[Option<u128>; 2], SelectionError> {
        let mut window = [None; 2];
        let mut date = None;
        for (end, bound) in window.iter_mut().zip([&self.since, &self.until]) {
            let Some(bound) = bound else { continue };
            *end = Some(match (bound.kind, date) {
                (BoundKind::Duration(offset), _) if !has_dates => offset,
                _ if !has_dates => return Err(SelectionError::NoDates(bound.to_string())),
                (BoundKind::Date(time), _) => *date.insert(time),
                (BoundKind::Duration(length), Some(start)) => length.saturating_add(start),
                (BoundKind::Duration(age) | BoundKind::Ago(age), _) => {
                    self.now.as_nanos().saturating_sub(age)
                }
            });
        }
        Ok(window)
    }

    /// Returns the nodes that the filters name. Fails if one is not `known`.
    pub(super) fn named_nodes(&self, known: &[NodeName]) -> Result<Vec<&NodeName>, SelectionError> {
        let mut named = Vec::new();
        for filter in &self.paths {
            named.extend(filter.nodes(known)?);
        }
        Ok(named)
    }
}

/// One end of a time window.
#[derive(Debug, Clone)]
pub struct TimeBound {
    text: String,
    kind: BoundKind,
}

/// A time in nanoseconds.
#[derive(Debug, Clone, Copy)]
enum BoundKind {
    Date(u128),
    Ago(u128),
    /// An offset in a trace without dates, the length of a window that starts at a date, or an age.
    Duration(u128),
}

impl TimeBound {
    /// Returns `true` for a bare duration such as `10m`.
    pub fn is_duration(&self) -> bool {
        matches!(self.kind, BoundKind::Duration(_))
    }
}

impl FromStr for TimeBound {
    type Err = SelectionError;

    fn from_str(text: &str) -> Result<Self, SelectionError> {
        let text = text.trim();
        let age = text.strip_suffix("ago");
        let kind = match (Timestamp::parse(age.unwrap_or(text), None), age) {
            _ if is_compact_date(text) => return Err(SelectionError::Time(excerpt(text))),
            (Ok(Timestamp::Clock(ns)), None) if !is_duration(text) => BoundKind::Date(ns),
            (Ok(time), None) => BoundKind::Duration(time.nanos()),
            (Ok(time), Some(age)) if is_duration(age) || !time.is_clock() => {
                BoundKind::Ago(time.nanos())
            }
            _ if text == "now" => BoundKind::Ago(0),
            _ => return Err(SelectionError::Time(excerpt(text))),
        };
        Ok(Self {
            text: text.to_owned(),
            kind,
        })
    }
}

/// Returns `true` for a date such as `20261117`, which would otherwise count as seconds.
fn is_compact_date(text: &str) -> bool {
    let number = text.parse::<u32>().unwrap_or_default();
    let (year, month, day) = (number / 10_000, number / 100 % 100, number % 100);
    (2000..2100).contains(&year) && (1..=12).contains(&month) && (1..=31).contains(&day)
}

/// Returns `true` for a duration such as `20000d`, but not for a Unix time such as `1700000000s`.
fn is_duration(text: &str) -> bool {
    const UNIX_TIME_DIGITS: usize = 10;
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    digits < UNIX_TIME_DIGITS && parse_time(text, None).is_ok()
}

impl fmt::Display for TimeBound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PathFilter {
    text: String,
    /// All that the text can mean, as a name may contain `,` or `+`. The usual meaning is first.
    patterns: Vec<PathPattern>,
}

impl PathFilter {
    /// Returns the sender and the receiver of `FROM,TO`.
    pub fn direction(&self) -> Option<[&NodeName; 2]> {
        match self.patterns.first() {
            Some(PathPattern::Direction(from, to)) => Some([from, to]),
            _ => None,
        }
    }

    pub(super) fn matches(&self, from: &NodeName, to: &NodeName) -> bool {
        self.patterns
            .iter()
            .any(|pattern| pattern.matches(from, to))
    }

    /// Returns the nodes of the only pattern that has just `known` ones.
    fn nodes(&self, known: &[NodeName]) -> Result<[&NodeName; 2], SelectionError> {
        let mut fitting = Vec::new();
        let mut unknown = Vec::new();
        for nodes in self.patterns.iter().map(PathPattern::nodes) {
            match nodes.into_iter().find(|name| !known.contains(name)) {
                Some(name) => unknown.push(name),
                None => fitting.push(nodes),
            }
        }
        match (fitting.as_slice(), unknown.first().copied()) {
            ([nodes], _) => Ok(*nodes),
            ([], Some(name)) => {
                let known: Vec<&str> = known.iter().map(NodeName::as_str).collect();
                Err(SelectionError::UnknownNode {
                    name: name.clone(),
                    hint: lookup::suggest_or_list(name.as_str(), &known),
                })
            }
            _ => Err(SelectionError::AmbiguousPath(self.clone())),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum PathPattern {
    /// `paris`: all paths from and to a node.
    Node(NodeName),
    /// `paris+tokyo`: both directions.
    Pair(NodeName, NodeName),
    /// `paris,tokyo`: from the first node to the second.
    Direction(NodeName, NodeName),
}

impl PathPattern {
    fn matches(&self, from: &NodeName, to: &NodeName) -> bool {
        match self {
            Self::Node(node) => node == from || node == to,
            Self::Pair(first, second) => [[from, to], [to, from]].contains(&[first, second]),
            Self::Direction(first, second) => first == from && second == to,
        }
    }

    fn nodes(&self) -> [&NodeName; 2] {
        match self {
            Self::Node(node) => [node, node],
            Self::Pair(first, second) | Self::Direction(first, second) => [first, second],
        }
    }
}

impl FromStr for PathFilter {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        let mut patterns = Vec::new();
        for (index, separator) in text.match_indices(',').chain(text.match_indices('+')) {
            if let Ok(first) = text[..index].parse::<NodeName>()
                && let Ok(second) = text[index + 1..].parse::<NodeName>()
            {
                patterns.push(match separator {
                    "," => PathPattern::Direction(first, second),
                    _ => PathPattern::Pair(first, second),
                });
            }
        }
        match text.parse::<NodeName>() {
            Ok(node) => patterns.push(PathPattern::Node(node)),
            Err(error) if patterns.is_empty() => return Err(error),
            Err(_) => {}
        }
        Ok(Self {
            text: text.to_owned(),
            patterns,
        })
    }
}

impl fmt::Display for PathFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
