//! Tests and simulations of the lease protocol.

#![allow(clippy::unwrap_used)] // helpers of tests panic as tests do

mod plan;
mod replica_set;
mod rules;
mod sim;
