//! Builds on this host, with containers of our own runtime. Needs root and Debian's busybox-static.
#![allow(clippy::unwrap_used)] // in what tests call too

mod base;
mod behaviour;
mod bench;
mod cases;
mod classic;
mod client;
mod options;
mod patterns;
mod recorded;
mod remote;
mod results;
mod travel;
