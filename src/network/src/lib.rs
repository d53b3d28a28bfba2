//! The network that a user's files describe. Pure: the caller supplies the files' contents.
//!
//! [`intended`] turns a matrix or impairment file into per-path impairments; [`timeline`] describes
//! changes over time.

#[doc(hidden)]
pub mod compat;
pub mod intended;
pub mod timeline;
