//! Checks that rules come and go as wholes.

use serde_json::json;

use super::*;

/// Records lines such as `db cache both delay=5ms only=tcp:80`. One without fields clears.
fn after(lines: &[&str]) -> Rules {
    let mut rules = Rules::default();
    for line in lines {
        let words: Vec<&str> = line.split(' ').collect();
        let value = |key: &str| words.iter().find_map(|word| word.strip_prefix(key));
        let ports = PortFilter {
            only: Vec::from_iter(value("only=").map(|text| text.parse().unwrap())),
            except: Vec::from_iter(value("except=").map(|text| text.parse().unwrap())),
            hang: false,
        };
        let fields = value("delay=").map_or_default(|delay| format!("delay={delay}"));
        let rule = rule([words[0], words[1]], words.contains(&"both"), &fields);
        let change = RuleChange::Several {
            changes: vec![RuleChange::Set(rule).for_ports(&ports)],
            until: value("until=").map(|end| Expiry(end.parse().unwrap())),
            is_standalone: false,
        };
        record(&mut rules, &change).unwrap();
    }
    rules
}

#[test]
fn clear_removes_only_whole_rules() {
    for (set, clear, is_removed) in [
        ("db cache both", "db cache", true),
        ("db cache both", "cache db", true),
        ("db cache", "cache db", false),
        ("db cache", "cache db both", true),
        ("db cache", "db *", true),
        ("cache db both", "db *", true),
        ("db cache", "us *", true),
        ("api-2 db", "api db", true),
        ("cache * both", "db *", false),
        ("db *", "db cache", false),
        ("us eu", "db eu", false),
        ("db cache,api", "db cache", false),
        ("db cache only=tcp:80", "db cache", true),
        ("db cache only=tcp:80", "* * only=tcp:80", true),
        ("db cache only=tcp:80", "db cache only=tcp", true),
        ("db cache only=tcp:80", "db cache only=tcp:81", false),
        ("db cache only=tcp:80", "db cache except=tcp:22", false),
        ("db cache only=tcp", "db cache only=tcp:80", false),
        ("db cache", "db cache only=tcp:80", false),
        ("db cache except=tcp:22", "db cache except=tcp:22", true),
    ] {
        let set = format!("{set} delay=7ms");
        let expected = if is_removed {
            Vec::new()
        } else {
            after(&[&set]).settings
        };
        assert_eq!(after(&[&set, clear]).settings, expected, "{set}, {clear}");
    }
}

#[test]
fn rule_counts_again_when_a_wider_one_is_cleared() {
    let rules = after(&["cache db delay=1ms", "db cache both delay=2ms", "db cache"]);
    assert_eq!(rules.overrides(), ["from cache to db: delay 1ms"]);
}

#[test]
fn last_end_of_an_equal_rule_wins() {
    for first in ["db cache delay=7ms", "db cache delay=7ms until=9000"] {
        let mut rules = after(&[first, "db cache delay=7ms until=2000"]);
        rules.expire(Expiry(2_000), None);
        assert!(rules.is_empty(), "{first}");
    }

    let swapped = [
        "db cache both delay=7ms",
        "cache db both delay=7ms until=2000",
    ];
    assert_eq!(after(&swapped).settings.len(), 1);

    let mut rules = after(&["db cache delay=9ms", "db cache delay=7ms until=2000"]);
    rules.expire(Expiry(2_000), None);
    assert_eq!(rules.overrides(), ["from db to cache: delay 9ms"]);
}

#[test]
fn stored_reset_keeps_its_paths_at_the_base() {
    let paths =
        |to: &str| json!({"from": {"names": ["db"]}, "to": {"names": [to]}, "both_ways": false});
    let stored = json!({"version": 3, "settings": [
        {"paths": paths("*"), "service": null, "effect": {"delay": 7_000_000}},
        {"paths": paths("cache"), "service": null, "effect": "reset"},
        {"paths": paths("*"), "service": null, "effect": {"shift": 1_000_000}},
    ]});
    let scope = scope(&[0, 2, 3]);
    for text in [
        stored.to_string(),
        json!(["", "a newer longhaul", stored]).to_string(),
    ] {
        let mut rules = Rules::from_stored(&text).unwrap();
        let row = rules.row(&scope, 1, &base(&scope, 50)[1]);
        let delays = [0, 2].map(|to| row.to_node(&scope.nodes[to]).all);
        assert_eq!(delays, [delay(8), delay(51)]);
        assert_eq!(
            Rules::from_stored(&json!(rules).to_string()).unwrap(),
            rules
        );

        record(&mut rules, &RuleChange::Set(rule(["db", "*"], false, ""))).unwrap();
        assert!(rules.is_empty());
    }
}

#[test]
fn fault_on_a_region_of_a_file_covers_its_new_nodes() {
    let mut scope = scope(&ALL);
    scope.absent.clear();
    let file = |inside: [bool; 5]| Rules {
        regions: [("west".to_owned(), scope.listing(&inside))].into(),
        ..Rules::default()
    };
    let mut rules = file([true, false, false, false, false]);
    record(
        &mut rules,
        &RuleChange::Partition(partition("west", None, false)),
    )
    .unwrap();
    assert!(rules.cut_paths(&scope).contains(&(0, 1)));

    rules.adopt_file(&file([true, true, false, false, false]), None);
    let cut = rules.cut_paths(&scope);
    assert!(cut.contains(&(1, 2)) && !cut.contains(&(0, 1)), "{cut:?}");
}

#[test]
fn fault_on_a_region_follows_a_host_that_moves() {
    let before = scope(&ALL);
    let mut rules = Rules::default();
    rules.begin_change(&before.members[0].name, &before, &BTreeMap::new(), true, 1);
    record(
        &mut rules,
        &RuleChange::Partition(partition("eu", Some("us"), false)),
    )
    .unwrap();
    let cut = rules.cut_paths(&before);

    let renamed = |regions: [Option<&str>; 5]| {
        let mut now = before.clone();
        for (member, region) in now.members.iter_mut().zip(regions) {
            member.region = region.map(str::to_owned);
        }
        let mut rules = rules.clone();
        rules.rename(&Vec::from_iter(
            before.members.iter().cloned().zip(now.members.clone()),
        ));
        rules.cut_paths(&now)
    };
    let moved = renamed(["eu", "us", "us", "us", "eu"].map(Some));
    assert!([(0, 1), (4, 2)].iter().all(|path| moved.contains(path)) && !moved.contains(&(1, 2)));
    // A command without these regions means the same hosts.
    assert_eq!(renamed([None; 5]), cut);
    assert_eq!(renamed(["eu", "eu", "usa", "usa", "ap"].map(Some)), cut);
}

#[test]
fn removed_link_returns_with_its_applied_queue() {
    let scope = scope(&[2, 3]);
    let with = |base: &[Row], lines: &[&str]| {
        let mut rules = Rules::default();
        for fields in lines {
            let change = RuleChange::Set(rule(["db", "*"], false, fields));
            rules
                .record(&change, &scope, &Regions::default(), base)
                .unwrap();
        }
        rules.rows(&scope, base)
    };
    let base = with(
        &base(&scope, 10),
        &["up=8mbit;down=4mbit", "up=20ms;down=30ms"],
    );

    assert_eq!(with(&base, &["up=none;down=none"])[0].downlink, None);
    assert_eq!(
        with(&base, &["up=none;down=none", "up=8mbit;down=4mbit"]),
        base
    );
}
