//! Shared parts of the command line: `--json`, `--backend`, messages and progress lines.
//!
//! A command includes [`json_option::JsonOutputArgs`] or [`backend_option::BackendArgs`] in its
//! arguments, shows its steps with [`progress::Progress`], and prints through [`output`]. No other
//! code selects, merges or prints messages.
//!
//! ```
//! use clap::Parser;
//! use longhaul_console::backend_option::BackendArgs;
//! use longhaul_shaping::BackendChoice;
//!
//! #[derive(Parser)]
//! struct Cli {
//!     #[command(flatten)]
//!     backend: BackendArgs,
//! }
//!
//! let cli = Cli::parse_from(["apply", "--backend", "netem"]);
//! assert_eq!(cli.backend.choice(), BackendChoice::Netem);
//! ```

pub mod backend_option;
pub mod json_option;
pub mod output;
pub mod progress;
pub mod tool_output;
