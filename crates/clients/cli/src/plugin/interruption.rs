//! Waits for a plugin, and passes on the user's termination signals.
//!
//! Ctrl-C reaches the plugin from the terminal itself. A signal that was sent to this process alone is passed on:
//! Docker's plugins connect to `DOCKER_CLI_PLUGIN_SOCKET` and exit when it is closed, others get the signal.

use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::SocketAddr;

use rustix::process::{Pid, Signal, getpgrp, kill_process};
use rustix::rand::{GetRandomFlags, getrandom};
use tokio::net::{UnixListener, UnixStream};
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};

/// After this many signals the plugin is killed, as with Docker.
const MAX_SIGNALS: u32 = 3;

/// The exit code if the plugin was killed.
const KILLED: u8 = 1;

/// Returns the exit code.
pub(super) async fn run(mut command: Command) -> io::Result<u8> {
    let mut interruptions = signal(SignalKind::interrupt())?;
    let mut terminations = signal(SignalKind::terminate())?;
    let mut socket = PluginSocket::bind().ok();
    if let Some(socket) = &socket {
        command.env("DOCKER_CLI_PLUGIN_SOCKET", &socket.address);
    }
    let mut child = command.spawn()?;
    let mut count = 0;
    loop {
        let signal = tokio::select! {
            // Connections come before signals: a connected plugin gets the signal as the end of its connection.
            biased;
            status = child.wait() => {
                let code = status?.code().and_then(|code| u8::try_from(code).ok());
                return Ok(code.unwrap_or(u8::MAX));
            }
            () = accept(&mut socket) => continue,
            _ = interruptions.recv() => Signal::INT,
            _ = terminations.recv() => Signal::TERM,
        };
        if signal == Signal::INT && has_terminal() {
            continue;
        }
        count += 1;
        if count == MAX_SIGNALS {
            eprintln!("got {MAX_SIGNALS} SIGTERM/SIGINTs, forcefully exiting");
            child.kill().await?;
            return Ok(KILLED);
        }
        let is_listening = socket
            .take()
            .is_some_and(|socket| !socket.plugins.is_empty());
        if !is_listening {
            pass_on(&child, signal);
        }
    }
}

/// Whether the terminal sends its signals to this process and the plugin.
fn has_terminal() -> bool {
    let terminal = std::fs::File::open("/dev/tty");
    let foreground = terminal.and_then(|terminal| Ok(rustix::termios::tcgetpgrp(&terminal)?));
    foreground.is_ok_and(|group| group == getpgrp())
}

fn pass_on(child: &Child, signal: Signal) {
    let id = child.id().and_then(|id| i32::try_from(id).ok());
    if let Some(id) = id.and_then(Pid::from_raw) {
        // The plugin may have just ended.
        let _ = kill_process(id, signal);
    }
}

/// A connection whose end tells Docker's plugins to end.
struct PluginSocket {
    address: String,
    listener: UnixListener,
    plugins: Vec<UnixStream>,
}

impl PluginSocket {
    fn bind() -> io::Result<Self> {
        let mut random = [0; 16];
        getrandom(&mut random, GetRandomFlags::empty())?;
        let name = format!("docker_cli_{:032x}", u128::from_ne_bytes(random));
        let address = SocketAddr::from_abstract_name(&name)?;
        let listener = std::os::unix::net::UnixListener::bind_addr(&address)?;
        listener.set_nonblocking(true)?;
        Ok(Self {
            address: format!("@{name}"),
            listener: UnixListener::from_std(listener)?,
            plugins: Vec::new(),
        })
    }
}

async fn accept(socket: &mut Option<PluginSocket>) {
    match socket {
        Some(socket) => match socket.listener.accept().await {
            Ok((plugin, _)) => socket.plugins.push(plugin),
            Err(_) => std::future::pending().await,
        },
        None => std::future::pending().await,
    }
}
