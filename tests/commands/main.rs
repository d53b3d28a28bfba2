//! Tests that need no network: commands, error messages for invalid files, and the documentation.
#![allow(clippy::unwrap_used)]

mod advice_tables;
mod advice_tools;
mod bad_impairments;
mod bad_matrices;
mod bad_plans;
mod bad_programs;
mod bad_proxies;
mod balancing_docs;
mod campaigns;
mod cli_help;
mod console_blocks;
mod documented_commands;
mod example_files;
mod experiment_docs;
mod host_arguments;
mod impairment_docs;
mod kernel_source;
mod kubernetes_jobs;
mod kubernetes_recording;
mod limits;
mod log;
mod matrix_cli;
mod mistakes;
mod move_cli;
mod own_policies;
mod own_policy_docs;
mod own_policy_signals;
mod place_cli;
mod program;
mod prometheus_access;
mod provenance;
mod recording_report;
mod refusals;
mod repetitions;
mod replay_cli;
mod report_cli;
mod rule_fields;
mod security_docs;
mod shipped_matrices;
mod table_options;
mod trace_selection;
mod verdicts;
mod watchdog;
#[path = "../../src/formats/src/workbook/xlsx/tests/builder.rs"]
mod workbooks;
