//! Enables every feature that a build of all tests enables. It has no code.
//!
//! Cargo resolves features for the selected packages only, so `cargo test -p NAME` would rebuild many dependencies.
//! `cargo xtask quick` also selects this package. It has no test target, so its dependencies are not built for it.
//! As a default member of the workspace it does the same for `cargo run`. Packages and `cargo install` select only
//! `skep`, and get none of these features.
