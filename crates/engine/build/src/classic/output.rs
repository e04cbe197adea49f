//! The answer to a client of the classic builder: lines about steps, and what programs write.

use std::collections::BTreeSet;
use std::iter::Enumerate;

use skep_dockerfile::{Dockerfile, InstructionKind};
use skep_image::Progress;
use tokio::sync::mpsc;

use crate::plan::is_proxy;
use crate::progress::ProgressEvent;

/// Error output is red.
const RED: [&str; 2] = ["\u{1b}[91m", "\u{1b}[0m"];

/// Instructions as they were written, until their steps begin.
pub(super) struct StepTitles {
    titles: Enumerate<std::vec::IntoIter<String>>,
    total: usize,
}

impl StepTitles {
    pub fn new(titles: Vec<String>) -> Self {
        Self {
            total: titles.len(),
            titles: titles.into_iter().enumerate(),
        }
    }

    /// `Step 2/5 : RUN make`.
    pub fn write_next(&mut self, output: &Progress) {
        if let Some((index, title)) = self.titles.next() {
            let (number, total) = (index + 1, self.total);
            output.stream(format!("Step {number}/{total} : {title}"));
            output.stream("\n".to_owned());
        }
    }
}

/// Passes on what a program wrote.
pub(super) fn write_bytes(output: &Progress, is_error: bool, bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    output.stream(match is_error {
        true => format!("{}{text}{}", RED[0], RED[1]),
        false => text.into_owned(),
    });
}

/// Passes on the output of steps that run in no container of their own. Clients like these know no other events.
pub(super) async fn forward_output(
    mut events: mpsc::UnboundedReceiver<ProgressEvent>,
    output: Progress,
) {
    while let Some(event) = events.recv().await {
        if let ProgressEvent::Output { stream, bytes, .. } = event {
            write_bytes(&output, stream == 2, &bytes);
        }
    }
}

/// Names the arguments that no stage up to the target declares.
pub(super) fn warn_of_unused_arguments<'a>(
    output: &Progress,
    file: &Dockerfile,
    target: usize,
    given: impl Iterator<Item = &'a String>,
) {
    let of_stages = file.stages[..=target].iter();
    let instructions = of_stages.flat_map(|stage| &stage.instructions);
    let instructions = file.arguments.iter().chain(instructions);
    let declared: BTreeSet<&str> = instructions
        .filter_map(|instruction| match &instruction.kind {
            InstructionKind::Arg(arguments) => Some(arguments),
            _ => None,
        })
        .flat_map(|arguments| arguments.iter().map(|(name, _)| name.as_str()))
        .collect();
    let given = given.map(String::as_str);
    let unused = given.filter(|name| !declared.contains(name) && !is_proxy(name));
    let unused: Vec<&str> = unused.collect();
    if !unused.is_empty() {
        let names = unused.join(" ");
        output.stream(format!(
            "[Warning] One or more build-args [{names}] were not consumed\n"
        ));
    }
}
