//! Tests that this version opens what earlier releases stored, and runs the programs that follow
//! the manual of the last one.
#![allow(clippy::unwrap_used)]

mod files;
mod host_state;
mod json_fields;
mod managers;
mod options;
mod release_folder;
mod rules;
mod v0_2;
mod v0_3;
mod v0_4;
mod v0_5;
mod v0_6;
mod v0_7;
mod v0_8;
