//! Lab tests that are slow, or that need more external programs than the tests in `main.rs`.
#![allow(clippy::unwrap_used)]

mod agreement;
mod application;
mod awake;
mod bench;
mod bench_load;
mod clients;
mod crash;
mod deliveries;
mod examples;
mod fail_open;
mod forward;
mod host;
mod hostile;
mod lab_file;
mod links;
mod managers;
mod migrations;
mod outage;
mod outside;
mod own_policies;
mod production_targets;
mod program_settings;
mod programs;
mod queues;
mod rescheduling;
mod results;
mod run_conditions;
mod sharing;
mod surroundings;
mod traffic;
mod tutorial;
mod user;
mod watch;
mod wrap_machines;
