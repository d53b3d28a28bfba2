//! Runs commands of longhaul in virtual time.
//!
//! A [`UmlMachine`] boots a User-Mode Linux kernel whose clock advances only while all its threads
//! sleep. Its init process is this executable: [`guest_init::main`] runs one [`GuestJob`] and
//! powers off.
//!
//! ```text
//! host: UmlMachine ──── a temporary folder ── guest: init ─► longhaul …
//!        job.json, in/                 ──►     /run/job
//!        stdout, stderr, exit.json, out/ ◄──   /run/job/out
//! ```
//!
//! ```no_run
//! use std::io::{stderr, stdout};
//! use std::sync::atomic::AtomicBool;
//!
//! use longhaul_uml::{GuestJob, GuestSettings, Kernel, UmlMachine};
//!
//! let machine = UmlMachine::new(Kernel::find()?, GuestSettings::inherited())?;
//! let job = GuestJob {
//!     arguments: vec!["verify".into(), "--example".into()],
//!     directory: "/".into(),
//!     inputs: Vec::new(),
//!     returns_changes: false,
//!     seed: 7,
//!     time_limit: "60s".parse()?,
//! };
//! let stop = AtomicBool::new(false);
//! let finished = machine.run(&job, [&mut stdout(), &mut stderr()], &stop)?;
//! assert_eq!(finished.code, 0);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod clock_watchdog;
mod error;
mod folder_copy;
mod guest_disk;
pub mod guest_init;
mod job;
mod kernel;
mod machine;
pub mod skewed_clocks;

pub use error::UmlError;
pub use folder_copy::copy_tree;
pub use guest_disk::{DiskImage, GuestDisk};
pub use job::{GuestJob, GuestSettings, OUT, WORK, is_inside};
pub use kernel::{Kernel, can_hide_rdrand};
pub use machine::{FinishedJob, OutputStreams, UmlMachine};
