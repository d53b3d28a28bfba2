//! Tests of traces as the input of `import`, of plans and of `place`.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::program::expect_exit;

/// 150 requests to a real application, as OpenTelemetry's SDK exported them.
const TRACES: &[u8] = include_bytes!("../../experiments/traced-shop/traces.jsonl.gz");

/// The value of an attribute in these traces.
const QUERY: &str = "LRANGE cart 0 -1";

const PLAN: &str = "\
apiVersion: longhaul/v1
name: shop
testbed: simulation
topologies: [{matrix: zero.csv}]
strategies: [{policy: stay}]
rescheduling:
  application: traces.jsonl.gz
  nodes: {cpu: 4000, memory: 8192}
  pinned: {redis: a}
  duration: 60s
  load: {rate: 100/s}
  trigger: {every: 5s, window: 5s, target: 1s, coolDown: 5s}
";

/// Returns a folder with the traces, both gzipped and plain, and their text.
fn folder() -> (tempfile::TempDir, String) {
    let folder = tempfile::tempdir().unwrap();
    let packed = folder.path().join("traces.jsonl.gz");
    fs::write(&packed, TRACES).unwrap();
    fs::write(folder.path().join("zero.csv"), ",a,b\na,0,0\nb,0,0\n").unwrap();
    fs::write(folder.path().join("plan.yaml"), PLAN).unwrap();

    let text = Command::new("zcat").arg(&packed).output().unwrap().stdout;
    fs::write(folder.path().join("traces.jsonl"), &text).unwrap();
    (folder, String::from_utf8(text).unwrap())
}

/// Returns the sorted durations of the root spans, in milliseconds.
fn response_times(text: &str) -> Vec<f64> {
    let mut times = Vec::new();
    for line in text.lines() {
        let batch: Value = serde_json::from_str(line).unwrap();
        let spans = batch["resourceSpans"][0]["scopeSpans"][0]["spans"].as_array();
        for span in spans.unwrap() {
            let [start, end] = ["startTimeUnixNano", "endTimeUnixNano"]
                .map(|key| span[key].as_str().unwrap().parse::<u64>().unwrap());
            if span["parentSpanId"].as_str().is_none_or(str::is_empty) {
                times.push(f64::from(u32::try_from(end - start).unwrap()) / 1e6);
            }
        }
    }
    times.sort_by(f64::total_cmp);
    times
}

fn metric(run: &Path, name: &str) -> f64 {
    let trial = fs::read(run.join("trials/p0-t0-r0-s0/trial.json")).unwrap();
    let trial: Value = serde_json::from_slice(&trial).unwrap();
    trial["metrics"][name].as_f64().unwrap()
}

#[test]
fn plan_reproduces_the_traces_and_stores_none_of_their_attributes() {
    let (folder, text) = folder();
    let folder = folder.path();
    let times = response_times(&text);
    assert_eq!(times.len(), 150);
    let mean = times.iter().sum::<f64>() / 150.0;

    expect_exit(folder, "run plan.yaml --output run", 0);
    for (name, real, tolerance) in [("meanTime", mean, 0.05), ("p95", times[142], 0.15)] {
        let simulated = metric(&folder.join("run"), name);
        assert!(
            (simulated / real - 1.0).abs() < tolerance,
            "{name}: {simulated} for {real}"
        );
    }
    let summary = expect_exit(folder, "import traces.jsonl --output shop.yaml", 0);
    let expected = "5 round trips: web → recommend → catalogue → redis, web → cart → redis";
    assert!(summary.contains(expected), "{summary}");

    let stored = fs::read_to_string(folder.join("run/inputs/traces.jsonl.gz")).unwrap();
    assert_eq!(
        stored,
        fs::read_to_string(folder.join("shop.yaml")).unwrap()
    );
    assert!(text.contains(QUERY) && !stored.contains(QUERY));

    expect_exit(folder, "run plan.yaml --output run --resume", 0);
    expect_exit(folder, "run run/plan.yaml --output again", 0);
    expect_exit(folder, "import traces.jsonl --output shop.yaml", 2);
}

/// The round trips are those that the applications of `experiments/other-software` take in a lab.
#[test]
fn recordings_of_other_software_predict_its_round_trips() {
    let recordings =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("experiments/other-software/recordings");
    for (application, pinned, estimated, real) in [
        (
            "hotrod",
            "frontend: a, customer: a, driver: a, route: b",
            4.0,
            4.0,
        ),
        ("django", "admin: a, postgres: b", 7.0, 12.0),
        ("express", "orders: a, redis: b, rabbitmq: a", 5.0, 5.0),
        ("express", "orders: a, redis: a, rabbitmq: b", 0.0, 0.0),
    ] {
        let (folder, _) = folder();
        let folder = folder.path();
        for side in ["near", "far"] {
            let recording = recordings.join(format!("{application}.{side}.json.gz"));
            fs::copy(recording, folder.join(side)).unwrap();
        }
        fs::write(folder.join("far.csv"), ",a,b\na,0,50\nb,50,0\n").unwrap();

        let stores = if application == "hotrod" {
            ", mysql: a, redis: a"
        } else {
            ""
        };
        for (options, stores, expected) in [
            ("", stores, estimated),
            (" --delayed far --rtt 100ms", "", real),
        ] {
            let summary = expect_exit(
                folder,
                &format!("import near{options} -o app.yaml --force"),
                0,
            );
            let [near, far] = ["zero.csv", "far.csv"].map(|matrix| {
                let plan = (PLAN
                    .replace("traces.jsonl.gz", "app.yaml")
                    .replace("zero.csv", matrix))
                .replace("redis: a", &format!("{pinned}{stores}"))
                .replace("100/s", "5/s");
                fs::write(folder.join("plan.yaml"), plan).unwrap();
                let run = format!("run-{matrix}-{}", options.len());
                let printed = expect_exit(folder, &format!("run plan.yaml --output {run}"), 0);
                for text in [&summary, &printed] {
                    let is_estimate =
                        |line: &str| line.contains("an estimate") && line.contains("--delayed");
                    assert_eq!(text.lines().any(is_estimate), options.is_empty(), "{text}");
                }
                metric(&folder.join(run), "meanTime")
            });
            let found = (far - near) / 100.0;
            assert!(
                (found - expected).abs() < 0.15,
                "{application} {options}: {found}"
            );
        }

        for wrong in ["near --rtt 100ms", "far --rtt 200ms"] {
            let error = expect_exit(
                folder,
                &format!("import near --delayed {wrong} -o no.yaml"),
                2,
            );
            assert!(
                error.contains("was not in force") && !folder.join("no.yaml").exists(),
                "{error}"
            );
        }
    }
}

#[test]
fn variants_are_drawn_and_reported_as_one_operation() {
    let (folder, _) = folder();
    let folder = folder.path();
    let application = "apiVersion: longhaul/v1
services: [{name: redis, cpu: 1, memory: 1}]
requests:
  get: {weight: 3, to: redis, time: 10ms}
  get-2: {variantOf: get, to: redis, time: 50ms}
  put: {to: redis, time: 900ms}
";
    fs::write(folder.join("traces.jsonl.gz"), application).unwrap();
    fs::write(
        folder.join("plan.yaml"),
        PLAN.replace("100/s", "100/s, mix: {get: 1}"),
    )
    .unwrap();
    expect_exit(folder, "run plan.yaml --output run", 0);

    let mean = metric(&folder.join("run"), "meanTime");
    assert!((mean - 20.0).abs() < 1.0, "{mean}");
    let page = fs::read_to_string(folder.join("run/report.html")).unwrap();
    assert!(page.contains(">put<") && !page.contains(">get-2<"));
}

#[test]
fn omissions_and_damage_are_reported() {
    let (folder, text) = folder();
    let folder = folder.path();
    let first_batch = text
        .lines()
        .find(|line| line.contains("GET /browse"))
        .unwrap();
    fs::write(
        folder.join("traces.jsonl.gz"),
        text.replace(first_batch, ""),
    )
    .unwrap();
    for command in [
        "import traces.jsonl.gz --output a.yaml",
        "run plan.yaml --output run",
    ] {
        let printed = expect_exit(folder, command, 0);
        assert!(
            printed.contains("traces with a missing parent span"),
            "{printed}"
        );
    }

    fs::write(folder.join("traces.jsonl.gz"), &TRACES[..TRACES.len() / 2]).unwrap();
    for command in [
        "import traces.jsonl.gz --output b.yaml",
        "plan check plan.yaml",
    ] {
        let printed = expect_exit(folder, command, 2);
        assert!(printed.contains("traces.jsonl.gz: "), "{printed}");
    }
    fs::write(folder.join("traces.zst"), [0x28, 0xb5, 0x2f, 0xfd, 0xff]).unwrap();
    assert!(expect_exit(folder, "import traces.zst --output b.yaml", 2).contains("zstd -d"));
    assert!(!folder.join("b.yaml").exists());
}

#[test]
fn place_reads_traces_and_keeps_their_stores() {
    let (folder, _) = folder();
    let folder = folder.path();
    let node = "{capacity: {cpu: 4, memory: 8Gi}}";
    for (name, text) in [
        ("far.csv", ",a,b\na,0,9\nb,9,0\n".to_owned()),
        ("nodes.yaml", format!("apiVersion: longhaul/v1\nnodes: {{a: {node}, b: {node}}}\n")),
        (
            "current.yaml",
            "apiVersion: longhaul/v1\nplacement: {web: a, catalogue: a, recommend: a, cart: a, pay: a, redis: b}\n".to_owned(),
        ),
    ] {
        fs::write(folder.join(name), text).unwrap();
    }

    expect_exit(folder, "import traces.jsonl.gz --output shop.yaml", 0);
    for application in ["traces.jsonl.gz", "shop.yaml"] {
        let options = "-m far.csv -N nodes.yaml -c current.yaml -o placed.yaml";
        let printed = expect_exit(folder, &format!("place -t {application} {options}"), 0);
        assert!(printed.contains("this is an estimate"), "{printed}");
        let placed = fs::read_to_string(folder.join("placed.yaml")).unwrap();
        assert_eq!(placed.matches(r#": "b""#).count(), 6, "{placed}");
        // The placement may have been edited, and a store needs its node.
        expect_exit(folder, &format!("place -t {application} {options}"), 2);
        expect_exit(
            folder,
            &format!("place -t {application} -m far.csv -N nodes.yaml"),
            2,
        );
        fs::remove_file(folder.join("placed.yaml")).unwrap();
    }
}
