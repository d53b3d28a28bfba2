//! Exports the placement problem of a recommendation as input files for `longhaul place`. Performs
//! no I/O.

use serde_json::{Map, Value, json};

use longhaul_formats::csv::{CsvOptions, to_csv};
use longhaul_matrix::DelayMatrix;

use super::Recommendation;

impl Recommendation {
    /// Returns the names and contents of the files.
    pub fn files(&self) -> Vec<(&'static str, String)> {
        let hosts = self.problem.hosts();
        let services = self.problem.services();
        let nodes = hosts.iter().map(|host| {
            let node =
                json!({"capacity": self.amounts(&host.capacity), "used": self.amounts(&host.used)});
            (host.name.as_str(), node)
        });
        let requests = services.iter().map(|service| {
            let allowed: Vec<&str> = service
                .allowed
                .iter()
                .flatten()
                .map(|host| hosts[*host].name.as_str())
                .collect();
            let entry = json!({"requests": self.amounts(&service.demand), "nodes": allowed});
            (service.name.as_str(), entry)
        });
        let placement = services.iter().filter_map(|service| {
            Some((service.name.as_str(), json!(hosts[service.current?].name)))
        });
        let edges = self.problem.edges().iter().map(|edge| {
            let [from, to] = [edge.from, edge.to].map(|service| &services[service].name);
            format!("{from},{to},{},{}\n", edge.request, edge.response)
        });
        let header = std::iter::once("from,to,request,response\n".to_owned());
        let mut files = vec![
            ("traffic.csv", header.chain(edges).collect()),
            ("nodes.yaml", document("nodes", nodes)),
            ("services.yaml", document("services", requests)),
            ("current.yaml", document("placement", placement)),
        ];
        let names = hosts.iter().map(|host| host.name.clone()).collect();
        if let Ok(matrix) = DelayMatrix::new(names, self.problem.draft().delays.clone()) {
            files.push(("delays.csv", to_csv(&matrix, CsvOptions::default())));
        }
        files
    }

    fn amounts(&self, amounts: &[u64]) -> Map<String, Value> {
        self.problem
            .resources()
            .iter()
            .zip(amounts)
            .map(|(resource, amount)| {
                let suffix = if resource.name == "memory" { "" } else { "m" };
                (resource.name.clone(), format!("{amount}{suffix}").into())
            })
            .collect()
    }
}

/// Returns a YAML document with one entry per line. Values are written as JSON, which is valid
/// YAML.
fn document<'a>(key: &str, entries: impl Iterator<Item = (&'a str, Value)>) -> String {
    let lines = entries.map(|(name, value)| format!("  {}: {value}\n", Value::from(name)));
    std::iter::once(format!("apiVersion: longhaul/v1\n{key}:\n"))
        .chain(lines)
        .collect()
}
