//! [`DomainLimits`]: how many services and resources each domain may hold, and how many services it
//! must keep.

use std::fmt;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::domains::{DomainsFileDocument, LocatedError};
use crate::{DomainIndex, DomainModel, DomainsError, Migration, ServiceLocations};
use longhaul_core::yaml::Located;

/// The fields of the upper limits: the number of services, millicores and MiB.
const FIELDS: [&str; 3] = ["most", "cpu", "memory"];

/// An amount for each of [`FIELDS`].
type Amounts = [u64; 3];

/// An entry of `limits`. It replaces the values that earlier entries gave the same fields.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LimitDocument {
    /// Domain that the entry limits. Default: all.
    domain: Option<Located<String>>,
    /// Minimum number of services.
    least: Option<u32>,
    /// Maximum number of services.
    most: Option<u32>,
    /// Maximum sum of the services' millicores.
    cpu: Option<u32>,
    /// Maximum sum of the services' MiB.
    memory: Option<u32>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Bounds {
    least: u64,
    most: [Option<u64>; 3],
}

impl Bounds {
    fn holds(&self, load: Amounts) -> bool {
        (self.most.iter().zip(load)).all(|(most, load)| most.is_none_or(|most| load <= most))
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DomainLimits {
    /// The requests of each service. A service without an entry counts only towards `most`.
    demands: Vec<Amounts>,
    /// The bounds of each domain; empty if there are no limits.
    bounds: Vec<Bounds>,
}

impl DomainLimits {
    /// Parses the limits in the file from which `domains` was parsed.
    pub fn parse(file: &str, bytes: &[u8], domains: &DomainModel) -> Result<Self, DomainsError> {
        let document = DomainsFileDocument::parse(file, bytes)?;
        let demands = document.services.value.iter();
        let mut limits = Self {
            demands: demands
                .map(|service| [1, service.cpu, service.memory].map(u64::from))
                .collect(),
            bounds: Vec::new(),
        };
        limits
            .extend(&document.limits, domains)
            .map_err(|error| DomainsError::new(file, error))?;
        Ok(limits)
    }

    /// Applies further entries of `limits`.
    pub fn extend(
        &mut self,
        entries: &[Located<LimitDocument>],
        domains: &DomainModel,
    ) -> Result<(), LocatedError> {
        for Located { value: entry, spot } in entries {
            let most = [entry.most, entry.cpu, entry.memory].map(|most| most.map(u64::from));
            if entry.least.is_none() && most == [None; 3] {
                return Err((
                    *spot,
                    "the limit is empty; add `least`, `most`, `cpu` or `memory`".to_owned(),
                ));
            }
            for resource in 1..FIELDS.len() {
                if most[resource].is_some()
                    && self.demands.iter().all(|demand| demand[resource] == 0)
                {
                    let field = FIELDS[resource];
                    let message = format!(
                        "no service requests any `{field}`; add that field to the services, or limit their number with `most`"
                    );
                    return Err((*spot, message));
                }
            }
            let only = entry
                .domain
                .as_ref()
                .map(|name| domains.find(name))
                .transpose()?;
            self.bounds.resize(domains.names.len(), Bounds::default());
            for (domain, bounds) in self.bounds.iter_mut().enumerate() {
                if only.is_none_or(|only| only == domain) {
                    bounds.least = entry.least.map_or(bounds.least, u64::from);
                    bounds.most = std::array::from_fn(|field| most[field].or(bounds.most[field]));
                }
            }
        }
        let crossed = (self.bounds.iter()).position(|bounds| !bounds.holds([bounds.least, 0, 0]));
        match crossed.zip(entries.last()) {
            Some((domain, entry)) => {
                let name = &domains.names[domain];
                Err((
                    entry.spot,
                    format!(
                        "`least` exceeds `most` for domain {name}; lower one or raise the other"
                    ),
                ))
            }
            None => Ok(()),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.bounds.is_empty()
    }

    fn demand(&self, service: usize) -> Amounts {
        self.demands.get(service).copied().unwrap_or([1, 0, 0])
    }

    /// Returns the load of each domain.
    fn loads(&self, locations: &ServiceLocations) -> Vec<Amounts> {
        let mut loads = vec![[0; 3]; self.bounds.len()];
        for (service, home) in locations.real.iter().enumerate() {
            if let Some(load) = loads.get_mut(*home) {
                *load = sum(*load, self.demand(service));
            }
        }
        loads
    }

    /// Returns a function that tells whether a migration leaves its source enough services, and fits
    /// into its target. A domain that is beyond its limits can thus only get closer to them.
    pub fn admission(&self, locations: &ServiceLocations) -> impl Fn(Migration) -> bool + use<'_> {
        let loads = self.loads(locations);
        move |Migration { service, from, to }| {
            self.is_empty()
                || loads[from][0] > self.bounds[from].least
                    && self.bounds[to].holds(sum(loads[to], self.demand(service)))
        }
    }

    /// Returns the domains that are beyond their limits.
    pub fn breached(&self, locations: &ServiceLocations) -> Vec<DomainIndex> {
        let all = self.bounds.iter().zip(self.loads(locations)).enumerate();
        all.filter(|(_, (bounds, load))| load[0] < bounds.least || !bounds.holds(*load))
            .map(|(domain, _)| domain)
            .collect()
    }

    /// Returns the entries of `limits` that give each domain its bounds.
    fn entries(&self, domains: &DomainModel) -> Vec<Value> {
        let entries = self
            .bounds
            .iter()
            .zip(&domains.names)
            .map(|(bounds, name)| {
                let mut entry = json!({"domain": name, "least": bounds.least});
                for (field, most) in FIELDS.into_iter().zip(bounds.most) {
                    if let Some(most) = most {
                        entry[field] = most.into();
                    }
                }
                entry
            });
        entries.collect()
    }

    /// Adds the limits and the services' requests to an application file.
    pub fn write_to(&self, application: &mut Value, domains: &DomainModel) {
        if self.is_empty() {
            return;
        }
        application["limits"] = self.entries(domains).into();
        for (service, [_, cpu, memory]) in self.demands.iter().enumerate() {
            application["services"][service]["cpu"] = (*cpu).into();
            application["services"][service]["memory"] = (*memory).into();
        }
    }
}

impl fmt::Display for DomainLimits {
    /// Lists the bounds in the order of the domains, or once if they are all the same.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_same = self.bounds.iter().all(|bounds| *bounds == self.bounds[0]);
        let count = if is_same { 1 } else { self.bounds.len() };
        for (domain, bounds) in self.bounds.iter().take(count).enumerate() {
            write!(
                f,
                "{}least {}",
                if domain > 0 { "; " } else { "" },
                bounds.least
            )?;
            for (field, most) in FIELDS.into_iter().zip(bounds.most) {
                most.map_or(Ok(()), |most| write!(f, ", {field} {most}"))?;
            }
        }
        Ok(())
    }
}

fn sum(first: Amounts, second: Amounts) -> Amounts {
    std::array::from_fn(|field| first[field] + second[field])
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn parse(limits: &str) -> Result<(DomainModel, DomainLimits), DomainsError> {
        let text = format!(
            "apiVersion: longhaul/v1\naffinities: []\nlimits: [{limits}]\nservices: \
             [{{name: a, domain: x, cpu: 300}}, {{name: b, domain: x, cpu: 100}}, {{name: c, domain: y, cpu: 200}}]"
        );
        let domains =
            DomainModel::parse("d.yaml", text.as_bytes(), &["x", "y"].map(str::to_owned))?;
        let limits = DomainLimits::parse("d.yaml", text.as_bytes(), &domains)?;
        Ok((domains, limits))
    }

    #[test]
    fn migrations_must_fit_both_domains() {
        // Each flag is true if a, b or c may move to the other domain.
        for (entries, expected) in [
            ("", [true, true, true]),
            ("{least: 1}", [true, true, false]),
            ("{most: 2}", [true, true, false]),
            ("{cpu: 400}", [false, true, false]),
            ("{cpu: 400}, {domain: x, cpu: 600}", [false, true, true]),
            ("{domain: x, least: 2}", [false, false, true]),
        ] {
            let (domains, limits) = parse(entries).unwrap();
            let admits = limits.admission(&domains.homes);
            let found = [0, 1, 2].map(|service| {
                let from = domains.homes.real[service];
                admits(Migration {
                    service,
                    from,
                    to: 1 - from,
                })
            });
            assert_eq!(found, expected, "{entries}");
            assert!(limits.breached(&domains.homes).is_empty(), "{entries}");
        }
        let (domains, limits) = parse("{least: 2}, {domain: x, cpu: 399}").unwrap();
        assert_eq!(limits.breached(&domains.homes), [0, 1]);
    }

    #[test]
    fn limits_without_a_meaning_are_refused() {
        for (entries, expected) in [
            ("{domain: x}", "the limit is empty"),
            ("{domain: z, most: 1}", "there is no domain `z`"),
            ("{memory: 100}", "no service requests any `memory`"),
            (
                "{least: 2}, {domain: y, most: 1}",
                "`least` exceeds `most` for domain y",
            ),
        ] {
            let message = parse(entries).unwrap_err().to_string();
            assert!(message.contains(expected), "{message}");
        }
    }
}
