//! A connection to a message bus.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSliceMut, Write};
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};

use crate::error::BusError;
use crate::message::{Kind, Message};
use crate::value::Value;

pub const SOCKET: &str = "/run/dbus/system_bus_socket";
/// The bus as an object that takes calls.
pub const BUS: Object<'static> = Object {
    name: "org.freedesktop.DBus",
    path: "/org/freedesktop/DBus",
    interface: "org.freedesktop.DBus",
};

/// How long a reply may take. firewalld does not reply while it loads its rules.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// The most file descriptors in one read.
const MAX_DESCRIPTORS: usize = 16;

/// The receiver of a call.
#[derive(Debug, Clone, Copy)]
pub struct Object<'a> {
    /// The program's name on the bus.
    pub name: &'a str,
    pub path: &'a str,
    /// The interface that the method belongs to.
    pub interface: &'a str,
}

#[derive(Debug)]
pub struct Reply {
    pub values: Vec<Value>,
    /// Files that came with the values. [`Value::Descriptor`] is an index into this list.
    pub descriptors: Vec<OwnedFd>,
}

/// A signal that a program sent to its subscribers.
#[derive(Debug, Clone, PartialEq)]
pub struct Signal {
    /// The path of the object that the signal is about.
    pub path: String,
    /// The interface that the signal belongs to.
    pub interface: String,
    pub member: String,
    pub values: Vec<Value>,
}

/// A connection to a message bus. It ends when it is dropped.
#[derive(Debug)]
pub struct Bus {
    /// Non-blocking. `poll` waits, with a deadline.
    socket: UnixStream,
    last_serial: u32,
    received: Vec<u8>,
    descriptors: VecDeque<OwnedFd>,
    signals: VecDeque<Signal>,
}

impl Bus {
    /// Connects to the system's bus.
    pub fn system() -> Result<Bus, BusError> {
        Self::connect(Path::new(SOCKET))
    }

    /// Connects to the bus at this socket.
    pub fn connect(path: &Path) -> Result<Bus, BusError> {
        let mut bus = Self::connect_to_peer(path)?;
        bus.call(&BUS, "Hello", &[])?;
        Ok(bus)
    }

    /// Connects directly to a program that listens here, as systemd does for root. This works even while no bus
    /// runs.
    pub fn connect_to_peer(path: &Path) -> Result<Bus, BusError> {
        let failed = |source| BusError::Connect {
            path: path.to_owned(),
            source,
        };
        let socket = UnixStream::connect(path).map_err(failed)?;
        socket.set_nonblocking(true)?;
        let mut bus = Bus {
            socket,
            last_serial: 0,
            received: Vec::new(),
            descriptors: VecDeque::new(),
            signals: VecDeque::new(),
        };
        bus.authenticate()?;
        Ok(bus)
    }

    /// Authenticates with the user id, which the kernel confirms to the bus.
    fn authenticate(&mut self) -> Result<(), BusError> {
        let deadline = Instant::now() + REPLY_TIMEOUT;
        let id = rustix::process::geteuid().as_raw().to_string();
        let id: String = id.bytes().map(|digit| format!("{digit:02x}")).collect();
        self.send(format!("\0AUTH EXTERNAL {id}\r\n").as_bytes(), deadline)?;
        let answer = self.line(deadline)?;
        if !answer.starts_with("OK") {
            return Err(BusError::Unauthorized(answer));
        }
        self.send(b"NEGOTIATE_UNIX_FD\r\n", deadline)?;
        // A bus that cannot pass files refuses this, and supports everything else.
        self.line(deadline)?;
        self.send(b"BEGIN\r\n", deadline)
    }

    fn line(&mut self, deadline: Instant) -> Result<String, BusError> {
        loop {
            if let Some(end) = self.received.windows(2).position(|end| end == b"\r\n") {
                let line: Vec<u8> = self.received.drain(..end + 2).collect();
                return Ok(String::from_utf8_lossy(&line[..end]).into_owned());
            }
            if !self.receive(deadline)? {
                return Err(BusError::TimedOut("the bus".to_owned()));
            }
        }
    }

    /// Calls a method and waits for the reply. Does not start a program that is not running.
    pub fn call(
        &mut self,
        object: &Object<'_>,
        method: &str,
        arguments: &[Value],
    ) -> Result<Reply, BusError> {
        let deadline = Instant::now() + REPLY_TIMEOUT;
        self.last_serial = self.last_serial.wrapping_add(1).max(1);
        let call = Message {
            serial: self.last_serial,
            path: object.path.to_owned(),
            interface: object.interface.to_owned(),
            member: method.to_owned(),
            destination: object.name.to_owned(),
            body: arguments.to_vec(),
            ..Message::default()
        };
        self.send(&call.encode(), deadline)?;
        loop {
            let Some((message, descriptors)) = self.next(deadline)? else {
                return Err(BusError::TimedOut(object.name.to_owned()));
            };
            match message.kind {
                Kind::Reply if message.reply_to == call.serial => {
                    return Ok(Reply {
                        values: message.body,
                        descriptors,
                    });
                }
                Kind::Error if message.reply_to == call.serial => return Err(refusal(message)),
                Kind::Signal => self.signals.push_back(signal(message)),
                // Late replies to earlier calls. No program calls this one.
                Kind::Reply | Kind::Error | Kind::Call => {}
            }
        }
    }

    /// Subscribes to signals, with a match rule such as `type='signal',member='Reloaded'`.
    pub fn subscribe(&mut self, rule: &str) -> Result<(), BusError> {
        self.call(&BUS, "AddMatch", &[rule.into()]).map(drop)
    }

    /// The next signal. `None` if none arrives in time.
    pub fn next_signal(&mut self, wait: Duration) -> Result<Option<Signal>, BusError> {
        let deadline = Instant::now() + wait;
        loop {
            if let Some(signal) = self.signals.pop_front() {
                return Ok(Some(signal));
            }
            match self.next(deadline)? {
                None => return Ok(None),
                Some((message, _)) if message.kind == Kind::Signal => {
                    self.signals.push_back(signal(message));
                }
                Some(_) => {}
            }
        }
    }

    /// A second handle to the connection, for callers that poll it along with other descriptors. Do not read
    /// from it.
    pub fn watched(&self) -> io::Result<UnixStream> {
        self.socket.try_clone()
    }

    /// The next message with its files. `None` if none arrives in time.
    fn next(&mut self, deadline: Instant) -> Result<Option<(Message, Vec<OwnedFd>)>, BusError> {
        loop {
            let length = Message::length(&self.received)?;
            if let Some(length) = length.filter(|length| *length <= self.received.len()) {
                let message = Message::decode(&self.received[..length])?;
                self.received.drain(..length);
                let count = self.descriptors.len().min(message.descriptors as usize);
                let descriptors = self.descriptors.drain(..count).collect();
                return Ok(Some((message, descriptors)));
            }
            if !self.receive(deadline)? {
                return Ok(None);
            }
        }
    }

    /// Reads what has arrived. Returns false if nothing arrives in time.
    fn receive(&mut self, deadline: Instant) -> Result<bool, BusError> {
        let mut bytes = [0; 4096];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(MAX_DESCRIPTORS))];
        loop {
            let mut control = RecvAncillaryBuffer::new(&mut space);
            let into = &mut [IoSliceMut::new(&mut bytes)];
            let got = recvmsg(&self.socket, into, &mut control, RecvFlags::CMSG_CLOEXEC);
            match got.map_err(io::Error::from) {
                Ok(got) if got.bytes == 0 => {
                    return Err(io::Error::from(ErrorKind::ConnectionReset).into());
                }
                Ok(got) => {
                    for message in control.drain() {
                        if let RecvAncillaryMessage::ScmRights(files) = message {
                            self.descriptors.extend(files);
                        }
                    }
                    self.received.extend(&bytes[..got.bytes]);
                    return Ok(true);
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    if !wait(&self.socket, PollFlags::IN, deadline)? {
                        return Ok(false);
                    }
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    fn send(&mut self, mut bytes: &[u8], deadline: Instant) -> Result<(), BusError> {
        while !bytes.is_empty() {
            match self.socket.write(bytes) {
                Ok(sent) => bytes = &bytes[sent..],
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    if !wait(&self.socket, PollFlags::OUT, deadline)? {
                        return Err(BusError::TimedOut("the bus".to_owned()));
                    }
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}

/// Waits until the socket is ready. Returns false at the deadline.
fn wait(socket: &UnixStream, flags: PollFlags, deadline: Instant) -> Result<bool, BusError> {
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let left =
            Timespec::try_from(left).map_err(|_| io::Error::from(ErrorKind::InvalidInput))?;
        match poll(&mut [PollFd::new(socket, flags)], Some(&left)) {
            Ok(ready) => return Ok(ready > 0),
            Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(io::Error::from(error).into()),
        }
    }
}

fn signal(message: Message) -> Signal {
    Signal {
        path: message.path,
        interface: message.interface,
        member: message.member,
        values: message.body,
    }
}

fn refusal(message: Message) -> BusError {
    let text = message.body.first().and_then(Value::text);
    BusError::Refused {
        text: text.unwrap_or("no reason given").to_owned(),
        name: message.error,
    }
}

#[cfg(test)]
mod tests;
