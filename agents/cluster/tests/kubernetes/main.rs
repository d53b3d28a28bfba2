//! End-to-end tests on real local clusters, which the scripts in `tests/scripts/kubernetes` start.
#![allow(clippy::unwrap_used)]

mod campaigns;
mod cluster;
mod contract;
mod cron_job;
mod delays;
mod fleet;
mod latencies;
mod moves;
mod networks;
mod nine;
mod plans;
mod pod_paths;
mod pods;
mod processes;
mod proxy;
mod recording;
mod refreshes;
mod releases;
mod rescheduling;
mod rollback;
mod safety;
mod scheduler;
mod shared;
mod shop;
mod switches;
mod timelines;
mod trials;
mod zones;
