//! A root qdisc with a low rate, and a ping that shows whether packets pass it.

pub const QDISC: &str = "tbf rate 500kbit burst 2k limit 200k";

/// Takes a second through [`QDISC`].
pub const PING: &str = "ping -c 1 -W 9 -s 62000";

/// Judges the output of [`PING`].
pub fn is_shaped(output: &str) -> bool {
    let (_, rest) = output
        .split_once("time=")
        .unwrap_or_else(|| panic!("no reply: {output}"));
    let milliseconds = rest
        .split(' ')
        .next()
        .and_then(|time| time.parse::<f64>().ok());
    milliseconds.expect("ping prints a number") > 950.0
}
