//! Compares faults of hosts and ports with a model that keeps the state of each server.

use longhaul_shaping::PortSide;

use super::*;

const SERVERS: [&str; 5] = [
    "tcp:1@10.1.0.1",
    "tcp:2@10.1.0.1",
    "tcp:1@10.1.0.2",
    "tcp:2@10.2.0.1",
    "udp:1@10.1.0.1",
];
const SELECTORS: [&str; 6] = [
    "tcp:1",
    "tcp:2",
    "tcp@10.1.0.1",
    "tcp:1@10.1.0.0/16",
    "tcp@10.1.0.0/16",
    "udp@10.1.0.1",
];

/// Returns the impairment that the most specific selector of `row` gives a server.
fn impairment(row: &Row, scope: &NameScope, server: ProtocolPorts) -> Impairment {
    let path = row.to_node(&scope.nodes[1]);
    let exempt = (row.exclusions.iter()).map(|own| (own.service, Impairment::default()));
    (path.ports.into_iter().chain(exempt))
        .filter(|(service, _)| service.covers(&server))
        .min_by_key(|(service, _)| service.precedence(PortSide::Destination))
        .map_or(path.all, |(_, impairment)| impairment)
}

#[test]
fn seeded_changes_of_servers_agree_with_model() {
    let scope = scope(&[2, 3]);
    let servers = SERVERS.map(|text| text.parse::<ProtocolPorts>().unwrap());
    let everything = ProtocolPorts::All;
    for seed in 0..scaled(1_000) {
        let mut rng = Rng(seed);
        let base = base(&scope, 0);
        let mut rules = Rules::default();
        let mut delays = [0; SERVERS.len()];
        let mut cuts: Vec<PortFilter> = Vec::new();
        for step in 0..12 {
            let named = vec![rng.pick(&SELECTORS).parse().unwrap()];
            let action = rng.below(5);
            let mut ports = PortFilter::default();
            if action < 4 && rng.below(4) == 0 {
                ports.except = named;
            } else {
                ports.only = named;
            }

            let change = match action {
                0 | 1 => {
                    for (server, delay) in servers.iter().zip(&mut delays) {
                        *delay += 3 * u64::from(ports.selects(*server));
                    }
                    RuleChange::Set(rule(["db", "cache"], false, "delay=+3ms"))
                }
                2 | 3 => {
                    if action == 3 {
                        ports = ports.clone().hanging().unwrap_or(ports);
                    }
                    cuts.push(ports.clone());
                    RuleChange::Partition(partition("db", None, false))
                }
                _ => {
                    cuts.retain(|cut| !ports.selects(*cut.only.first().unwrap_or(&everything)));
                    RuleChange::Heal(None)
                }
            };
            let change = change.for_ports(&ports);
            match rules.record(&change, &scope, &Regions::default(), &base) {
                Err(RuleError::NotLimitedToServers(_)) => assert_ne!(cuts, []),
                result => drop(result.unwrap()),
            }

            let rows = derived_rows(&rules, &scope, &base);
            for (server, delay) in servers.into_iter().zip(delays) {
                let has_cut = |hang| {
                    cuts.iter()
                        .any(|cut| cut.hang == hang && cut.selects(server))
                };
                let actual = impairment(&rows[0], &scope, server);
                assert_eq!(
                    (
                        actual.delay,
                        actual.expected_loss() > 0.5,
                        actual.hang.is_some()
                    ),
                    (
                        Delay::from_millis(delay),
                        has_cut(false),
                        has_cut(true) && !has_cut(false)
                    ),
                    "seed {seed}, step {step}, {server}: {rules:?}"
                );
            }
        }
    }
}
