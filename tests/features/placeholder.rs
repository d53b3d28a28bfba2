//! The target that Cargo requires of every package. `Cargo.toml` explains this package.
