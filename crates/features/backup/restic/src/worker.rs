//! The worker process that runs one job. It reads the job from its standard input, and cancels it when that closes.

use std::io::{self, BufRead as _, Write as _};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use crate::error::FailureKind;
use crate::input::{DumpReader, pass_frames};
use crate::job::{Event, Job};
use crate::write::Progress;

const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
/// How long a cancelled job may take to release its lock.
const END_TIMEOUT: Duration = Duration::from_secs(5);

/// Does the job on the standard input.
pub fn main() -> ExitCode {
    let mut line = String::new();
    let read = io::stdin().lock().read_line(&mut line);
    let job = read.map(|_| serde_json::from_str::<Job>(&line));
    let Ok(Ok(job)) = job else {
        eprintln!("this is started by the daemon");
        return ExitCode::FAILURE;
    };
    let progress = Arc::new(Progress::default());
    progress
        .on_pause
        .get_or_init(|| |request| _ = tell(&Event::Pause(request)));
    let (done, ended) = channel();
    let (cancelled, work) = (progress.clone(), progress.clone());
    let cancel = done.clone();
    let (frames, mut dump) = DumpReader::new();
    std::thread::spawn(move || {
        pass_frames(io::stdin().lock(), frames);
        cancelled.cancel();
        std::thread::sleep(END_TIMEOUT);
        let _ = cancel.send(None);
    });
    std::thread::spawn(move || {
        let event = match job.run(&mut dump, &work) {
            Ok(outcome) => Event::Done(Box::new(outcome)),
            Err(error) => Event::Failed {
                kind: error.kind(),
                message: error.to_string(),
            },
        };
        let _ = done.send(Some(event));
    });
    let (mut told, mut waits_for) = ((0, 0), String::new());
    loop {
        match ended.recv_timeout(PROGRESS_INTERVAL) {
            Ok(last) => {
                let is_done = matches!(last, Some(Event::Done(_)));
                let told = last.is_some_and(|event| tell(&event).is_ok());
                return ExitCode::from(u8::from(!(is_done && told)));
            }
            Err(RecvTimeoutError::Disconnected) => {
                let event = Event::Failed {
                    kind: FailureKind::Internal,
                    message: "the backup worker panicked".to_owned(),
                };
                let _ = tell(&event);
                return ExitCode::FAILURE;
            }
            Err(RecvTimeoutError::Timeout) => {
                let owner = progress.blocked_by.lock().take();
                if let Some(owner) = owner.filter(|owner| *owner != waits_for) {
                    waits_for.clone_from(&owner);
                    let _ = tell(&Event::Waiting(owner));
                }
                let files = progress.files.load(Ordering::Relaxed);
                let bytes = progress.bytes.load(Ordering::Relaxed);
                if told != (files, bytes) {
                    told = (files, bytes);
                    let _ = tell(&Event::Progress { files, bytes });
                }
            }
        }
    }
}

fn tell(event: &Event) -> io::Result<()> {
    let mut line = serde_json::to_vec(event)?;
    line.push(b'\n');
    let mut out = io::stdout().lock();
    out.write_all(&line)?;
    out.flush()
}
