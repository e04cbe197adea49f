//! Plain progress output: one line per event, in BuildKit's format: `#4 [2/3] RUN make`.

use std::collections::HashSet;
use std::time::SystemTime;

use skep_buildkit::control::VertexStatus;

use super::Step;
use crate::output::bytes_decimal;

#[derive(Debug, Default)]
pub(super) struct PlainProgress {
    announced: HashSet<usize>,
    ended: HashSet<usize>,
    /// The step of the last line.
    last: usize,
}

impl PlainProgress {
    /// Prints the step's name if the last line was about another step.
    fn announce(&mut self, step: &Step) {
        if self.last != step.number {
            if self.last != 0 {
                eprintln!();
            }
            let is_known = !self.announced.insert(step.number);
            if is_known {
                eprintln!("#{} ...", step.number);
            } else {
                eprintln!("#{} {}", step.number, step.vertex.name);
            }
            self.last = step.number;
        }
    }

    pub fn step(&mut self, step: &Step) {
        let vertex = &step.vertex;
        if vertex.started.is_none() && vertex.completed.is_none() {
            return;
        }
        if !self.announced.contains(&step.number) {
            self.announce(step);
        }
        if vertex.completed.is_none() || !self.ended.insert(step.number) {
            return;
        }
        self.announce(step);
        let number = step.number;
        if !vertex.error.is_empty() {
            eprintln!("#{number} ERROR: {}", vertex.error);
        } else if vertex.cached {
            eprintln!("#{number} CACHED");
        } else {
            eprintln!("#{number} DONE {:.1}s", step.seconds(SystemTime::now()));
        }
    }

    pub fn status(&mut self, step: &Step, status: &VertexStatus) {
        if status.completed.is_none() || self.ended.contains(&step.number) {
            return;
        }
        self.announce(step);
        let amount = match status.current {
            0 => String::new(),
            #[allow(clippy::cast_precision_loss)] // it is rounded
            bytes => format!(" {}", bytes_decimal(bytes as f64)),
        };
        eprintln!("#{} {}{amount} done", step.number, status.name);
    }

    pub fn output(&mut self, step: &Step, lines: &[String]) {
        if !lines.is_empty() {
            self.announce(step);
        }
        for line in lines {
            eprintln!(
                "#{} {:.3} {line}",
                step.number,
                step.seconds(SystemTime::now())
            );
        }
    }
}
