//! What the store contains: a table for each kind of object.
//!
//! - `object`: the kinds. `table`: the objects of a kind, and their indices.
//! - `index`, `task_locations`: by what objects are found besides their ids.
//! - `share`: parts that many objects have in common are in memory once.
//! - `spec_change`: which writes conflict with a client's update.
//! - `view`: a snapshot of all tables. `event`: a change of them.

pub(crate) mod event;
pub(crate) mod index;
pub(crate) mod object;
pub(crate) mod share;
pub(crate) mod spec_change;
pub(crate) mod table;
pub(crate) mod task_locations;
pub(crate) mod view;
