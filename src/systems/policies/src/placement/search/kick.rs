//! Kicks: perturbations that move a few communicating services to one node and evict others from
//! it.

use rand_chacha::ChaCha8Rng;

use super::local_search::LocalSearch;
use crate::placement::problem::ServiceIndex;
use longhaul_core::random::below;
use longhaul_core::topology::NodeIndex;

/// Maximum number of services that one perturbation moves to its target node.
const MAX_GROUP_SIZE: usize = 8;

/// Applies a random perturbation (a kick). Returns `false` if it failed; the caller must then undo
/// any partial moves.
pub(super) fn kick(search: &mut LocalSearch<'_>, rng: &mut ChaCha8Rng) -> bool {
    let services = search.problem().services().len();
    if services == 0 || search.problem().hosts().len() < 2 {
        return false;
    }
    let seed = pick_seed(search, rng);
    let size = 1 + below(rng, MAX_GROUP_SIZE.min(services));
    let target = target(search, seed, rng);
    let group = group(search, seed, size, target, rng);
    if group.is_empty() {
        return false;
    }
    for service in &group {
        search.apply(*service, target);
    }
    make_room(search, target, &group)
}

/// Picks a random service, preferring one with traffic between nodes.
fn pick_seed(search: &LocalSearch<'_>, rng: &mut ChaCha8Rng) -> ServiceIndex {
    let services = search.problem().services().len();
    let mut service = 0;
    for _ in 0..8 {
        service = below(rng, services);
        let home = search.evaluator().node(service);
        if search
            .problem()
            .links(service)
            .iter()
            .any(|link| search.evaluator().node(link.peer) != home)
        {
            break;
        }
    }
    service
}

/// Picks the node to move `seed` to: usually that of a service it communicates with, sometimes a
/// random one.
fn target(search: &LocalSearch<'_>, seed: ServiceIndex, rng: &mut ChaCha8Rng) -> NodeIndex {
    let links = search.problem().links(seed);
    if links.is_empty() || below(rng, 4) == 0 {
        return below(rng, search.problem().hosts().len());
    }
    search.evaluator().node(links[below(rng, links.len())].peer)
}

/// Collects up to `size` services connected to `seed` by traffic that may move to `target` and are
/// not there yet.
fn group(
    search: &LocalSearch<'_>,
    seed: ServiceIndex,
    size: usize,
    target: NodeIndex,
    rng: &mut ChaCha8Rng,
) -> Vec<ServiceIndex> {
    let problem = search.problem();
    let mut group = Vec::new();
    let mut near = vec![seed];
    let mut next = 0;
    while next < near.len() && group.len() < size && near.len() < 4 * MAX_GROUP_SIZE {
        let service = near[next];
        next += 1;
        if problem.allows(service, target) && search.evaluator().node(service) != target {
            group.push(service);
        }
        let links = problem.links(service);
        // Visit up to three peers, starting at a random one.
        let first = below(rng, links.len());
        for step in 0..links.len().min(3) {
            let peer = links[(first + step) % links.len()].peer;
            if !near.contains(&peer) {
                near.push(peer);
            }
        }
    }
    group
}

/// Evicts the services that are cheapest to move until `node` is within capacity. Returns `true` on
/// success.
fn make_room(search: &mut LocalSearch<'_>, node: NodeIndex, stay: &[ServiceIndex]) -> bool {
    while search.evaluator().problem().objective().overload == crate::placement::Overload::Forbidden
        && !search.evaluator().loads().is_within(node)
    {
        let members: Vec<ServiceIndex> = search.members(node).to_vec();
        let mut best: Option<(f64, ServiceIndex, NodeIndex)> = None;
        for member in members.into_iter().filter(|node| !stay.contains(node)) {
            if let Some((lost, to)) = search.cheapest_other_node(member)
                && best.is_none_or(|(min_loss, ..)| lost < min_loss)
            {
                best = Some((lost, member, to));
            }
        }
        let Some((_, member, to)) = best else {
            return false;
        };
        search.apply(member, to);
    }
    true
}
