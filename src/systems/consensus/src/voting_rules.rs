//! The rules by which a domain's manager proposes a service migration and the other managers vote
//! on it.

use serde::{Deserialize, Serialize};

use longhaul_core::units::Rtt;

use crate::{DomainIndex, DomainModel, Migration, ServiceIndex, ServiceLocations};

/// A function that returns the round-trip time between two domains.
pub type RoundTripFn<'a> = &'a dyn Fn(DomainIndex, DomainIndex) -> Rtt;

/// The set of managers in which a proposal must win a majority.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum VoterSet {
    /// All managers, counting the leader as a yes, as in the DREAMS paper.
    #[default]
    All,
    /// All managers except the leader, as in the DREAMS reference implementation.
    Others,
}

/// Parameters of the rules for proposing migrations and voting on them.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct VotingRules {
    /// Scale of affinity gain over which a proposal's distance penalty decays (γ for proposals).
    pub proposal_scale: f64,
    /// Score that a migration must exceed to be proposed (θ for proposals).
    pub proposal_threshold: f64,
    /// Scale of normalised affinity over which a migration's cost to a voter grows (γ for votes).
    pub vote_scale: f64,
    /// Cost to a voter at which it rejects a migration (θ for votes).
    pub vote_threshold: f64,
    /// Reference affinity, used to normalise a voter's affinity with the migrating service.
    pub greatest_affinity: f64,
    /// Reference round-trip time, used to normalise the distances between domains.
    pub longest: Rtt,
    /// Minimum number of services that must remain in a domain.
    pub least: usize,
    pub voters: VoterSet,
}

impl VotingRules {
    /// Returns how many of `managers` must agree in addition to the leader.
    pub fn needed(&self, managers: usize) -> usize {
        let others = managers.saturating_sub(1);
        match self.voters {
            VoterSet::All => managers / 2,
            VoterSet::Others => others / 2 + 1,
        }
        .min(others)
    }
}

impl Default for VotingRules {
    /// Returns the parameters of the DREAMS reference implementation, which lets domains become
    /// empty.
    fn default() -> Self {
        Self {
            proposal_scale: 20.0,
            proposal_threshold: 0.2,
            vote_scale: 10.0,
            vote_threshold: 0.3,
            greatest_affinity: 100.0,
            longest: Rtt::from_millis(1_000),
            least: 0,
            voters: VoterSet::default(),
        }
    }
}

/// A migration with its score.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct MigrationProposal {
    pub migration: Migration,
    /// Affinity gain minus the distance penalty.
    pub score: f64,
}

/// Returns a migration's score: its affinity gain minus a penalty for the distance moved.
fn score(gain: f64, distance: Rtt, rules: &VotingRules) -> f64 {
    gain - distance.as_millis_f64() / (1.0 + (gain / rules.proposal_scale).exp())
}

/// Returns the best migration out of domain `own` that is not `vetoed`, based on where its services
/// believe their peers to be. Returns `None` if no score exceeds the threshold.
pub fn propose(
    domains: &DomainModel,
    locations: &ServiceLocations,
    own: DomainIndex,
    round_trips: RoundTripFn,
    rules: &VotingRules,
    vetoed: &dyn Fn(Migration) -> bool,
) -> Option<MigrationProposal> {
    let local: Vec<ServiceIndex> = (0..domains.services.len())
        .filter(|service| locations.real[*service] == own)
        .collect();
    if local.len() <= rules.least {
        return None;
    }
    let movable = local.into_iter().filter(|service| !domains.fixed[*service]);
    let proposals = movable.filter_map(|service| {
        let mut affinities = vec![0u64; domains.names.len()];
        for ((_, strength), domain) in domains.links[service]
            .iter()
            .zip(&locations.believed[service])
        {
            affinities[*domain] += u64::from(*strength);
        }
        let inner = affinities[own];
        let others = affinities
            .iter()
            .enumerate()
            .filter(|(domain, affinity)| *domain != own && **affinity > inner);
        let proposals = others.filter_map(|(to, affinity)| {
            let migration = Migration {
                service,
                from: own,
                to,
            };
            let score = score((affinity - inner) as f64, round_trips(own, to), rules);
            (!vetoed(migration)).then_some((*affinity, MigrationProposal { migration, score }))
        });
        // Pick the domain with the highest affinity, the first on ties.
        let best = proposals.reduce(|best, next| if next.0 > best.0 { next } else { best });
        best.map(|(_, proposal)| proposal)
    });
    let worth = proposals.filter(|proposal| proposal.score > rules.proposal_threshold);
    worth.reduce(|best, next| if next.score > best.score { next } else { best })
}

/// Returns `true` if domain `own` votes for another domain's migration.
pub fn agrees(
    domains: &DomainModel,
    locations: &ServiceLocations,
    own: DomainIndex,
    migration: Migration,
    round_trips: RoundTripFn,
    rules: &VotingRules,
) -> bool {
    let links = domains.links[migration.service]
        .iter()
        .filter(|(other, _)| locations.real[*other] == own);
    let interest: u64 = links.map(|(_, strength)| u64::from(*strength)).sum();
    if interest == 0 || own == migration.to {
        return true;
    }
    let farther = round_trips(own, migration.to).as_millis_f64()
        - round_trips(own, migration.from).as_millis_f64();
    burden(interest as f64, farther, rules) < rules.vote_threshold
}

/// Returns the cost to a voter (its burden) if a service moves `farther` milliseconds further away
/// from it.
fn burden(interest: f64, farther: f64, rules: &VotingRules) -> f64 {
    let interest = interest / rules.greatest_affinity;
    farther / rules.longest.as_millis_f64() / (1.0 + (-interest / rules.vote_scale).exp())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compares the scores with the published values for the same gains and distances.
    #[test]
    fn scores_match_published_example() {
        for (gain, ms, expected) in [
            (180.0, 250, 179.9692),
            (60.0, 150, 52.8861),
            (110.0, 150, 109.3895),
            (55.0, 80, 50.1931),
            (20.0, 100, -6.8941),
        ] {
            let found = score(gain, Rtt::from_millis(ms), &VotingRules::default());
            assert!((found - expected).abs() < 1e-4, "{gain}, {ms} ms: {found}");
        }
    }

    /// Compares the costs to voters with the published values. With the default rules, none is high
    /// enough for a rejection.
    #[test]
    fn voter_costs_match_published_example() {
        let rules = VotingRules::default();
        let keen = VotingRules {
            vote_scale: 0.1,
            ..rules
        };
        for (interest, farther, rules, expected) in [
            (65.0, -70.0, rules, -0.036_137),
            (5.0, 170.0, rules, 0.085_212),
            (100.0, 170.0, keen, 0.169_992),
        ] {
            let found = burden(interest, farther, &rules);
            assert!(
                (found - expected).abs() < 1e-6,
                "{interest}, {farther} ms: {found}"
            );
        }
        // Normalised by the longest actual distance, the vote becomes a rejection.
        let near = VotingRules {
            longest: Rtt::from_millis(250),
            ..rules
        };
        assert!(burden(5.0, 170.0, &near) > near.vote_threshold);
    }
}
