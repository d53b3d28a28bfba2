//! Shared links and spread in virtual time, against closed forms.

use serde_json::Value;

use super::traffic::{
    FIFO, ROW, TRIANGLE, UDP_IN_FIFO, UDP_IN_ROW, assert_near, megabits, results,
};
use super::{command, run, users};

/// Three clients at 100, 100 and 10 Mbit/s, which share a link of 50.
const DUMBBELL: &str = "\
apiVersion: longhaul/v1
routers: [s1, s2]
links:
  one: {between: [client1, s1], delay: 10ms, rate: 100mbit}
  two: {between: [client2, s1], delay: 5ms, rate: 100mbit}
  three: {between: [client3, s1], delay: 5ms, rate: 10mbit}
  core: {between: [s1, s2], delay: 10ms, rate: 50mbit, queue: fq_codel}
  last: {between: [s2, server], delay: 5ms, rate: 100mbit}
";

const TCP_IN_DUMBBELL: &str = "
for n in 1 2 3; do server server 100$n; done
for n in 1 2 3; do tcp client$n server 100$n 10; done; wait";

fn streams(network: &str, body: &str) -> Vec<Value> {
    let user = users().pop().unwrap();
    results(
        &user,
        command(&user, &["lab", "run", "--virtual"]),
        network,
        body,
    )
}

fn rates(network: &str, body: &str) -> Vec<f64> {
    streams(network, body).iter().map(megabits).collect()
}

fn median(stream: &Value) -> f64 {
    stream["median_ms"].as_f64().unwrap()
}

#[test]
fn fair_queue_gives_tcp_max_min_shares() {
    assert_near(&rates(DUMBBELL, TCP_IN_DUMBBELL), &[20.0, 20.0, 10.0], 0.05);
}

#[test]
fn fifo_carries_its_rate_in_sum() {
    let network = DUMBBELL
        .replace("0mbit", "mbit")
        .replace(", queue: fq_codel", "");
    let rates = rates(&network, TCP_IN_DUMBBELL);
    assert_near(&[rates.iter().sum()], &[5.0], 0.02);
}

#[test]
fn each_link_takes_its_time_to_send_a_frame() {
    // The reply is as large as the request. Some pings wake the line late, so the fastest counts.
    let body = r"
on client1 ping -4 -c 8 -i 0.1037 -s 1472 server | sed -n 's|^rtt[^=]*= \([0-9.]*\)/.*|\1|p' > 1.json";
    let one_way = streams(DUMBBELL, body)[0].as_f64().unwrap() / 2.0;
    assert!((one_way - 25.484).abs() <= 0.005, "{one_way}");
}

#[test]
fn tcp_gets_max_min_shares_of_links_in_a_row() {
    let body = "server y 1001; server x 1002; server y 1003
                tcp a y 1001 10; tcp b x 1002 10; tcp c y 1003 10; wait";
    assert_near(&rates(ROW, body), &[2.0, 8.0, 2.0], 0.05);
}

#[test]
fn udp_uses_a_link_for_packets_that_a_later_one_drops() {
    assert_near(&rates(ROW, UDP_IN_ROW), &[2.0, 5.0, 2.0], 0.02);
}

#[test]
fn full_fifo_delays_all_pairs_in_its_direction() {
    let streams = streams(FIFO, UDP_IN_FIFO);
    let [first, second] = [&streams[0], &streams[1]].map(megabits);
    assert_near(&[first + second], &[3.0], 0.02);
    // Chance moves the share of the smaller stream, which has 3,000 packets.
    assert_near(&[first, second], &[0.75, 2.25], 0.05);
    assert_near(
        &[median(&streams[2]), median(&streams[3])],
        &[55.0, 5.667],
        0.02,
    );
}

#[test]
fn failure_loses_packets_until_routes_converge_and_repair_loses_none() {
    let body = "
printf '# base: links.yaml\\ntime,link,state\\n0s,direct,up\\n2s,direct,failed\\n4s,direct,up\\n' > trace.csv
sink b 1001 2.5 3.5; longhaul replay --detach trace.csv > /dev/null; udp a b 1001 1000 6 fixed; wait";
    let stream = &streams(TRIANGLE, body)[0];
    let lost = 6_000 - stream["count"].as_u64().unwrap();
    assert!(lost.abs_diff(510) <= 1, "{stream}");
    assert_near(&[median(stream)], &[35.0], 0.001);
}

#[test]
fn same_seed_gives_the_same_packets() {
    let network = FIFO.replace("queue: 50ms", "queue: pie, jitter: 1ms, loss: 1%");
    let body = "sink x 1001 0 1; sink y 1002 0 1; udp a x 1001 1000 1; udp b y 1002 1000 1; wait";
    let [first, second] = [(); 2].map(|()| streams(&network, body));
    assert_eq!(first, second);
    assert!(first[0]["count"].as_u64().unwrap() < 990);
}

#[test]
fn spread_gives_each_flow_its_own_delay_and_keeps_its_order() {
    let network = "apiVersion: longhaul/v1\nseed: 1\nregions: {all: [a, b]}\n\
                   delays: {all: {all: 20ms}}\ndefaults: {spread: 10ms, rate: 100mbit}\n";
    let body = "for n in 1 2 3 4 5 6; do sink b 100$n 0 1; done
                for n in 1 2 3 4 5 6; do udp a b 100$n 200 1; done; wait";
    let streams = streams(network, body);
    assert!(streams.iter().all(|stream| stream["in_order"] == true));
    let mut delays: Vec<f64> = streams.iter().map(median).collect();
    delays.sort_by(f64::total_cmp);
    assert!(
        delays[0] >= 10.0 && delays[5] <= 30.1 && delays[5] - delays[0] > 5.0,
        "{delays:?}"
    );
}

#[test]
fn verify_judges_each_link_or_gives_the_reason() {
    let user = users().pop().unwrap().with_all_pictures();
    let network = DUMBBELL
        .replace("0mbit", "mbit")
        .replace(", queue: fq_codel", "");
    user.write("links.yaml", &network);
    let [text, _] = run(
        &user,
        &["verify", "-v", "links.yaml", "--virtual", "--output", "out"],
        0,
    );
    // Each of the two streams counts whole packets of 10 kbit, in its own window of a second.
    let core = ["4.98mbit", "4.99mbit", "5mbit", "5.01mbit", "5.02mbit"].map(|rate| {
        format!("link core (s1 → s2): PASS: 2 senders get {rate} of 5mbit; queue delay is 10")
    });
    assert!(core.iter().any(|line| text.contains(line)), "{text}");
    for line in [
        "link three (client3 → s1): PASS: its only sender gets",
        "link last (s2 → server): not judged: the neighbouring links are too slow to saturate it",
    ] {
        assert!(text.contains(line), "{line}: {text}");
    }
    assert!(user.folder().join("out/links.png").exists());
}

#[test]
fn verify_passes_slow_links_and_queue_disciplines() {
    let user = users().pop().unwrap();
    user.write(
        "links.yaml",
        "\
apiVersion: longhaul/v1
regions: {hub: [a, b], one: [c], two: [d], three: [e], four: [f]}
links:
  codel: {between: [hub, one], delay: 5ms, rate: 1mbit, queue: codel}
  fair: {between: [hub, two], delay: 5ms, rate: 2mbit, queue: fq_codel}
  slow: {between: [hub, three], delay: 5ms, rate: 100kbit}
  short: {between: [hub, four], delay: 5ms, rate: 2mbit, queue: 1}
",
    );
    let [text, _] = run(
        &user,
        &["verify", "-v", "links.yaml", "--virtual", "--probes", "3"],
        0,
    );
    assert_eq!(text.matches("): PASS: ").count(), 6, "{text}");
    assert_eq!(
        text.matches("not judged: the link's queue is too short")
            .count(),
        2,
        "{text}"
    );
}

#[test]
fn plan_fails_a_link_and_reports_its_queue() {
    let user = users().pop().unwrap();
    user.write(
        "links.yaml",
        &TRIANGLE.replace("10ms}", "10ms, rate: 2mbit, queue: 30ms}"),
    );
    user.write(
        "plan.yaml",
        "\
apiVersion: longhaul/v1
name: links
question: Does TCP take the detour?
testbed: virtual
repetitions: 1
topologies: [{name: triangle, impairments: links.yaml}]
strategies: [{name: ping}]
programs:
  duration: 4s
  load: [{on: a, shell: true, run: 'ping -4 -q -s 1400 -i 0.004 -w 4 b; echo {\\\"metric\\\": \\\"one\\\", \\\"value\\\": 1}'}]
  metrics: [{name: one, what: one, unit: count}]
timeline: [{at: 1s, for: 1s, do: {link: {name: direct, state: failed}}}]
",
    );
    run(&user, &["run", "plan.yaml", "--output", "run"], 0);
    let page = std::fs::read_to_string(user.folder().join("run/report.html")).unwrap();
    for text in [
        "routes follow link direct",
        "Link direct (a → b): drops",
        "out (a → r)",
    ] {
        assert!(page.contains(text), "{text}");
    }
    assert!(user.folder().join("run/figures/links-t0-s0.svg").exists());
}

/// The messages fit TCP's window, which the simulation does not model.
#[test]
fn simulated_transfer_times_match_the_lab() {
    const PLAN: &str = "apiVersion: longhaul/v1
name: transfer
question: Do messages take as long as in the simulation?
testbed: virtual
topologies: [{uniform: {nodes: 2, delay: 2ms}, rate: 10mbit}]
strategies: [{policy: stay}]
rescheduling:
  application:
    services: [{name: a, cpu: 1, memory: 1}, {name: b, cpu: 1, memory: 1}]
    requests:
      small: {to: a, then: [{to: b, requestBytes: 1000}]}
      put: {to: a, then: [{to: b, requestBytes: 50000}]}
      get: {to: a, then: [{to: b, responseBytes: 20000}]}
  nodes: {cpu: 1000, memory: 10}
  start: spread
  duration: 8s
  warmUp: 1s
  load: {rate: 20/s}
  service: {time: {fixed: 1ms}}
  localRtt: 0ms
  trigger: {every: 2s, target: 9s, window: 2s, coolDown: 10s}
";
    let user = users().remove(0);
    user.write(
        "lab.yaml",
        &format!("{PLAN}crossCheck: {{meanTime: 1ms}}\n"),
    );
    user.write("model.yaml", &PLAN.replace("virtual", "simulation"));
    let [printed, _] = run(&user, &["run", "lab.yaml", "--output", "lab"], 0);
    assert!(printed.contains("1 of 1 means agree"), "{printed}");
    run(&user, &["run", "model.yaml", "--output", "model"], 0);
    // The median of each kind of request is its time on an idle path.
    let [lab, model] = ["lab", "model"].map(|name| {
        let file = format!("{name}/trials/p0-t0-r0-s0/requests.csv");
        let table = std::fs::read_to_string(user.folder().join(file)).unwrap();
        let medians = table.lines().skip(1).map(|row| row.split(',').nth(4));
        medians
            .map(|cell| cell.unwrap().parse().unwrap())
            .collect::<Vec<f64>>()
    });
    let agreeing = (lab.iter().zip(&model)).filter(|(lab, model)| (*lab - *model).abs() < 0.25);
    assert_eq!(agreeing.count(), 3, "{lab:?} {model:?}");
}
