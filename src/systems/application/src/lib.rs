//! Application models: services, their demands and traffic, and the call trees of requests.
//! Performs no I/O.
//!
//! A [`ServiceGraph`] lists each [`GraphService`] and the traffic between them. A [`RequestKind`]
//! describes the calls that one kind of request causes.
//!
//! ```
//! use longhaul_application::{KILOBYTE, ServiceGraph};
//!
//! let yaml = b"apiVersion: longhaul/v1
//! services: [{name: front, cpu: 1, memory: 1}, {name: cart, cpu: 1, memory: 1}]
//! calls: [{from: front, to: cart, request: 1, response: 4}]
//! ";
//! let graph = ServiceGraph::parse("shop.yaml", yaml)?;
//! assert_eq!(graph.edges[0].response, 4 * KILOBYTE);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod application;
mod call_traffic;
mod call_tree_builder;
mod graph_document;
mod graph_writer;
mod longest_chain;
mod mubench;
mod request_kind;
mod request_trees;
mod round_trips;
mod service_graph;
pub mod traces;

pub use application::{Application, CallTime, CallTimes};
pub use call_traffic::{CallTraffic, HTTP_HEADER_BYTES};
pub use graph_document::GraphError;
pub use longest_chain::LongestChain;
pub use request_kind::{RequestKind, ServiceCall};
pub use request_trees::{ServiceWork, split_call_time};
pub use round_trips::RoundTrips;
pub use service_graph::{GraphService, KILOBYTE, ServiceGraph};
