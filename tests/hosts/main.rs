//! Tests of ssh hosts with the real binary, ssh and sshd, in network namespaces.
#![allow(clippy::unwrap_used)]

mod addresses;
#[path = "../support/bridged_nodes.rs"]
mod bridged_nodes;
mod claims;
mod contract;
mod deadlines;
mod drift;
mod failures;
mod fixture;
mod fleets;
#[allow(dead_code)] // `compat` uses the rest.
#[path = "../compat/json_fields.rs"]
mod json_fields;
mod layouts;
mod life;
mod lists;
mod members;
mod missing;
mod names;
mod networks;
mod owners;
mod programs;
mod recording;
mod refresh;
mod refresh_loop;
mod released_files;
#[path = "../support/released_program.rs"]
mod released_program;
mod replay;
mod run;
mod site;
mod traffic;
mod unprivileged;
