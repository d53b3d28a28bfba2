//! Node names, addresses and indices.

pub mod lookup;
mod name;
mod node;

pub use name::{NameError, NodeName, is_invisible, without_emphasis};
pub use node::{Node, NodeIndex};
