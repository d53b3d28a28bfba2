//! Tests of the engine that need a kind of experiment.

mod plan_fields;
mod report;
mod run;
mod time_scale;
