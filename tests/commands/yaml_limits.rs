//! Files at the limits in `docs/reference/limits.md` are accepted, and files of twice that size are
//! refused.

use std::fmt::Display;
use std::fs;

use longhaul_dataplane::proxy;
use longhaul_dataplane::workload::load::RequestMix;
use longhaul_experiment::trials::Plan;
use longhaul_network::timeline::parse_schedule;

const HEAD: &str = "apiVersion: longhaul/v1\n";

/// Returns the number that precedes `phrase` on the page.
fn stated_limit(phrase: &str) -> usize {
    let page = include_str!("../../docs/reference/limits.md");
    let page = page.split_whitespace().collect::<Vec<_>>().join(" ");
    let (before, _) = page
        .split_once(phrase)
        .unwrap_or_else(|| panic!("no `{phrase}`"));
    let number = before.rsplit(' ').next().unwrap();
    number.replace(',', "").parse().unwrap()
}

fn repeated(count: usize, part: impl Fn(usize) -> String) -> String {
    (0..count).map(part).collect()
}

#[track_caller]
fn assert_limit<T, E: Display>(max: usize, message: &str, read: impl Fn(usize) -> Result<T, E>) {
    let error = |count| read(count).err().map(|error| error.to_string());
    assert_eq!(error(max), None);

    let refusal = error(2 * max).expect("a refusal");
    assert!(refusal.contains(message), "{refusal}");
}

#[test]
fn steps_of_a_schedule() {
    let max = stated_limit(" steps of a schedule");
    assert_limit(max, "250000 values", |count| {
        let steps = repeated(count, |step| {
            format!("  - {{at: {step}s, matrix: a.csv}}\n")
        });
        parse_schedule("x", &format!("{HEAD}timeline:\n{steps}"))
    });
}

#[test]
fn events_of_a_plan() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("net.csv"), ",n1,n2\nn1,0,20\nn2,20,0\n").unwrap();
    let file = folder.path().join("plan.yaml");
    let plan = longhaul_harness::fixtures::text("0.1.0", "plan.yaml");
    let plan = plan.replace("[Paris, Oslo]", "[n1, n2]");

    let max = stated_limit(" events of a plan");
    assert_limit(max, "250000 values", |count| {
        let events = repeated(count, |event| {
            let at_ms = 1_000.0 + event as f64 / 100.0;
            let action = ["cut", "rejoin"][event % 2];
            format!("  - {{at: {at_ms}ms, do: {{{action}: n1}}}}\n")
        });
        fs::write(&file, format!("{plan}timeline:\n{events}")).unwrap();
        Plan::load(&file, longhaul_formats::read_bytes)
    });
}

#[test]
fn instances_of_a_proxy() {
    assert_limit(proxy::MAX_INSTANCES, "the limit is 10000", |count| {
        let instances = repeated(count, |number| {
            let address = format!("10.0.{}.{}", number / 250, number % 250 + 1);
            format!("  - {{name: i{number}, service: a, address: {address}:80}}\n")
        });
        proxy::parse_list("x", &format!("{HEAD}instances:\n{instances}"))
    });
}

#[test]
fn depth_of_a_call_tree() {
    let max = stated_limit(" deep. ");
    assert_limit(max, "more than 64 levels deep", |depth| {
        let services = repeated(depth + 1, |service| {
            format!("  - {{name: s{service}, cpu: 1, memory: 1}}\n")
        });
        let start = repeated(depth, |call| format!("{{to: s{call}, then: ["));
        let end = "]}".repeat(depth);
        let text = format!(
            "{HEAD}services:\n{services}calls: []\nrequests:\n  deep: {start}{{to: s{depth}}}{end}\n"
        );
        RequestMix::read("x", text.as_bytes(), None, 0)
    });
}
