//! A daemon that notes what it is asked; `answers.rs` has what it says.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::{Arc, Mutex};

use super::answers::answer;

pub struct RecordedRequest {
    pub method: String,
    pub path: String,
    /// Those that a daemon acts upon.
    pub headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

/// Headers that transcripts have.
const RECORDED_HEADERS: [&str; 3] = ["x-registry-auth", "x-registry-config", "x-test"];

/// Its threads end with the process.
pub struct CannedDaemon {
    asked: Arc<Mutex<Vec<RecordedRequest>>>,
}

impl CannedDaemon {
    pub fn serve(socket: &Path, answers: &Path) -> Self {
        let asked: Arc<Mutex<Vec<RecordedRequest>>> = Arc::default();
        let listener = UnixListener::bind(socket).unwrap();
        let (noted, answers) = (asked.clone(), answers.to_owned());
        std::thread::spawn(move || {
            while let Ok((stream, _)) = listener.accept() {
                let (noted, answers) = (noted.clone(), answers.clone());
                std::thread::spawn(move || connection(stream, &noted, &answers));
            }
        });
        Self { asked }
    }

    /// What was asked since the last call, without the agreement on a version.
    pub fn taken(&self) -> Vec<RecordedRequest> {
        let all = std::mem::take(&mut *self.asked.lock().unwrap());
        // Docker listens for events even where it tells the numbers once.
        let is_aside = |path: &str| {
            path == "/_ping"
                || path.ends_with("/events?filters=%7B%22type%22%3A%7B%22container%22%3Atrue%7D%7D")
        };
        all.into_iter()
            .filter(|asked| !is_aside(&asked.path))
            .collect()
    }
}

fn connection(stream: UnixStream, noted: &Mutex<Vec<RecordedRequest>>, answers: &Path) {
    let mut reader = BufReader::new(stream.try_clone().unwrap());
    let mut writer = stream;
    while let Some((asked, upgrade)) = read(&mut reader, &mut writer) {
        let (method, path) = (asked.method.clone(), asked.path.clone());
        let body = asked.body.clone();
        let (bare, query) = path.split_once('?').unwrap_or((&path, ""));
        let bare = bare
            .strip_prefix("/v1.")
            .and_then(|rest| rest.split_once('/'))
            .map_or(bare, |(_, rest)| rest);
        noted.lock().unwrap().push(asked);
        let answer = answer(&method, bare.trim_start_matches('/'), query, &body, answers);
        let head_only = method == "HEAD";
        let sent = if upgrade {
            // The stream follows the head, and ends.
            let head = "HTTP/1.1 101 UPGRADED\r\nContent-Type: application/vnd.docker.multiplexed-stream\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n";
            let _ = writer.write_all(head.as_bytes());
            let _ = writer.write_all(&answer.body);
            let _ = writer.shutdown(std::net::Shutdown::Write);
            let mut rest = Vec::new();
            let _ = reader.read_to_end(&mut rest);
            return;
        } else {
            let mut head = format!(
                "HTTP/1.1 {} X\r\nApi-Version: 1.50\r\nOstype: linux\r\nServer: Docker/28.2.2 (linux)\r\nSwarm: active/manager\r\nDocker-Experimental: false\r\nContent-Length: {}\r\n",
                answer.status,
                answer.body.len()
            );
            for (name, value) in &answer.headers {
                head += &format!("{name}: {value}\r\n");
            }
            writer.write_all((head + "\r\n").as_bytes()).and_then(|()| {
                if head_only {
                    Ok(())
                } else {
                    writer.write_all(&answer.body)
                }
            })
        };
        if sent.is_err() {
            return;
        }
    }
}

/// Reads one request; whether it wants to take the connection over.
fn read(
    reader: &mut BufReader<UnixStream>,
    writer: &mut UnixStream,
) -> Option<(RecordedRequest, bool)> {
    let mut line = String::new();
    reader
        .read_line(&mut line)
        .ok()
        .filter(|count| *count > 0)?;
    let mut words = line.split_whitespace();
    let (method, path) = (words.next()?.to_owned(), words.next()?.to_owned());
    let (mut length, mut chunked, mut upgrade) = (0, false, false);
    let mut headers = Vec::new();
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).ok()?;
        let Some((name, value)) = line.trim_end().split_once(':') else {
            break;
        };
        let (name, value) = (name.to_ascii_lowercase(), value.trim());
        match name.as_str() {
            "content-length" => length = value.parse().ok()?,
            "transfer-encoding" => chunked = value == "chunked",
            "upgrade" => upgrade = true,
            "expect" => drop(writer.write_all(b"HTTP/1.1 100 Continue\r\n\r\n")),
            name if RECORDED_HEADERS.contains(&name) => {
                headers.push((name.to_owned(), value.to_owned()))
            }
            _ => {}
        }
    }
    let mut body = vec![0; length];
    if chunked {
        body = read_chunks(reader)?;
    } else {
        reader.read_exact(&mut body).ok()?;
    }
    Some((
        RecordedRequest {
            method,
            path,
            headers,
            body,
        },
        upgrade,
    ))
}

fn read_chunks(reader: &mut BufReader<UnixStream>) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).ok()?;
        let size = usize::from_str_radix(line.trim(), 16).ok()?;
        let mut chunk = vec![0; size + 2];
        reader.read_exact(&mut chunk).ok()?;
        if size == 0 {
            return Some(body);
        }
        body.extend_from_slice(&chunk[..size]);
    }
}
