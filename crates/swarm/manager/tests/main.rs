//! Tests of the leader's loops and of several managers.

#![allow(clippy::unwrap_used)] // helpers of tests panic as tests do

mod loops;
mod quorum;
