//! Notices when firewalld has started or reloaded its rules.

use std::io;
use std::sync::Weak;
use std::time::Duration;

use skep_async::{boxed, spawn_blocking};
use skep_dbus::{Bus, BusError, Signal, Value};
use tokio::io::Interest;
use tokio::net::UnixStream;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;

use super::Inner;
use crate::firewall::FIREWALLD;

/// The retry delay for a bus that is missing or has disconnected.
const RECONNECT_DELAY: Duration = Duration::from_secs(20);

/// Listens until it is dropped.
#[derive(Debug)]
pub(super) struct FirewalldWatch(AbortHandle);

impl FirewalldWatch {
    pub fn spawn(inner: Weak<Inner>, runtime: &Handle) -> Self {
        let watch = async move {
            loop {
                if let Err(error) = listen(&inner).await {
                    tracing::debug!(%error, "watching firewalld for restarts failed");
                }
                tokio::time::sleep(RECONNECT_DELAY).await;
            }
        };
        Self(runtime.spawn(boxed(watch)).abort_handle())
    }
}

impl Drop for FirewalldWatch {
    fn drop(&mut self) {
        self.0.abort();
    }
}

async fn listen(inner: &Weak<Inner>) -> Result<(), BusError> {
    let Ok(bus) = spawn_blocking(subscribe).await else {
        return Ok(());
    };
    let mut bus = bus?;
    let socket = UnixStream::from_std(bus.watched()?)?;
    // It may have started before it was listened to.
    let mut is_new = true;
    loop {
        if is_new && let Some(inner) = inner.upgrade() {
            let _ = spawn_blocking(move || inner.restore_zone()).await;
        }
        is_new = false;
        socket.readable().await?;
        while let Some(signal) = next_signal(&socket, &mut bus)? {
            is_new |= is_start(&signal);
        }
    }
}

/// The next signal that is there. Without one the socket is waited for again.
fn next_signal(socket: &UnixStream, bus: &mut Bus) -> io::Result<Option<Signal>> {
    let next = || match bus.next_signal(Duration::ZERO) {
        Ok(signal) => signal.ok_or_else(|| io::ErrorKind::WouldBlock.into()),
        Err(error) => Err(io::Error::other(error)),
    };
    match socket.try_io(Interest::READABLE, next) {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
        signal => signal.map(Some),
    }
}

fn subscribe() -> Result<Bus, BusError> {
    let mut bus = Bus::system()?;
    bus.subscribe(&format!(
        "type='signal',interface='{FIREWALLD}',member='Reloaded'"
    ))?;
    bus.subscribe(&format!(
        "type='signal',sender='org.freedesktop.DBus',member='NameOwnerChanged',arg0='{FIREWALLD}'"
    ))?;
    Ok(bus)
}

/// Whether firewalld has rules that do not know the containers' interfaces yet.
fn is_start(signal: &Signal) -> bool {
    let owner = signal.values.get(2).and_then(Value::text);
    match signal.member.as_str() {
        "Reloaded" => true,
        "NameOwnerChanged" => owner.is_some_and(|owner| !owner.is_empty()),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_and_a_reload_are_distinguished_from_an_end() {
        let signal = |member: &str, values: &[&str]| Signal {
            path: "/".to_owned(),
            interface: FIREWALLD.to_owned(),
            member: member.to_owned(),
            values: values.iter().map(|value| (*value).into()).collect(),
        };
        assert!(is_start(&signal("Reloaded", &[])));
        assert!(is_start(&signal(
            "NameOwnerChanged",
            &[FIREWALLD, "", ":1.7"]
        )));
        assert!(!is_start(&signal(
            "NameOwnerChanged",
            &[FIREWALLD, ":1.7", ""]
        )));
        assert!(!is_start(&signal("NameAcquired", &[":1.8"])));
    }
}
