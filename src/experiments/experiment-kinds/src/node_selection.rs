//! Resolves the nodes, regions and patterns that a plan names, as commands do.

use longhaul_core::sanitize::excerpt;
use longhaul_core::topology::NodeName;
use longhaul_core::yaml::YamlLocation;
use longhaul_experiment::plan::{LocatedPlanError, PlanErrorKind, Topology};
use longhaul_network::intended::NameScope;

/// Returns the nodes that `name` selects, which must be the same in every topology.
pub(crate) fn select(
    name: &str,
    location: YamlLocation,
    topologies: &[Topology],
) -> Result<Vec<NodeName>, LocatedPlanError> {
    let [first, others @ ..] = topologies else {
        return Ok(Vec::new());
    };
    let nodes = select_in(first, name).map_err(|problem| (location, problem))?;

    for topology in others {
        let own = select_in(topology, name).map_err(|problem| (location, problem))?;
        if own.len() != nodes.len() || own.iter().any(|node| !nodes.contains(node)) {
            let message = format!(
                "`{}` selects other nodes in {} than in {}; name the nodes, or sweep over the \
                 networks",
                excerpt(name),
                topology.name,
                first.name
            );
            return Err((location, PlanErrorKind::Form(message)));
        }
    }
    if nodes.is_empty() {
        return Err((location, PlanErrorKind::NoneOf("node")));
    }
    Ok(nodes)
}

/// Returns the nodes that any of `names` selects, each once.
pub(crate) fn select_all<'a>(
    names: impl IntoIterator<Item = &'a String>,
    location: YamlLocation,
    topologies: &[Topology],
) -> Result<Vec<NodeName>, LocatedPlanError> {
    let mut nodes = Vec::new();
    for name in names {
        add_new(&mut nodes, select(name, location, topologies)?);
    }
    Ok(nodes)
}

/// Appends those of `more` that `all` lacks, because regions and patterns may overlap.
pub(crate) fn add_new<T: PartialEq>(all: &mut Vec<T>, more: impl IntoIterator<Item = T>) {
    for item in more {
        if !all.contains(&item) {
            all.push(item);
        }
    }
}

fn select_in(topology: &Topology, name: &str) -> Result<Vec<NodeName>, PlanErrorKind> {
    NameScope::select(topology.matrix.names(), &topology.regions, name).map_err(|problem| {
        PlanErrorKind::In {
            topology: topology.name.clone(),
            problem: Box::new(problem),
        }
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use longhaul_experiment::plan::PlanError;
    use longhaul_experiment::trials::Plan;

    const CLOUD: &str = "{matrix: 'aws:us-east-1=2,eu-west-1'}";

    const NETWORK: &str = "apiVersion: longhaul/v1
regions: {eu: [paris, oslo], us: [ohio]}
delays: {eu: {eu: 5ms, us: 40ms}}
";

    /// Returns the description of a plan in which `name` stands for nodes in every possible place.
    fn describe(topologies: &str, name: &str) -> Result<String, PlanError> {
        let text = format!(
            "apiVersion: longhaul/v1
name: it
testbed: lab
topologies: [{topologies}]
strategies: [{{name: only}}]
programs:
  duration: 8s
  start: [{{name: db, on: '{name}', run: db}}]
faults: {{kinds: [kill], on: '{name}'}}
timeline:
  - {{at: 1s, do: {{partition: '{name}'}}}}
  - {{at: 2s, do: {{link: {{from: '{name}', loss: 1%}}}}}}
  - {{at: 3s, do: {{pause: db, on: '{name}'}}}}
"
        );
        let plan = Plan::load(Path::new("plan.yaml"), |path| match path.to_str() {
            Some("plan.yaml") => Ok(text.clone().into_bytes()),
            Some("net.yaml") => Ok(NETWORK.into()),
            _ => longhaul_formats::read_bytes(path),
        })?;
        let rows = plan.points[0].scenario.describe().into_iter();
        let lines: Vec<_> = rows
            .map(|(name, text)| format!("{name}: {text}\n"))
            .collect();
        Ok(lines.concat())
    }

    #[test]
    fn regions_and_patterns_select_their_nodes() {
        for (topology, name, nodes) in [
            (CLOUD, "us-east-1", "us-east-1-n1, us-east-1-n2"),
            (CLOUD, "us-*", "us-east-1-n1, us-east-1-n2"),
            (CLOUD, "eu-west-1", "eu-west-1"),
            ("{impairments: net.yaml}", "eu", "paris, oslo"),
            ("{matrix: net.yaml}", "region:us", "ohio"),
            ("{regions: {regions: 2, nodes: 2}}", "r2", "r2-n1, r2-n2"),
        ] {
            let text = describe(topology, name).expect("a plan");
            for line in [
                format!("db: db on {nodes}\n"),
                format!("at 1s: partition between {nodes} and all others\n"),
                format!("at 3s: stop db on {nodes}\n"),
            ] {
                assert!(text.contains(&line), "no `{line}` in:\n{text}");
            }
        }
    }

    #[test]
    fn region_must_have_the_same_nodes_in_every_topology() {
        let both = format!("{CLOUD}, {}", CLOUD.replace("=2", "=3"));
        let error = describe(&both, "us-east-1").expect_err("the nodes differ");
        let expected = "`us-east-1` selects other nodes in topology-2 than in topology-1";
        assert!(error.to_string().contains(expected), "{error}");
    }
}
