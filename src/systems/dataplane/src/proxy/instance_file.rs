//! Parses the instance file, which lists the addresses of each service's instances. Performs no
//! I/O.
//!
//! ```yaml
//! apiVersion: longhaul/v1
//! instances:
//!   - {name: i1, service: detect, address: 10.0.0.1:8000, probe: 10.0.0.1:9091}
//! ```

use std::net::SocketAddr;

use super::config::{
    ConfigError, LocatedError, address, at, check_version, document, error, service_name,
};
use super::config_document::InstancesDocument;

/// Maximum number of instances in a file.
pub const MAX_INSTANCES: usize = 10_000;
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct InstanceEntry {
    pub service: String,
    pub name: String,
    pub address: SocketAddr,
    /// Address at which the proxy on the instance's node answers RTT probes.
    pub probe: Option<SocketAddr>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstanceList {
    /// Version number chosen by the file's writer, and reported by the admin socket's `/instances`
    /// endpoint.
    pub generation: Option<u64>,
    /// The instances, sorted by service and name.
    pub instances: Vec<InstanceEntry>,
}

/// Parses an instance file in YAML or JSON. `file` is the name used in errors.
pub fn parse_list(file: &str, text: &str) -> Result<InstanceList, ConfigError> {
    let document: InstancesDocument = document(file, text)?;
    let instances = instances(&document).map_err(|located| error(file, located))?;
    Ok(InstanceList {
        generation: document.generation,
        instances,
    })
}

/// Parses an instance file and returns its instances, sorted by service and name.
pub fn parse_instances(file: &str, text: &str) -> Result<Vec<InstanceEntry>, ConfigError> {
    Ok(parse_list(file, text)?.instances)
}

fn instances(document: &InstancesDocument) -> Result<Vec<InstanceEntry>, LocatedError> {
    check_version(&document.api_version)?;
    let mut instances: Vec<InstanceEntry> = Vec::new();
    let mut names = std::collections::BTreeSet::new();
    for fields in &document.instances {
        let instance = InstanceEntry {
            service: service_name(&fields.service)?,
            name: service_name(&fields.name)?,
            address: address(&fields.address)?,
            probe: fields.probe.as_ref().map(address).transpose()?,
        };
        if !names.insert((instance.service.clone(), instance.name.clone())) {
            let message = format!(
                "instance `{}` of service `{}` is listed twice; remove one",
                instance.name, instance.service
            );
            return Err(at(&fields.name, message));
        }
        if instances.len() == MAX_INSTANCES {
            let message = format!("too many instances; the limit is {MAX_INSTANCES}");
            return Err(at(&fields.name, message));
        }
        instances.push(instance);
    }
    instances.sort();
    Ok(instances)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn parses_yaml_and_json() {
        let yaml = "apiVersion: longhaul/v1\ninstances:\n  - {name: b, service: s, address: '10.0.0.2:80'}\n  - {name: a, service: s, address: '[fd00::1]:80', probe: '10.0.0.1:9'}\n";
        let json = r#"{"apiVersion": "longhaul/v1", "instances": [
            {"name": "b", "service": "s", "address": "10.0.0.2:80"},
            {"name": "a", "service": "s", "address": "[fd00::1]:80", "probe": "10.0.0.1:9"}]}"#;
        let read = parse_instances("i", yaml).unwrap();
        assert_eq!(
            read.iter()
                .map(|instance| instance.name.as_str())
                .collect::<Vec<_>>(),
            ["a", "b"]
        );
        assert_eq!(parse_instances("i", json).unwrap(), read);
        let empty = "apiVersion: longhaul/v1\ngeneration: 7\ninstances: []\n";
        let list = parse_list("i", empty).unwrap();
        assert_eq!((list.generation, list.instances), (Some(7), Vec::new()));
    }

    fn error_for(list: &str) -> String {
        let text = format!("apiVersion: longhaul/v1\ninstances:\n{list}");
        parse_instances("i.yaml", &text).unwrap_err().to_string()
    }

    #[test]
    fn errors_have_locations() {
        let one = "  - {name: a, service: s, address: '1.2.3.4:5'}\n";
        assert_eq!(
            error_for(&format!("{one}{one}")),
            "i.yaml:4:12: instance `a` of service `s` is listed twice; remove one"
        );
        assert!(
            error_for("  - {name: a, service: s, address: nowhere}\n")
                .starts_with("i.yaml:3:36: `nowhere` is not an address")
        );
        assert!(error_for("  - {name: a, service: s}\n").contains("missing field `address`"));
    }
}
