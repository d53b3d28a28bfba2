//! Application models: services, their demands and traffic, and the call trees of requests.
//! Performs no I/O.

mod calls;
mod document;
mod graph;
mod mubench;
mod requests;

pub use document::GraphError;
pub use graph::{GraphService, KILOBYTE, ServiceGraph};
pub use requests::{Call, RequestKind};
