//! Checks rules against a model that keeps the state of every path.
#![allow(clippy::unwrap_used)]

mod clearing;
mod links;
mod model;
mod servers;
mod stepwise;

use std::net::Ipv4Addr;

use super::*;
use crate::intended::{LinkChange, LookupNode, PathChanges, RULE_FIELDS, RuleField};
use longhaul_core::random::fnv1a;
use longhaul_core::topology::Node;
use longhaul_core::units::Delay;
use longhaul_harness::seeds::scaled;
use longhaul_shaping::{Impairment, PacketSelector, PathImpairments, ProtocolPorts};

/// The name, service and region of every member.
const MEMBERS: [[&str; 3]; 5] = [
    ["api-1", "api", "eu"],
    ["api-2", "api", "eu"],
    ["db", "db", "us"],
    ["cache", "cache", "us"],
    ["tests-run-1", "tests", "ap"],
];
const ALL: [usize; 5] = [0, 1, 2, 3, 4];

/// Selectors, with the members that they mean.
const SIDES: [(&str, &[usize]); 8] = [
    ("*", &ALL),
    ("api", &[0, 1]),
    ("api-2", &[1]),
    ("us", &[2, 3]),
    ("db", &[2]),
    ("c*", &[3]),
    ("ap", &[4]),
    ("tests,eu", &[0, 1, 4]),
];

struct Rng(u64);

impl Rng {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = fnv1a(self.0.to_le_bytes().into_iter());
        usize::try_from(self.0 >> 33).unwrap() % limit
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }
}

fn scope(running: &[usize]) -> NameScope {
    let member = |index: &usize| LookupNode {
        name: MEMBERS[*index][0].parse().unwrap(),
        service: Some(MEMBERS[*index][1].to_owned()),
        region: Some(MEMBERS[*index][2].to_owned()),
    };
    let nodes = running.iter().zip(1..).map(|(index, host)| Node {
        name: member(index).name,
        ipv4: Some(Ipv4Addr::new(10, 0, 0, host)),
        ipv6: None,
        networks: Vec::new(),
    });
    NameScope {
        nodes: nodes.collect(),
        members: running.iter().map(member).collect(),
        absent: ALL.iter().map(member).collect(),
        ..NameScope::default()
    }
}

fn delay(millis: u64) -> Impairment {
    Impairment::delay(Delay::from_nanos(millis * 1_000_000))
}

fn base(scope: &NameScope, millis: u64) -> Vec<Row> {
    (0..scope.nodes.len())
        .map(|from| Row::from_paths(&scope.nodes, from, |_| delay(millis)))
        .collect()
}

/// Builds a rule from fields such as `delay=5ms;loss=1%`.
fn rule(ends: [&str; 2], both_ways: bool, fields: &str) -> PathRule {
    let mut rule = PathRule::new(ends, both_ways, &PathChanges::default());
    for (name, text) in fields.split(';').filter_map(|field| field.split_once('=')) {
        let link = Some(LinkChange {
            rate: text.parse().ok(),
            queue: text.parse().ok(),
        });
        match name {
            "up" => rule.0.uplink = link,
            "down" => rule.0.downlink = link,
            _ => rule.set(RuleField::named(name).unwrap(), text).unwrap(),
        }
    }
    rule
}

fn partition(a: &str, b: Option<&str>, one_way: bool) -> Partition {
    let names = |list: &str| list.split(',').map(str::to_owned).collect();
    Partition {
        a: names(a),
        b: b.map(names),
        one_way,
    }
}

/// Returns the rules of node `own` after their way to its agent.
fn received(rules: &Rules, scope: &NameScope, own: NodeIndex) -> NodeRules {
    longhaul_core::json::from_value(serde_json::json!(rules.for_node(scope, own))).unwrap()
}

/// Returns the rows that the agents derive.
fn derived_rows(rules: &Rules, scope: &NameScope, base: &[Row]) -> Vec<Row> {
    let rows = base.iter().enumerate();
    rows.map(|(own, base)| received(rules, scope, own).on(base).into_owned())
        .collect()
}

fn record(rules: &mut Rules, change: &RuleChange) -> Result<Vec<NodePair>, RuleError> {
    let scope = scope(&ALL);
    rules.record(change, &scope, &Regions::default(), &base(&scope, 50))
}

#[test]
fn long_seeded_sequences_stay_small_and_match_stepwise_edits() {
    let fields: Vec<&str> = "|delay=40ms|delay=+2ms|delay=-1ms|jitter=0ms|jitter=2ms|jitter=3ms|\
        distribution=normal|loss=0%|loss=1%|loss=2%;delay=+1ms|loss_correlation=20%|reorder=0%|\
        reorder=5%|reorder=9%|gap=3|keep_order=true|keep_order=false|rate=none|rate=1mbit|\
        rate=2mbit|queue=20ms|up=5mbit|up=6mbit|up=none|up=30ms|down=5mbit|down=6mbit|down=30ms"
        .split('|')
        .collect();
    let scope = scope(&[0, 2, 3]);
    let base = base(&scope, 50);
    let none = Regions::default();
    let mut rng = Rng(1);
    let mut rules = Rules::default();
    let mut edited = base.clone();
    let steps: u32 = scaled(4_000);
    for step in 0..steps {
        // The second half has no `--clear`, which would shorten the list.
        let fields = rng.pick(&fields[usize::from(step >= steps / 2)..]);
        let mut ends = rng.pick(&[["db", "cache"], ["db", "*"], ["*", "cache"]]);
        if fields.starts_with("up") || fields.starts_with("down") {
            ends[1] = "*";
        }
        let rule = rule(
            if fields.is_empty() { ["*"; 2] } else { ends },
            false,
            fields,
        );
        let expected = match fields {
            "" => Some(base.clone()),
            _ => stepwise::edited(&rule, &scope.nodes, &base, &edited),
        };
        let recorded = rules.record(&RuleChange::Set(rule), &scope, &none, &base);
        assert_eq!(
            recorded.is_ok(),
            expected.is_some(),
            "step {step}: {fields}"
        );
        edited = expected.unwrap_or(edited);
        let rows = rules.rows(&scope, &base);
        for (from, to) in scope.paths() {
            let [actual, expected] = [&rows[from], &edited[from]]
                .map(|row| (row.to_node(&scope.nodes[to]), row.downlink.clone()));
            assert_eq!(actual, expected, "step {step}: {fields}");
        }
        assert!(rules.settings.len() < 80, "step {step}");
    }
    record(&mut rules, &RuleChange::Set(rule(["*", "*"], false, ""))).unwrap();
    assert!(rules.is_empty());
}

#[test]
fn partition_lets_only_protected_traffic_pass() {
    let [ssh, web, dns]: [ProtocolPorts; 3] =
        ["tcp:22", "tcp:80", "udp:53"].map(|text| text.parse().unwrap());
    let mut scope = scope(&[2, 3]);
    let protected = PacketSelector {
        prefix: scope.nodes[1].prefixes()[0],
        service: ssh,
    };
    scope.protected = vec![Vec::new(), vec![protected]];
    let mut with_network = scope.nodes.clone();
    with_network[1].networks = vec!["10.9.0.0/16".parse().unwrap()];
    let base = Row::from_intents(&with_network, 0, |_| PathImpairments {
        all: delay(10),
        ports: vec![(web, delay(5))],
        except: vec![dns],
    });
    let mut rules = Rules::default();
    record(
        &mut rules,
        &RuleChange::Partition(partition("db", None, false)),
    )
    .unwrap();
    for fields in ["delay=0ms", "loss=0%;duplicate=50%", ""] {
        record(
            &mut rules,
            &RuleChange::Set(rule(["*", "*"], false, fields)),
        )
        .unwrap();
        let row = rules.row(&scope, 0, &base);
        assert_eq!(row.exclusions, [protected]);
        assert_eq!(row.paths.len(), 1);
        assert_eq!(row.paths[0].selectors, base.paths[0].selectors);
        assert!(row.paths[0].impairment.to_string().ends_with("loss 100%"));
    }
    record(&mut rules, &RuleChange::Heal(None)).unwrap();
    assert_eq!(rules.row(&scope, 0, &base), base);
}

#[test]
fn rule_applies_as_far_as_later_base_allows() {
    let mut rules = Rules::default();
    let set = rule(
        ["*", "*"],
        false,
        "delay=-20ms;jitter=10ms;reorder=5%;loss=1%",
    );
    record(&mut rules, &RuleChange::Set(set)).unwrap();
    let scope = scope(&ALL);
    for (millis, delay_ms, jitter_ms) in [(100, 80, 10), (24, 4, 4), (5, 0, 0)] {
        let path = rules.rows(&scope, &base(&scope, millis))[0].to_node(&scope.nodes[1]);
        let path = path.all.checked().unwrap();
        assert_eq!(path.delay, delay(delay_ms).delay);
        assert_eq!(path.jitter.span, delay(jitter_ms).delay.into());
        assert!(path.expected_loss() > 0.0);
    }
}

#[test]
fn mistakes_are_refused_and_change_nothing() {
    let mut rules = Rules::default();
    record(
        &mut rules,
        &RuleChange::Partition(partition("eu,ap", Some("us"), false)),
    )
    .unwrap();
    let before = rules.clone();
    for (change, message) in [
        (
            RuleChange::Set(rule(["apy", "db"], false, "loss=1%")),
            "called `apy`",
        ),
        (
            RuleChange::Set(rule(["db", "db"], false, "loss=1%")),
            "no path",
        ),
        (
            RuleChange::Set(rule(["eu", "db"], false, "delay=-1s")),
            "api-1",
        ),
        (
            RuleChange::Partition(partition("x*", None, false)),
            "called `x*`",
        ),
        (
            RuleChange::Partition(partition("*", None, false)),
            "cuts no path",
        ),
        (
            RuleChange::Heal(Some(partition("eu", Some("us"), false))),
            "between eu,ap and us",
        ),
    ] {
        let error = record(&mut rules, &change).unwrap_err().to_string();
        assert!(error.contains(message), "{error}");
        assert_eq!(rules, before);
    }
    record(
        &mut rules,
        &RuleChange::Heal(Some(partition("us", Some("ap,eu"), false))),
    )
    .unwrap();
    assert!(rules.is_empty());
}

#[test]
fn every_field_survives_serialization() {
    let samples = [
        "1.234567ms",
        "0.0123%",
        "true",
        "2.5",
        "3",
        "pareto",
        "1.5mbit",
        "pie ecn limit 200",
        "{toBad: 1%, toGood: 30%, badLoss: 80%}",
        "{p13: 1%}",
        "{p13: 1%, p31: 20%}",
    ];
    for field in RULE_FIELDS {
        let mut accepted = 0;
        for text in samples {
            let mut rule = rule(["a,b", "c"], true, "up=none;down=30ms");
            accepted += usize::from(rule.set(*field, text).is_ok());
            let change = RuleChange::Set(rule);
            let json = serde_json::to_string(&change).unwrap();
            assert_eq!(
                longhaul_core::json::from_str::<RuleChange>(&json).unwrap(),
                change
            );
        }
        assert!(accepted > 0, "no sample for {}", field.name);
    }
}
