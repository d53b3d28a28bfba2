//! System tests of labs: the real binary in real namespaces, checked with independent tools.
//!
//! Most tests run once for each user that this process can become, and compare the host's state
//! before and after. These tests run by default; `system.rs` has those that take longer or need
//! more programs.
#![allow(clippy::unwrap_used)]

mod accuracy;
mod addresses;
mod ci;
mod contract;
mod coverage;
mod everyday;
mod host;
mod impaired;
mod lateness;
mod life;
mod names;
mod output;
mod ownership;
mod partition;
mod ping;
mod recording;
mod refusals;
mod reject;
mod relays;
mod replay;
mod results;
mod run;
mod runtime_folder;
mod set;
mod targets;
mod tcp;
mod until_eof;
#[allow(dead_code)] // `system.rs` uses the rest.
mod user;
mod verbose;
mod verify;
mod void_jobs;
mod wrap;
mod wrap_faults;
