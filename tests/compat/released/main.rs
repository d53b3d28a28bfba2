//! Tests the binaries of 0.1.0 and 0.5.0 against the current one.
//!
//! A build takes minutes, so `cargo test` skips these tests. Run them with `cargo test --test
//! released`.
#![allow(clippy::unwrap_used)]

#[path = "../../support/bridged_nodes.rs"]
mod bridged_nodes;
#[allow(dead_code)]
#[path = "../../hosts/fixture.rs"]
mod fixture;
mod hosts;
mod lab;
mod program;
