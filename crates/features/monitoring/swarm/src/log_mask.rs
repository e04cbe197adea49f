//! Masks the secrets of services in their logs, for readers who may not see them.

use std::collections::{HashMap, HashSet, VecDeque};

use skep_api::task_output::SecretMask;
use skep_api::{ApiError, Daemon, Result};
use skep_kept_logs::{Pattern, Query};
use skep_objects::ErrorKind;
use skep_objects::kept_logs::LogLine;
use skep_objects::secret_variables::MASK;
use skep_store::View;

/// The most lines that a [`MaskedSearch`] reads from the nodes.
const MAX_SEARCHED_LINES: usize = 1_000_000;

/// The secrets that some services have, or had before their last update or in a task that still exists.
#[derive(Debug, Default)]
pub(crate) struct LogMask {
    secrets: SecretMask,
    seen_tasks: HashSet<String>,
}

impl LogMask {
    pub(crate) fn of(view: &View, services: &[String]) -> Result<Self> {
        let mut mask = Self::default();
        for id in services {
            let service = view.service(id).into_iter();
            let specs = service.flat_map(|it| it.spec.iter().chain(&it.previous_spec));
            let specs = specs.filter_map(|it| it.task.as_deref());
            let of_tasks = view
                .tasks_by_service(id)
                .filter_map(|it| it.spec.as_deref());
            mask.secrets.add(view, specs.chain(of_tasks));
        }
        mask.check()?;
        Ok(mask)
    }

    fn check(&self) -> Result<()> {
        let Some(name) = &self.secrets.unknown else {
            return Ok(());
        };
        let text = format!(
            "these logs require the operator role: the secret {name} is from a driver, and cannot be masked"
        );
        Err(ApiError::new(ErrorKind::NotAllowed, text))
    }

    /// The log option `env` puts variables into the attributes, so they lose their values too.
    pub(crate) fn apply(&mut self, daemon: &Daemon, line: &mut LogLine) -> Result<()> {
        // A task that is newer than the request may have other secrets.
        if !self.seen_tasks.contains(&line.task) {
            let view = daemon.swarm.view()?;
            let task = view.task(&line.task).and_then(|it| it.spec.as_deref());
            let service = view.service(&line.service);
            let newest = service.and_then(|it| it.spec.as_ref()?.task.as_deref());
            self.secrets.add(&view, task.into_iter().chain(newest));
            self.check()?;
            self.seen_tasks.insert(line.task.clone());
        }
        line.text = self.secrets.apply(&line.text);
        line.attrs.values_mut().for_each(|it| MASK.clone_into(it));
        Ok(())
    }

    /// Takes the pattern and `tail` out of the query for the nodes, if their answer could reveal a secret.
    pub(crate) fn take_search(&self, query: &mut Query) -> Option<MaskedSearch> {
        let pattern = query.pattern.take_if(|_| !self.secrets.is_empty())?;
        Some(MaskedSearch {
            pattern,
            tail: query.options.tail.take(),
            last_matches: HashMap::new(),
            searched: 0,
        })
    }
}

/// A search in lines that are masked already. The nodes search the real text, so with their answers a reader could guess
/// a secret letter by letter.
#[derive(Debug)]
pub(crate) struct MaskedSearch {
    pattern: Pattern,
    tail: Option<usize>,
    /// By task.
    last_matches: HashMap<String, VecDeque<LogLine>>,
    searched: usize,
}

impl MaskedSearch {
    pub(crate) fn is_exhausted(&self) -> bool {
        self.searched >= MAX_SEARCHED_LINES
    }

    /// Returns the line if it is to be sent at once.
    pub(crate) fn push(&mut self, line: LogLine) -> Option<LogLine> {
        self.searched += 1;
        if !self.pattern.matches(line.text.as_bytes()) {
            return None;
        }
        let Some(tail) = self.tail else {
            return Some(line);
        };
        let last = self.last_matches.entry(line.task.clone()).or_default();
        last.push_back(line);
        if last.len() > tail {
            last.pop_front();
        }
        None
    }

    /// The lines that `tail` has held back, the oldest first.
    pub(crate) fn finish(self) -> Vec<LogLine> {
        let mut lines = Vec::from_iter(self.last_matches.into_values().flatten());
        lines.sort_by_key(|line| line.time);
        lines
    }
}
