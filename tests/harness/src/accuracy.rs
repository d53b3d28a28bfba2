//! Bounds on the error of a delay.
//!
//! A busy machine can make any packet late, but never early. In real time the tests therefore check
//! the minimum of many probes. In virtual time (`tests/scripts/uml/run`) computation takes no time,
//! so they check every probe.

/// Largest one-way error of the fastest of many probes in real time, in milliseconds.
const MAX_REAL_ERROR_MS: f64 = 0.5;

/// Largest one-way error of netem in virtual time, in milliseconds.
pub const MAX_VIRTUAL_NETEM_ERROR_MS: f64 = 0.005;

/// Largest one-way error of the user-space delay line in virtual time, in milliseconds.
pub const MAX_VIRTUAL_LINE_ERROR_MS: f64 = 0.05;

/// Allowance for rounding, since results are printed with three decimals.
const ROUNDING_MS: f64 = 0.001;

/// Arguments of `ping` for one batch of probes, before the destination.
pub const PING_BATCH: [&str; 8] = ["-q", "-n", "-c", "20", "-i", "0.01", "-W", "5"];

/// Maximum number of ping batches to send before a round-trip time that is too high fails the test.
const MAX_BATCHES: usize = 15;

/// Returns `true` if the test runs in virtual time.
pub fn time_is_virtual() -> bool {
    std::env::var_os("LONGHAUL_VIRTUAL_TIME").is_some()
}

/// Returns the value of `--tolerance` for a command whose verdict must be PASS.
///
/// Verdicts are based on medians. In real time, medians depend on the machine's load, so the
/// tolerance is wide, and [`assert_minimum`] or [`assert_round_trip`] checks the accuracy.
pub fn tolerance() -> &'static str {
    if time_is_virtual() {
        "0%,50us"
    } else {
        "0%,45ms"
    }
}

/// Returns the largest allowed error for the fastest of many packets on one path, in milliseconds.
pub fn max_error_ms() -> f64 {
    if time_is_virtual() {
        MAX_VIRTUAL_LINE_ERROR_MS
    } else {
        MAX_REAL_ERROR_MS
    }
}

/// Asserts that the fastest of many probes matches the intended one-way delay.
#[track_caller]
pub fn assert_minimum(path: &str, intended_ms: f64, minimum_ms: f64) {
    assert_within(path, intended_ms, minimum_ms, max_error_ms());
}

/// Asserts that a packet was not early, and at most `max_error_ms` late.
#[track_caller]
pub fn assert_within(path: &str, intended_ms: f64, measured_ms: f64, max_error_ms: f64) {
    let error = measured_ms - intended_ms;
    assert!(
        (-ROUNDING_MS..=max_error_ms).contains(&error),
        "{path}: {measured_ms} ms instead of {intended_ms} ms; the error may be 0 to {max_error_ms} ms"
    );
}

/// Asserts that the fastest of many pings took the intended round trip.
///
/// `ping` sends a batch ([`PING_BATCH`]) and returns the output. More probes can only bring the
/// minimum closer to the true delay, so batches are sent until it is low enough.
#[track_caller]
pub fn assert_round_trip(path: &str, intended_ms: f64, mut ping: impl FnMut() -> String) {
    let max_error = 2.0 * max_error_ms();
    let mut minimum = f64::INFINITY;
    for _ in 0..MAX_BATCHES {
        minimum = minimum.min(minimum_round_trip(&ping()));
        if minimum <= intended_ms + max_error {
            break;
        }
    }
    assert_within(path, intended_ms, minimum, max_error);
}

/// Parses the minimum round-trip time from the summary that `ping` prints, in milliseconds.
#[track_caller]
pub fn minimum_round_trip(output: &str) -> f64 {
    output
        .split_once("min/avg/max/mdev = ")
        .and_then(|(_, times)| times.split('/').next()?.parse().ok())
        .unwrap_or_else(|| panic!("no ping was answered: {output}"))
}

/// Runs `ping` in this thread's network namespace, asserts that every request is answered, and
/// returns the output.
///
/// After its last request, `ping` waits for only twice the longest round trip, so it reports a loss
/// if the machine stalls then. The kernel counts the late replies too.
#[track_caller]
pub fn assert_all_answered(ping: impl FnOnce() -> String) -> String {
    let before = echo_replies();
    let report = ping();
    let sent: u64 = report
        .split_once(" packets transmitted")
        .and_then(|(text, _)| text.split_whitespace().next_back()?.parse().ok())
        .unwrap_or_else(|| panic!("no summary: {report}"));
    let what = format!("every ping is answered: {report}");
    crate::wait_within(std::time::Duration::from_secs(10), &what, || {
        echo_replies() >= before + sent
    });
    report
}

/// Returns the number of echo replies that this thread's network namespace has received.
fn echo_replies() -> u64 {
    let [v4, v6] = ["snmp", "snmp6"]
        .map(|name| std::fs::read_to_string(format!("/proc/thread-self/net/{name}")))
        .map(Result::unwrap_or_default);
    let mut icmp = v4.lines().filter(|line| line.starts_with("Icmp:"));
    let names = icmp.next().unwrap_or_default().split_whitespace();
    let values = icmp.next().unwrap_or_default().split_whitespace();
    let pairs_v6 = v6
        .lines()
        .filter_map(|line| line.split_once(char::is_whitespace));
    names
        .zip(values)
        .chain(pairs_v6)
        .filter(|(name, _)| ["InEchoReps", "Icmp6InEchoReplies"].contains(name))
        .filter_map(|(_, value)| value.trim().parse::<u64>().ok())
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary(minimum_ms: f64) -> String {
        format!("rtt min/avg/max/mdev = {minimum_ms:.3}/90.000/99.000/1.000 ms")
    }

    #[test]
    fn round_trip_check_retries_after_slow_ping_batch() {
        let mut minima = [47.0, 42.5, 40.08].into_iter();
        assert_round_trip("a, b", 40.0, || summary(minima.next().expect("a batch")));
    }

    #[test]
    #[should_panic(expected = "42.08 ms instead of 40 ms")]
    fn round_trip_check_rejects_too_long_time() {
        assert_round_trip("a, b", 40.0, || summary(42.08));
    }

    #[test]
    #[should_panic(expected = "39.9 ms instead of 40 ms")]
    fn round_trip_check_rejects_too_short_time() {
        assert_round_trip("a, b", 40.0, || summary(39.9));
    }
}
