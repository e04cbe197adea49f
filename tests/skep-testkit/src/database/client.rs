//! A minimal PostgreSQL client, for a server with `trust` authentication.

use std::io::{BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::time::Duration;

use anyhow::{Result, bail};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Client(BufReader<TcpStream>);

impl Client {
    /// Connects from this thread's network namespace.
    pub fn connect(address: Ipv4Addr, port: u16) -> Result<Self> {
        let stream = TcpStream::connect_timeout(&(address, port).into(), CONNECT_TIMEOUT)?;
        stream.set_read_timeout(Some(ANSWER_TIMEOUT))?;
        let mut client = Self(BufReader::new(stream));
        client.exchange(b"", b"\0\x03\0\0user\0postgres\0\0")?;
        Ok(client)
    }

    /// The first column of each row.
    pub fn query(&mut self, sql: &str) -> Result<Vec<String>> {
        self.exchange(b"Q", format!("{sql}\0").as_bytes())
    }

    fn exchange(&mut self, kind: &[u8], body: &[u8]) -> Result<Vec<String>> {
        let length = u32::try_from(body.len() + 4)?.to_be_bytes();
        self.0
            .get_mut()
            .write_all(&[kind, &length, body].concat())?;
        let mut rows = Vec::new();
        loop {
            let mut head = [0; 5];
            self.0.read_exact(&mut head)?;
            let [kind, length @ ..] = head;
            let mut body = vec![0; usize::try_from(u32::from_be_bytes(length))?.saturating_sub(4)];
            self.0.read_exact(&mut body)?;
            match kind {
                b'Z' => return Ok(rows),
                b'E' => bail!("{}", String::from_utf8_lossy(&body).replace('\0', " ")),
                // After the number of columns and the length of the only one.
                b'D' => rows.push(String::from_utf8_lossy(&body[6..]).into_owned()),
                _ => {}
            }
        }
    }
}
