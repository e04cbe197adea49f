//! What the heartbeats of an idle swarm cost in the kernel alone: threads that send one byte over loopback, as often
//! as agents and raft's leader do.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use anyhow::Result;

const AGENT_PERIOD: Duration = Duration::from_millis(735);
const RAFT_PERIOD: Duration = Duration::from_millis(300);
const FOLLOWERS: usize = 2;

/// How many cores the threads keep busy, and how many the whole machine meanwhile.
pub fn heartbeats(nodes: usize, period: Duration) -> Result<(f64, f64)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let end = Instant::now() + period + 3 * AGENT_PERIOD;
    std::thread::scope(|scope| {
        for number in 0..nodes + FOLLOWERS {
            let mut sender = TcpStream::connect(listener.local_addr()?)?;
            let (mut receiver, _) = listener.accept()?;
            let is_raft = number >= nodes;
            scope.spawn(move || -> Result<()> {
                while receiver.read(&mut [0])? > 0 {
                    if is_raft {
                        receiver.write_all(&[0])?;
                    }
                }
                Ok(())
            });
            scope.spawn(move || -> Result<()> {
                std::thread::sleep(AGENT_PERIOD.mul_f64(number.min(nodes) as f64 / nodes as f64));
                while Instant::now() < end {
                    sender.write_all(&[0])?;
                    if is_raft {
                        sender.read_exact(&mut [0])?;
                    }
                    std::thread::sleep(if is_raft { RAFT_PERIOD } else { AGENT_PERIOD });
                }
                Ok(())
            });
        }
        std::thread::sleep(AGENT_PERIOD);
        Ok(crate::cpu::load_of(&[std::process::id()], period))
    })
}
