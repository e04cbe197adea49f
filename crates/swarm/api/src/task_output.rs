//! The last lines of a task's output, for messages about its failure.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt as _;
use http::Method;
use skep_client::{CliError, StreamKind};
use skep_lines::{Joiner, visible_lines};
use skep_objects::secret_variables::MASK;
use skep_objects::swarmkit::{Task, TaskSpec};
use skep_store::View;

use crate::daemon::Program;

const LOG_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_LINES: usize = 20;
/// They are stored with each run or release in a history.
const MAX_LOG_BYTES: usize = 4 << 10;
/// Far more than [`MAX_LINES`] entries have.
const MAX_READ_BYTES: usize = 4 << 20;

/// The end of a task's output, or why it cannot be read. It returns within seconds.
pub async fn last_lines(program: &dyn Program, task: &str) -> String {
    let read = tokio::time::timeout(LOG_TIMEOUT, read_log(program, task)).await;
    let read = read.unwrap_or_else(|_| Err(CliError::new("its node does not answer")));
    read.unwrap_or_else(|error| format!("(its output cannot be read: {})", error.reason().trim()))
}

async fn read_log(program: &dyn Program, task: &str) -> Result<String, CliError> {
    let client = program.client()?;
    // The output of a task with a terminal has no frames.
    let inspected = client.get(&format!("/tasks/{task}")).await?;
    let is_tty = inspected["Spec"]["ContainerSpec"]["TTY"] == true;
    let path = format!("/tasks/{task}/logs?stdout=1&stderr=1&tail={MAX_LINES}");
    let bytes = client.stream(Method::GET, &path, &[], None).await?;
    let mut frames = skep_client::frames(bytes, is_tty);
    let mut joiner = Joiner::default();
    let mut output = Vec::new();
    while let Some(frame) = frames.next().await {
        let frame = frame?;
        let is_stderr = frame.kind == StreamKind::Stderr;
        if let Some(((), line)) = joiner.push(is_stderr, (), &frame.bytes) {
            output.extend(line);
        }
        if output.len() > MAX_READ_BYTES {
            return Err(CliError::new("its node sends more than was asked for"));
        }
    }
    output.extend(joiner.finish().into_iter().flat_map(|((), line)| line));
    // The text ends up in messages, which must not control a terminal.
    let mut text = visible_lines(&output);
    let start = text.ceil_char_boundary(text.len().saturating_sub(MAX_LOG_BYTES));
    Ok(text.split_off(start))
}

/// The store does not have the value of a secret from a driver.
pub fn can_be_masked(view: &View, task: &Task) -> bool {
    let containers = task.spec.iter().filter_map(|it| it.container_spec());
    containers.flat_map(|it| &it.secrets).all(|it| {
        let spec = view.secret(&it.secret_id).and_then(|it| it.spec.as_ref());
        spec.is_some_and(|it| !it.data.is_empty())
    })
}

/// The task's output without the lines of its secrets.
pub fn mask_secrets(view: &View, task: &Task, output: &str) -> String {
    let mut mask = SecretMask::default();
    mask.add(view, task.spec.as_deref());
    mask.apply(output)
}

/// The lines of some secrets, which must not be shown.
#[derive(Default)]
pub struct SecretMask {
    /// The longest first, because it may contain a shorter one.
    lines: BTreeSet<(Reverse<usize>, String)>,
    /// The name of a secret whose value only its driver has.
    pub unknown: Option<String>,
}

impl SecretMask {
    /// Adds the secrets of these specs that still exist.
    pub fn add<'a>(&mut self, view: &View, specs: impl IntoIterator<Item = &'a TaskSpec>) {
        /// A shorter line, such as a brace, is also in other text.
        const MIN_LENGTH: usize = 4;
        let containers = specs.into_iter().filter_map(TaskSpec::container_spec);
        let references = containers.flat_map(|it| &it.secrets);
        let names = BTreeMap::from_iter(references.map(|it| (&it.secret_id, &it.secret_name)));
        for (id, name) in names {
            let Some(spec) = view.secret(id).and_then(|it| it.spec.as_ref()) else {
                continue;
            };
            if spec.data.is_empty() {
                self.unknown = Some(name.clone());
            }
            let text = String::from_utf8_lossy(&spec.data);
            let lines = text.lines().map(str::trim);
            let lines = lines.filter(|it| it.len() >= MIN_LENGTH);
            self.lines
                .extend(lines.map(|it| (Reverse(it.len()), it.to_owned())));
        }
    }

    pub fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    pub fn apply(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for (_, line) in &self.lines {
            if text.contains(line) {
                text = text.replace(line, MASK);
            }
        }
        text
    }
}

impl std::fmt::Debug for SecretMask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SecretMask").finish_non_exhaustive()
    }
}
