//! Tests of the round trips that one or two recordings show.

use std::fmt::Write;

use super::*;

/// Writes Zipkin's spans, with times in milliseconds.
#[derive(Default)]
struct File {
    text: String,
    trace: u64,
    id: u64,
    /// True if start times are cut to milliseconds.
    is_cut: bool,
}

impl File {
    fn written(count: u32, write: impl Fn(&mut Self, f64)) -> String {
        let mut file = Self::default();
        for number in 0..count {
            file.trace += 1;
            write(&mut file, f64::from(number));
        }
        file.text
    }

    /// Adds a span that is described as `SERVICE KIND NAME`, and returns its ID.
    fn span(&mut self, parent: u64, what: &str, times: [f64; 2], tags: &Value) -> u64 {
        let words = Vec::from_iter(what.splitn(3, ' '));
        // Traces start at all fractions of a millisecond.
        let start = (self.trace * 10_000_000 + self.trace * 377 % 1_000) as f64 + times[0] * 1e3;
        self.id += 1;
        let span = json!({
            "traceId": hex(self.trace), "id": hex(self.id), "parentId": hex(parent),
            "localEndpoint": {"serviceName": words[0]}, "kind": words[1], "name": words[2],
            "timestamp": if self.is_cut { start - start % 1e3 } else { start },
            "duration": (times[1] - times[0]) * 1e3, "tags": tags,
        });
        writeln!(self.text, "[{span}]").unwrap();
        self.id
    }

    fn root(&mut self, name: &str, end: f64) -> u64 {
        self.span(0, &format!("web SERVER {name}"), [0.0, end], &json!({}))
    }

    /// Adds a call from `web`, whose server takes its last millisecond.
    fn call(&mut self, root: u64, to: &str, times: [f64; 2], tags: &Value) {
        let client = self.span(root, "web CLIENT GET", times, tags);
        self.span(
            client,
            &format!("{to} SERVER GET"),
            [times[1] - 1.0, times[1]],
            tags,
        );
    }

    fn query(&mut self, root: u64, name: &str, times: [f64; 2]) -> u64 {
        let tags = json!({"db.system": "postgresql", "server.address": "db"});
        self.span(root, &format!("web CLIENT {name}"), times, &tags)
    }
}

fn chain(text: &str) -> String {
    imported(text).application.longest_chain(0).to_string()
}

fn calibrated(near: &str, far: &str) -> Result<ImportedTraces, TraceError> {
    let traces = Traces::read(near.as_bytes())?;
    traces
        .calibrate(far.as_bytes(), Span::from_millis(100))?
        .import()
}

#[test]
fn pool_of_workers_takes_several_round_trips() {
    let text = File::written(3, |file, _| {
        let root = file.root("dispatch", 200.0);
        for ends in [
            &[40.0, 95.0, 130.0, 185.0][..],
            &[60.0, 110.0, 170.0],
            &[70.0, 120.0, 160.0],
        ] {
            for (from, to) in [0.0].iter().chain(ends).zip(ends) {
                file.call(root, "route", [from + 0.1, *to], &json!({}));
            }
        }
    });
    assert_eq!(chain(&text), "web → route ×4");
}

#[test]
fn cut_clocks_tell_sequences_from_bursts() {
    let text = File::written(30, |file, _| {
        file.is_cut = true;
        let root = file.root("cart", 5.0);
        for at in (0..8).map(|number| f64::from(number) * 0.1) {
            file.query(root, "get", [at, at + 0.08]);
        }
        for at in (0..10).map(|number| 0.9 + f64::from(number) * 0.02) {
            file.query(root, "get", [at, 1.2]);
        }
    });
    assert_eq!(chain(&text), "web → db ×9");
}

#[test]
fn new_connections_cost_their_handshakes() {
    for (scheme, step, expected) in [
        ("https", 0.0, ""),
        ("http", 1.0, " ×2"),
        ("https", 1.0, " ×3"),
    ] {
        let text = File::written(10, |file, number| {
            let root = file.root("item", 9.0);
            let port = (40_000.0 + number * step).to_string();
            file.call(
                root,
                "cart",
                [1.0, 5.0],
                &json!({"url.scheme": scheme, "client.port": port}),
            );
        });
        assert_eq!(chain(&text), format!("web → cart{expected}"));
    }
}

#[test]
fn pools_messages_and_embedded_databases_cost_nothing() {
    let text = File::written(1, |file, _| {
        let root = file.root("order", 20.0);
        file.query(root, "pg-pool.connect", [1.0, 1.1]);
        file.query(root, "SELECT connection", [2.0, 4.0]);
        file.span(
            root,
            "web PRODUCER send",
            [5.0, 6.0],
            &json!({"messaging.system": "kafka"}),
        );
        file.span(
            root,
            "web CLIENT select",
            [7.0, 9.0],
            &json!({"db.system": "sqlite"}),
        );
    });
    assert_eq!(chain(&text), "web → db");
    assert_eq!(imported(&text).application.pinned_names(), ["db", "kafka"]);
}

#[test]
fn only_users_count_and_a_balancer_loses_nothing() {
    const MISSING: u64 = 1 << 40;
    let text = File::written(4, |file, _| {
        let none = json!({});
        let root = file.span(MISSING, "web SERVER GET /home", [0.0, 20.0], &none);
        file.span(root, "web CLIENT GET", [2.0, 12.0], &none);
        file.span(MISSING + 1, "cart SERVER GET", [3.0, 11.0], &none);
        file.span(MISSING + 2, "mail PRODUCER send", [900.0, 901.0], &none);

        for (what, tags) in [
            (
                "web SERVER GET /",
                json!({"user_agent.original": "kube-probe/1.36"}),
            ),
            ("cart SERVER GET /metrics", json!({})),
            ("web CLIENT PUT", json!({})),
        ] {
            file.trace += 1;
            let root = file.span(0, what, [0.0, 3.0], &tags);
            file.span(root, "registry SERVER PUT", [1.0, 2.0], &none);
        }
    });
    let found = imported(&text);
    assert_eq!(outline(&found.application), "web 10ms(cart 10ms)");
    assert_eq!(found.application.weights, [4]);
    assert_eq!(
        (
            found.omissions.probe_traces,
            found.omissions.background_traces
        ),
        (8, 4)
    );
}

/// Writes orders that have `rtt` to the database and `to_cart` to the cart.
///
/// A login of three round trips and a commit have no span, the first query begins a transaction, a
/// quarter of the calls to the cart open a connection, and nothing waits for the last query.
fn orders(count: u32, rtt: f64, to_cart: f64) -> String {
    File::written(count, |file, number| {
        let noise = number * 7.0 % 11.0;
        let trips = if number % 4.0 == 0.0 { 2.0 } else { 1.0 };
        let cart = 5.0 + noise + 7.0 * rtt;
        let answered = cart + 3.0 + trips * to_cart;
        let root = file.root("order", answered + 5.0);
        file.query(root, "SELECT", [noise + 3.0 * rtt, noise + 2.0 + 5.0 * rtt]);
        file.query(
            root,
            "INSERT",
            [noise + 2.0 + 5.0 * rtt, noise + 4.0 + 6.0 * rtt],
        );
        file.call(root, "cart", [cart, answered], &json!({}));
        file.query(root, "NOTIFY", [answered, answered + 2.0 + rtt]);
    })
}

#[test]
fn second_recording_measures_round_trips() {
    let near = orders(20, 0.0, 0.0);
    assert_eq!(chain(&near), "web → db ×3, web → cart");
    assert!(imported(&near).application.is_estimate);

    let found = calibrated(&near, &orders(8, 100.0, 100.0)).unwrap();
    let application = &found.application;
    assert!((application.longest_chain(0).round_trips() - 8.25).abs() < 1e-9);
    assert_eq!(
        application.longest_chain(0).to_string(),
        "web → db ×7, web → cart ×1.3"
    );
    assert!(!application.is_estimate);
    assert_eq!(
        &Application::parse("a.yaml", found.to_yaml().as_bytes()).unwrap(),
        application
    );
}

#[test]
fn operation_without_delayed_traces_is_named() {
    let rare = File::written(1, |file, _| {
        file.trace = 99;
        let root = file.root("refund", 9.0);
        file.call(root, "bank", [1.0, 5.0], &json!({}));
    });
    let found = calibrated(&(orders(9, 0.0, 0.0) + &rare), &orders(4, 100.0, 100.0)).unwrap();
    assert!(found.omissions.unmeasured()[0].ends_with("time: refund"));
    assert!(found.application.is_estimate);

    let error = calibrated(&rare, &orders(4, 100.0, 100.0)).unwrap_err();
    assert!(matches!(error, TraceError::NothingInCommon));
}

#[test]
fn pair_without_its_delay_is_refused() {
    let [near, far] = [orders(8, 0.0, 0.0), orders(8, 100.0, 100.0)];
    for (near, far, path) in [
        (&near, &near, "`web` to"),
        (
            &near,
            &orders(8, 100.0, 150.0),
            "`web` to `cart` grew by 150.0 ms",
        ),
        (&far, &near, "`web` to"),
        (
            &near,
            &orders(8, 100.0, 0.0),
            "`web` to `cart` grew by 0.0 ms",
        ),
        (&near, &orders(8, 0.0, 100.0), "`web` to `db`"),
        (
            &near,
            &orders(8, 50.0, 50.0),
            "`web` to `cart` grew by 50.0 ms",
        ),
    ] {
        let error = calibrated(near, far).unwrap_err().to_string();
        assert!(
            error.contains(path) && error.contains("not in force"),
            "{error}"
        );
    }
}

#[test]
fn time_of_one_way_is_refused() {
    let near = orders(8, 0.0, 0.0);
    let right = calibrated(&near, &orders(8, 100.0, 100.0)).unwrap();
    assert_eq!(right.omissions.unmeasured().len(), 0);

    let error = calibrated(&near, &orders(8, 200.0, 200.0)).unwrap_err();
    assert!(error.to_string().contains("at least 200 ms"), "{error}");
}

#[test]
fn large_responses_and_timeouts_are_not_charged_to_a_store() {
    let recording = |rtt: f64| {
        File::written(4, |file, _| {
            let none = json!({});
            let root = file.root("download", 9.0 + 5.0 * rtt);
            let client = file.span(root, "web CLIENT GET", [1.0, 8.0 + 5.0 * rtt], &none);
            let server = file.span(client, "files SERVER GET", [2.0, 7.0 + 4.0 * rtt], &none);
            file.span(
                server,
                "files CLIENT get",
                [3.0, 4.0 + rtt],
                &json!({"db.system": "redis"}),
            );

            file.trace += 1;
            let root = file.root("race", (9.0 + 2.0 * rtt).min(120.0));
            file.call(root, "ads", [1.0, 8.0 + 2.0 * rtt], &none);
        })
    };
    let found = calibrated(&recording(0.0), &recording(100.0)).unwrap();
    let chains = [0, 1].map(|kind| found.application.longest_chain(kind).to_string());
    assert_eq!(chains, ["web → files ×4 → redis", "web → ads"]);
    assert!(found.omissions.unmeasured()[0].ends_with("time: race"));
}

#[test]
fn lists_of_traces_and_batches_are_read() {
    let traces = [SHOP.to_vec()];
    let whole: Value = serde_json::from_str(&jaeger(&traces)).unwrap();
    let batches = format!("[{}]", otlp(&traces).trim().replace('\n', ","));
    for text in [whole["data"].to_string(), batches] {
        assert_eq!(outline(&imported(&text).application), SHOP_OUTLINE);
    }
}
