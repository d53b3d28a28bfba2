//! Checks seeded sequences of changes against a model that replays them for every path.

use longhaul_harness::seeds::scaled;

use super::*;

/// Profiles without loss, with their one-way delays in milliseconds.
const PROFILES: [(&str, u64); 2] = [("lte", 35), ("3g", 150)];

#[derive(PartialEq)]
enum Effect {
    Fields(&'static str),
    /// Adds this delay for each of these members that is an end of the path.
    Profile(u64, &'static [usize]),
}

struct Entry {
    paths: Vec<NodePair>,
    effect: Effect,
    until: Option<Expiry>,
    /// The sides as they were stated.
    sides: [&'static str; 2],
    both_ways: bool,
}

#[derive(Default)]
struct Model {
    /// The part of the base's delays that comes from a profile of member 0.
    profile_in_base: u64,
    entries: Vec<Entry>,
    cuts: Vec<(Partition, Vec<NodePair>, Option<Expiry>)>,
    /// The paths from servers to their clients, and the end, by the names of both sides.
    rejections: BTreeMap<[&'static str; 2], (Vec<NodePair>, Option<Expiry>)>,
}

impl Model {
    /// Returns the delay of a path in milliseconds, and its loss.
    fn path(&self, ends: NodePair, base: u64) -> (u64, f64) {
        let in_base = [ends.0, ends.1].map(|end| if end == 0 { self.profile_in_base } else { 0 });
        let (mut delay, mut profiles, mut loss) = (base - in_base[0] - in_base[1], in_base, 0.0);
        for entry in &self.entries {
            match entry.effect {
                _ if !entry.paths.contains(&ends) => {}
                Effect::Fields("delay=7ms") => (delay, profiles) = (7, [0; 2]),
                Effect::Fields("delay=+3ms") => delay += 3,
                Effect::Fields(field) => loss = f64::from(field == "loss=50%") / 2.0,
                Effect::Profile(more, members) => {
                    for (end, added) in [ends.0, ends.1].iter().zip(&mut profiles) {
                        *added = if members.contains(end) { more } else { *added };
                    }
                }
            }
        }
        let is_cut = self.cuts.iter().any(|(_, paths, _)| paths.contains(&ends));
        (
            delay + profiles[0] + profiles[1],
            if is_cut { 1.0 } else { loss },
        )
    }

    /// Adds a `set`. One without fields removes the entries that it names.
    /// Declines to shorten an entry, as the rules have forgotten those that it has replaced.
    fn set(&mut self, new: Entry) -> Option<()> {
        let [from, to] = new.sides;
        let is_named = |old: &Entry| {
            let [a, b] = old.sides;
            includes(from, a) && includes(to, b)
                || (new.both_ways || old.both_ways) && includes(from, b) && includes(to, a)
        };
        let is_shortened = |old: &Entry| {
            (old.sides, old.both_ways, &old.effect) == (new.sides, new.both_ways, &new.effect)
                && new
                    .until
                    .is_some_and(|end| old.until.is_none_or(|own| own > end))
                && new.effect != Effect::Fields("delay=+3ms")
        };
        if new.effect == Effect::Fields("") {
            self.entries.retain(|old| !is_named(old));
        } else if self.entries.iter().any(is_shortened) {
            return None;
        } else {
            self.entries.push(new);
        }
        Some(())
    }

    /// Makes a random change at the time `now`, and returns it.
    fn change(&mut self, rng: &mut Rng, now: u64) -> Option<RuleChange> {
        let [(a, in_a), (b, in_b)] = [(); 2].map(|()| rng.pick(&SIDES));
        let both_ways = rng.below(2) == 0;
        if a == b && a != "*" {
            return None;
        }
        let leads = |x, y| in_a.contains(&x) && in_b.contains(&y);
        let all = || scope(&ALL).paths().collect::<Vec<NodePair>>();
        let mut paths = all();
        paths.retain(|&(x, y)| leads(x, y) || both_ways && leads(y, x));
        let mut until = rng.pick(&[None, None, Some(Expiry(now + 3)), Some(Expiry(now + 20))]);
        let change = match rng.below(16) {
            0 => {
                self.cuts.clear();
                self.rejections.clear();
                return Some(RuleChange::Heal(None));
            }
            1 if !self.cuts.is_empty() => {
                let (healed, ..) = self.cuts.remove(rng.below(self.cuts.len()));
                return Some(RuleChange::Heal(Some(healed)));
            }
            2..=4 => {
                let lasts = |until: Option<Expiry>| until.is_none_or(|until| until.0 > now);
                self.entries.retain(|entry| lasts(entry.until));
                self.cuts.retain(|(.., until)| lasts(*until));
                self.rejections.retain(|_, (_, until)| lasts(*until));
                return Some(RuleChange::Expire(Expiry(now)));
            }
            5 | 6 if a != b => {
                let new = partition(a, (b != "*").then_some(b), !both_ways);
                paths.retain(|&(x, y)| !(leads(x, y) && leads(y, x)));
                self.cuts.retain(|(known, ..)| !known.is_same(&new));
                self.cuts.push((new.clone(), paths, until));
                RuleChange::Partition(new)
            }
            8 => {
                let (sides, _) = self.rejections.pop_first()?;
                return Some(RuleChange::Undo(rejection(sides, now).into()));
            }
            9 if !self.rejections.contains_key(&[a, b]) => {
                paths.retain(|&(x, y)| leads(x, y));
                self.rejections.insert([a, b], (paths, until));
                rejection([a, b], now)
            }
            7 => {
                let (name, more) = rng.pick(&PROFILES);
                paths = all();
                paths.retain(|(x, y)| in_a.contains(x) || in_a.contains(y));
                let effect = Effect::Profile(more, in_a);
                self.set(Entry {
                    paths,
                    effect,
                    until,
                    sides: [a, "*"],
                    both_ways: true,
                })?;
                RuleChange::Profile {
                    profile: name.parse().unwrap(),
                    nodes: a.split(',').map(str::to_owned).collect(),
                    peers: None,
                }
            }
            _ => {
                let fields = rng.pick(&["", "delay=7ms", "delay=+3ms", "loss=0%", "loss=50%"]);
                until = until.filter(|_| !fields.is_empty());
                let entry = Entry {
                    paths,
                    effect: Effect::Fields(fields),
                    until,
                    sides: [a, b],
                    both_ways,
                };
                self.set(entry)?;
                RuleChange::Set(rule([a, b], both_ways, fields))
            }
        };
        Some(match until {
            None => change,
            until => RuleChange::Several {
                changes: vec![change],
                until,
                is_standalone: false,
            },
        })
    }
}

fn includes(side: &str, other: &str) -> bool {
    let [outer, inner] = [side, other].map(|name| SIDES.iter().find(|it| it.0 == name).unwrap().1);
    inner.iter().all(|member| outer.contains(member))
}

fn rejection([servers, clients]: [&str; 2], now: u64) -> RuleChange {
    let stated = partition(servers, Some(clients), true);
    RuleChange::Reject(Rejection {
        servers: stated.a,
        clients: stated.b,
        ports: PortFilter::default(),
        settings: RejectionSettings {
            drops_open: false,
            started: Expiry(now),
            stated: Expiry(now),
            wrapped: None,
        },
    })
}

/// Returns `true` if the agent that gets `rules` rejects the connections of `client`.
fn rejects(rules: &NodeRules, client: &Node) -> bool {
    rules.rejections().into_iter().any(|rule| {
        rule.clients
            .is_none_or(|clients| clients.contains(&client.prefixes()[0]))
    })
}

#[test]
fn seeded_sequences_agree_with_model() {
    for seed in 0..scaled(40) {
        let mut rng = Rng(seed);
        let (mut rules, mut model) = (Rules::default(), Model::default());
        if seed % 2 == 1 {
            let (name, millis) = PROFILES[0];
            let member = scope(&ALL).members[0].name.to_string();
            rules.profiles.insert(member, name.parse().unwrap());
            model.profile_in_base = millis;
        }
        for step in 0..100 {
            // Every step has other members and another base.
            let running: Vec<usize> = ALL.into_iter().filter(|_| rng.below(4) > 0).collect();
            let now = scope(&running);
            let millis = rng.pick(&[0, 10, 80]) + model.profile_in_base;
            let Some(change) = model.change(&mut rng, step) else {
                continue;
            };
            let base = base(&now, millis);
            let recorded = rules.record(&change, &now, &Regions::default(), &base);
            recorded.unwrap_or_else(|error| panic!("seed {seed}, step {step}: {error}"));
            let rows = derived_rows(&rules, &now, &base);
            for (from, to) in now.paths() {
                let ends = (running[from], running[to]);
                let (expected, loss) = model.path(ends, millis);
                let actual = rows[from].pings_to(now.nodes[to].ipv4.unwrap().into());
                assert!(
                    actual.delay == delay(expected).delay
                        && (actual.expected_loss() - loss).abs() < 1e-6,
                    "seed {seed}, step {step}, {ends:?}: {actual} instead of {expected}ms, {loss}, after {change:?}"
                );
                assert_eq!(
                    rejects(&rules.for_node(&now, from), &now.nodes[to]),
                    model
                        .rejections
                        .values()
                        .any(|(paths, _)| paths.contains(&ends)),
                    "seed {seed}, step {step}, {ends:?}, after {change:?}"
                );
            }
        }
    }
}

/// Returns the impairment of a TCP port from the first node to the second.
fn port_impairment(row: &Row, scope: &NameScope, port: ProtocolPorts) -> Impairment {
    if row
        .exclusions
        .iter()
        .any(|selector| selector.service == port)
    {
        return Impairment::default();
    }
    let path = row.to_node(&scope.nodes[1]);
    let own = path.ports.into_iter().find(|(known, _)| *known == port);
    own.map_or(path.all, |(_, impairment)| impairment)
}

#[test]
fn seeded_changes_of_ports_agree_with_model() {
    let services: [ProtocolPorts; 3] =
        ["tcp:1", "tcp:2", "tcp:3"].map(|text| text.parse().unwrap());
    let scope = scope(&[2, 3]);
    for seed in 0..20 {
        let mut rng = Rng(seed);
        let initial = rng.pick(&[0, 10]);
        let base = base(&scope, initial);
        let mut rules = Rules::default();
        let mut model = [(initial, false); 3];
        for step in 0..40 {
            let named = rng.pick(&services[..2]);
            let action = rng.below(6);
            let mode = if action < 4 { rng.below(3) } else { 0 };
            let ports = PortFilter {
                only: Vec::from_iter((mode == 1).then_some(named)),
                except: Vec::from_iter((mode == 2).then_some(named)),
                hang: false,
            };
            let fields = ["delay=0ms", "delay=7ms", "delay=+3ms"]
                .get(action)
                .copied();
            let change = match action {
                3 => RuleChange::Partition(partition("db", None, false)),
                4 => RuleChange::Heal(None),
                _ => RuleChange::Set(rule(["db", "cache"], false, fields.unwrap_or_default())),
            };
            rules
                .record(
                    &change.for_ports(&ports),
                    &scope,
                    &Regions::default(),
                    &base,
                )
                .unwrap();
            let rows = derived_rows(&rules, &scope, &base);
            for (service, (millis, is_cut)) in services.into_iter().zip(&mut model) {
                match action {
                    _ if mode != 0 && (service == named) != (mode == 1) => {}
                    0 => *millis = 0,
                    1 => *millis = 7,
                    2 => *millis += 3,
                    3 => *is_cut = true,
                    4 => *is_cut = false,
                    _ => *millis = initial,
                }
                let actual = port_impairment(&rows[0], &scope, service);
                assert_eq!(
                    (actual.expected_loss() < 0.5).then_some(actual.delay),
                    (!*is_cut).then_some(delay(*millis).delay),
                    "seed {seed}, step {step}, {service}"
                );
            }
        }
    }
}
