//! Tests of the engine that need a kind of experiment.

mod every_policy;
mod plan_fields;
mod report;
mod run;
mod time_scale;
