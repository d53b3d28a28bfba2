//! Parses ping output in any language by its structure: numbers after `=`, millisecond units and
//! addresses.

use std::net::IpAddr;

use serde_json::Value;

use super::PingProblem;
use crate::address_list::parse_address;
use crate::csv::delay_cell;
use crate::error::{Kind, Problem};
use longhaul_core::units::{DelayUnit, Rtt};

/// Spellings of the unit "milliseconds" in the translations of iputils and Windows.
const MILLISECONDS: [&str; 8] = ["ms", "msec", "mts", "мс", "мсек", "毫秒", "ミリ秒", "მწმ"];

/// The character that replaces non-UTF-8 bytes, which occur in Windows output in the console's code
/// page.
const GARBLED: char = char::REPLACEMENT_CHARACTER;

#[derive(Debug, PartialEq)]
pub(super) struct PingReply {
    pub(super) time: Rtt,
    /// The probe's sequence number, if the line has one.
    pub(super) sequence: Option<u64>,
    pub(super) from: Option<IpAddr>,
    /// True if the program marked the reply as a duplicate.
    pub(super) duplicate: bool,
    /// True if the line ends with a parenthesized remark such as `(DUP!)`, which is how ping marks
    /// duplicates in every language.
    pub(super) has_remark: bool,
}

/// A field of the form `key=number unit` or `key<number unit`.
struct ReplyField<'a> {
    key: &'a str,
    number: &'a str,
    below: bool,
    in_ms: bool,
}

impl ReplyField<'_> {
    fn is_ttl(&self) -> bool {
        self.key.eq_ignore_ascii_case("ttl") || self.key == "hlim"
    }
}

/// Parses a reply line. Returns `None` for any other line.
///
/// Unix writes `64 bytes from 10.0.0.2: icmp_seq=1 ttl=64 time=10.1 ms`, and Windows writes `Reply
/// from 10.0.0.2: bytes=32 time<1ms TTL=64`. The words vary with the language.
pub(super) fn reply(line: &str) -> Result<Option<PingReply>, Problem> {
    let fields = fields(line);
    let timed: Vec<&ReplyField<'_>> = fields.iter().filter(|field| field.in_ms).collect();
    let time = match timed[..] {
        [time] => time,
        [] if fields.iter().any(ReplyField::is_ttl) && line.contains(':') => {
            return Err(PingProblem::NoTime.into());
        }
        // A line with several times is the minimum, maximum and average at the end of a Windows
        // log.
        _ => return Ok(None),
    };
    let sequence = fields
        .iter()
        .find(|field| field.key.ends_with("seq") || field.key == "icmp_req")
        .or_else(|| field_before_ttl(&fields));
    let from = addresses(line).next();
    // Ordinary text may contain a time too. Only Windows over IPv6 prints neither a sequence number
    // nor a TTL.
    let is_reply = sequence.is_some()
        || fields.iter().any(ReplyField::is_ttl)
        || from.is_some_and(|from| from.is_ipv6())
        || line.contains("bytes from ")
        || line.contains("Reply from ");
    if !is_reply {
        return Ok(None);
    }
    let mut ns = milliseconds(time.number)?.as_nanos();
    if time.below {
        // `<1ms` lies between 0 and 1 ms, so use the midpoint.
        ns /= 2;
    }
    Ok(Some(PingReply {
        time: Rtt::from_nanos(ns),
        sequence: sequence.and_then(|field| field.number.parse().ok()),
        from,
        duplicate: line.contains("DUP!"),
        has_remark: line.ends_with([')', '）']),
    }))
}

/// Returns `true` for the reply that ping prints if the clock was set back during its probe.
pub(super) fn has_negative_time(line: &str) -> bool {
    line.contains(" time=-")
}

/// Returns the field that precedes the TTL. This locates the sequence number when its key is in
/// another language.
fn field_before_ttl<'f, 'a>(fields: &'f [ReplyField<'a>]) -> Option<&'f ReplyField<'a>> {
    fields
        .array_windows()
        .take_while(|[first, second]| !first.in_ms && !second.in_ms)
        .find(|pair| pair[1].is_ttl())
        .map(|pair| &pair[0])
}

/// Parses the numbers of sent and answered probes from a statistics line: `4 packets transmitted, 3
/// received, 25% packet loss` below a `--` line, or `Packets: Sent = 4, Received = 3, Lost = 1`.
/// Windows counts errors as answers, so only its sent count is returned.
pub(super) fn transmitted(line: &str, below_dashes: bool) -> Option<(u64, Option<u64>)> {
    if below_dashes && line.contains('%') {
        let mut numbers = line
            .split(|c: char| !c.is_ascii_digit())
            .filter_map(|number| number.parse().ok());
        return Some((numbers.next()?, numbers.next()));
    }
    let fields = fields(line);
    if fields.len() != 3 || fields.iter().any(|field| field.in_ms || field.is_ttl()) {
        return None;
    }
    let [sent, received, lost] = [0, 1, 2].map(|index| fields[index].number.parse::<u64>().ok());
    (received?.checked_add(lost?) == sent).then_some((sent?, None))
}

/// The summary line of a Cisco router's ping.
pub(super) struct CiscoPingSummary {
    pub(super) sent: u64,
    pub(super) answered: u64,
    /// The average round trip; `None` if nothing was answered.
    pub(super) average: Option<Rtt>,
}

/// Extracts the target from `Sending 5, 100-byte ICMP Echos to 10.0.0.2, timeout is 2 seconds:`.
pub(super) fn cisco_header(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("Sending ")?;
    let (_, target) = rest.split_once(" ICMP Echos to ")?;
    target.split([',', ' ']).next()
}

/// Reads `Success rate is 100 percent (5/5), round-trip min/avg/max = 12/20/40 ms`.
pub(super) fn cisco_summary(line: &str) -> Result<Option<CiscoPingSummary>, Problem> {
    if let Some(rest) = line.strip_prefix("Success rate is ")
        && let Some((_, rest)) = rest.split_once('(')
        && let Some((counts, rest)) = rest.split_once(')')
        && let Some((answered, sent)) = counts.split_once('/')
        && let (Ok(answered), Ok(sent)) = (answered.parse(), sent.parse())
    {
        let times = rest.split_once("= ");
        let average = times.and_then(|(_, times)| times.split('/').nth(1));
        return Ok(Some(CiscoPingSummary {
            sent,
            answered,
            average: average.map(milliseconds).transpose()?,
        }));
    }
    Ok(None)
}

/// Extracts the average from `rtt min/avg/max/mdev = 10.0/17.3/30.0/0.0 ms` or its equivalent on
/// other systems and in `fping -q`.
pub(super) fn average(line: &str) -> Option<&str> {
    let (_, after) = line.split_once("min/avg/")?;
    let (_, times) = after.split_once("= ")?;
    times.split('/').nth(1)
}

/// Extracts the target's name and address from a Windows header such as `Pinging n2 [10.0.0.2] with
/// 32 bytes of data:`.
pub(super) fn windows_header(line: &str) -> Option<(&str, IpAddr)> {
    let is_header = line.ends_with([':', '：']) && !line.contains('=') && !line.starts_with('-');
    let address = addresses(line).next().filter(|_| is_header)?;
    // A header also states the payload size.
    line.split_whitespace().find(|word| {
        word.starts_with(|c: char| c.is_ascii_digit()) && !word.contains(['.', ':'])
    })?;
    let name = match line.split_once('[') {
        Some((before, _)) => before.split_whitespace().next_back()?,
        None => words(line).find(|word| parse_address(word).is_some())?,
    };
    Some((name, address))
}

/// Parses a round trip in milliseconds. A comma is always a decimal separator, since ping tools do
/// not group thousands.
pub(super) fn milliseconds(number: &str) -> Result<Rtt, Problem> {
    let number = number.trim().trim_end_matches('.').replace(',', ".");
    delay_cell::parse(&number, Kind::Rtt, DelayUnit::Ms).map(Rtt::from_nanos)
}

fn fields(line: &str) -> Vec<ReplyField<'_>> {
    let mut fields = Vec::new();
    for (index, sign) in line.match_indices(['=', '<']) {
        let before = line[..index].trim_end();
        let mut words = before.rsplit(|c: char| c.is_whitespace() || c == ',');
        let key = words.next().unwrap_or_default();
        let value = line[index + sign.len()..].trim_start();
        let end = value
            .find(|c: char| !c.is_ascii_digit() && c != '.' && c != ',')
            .unwrap_or(value.len());
        let number = value[..end].trim_end_matches([',', '.']);
        if !number.is_empty() {
            fields.push(ReplyField {
                key,
                number,
                below: sign == "<",
                in_ms: is_in_ms(&value[end..]),
            });
        }
    }
    fields
}

fn is_in_ms(rest: &str) -> bool {
    let start = rest.trim_start_matches(|c: char| c.is_whitespace() || c == GARBLED);
    let end = start.find(|c: char| !c.is_alphabetic());
    let (unit, after) = start.split_at(end.unwrap_or(start.len()));
    let ends_time = unit.is_empty() && after.is_empty()
        || unit.eq_ignore_ascii_case("ttl") && after.starts_with('=');
    MILLISECONDS.contains(&unit) || rest.starts_with(GARBLED) && ends_time
}

/// Splits a line into words without surrounding punctuation.
fn words(line: &str) -> impl Iterator<Item = &str> {
    line.split(|c: char| c.is_whitespace() || "()[],;".contains(c) || c == GARBLED)
        .map(|word| word.trim_end_matches([':', '.', '：']))
}

fn addresses(line: &str) -> impl Iterator<Item = IpAddr> {
    words(line).filter_map(parse_address)
}

/// Parses a JSON number as milliseconds. Returns `None` for any other value.
pub(super) fn json_time(value: &Value) -> Result<Option<Rtt>, Problem> {
    value
        .is_number()
        .then(|| milliseconds(&value.to_string()))
        .transpose()
}
