//! Tests that write spans in each format, and compare the application with a known one.
#![allow(clippy::unwrap_used)]

use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

mod round_trips;

/// A span, with times in microseconds. IDs start at 1, and 0 is no parent.
#[derive(Debug, Clone, Copy)]
struct Row {
    id: u64,
    parent: u64,
    service: &'static str,
    kind: &'static str,
    start: u64,
    duration: u64,
    peer: &'static str,
}

/// Returns a span from `start` to `end`, in milliseconds.
const fn row(ids: (u64, u64), service: &'static str, kind: &'static str, times: (u64, u64)) -> Row {
    Row {
        id: ids.0,
        parent: ids.1,
        service,
        kind,
        start: 1_000_000 + times.0 * 1_000,
        duration: (times.1 - times.0) * 1_000,
        peer: "",
    }
}

const fn query(ids: (u64, u64), service: &'static str, times: (u64, u64)) -> Row {
    Row {
        peer: "redis",
        ..row(ids, service, "client", times)
    }
}

/// `web` calls `cart` and `ads` at once, and then `pay`, whose clock is 60 ms behind. `cart` makes
/// a query that has two nested spans.
const SHOP: [Row; 10] = [
    row((1, 0), "web", "server", (100, 140)),
    row((2, 1), "web", "internal", (101, 125)),
    row((3, 2), "web", "client", (102, 122)),
    row((4, 3), "cart", "server", (106, 118)),
    query((5, 4), "cart", (107, 114)),
    query((6, 5), "cart", (108, 113)),
    row((7, 2), "web", "client", (103, 111)),
    row((8, 7), "ads", "server", (104, 106)),
    row((9, 1), "web", "client", (126, 136)),
    row((10, 9), "pay", "server", (68, 73)),
];

const SHOP_REQUEST: &str = "
    to: web
    time: 10ms
    then:
      - together:
          - to: cart
            time: 15ms
            then:
              - {to: redis, time: 5ms}
          - {to: ads, time: 8ms}
      - {to: pay, time: 10ms}
";

const SECRET: &str = "hunter";
const OPERATION: &str = "GET /cart/17?password=hunter";

fn hex(id: u64) -> String {
    if id == 0 {
        String::new()
    } else {
        format!("{id:016x}")
    }
}

fn attributes(row: &Row) -> [(&'static str, &'static str); 4] {
    [
        ("db.statement", SECRET),
        ("server.address", "redis://user:hunter@cache"),
        ("db.system", row.peer),
        ("span.kind", row.kind),
    ]
}

fn jaeger(traces: &[Vec<Row>]) -> String {
    let span = |trace: u64, row: &Row| {
        let parent =
            json!({"refType": "CHILD_OF", "traceID": hex(trace), "spanID": hex(row.parent)});
        json!({
            "traceID": hex(trace), "spanID": hex(row.id), "operationName": OPERATION,
            "references": if row.parent == 0 { json!([]) } else { json!([parent]) },
            "startTime": row.start, "duration": row.duration, "processID": row.service,
            "tags": attributes(row).map(|(key, value)| json!({"key": key, "value": value})),
        })
    };
    let data = traces.iter().zip(1..).map(|(rows, trace)| {
        let spans: Value = rows.iter().map(|row| span(trace, row)).collect();
        let processes = rows
            .iter()
            .map(|row| (row.service, json!({"serviceName": row.service})));
        json!({"spans": spans, "processes": processes.collect::<Value>()})
    });
    json!({"data": data.collect::<Value>()}).to_string()
}

fn zipkin(traces: &[Vec<Row>]) -> String {
    let span = |trace: u64, row: &Row| {
        json!({
            "traceId": hex(trace), "id": hex(row.id), "parentId": hex(row.parent), "name": OPERATION,
            "kind": row.kind.to_uppercase(), "timestamp": row.start,
            "duration": (row.duration > 0).then_some(row.duration),
            "localEndpoint": {"serviceName": row.service},
            "remoteEndpoint": {"serviceName": row.peer}, "tags": {"http.url": SECRET},
        })
    };
    let lists = (traces.iter().zip(1..))
        .map(|(rows, trace)| rows.iter().map(|row| span(trace, row)).collect::<Value>());
    lists.collect::<Value>().to_string()
}

/// Writes one span per line, so that every trace is spread over many lines.
fn otlp(traces: &[Vec<Row>]) -> String {
    let pair = |(key, value)| json!({"key": key, "value": {"stringValue": value}});
    let line = |trace: u64, row: &Row| {
        let kinds = ["", "internal", "server", "client", "producer", "consumer"];
        let span = json!({
            "traceId": hex(trace), "spanId": hex(row.id), "parentSpanId": hex(row.parent),
            "name": OPERATION, "kind": kinds.iter().position(|kind| *kind == row.kind),
            "startTimeUnixNano": format!("{}000", row.start),
            "endTimeUnixNano": (row.start + row.duration) * 1_000,
            "attributes": attributes(row).map(pair),
        });
        let resource = json!({"attributes": [pair(("service.name", row.service))]});
        let batch = json!({"resource": resource, "scopeSpans": [{"spans": [span]}]});
        json!({"resourceSpans": [batch]}).to_string() + "\n"
    };
    (traces.iter().zip(1..))
        .flat_map(|(rows, trace)| rows.iter().map(move |row| line(trace, row)))
        .collect()
}

fn imported(text: &str) -> ImportedTraces {
    assert!(recognises(text.as_bytes()));
    import(text.as_bytes()).unwrap()
}

fn error_of(text: &str) -> String {
    import(text.as_bytes()).unwrap_err().to_string()
}

/// Returns the calls of the only kind of request, with parallel calls in alphabetical order.
fn outline(application: &Application) -> String {
    fn call(application: &Application, index: usize) -> String {
        let own = &application.graph.requests[0].calls[index];
        let steps = own.steps.iter().map(|step| {
            let mut calls: Vec<_> = step.iter().map(|inner| call(application, *inner)).collect();
            calls.sort();
            ["(", &calls.join(" | "), ")"].concat()
        });
        let name = &application.graph.services[own.to].name;
        let time = application.times[&(0, index)].mean;
        format!("{name} {time}{}", steps.collect::<String>())
    }
    assert_eq!(application.graph.requests.len(), 1);
    call(application, 0)
}

const SHOP_OUTLINE: &str = "web 10ms(ads 8ms | cart 15ms(redis 5ms))(pay 10ms)";

#[test]
fn all_formats_give_the_same_application_without_attribute_values() {
    let traces = [SHOP.to_vec(), SHOP.to_vec()];
    for text in [jaeger(&traces), zipkin(&traces), otlp(&traces)] {
        let found = imported(&text);
        let yaml = found.to_yaml();
        let expected = format!("requests:\n  get-cart:\n    weight: 2{SHOP_REQUEST}");
        assert!(yaml.ends_with(&expected), "{yaml}");
        assert!(!yaml.contains(SECRET), "{yaml}");
        assert_eq!(found.application.pinned_names(), ["redis"]);
        assert_eq!((found.requests, found.mean_times), (2, vec![40.0]));
        assert_eq!(found.omissions, Omissions::default());
    }
}

#[test]
fn calls_are_found_without_kinds() {
    let rows = SHOP.map(|row| Row { kind: "", ..row });
    let found = imported(&jaeger(&[rows.to_vec()]));
    assert_eq!(outline(&found.application), SHOP_OUTLINE);
}

#[test]
fn server_span_counts_only_without_client_span() {
    let rows = vec![
        row((1, 0), "web", "", (0, 20)),
        row((2, 1), "cart", "", (2, 8)),
        row((3, 1), "pay", "", (9, 13)),
        row((4, 1), "mail", "", (14, 90)),
    ];
    let found = imported(&jaeger(&[rows]));
    assert_eq!(outline(&found.application), "web 10ms(cart 6ms)(pay 4ms)");
    assert_eq!(
        found.omissions.to_string(),
        "1 span that no request waits for"
    );
}

#[test]
fn shared_ids_unfinished_spans_and_repeated_records_are_linked() {
    let rows = vec![
        row((1, 0), "web", "server", (0, 20)),
        row((2, 1), "web", "internal", (1, 1)),
        row((3, 2), "unknown", "client", (2, 14)),
        row((3, 2), "cart", "server", (4, 4)),
        row((3, 0), "cart", "", (4, 12)),
        query((4, 3), "cart", (5, 8)),
    ];
    let found = imported(&zipkin(&[rows]));
    assert_eq!(outline(&found.application), "web 8ms(cart 9ms(redis 3ms))");
}

#[test]
fn kinds_merge_orders_and_keep_their_weights() {
    let reordered = SHOP.map(|row| match row.id {
        7 => Row {
            start: row.start - 2_000,
            duration: 12_000,
            ..row
        },
        _ => row,
    });
    let traces = [SHOP[..8].to_vec(), SHOP.to_vec(), reordered.to_vec()];
    let application = imported(&otlp(&traces)).application;

    let names: Vec<_> = application
        .graph
        .requests
        .iter()
        .map(|kind| &kind.name)
        .collect();
    assert_eq!(names, ["get-cart", "get-cart-2"]);
    assert_eq!(application.weights, [2, 1]);
    assert!(
        application
            .to_yaml()
            .contains("{to: ads, time: 10ms, cv: 0.2}")
    );
    let chain = application.longest_chain(0);
    assert_eq!(chain.to_string(), "web → cart → redis, web → pay ×0.7");
    assert_eq!(application.graph.operations().0, ["get-cart"]);
}

#[test]
fn everything_that_is_left_out_is_counted() {
    let mut rows = SHOP.to_vec();
    rows.extend([
        row((11, 1), "web", "client", (137, 300)),
        row((12, 11), "mail", "server", (138, 299)),
        row((13, 8), "indexer", "consumer", (105, 106)),
        row((14, 10), "pay", "client", (69, 70)),
    ]);
    let found = imported(&jaeger(&[rows, SHOP[1..].to_vec()]));
    assert_eq!(
        found.omissions.phrases(),
        [
            "1 trace with a missing parent span or an unfinished root",
            "3 spans that no request waits for",
            "1 call to stores or hosts without a name, such as GET",
        ]
    );
}

#[test]
fn work_after_a_timeout_and_in_the_background_is_left_out() {
    let timeout = vec![
        row((1, 0), "web", "server", (0, 20)),
        row((2, 1), "web", "client", (5, 15)),
        row((3, 2), "cart", "server", (6, 200)),
        query((4, 3), "cart", (7, 199)),
    ];
    let consumer = vec![row((1, 0), "mail", "consumer", (0, 500))];
    let found = imported(&otlp(&[
        timeout,
        consumer,
        vec![query((1, 0), "web", (0, 1))],
    ]));
    assert_eq!(outline(&found.application), "web 10ms(cart 10ms)");
    assert_eq!(found.omissions.background_traces, 2);
    assert_eq!(found.omissions.unawaited_spans, 1);
}

#[test]
fn sidecars_and_host_names_belong_to_their_service() {
    let span = |id: u64, service: &str, kind: &str, times: (u64, u64), tags: Value| {
        json!({
            "traceId": "1", "id": hex(id), "parentId": hex(if id > 5 { 1 } else { id - 1 }),
            "kind": kind, "timestamp": times.0 * 1_000, "duration": times.1 * 1_000,
            "localEndpoint": {"serviceName": service}, "tags": tags,
        })
    };
    let spans = json!([
        span(1, "web", "SERVER", (1, 30), json!({})),
        span(2, "web", "CLIENT", (10, 9), json!({})),
        span(
            3,
            "web.shop",
            "CLIENT",
            (10, 8),
            json!({"component": "proxy"})
        ),
        span(
            4,
            "cart.shop",
            "SERVER",
            (11, 6),
            json!({"component": "proxy"})
        ),
        span(5, "cart", "SERVER", (12, 4), json!({})),
        span(
            6,
            "web",
            "CLIENT",
            (2, 3),
            json!({"server.address": "cart.shop.svc"})
        ),
        span(
            7,
            "web",
            "CLIENT",
            (20, 2),
            json!({"peer.service": "web", "db.system": "mysql"})
        ),
    ]);
    let application = imported(&spans.to_string()).application;
    assert_eq!(
        outline(&application),
        "web 17ms(cart 3ms)(cart 8ms)(mysql 2ms)"
    );
    assert_eq!(application.pinned_names(), ["mysql"]);
}

#[test]
fn identifiers_in_operations_do_not_multiply_the_kinds() {
    let lines = (1..=60).map(|trace| {
        let name = format!(
            "GET /{}{}",
            ["a", "b", "c"][trace % 3],
            "z".repeat(trace / 3)
        );
        let text = zipkin(&[SHOP.to_vec()]).replace(OPERATION, &name);
        text.replace(
            &format!(r#""traceId":"{}""#, hex(1)),
            &format!(r#""traceId":"{trace}""#),
        )
    });
    let application = imported(&lines.collect::<String>()).application;
    assert_eq!(application.weights, [60]);
    assert_eq!(application.graph.requests[0].name, "get");
}

/// Returns a trace in which each of `length` spans calls the next, and `redis` beside it.
fn chain(length: u64) -> Vec<Row> {
    let links = (1..=length).flat_map(|id| {
        let service = if id % 2 == 0 { "even" } else { "odd" };
        [
            row((id, id - 1), service, "server", (0, 9)),
            query((id + length, id), service, (0, 9)),
        ]
    });
    links.collect()
}

#[test]
fn deepest_accepted_trace_can_be_read_back() {
    let parse = || {
        let found = imported(&zipkin(&[chain(15), chain(16), chain(2_000)]));
        assert_eq!(found.omissions.oversized_traces, 2);
        let read = Application::parse("a.yaml", found.to_yaml().as_bytes());
        assert_eq!(read.unwrap(), found.application);
    };
    // The stack of a main thread, which the YAML parser needs in unoptimised builds.
    let thread = std::thread::Builder::new().stack_size(8 << 20);
    thread.spawn(parse).unwrap().join().unwrap();
}

#[test]
fn full_application_keeps_the_mean_number_of_calls() {
    let with_queries = |count: u64| {
        let queries = (0..count).map(|number| query((number + 2, 1), "web", (number, number + 1)));
        let root = row((1, 0), "web", "server", (0, count));
        std::iter::once(root).chain(queries).collect::<Vec<_>>()
    };
    let traces: Vec<_> = (100..300).chain([2; 200]).map(with_queries).collect();
    let application = imported(&zipkin(&traces)).application;
    assert!(application.weights.len() < 60);
    assert_eq!(application.weights.iter().sum::<u32>(), 400);
    let found = application.longest_chain(0).round_trips();
    assert!((found / 100.75 - 1.0).abs() < 0.02, "{found}");
}

#[test]
fn errors_name_their_cause() {
    let whole = otlp(&[SHOP.to_vec()]);
    for (text, cause) in [
        ("", "the file has no spans"),
        (r#"{"data": null, "errors": []}"#, "the file has no spans"),
        (
            "a,b\n1,2\n",
            "expected Jaeger's JSON, Zipkin's v2 JSON or OTLP JSON",
        ),
        (&whole[..whole.len() - 9], "ends in the middle of line 10"),
        (
            &whole.replace("service.name", "name"),
            "no attribute `service.name`",
        ),
        (
            r#"[{"traceId": "1", "id": "1", "binaryAnnotations": []}]"#,
            "Zipkin's v1",
        ),
        (
            &jaeger(&[SHOP[1..].to_vec()]),
            "1 trace with a missing parent span",
        ),
        (
            &jaeger(&[SHOP[..2].to_vec()]),
            "no request waits for a call to another service",
        ),
    ] {
        let message = error_of(text);
        assert!(message.contains(cause), "{message}");
    }
}

#[test]
fn reading_stops_at_the_limit() {
    let traces = [SHOP.to_vec(), SHOP.to_vec()];
    for text in [jaeger(&traces), zipkin(&traces), otlp(&traces)] {
        assert!(json_stream::read(&mut text.as_bytes(), 20, Names::default()).is_ok());
        let followed_by_garbage = text + "?";
        let result = json_stream::read(&mut followed_by_garbage.as_bytes(), 19, Names::default());
        assert!(matches!(result, Err(TraceError::TooManySpans)));
    }
}

fn any_row(id: u64) -> impl Strategy<Value = Row> {
    let service = prop::sample::select(vec!["a", "b", "no", "x y"]);
    let kind = prop::sample::select(vec!["", "server", "client", "producer", "consumer"]);
    let peer = prop::sample::select(vec!["", "redis"]);
    (1..id, service, kind, 0..50u64, 1..50u64, peer).prop_map(
        move |(parent, service, kind, start, duration, peer)| Row {
            peer,
            ..row((id, parent), service, kind, (start, start + duration))
        },
    )
}

proptest! {
    #[test]
    fn order_of_spans_does_not_matter(rows in Just(SHOP.to_vec()).prop_shuffle()) {
        let found = imported(&otlp(&[rows]));
        prop_assert_eq!(outline(&found.application), SHOP_OUTLINE);
    }

    #[test]
    fn any_tree_gives_a_valid_file_in_every_format(
        mut rows in (2..12).map(any_row).collect::<Vec<_>>()
    ) {
        rows.push(row((1, 0), "a", "server", (0, 100)));
        let traces = [rows];
        let [first, others @ ..] = [jaeger(&traces), zipkin(&traces), otlp(&traces)]
            .map(|text| import(text.as_bytes()).ok());
        for other in others {
            prop_assert_eq!(&other, &first);
        }
        if let Some(found) = first {
            let read = Application::parse("a.yaml", found.to_yaml().as_bytes());
            prop_assert_eq!(read.unwrap(), found.application);
        }
    }
}
