//! A client of the system's message bus (D-Bus), by which firewalld, systemd and logind are notified and
//! asked.
//!
//! [`Bus`] is a connection: [`Bus::call`] waits for the reply, [`Bus::next_signal`] for a signal. It
//! blocks, within deadlines. Async code waits until [`Bus::watched`] is readable, and then takes what is
//! there with a timeout of zero.
//!
//! ```no_run
//! # fn main() -> Result<(), skep_dbus::BusError> {
//! use skep_dbus::{Bus, Object};
//! let manager = Object {
//!     name: "org.freedesktop.systemd1",
//!     path: "/org/freedesktop/systemd1",
//!     interface: "org.freedesktop.systemd1.Manager",
//! };
//! let mut bus = Bus::system()?;
//! let reply = bus.call(&manager, "GetUnit", &["ssh.service".into()])?;
//! println!("{:?}", reply.values);
//! # Ok(())
//! # }
//! ```

mod bus;
mod error;
#[doc(hidden)]
pub mod fuzz;
mod message;
mod read;
mod value;
mod write;

pub use bus::{BUS, Bus, Object, Reply, SOCKET, Signal};
pub use error::BusError;
pub use value::Value;
