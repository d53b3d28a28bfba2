//! Fuzz targets for lists and logs: pairs, cities, addresses, ping, tcconfig and traces.

use std::time::Duration;

use longhaul_core::topology::NodeName;
use longhaul_formats::generate::parse_cities;
use longhaul_formats::{
    AddressList, FormatReader, NAMED_FORMATS, PingLog, PingLogs, ReadError, parse_pings,
    parse_tcconfig, to_tcconfig,
};
use longhaul_matrix::DelayMatrix;
use longhaul_network::timeline::{TraceInput, TraceOptions};

use super::matrix::{assert_round_trips, lenient};
use crate::claims;

pub(crate) const CSV: &[&str] = &[
    ",",
    ";",
    "\t",
    "\n",
    "a",
    "b",
    "10.0.0.1",
    "fd00::1",
    "# kind: rtt\n",
    "# unit: us\n",
    "\"",
    "from,to,there,back\n",
    "90",
    "-180",
    "name,address\n",
    "1",
];
pub(crate) const PING: &[&str] = &[
    "PING 10.0.0.2 (10.0.0.2) 56(84) bytes of data.\n",
    "64 bytes from 10.0.0.2: icmp_seq=1 ttl=64 time=10.1 ms\n",
    " bytes from ",
    "time=",
    " packets transmitted, ",
    " : ",
    "xmt/rcv/%loss = ",
    "[0], ",
    "timed out",
    "DUP!",
    "[1.5] ",
    "[70.5] no answer yet for icmp_seq=70\n",
    "(",
    "-",
    "fd00::2%eth0",
    "10.0.0.2",
    "b",
    "\n",
    "duplicate for",
    "--- b ---\n3 x, 2 y, 33% z\n",
    "Zeit=10,5 ms",
    "{\"resp\": {\"host\": \"b\", \"rtt\": 1.5}}\n",
    "{\"report\": {\"mtr\": {\"dst\": \"10.0.0.2\"}, \"hubs\": [{\"host\": \"10.0.0.2\", \"Avg\": 1}]}}",
    "HOST: a Loss% Snt Avg\n",
    "  1.|-- 10.0.0.2 0.0% 4 0.1\n",
    "Mtr_Version,Host,Ip,Loss%,Snt,Avg,\n",
];
pub(crate) const TCCONFIG: &[&str] = &[
    "{",
    "}",
    "\"eth0\"",
    "\"outgoing\"",
    "\"incoming\"",
    "\"dst-network=10.0.0.2/32\"",
    "dst_network=",
    "protocol=ipv6",
    ", ",
    ":",
    "\"delay\"",
    "\"10ms\"",
    "\"rate\"",
    "\"32Gbps\"",
    "\"filter_id\"",
    "10.0.0.2/32",
    "fd00::2/128",
    "null",
    "1e308",
    "\\u0041",
    "\n",
];

pub(crate) fn addresses_of_three() -> AddressList {
    let list = [
        ("a", "10.0.0.1"),
        ("b", "10.0.0.2"),
        ("b", "fd00::2"),
        ("c", "10.0.0.3"),
    ];
    AddressList::new(
        list.map(|(name, address)| (name.parse().unwrap(), address.parse().unwrap()))
            .to_vec(),
    )
}

fn outcome(result: Result<DelayMatrix, ReadError>, bytes: &[u8]) {
    match result {
        Ok(matrix) => assert_round_trips(&matrix),
        Err(error) => claims::refusal(&error, bytes),
    }
}

fn named(name: &str, bytes: &[u8]) -> (NodeName, String, Vec<u8>) {
    (
        name.parse().unwrap(),
        format!("{name}.json"),
        bytes.to_vec(),
    )
}

/// Parses the tcconfig file of one of three hosts, and checks that the result survives a round
/// trip.
pub(crate) fn tcconfig(bytes: &[u8]) {
    let addresses = addresses_of_three();
    for options in [lenient(bytes), longhaul_formats::ReadOptions::default()] {
        let files = [named("a", bytes), named("b", b"{}"), named("c", b"{}")];
        let result = parse_tcconfig(&files, &addresses, options);
        if let Ok(matrix) = &result {
            let row = to_tcconfig(matrix, 0, &addresses, "eth0").unwrap();
            let files = [
                named("a", row.as_bytes()),
                named("b", b"{}"),
                named("c", b"{}"),
            ];
            let again =
                parse_tcconfig(&files, &addresses, longhaul_formats::ReadOptions::default())
                    .unwrap();
            assert_eq!(again.delays(), matrix.delays());
        }
        outcome(result, bytes);
    }
}

/// Parses a ping log, with and without a name for its target.
pub(crate) fn ping(bytes: &[u8]) {
    let addresses = addresses_of_three();
    for to in [None, Some("b".parse().unwrap())] {
        let log = PingLog {
            from: "a".parse().unwrap(),
            to,
            file: "a.log".to_owned(),
            bytes: bytes.to_vec(),
        };
        outcome(parse_pings(&[log], &addresses, lenient(bytes)), bytes);
    }

    let mut logs = PingLogs::default();
    for line in String::from_utf8_lossy(bytes).lines() {
        logs.add_line(line, |text| {
            Duration::try_from_secs_f64(text.parse().ok()?).ok()
        });
    }
    for sample in logs.into_series().unwrap_or_default().values().flatten() {
        assert!(sample.lost <= sample.sent && sample.sent > 0);
    }
}

pub(crate) const SUMMARIES: &[&str] = &[
    "--- owping statistics from [a]:8760 to [10.0.0.2]:8761 ---\n",
    "--- owping statistics from [b]:8761 to [a]:8760 ---\n",
    "100 sent, 1 lost (1.000%), 0 duplicates\n",
    "one-way delay min/median/max = 9.1/10.3/14.8 ms, (err=0.6 ms)\n",
    "(unsync)",
    "nan/nan/nan",
    "us",
    "{\"type\":\"ping\",\"prb_id\":1,\"from\":\"10.0.0.1\",\"dst_addr\":\"10.0.0.2\",\"sent\":1,\"rcvd\":1,\"result\":[{\"rtt\":2}]}",
    "{\"prb_id\":2,\"from\":\"10.0.0.2\",\"addr\":\"10.0.0.1\",\"avg\":1.5}",
    "{\"x\":\"*\"}",
    "[",
    "]",
    ",",
    "-1",
    "1e9",
    "\n",
];

/// Parses the input in every file format that names both the source and destination of a path.
pub(crate) fn summaries(bytes: &[u8]) {
    let addresses = addresses_of_three();
    for format in NAMED_FORMATS {
        let FormatReader::Files(parse) = format.reader else {
            continue;
        };
        for options in [lenient(bytes), longhaul_formats::ReadOptions::default()] {
            let files = [("summary".to_owned(), bytes.to_vec())];
            outcome(parse(&files, &addresses, options), bytes);
        }
    }
}

pub(crate) const DELIVERIES: &[&str] =
    &["0\n", "1\n", "100\n", "5000\n", "31622400000\n", "-1", "\n"];

/// Checks that the rates of a packet-delivery trace are in time order and within its length.
pub(crate) fn deliveries(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return;
    };
    match longhaul_network::timeline::parse_deliveries("up.trace", text) {
        Err(error) => claims::message(&error),
        Ok(deliveries) => {
            let ats = || deliveries.rates.iter().map(|(at, _)| *at);
            assert!(ats().is_sorted_by(|earlier, later| earlier < later));
            assert!(ats().all(|at| at < deliveries.length));
        }
    }
}

/// Parses the input in each single-file format of `matrix convert --from`.
pub(crate) fn pairs(bytes: &[u8]) {
    for format in NAMED_FORMATS {
        let FormatReader::File(parse) = format.reader else {
            continue;
        };
        for options in [lenient(bytes), longhaul_formats::ReadOptions::default()] {
            match parse("list.csv", bytes, options) {
                Ok(matrix) => assert_round_trips(&matrix),
                Err(error) => match error.downcast_ref::<ReadError>() {
                    Some(error) => claims::refusal(error, bytes),
                    None => claims::message(&error),
                },
            }
        }
    }
}

/// Checks that distances between parsed cities are finite, symmetric and at most half the Earth's
/// circumference.
pub(crate) fn cities(bytes: &[u8]) {
    match parse_cities("cities.csv", bytes) {
        Err(error) => claims::refusal(&error, bytes),
        Ok((cities, _)) => {
            for pair in cities.windows(2) {
                let (there, back) = (pair[0].distance_km(&pair[1]), pair[1].distance_km(&pair[0]));
                assert!(
                    there.is_finite()
                        && (0.0..=20_100.0).contains(&there)
                        && (there - back).abs() < 1e-6,
                    "{there}"
                );
            }
        }
    }
}

pub(crate) fn addresses(bytes: &[u8]) {
    match AddressList::parse("addresses.csv", bytes) {
        Err(error) => claims::refusal(&error, bytes),
        Ok(list) => {
            // Check only 50 entries, as each lookup is linear.
            let found: Vec<_> = list
                .entries()
                .iter()
                .take(50)
                .map(|(_, address)| list.name_of(*address))
                .collect();
            assert!(
                found
                    .iter()
                    .zip(list.entries())
                    .all(|(found, (name, _))| *found == Some(name))
            );
        }
    }
}

pub(crate) const TRACE: &[&str] = &[
    "time,from,to,delay,jitter,loss,rate\n",
    "time_ms,from,to,delay_us\n",
    "time,from,to,delay_ms,loss\n",
    "1700000000,a,b,25.125,0%\n",
    "NaN",
    "# unit: us\n",
    "# start: 1700000000\n",
    "a,b,",
    "b,a,",
    "\n",
    "\r\n",
    ",",
    "\"",
    "2500ms",
    "1e308",
    "NaN",
    "-1",
    "18446744073709551615",
    "0.1%",
    "10mbit",
    "366d",
];

/// Checks that a recording gives the samples that the table parser finds in it.
fn recording(text: &str) {
    let inputs = [TraceInput::from_text(text), TraceInput::Table(text)];
    if matches!(inputs[0], TraceInput::Table(_)) {
        return;
    }
    let [fast, general] = inputs.map(|input| {
        let mut samples = Vec::new();
        let scanned = input.scan(&TraceOptions::default(), &mut |sample| samples.push(sample));
        scanned.ok().map(|_| samples)
    });
    // A point in a recording never groups thousands, and its last line may be torn.
    let has_decimal_points = longhaul_sheet::Sheet::from_text("", text).is_ok_and(|sheet| {
        sheet
            .numbers()
            .plain("1.250")
            .is_ok_and(|plain| plain.as_deref() == Some("1.250"))
    });
    if general.is_some() && has_decimal_points && text.ends_with('\n') {
        assert_eq!(fast, general);
    }
}

/// Checks that the entries of a trace are in time order and refer to lines of the file.
pub(crate) fn trace(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return;
    };
    recording(text);
    // Few inputs have the header of a recording by themselves.
    if let Some((_, rows)) = text.split_once('\n').filter(|_| text.len() < 1_000) {
        recording(&format!("time,from,to,delay_ms,loss\n{rows}"));
    }
    match longhaul_network::timeline::parse_trace("trace.csv", text) {
        Err(error) => {
            claims::message(&error);
            assert!(
                error.line == 0 || error.line <= 1 + bytes.len() as u64,
                "line {}",
                error.line
            );
        }
        Ok(trace) => {
            assert!(
                trace.entries().is_sorted_by_key(|entry| entry.at),
                "{trace:?}"
            );
            // A trace of nodes or links alone has no entries for paths.
            assert!(!trace.instants().is_empty(), "{trace:?}");
            if let Some(last) = trace.entries().iter().map(|entry| entry.line).max() {
                claims::line_within(last, bytes);
            }
        }
    }
}

pub(crate) const HISTORY: &[&str] = &[
    "\"read\"",
    "\"write\"",
    "\"cas\"",
    "\"add\"",
    "\"unknown\"",
    "\"failed\"",
    "\"key\": 2,",
    "null",
    "[1, 2]",
    "1e308",
    "-0.0",
];

/// Checks that the violations of a history refer to its operations.
pub(crate) fn history(bytes: &[u8]) {
    use longhaul_experiment_kinds::programs::history::{ConsistencyCheck, parse};

    match parse(&String::from_utf8_lossy(bytes)) {
        Err(error) => {
            claims::message(&error);
            claims::line_within(error.line as u64, bytes);
        }
        Ok(history) => {
            for violation in ConsistencyCheck::ALL
                .map(|property| property.check(&history).err())
                .iter()
                .flatten()
            {
                for index in violation.offending().iter().chain(violation.contradicted()) {
                    claims::message(&history[*index]);
                }
            }
        }
    }
}
