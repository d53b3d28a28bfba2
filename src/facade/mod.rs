//! The public modules of this crate. Each lists its items by name, so nothing is released by
//! accident. A name that has been released stays; `tests/compat/api` checks that.

// Former names are released too.
#![allow(deprecated)]

pub(crate) mod basics;
pub(crate) mod experiments;
pub(crate) mod matrices;
pub(crate) mod network;
pub(crate) mod policies;
pub(crate) mod testbeds;
