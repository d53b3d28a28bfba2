//! Tests for header parsing.

use super::*;

const US: Option<DeclaredUnit> = Some(DeclaredUnit::Time(DelayUnit::Us));
const MS: Option<DeclaredUnit> = Some(DeclaredUnit::Time(DelayUnit::Ms));

#[test]
fn parses_field_and_unit() {
    for (text, field, unit) in [
        ("from", Some(ColumnMeaning::From), None),
        ("Source region", Some(ColumnMeaning::From), None),
        ("source_location", Some(ColumnMeaning::From), None),
        ("src_ip", Some(ColumnMeaning::From), None),
        ("dst", Some(ColumnMeaning::To), None),
        ("destination host name", Some(ColumnMeaning::To), None),
        ("start time", Some(ColumnMeaning::Time), None),
        ("delay_ms", Some(ColumnMeaning::Delay), MS),
        ("Average latency (ms)", Some(ColumnMeaning::Delay), MS),
        ("latency_us_p50", Some(ColumnMeaning::Delay), US),
        ("latency (us, median)", Some(ColumnMeaning::Delay), US),
        ("latency in us", Some(ColumnMeaning::Delay), US),
        ("avg_rtt", Some(ColumnMeaning::Rtt), None),
        ("avgrtt", Some(ColumnMeaning::Rtt), None),
        ("meanlatency_us", Some(ColumnMeaning::Delay), US),
        ("maxrtt", Some(ColumnMeaning::Extreme), None),
        ("sending_region", Some(ColumnMeaning::From), None),
        ("receiving_region", Some(ColumnMeaning::To), None),
        ("rtt/2 (ms)", Some(ColumnMeaning::Delay), MS),
        ("one-way latency by ping", Some(ColumnMeaning::Delay), None),
        ("rtt_mdev", Some(ColumnMeaning::Jitter), None),
        ("rtt_samples", Some(ColumnMeaning::Count), None),
        ("min_rtt", Some(ColumnMeaning::Extreme), None),
        ("packetLoss", Some(ColumnMeaning::Loss), None),
        (
            "loss (%)",
            Some(ColumnMeaning::Loss),
            Some(DeclaredUnit::PerCent),
        ),
        (
            "bandwidth_mbps",
            Some(ColumnMeaning::Rate),
            Some(DeclaredUnit::Rate(1_000_000)),
        ),
        (
            "rate (Mbit/s)",
            Some(ColumnMeaning::Rate),
            Some(DeclaredUnit::Rate(1_000_000)),
        ),
        (
            "request_bytes",
            Some(ColumnMeaning::Request),
            Some(DeclaredUnit::Bytes(1)),
        ),
        ("mean", Some(ColumnMeaning::Delay), None),
        ("ms", Some(ColumnMeaning::Delay), MS),
        ("lng", Some(ColumnMeaning::Longitude), None),
        ("city b", None, None),
        ("provider", Some(ColumnMeaning::Remark), None),
        ("run_id", Some(ColumnMeaning::Remark), None),
        ("colour", None, None),
    ] {
        let column = ColumnHeader::from_header(text, 0);
        assert_eq!(
            (column.field, column.unit, column.odd_unit),
            (field, unit, None),
            "{text}"
        );
    }
}

#[test]
fn parses_all_quantity_and_unit_styles() {
    let delays = [
        "delay",
        "latency",
        "one-way delay",
        "mean latency",
        "owd",
        "Network latency",
    ];
    let round_trips = [
        "rtt",
        "round-trip time",
        "ping",
        "ping latency",
        "icmp latency",
        "two-way latency",
        "avg rtt",
    ];
    let quantities = delays
        .iter()
        .map(|text| (text, ColumnMeaning::Delay))
        .chain(round_trips.iter().map(|text| (text, ColumnMeaning::Rtt)));
    for (quantity, field) in quantities {
        for (name, unit) in [
            ("us", US),
            ("µs", US),
            ("microseconds", US),
            ("usec", US),
            ("ms", MS),
            ("s", Some(DeclaredUnit::Time(DelayUnit::S))),
        ] {
            let snake = quantity.replace([' ', '-'], "_");
            for header in [
                format!("{quantity} ({name})"),
                format!("{quantity} [{name}]"),
                format!("{quantity} in {name}"),
                format!("{quantity}, {name}"),
                format!("{snake}_{name}"),
                format!("{snake}_{name}").to_uppercase(),
                format!("{}({name})", quantity.to_uppercase()),
            ] {
                let column = ColumnHeader::from_header(&header, 0);
                assert_eq!((column.field, column.unit), (Some(field), unit), "{header}");
            }
        }
    }
}

#[test]
fn reports_unknown_units() {
    for (text, odd) in [
        ("delay (ticks)", Some("ticks")),
        ("delay_minutes", Some("minutes")),
        ("latency (%)", Some("%")),
        ("rate (ms)", Some("ms")),
        ("Latency (US)", Some("US")),
        ("us_latency", Some("us")),
        ("Latency (Europe)", None),
        ("Region (US)", None),
        ("LATENCY (US)", None),
        ("delay (\u{fffd}s)", Some("\u{fffd}s")),
        ("delay (?s)", Some("?s")),
        ("delay (Âµs)", Some("Âµs")),
        ("Latency (Ticks)", Some("Ticks")),
        ("latency (x10)", Some("x10")),
        ("km", Some("km")),
        ("lat (rad)", Some("rad")),
        ("lat (deg)", None),
        ("Latitude (WGS84)", None),
    ] {
        assert_eq!(
            ColumnHeader::from_header(text, 0).odd_unit.as_deref(),
            odd,
            "{text}"
        );
    }
}

/// Unknown words are reported because they may be a unit or change the quantity.
#[test]
fn reports_unknown_words() {
    for (text, strange) in [
        ("latency_ds", Some("ds")),
        ("latency_10us", Some("10us")),
        ("latency_0.1ms", Some("0")),
        ("latency_rank", Some("rank")),
        ("latency ratio (ms)", Some("ratio")),
        ("latency_p999_ms", Some("p999")),
        ("log10(latency)", Some("log10")),
        ("latency_micros", None),
        ("Latenz (Sekunden)", None),
        ("Latency to Paris (ms)", None),
        ("Latency 2024", None),
        ("city b", None),
        ("latency_timestamp", None),
    ] {
        assert_eq!(
            ColumnHeader::from_header(text, 0).strange.as_deref(),
            strange,
            "{text}"
        );
    }
    assert_eq!(
        ColumnHeader::from_header("latency_timestamp", 0).field,
        Some(ColumnMeaning::Time)
    );
    assert_eq!(
        ColumnHeader::from_header("latency_rt_ms", 0).field,
        Some(ColumnMeaning::Rtt)
    );
    assert_eq!(
        ColumnHeader::from_header("delay_id", 0).field,
        Some(ColumnMeaning::Remark)
    );
}

#[test]
fn rejects_headers_naming_another_quantity() {
    for (text, wanted, is_ok) in [
        ("Loss (%)", ColumnMeaning::Delay, false),
        ("Jitter (ms)", ColumnMeaning::Delay, false),
        ("Hops", ColumnMeaning::Delay, false),
        ("Traffic (KB)", ColumnMeaning::Delay, false),
        ("delay (ms)", ColumnMeaning::Jitter, false),
        ("RTT (ms)", ColumnMeaning::Delay, true),
        ("Region", ColumnMeaning::Delay, true),
        ("from", ColumnMeaning::Loss, true),
        ("Loss (%)", ColumnMeaning::Loss, true),
    ] {
        let found = ColumnHeader::from_header(text, 0)
            .check_subject(wanted)
            .is_ok();
        assert_eq!(found, is_ok, "{text}");
    }
}
