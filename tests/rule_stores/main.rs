//! A seeded simulation of the transaction that changes rules, run against each of its stores.
//!
//! The real transaction, stores, comparison and repairs work on simulated agents and objects, which
//! fail at random. A model that keeps the state of every path says what packets should meet.
#![allow(clippy::unwrap_used)]

mod agents;
mod hosts;
mod model;
mod objects;
mod simulation;

use crate::hosts::{HeldHosts, Hosts};
use crate::objects::{NodeObjects, PodObject};
use crate::simulation::simulate;

#[test]
fn seeded_changes_and_refreshes_of_hosts_follow_the_model() {
    simulate::<Hosts>(800);
}

#[test]
fn seeded_changes_of_held_hosts_follow_the_model() {
    simulate::<HeldHosts>(400);
}

#[test]
fn seeded_changes_and_refreshes_of_containers_follow_the_model() {
    simulate::<agents::Containers>(200);
}

#[test]
fn seeded_changes_and_refreshes_of_node_delays_follow_the_model() {
    simulate::<NodeObjects>(200);
}

#[test]
fn seeded_changes_and_refreshes_of_pod_delays_follow_the_model() {
    simulate::<PodObject>(200);
}
