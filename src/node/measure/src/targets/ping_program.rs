//! Pings through the system's `ping`, for users who may open no ICMP socket themselves.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::process::Command;
use std::time::Duration;

use longhaul_core::child::bounded_command::{self, StdinSource};
use longhaul_core::outage_cause::OutageCause;

use super::{Outcome, TargetError};
use crate::ProbeRequest;

/// The shortest interval that all versions allow without root.
const MIN_INTERVAL: Duration = Duration::from_millis(200);
/// Time that `ping` may take beyond its schedule.
const SPARE_TIME: Duration = Duration::from_secs(30);

pub(super) fn run(address: IpAddr, request: &ProbeRequest) -> Result<Outcome, TargetError> {
    let interval = request.interval.as_duration().max(MIN_INTERVAL);
    let wait = request.grace.as_duration();

    match ping(address, request.probes, interval, wait) {
        Ok(printed) => Ok(Outcome {
            round_trips: round_trips(&printed, request.probes),
            ..Outcome::default()
        }),
        Err(reason) => {
            // A `ping` that works reports a missing route in the same way as its own failure.
            ping(Ipv4Addr::LOCALHOST.into(), 1, interval, wait).map_err(TargetError::NoPings)?;
            Ok(Outcome {
                refusal: Some(reason),
                ..Outcome::failed(request.probes, OutageCause::Unsent)
            })
        }
    }
}

/// Returns the output of a `ping` that has sent its probes, or else its complaint.
fn ping(
    address: IpAddr,
    probes: u32,
    interval: Duration,
    wait: Duration,
) -> Result<String, String> {
    let mut command = Command::new("ping");
    command
        .env("LC_ALL", "C")
        .args(["-n", "-c", &probes.to_string()])
        .args(["-i", &interval.as_secs_f64().to_string()])
        .args(["-W", &wait.as_secs().max(1).to_string()])
        .arg(address.to_string());

    let output = bounded_command::output(
        &mut command,
        StdinSource::Null,
        interval * probes + SPARE_TIME,
    )
    .map_err(|error| format!("ping: {error}"))?;
    let printed = String::from_utf8_lossy(&output.stdout);
    if printed.contains("packets transmitted") {
        return Ok(printed.into_owned());
    }

    let complaint = String::from_utf8_lossy(&output.stderr);
    Err(complaint
        .lines()
        .next()
        .unwrap_or("ping has failed")
        .to_owned())
}

/// Reads the replies in the output of iputils or `BusyBox`. The lost probes come last.
fn round_trips(printed: &str, probes: u32) -> Vec<Option<Duration>> {
    let mut replies = BTreeMap::new();
    for line in printed.lines() {
        let value = |key| line.split_once(key)?.1.split_whitespace().next();
        if let Some(seq) = value("seq=")
            && let Some(Ok(millis)) = value("time=").map(str::parse::<f64>)
            && let Ok(time) = Duration::try_from_secs_f64(millis / 1e3)
        {
            replies.entry(seq).or_insert(time);
        }
    }

    let mut times: Vec<_> = replies.into_values().map(Some).collect();
    times.resize(probes as usize, None);
    times
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicates_and_errors_are_no_replies() {
        let printed = "\
64 bytes from 192.0.2.1: icmp_seq=1 ttl=64 time=250 ms
64 bytes from 192.0.2.1: icmp_seq=1 ttl=64 time=260 ms (DUP!)
From 192.0.2.9 icmp_seq=2 Destination Host Unreachable
64 bytes from 192.0.2.1: seq=3 ttl=64 time=125.000 ms
3 packets transmitted, 2 received, +1 duplicates, +1 errors, 33% packet loss, time 402ms";
        let expected = [Some(250), Some(125), None].map(|time| time.map(Duration::from_millis));
        assert_eq!(round_trips(printed, 3), expected);
    }
}
