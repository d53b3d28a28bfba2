//! Parses fping output. Each line names its target, so lines can be parsed independently.

use serde_json::Value;

use super::PingProblem;
use super::error::unknown;
use super::host_results::PingedHost;
use super::reply::{self, json_time, milliseconds};
use crate::address_list::parse_address;
use crate::csv::delay_cell;
use crate::error::Problem;
use longhaul_core::units::Rtt;

pub(super) enum FpingEvent {
    /// A round-trip time, or `None` for a lost probe.
    Probe(Option<Rtt>),
    Duplicate,
    /// The final line of `fping -C`, which lists all probes of the run.
    List(Vec<Option<Rtt>>),
    /// The final line of `fping -c`, or an interval summary of `fping -Q`.
    Summary {
        sent: Option<u64>,
        answered: Option<u64>,
        average: Option<Rtt>,
    },
}

/// Parses a line. Returns `None` if it is not fping output.
pub(super) fn line(line: &str) -> Result<Option<(PingedHost, FpingEvent)>, Problem> {
    let Some((host, rest)) = split_host(line) else {
        return Ok(None);
    };
    let event = if let Some(probes) = rest.strip_prefix(": ") {
        self::probes(probes.trim_start(), line)?
    } else if rest == "is unreachable" {
        Some(FpingEvent::Probe(None))
    } else if rest == "is alive" || rest.starts_with("is alive (") {
        let time = elapsed(rest).ok_or(PingProblem::AliveOnly)?;
        Some(FpingEvent::Probe(Some(milliseconds(time)?)))
    } else if let Some(time) = elapsed(rest).filter(|time| rest == format!("({time} ms)")) {
        // With `-a -e`, fping omits "is alive".
        Some(FpingEvent::Probe(Some(milliseconds(time)?)))
    } else {
        None
    };
    Ok(event.map(|event| (host, event)))
}

/// Splits the target host off the start of a line. With `-A` and either `-d` or `-n`, fping prints
/// it as `name (address)`.
fn split_host(line: &str) -> Option<(PingedHost, &str)> {
    let (name, rest) = line.split_once(char::is_whitespace)?;
    let rest = rest.trim_start();
    if let Some(inside) = rest.strip_prefix('(')
        && let Some((shown, after)) = inside.split_once(')')
        && let Some(address) = parse_address(shown)
    {
        return Some((PingedHost::new(name, Some(address)), after.trim_start()));
    }
    Some((PingedHost::new(name, parse_address(name)), rest))
}

/// Extracts the number in `(0.05 ms)`.
fn elapsed(text: &str) -> Option<&str> {
    let (before, _) = text.split_once("ms)")?;
    let (_, time) = before.rsplit_once('(')?;
    Some(time.trim()).filter(|time| delay_cell::looks_like_number(time))
}

/// Parses the probe results that follow `target :` in a line.
fn probes(text: &str, line: &str) -> Result<Option<FpingEvent>, Problem> {
    if let Some(counts) = text.strip_prefix("xmt/rcv/%") {
        let mut numbers = counts
            .split(|c: char| !c.is_ascii_digit())
            .filter_map(|count| count.parse().ok());
        return Ok(Some(FpingEvent::Summary {
            sent: numbers.next(),
            answered: numbers.next(),
            average: reply::average(counts).map(milliseconds).transpose()?,
        }));
    }
    if text.starts_with("duplicate for") {
        return Ok(Some(FpingEvent::Duplicate));
    }
    if text.starts_with('[') {
        let mut fields = text.split(',').map(str::trim).skip(1);
        let time = match (fields.next(), fields.next()) {
            (Some(field), _) if field.starts_with("timed out") => None,
            (Some(_), Some(time)) => {
                let (time, _) = time.split_once("ms").ok_or_else(|| unknown(line))?;
                Some(milliseconds(time)?)
            }
            _ => return Err(unknown(line)),
        };
        return Ok(Some(FpingEvent::Probe(time)));
    }
    let words = text.split_whitespace();
    if !words.clone().all(is_sample) {
        return Ok(None);
    }
    let samples = words.map(|word| (word != "-").then(|| milliseconds(word)).transpose());
    Ok(Some(FpingEvent::List(samples.collect::<Result<_, _>>()?)))
}

fn is_sample(word: &str) -> bool {
    word == "-" || delay_cell::looks_like_number(word)
}

/// Parses a line of `fping -J` output, such as `{"resp": {"host": "10.0.0.2", "seq": 0, "size": 64,
/// "rtt": 0.052}}`.
pub(super) fn json(document: &Value) -> Result<Option<(PingedHost, FpingEvent)>, Problem> {
    let (kind, content) = document
        .as_object()
        .and_then(|object| object.iter().next())
        .filter(|(_, content)| content.is_object())
        .ok_or_else(|| unknown(&document.to_string()))?;
    // The global statistics have no host.
    let Some(name) = content["host"].as_str() else {
        return Ok(None);
    };
    let event = match kind.as_str() {
        "resp" => {
            let time = json_time(&content["rtt"])?;
            FpingEvent::Probe(Some(time.ok_or_else(|| unknown(&document.to_string()))?))
        }
        "timeout" => FpingEvent::Probe(None),
        "summary" => FpingEvent::Summary {
            sent: content["xmt"].as_u64(),
            answered: content["rcv"].as_u64(),
            average: json_time(&content["rttAvg"])?.filter(|_| content["rcv"] != 0),
        },
        "vSum" => {
            let values = content["values"].as_array().into_iter().flatten();
            FpingEvent::List(values.map(json_time).collect::<Result<_, _>>()?)
        }
        _ => return Ok(None),
    };
    let padded = format!("{name} ");
    Ok(split_host(&padded).map(|(host, _)| (host, event)))
}

/// Returns `true` if the line is the time of day that `-Q` prints before each interval.
pub(super) fn starts_interval(line: &str) -> bool {
    matches!(line.as_bytes(), [b'[', _, _, b':', _, _, b':', _, _, b']'])
}
