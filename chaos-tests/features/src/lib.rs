//! An empty crate that names every direct dependency of the workspace with all its features.
//!
//! Cargo resolves features for the packages that a command selects. So `cargo test -p X` would build other variants of the
//! dependencies than `cargo test` does. Every crate has this one as a dev-dependency, which makes all these sets equal and leaves
//! releases unchanged. `.ci/tidy` checks that nothing is missing here.
