//! Checks changes of links, paths and nodes together against a model, and what they report.

use std::collections::BTreeSet;
use std::path::Path;

use super::*;
use crate::intended::{LinkState, NetworkChanges, NetworkState};
use longhaul_formats::ReadOptions;
use longhaul_harness::seeds::scaled;

/// The first three ends are nodes, and the last is a router.
const ENDS: [&str; 4] = ["a", "b", "c", "r"];
const LINKS: [(&str, [usize; 2]); 5] = [
    ("ab", [0, 1]),
    ("bc", [1, 2]),
    ("ar", [0, 3]),
    ("br", [1, 3]),
    ("cr", [2, 3]),
];
const BASE: ModelLink = ModelLink {
    millis: 10,
    loss_percent: 1,
    is_failed: false,
};

#[derive(Clone, Copy)]
struct ModelLink {
    millis: u64,
    loss_percent: u8,
    is_failed: bool,
}

struct Model {
    links: [ModelLink; 5],
    failed_ends: [bool; 4],
}

impl Model {
    fn is_down(&self, link: usize) -> bool {
        self.links[link].is_failed || LINKS[link].1.iter().any(|end| self.failed_ends[*end])
    }

    /// Returns the shortest delays between all ends, by Floyd and Warshall.
    fn distances(&self) -> [[Option<u64>; 4]; 4] {
        let mut all = [[None; 4]; 4];
        for (link, (_, [x, y])) in LINKS.into_iter().enumerate() {
            let delay = (!self.is_down(link)).then_some(self.links[link].millis);
            (all[x][y], all[y][x]) = (delay, delay);
        }
        for [via, x, y] in (0..64).map(|index| [index / 16, index / 4 % 4, index % 4]) {
            let detour = all[x][via].zip(all[via][y]).map(|(a, b)| a + b);
            all[x][y] = all[x][y].into_iter().chain(detour).min();
        }
        all
    }

    /// Draws a change and applies it to the model. Returns it with the settings that it may change.
    fn draw(&mut self, rng: &mut Rng) -> (RuleChange, Vec<String>) {
        let index = rng.below(LINKS.len());
        let (name, link) = (LINKS[index].0, &mut self.links[index]);
        let state = rng.pick(&[LinkState::Failed, LinkState::Up, LinkState::Up]);
        let on_link = |field: &str, state| {
            let mut rule = PathRule::everywhere().for_link(name, None, state);
            if let Some((field, text)) = field.split_once('=') {
                rule.set(RuleField::named(field).unwrap(), text).unwrap();
            }
            rule
        };
        let routes = format!("link `{name}`|delay|the route");
        let ends = [0, 1].map(|offset| ENDS[(index + offset) % 3]);
        let (rule, named) = match rng.below(8) {
            0 => {
                link.millis = rng.pick(&[3, 14, 45]);
                (on_link(&format!("delay={}ms", link.millis), None), routes)
            }
            1 => {
                link.loss_percent = rng.pick(&[0, 5]);
                let fields = format!("loss={}%", link.loss_percent);
                (on_link(&fields, None), format!("link `{name}`"))
            }
            2 => {
                link.is_failed = state == LinkState::Failed;
                (on_link("", Some(state)), routes)
            }
            3 => {
                *link = BASE;
                (on_link("", None), routes)
            }
            4 => {
                let end = rng.below(ENDS.len());
                self.failed_ends[end] = state == LinkState::Failed;
                let links = LINKS.iter().filter(|(_, ends)| ends.contains(&end));
                let links: Vec<_> = links.map(|(name, _)| format!("link `{name}`")).collect();
                let named = format!("{}|delay|the route", links.join("|"));
                (PathRule::for_ends(ENDS[end], state), named)
            }
            5 => {
                let (fields, named) = rng.pick(&[
                    ("loss=3%", "loss"),
                    ("loss=0%", "loss"),
                    ("duplicate=1%", "duplicates"),
                    ("rate=1mbit", "rate|queue"),
                    ("rate=none", "rate|queue"),
                ]);
                (rule(ends, false, fields), named.to_owned())
            }
            6 => {
                let (fields, named) =
                    rng.pick(&[("up=5mbit", "uplink"), ("down=none", "downlink")]);
                (rule([ends[0], "*"], false, fields), named.to_owned())
            }
            _ => {
                let cut = partition(ends[0], Some(ends[1]), false);
                let named = vec!["the cut".to_owned(), "partition".to_owned()];
                return match state {
                    LinkState::Failed => (RuleChange::Partition(cut), named),
                    LinkState::Up => (RuleChange::Heal(None), named),
                };
            }
        };
        let named = named.split('|').map(str::to_owned).collect();
        (RuleChange::Set(rule), named)
    }
}

fn network() -> (NameScope, Vec<Row>) {
    let links = LINKS.map(|(name, [x, y])| {
        format!(
            "{name}: {{between: [{}, {}], delay: 10ms, loss: 1%}}",
            ENDS[x], ENDS[y]
        )
    });
    let text = format!(
        "apiVersion: longhaul/v1\nrouters: [r]\nlinks: {{{}}}",
        links.join(", ")
    );
    let read = |_: &Path| Ok(text.clone().into());
    let intended =
        IntendedNetwork::load(Path::new("n.yaml"), ReadOptions::default(), read).unwrap();
    let nodes: Vec<Node> = (intended.matrix().names().iter().zip(1..))
        .map(|(name, host)| Node {
            name: name.clone(),
            ipv4: Some(Ipv4Addr::new(10, 0, 0, host)),
            ipv6: None,
            networks: Vec::new(),
        })
        .collect();
    (
        NameScope::new(&nodes, &Regions::default()),
        intended.to_rows(&nodes),
    )
}

#[test]
fn last_end_of_an_equal_rule_wins() {
    let (scope, base) = network();
    let on_link = |state| PathRule::everywhere().for_link("ab", None, state);
    let mut slow = on_link(None);
    slow.set(RuleField::named("delay").unwrap(), "60ms")
        .unwrap();
    for rule in [
        slow,
        on_link(Some(LinkState::Failed)),
        PathRule::for_ends("a", LinkState::Failed),
    ] {
        for first in [None, Some(Expiry(9_000))] {
            let mut rules = Rules::default();
            for until in [first, Some(Expiry(2_000))] {
                let change = RuleChange::Several {
                    changes: vec![RuleChange::Set(rule.clone())],
                    until,
                    is_standalone: false,
                };
                rules
                    .record(&change, &scope, &Regions::default(), &base)
                    .unwrap();
                assert_ne!(rules.rows(&scope, &base), base);
            }
            rules.expire(Expiry(2_000), None);
            assert!(rules.overrides().is_empty(), "{rule}, {first:?}");
        }
    }
}

fn state(rules: &Rules, scope: &NameScope, base: &[Row]) -> NetworkState {
    let rows = rules.rows(scope, base);
    let nodes: Vec<_> = base
        .iter()
        .zip(&rows)
        .map(|(base, row)| Some([base, row]))
        .collect();
    NetworkState::new(scope, rules, &nodes)
}

#[test]
fn seeded_sequences_change_only_what_they_name() {
    let (scope, base) = network();
    let mut reported = BTreeSet::new();
    for seed in 0..scaled(30) {
        let mut rng = Rng(seed);
        let mut rules = Rules::default();
        let mut model = Model {
            links: [BASE; 5],
            failed_ends: [false; 4],
        };
        for step in 0..60 {
            let (change, named) = model.draw(&mut rng);
            let context = format!("seed {seed}, step {step}, {named:?}");
            let before = state(&rules, &scope, &base).without_rule_list();
            rules
                .record(&change, &scope, &Regions::default(), &base)
                .expect(&context);
            let rows = derived_rows(&rules, &scope, &base);

            for hop in &rows[0].topology.as_ref().unwrap().hops {
                let index = LINKS
                    .iter()
                    .position(|(name, _)| *name == hop.link)
                    .unwrap();
                let link = model.links[index];
                let loss = hop.impairment.expected_loss() * 100.0;
                assert_eq!(hop.impairment.delay, delay(link.millis).delay, "{context}");
                assert!(
                    (loss - f64::from(link.loss_percent)).abs() < 1e-3,
                    "{context}"
                );
                assert_eq!(hop.is_failed, model.is_down(index), "{context}");
            }
            let distances = model.distances();
            let uncut = rules.without_partitions().rows(&scope, &base);
            for (from, to) in scope.paths() {
                let path = uncut[from].to_node(&scope.nodes[to]).all;
                let has_route = !path.route.as_ref().unwrap().hops.is_empty();
                let expected = distances[from][to].map(|millis| delay(millis).delay);
                assert_eq!(has_route.then_some(path.delay), expected, "{context}");
            }

            let after = state(&rules, &scope, &base).without_rule_list();
            let changes = NetworkChanges::between(&before, &after);
            for setting in [changes.removed, changes.replaced, changes.added].concat() {
                let name = named.iter().find(|name| setting.what.starts_with(*name));
                assert!(name.is_some(), "{context}: changed {setting}");
                reported.extend(name.cloned());
            }
        }
    }
    for name in [
        "link `ab`",
        "delay",
        "the route",
        "loss",
        "rate",
        "uplink",
        "the cut",
    ] {
        assert!(reported.contains(name), "{name} was never reported");
    }
}

#[test]
fn replacing_a_network_reports_what_it_loses() {
    let (scope, base) = network();
    let mut rules = Rules::default();
    let set = RuleChange::Set(rule(["a", "b"], true, "rate=1mbit"));
    rules
        .record(&set, &scope, &Regions::default(), &base)
        .unwrap();
    let before = state(&rules, &scope, &base);
    let plain = state(&Rules::default(), &scope, &super::base(&scope, 20));
    let notes = NetworkChanges::between(&before, &plain).notes(false);
    let notes = longhaul_core::message::texts(notes).join("\n");
    for part in [
        "removes rate on 2 paths",
        "link `ab`",
        "link `cr`",
        "manual override",
    ] {
        assert!(notes.contains(part), "{part}: {notes}");
    }
    assert!(NetworkChanges::between(&before, &before).is_empty());
}
