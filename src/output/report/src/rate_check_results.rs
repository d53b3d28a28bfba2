//! Formats the results of the link rate check as text and JSON.

use serde::Serialize;

use super::heat_map::{name_or_empty, node_name};
use longhaul_core::message::Message;
use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::NodeName;
use longhaul_core::units::Rate;
use longhaul_measure::PathRateResult;

/// Maximum number of paths listed per line.
const MAX_LISTED: usize = 5;

/// Describes which paths reach their intended rate, which miss it, and which could not be
/// saturated. Empty if no rates were measured.
pub(crate) fn rate_messages(names: &[NodeName], rates: &[PathRateResult]) -> Vec<Message> {
    let mut matching = 0;
    let mut wrong = Vec::new();
    let mut unknown = Vec::new();
    for path in rates {
        let [from, to] = [path.from, path.to].map(|node| OneLine(node_name(names, node)));
        match &path.found {
            Ok(found) if path.is_wrong() => wrong.push(format!(
                "{from} → {to} carries {} instead of {}",
                rounded(*found),
                path.intended
            )),
            Ok(_) => matching += 1,
            Err(why) => unknown.push(format!("{from} → {to}: {}", OneLine(why))),
        }
    }
    let mut lines = Vec::new();
    if matching > 0 {
        let subject = if matching == 1 {
            "1 saturated path reaches its"
        } else {
            &format!("{matching} saturated paths reach their")
        };
        lines.push(Message::result(format!(
            "rates: {subject} intended rate within 10 %"
        )));
    }
    if !wrong.is_empty() {
        lines.push(Message::result(format!(
            "rates outside the tolerance: {}",
            first_few(&wrong)
        )));
    }
    if !unknown.is_empty() {
        lines.push(Message::warning(format!(
            "rates were not judged: {}",
            first_few(&unknown)
        )));
    }
    lines
}

fn first_few(all: &[String]) -> String {
    let shown = all[..all.len().min(MAX_LISTED)].join("; ");
    match all.len().saturating_sub(MAX_LISTED) {
        0 => shown,
        more => format!("{shown}; and {more} more"),
    }
}

/// Rounds a rate to three significant digits.
pub(crate) fn rounded(rate: Rate) -> Rate {
    let bits = rate.bits_per_second();
    let unit = 10u64.pow(bits.max(1).ilog10().saturating_sub(2));
    Rate::from_bits_per_second((bits + unit / 2) / unit * unit)
}

/// The JSON entry for the rate of a path's bottleneck link.
#[derive(Serialize)]
pub(super) struct RateEntry<'a> {
    from: &'a str,
    to: &'a str,
    intended_bits_per_second: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    measured_bits_per_second: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    not_judged: Option<&'a str>,
    wrong: bool,
}

impl<'a> RateEntry<'a> {
    pub(super) fn new(names: &'a [NodeName], path: &'a PathRateResult) -> Self {
        let found = path.found.as_ref();
        Self {
            from: name_or_empty(names, path.from),
            to: name_or_empty(names, path.to),
            intended_bits_per_second: path.intended.bits_per_second(),
            measured_bits_per_second: found.ok().map(|rate| rate.bits_per_second()),
            not_judged: found.err().map(String::as_str),
            wrong: path.is_wrong(),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::test_fixtures::numbered;
    use longhaul_core::message::texts;

    fn mbit(rate: &str) -> Rate {
        format!("{rate}mbit").parse().unwrap()
    }

    fn path(found: Result<Rate, String>) -> PathRateResult {
        PathRateResult {
            from: 0,
            to: 1,
            intended: mbit("10"),
            found,
        }
    }

    #[test]
    fn groups_rates_by_outcome() {
        let matching = path(Ok(mbit("9.7")));
        let wrong = path(Ok(mbit("6.2345")));
        let unknown = path(Err("no answer".to_owned()));
        let names = numbered(2);
        assert_eq!(texts(rate_messages(&names, &[])), Vec::<String>::new());
        let lines = texts(rate_messages(
            &names,
            &[matching.clone(), matching, wrong, unknown],
        ));
        assert_eq!(
            lines,
            [
                "rates: 2 saturated paths reach their intended rate within 10 %",
                "rates outside the tolerance: n1 → n2 carries 6.23mbit instead of 10mbit",
                "warning: rates were not judged: n1 → n2: no answer",
            ]
        );
    }
}
