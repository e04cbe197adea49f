//! Tests of the leader's loops together. They look only at the store.

mod allocation;
mod autoscale;
mod down_nodes;
mod drain;
mod global;
mod history;
mod jobs;
mod local_data;
mod placement;
mod random;
mod rebalance;
mod replicated;
mod restart;
mod sim;
mod stopped;
mod stranded;
mod update;
mod volumes;
