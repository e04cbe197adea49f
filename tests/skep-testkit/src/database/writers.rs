//! A client on each host that inserts rows whenever a database runs there, also during a network partition.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use anyhow::Result;
use parking_lot::Mutex;
use skep_lab::Host;

use super::client::Client;
use super::{PORT, enter, row_after};
use crate::eventually;

const PAUSE: Duration = Duration::from_millis(20);

/// A row that a database has acknowledged.
#[derive(Debug, Clone)]
pub struct Row {
    pub id: u64,
    /// The index of the host.
    pub host: usize,
    /// The server's start time, which identifies one run of the database.
    run: Arc<str>,
    pub sent: SystemTime,
    pub acknowledged: SystemTime,
}

/// The writer threads, which stop on drop.
#[derive(Debug)]
pub struct Writers(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    port: u16,
    pause: Duration,
    rows: Mutex<Vec<Row>>,
    count: AtomicU64,
    stop: AtomicBool,
}

impl Writers {
    pub fn start(hosts: &[Host]) -> Self {
        Self::start_at(hosts, PORT, PAUSE)
    }

    /// For another published port, and with this pause after each row.
    pub fn start_at(hosts: &[Host], port: u16, pause: Duration) -> Self {
        let shared = Arc::new(Shared {
            port,
            pause,
            ..Shared::default()
        });
        for (index, host) in hosts.iter().enumerate() {
            let (shared, namespace, address) =
                (shared.clone(), host.namespace.clone(), host.address);
            std::thread::spawn(move || {
                enter(&namespace).expect("the host has a network");
                while !shared.stop.load(Ordering::Relaxed) {
                    // Fails while no database runs on this host.
                    let _ = Client::connect(address, port)
                        .and_then(|client| shared.write(client, index));
                    std::thread::sleep(pause);
                }
            });
        }
        Self(shared)
    }

    pub fn port(&self) -> u16 {
        self.0.port
    }

    /// Waits for a new row. Returns the index of its host.
    pub fn await_host(&self) -> usize {
        row_after(self, SystemTime::now(), None).host
    }

    /// Runs `action` while the database accepts writes, and waits for its next run. Returns that run's host index.
    pub fn await_restart(&self, action: impl FnOnce()) -> usize {
        let before = row_after(self, SystemTime::now(), None);
        action();
        eventually(
            "the database accepts a row after a restart",
            || match self.0.rows.lock().last() {
                Some(row) if row.run != before.run => Ok(row.host),
                last => Err(format!("{last:?}")),
            },
        )
    }

    /// In the order of their acknowledgements.
    pub fn rows(&self) -> Vec<Row> {
        self.0.rows.lock().clone()
    }

    /// Whether two runs of the database have acknowledged rows at the same time.
    pub fn saw_two_at_once(&self) -> bool {
        // A run was writable at least from its first acknowledgement until its last acknowledged request was sent.
        let mut runs = BTreeMap::new();
        for row in self.rows() {
            runs.entry(row.run)
                .or_insert((row.acknowledged, row.sent))
                .1 = row.sent;
        }
        let mut runs: Vec<_> = runs.into_values().collect();
        runs.sort();
        runs.windows(2).any(|pair| pair[0].1 > pair[1].0)
    }
}

impl Shared {
    fn write(&self, mut client: Client, host: usize) -> Result<()> {
        let run: Arc<str> = client
            .query("select pg_postmaster_start_time()")?
            .concat()
            .into();
        while !self.stop.load(Ordering::Relaxed) {
            let (id, sent) = (
                self.count.fetch_add(1, Ordering::Relaxed),
                SystemTime::now(),
            );
            client.query(&format!(
                "insert into rows values ({id}, repeat(md5('{id}'), 30))"
            ))?;
            self.rows.lock().push(Row {
                id,
                host,
                run: run.clone(),
                sent,
                acknowledged: SystemTime::now(),
            });
            std::thread::sleep(self.pause);
        }
        Ok(())
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.0.stop.store(true, Ordering::Relaxed);
    }
}
