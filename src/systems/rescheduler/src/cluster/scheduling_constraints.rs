//! The scheduling constraints of a move. Performs no I/O.
//!
//! The scheduler places the replacement pod while the old pod still runs, and Kubernetes does not
//! recheck constraints after the old pod is evicted. A move must satisfy them both before and after
//! the eviction.

use std::collections::{BTreeMap, BTreeSet};

use super::objects::Node;
use super::pod::{Pod, PodAffinityTerm, TopologySpreadConstraint};
use super::pod_assignment::PodAssignment;
use super::scheduling_obstacle::SchedulingObstacle;
use super::selector::Taint;

/// A constraint on the target node's topology domain, such as its zone or hostname.
#[derive(Debug)]
struct TopologyDomainRule<'a> {
    key: &'a str,
    domains: BTreeSet<&'a str>,
    /// True if the target must be in one of the domains, false if it must be in none.
    is_inclusive: bool,
    obstacle: SchedulingObstacle,
}

/// The constraints on the node that one pod may move to.
#[derive(Debug)]
pub(crate) struct SchedulingConstraints<'a> {
    pod: &'a Pod,
    rules: Vec<TopologyDomainRule<'a>>,
}

impl SchedulingConstraints<'_> {
    /// Checks all constraints except the node's free resources.
    pub(crate) fn check(&self, node: &Node) -> Result<(), SchedulingObstacle> {
        if node.spec.unschedulable {
            return Err(SchedulingObstacle::Cordoned);
        }
        if !node.is_ready() {
            return Err(SchedulingObstacle::NotReady);
        }
        if let Some(taint) = untolerated(self.pod, node) {
            return Err(SchedulingObstacle::Taint(taint.key.clone()));
        }
        if !self.pod.selects(node) {
            return Err(SchedulingObstacle::NodeSelector);
        }
        let broken = self.rules.iter().find(|rule| {
            let domain = node.metadata.label(rule.key);
            domain.is_some_and(|domain| rule.domains.contains(domain)) != rule.is_inclusive
        });
        broken.map_or(Ok(()), |rule| Err(rule.obstacle.clone()))
    }
}

fn untolerated<'a>(pod: &Pod, node: &'a Node) -> Option<&'a Taint> {
    node.spec.taints.iter().find(|taint| {
        taint.effect != "PreferNoSchedule"
            && !pod
                .spec
                .tolerations
                .iter()
                .any(|toleration| toleration.tolerates(taint))
    })
}

/// Returns `true` if an affinity term of `owner` selects `other`. Namespace labels are not read, so
/// a term with a namespace selector returns `if_unknown`.
fn selects(term: &PodAffinityTerm, owner: &Pod, other: &Pod, if_unknown: bool) -> bool {
    let namespace = &other.metadata.namespace;
    let is_in_scope = term.namespaces.contains(namespace)
        || match &term.namespace_selector {
            Some(selector) => selector.is_empty() || if_unknown,
            None => term.namespaces.is_empty() && *namespace == owner.metadata.namespace,
        };
    is_in_scope
        && term
            .label_selector
            .iter()
            .any(|selector| selector.matches(&other.metadata.labels))
}

impl<'a> PodAssignment<'a> {
    pub(crate) fn constraints(&self, index: usize) -> SchedulingConstraints<'a> {
        let pod = &self.snapshot.pods[index];
        let mut rules = Vec::new();
        for term in &pod.spec.affinity.near.required {
            let mut domains = self.domains(&term.topology_key, |other, candidate| {
                other != index && candidate.is_active() && selects(term, pod, candidate, false)
            });
            if selects(term, pod, pod, false) {
                domains.extend(self.domain(index, &term.topology_key));
            }
            rules.push(rule(term, domains, SchedulingObstacle::Affinity));
        }
        for term in &pod.spec.affinity.apart.required {
            let domains = self.domains(&term.topology_key, |_, other| {
                selects(term, pod, other, true)
            });
            rules.push(rule(term, domains, SchedulingObstacle::AntiAffinity));
        }
        for other in self.constrained.iter().filter(|other| **other != index) {
            self.add_rules_of(*other, index, &mut rules);
        }
        rules.extend(
            pod.spec
                .topology_spread_constraints
                .iter()
                .filter(|spread| spread.when_unsatisfiable == "DoNotSchedule")
                .map(|spread| self.spread_rule(index, spread)),
        );
        SchedulingConstraints { pod, rules }
    }

    /// Adds the constraints that the affinities of pod `other` put on pod `moving`.
    fn add_rules_of(&self, other: usize, moving: usize, rules: &mut Vec<TopologyDomainRule<'a>>) {
        let pods = &self.snapshot.pods;
        let owner = &pods[other];
        for term in &owner.spec.affinity.apart.required {
            if selects(term, owner, &pods[moving], true) {
                let domain = self.domain(other, &term.topology_key);
                rules.push(rule(
                    term,
                    domain.into_iter().collect(),
                    SchedulingObstacle::AntiAffinity,
                ));
            }
        }
        for term in &owner.spec.affinity.near.required {
            let key = &term.topology_key;
            if let Some(domain) = self.domain(other, key)
                && selects(term, owner, &pods[moving], true)
                && self.domain(moving, key) == Some(domain)
                && !self
                    .domains(key, |index, candidate| {
                        index != moving
                            && candidate.is_active()
                            && selects(term, owner, candidate, false)
                    })
                    .contains(domain)
            {
                rules.push(rule(
                    term,
                    BTreeSet::from([domain]),
                    SchedulingObstacle::Affinity,
                ));
            }
        }
    }

    fn spread_rule(
        &self,
        index: usize,
        spread: &'a TopologySpreadConstraint,
    ) -> TopologyDomainRule<'a> {
        let key = spread.topology_key.as_str();
        let pod = &self.snapshot.pods[index];
        let eligible: Vec<Option<&str>> = self
            .snapshot
            .nodes
            .iter()
            .map(|node| {
                node.metadata.label(key).filter(|_| {
                    (spread.node_affinity_policy == "Ignore" || pod.selects(node))
                        && (spread.node_taints_policy != "Honor"
                            || untolerated(pod, node).is_none())
                })
            })
            .collect();
        let mut counts: BTreeMap<&str, usize> = eligible
            .iter()
            .flatten()
            .map(|domain| (*domain, 0))
            .collect();
        for (other, candidate) in self.snapshot.pods.iter().enumerate() {
            if let Some(domain) = self.position(other).and_then(|node| eligible[node])
                && is_counted(spread, pod, candidate)
            {
                *counts.entry(domain).or_default() += 1;
            }
        }
        let own = usize::from(is_counted(spread, pod, pod));
        let from = self.position(index).and_then(|node| eligible[node]);
        let (floor, skew) = floor_and_skew(spread, counts.values().copied());
        let domains = counts.iter().filter(|(to, count)| {
            let after = counts.iter().map(|(domain, count)| {
                count + own * usize::from(domain == *to) - own * usize::from(Some(*domain) == from)
            });
            // The scheduler admits the replacement while the old pod still counts, and does not
            // check again when that pod is gone. So test both states. A skew that is already too
            // large may stay, but not grow.
            **count + own - floor <= spread.max_skew
                && floor_and_skew(spread, after).1 <= spread.max_skew.max(skew)
        });
        TopologyDomainRule {
            key,
            domains: domains.map(|(domain, _)| *domain).collect(),
            is_inclusive: true,
            obstacle: SchedulingObstacle::Spread(key.to_owned()),
        }
    }

    fn domain(&self, pod: usize, key: &str) -> Option<&'a str> {
        self.snapshot.nodes[self.position(pod)?].metadata.label(key)
    }

    /// Returns the topology domains of the pods that satisfy `predicate`.
    fn domains(&self, key: &str, predicate: impl Fn(usize, &Pod) -> bool) -> BTreeSet<&'a str> {
        self.snapshot
            .pods
            .iter()
            .enumerate()
            .filter(|(index, pod)| predicate(*index, pod))
            .filter_map(|(index, _)| self.domain(index, key))
            .collect()
    }
}

fn rule<'a>(
    term: &'a PodAffinityTerm,
    domains: BTreeSet<&'a str>,
    obstacle: SchedulingObstacle,
) -> TopologyDomainRule<'a> {
    TopologyDomainRule {
        key: &term.topology_key,
        domains,
        is_inclusive: obstacle == SchedulingObstacle::Affinity,
        obstacle,
    }
}

fn is_counted(spread: &TopologySpreadConstraint, owner: &Pod, other: &Pod) -> bool {
    other.is_active()
        && other.metadata.namespace == owner.metadata.namespace
        && spread
            .label_selector
            .iter()
            .any(|selector| selector.matches(&other.metadata.labels))
        && spread.match_label_keys.iter().all(|key| {
            let own = owner.metadata.label(key);
            own.is_none() || own == other.metadata.label(key)
        })
}

/// Returns the "global minimum" of a topology spread constraint (the pod count that skew is
/// measured from) and the largest skew of any domain.
fn floor_and_skew(
    spread: &TopologySpreadConstraint,
    counts: impl Iterator<Item = usize> + Clone,
) -> (usize, usize) {
    let floor = if counts.clone().count() < spread.min_domains {
        0
    } else {
        counts.clone().min().unwrap_or_default()
    };
    (floor, counts.max().unwrap_or_default() - floor)
}
