//! Entries in the forms that syslog daemons read, over a local socket, UDP or TCP.

use std::io::{self, Write};
use std::net::{TcpStream, UdpSocket};
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::path::{Path, PathBuf};

use time::{OffsetDateTime, UtcOffset};

use super::dial::{dial_tcp, dial_udp};
use super::{CONNECT_TIMEOUT, Driver, Record};
use crate::shim::log::Stream;
use crate::shim::spec::{Endpoint, SyslogFormat, SyslogSink};

/// Where daemons of this host listen.
const LOCAL_SOCKETS: [&str; 3] = ["/dev/log", "/var/run/syslog", "/var/run/log"];

pub(super) struct Syslog {
    sink: SyslogSink,
    hostname: String,
    connection: Option<Connection>,
}

enum Connection {
    Datagram(UnixDatagram),
    Unix(UnixStream),
    Udp(UdpSocket),
    Tcp(TcpStream),
}

impl Syslog {
    pub(super) fn new(sink: SyslogSink) -> Self {
        let hostname = rustix::system::uname()
            .nodename()
            .to_string_lossy()
            .into_owned();
        Self {
            sink,
            hostname,
            connection: None,
        }
    }

    fn open(&self) -> io::Result<Connection> {
        match &self.sink.endpoint {
            None => {
                let socket = LOCAL_SOCKETS
                    .iter()
                    .find_map(|path| connect_unix(Path::new(path)).ok());
                socket.ok_or_else(|| io::Error::other("Unix syslog delivery error"))
            }
            Some(Endpoint::Unix(path)) => connect_unix(path),
            Some(Endpoint::Udp(address)) => dial_udp(address).map(Connection::Udp),
            Some(Endpoint::Tcp(address)) => {
                let stream = dial_tcp(address)?;
                stream.set_write_timeout(Some(CONNECT_TIMEOUT))?;
                Ok(Connection::Tcp(stream))
            }
        }
    }
}

fn connect_unix(path: &Path) -> io::Result<Connection> {
    let failed = |error: io::Error| {
        let path: PathBuf = path.into();
        io::Error::new(
            error.kind(),
            format!("dial unix {}: {error}", path.display()),
        )
    };
    let datagram = UnixDatagram::unbound()?;
    if datagram.connect(path).is_ok() {
        return Ok(Connection::Datagram(datagram));
    }
    UnixStream::connect(path)
        .map(Connection::Unix)
        .map_err(failed)
}

impl Driver for Syslog {
    fn connect(&mut self) -> io::Result<()> {
        if self.connection.is_none() {
            self.connection = Some(self.open()?);
        }
        Ok(())
    }

    fn send(&mut self, record: &Record<'_>) -> io::Result<()> {
        let mut entry = self.head(record).into_bytes();
        entry.extend_from_slice(record.text);
        entry.push(b'\n');
        let sent = match &mut self.connection {
            Some(Connection::Datagram(socket)) => socket.send(&entry).map(drop),
            Some(Connection::Udp(socket)) => socket.send(&entry).map(drop),
            Some(Connection::Unix(stream)) => stream.write_all(&entry),
            Some(Connection::Tcp(stream)) => stream.write_all(&entry),
            None => Err(io::ErrorKind::NotConnected.into()),
        };
        if sent.is_err() {
            self.connection = None;
        }
        sent
    }
}

impl Syslog {
    fn head(&self, record: &Record<'_>) -> String {
        let severity = if record.stream == Stream::Stderr {
            3
        } else {
            6
        };
        let priority = u32::from(self.sink.facility) * 8 + severity;
        let (tag, host, pid) = (&self.sink.tag, &self.hostname, std::process::id());
        let time = local_time(record.time_ns);
        match self.sink.format {
            SyslogFormat::Unix => format!("<{priority}>{} {tag}[{pid}]: ", rfc3164_time(time)),
            SyslogFormat::Rfc3164 => {
                format!("<{priority}>{} {host} {tag}[{pid}]: ", rfc3164_time(time))
            }
            SyslogFormat::Rfc5424 => {
                let at = format!("{}{}", rfc5424_time(time), offset_text(time.offset()));
                format!("<{priority}>1 {at} {host} {tag} {pid} {tag} - ")
            }
            SyslogFormat::Rfc5424Micro => {
                let (at, part) = (rfc5424_time(time), time.microsecond());
                let at = format!("{at}.{part:06}{}", offset_text(time.offset()));
                format!("<{priority}>1 {at} {host} {tag} {pid} {tag} - ")
            }
        }
    }
}

/// The host's own time, which its syslog daemon takes for granted where an entry has no zone. The C library finds it
/// by `TZ` or `/etc/localtime`.
fn local_time(time_ns: i64) -> OffsetDateTime {
    let time = OffsetDateTime::from_unix_timestamp_nanos(i128::from(time_ns))
        .unwrap_or(OffsetDateTime::UNIX_EPOCH);
    UtcOffset::local_offset_at(time).map_or(time, |offset| time.to_offset(offset))
}

/// `Z` or `+02:00`.
pub(super) fn offset_text(offset: UtcOffset) -> String {
    if offset.is_utc() {
        return "Z".to_owned();
    }
    let sign = if offset.is_negative() { '-' } else { '+' };
    let (hours, minutes, _) = offset.as_hms();
    format!("{sign}{:02}:{:02}", hours.abs(), minutes.abs())
}

/// `Nov 23 07:00:00`, the day padded with a space.
fn rfc3164_time(time: OffsetDateTime) -> String {
    let month: String = time.month().to_string().chars().take(3).collect();
    let (hour, minute, second) = time.to_hms();
    format!("{month} {:2} {hour:02}:{minute:02}:{second:02}", time.day())
}

fn rfc5424_time(time: OffsetDateTime) -> String {
    let (hour, minute, second) = time.to_hms();
    let (year, month, day) = time.to_calendar_date();
    format!(
        "{year:04}-{:02}-{day:02}T{hour:02}:{minute:02}:{second:02}",
        u8::from(month)
    )
}
