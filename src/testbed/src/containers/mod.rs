//! Finds local containers and their networks, using the engines' command-line tools.

mod adapter;
mod admission;
mod command;
pub mod compose;
mod connected;
mod control;
mod engine;
mod error;
mod events;
#[doc(hidden)]
pub mod follower;
mod gate;
mod guard;
mod inspect;
mod layers;
mod ledger;
mod lifecycle;
mod locate;
mod machine;
mod neighbours;
mod networks;
mod preflight;
mod procfs;
mod published;
mod reconciler;
pub mod record;
mod redirects;
mod roster;

#[doc(hidden)]
pub use self::adapter::Project;
#[doc(hidden)]
pub use self::command::{Compose, ComposeFiles, PROJECT_VARIABLE};
pub use self::engine::{find, with_label};
pub use self::inspect::Container;
#[doc(hidden)]
pub use self::lifecycle::{Readiness, Snapshot};
pub(crate) use self::locate::{Located, locate};
