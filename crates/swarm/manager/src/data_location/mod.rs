//! Which node has the local volumes and directories of each slot.
//!
//! - [`mounts`] gathers the facts about a slot's mounts, and [`slot`] has those that are local.
//! - [`claim`] stores their node, and [`inventory`] what the nodes have.
//! - [`writes`] makes data of the host paths that tasks have written to.
//! - [`search`] finds data that a slot has no claim on yet, once `reports` has no node to wait for.
//! - [`placement`] tells the scheduler where a task has to run, and [`recording`] stores where it went.
//! - [`waiting`] says how long a task waits for data that is missing, and how to end that.
//! - [`data_move`] is the state of a move, which the orchestrator advances.
//! - [`restore`] adapts these records to a backup, and [`doubt`] checks its claims against the nodes.
//! - [`lost_node`] makes slots wait for a node that is being replaced.
//! - [`takeover`] renews the claims after a dockerd has led, and [`last_copy`] finds the data of the slots that it had stopped.
//! - [`left_behind`] finds the data that a new spec no longer mounts, and [`copied_mounts`] keeps it if Docker's CLI drops it.
//!   [`empty_source`] refuses a spec that replaces it by an empty source.
//!
//! **Invariant.** The node of a claim on data changes only by a move, or together with a note of what is left behind.

pub mod claim;
pub mod copied_mounts;
pub mod data_move;
pub mod doubt;
pub mod empty_source;
pub mod inventory;
pub mod last_copy;
pub mod left_behind;
pub mod lost_node;
pub mod mounts;
pub mod names;
pub mod placement;
pub mod recording;
mod reports;
pub mod restore;
pub mod search;
pub mod slot;
pub mod takeover;
pub mod waiting;
pub mod writes;
