//! Decentralized service placement as in the DREAMS paper: the managers of several domains vote on
//! migrating services between them. Performs no I/O.
//!
//! - [`DomainModel`]: services, their affinities and their locations.
//! - [`DomainLimits`]: what each domain may hold and must keep.
//! - [`manager`]: the manager of a domain; [`EventRecord`] is an entry of its event log.
//! - `gossip_membership`: membership by gossip.
//! - [`voting_rules`]: the rules for proposals and votes.
//! - [`raft`]: fault-tolerant replication of decisions.
//! - [`saga_placement`]: the central placement that serves as a baseline.
//! - [`simulated_voting`]: proposals and votes without a network, to compute the final placement.
//!
//! A migration pays off if it lowers the affinity between different domains:
//!
//! ```
//! use longhaul_consensus::{DomainModel, Migration};
//!
//! let yaml = b"apiVersion: longhaul/v1
//! services: [{name: front, domain: edge}, {name: cart, domain: cloud}]
//! affinities: [{between: [front, cart], strength: 5}]
//! ";
//! let model = DomainModel::parse("shop.yaml", yaml, &["edge".into(), "cloud".into()])?;
//! let mut locations = model.homes.clone();
//! assert_eq!(model.cut(&locations), 5);
//!
//! locations.apply(&model.links, Migration { service: 1, from: 1, to: 0 });
//! assert_eq!(model.cut(&locations), 0);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod committed_migrations;
mod domain_limits;
mod domains;
mod event_log;
#[cfg(test)]
mod fault_injection_tests;
mod gossip_membership;
mod legacy_log_format;
pub mod manager;
pub mod migration_ledger;
pub mod raft;
mod raft_packet;
pub mod saga_placement;
pub mod simulated_voting;
pub mod voting_rules;
mod wire_format;

pub use domain_limits::{DomainLimits, LimitDocument};
pub use domains::{
    DomainIndex, DomainModel, DomainsError, Migration, ServiceIndex, ServiceLocations,
};
pub use event_log::{EventRecord, NamedEvent, NamedMigration};
pub use legacy_log_format::name_entries;
