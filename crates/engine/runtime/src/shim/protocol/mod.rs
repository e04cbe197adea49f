//! The protocol between the daemon and a shim over `shim.sock`.
//!
//! A connection carries [frames](Frame) both ways. Some hold JSON ([`Request`], [`Reply`], [`Event`]), the others
//! raw bytes of a stream. Every request gets exactly one reply, in the order of the requests; events and output
//! come in between. A frame longer than [`MAX_PAYLOAD`] ends the connection before it is read.

mod frame;

use frame::encode_json;
pub use frame::{Decoder, Frame, FrameError, Kind, encode};
use oci_spec::runtime::Process;
use serde::{Deserialize, Serialize};

pub use crate::container::{Refusal, RefusalKind};
use crate::shim::Descriptor;
use crate::shim::state::{ExitRecord, ShimState};

/// The longest payload that is accepted: above the kernel's own limit on argv and environment.
pub const MAX_PAYLOAD: usize = 4 << 20;

/// The version which [`Reply::Hello`] tells. Raised when an older peer would misunderstand.
pub const VERSION: u32 = 1;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "kebab-case")]
pub enum Request {
    /// Asks for the shim's identity and the container's state. Answered by [`Reply::Hello`].
    Hello,
    /// Let the created container run its program. [`Reply::Started`], or an error.
    Start,
    /// From now on send [`Event`]s on this connection.
    Subscribe,
    /// Send a signal to the container's init, to an exec, or to every process.
    Signal {
        signal: i32,
        /// The exec's id; `None` means the container's init.
        #[serde(default)]
        exec: Option<String>,
        /// Every process of the container.
        #[serde(default)]
        all: bool,
    },
    /// Tie this connection to the streams of the container, or of an exec that runs.
    Attach(Attach),
    /// Close the standard input: the process reads end of file.
    CloseStdin {
        /// The exec's id; `None` means the container.
        #[serde(default)]
        exec: Option<String>,
    },
    /// New size of a terminal.
    Resize {
        /// The exec's id; `None` means the container.
        #[serde(default)]
        exec: Option<String>,
        rows: u16,
        columns: u16,
    },
    /// Run a further process inside the container. [`Reply::Started`] or an error; its end comes as
    /// [`Event::Exited`] with its id on this connection and on every subscribed one.
    Exec(Box<Exec>),
    /// Keep these files open until the container ends, in place of those before.
    Hold { files: Vec<Descriptor> },
    /// Asks for those files. Answered by [`Reply::Held`].
    ListHeld,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attach {
    /// The exec's id; `None` means the container.
    #[serde(default)]
    pub exec: Option<String>,
    /// This connection's [`Kind::Stdin`] frames reach the process.
    #[serde(default)]
    pub stdin: bool,
    /// Send the output stream.
    #[serde(default)]
    pub stdout: bool,
    /// Send the error stream (a terminal has none).
    #[serde(default)]
    pub stderr: bool,
    /// The container waits for this connection when it lags, as for a reader of a pipe; otherwise a
    /// connection that takes nothing for long is closed. An exec always waits.
    #[serde(default)]
    pub lossless: bool,
}

/// A further process inside a running container.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Exec {
    /// Unique in this container.
    pub id: String,
    /// The process; `terminal` and `consoleSize` count, users and capabilities are literal.
    pub process: Process,
    /// Streams of this connection, tied before the process starts. `stdin: false` gives `/dev/null`.
    pub attach: Attach,
    /// Compiled filter as in `ShimSpec::seccomp_filter`.
    #[serde(default)]
    pub seccomp_filter: Option<std::path::PathBuf>,
}

/// The answer to one request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "is", rename_all = "kebab-case")]
pub enum Reply {
    /// Answers [`Request::Hello`].
    Hello {
        /// [`VERSION`] of the shim.
        version: u32,
        /// As in `state.json`.
        state: ShimState,
        /// Execs that run now.
        execs: Vec<String>,
    },
    /// The program runs.
    Started {
        /// Its pid in the shim's pid namespace.
        pid: i32,
    },
    /// Answers [`Request::ListHeld`].
    Held {
        files: Vec<Descriptor>,
    },
    Ok,
    Error(Refusal),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum Event {
    /// The container (`exec: None`) or an exec ended; its output was sent before.
    Exited {
        /// The exec's id.
        #[serde(default)]
        exec: Option<String>,
        exit: ExitRecord,
    },
    /// The kernel killed a process of this container for want of memory.
    OutOfMemory,
}

impl Request {
    pub fn to_bytes(&self) -> Vec<u8> {
        encode_json(Kind::Request, self)
    }
}

impl Reply {
    pub fn to_bytes(&self) -> Vec<u8> {
        encode_json(Kind::Reply, self)
    }
}

impl Event {
    pub fn to_bytes(&self) -> Vec<u8> {
        encode_json(Kind::Event, self)
    }
}
