//! [`DomainModel`]: services and their affinities, read from a file.
//!
//! [`ServiceLocations`] holds the domain in which each service runs, and the domain in which its
//! peers believe it runs.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::LimitDocument;
use longhaul_core::sanitize::{OneLine, excerpt};
use longhaul_core::yaml::{self, Located, YamlLocation};

/// The version of the file's format.
const VERSION: &str = "longhaul/v1";

/// Maximum number of services in a file.
const MAX_SERVICES: usize = 10_000;

/// Maximum length of a service or domain name in bytes. Three names must fit in one packet.
const MAX_NAME_BYTES: usize = 1_000;

/// Index of a domain.
pub type DomainIndex = usize;

/// Index of a service.
pub type ServiceIndex = usize;

/// The services of all domains and the affinities between them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DomainModel {
    pub names: Vec<String>,
    /// Names of the services.
    pub services: Vec<String>,
    /// For each service, true if it must not migrate.
    pub fixed: Vec<bool>,
    /// For each service, the services it is linked to and its affinity with each.
    pub links: Vec<Vec<(ServiceIndex, u32)>>,
    pub homes: ServiceLocations,
}

/// The actual domain of each service, and where its peers believe it to be.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ServiceLocations {
    /// The domain of each service.
    pub real: Vec<DomainIndex>,
    /// For each service, the domain in which it believes each of its peers runs.
    pub believed: Vec<Vec<DomainIndex>>,
}

/// The move of a service from one domain to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Migration {
    pub service: ServiceIndex,
    pub from: DomainIndex,
    pub to: DomainIndex,
}

/// An error in a domains file.
#[derive(Debug, thiserror::Error)]
#[error("{file}{}", OneLine(format_args!("{}: {}", .location, .message)))]
pub struct DomainsError {
    file: String,
    location: YamlLocation,
    message: String,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct DomainsFileDocument {
    /// Version of the format: `longhaul/v1`.
    api_version: Located<String>,
    /// Services, each with its first domain.
    pub(crate) services: Located<Vec<ServiceDocument>>,
    /// Pairs of services that benefit from sharing a domain.
    affinities: Vec<AffinityDocument>,
    /// Wrong beliefs of services about the domain of another service.
    #[serde(default)]
    beliefs: Vec<AssumedLocationDocument>,
    /// Bounds on the content of domains. Later entries override earlier ones.
    #[serde(default)]
    pub(crate) limits: Vec<Located<LimitDocument>>,
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(DomainModel: DomainsFileDocument);

#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ServiceDocument {
    /// Name of the service.
    name: Located<String>,
    /// Domain in which the service starts.
    domain: Located<String>,
    /// Keeps the service from migrating.
    #[serde(default)]
    fixed: bool,
    /// Requested millicores.
    #[serde(default)]
    pub(crate) cpu: u32,
    /// Requested MiB.
    #[serde(default)]
    pub(crate) memory: u32,
}

/// An entry in a domains file that gives the affinity between two services.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct AffinityDocument {
    /// Names of two services.
    between: (Located<String>, Located<String>),
    /// Affinity between the two services.
    strength: u32,
}

/// An entry in a domains file that gives some services a wrong belief about another service's
/// domain.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct AssumedLocationDocument {
    /// Services that hold the belief.
    by: Vec<Located<String>>,
    /// Service that the belief is about.
    of: Located<String>,
    /// Domain in which the service is believed to run.
    domain: Located<String>,
}

pub(crate) type LocatedError = (YamlLocation, String);

impl DomainsError {
    pub(crate) fn new(file: &str, (location, message): LocatedError) -> Self {
        let file = file.to_owned();
        Self {
            file,
            location,
            message,
        }
    }
}

impl DomainsFileDocument {
    pub(crate) fn parse(file: &str, bytes: &[u8]) -> Result<Self, DomainsError> {
        let document: Self = yaml::parse(bytes)
            .map_err(|error| DomainsError::new(file, (error.spot, error.words)))?;
        let version = &document.api_version;
        if version.value != VERSION {
            let message = format!(
                "unsupported apiVersion `{}`; expected {VERSION}",
                excerpt(&version.value)
            );
            return Err(DomainsError::new(file, (version.spot, message)));
        }
        Ok(document)
    }
}

impl DomainModel {
    /// Parses a domains file. `file` is used in errors, and `names` lists the existing domains.
    pub fn parse(file: &str, bytes: &[u8], names: &[String]) -> Result<Self, DomainsError> {
        let document = DomainsFileDocument::parse(file, bytes)?;
        Self::from_document(&document, names).map_err(|error| DomainsError::new(file, error))
    }

    fn from_document(
        document: &DomainsFileDocument,
        names: &[String],
    ) -> Result<Self, LocatedError> {
        let services = &document.services.value;
        check_services(&document.services)?;
        let fixed = services.iter().map(|service| service.fixed);
        let mut domains = Self {
            names: names.to_vec(),
            services: services
                .iter()
                .map(|service| service.name.value.clone())
                .collect(),
            fixed: fixed.collect(),
            links: vec![Vec::new(); services.len()],
            homes: ServiceLocations::default(),
        };
        // Use a map, because there may be thousands of services.
        let names = services.iter().map(|service| service.name.value.as_str());
        let indices: BTreeMap<&str, ServiceIndex> = names.zip(0..).collect();
        let index_of = |at: &Located<String>| {
            indices.get(at.value.as_str()).copied().ok_or_else(|| {
                (
                    at.spot,
                    format!("there is no service `{}`", excerpt(&at.value)),
                )
            })
        };
        let real = services
            .iter()
            .map(|service| domains.find(&service.domain))
            .collect::<Result<Vec<_>, _>>()?;
        for affinity in &document.affinities {
            let (a, b) = &affinity.between;
            let first = index_of(a)?;
            let second = index_of(b)?;
            let links = &mut domains.links;
            if first == second || links[first].iter().any(|(known, _)| *known == second) {
                let message = format!(
                    "invalid affinity between `{}` and `{}`: the two services must differ, and \
                     each pair may be listed only once",
                    a.value, b.value
                );
                return Err((a.spot, message));
            }
            links[first].push((second, affinity.strength));
            links[second].push((first, affinity.strength));
        }
        domains.homes = ServiceLocations::accurate(&domains.links, real);
        for estimate in &document.beliefs {
            let of = index_of(&estimate.of)?;
            let believed = domains.find(&estimate.domain)?;
            for at in &estimate.by {
                let by = index_of(at)?;
                let Some(link) = domains.links[by].iter().position(|(other, _)| *other == of)
                else {
                    let message = format!(
                        "`{}` has no affinity with the service named in `of`, so it cannot have a \
                         belief about it",
                        at.value
                    );
                    return Err((at.spot, message));
                };
                domains.homes.believed[by][link] = believed;
            }
        }
        Ok(domains)
    }

    pub(crate) fn find(&self, at: &Located<String>) -> Result<DomainIndex, LocatedError> {
        self.domain(&at.value).ok_or_else(|| {
            let known = self.names.join(", ");
            let name = excerpt(&at.value);
            (
                at.spot,
                format!("there is no domain `{name}`; expected one of {known}"),
            )
        })
    }

    /// Returns the index of the named domain.
    pub fn domain(&self, name: &str) -> Option<DomainIndex> {
        self.names.iter().position(|other| other == name)
    }

    /// Returns the index of the named service.
    pub fn service(&self, name: &str) -> Option<ServiceIndex> {
        self.services.iter().position(|other| other == name)
    }

    /// Returns the total affinity between services in different domains, which migrations aim to
    /// reduce.
    pub fn cut(&self, locations: &ServiceLocations) -> u64 {
        let mut cut = 0;
        for (service, links) in self.links.iter().enumerate() {
            for (other, strength) in links {
                if service < *other && locations.real[service] != locations.real[*other] {
                    cut += u64::from(*strength);
                }
            }
        }
        cut
    }
}

fn check_services(services: &Located<Vec<ServiceDocument>>) -> Result<(), LocatedError> {
    if !(1..=MAX_SERVICES).contains(&services.value.len()) {
        let message = format!("the file must list 1 to {MAX_SERVICES} services");
        return Err((services.spot, message));
    }
    let mut names = BTreeSet::new();
    for Located { value: name, spot } in services.value.iter().map(|service| &service.name) {
        if name.len() > MAX_NAME_BYTES {
            return Err((
                *spot,
                format!("a service name may have at most {MAX_NAME_BYTES} bytes"),
            ));
        }
        if !names.insert(name) {
            let message = format!("there are two services called `{}`", excerpt(name));
            return Err((*spot, message));
        }
    }
    Ok(())
}

impl ServiceLocations {
    /// Creates a `ServiceLocations` in which every service knows the actual domain of its peers.
    pub fn accurate(links: &[Vec<(ServiceIndex, u32)>], real: Vec<DomainIndex>) -> Self {
        Self {
            believed: links
                .iter()
                .map(|links| links.iter().map(|(other, _)| real[*other]).collect())
                .collect(),
            real,
        }
    }

    /// Moves a service to another domain and tells all its peers the new location.
    pub fn apply(&mut self, links: &[Vec<(ServiceIndex, u32)>], migration: Migration) {
        self.real[migration.service] = migration.to;
        for (links, believed) in links.iter().zip(&mut self.believed) {
            for ((other, _), home) in links.iter().zip(believed) {
                if *other == migration.service {
                    *home = migration.to;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const TEXT: &str = "\
apiVersion: longhaul/v1
services: [{name: a, domain: x}, {name: b, domain: x, fixed: true}, {name: c, domain: y}]
affinities: [{between: [a, b], strength: 3}, {between: [c, a], strength: 5}]
beliefs: [{by: [a], of: c, domain: x}]
";

    fn parse(text: &str) -> Result<DomainModel, String> {
        let names = ["x", "y"].map(str::to_owned);
        DomainModel::parse("d.yaml", text.as_bytes(), &names).map_err(|error| error.to_string())
    }

    #[test]
    fn migration_tells_all_peers_the_new_domain() {
        let domains = parse(TEXT).unwrap();
        assert_eq!(domains.fixed, [false, true, false]);
        assert_eq!(domains.cut(&domains.homes), 5);
        let mut locations = domains.homes.clone();
        // Service `a` has a wrong belief about the domain of `c`.
        assert_eq!(locations.believed, [vec![0, 0], vec![0], vec![0]]);
        let migration = Migration {
            service: 0,
            from: 0,
            to: 1,
        };
        locations.apply(&domains.links, migration);
        assert_eq!(domains.cut(&locations), 3);
        assert_eq!(locations.believed, [vec![0, 0], vec![1], vec![1]]);
    }

    #[test]
    fn errors_name_file_and_position() {
        for (from, to, expected) in [
            (
                "domain: y",
                "domain: z",
                "d.yaml:2:87: there is no domain `z`; expected one of x, y",
            ),
            ("[c, a]", "[c, d]", "d.yaml:3:60: there is no service `d`"),
            ("[c, a]", "[b, a]", "each pair may be listed only once"),
            (
                "by: [a]",
                "by: [b]",
                "`b` has no affinity with the service named in `of`, so it cannot have a belief \
                 about it",
            ),
            ("name: b", "name: a", "there are two services called `a`"),
            (
                "longhaul/v1",
                "longhaul/v2",
                "unsupported apiVersion `longhaul/v2`",
            ),
        ] {
            let message = parse(&TEXT.replacen(from, to, 1)).unwrap_err();
            assert!(message.contains(expected), "{message}");
        }
    }
}
