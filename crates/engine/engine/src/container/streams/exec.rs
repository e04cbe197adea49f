//! Runs further processes in a running container, for `docker exec`.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::FutureExt;
use skep_objects::ErrorKind;
use skep_objects::api::exec::{ExecCreate, ExecInspect, ExecProcessConfig, ExecStart};
use skep_objects::ids::new_hex_id;
use skep_runtime::shim::ExitRecord;
use skep_runtime::shim::protocol::{Attach, RefusalKind, Reply, Request};
use tokio_util::sync::CancellationToken;

use crate::background::blocking;
use crate::container::Container;
use crate::container::shim::client::ClientConnection;
use crate::container::shim::{ShimConnection, ShimConnectionError};
use crate::container::streams::Streams;
use crate::container::streams::detach_keys::DetachKeys;
use crate::container::streams::exec_records::ExecRecord;
use crate::container::streams::input::ProcessInput;
use crate::container::streams::output::{OnExit, ProcessOutput};
use crate::error::{EngineError, Result};
use crate::interface::{AttachedStreams, StreamKind, Writer};

/// The exit code of an exec that could not be begun.
const CANNOT_RUN: i64 = 126;

impl Streams {
    /// Prepares a further process; returns its id.
    ///
    /// # Errors
    /// The container does not run, or has no such user.
    pub(crate) async fn exec_create(
        self: &Arc<Self>,
        reference: &str,
        request: ExecCreate,
    ) -> Result<String> {
        let container = self.containers.find(reference)?;
        container.refuse_unless_running()?;
        if request.cmd.as_ref().is_none_or(Vec::is_empty) {
            return Err(EngineError::invalid("No exec command specified"));
        }
        DetachKeys::parse(&request.detach_keys)?;
        if !request.user.is_empty() {
            let (streams, container, user) =
                (self.clone(), container.clone(), request.user.clone());
            let known = move || streams.exec_user(&container, &user).map(drop);
            blocking(known).await??;
        }
        let id = new_hex_id();
        let action = format!("exec_create: {}", words(&request));
        let mut execs = self.execs.lock();
        // The removal of a container forgets its execs after its end, also one that is stored now.
        container.refuse_unless_running()?;
        let record = ExecRecord {
            container: container.id.clone(),
            request,
            running: false,
            exit_code: None,
            pid: 0,
        };
        execs.insert(id.clone(), record);
        drop(execs);
        self.publish_exec(&container, &action, &id, None);
        Ok(id)
    }

    /// Starts a prepared process. Attached unless `detach`.
    ///
    /// # Errors
    /// It ran already, or the program cannot be started.
    pub(crate) async fn exec_start(
        self: &Arc<Self>,
        id: &str,
        start: &ExecStart,
    ) -> Result<Option<AttachedStreams>> {
        let exec = self.execs.get(id)?;
        let container = self.containers.find(&exec.container)?;
        container.refuse_unless_running()?;
        let request = exec.request;
        let attach = Attach {
            exec: Some(id.to_owned()),
            stdin: request.attach_stdin && !start.detach,
            stdout: !start.detach,
            stderr: !start.detach && !request.tty,
            lossless: true,
        };
        let size = start.console_size.filter(|_| start.tty);
        let size = size.or(request.console_size);
        if let Err(error) = self.execs.begin(id) {
            return second_start(start, error);
        }
        let message = self.exec_message(&container, id, &request, attach.clone(), size);
        let message = match message.await {
            Ok(message) => message,
            Err(error) => {
                self.execs.ended(id, CANNOT_RUN);
                let error = container.explain_running_error(&container.id, error).await;
                if start.detach || error.kind() != ErrorKind::InvalidArgument {
                    return Err(error);
                }
                // Attached clients see the reason in the output, as for a program that does not exist.
                return Ok(Some(failed(start.tty, &error)));
            }
        };
        let started = run(&container, message).await;
        let (connection, pid) = match started {
            Ok(started) => started,
            Err(error) => {
                let code = exit_code(&error);
                self.execs.ended(id, code);
                let error = start_error(&container, error);
                let error = container.explain_running_error(&container.id, error).await;
                if start.detach || error.kind() != ErrorKind::InvalidArgument {
                    return Err(error);
                }
                return Ok(Some(failed(start.tty, &error)));
            }
        };
        if let Some(exec) = self.execs.lock().get_mut(id) {
            exec.pid = pid;
        }
        self.publish_exec(
            &container,
            &format!("exec_start: {}", words(&request)),
            id,
            None,
        );
        if start.detach {
            return Ok(None);
        }
        let keys = request
            .tty
            .then(|| DetachKeys::parse(&request.detach_keys))
            .transpose()?;
        let connection = ClientConnection::open(connection);
        let (exec, detached) = (Some(id.to_owned()), CancellationToken::new());
        let output = ProcessOutput {
            id: container.id.clone(),
            exec: exec.clone(),
            on_exit: Some(self.record_exec_end(id)),
            detached: detached.clone(),
        };
        let input = attach.stdin.then(|| {
            let end = Some(Request::CloseStdin { exec });
            Box::new(ProcessInput::new(connection.input, keys, detached, end)) as Writer
        });
        Ok(Some(AttachedStreams {
            tty: start.tty,
            input,
            output: output.stream(connection.output),
        }))
    }

    /// Records the exit code before the output ends, so that a client that has read all output can ask
    /// for it.
    fn record_exec_end(self: &Arc<Self>, id: &str) -> OnExit {
        let (streams, id) = (self.clone(), id.to_owned());
        Box::new(move |exit| {
            streams.exec_ended(&id, &exit);
            std::future::ready(()).boxed()
        })
    }

    /// Records an exit that the shim reported.
    pub(in crate::container) fn exec_ended(&self, id: &str, exit: &ExitRecord) {
        let Ok(exec) = self.execs.get(id) else { return };
        if self.execs.ended(id, i64::from(exit.code))
            && let Ok(container) = self.containers.find(&exec.container)
        {
            self.publish_exec(&container, "exec_die", id, Some(exit.code));
        }
    }

    /// A prepared, running or ended process.
    ///
    /// # Errors
    /// No such exec.
    pub(crate) fn exec_inspect(&self, id: &str) -> Result<ExecInspect> {
        let exec = self.execs.get(id)?;
        let request = exec.request;
        let mut words = request.cmd.unwrap_or_default().into_iter();
        Ok(ExecInspect {
            id: id.to_owned(),
            running: exec.running,
            exit_code: exec.exit_code,
            process_config: ExecProcessConfig {
                tty: request.tty,
                entrypoint: words.next().unwrap_or_default(),
                arguments: words.collect(),
                privileged: Some(request.privileged),
                user: request.user,
            },
            open_stdin: request.attach_stdin,
            open_stderr: request.attach_stderr,
            open_stdout: request.attach_stdout,
            can_remove: exec.exit_code.is_some(),
            container_id: exec.container,
            detach_keys: Some(request.detach_keys),
            pid: exec.pid,
        })
    }

    /// Sets the size of an exec's tty.
    ///
    /// # Errors
    /// It does not run.
    pub(crate) async fn exec_resize(&self, id: &str, height: u16, width: u16) -> Result<()> {
        let exec = self.execs.get(id)?;
        if !exec.running {
            return Err(EngineError::conflict(format!("exec {id} is not running")));
        }
        if !exec.request.tty {
            // Docker accepts a size where there is no terminal.
            return Ok(());
        }
        let container = self.containers.find(&exec.container)?;
        let request = Request::Resize {
            exec: Some(id.to_owned()),
            rows: height,
            columns: width,
        };
        match crate::container::streams::attach::resize(&container, &request).await {
            Err(_) if !self.execs.get(id).is_ok_and(|exec| exec.running) => {
                Err(EngineError::conflict(format!("exec {id} is not running")))
            }
            Err(error) => Err(container
                .explain_running_error(&exec.container, error)
                .await),
            Ok(()) => Ok(()),
        }
    }

    pub(crate) async fn exec_hang_up(&self, id: &str) {
        if let Ok(exec) = self.execs.get(id)
            && exec.running
            && let Ok(container) = self.containers.find(&exec.container)
            && let Ok(mut shim) = ShimConnection::open(&container.bundle).await
        {
            let (signal, exec) = (nix::libc::SIGHUP, Some(id.to_owned()));
            // It may have ended meanwhile.
            let _ = shim
                .call(&Request::Signal {
                    signal,
                    exec,
                    all: false,
                })
                .await;
        }
    }

    fn publish_exec(&self, container: &Container, action: &str, id: &str, code: Option<i32>) {
        let mut attributes = BTreeMap::from([("execID".to_owned(), id.to_owned())]);
        attributes.extend(code.map(|code| ("exitCode".to_owned(), code.to_string())));
        container.publish_event(action, attributes);
    }
}

fn words(request: &ExecCreate) -> String {
    request.cmd.as_deref().unwrap_or_default().join(" ")
}

/// Starts a process through the shim.
pub(in crate::container) async fn run(
    container: &Container,
    message: Request,
) -> Result<(ShimConnection, i32), ShimConnectionError> {
    let mut connection = ShimConnection::open(&container.bundle).await?;
    match connection.call(&message).await? {
        Reply::Started { pid } => Ok((connection, pid)),
        other => Err(ShimConnectionError::Disconnected(format!(
            "it answered {other:?}"
        ))),
    }
}

fn exit_code(error: &ShimConnectionError) -> i64 {
    match error {
        ShimConnectionError::Refused(refusal) => i64::from(refusal.kind.exit_code()),
        ShimConnectionError::Disconnected(_) | ShimConnectionError::Silent => 128,
    }
}

/// `docker compose watch` starts an exec twice. dockerd tells an attached client so in the output.
fn second_start(start: &ExecStart, error: EngineError) -> Result<Option<AttachedStreams>> {
    match start.detach {
        true => Err(error),
        false => Ok(Some(failed(start.tty, &error))),
    }
}

/// Reports a program that could not be started in its output, as Docker does. The exit code tells the
/// kind of failure.
fn failed(tty: bool, error: &EngineError) -> AttachedStreams {
    let text = bytes::Bytes::from(format!("{error}\r\n"));
    let output = futures::stream::iter([Ok((StreamKind::Stdout, text))]);
    AttachedStreams {
        tty,
        input: None,
        output: futures::StreamExt::boxed(output),
    }
}

fn start_error(container: &Container, error: ShimConnectionError) -> EngineError {
    match error {
        ShimConnectionError::Refused(refusal) => {
            let kind = match refusal.kind {
                RefusalKind::Conflict => ErrorKind::Conflict,
                RefusalKind::NotFound => ErrorKind::NotFound,
                _ => ErrorKind::InvalidArgument,
            };
            EngineError::refused(kind, refusal.message)
        }
        error @ (ShimConnectionError::Disconnected(_) | ShimConnectionError::Silent) => {
            EngineError::Shim {
                doing: "exec in",
                id: container.id.clone(),
                reason: error.to_string(),
            }
        }
    }
}
