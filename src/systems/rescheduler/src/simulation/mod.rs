//! Tests the real controller, executor and webhook against a model cluster, in simulated time.
//!
//! The model follows the behaviour of Kubernetes, and shares no logic with the code under test.
//! Kubernetes' controllers may run between two requests, but the steps of the controller and the
//! executor do not overlap, and reads are never stale.
#![allow(clippy::unwrap_used)]

mod application;
mod audit;
mod call_trees;
mod cluster;
mod network;
mod objects;
mod run;
mod scenario;
mod server;
mod tests;
