//! A host's images are read and written as those of a registry, by the rules of the distribution specification.

#![allow(clippy::unwrap_used)] // helpers of tests panic as tests do

mod client;
mod pushes;
mod reads;
