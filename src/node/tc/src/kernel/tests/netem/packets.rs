//! Observes each impairment with `ping`, and checks the class of delayed packets on the interface.

use super::*;
use longhaul_shaping::{CustomQuantileTable, Distribution, FourStateLoss};

/// Each available backend delays the configured paths and no others.
#[test]
fn pings_show_configured_delay() {
    let Some(_lab) = lab(BOTH) else { return };
    for (backend, mut tc) in real_backends() {
        apply(&mut tc, &some_row(), backend);
        let ranges = [
            ("10.77.0.2", 20.0..60.0),
            ("fd77::2", 20.0..60.0),
            ("10.77.0.3", 60.0..200.0),
        ];
        for (to, range) in ranges
            .into_iter()
            .chain([("10.77.0.4", 0.0..20.0), ("fd77::3", 0.0..20.0)])
        {
            let found = fastest_ping(to);
            assert!(
                range.contains(&found),
                "{to} by {backend}: {found} ms is not in {range:?}"
            );
        }
        apply(&mut tc, &row(&[("10.77.0.2/32", 80)]), backend);
        let found = fastest_ping("10.77.0.2");
        assert!((80.0..300.0).contains(&found), "{found}");
        assert!(fastest_ping("10.77.0.3") < 60.0);
        clear(&mut tc).unwrap();
        assert!(fastest_ping("10.77.0.2") < 20.0);
    }
}

/// Covers jumbo frames and fragmented pings.
#[test]
fn large_packets_are_delivered() {
    let Some(lab) = lab(BOTH) else { return };
    run("ip link set eth0 mtu 9000");
    lab.there("ip link set eth0 mtu 9000");
    for (backend, mut tc) in real_backends() {
        apply(&mut tc, &some_row(), backend);
        for size in [1_472, 8_900, 20_000, 60_000] {
            let report = run(&format!("ping -n -c 5 -i 0.05 -W 5 -s {size} 10.77.0.2"));
            assert!(
                has_first_replies(&report, 3),
                "{size} bytes by {backend}: {report}"
            );
        }
        clear(&mut tc).unwrap();
    }
}

/// No packet to a remaining destination is lost while delays, destinations and classes change.
#[test]
fn changes_lose_no_packet() {
    let Some(_lab) = lab(BOTH) else { return };
    for (backend, mut tc) in real_backends() {
        let rows = [
            row(&[("10.77.0.2/32", 20), ("10.77.0.3/32", 20)]),
            row(&[
                ("10.77.0.2/32", 30),
                ("10.77.0.3/32", 20),
                ("fd77::2/128", 5),
            ]),
            row(&[("10.77.0.2/32", 10)]),
            row(&[("10.77.0.0/24", 40), ("10.77.0.2/32", 10)]),
            wide_row(300, 300, 1),
        ];
        let with_target = |row: &Row| {
            let mut row = row.clone();
            if row.paths.len() > 100 {
                row.paths.extend(rows[0].paths.iter().cloned());
            }
            row
        };
        apply(&mut tc, &rows[0], backend);
        let ping = Command::new("ping")
            .args("-n -c 700 -l 30 -i 0.002 -W 5 10.77.0.2".split(' '))
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        for row in rows.iter().cycle().take(25) {
            apply(&mut tc, &with_target(row), backend);
        }
        let report = String::from_utf8(ping.wait_with_output().unwrap().stdout).unwrap();
        assert!(has_first_replies(&report, 600), "{backend}: {report}");
        clear(&mut tc).unwrap();
    }
}

/// Result of a series of pings: replies, duplicates, and the minimum, mean and maximum round trip
/// in milliseconds.
#[derive(Debug)]
struct Pings {
    received: f64,
    duplicates: f64,
    times: [f64; 3],
}

/// Sends `count` pings, and returns each reply's round trip and whether it is a duplicate.
///
/// After its last request, `ping` waits for only two round trips, which a stall can outlast. With a
/// deadline, it instead sends until it has enough replies, so the later requests are left out.
fn replies(host: usize, count: usize, args: &str) -> Vec<(f64, bool)> {
    let wanted = count + 50;
    let report = run(&format!(
        "ping -n -i 0.002 -l 30 -w 120 -c {wanted} {args}10.77.0.{host}"
    ));
    let lines = report.lines().filter(|line| line.contains(" time="));
    lines
        .filter(|line| number_after(line, "icmp_seq=") <= count as u64)
        .map(|line| {
            let (_, rest) = line.split_once(" time=").unwrap();
            let time = rest.split(' ').next().unwrap().parse().unwrap();
            (time, line.contains("DUP!"))
        })
        .collect()
}

fn pings(host: usize, (count, args): (usize, &str)) -> Pings {
    let replies = replies(host, count, args);
    let duplicates = replies.iter().filter(|(_, is_copy)| *is_copy).count();
    let times = replies.iter().map(|(time, _)| *time);
    Pings {
        received: (replies.len() - duplicates) as f64,
        duplicates: duplicates as f64,
        times: [
            times.clone().fold(f64::INFINITY, f64::min),
            times.clone().sum::<f64>() / replies.len() as f64,
            times.fold(0.0, f64::max),
        ],
    }
}

/// Pings a separate host for each impairment, in parallel. Runs sequentially on slow User-Mode
/// Linux and with netem, where a duplicating qdisc must be the only one.
fn measure<const N: usize>(
    lab: &Lab,
    (tc, backend): (&mut KernelTc, Backend),
    cases: [(Impairment, (usize, &str)); N],
) -> [Pings; N] {
    const FIRST_HOST: usize = 10;
    let series: [_; N] = std::array::from_fn(|case| (FIRST_HOST + case, cases[case].1));
    let paths: Vec<RowPath> = (FIRST_HOST..)
        .zip(cases)
        .map(|(host, (impairment, _))| {
            lab.there(&format!("ip address replace 10.77.0.{host}/24 dev eth0"));
            RowPath::to(&[format!("10.77.0.{host}/32").parse().unwrap()], impairment)
        })
        .collect();

    if backend == Backend::Netem || std::env::var_os("LONGHAUL_UML").is_some() {
        let mut paths = paths.into_iter();
        return series.map(|(host, args)| {
            apply(tc, &paths.by_ref().take(1).collect(), backend);
            pings(host, args)
        });
    }
    apply(tc, &paths.into_iter().collect(), backend);
    std::thread::scope(|scope| {
        series
            .map(|(host, args)| scope.spawn(move || pings(host, args)))
            .map(|thread| thread.join().unwrap())
    })
}

fn percent(text: &str) -> Probability {
    text.parse().unwrap()
}

fn bursts_of_losses() -> LossModel {
    let [to_bad, to_good, bad_loss, good_loss] = ["10%", "30%", "100%", "0%"].map(percent);
    LossModel::Gilbert(GilbertElliott {
        to_bad,
        to_good,
        bad_loss,
        good_loss,
    })
}

/// Returns `path` with `change` applied.
fn with(mut path: Impairment, change: impl FnOnce(&mut Impairment)) -> Impairment {
    change(&mut path);
    path
}

fn assert_within<const N: usize>(backend: Backend, cases: [(&str, f64, std::ops::Range<f64>); N]) {
    for (what, found, range) in cases {
        assert!(
            range.contains(&found),
            "{backend}, {what}: {found} is not in {range:?}"
        );
    }
}

/// Impairments affect pings alike on both backends. Bounds are five standard deviations wide.
#[test]
fn every_impairment_shows_in_pings() {
    const MANY: (usize, &str) = (500, "");
    let Some(lab) = lab(BOTH) else { return };
    let [base, longer, long] = [5, 40, 50].map(|ms| Impairment::delay(Delay::from_millis(ms)));
    let random = LossModel::Random(CorrelatedProbability::new(percent("30%")));
    let half = CorrelatedProbability::new(percent("50%"));
    let all = CorrelatedProbability::new(percent("100%"));
    let reorder = Some(ReorderSettings { share: all, gap: 5 });
    for (backend, mut tc) in real_backends() {
        let cases = [
            (with(base.clone(), |path| path.loss = random), MANY),
            (with(Impairment::default(), |path| path.loss = random), MANY),
            (
                with(base.clone(), |path| path.loss = bursts_of_losses()),
                MANY,
            ),
            (with(base.clone(), |path| path.duplicate = half), MANY),
            (with(base.clone(), |path| path.corrupt = half), MANY),
            (
                with(longer.clone(), |path| {
                    path.jitter.span = Span::from_millis(20);
                    path.keep_order = Some(false);
                }),
                (200, ""),
            ),
            // The fastest of these is judged, so they must outlast a stall of the machine.
            (
                with(long.clone(), |path| path.reorder = reorder),
                (1000, ""),
            ),
        ];
        let found = measure(&lab, (&mut tc, backend), cases);
        println!("{backend}: {found:#?}");
        let [random, alone, bursts, double, corrupt, jittered, ahead] = found;
        let jitter = jittered.times[2] - jittered.times[0];
        assert_within(
            backend,
            [
                ("losses", random.received, 299.0..401.0),
                ("losses without a delay", alone.received, 299.0..401.0),
                ("bursts", bursts.received, 290.0..460.0),
                ("duplicates", double.duplicates, 194.0..306.0),
                ("damage", corrupt.received, 190.0..380.0),
                ("least with jitter", jittered.times[0], 20.0..1e9),
                ("jitter", jitter, 20.001..1e9),
                ("packets ahead", ahead.times[0], 0.0..30.0),
                ("packets behind", ahead.times[1], 30.001..1e9),
            ],
        );
        // 1,000 bytes take 8 ms. The last of twelve pings sent at once waits for the others, minus
        // the time to send them.
        let slow = with(base.clone(), |path| {
            path.rate = Some("1mbit".parse().unwrap());
        });
        let [slow] = measure(&lab, (&mut tc, backend), [(slow, (12, "-s 958 "))]);
        assert_within(
            backend,
            [
                ("received", slow.received, 11.5..13.0),
                ("first", slow.times[0], 13.0..1e9),
                ("last", slow.times[2], 60.0..1e9),
            ],
        );
        clear(&mut tc).unwrap();
    }
}

fn correlated(probability: &str) -> CorrelatedProbability {
    CorrelatedProbability {
        probability: percent(probability),
        correlation: percent("50%"),
    }
}

/// Covers Markov loss models, custom jitter distributions and correlation. Bounds are about five
/// standard deviations wide.
#[test]
fn loss_models_and_jitter_tables_affect_pings() {
    const MANY: (usize, &str) = (500, "");
    let Some(lab) = lab(BOTH) else { return };
    let base = Impairment::delay(Delay::from_millis(5));
    // Stationary weights relative to state 1: 1/2 for state 3, 1/4 for state 2, 1/20 for state 4.
    // So 11 of 36 are lost.
    let [p13, p31, p32, p23, p14] = ["10%", "20%", "20%", "40%", "5%"].map(percent);
    let states = FourStateLoss {
        p13,
        p31,
        p32,
        p23,
        p14,
    };
    let alone = FourStateLoss {
        p14: percent("100%"),
        p13: percent("0%"),
        ..states
    };
    let third = correlated("30%");
    for (backend, mut tc) in real_backends() {
        let cases = [
            (
                with(base.clone(), |path| path.loss = LossModel::States(states)),
                MANY,
            ),
            (
                with(base.clone(), |path| path.loss = LossModel::States(alone)),
                (100, ""),
            ),
            (
                with(base.clone(), |path| path.loss = LossModel::Random(third)),
                MANY,
            ),
        ];
        let found = measure(&lab, (&mut tc, backend), cases);
        println!("{backend}: {found:#?}");
        let [states, every_other, together] = found;
        assert_within(
            backend,
            [
                ("states", states.received, 230.0..440.0),
                ("every other one", every_other.received, 49.0..51.0),
                ("losses together", together.received, 260.0..440.0),
            ],
        );
        // A third arrives after 10 ms, two thirds after 40 ms.
        let table =
            CustomQuantileTable::new("pings", [vec![-8192; 32], vec![4096; 64]].concat()).unwrap();
        let jitter = Jitter {
            span: Span::from_millis(20),
            distribution: Distribution::Own(table),
            ..Jitter::default()
        };
        let delay = Impairment::delay(Delay::from_millis(30));
        let path = delay.with_jitter(jitter).with_kept_order(Some(false));
        let path = RowPath::to(&["10.77.0.2/32".parse().unwrap()], path);
        apply(&mut tc, &Row::from_iter([path]), backend);
        // Check individual pings: a brief stall can distort the mean, but cannot make a ping arrive
        // early.
        let jittered = Vec::from_iter(replies(2, 300, "").into_iter().map(|(time, _)| time));
        assert_eq!(jittered.len(), 300);
        let least = jittered.iter().copied().fold(f64::INFINITY, f64::min);
        let early = jittered.iter().filter(|time| **time < 39.0).count() as f64 / 300.0;
        println!("{backend}: {jittered:?}");
        assert_within(
            backend,
            [("least", least, 10.0..18.0), ("early", early, 0.1..0.47)],
        );
        clear(&mut tc).unwrap();
    }
}

/// The interface's own qdisc classifies delayed packets like any others, into its default class or
/// by their priority, regardless of its handle. A packet's priority does not change its delay.
#[test]
fn delayed_packets_keep_interface_class() {
    let Some(_lab) = lab(FILTERS) else { return };
    for (_, mut tc) in real_backends().filter(|(backend, _)| *backend == Backend::Netem) {
        for root in ["10", "1", "8001"] {
            check_with_root(root, &mut tc);
        }
    }
}

fn class_packets(root: &str, class: &str) -> u64 {
    let shown = run(&format!("tc -s class show dev eth0 classid {root}:{class}"));
    number_after(&shown, " bytes ")
}

/// Checks that delayed packets keep their class when the interface has an HTB qdisc with handle
/// `root`.
fn check_with_root(root: &str, tc: &mut KernelTc) {
    run(&format!(
        "tc qdisc add dev eth0 root handle {root}: htb default 30"
    ));
    for class in ["10", "20", "30"] {
        run(&format!(
            "tc class add dev eth0 parent {root}: classid {root}:{class} htb rate 1gbit"
        ));
    }
    let row = row(&[("10.77.0.2/32", 20), ("10.77.0.3/32", 60)]);
    apply(tc, &row, Backend::Netem);
    assert!(fastest_ping("10.77.0.2") >= 20.0);
    let to_class = format!("match ip dst 10.77.0.3 action skbedit priority {root}:20 continue");
    run(&format!(
        "tc filter add dev eth0 egress protocol ip pref 1 u32 {to_class}"
    ));
    let delay = fastest_ping("10.77.0.3");
    assert!((60.0..80.0).contains(&delay), "{root}: {delay}");
    assert_eq!(
        ["10", "20"].map(|class| class_packets(root, class)),
        [0, 10],
        "{root}"
    );
    assert!(class_packets(root, "30") >= 10, "{root}");
    run("tc filter delete dev eth0 egress pref 1");
    clear(tc).unwrap();
    run("tc qdisc delete dev eth0 root");
}
