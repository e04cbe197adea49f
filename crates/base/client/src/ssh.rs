//! A daemon on another host, reached by running `system dial-stdio` there through `ssh`.

use std::future::Future;
use std::pin::Pin;
use std::process::Stdio;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::process::{ChildStdin, ChildStdout, Command};

use crate::error::CliError;
use crate::ssh_command::remote_command;

/// The number of bytes of the program's error output that are kept.
const MAX_STDERR_BYTES: u64 = 64 << 10;

/// The parts of `ssh://[user@]host[:port][/socket]`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct SshAddress {
    user: Option<String>,
    host: String,
    port: Option<u16>,
    /// The remote socket's path, if the URL has one.
    socket: Option<String>,
}

impl SshAddress {
    pub(super) fn parse(url: &str) -> Result<Self, CliError> {
        let bad = |why: &str| {
            CliError::new(format!(
                "ssh host connection is not valid: invalid SSH URL: {why}"
            ))
        };
        let unreadable = |why: String| CliError::new(format!("parse {url:?}: {why}"));
        let rest = url.strip_prefix("ssh://").unwrap_or(url);
        if let Some((_, fragment)) = rest.split_once('#') {
            return Err(bad(&format!("fragments are not allowed: {fragment:?}")));
        }
        if let Some((_, query)) = rest.split_once('?') {
            return Err(bad(&format!("query parameters are not allowed: {query:?}")));
        }
        let (place, socket) = match rest.split_once('/') {
            Some((place, path)) => (place, Some(path).filter(|path| !path.is_empty())),
            None => (rest, None),
        };
        let (user, place) = place.rsplit_once('@').unwrap_or(("", place));
        if user.contains(':') {
            return Err(bad("plain-text password is not supported"));
        }
        if place.contains(' ') {
            let why = "invalid character \" \" in host name";
            return Err(unreadable(why.to_owned()));
        }
        let (host, port) = match place.rsplit_once(':') {
            Some((host, port)) if !port.contains(']') => {
                let number = port.parse::<u16>();
                let number =
                    number.map_err(|_| unreadable(format!("invalid port \":{port}\" after host")));
                (host, Some(number?))
            }
            _ => (place, None),
        };
        let host = host.trim_matches(['[', ']']);
        if host.is_empty() {
            return Err(bad("hostname is empty"));
        }
        Ok(Self {
            user: Some(unescaped(user)).filter(|user| !user.is_empty()),
            host: host.to_owned(),
            port,
            socket: socket.map(|path| format!("/{path}")),
        })
    }

    /// The arguments of `ssh` up to the remote command.
    pub(super) fn destination(&self) -> Vec<String> {
        let mut all = vec!["-o ConnectTimeout=30".to_owned(), "-T".to_owned()];
        if let Some(user) = &self.user {
            all.extend(["-l".to_owned(), user.clone()]);
        }
        if let Some(port) = self.port {
            all.extend(["-p".to_owned(), port.to_string()]);
        }
        all.extend(["--".to_owned(), self.host.clone()]);
        all
    }

    /// The arguments of `ssh`, with the remote command.
    pub(super) fn arguments(&self) -> Vec<String> {
        let mut all = self.destination();
        all.extend(remote_command(self.socket.as_deref()));
        all
    }
}

/// `me%40x` as `me@x`.
fn unescaped(text: &str) -> String {
    let mut bytes = Vec::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('%') {
        bytes.extend_from_slice(before.as_bytes());
        let code = after
            .get(..2)
            .and_then(|code| u8::from_str_radix(code, 16).ok());
        bytes.push(code.unwrap_or(b'%'));
        rest = if code.is_some() { &after[2..] } else { after };
    }
    bytes.extend_from_slice(rest.as_bytes());
    String::from_utf8_lossy(&bytes).into_owned()
}

/// A child process's standard streams. Dropping them ends it.
pub(super) struct Streams {
    /// Dropped on shutdown, so that the program reads EOF.
    stdin: Option<ChildStdin>,
    stdout: ChildStdout,
    end: Option<End>,
    url: String,
    /// While it is set, a failure has Docker's message, which quotes these arguments and suspects the address.
    pub docker_arguments: Option<String>,
}

/// Waits for the program to exit. Returns its status and error output if it has failed.
type End = Pin<Box<dyn Future<Output = Option<(String, String)>> + Send>>;

impl Streams {
    fn failure(&self, how: &str, told: &str) -> std::io::Error {
        std::io::Error::other(match (&self.docker_arguments, told.trim()) {
            (Some(line), _) => format!(
                "command [ssh {line}] has exited with {how}. Check the address, and that the host has the command `docker`: stderr={told}"
            ),
            (None, "") => format!("{}: Connection closed ({how})", self.url),
            (None, told) => format!("{}: {told} ({how})", self.url),
        })
    }
}

pub(super) fn spawn(url: &str, arguments: &[String]) -> Result<Streams, CliError> {
    let mut child = Command::new("ssh")
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .map_err(|error| CliError::new(format!("run ssh for {url}: {error}")))?;
    let streams = (child.stdin.take(), child.stdout.take(), child.stderr.take());
    let (Some(stdin), Some(stdout), Some(stderr)) = streams else {
        return Err(CliError::new("the program ssh has no streams"));
    };
    // The error output is read continuously, so that the program never blocks on it.
    let told = skep_async::spawn(async move {
        let mut text = Vec::new();
        let mut stderr = stderr.take(MAX_STDERR_BYTES);
        let _ = stderr.read_to_end(&mut text).await;
        let _ = tokio::io::copy(&mut stderr.into_inner(), &mut tokio::io::sink()).await;
        String::from_utf8_lossy(&text).into_owned()
    });
    let end = async move {
        let status = child.wait().await.ok()?;
        let told = told.await.unwrap_or_default();
        let how = match status.code() {
            Some(0) => return None,
            Some(code) => format!("exit status {code}"),
            None => status.to_string(),
        };
        Some((how, told))
    };
    Ok(Streams {
        stdin: Some(stdin),
        stdout,
        end: Some(Box::pin(end)),
        url: url.to_owned(),
        docker_arguments: None,
    })
}

impl AsyncRead for Streams {
    fn poll_read(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stdout).poll_read(task, buffer))?;
        if buffer.filled().len() > before || buffer.remaining() == 0 {
            return Poll::Ready(Ok(()));
        }
        let Some(end) = &mut self.end else {
            return Poll::Ready(Ok(()));
        };
        let why = ready!(end.as_mut().poll(task));
        self.end = None;
        Poll::Ready(why.map_or(Ok(()), |(how, told)| Err(self.failure(&how, &told))))
    }
}

impl AsyncWrite for Streams {
    fn poll_write(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<std::io::Result<usize>> {
        let Some(stdin) = &mut self.stdin else {
            return Poll::Ready(Err(std::io::ErrorKind::BrokenPipe.into()));
        };
        let written = ready!(Pin::new(stdin).poll_write(task, bytes));
        Poll::Ready(match written {
            // The reading side reports why the other end stopped reading.
            Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(bytes.len()),
            written => written,
        })
    }

    fn poll_flush(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        match &mut self.stdin {
            Some(stdin) => Pin::new(stdin).poll_flush(task),
            None => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
    ) -> Poll<std::io::Result<()>> {
        let flushed = ready!(self.as_mut().poll_flush(task));
        self.stdin = None;
        Poll::Ready(flushed)
    }
}

#[cfg(test)]
mod tests {
    use super::SshAddress;

    #[test]
    fn ssh_is_called_as_docker_calls_it() {
        for (url, expected) in [
            ("ssh://host", "-- host docker"),
            ("ssh://host/", "-- host docker"),
            ("ssh://me@host:2222", "-l me -p 2222 -- host docker"),
            ("ssh://me%40x@host", "-l me@x -- host docker"),
            ("ssh://[::1]:22", "-p 22 -- ::1 docker"),
            (
                "ssh://host/run/x.sock",
                "-- host docker --host unix:///run/x.sock",
            ),
        ] {
            let arguments = SshAddress::parse(url).unwrap().arguments().join(" ");
            let expected = format!("-o ConnectTimeout=30 -T {expected} system dial-stdio");
            assert_eq!(arguments, expected, "{url}");
        }
    }

    #[test]
    fn what_is_no_address_is_reported() {
        for (url, expected) in [
            ("ssh://", "hostname is empty"),
            ("ssh://me:pw@host", "plain-text password is not supported"),
            (
                "ssh://host?x=1",
                "query parameters are not allowed: \"x=1\"",
            ),
            (
                "ssh://host:abc",
                "parse \"ssh://host:abc\": invalid port \":abc\" after host",
            ),
        ] {
            let error = SshAddress::parse(url).unwrap_err();
            assert!(error.message.ends_with(expected), "{url}: {error}");
        }
    }
}
