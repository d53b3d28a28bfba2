//! Simulates proposals and votes without a network, to compute which migrations managers agree on.

use std::collections::BTreeSet;

use crate::voting_rules::{MigrationProposal, RoundTripFn, VotingRules, agrees, propose};
use crate::{DomainIndex, DomainModel, Migration};

/// The rule for handing over leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LeaderRotation {
    /// Hand over after each migration, as in the DREAMS paper.
    #[default]
    AfterEach,
    /// Hand over when the leader has nothing to propose or is outvoted, as in the DREAMS reference
    /// implementation.
    WhenIdle,
}

/// Limit on the number of migrations, since services may oscillate forever.
const MAX_MIGRATIONS: usize = 10_000;

/// Returns the migrations that the domains agree on when they take turns as leader in `order`,
/// until no domain has a proposal.
pub fn migrations(
    domains: &DomainModel,
    order: &[DomainIndex],
    rotation: LeaderRotation,
    round_trips: RoundTripFn,
    rules: &VotingRules,
) -> Vec<Migration> {
    let mut locations = domains.homes.clone();
    let mut found = Vec::new();
    let mut vetoed = BTreeSet::new();
    let mut turn = 0;
    let mut idle = 0;
    while idle < order.len() && found.len() < MAX_MIGRATIONS {
        let leader = order[turn % order.len()];
        let proposal = propose(
            domains,
            &locations,
            leader,
            round_trips,
            rules,
            &|migration| vetoed.contains(&migration),
        );
        let Some(MigrationProposal { migration, .. }) = proposal else {
            turn += 1;
            idle += 1;
            continue;
        };
        idle = 0;
        let others = (0..domains.names.len()).filter(|domain| *domain != leader);
        let agreeing = others
            .filter(|domain| agrees(domains, &locations, *domain, migration, round_trips, rules));
        let is_accepted = agreeing.count() >= rules.needed(domains.names.len());
        if is_accepted {
            locations.apply(&domains.links, migration);
            found.push(migration);
            vetoed.clear();
        } else {
            vetoed.insert(migration);
        }
        if rotation == LeaderRotation::AfterEach || !is_accepted {
            turn += 1;
        }
    }
    found
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::ServiceLocations;
    use crate::voting_rules::VoterSet;
    use longhaul_core::units::Rtt;

    const TEN: &str = include_str!("../../../../graphs/dreams-10.yaml");
    const MS: [[u64; 3]; 3] = [[0, 80, 250], [80, 0, 150], [250, 150, 0]];

    fn domains(is_accurate: bool) -> DomainModel {
        let names = ["us-east4", "europe-west3", "asia-southeast1"].map(str::to_owned);
        let mut domains = DomainModel::parse("dreams-10.yaml", TEN.as_bytes(), &names).unwrap();
        if is_accurate {
            domains.homes = ServiceLocations::accurate(&domains.links, domains.homes.real.clone());
        }
        domains
    }

    /// Returns the total cross-domain affinity (the cut) at the start and after each migration.
    fn cuts(
        domains: &DomainModel,
        order: [usize; 3],
        rotation: LeaderRotation,
        min_services: usize,
    ) -> Vec<u64> {
        let rules = VotingRules {
            least: min_services,
            ..VotingRules::default()
        };
        let order = order.map(|domain| domain - 1);
        let mut locations = domains.homes.clone();
        let mut cuts = vec![domains.cut(&locations)];
        for migration in migrations(domains, &order, rotation, &distance, &rules) {
            locations.apply(&domains.links, migration);
            cuts.push(domains.cut(&locations));
        }
        cuts
    }

    fn distance(a: usize, b: usize) -> Rtt {
        Rtt::from_millis(MS[a][b])
    }

    fn rotating_cuts(order: [usize; 3]) -> Vec<u64> {
        cuts(&domains(true), order, LeaderRotation::AfterEach, 0)
    }

    /// Checks against reference values that the final cross-domain affinity depends on which domain
    /// leads first, if every service knows where its peers run.
    #[test]
    fn result_depends_on_leader_order() {
        assert_eq!(rotating_cuts([2, 3, 1]), [630, 570, 395]);
        assert_eq!(rotating_cuts([3, 1, 2]), [630, 450, 395]);
        assert_eq!(rotating_cuts([3, 2, 1]), [630, 450, 395]);
        assert_eq!(rotating_cuts([1, 2, 3]), [630, 575, 515, 370, 180]);
        assert!(rotating_cuts([1, 3, 2]).ends_with(&[370, 180]));
        assert!(rotating_cuts([2, 1, 3]).ends_with(&[370, 180]));
    }

    /// If services have the beliefs about their peers' domains that the published DREAMS example
    /// gives them, every leader order ends with a cross-domain affinity (cut) of 395.
    #[test]
    fn published_example_reaches_published_cut() {
        let starts = [[1, 2, 3], [2, 3, 1], [3, 1, 2]];
        for order in starts
            .into_iter()
            .flat_map(|[a, b, c]| [[a, b, c], [a, c, b]])
        {
            let cuts = cuts(&domains(false), order, LeaderRotation::AfterEach, 0);
            assert_eq!(cuts.last(), Some(&395), "{order:?}");
        }
    }

    /// Checks against a reference value that some proposals are rejected if RTTs are normalised by
    /// their actual maximum and the leader does not vote.
    #[test]
    fn voters_reject_distant_moves() {
        let rules = VotingRules {
            longest: Rtt::from_millis(250),
            voters: VoterSet::Others,
            ..VotingRules::default()
        };
        let mut domains = domains(false);
        let order = [2, 0, 1];
        for migration in migrations(
            &domains,
            &order,
            LeaderRotation::AfterEach,
            &distance,
            &rules,
        ) {
            domains.homes.apply(&domains.links.clone(), migration);
        }
        assert_eq!(domains.cut(&domains.homes), 220);
    }

    /// Checks against reference values that a leader that keeps leading while it has proposals
    /// moves all services out of its domain.
    #[test]
    fn leader_without_rotation_empties_its_domain() {
        let cuts = cuts(&domains(true), [3, 1, 2], LeaderRotation::WhenIdle, 0);
        assert_eq!(cuts, [630, 450, 340, 220]);
    }
}
