//! Walks through a swarm as its users take them, with Docker's own command line on three hosts.

mod demotion;
mod site;
mod stacks;
mod tasks;
mod tour;
mod tutorials;

use crate::command_line::words;
