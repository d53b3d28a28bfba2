//! Tests of the engine that need a kind of experiment.

mod report;
mod run;
mod time_scale;
