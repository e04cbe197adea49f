//! An Ethernet switch for emulated servers. Two servers need none: their cards send to each other.

use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;

/// A frame for a server that does not read is dropped after this time.
const SEND_TIMEOUT: Duration = Duration::from_millis(200);

/// Forwards frames until this process ends. `servers` has their folders, in the order of their numbers.
pub fn start(dir: &Path, servers: Vec<PathBuf>) -> Result<()> {
    std::fs::create_dir_all(dir)?;
    let socket = UnixDatagram::bind(dir.join("lan"))?;
    socket.set_write_timeout(Some(SEND_TIMEOUT))?;
    std::thread::spawn(move || {
        let mut frame = vec![0; 1 << 16];
        while let Ok((length, sender)) = socket.recv_from(&mut frame) {
            for (number, card) in (1..).zip(servers.iter().map(|it| it.join("lan"))) {
                // A server's MAC address ends with its number.
                let is_addressed = frame[0] & 1 == 1 || frame[5] == number;
                if is_addressed && sender.as_pathname() != Some(&card) {
                    // It may be off.
                    let _ = socket.send_to(&frame[..length], &card);
                }
            }
        }
    });
    Ok(())
}
