//! Tests and simulations of the store and Raft.

#![allow(clippy::unwrap_used)] // helpers of tests panic as tests do

mod disk_full;
mod members;
mod memory;
mod node;
mod sim;
mod support;
