//! Entries in Graylog's extended log format: JSON, in datagrams or ended by a zero byte.
//!
//! ```text
//! a datagram that is too long:   1e 0f | id, 8 bytes | number u8 | of how many u8 | part
//! ```

use std::io::{self, Write};
use std::net::{TcpStream, UdpSocket};
use std::time::Duration;

use flate2::Compression;
use flate2::write::{GzEncoder, ZlibEncoder};
use serde_json::{Map, Value, json};

use super::dial::{dial_tcp, dial_udp};
use super::{CONNECT_TIMEOUT, Driver, Record, RetryPolicy};
use crate::shim::log::Stream;
use crate::shim::spec::{Endpoint, GelfCompression, GelfSink};

/// The largest datagram that every network accepts, and its payload size without the chunk header.
const MAX_DATAGRAM_BYTES: usize = 1420;
const MAX_PART_BYTES: usize = MAX_DATAGRAM_BYTES - 12;
/// Graylog puts together no more.
const MAX_PARTS: usize = 128;

pub(super) struct Gelf {
    sink: GelfSink,
    common: Map<String, Value>,
    connection: Option<Connection>,
}

enum Connection {
    Udp(UdpSocket),
    Tcp(TcpStream),
}

impl Gelf {
    pub(super) fn new(sink: GelfSink) -> Self {
        let mut common: Map<String, Value> = serde_json::from_str(&sink.fields).unwrap_or_default();
        let host = rustix::system::uname();
        let host = host.nodename().to_string_lossy().into_owned();
        common.insert("version".to_owned(), "1.1".into());
        common.insert("host".to_owned(), host.into());
        Self {
            sink,
            common,
            connection: None,
        }
    }

    fn message(&self, record: &Record<'_>) -> Vec<u8> {
        let mut message = self.common.clone();
        let level = match record.stream {
            Stream::Stdout => 6,
            Stream::Stderr => 3,
        };
        let text = String::from_utf8_lossy(record.text);
        #[allow(clippy::cast_precision_loss)] // milliseconds fit for a long while
        let time = (record.time_ns / 1_000_000) as f64 / 1000.0;
        message.insert("short_message".to_owned(), text.into());
        message.insert("timestamp".to_owned(), json!(time));
        message.insert("level".to_owned(), level.into());
        Value::Object(message).to_string().into_bytes()
    }

    fn compressed(&self, message: Vec<u8>) -> io::Result<Vec<u8>> {
        let level = self
            .sink
            .level
            .map_or_else(Compression::default, Compression::new);
        match self.sink.compression {
            GelfCompression::None => Ok(message),
            GelfCompression::Gzip => {
                let mut encoder = GzEncoder::new(Vec::new(), level);
                encoder.write_all(&message)?;
                encoder.finish()
            }
            GelfCompression::Zlib => {
                let mut encoder = ZlibEncoder::new(Vec::new(), level);
                encoder.write_all(&message)?;
                encoder.finish()
            }
        }
    }
}

fn send_datagrams(socket: &UdpSocket, message: &[u8]) -> io::Result<()> {
    if message.len() <= MAX_DATAGRAM_BYTES {
        return socket.send(message).map(drop);
    }
    let parts = message.chunks(MAX_PART_BYTES);
    let count = match u8::try_from(parts.len()) {
        Ok(count) if parts.len() <= MAX_PARTS => count,
        _ => return Err(io::Error::other("the entry is too long for datagrams")),
    };
    let id = super::random_id();
    for (number, part) in (0u8..).zip(parts) {
        let mut datagram = vec![0x1e, 0x0f];
        datagram.extend_from_slice(&id.as_bytes()[..8]);
        datagram.extend_from_slice(&[number, count]);
        datagram.extend_from_slice(part);
        socket.send(&datagram)?;
    }
    Ok(())
}

impl Driver for Gelf {
    fn connect(&mut self) -> io::Result<()> {
        if self.connection.is_some() {
            return Ok(());
        }
        let connection = match &self.sink.endpoint {
            Endpoint::Tcp(address) => dial_tcp(address).and_then(|stream| {
                stream.set_write_timeout(Some(CONNECT_TIMEOUT))?;
                Ok(Connection::Tcp(stream))
            }),
            Endpoint::Udp(address) => dial_udp(address).map(Connection::Udp),
            Endpoint::Unix(_) => Err(io::ErrorKind::Unsupported.into()),
        };
        let failed = |error: io::Error| {
            let text = format!("gelf: cannot connect to GELF endpoint: {error}");
            io::Error::new(error.kind(), text)
        };
        self.connection = Some(connection.map_err(failed)?);
        Ok(())
    }

    fn send(&mut self, record: &Record<'_>) -> io::Result<()> {
        if record.text.is_empty() {
            // An entry without a text is none.
            return Ok(());
        }
        let mut message = self.message(record);
        let sent = match &mut self.connection {
            None => Err(io::ErrorKind::NotConnected.into()),
            Some(Connection::Tcp(stream)) => {
                message.push(0);
                stream.write_all(&message)
            }
            Some(Connection::Udp(_)) => {
                let message = self.compressed(message)?;
                match &self.connection {
                    Some(Connection::Udp(socket)) => send_datagrams(socket, &message),
                    _ => Err(io::ErrorKind::NotConnected.into()),
                }
            }
        };
        if sent.is_err() {
            self.connection = None;
        }
        sent
    }

    fn retries(&self) -> RetryPolicy {
        RetryPolicy {
            first_pause: Duration::from_millis(self.sink.retry_wait_ms),
            attempts: self.sink.max_retries.saturating_add(1),
        }
    }
}
