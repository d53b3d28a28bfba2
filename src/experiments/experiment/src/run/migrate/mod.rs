//! Converts the files of earlier runs in memory. No other module knows an earlier form.
//!
//! The format `longhaul/experiment/v1` covers the releases up to 0.8.0:
//!
//! | since | added |
//! |---|---|
//! | 0.1.0 | `plan.json`, at first without `format` |
//! | 0.2.0 | `inputs.json` |
//! | 0.3.0 | `campaign.json`, the digests of trials, and `job/` |
//! | 0.4.0 | the origin and the shards of a job |
//! | 0.5.0 | `draws` in `plan.json`, with one more flag for each later set of rules |
//!
//! Resuming or merging adds today's files to such a run, so each file is converted by itself.

mod caveats;
mod description;
mod failure;
mod job;
mod outline;
mod report_parameters;

pub(super) use caveats::caveat_subjects;
pub(super) use description::{comparable, description, has_damage, has_jitter, has_rates};
pub(super) use failure::failure;
pub(crate) use job::job_record;
pub(super) use outline::{can_check_trial, outline, resumed_outline};
pub(crate) use outline::{can_check_trials, comparable_outlines};
