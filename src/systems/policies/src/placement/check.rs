//! Validates a [`Draft`].

use super::problem_input::{Draft, MAX_SERVICES};

/// An error found while validating a placement problem.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProblemError {
    #[error("there is no node to place services on")]
    NoNodes,
    #[error("at most {MAX_SERVICES} services can be placed, but there are {0}")]
    TooManyServices(usize),
    #[error("a delay matrix for {nodes} nodes needs {} entries, but {delays} were given", nodes * nodes)]
    Delays { nodes: usize, delays: usize },
    #[error("`{name}` lists amounts for {found} resources, but {wanted} resources are defined")]
    Quantities {
        name: String,
        found: usize,
        wanted: usize,
    },
    #[error("`{name}` refers to {what} number {index}, but there are only {count}")]
    Index {
        name: String,
        what: &'static str,
        index: usize,
        count: usize,
    },
    #[error("service `{0}` is not allowed on any node")]
    Nowhere(String),
    #[error("service `{0}` sends traffic to itself, which costs nothing; remove that edge")]
    Loop(String),
    #[error("{what} is {value}; it must be a number, 0 or more")]
    Number { what: &'static str, value: String },
    #[error("the unit size of resource {0} must not be 0")]
    Unit(String),
}

/// Checks that a draft describes a valid problem.
pub(super) fn check(draft: &Draft) -> Result<(), ProblemError> {
    let nodes = draft.hosts.len();
    let services = draft.services.len();
    if nodes == 0 {
        return Err(ProblemError::NoNodes);
    }
    if services > MAX_SERVICES {
        return Err(ProblemError::TooManyServices(services));
    }
    if draft.delays.len() != nodes * nodes {
        return Err(ProblemError::Delays {
            nodes,
            delays: draft.delays.len(),
        });
    }
    if let Some(resource) = draft.resources.iter().find(|resource| resource.unit == 0) {
        return Err(ProblemError::Unit(resource.name.clone()));
    }
    check_numbers(draft)?;
    check_quantities(draft)?;
    check_indices(draft)
}

fn check_numbers(draft: &Draft) -> Result<(), ProblemError> {
    let price = match draft.objective.overload {
        super::Overload::Forbidden => 0.0,
        super::Overload::Priced(price) => price.as_kb_ms(),
    };
    let numbers = [
        ("the weight of requests", draft.weights.request),
        ("the weight of responses", draft.weights.response),
        (
            "the cost penalty for a move",
            draft.objective.move_price.as_kb_ms(),
        ),
        ("the cost penalty for overloading a node", price),
    ];
    for (what, value) in numbers {
        if !(value.is_finite() && value >= 0.0) {
            let value = value.to_string();
            return Err(ProblemError::Number { what, value });
        }
    }
    Ok(())
}

fn check_quantities(draft: &Draft) -> Result<(), ProblemError> {
    let wanted = draft.resources.len();
    let hosts = draft.hosts.iter().flat_map(|host| {
        [&host.capacity, &host.used].map(|quantities| (host.name.as_str(), quantities.len()))
    });
    let ports = draft
        .services
        .iter()
        .map(|service| (service.name.as_str(), service.demand.len()));
    for (name, found) in hosts.chain(ports) {
        if found != wanted {
            return Err(ProblemError::Quantities {
                name: name.to_owned(),
                found,
                wanted,
            });
        }
    }
    Ok(())
}

fn index_error(name: &str, what: &'static str, index: usize, count: usize) -> ProblemError {
    ProblemError::Index {
        name: name.to_owned(),
        what,
        index,
        count,
    }
}

fn check_indices(draft: &Draft) -> Result<(), ProblemError> {
    let nodes = draft.hosts.len();
    let services = draft.services.len();
    for service in &draft.services {
        if service.allowed.as_ref().is_some_and(Vec::is_empty) {
            return Err(ProblemError::Nowhere(service.name.clone()));
        }
        let mentioned = service.allowed.iter().flatten().chain(&service.current);
        if let Some(node) = mentioned.into_iter().find(|node| **node >= nodes) {
            return Err(index_error(&service.name, "node", *node, nodes));
        }
    }
    for edge in &draft.edges {
        let mut ends = [edge.from, edge.to].into_iter();
        if let Some(end) = ends.find(|end| *end >= services) {
            return Err(index_error("an edge", "service", end, services));
        }
        if edge.from == edge.to {
            return Err(ProblemError::Loop(draft.services[edge.from].name.clone()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::placement::problem::{Draft, Edge, Weights};
    use crate::placement::test_vectors::{cpu, hosts, service};
    use crate::placement::{Cost, Objective, Overload, Problem};
    use longhaul_core::units::Delay;

    fn valid_draft() -> Draft {
        Draft {
            resources: cpu(),
            hosts: hosts(2, 1000),
            services: vec![service("a", 1, None), service("b", 1, Some(1))],
            edges: vec![Edge {
                from: 0,
                to: 1,
                request: 1,
                response: 1,
            }],
            delays: [0, 5, 9, 0].map(Delay::from_millis).to_vec(),
            ..Draft::default()
        }
    }

    fn error_after(corrupt: &dyn Fn(&mut Draft)) -> String {
        let mut draft = valid_draft();
        corrupt(&mut draft);
        Problem::new(draft).expect_err("invalid draft").to_string()
    }

    #[test]
    fn rejects_invalid_drafts() {
        assert!(Problem::new(valid_draft()).is_ok());
        let negative_price = Objective {
            overload: Overload::Priced(Cost::from_kb_ms(-1.0)),
            ..Objective::default()
        };
        for (message, expected) in [
            (
                error_after(&|draft| draft.hosts.clear()),
                "there is no node to place services on",
            ),
            (
                error_after(&|draft| _ = draft.delays.pop()),
                "a delay matrix for 2 nodes needs 4 entries, but 3 were given",
            ),
            (
                error_after(&|draft| draft.hosts[1].used.clear()),
                "`n2` lists amounts for 0 resources, but 1 resources are defined",
            ),
            (
                error_after(&|draft| draft.services[0].demand.push(1)),
                "`a` lists amounts for 2 resources, but 1 resources are defined",
            ),
            (
                error_after(&|draft| draft.services[1].current = Some(2)),
                "`b` refers to node number 2, but there are only 2",
            ),
            (
                error_after(&|draft| draft.edges[0].to = 7),
                "`an edge` refers to service number 7, but there are only 2",
            ),
            (
                error_after(&|draft| draft.edges[0].to = 0),
                "service `a` sends traffic to itself, which costs nothing; remove that edge",
            ),
            (
                error_after(&|draft| draft.services[0].allowed = Some(vec![])),
                "service `a` is not allowed on any node",
            ),
            (
                error_after(&|draft| draft.resources[0].unit = 0),
                "the unit size of resource cpu must not be 0",
            ),
            (
                error_after(&|draft| {
                    draft.weights = Weights {
                        request: f64::NAN,
                        response: 1.0,
                    }
                }),
                "the weight of requests is NaN; it must be a number, 0 or more",
            ),
            (
                error_after(&|draft| draft.objective = negative_price),
                "the cost penalty for overloading a node is -1; it must be a number, 0 or more",
            ),
        ] {
            assert_eq!(message, expected);
        }
    }
}
