//! Which node has the local volumes and directories of each slot.
//!
//! - [`slot`] says what counts as a slot's data.
//! - [`claim`] stores its node, and [`inventory`] what the nodes have.
//! - [`search`] finds data that a slot has no claim on yet.
//! - [`placement`] tells the scheduler where a task has to run.
//! - [`data_move`] is the state of a move, which the orchestrator advances.
//!
//! **Invariant.** The node of a claim changes only by a move, or together with a note of the data that is left behind.

pub mod claim;
pub mod data_move;
pub mod inventory;
pub mod names;
pub mod placement;
pub mod restore;
pub mod search;
pub mod slot;
