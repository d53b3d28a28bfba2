//! Application models: services, their demands and traffic, and the call trees of requests.
//! Performs no I/O.

mod call_tree_builder;
mod graph_document;
mod mubench;
mod request_kind;
mod service_graph;

pub use graph_document::GraphError;
pub use request_kind::{RequestKind, ServiceCall};
pub use service_graph::{GraphService, KILOBYTE, ServiceGraph};
