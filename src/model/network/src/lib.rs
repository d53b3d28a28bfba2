//! The network that a user's files describe. Pure: the caller supplies the files' contents.
//!
//! An [`intended::IntendedNetwork`] has the impairment of each path, from a matrix or an impairment
//! file. A [`timeline::Timeline`] describes changes over time, from a [`timeline::Schedule`] or a
//! [`timeline::Trace`]. [`intended`] also has the rules of `set` and `partition`.
//!
//! ```
//! use std::path::Path;
//!
//! use longhaul_core::units::Delay;
//! use longhaul_formats::ReadOptions;
//! use longhaul_network::intended::IntendedNetwork;
//!
//! let network = IntendedNetwork::load(Path::new("net.csv"), ReadOptions::default(), |_path| {
//!     Ok(b",paris,tokyo\nparis,0,115\ntokyo,117,0\n".to_vec())
//! })?;
//! assert_eq!(network.impairment(0, 1).delay, Delay::from_millis(115));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub mod intended;
pub mod timeline;
