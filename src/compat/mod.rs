//! Released types and signatures that the engine no longer has. Each converts to the engine's item
//! of the same name, which has the documentation. Only the facade uses this module.

#![allow(missing_docs)]
// Released signatures cannot change.
#![allow(
    clippy::large_enum_variant,
    clippy::needless_pass_by_value,
    clippy::trivially_copy_pass_by_ref
)]

pub(crate) mod agent;
pub(crate) mod compose;
pub(crate) mod judgement;
pub(crate) mod kubernetes;
pub(crate) mod lab;
pub(crate) mod node_latencies;
pub(crate) mod protocol;
pub(crate) mod shaping;
pub(crate) mod sim;
pub(crate) mod storage;
pub(crate) mod tc;
pub(crate) mod testbed;
pub(crate) mod timeline;
