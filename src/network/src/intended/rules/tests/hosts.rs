//! Checks the copies of hosts against a model, with overlapping lists and a host that is away.

use std::collections::BTreeMap;

use longhaul_harness::seeds::scaled;

use super::*;

#[test]
fn seeded_lists_and_absences_agree_with_model() {
    let whole = scope(&ALL);
    for seed in 0..scaled(40) {
        let mut rng = Rng(seed);
        let mut copies = vec![Rules::default(); ALL.len()];
        let mut delays: BTreeMap<NodePair, u64> = BTreeMap::new();
        let mut cuts: BTreeSet<NodePair> = BTreeSet::new();
        let mut away = None;
        for step in 1..60 {
            let named: Vec<usize> = ALL.into_iter().filter(|_| rng.below(3) > 0).collect();
            if named.len() < 2 {
                continue;
            }
            let now = NameScope {
                absent: Vec::new(),
                ..scope(&named)
            };
            let sender = rng.pick(&named);
            let name = whole.nodes[sender].name.as_str();
            let paths = named
                .iter()
                .filter(|to| **to != sender)
                .map(|to| (sender, *to));
            let change = match rng.below(6) {
                0 => {
                    cuts.retain(|(from, _)| !named.contains(from));
                    RuleChange::Heal(None)
                }
                1 => {
                    cuts.extend(paths);
                    RuleChange::Partition(partition(name, None, true))
                }
                2 => {
                    delays.retain(|(from, to), _| !named.contains(from) || !named.contains(to));
                    RuleChange::Set(rule(["*"; 2], false, ""))
                }
                3 => {
                    for path in paths {
                        *delays.entry(path).or_default() += 3;
                    }
                    RuleChange::Set(rule([name, "*"], false, "delay=+3ms"))
                }
                _ => {
                    delays.extend(paths.map(|path| (path, step)));
                    RuleChange::Set(rule([name, "*"], false, &format!("delay={step}ms")))
                }
            };
            let present = named.iter().filter(|host| away != Some(**host));
            let reached = present
                .clone()
                .map(|host| &whole.nodes[*host].name)
                .collect();
            for &host in present {
                copies[host].begin_change(&whole.nodes[host].name, &now, &reached, step);
                copies[host]
                    .record(&change, &now, &Regions::default(), &base(&now, 0))
                    .unwrap();
            }
            if rng.below(8) == 0 {
                match away.take() {
                    Some(host) => {
                        copies[host] = copies[host].caught_up(&whole.nodes[host].name, &copies);
                    }
                    None => away = Some(rng.pick(&ALL)),
                }
            }
            for path @ (from, to) in whole.paths().filter(|(from, _)| away != Some(*from)) {
                let actual = copies[from]
                    .row(&whole, from, &Row::default())
                    .to_node(&whole.nodes[to])
                    .all;
                let expected = delay(delays.get(&path).copied().unwrap_or(0)).delay;
                assert_eq!(
                    (actual.delay, actual.expected_loss() > 0.5),
                    (expected, cuts.contains(&path)),
                    "seed {seed}, step {step}, {path:?}"
                );
            }
        }
    }
}
