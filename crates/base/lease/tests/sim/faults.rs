//! The faults of nodes, links and managers that the simulation injects.

use std::cmp::Reverse;

use rand::RngExt as _;

use crate::sim::CALM;
use crate::sim::day::{Day, Event, NODES, Plan};
use crate::sim::node::Limit;

impl Day {
    /// Injects a random one, and schedules the next.
    pub fn fault(&mut self) {
        let node = self.rng.random_range(0..NODES.len());
        let long = self.rng.random_range(10..20_000);
        let kinds = if self.plan.mode.is_some() { 8 } else { 5 };
        match self.rng.random_range(0..kinds) {
            0 => self.cut_power(node, long),
            1 if !self.nodes[node].is_off => {
                // A paused node writes nothing. When it resumes, its watchdog checks the clock first.
                self.nodes[node].away = self.now + long;
            }
            2 => self.managers_away = self.now + long,
            5 => self.nodes[node].storage.stalled_until = self.now + long,
            // The process that serves the image is killed.
            6 => self.drop_unflushed(node),
            7 if self.rng.random_bool(0.3) => {
                for node in 0..NODES.len() {
                    let long = self.rng.random_range(10..20_000);
                    self.cut_power(node, long);
                }
            }
            _ => {
                let other = self.rng.random_range(0..=NODES.len());
                if other != node {
                    let link = (node.min(other), node.max(other));
                    self.cut.insert(link, self.now + long);
                }
            }
        }
        let next = self.rng.random_range(100..10_000);
        self.at(self.now + next, Event::Fault);
    }

    pub fn cut_power(&mut self, node: usize, ms: u64) {
        self.nodes[node].away = self.now + ms;
        self.nodes[node].is_off = true;
        self.nodes[node].writes = Limit::Over;
        self.drop_unflushed(node);
        self.at(self.now + ms, Event::Return(node));
    }

    /// Nodes that are paused or off return at their time.
    pub fn end_faults(&mut self) {
        self.plan = Plan {
            mode: self.plan.mode,
            ..CALM
        };
        self.queue
            .retain(|Reverse((_, _, event))| *event != Event::Fault);
        self.cut.clear();
    }
}
