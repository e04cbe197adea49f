//! An SFTP connection: one `ssh` process, with pipelined requests.

use std::collections::HashMap;
use std::io::{self, Read as _, Write as _};
use std::ops::Range;
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::packet::{self, Answer, Entry, Outgoing};
use crate::destination::SshFolder;

/// Every server takes packets of this length.
const CHUNK: usize = 32 << 10;
/// Requests in flight. Their responses fit into the buffers in between.
const WINDOW: usize = 32;
/// How long a server may take for an answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug)]
pub(super) struct Connection {
    ssh: Child,
    input: ChildStdin,
    output: ChildStdout,
    count: u32,
    extensions: Vec<String>,
    broken: bool,
}

/// Whether the error concerns the connection rather than a file.
pub(super) fn is_lost(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted | io::ErrorKind::TimedOut
    )
}

fn lost(error: io::Error) -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, error)
}

impl Connection {
    pub(super) fn open(program: &Path, folder: &SshFolder) -> io::Result<Self> {
        let mut command = Command::new(program);
        // No user is present to answer prompts.
        command.args(["-oBatchMode=yes", "-oConnectTimeout=15"]);
        command.args(["-oServerAliveInterval=15", "-oServerAliveCountMax=4"]);
        if let Some(port) = folder.port {
            command.arg(format!("-p{port}"));
        }
        command.args(["-s", "--", &folder.host, "sftp"]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let started = command.stderr(Stdio::piped()).spawn();
        let mut ssh =
            started.map_err(|error| io::Error::other(format!("running ssh failed: {error}")))?;
        let missing = || io::Error::other("no pipe to ssh");
        let input = ssh.stdin.take().ok_or_else(missing)?;
        let output = ssh.stdout.take().ok_or_else(missing)?;
        let mut connection = Self {
            ssh,
            input,
            output,
            count: 0,
            extensions: Vec::new(),
            broken: false,
        };
        let hello = connection.greet();
        hello.map_err(|error| connection.explain(error))?;
        Ok(connection)
    }

    fn greet(&mut self) -> io::Result<()> {
        self.send(Outgoing::new(packet::INIT).number(3))?;
        let answer = self.receive()?;
        let extensions = packet::read_version(&answer);
        self.extensions = extensions.ok_or_else(|| io::Error::other("it does not support SFTP"))?;
        Ok(())
    }

    pub(super) fn is_broken(&self) -> bool {
        self.broken
    }

    /// Adds the error output of `ssh`, if it has exited.
    pub(super) fn explain(&mut self, error: io::Error) -> io::Error {
        if !is_lost(&error) {
            return error;
        }
        self.broken = true;
        let _ = self.ssh.kill();
        let mut said = String::new();
        if let Some(mut output) = self.ssh.stderr.take() {
            let _ = output.read_to_string(&mut said);
        }
        let said = said.trim().replace(['\r', '\n'], " ");
        // Another try would be refused, too, and count as an attack.
        let is_refused = ["Permission denied", "verification failed"];
        let kind = match is_refused.iter().any(|text| said.contains(text)) {
            true => io::ErrorKind::Other,
            false => error.kind(),
        };
        match said.is_empty() {
            true => error,
            false => io::Error::new(kind, said),
        }
    }

    fn send(&mut self, packet: Outgoing) -> io::Result<()> {
        self.input.write_all(&packet.finish()).map_err(lost)
    }

    fn receive(&mut self) -> io::Result<Vec<u8>> {
        let mut length = [0; 4];
        self.fill(&mut length)?;
        let length = u32::from_be_bytes(length) as usize;
        if length > packet::MAX {
            return Err(lost(io::Error::other("the server does not support SFTP")));
        }
        let mut packet = vec![0; length];
        self.fill(&mut packet)?;
        Ok(packet)
    }

    fn fill(&mut self, mut buffer: &mut [u8]) -> io::Result<()> {
        while !buffer.is_empty() {
            let mut ready = [PollFd::new(&self.output, PollFlags::IN)];
            let timeout = Timespec::try_from(ANSWER_TIMEOUT).map_err(io::Error::other)?;
            if poll(&mut ready, Some(&timeout))? == 0 {
                let text = "the server does not respond";
                return Err(io::Error::new(io::ErrorKind::TimedOut, text));
            }
            match self.output.read(buffer) {
                Ok(0) => return Err(lost(io::Error::other("the connection has ended"))),
                Ok(read) => buffer = &mut buffer[read..],
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(lost(error)),
            }
        }
        Ok(())
    }

    /// Sends a request of this kind; `fields` adds what it says.
    fn ask(&mut self, kind: u8, fields: impl FnOnce(Outgoing) -> Outgoing) -> io::Result<u32> {
        self.count = self.count.wrapping_add(1);
        self.send(fields(Outgoing::new(kind).number(self.count)))?;
        Ok(self.count)
    }

    /// An answer to one of the requests that are under way.
    fn any_answer(&mut self) -> io::Result<(u32, Answer)> {
        let packet = self.receive()?;
        let unknown = || lost(io::Error::other("unexpected SFTP response"));
        packet::read_answer(&packet).ok_or_else(unknown)
    }

    fn answer(&mut self) -> io::Result<Answer> {
        match self.any_answer()? {
            (_, Answer::Failed(kind, said)) => Err(io::Error::new(kind, said)),
            (_, answer) => Ok(answer),
        }
    }

    fn call(&mut self, kind: u8, fields: impl FnOnce(Outgoing) -> Outgoing) -> io::Result<Answer> {
        self.ask(kind, fields)?;
        self.answer()
    }

    fn handle(
        &mut self,
        kind: u8,
        fields: impl FnOnce(Outgoing) -> Outgoing,
    ) -> io::Result<Vec<u8>> {
        match self.call(kind, fields)? {
            Answer::Handle(handle) => Ok(handle),
            _ => Err(lost(io::Error::other("unexpected SFTP response"))),
        }
    }

    fn close(&mut self, handle: &[u8]) -> io::Result<()> {
        self.call(packet::CLOSE, |packet| packet.text(handle))
            .map(drop)
    }

    /// Makes a folder, if it is not there.
    pub(super) fn make_folder(&mut self, path: &str) -> io::Result<()> {
        let fields = |packet: Outgoing| packet.text(path).number(4).number(0o700);
        match self.call(packet::MKDIR, fields) {
            Err(error) if !is_lost(&error) => self.list(path).map(drop).map_err(|_| error),
            made => made.map(drop),
        }
    }

    /// What is in a folder; nothing if it is not there.
    pub(super) fn list(&mut self, path: &str) -> io::Result<Vec<Entry>> {
        let handle = match self.handle(packet::OPENDIR, |packet| packet.text(path)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            handle => handle?,
        };
        let mut all = Vec::new();
        let is_inside = |entry: &Entry| entry.name != "." && entry.name != "..";
        loop {
            match self.call(packet::READDIR, |packet| packet.text(&handle))? {
                Answer::Names(entries) => all.extend(entries.into_iter().filter(is_inside)),
                Answer::End => break,
                _ => return Err(lost(io::Error::other("unexpected SFTP response"))),
            }
        }
        self.close(&handle)?;
        Ok(all)
    }

    pub(super) fn read(&mut self, path: &str, part: Option<Range<u64>>) -> io::Result<Vec<u8>> {
        let open = |packet: Outgoing| packet.text(path).number(1).number(0);
        let handle = self.handle(packet::OPEN, open)?;
        let part = part.unwrap_or(0..u64::MAX);
        let content = self.read_handle(&handle, &part);
        self.close(&handle)?;
        let content = content?;
        let is_whole = part.end == u64::MAX || content.len() as u64 == part.end - part.start;
        match is_whole {
            true => Ok(content),
            false => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }

    fn read_handle(&mut self, handle: &[u8], part: &Range<u64>) -> io::Result<Vec<u8>> {
        let mut content = Vec::new();
        loop {
            // A whole window is asked for, and answered in its order.
            let start = part.start + content.len() as u64;
            let mut asked = Vec::new();
            let mut at = start;
            while asked.len() < WINDOW && at < part.end {
                let length = (part.end - at).min(CHUNK as u64);
                let wanted = u32::try_from(length).unwrap_or(u32::MAX);
                let fields = |packet: Outgoing| packet.text(handle).long(at).number(wanted);
                asked.push((self.ask(packet::READ, fields)?, length));
                at += length;
            }
            if asked.is_empty() {
                return Ok(content);
            }
            // Servers may answer in another order.
            let answers = asked.iter().map(|_| self.any_answer());
            let mut answers = answers.collect::<io::Result<HashMap<u32, Answer>>>()?;
            for (id, length) in asked {
                match answers.remove(&id) {
                    Some(Answer::Data(piece)) => {
                        content.extend_from_slice(&piece);
                        if (piece.len() as u64) < length {
                            // The rest of the window has the wrong offsets.
                            break;
                        }
                    }
                    Some(Answer::End) => return Ok(content),
                    Some(Answer::Failed(kind, said)) => return Err(io::Error::new(kind, said)),
                    _ => return Err(lost(io::Error::other("unexpected SFTP response"))),
                }
            }
        }
    }

    /// The file gets its name when it is whole.
    pub(super) fn write(&mut self, path: &str, content: &[u8]) -> io::Result<()> {
        let beside = self.write_temporary(path, content)?;
        let replaces = "posix-rename@openssh.com";
        if self.extensions.iter().any(|name| name == replaces) {
            let fields = |packet: Outgoing| packet.text(replaces).text(&beside).text(path);
            return self.call(packet::EXTENDED, fields).map(drop);
        }
        self.rename_new(&beside, path)
    }

    /// Like [`Self::write`], but fails if the file exists.
    pub(super) fn create(&mut self, path: &str, content: &[u8]) -> io::Result<()> {
        let beside = self.write_temporary(path, content)?;
        self.rename_new(&beside, path)
    }

    /// The protocol's own rename does not replace a file.
    fn rename_new(&mut self, temporary: &str, path: &str) -> io::Result<()> {
        let renamed = self.call(packet::RENAME, |packet| packet.text(temporary).text(path));
        if renamed.as_ref().is_err_and(|error| !is_lost(error)) {
            // A leftover file is never read.
            let _ = self.remove(temporary);
        }
        renamed.map(drop)
    }

    /// Writes a file beside `path`, and returns its path.
    fn write_temporary(&mut self, path: &str, content: &[u8]) -> io::Result<String> {
        let beside = format!("{path}.{}.tmp", std::process::id());
        // To be written, made and emptied; for its owner alone.
        let open = |packet: Outgoing| {
            packet
                .text(&beside)
                .number(2 | 8 | 16)
                .number(4)
                .number(0o600)
        };
        let handle = self.handle(packet::OPEN, open)?;
        let written = self.write_handle(&handle, content);
        self.close(&handle)?;
        if let Err(error) = written {
            if !is_lost(&error) {
                // The space that it took is needed.
                let _ = self.remove(&beside);
            }
            return Err(error);
        }
        Ok(beside)
    }

    fn write_handle(&mut self, handle: &[u8], content: &[u8]) -> io::Result<()> {
        let (mut under_way, mut failed) = (0, None);
        let mut hear = |connection: &mut Self| match connection.answer() {
            Err(error) if is_lost(&error) => Err(error),
            Err(error) => {
                failed.get_or_insert(error);
                Ok(())
            }
            Ok(_) => Ok(()),
        };
        for (number, piece) in content.chunks(CHUNK).enumerate() {
            let at = (number * CHUNK) as u64;
            self.ask(packet::WRITE, |packet| {
                packet.text(handle).long(at).text(piece)
            })?;
            under_way += 1;
            if under_way == WINDOW {
                hear(self)?;
                under_way -= 1;
            }
        }
        for _ in 0..under_way {
            hear(self)?;
        }
        if failed.is_none()
            && self
                .extensions
                .iter()
                .any(|name| name == "fsync@openssh.com")
        {
            let fields = |packet: Outgoing| packet.text("fsync@openssh.com").text(handle);
            self.call(packet::EXTENDED, fields)?;
        }
        failed.map_or(Ok(()), Err)
    }

    pub(super) fn remove(&mut self, path: &str) -> io::Result<()> {
        self.call(packet::REMOVE, |packet| packet.text(path))
            .map(drop)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let _ = self.ssh.kill();
        let _ = self.ssh.wait();
    }
}
