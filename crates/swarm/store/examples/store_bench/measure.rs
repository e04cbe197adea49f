//! Measures series of writes.

use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use skep_objects::swarmkit::{Annotations, Service, ServiceSpec};
use skep_store::Store;
use skep_store::disk::{DirDisk, Disk};

use super::fakes::{MESSAGES, SYNCS};
use super::task_spec;

/// How long each rate is measured.
fn span() -> Duration {
    match is_quick() {
        true => Duration::from_millis(300),
        false => Duration::from_secs(3),
    }
}

pub(super) fn is_quick() -> bool {
    std::env::var_os("SKEP_BENCH_QUICK").is_some()
}

fn service(id: String) -> Service {
    let annotations = Some(Annotations::named(id.clone()));
    let spec = ServiceSpec {
        annotations,
        task: Some(task_spec().into()),
        ..ServiceSpec::default()
    };
    Service {
        id,
        spec: Some(spec),
        ..Service::default()
    }
}

/// Plain writes of a frame's size, each with a sync, over existing bytes. No write of the store can
/// be faster.
pub(super) fn floor(dir: &Path, writers: u64) -> f64 {
    let rates: f64 = std::thread::scope(|scope| {
        let writers = (0..writers).map(|n| scope.spawn(move || bare(dir, n)));
        let writers: Vec<_> = writers.collect();
        let rates = writers.into_iter().map(|writer| writer.join().unwrap());
        rates.sum()
    });
    rates / writers as f64
}

fn bare(dir: &Path, number: u64) -> f64 {
    let disk = DirDisk::open(dir).unwrap();
    let mut file = disk.create(&format!("floor{number}")).unwrap();
    file.write_at(0, &vec![0; 8 << 20]).unwrap();
    file.sync().unwrap();
    let (begun, mut count) = (Instant::now(), 0_u64);
    while begun.elapsed() < span() / 3 {
        file.write_at(count * 300 % (8 << 20), &[7; 300]).unwrap();
        file.sync().unwrap();
        count += 1;
    }
    count as f64 / begun.elapsed().as_secs_f64()
}

/// CPU time of this process so far, in microseconds.
fn cpu_us() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap();
    let fields: Vec<&str> = stat
        .rsplit(')')
        .next()
        .unwrap()
        .split_whitespace()
        .collect();
    let ticks: f64 = fields[11].parse::<f64>().unwrap() + fields[12].parse::<f64>().unwrap();
    ticks * 10_000.0
}

/// The measurements of a series of writes.
pub(super) struct Series {
    rate: f64,
    /// The duration of each write, sorted.
    waits: Vec<Duration>,
    syncs: f64,
    messages: f64,
    cpu_us: f64,
}

/// Creates services from this number of writers.
pub(super) async fn creates(store: &Store, writers: usize, label: &str) -> Series {
    let counts = || {
        let (syncs, messages) = (
            SYNCS.load(Ordering::Relaxed),
            MESSAGES.load(Ordering::Relaxed),
        );
        (syncs as f64, messages as f64, cpu_us())
    };
    let before = counts();
    let begun = Instant::now();
    let tasks: Vec<_> = (0..writers)
        .map(|writer| {
            let (store, label) = (store.clone(), label.to_owned());
            skep_async::spawn(async move {
                let mut waits = Vec::new();
                while begun.elapsed() < span() {
                    let object = service(format!("{label}-{writer}-{}", waits.len()));
                    let asked = Instant::now();
                    store.update(|tx| tx.create_service(object)).await.unwrap();
                    waits.push(asked.elapsed());
                }
                waits
            })
        })
        .collect();
    let mut waits = Vec::new();
    for task in tasks {
        waits.extend(task.await.unwrap());
    }
    let count = waits.len() as f64;
    let rate = count / begun.elapsed().as_secs_f64();
    let after = counts();
    waits.sort_unstable();
    Series {
        rate,
        waits,
        syncs: (after.0 - before.0) / count,
        messages: (after.1 - before.1) / count,
        cpu_us: (after.2 - before.2) / count,
    }
}

pub(super) fn report(what: &str, series: &Series) {
    let Series {
        rate,
        waits,
        syncs,
        messages,
        cpu_us,
    } = series;
    let at = |part: usize| waits[(waits.len() - 1) * part / 1000].as_micros();
    println!(
        "{what:<40} {rate:>7.0}/s  wait us: median {:>5} 99% {:>6} max {:>7}  \
         each: {syncs:.2} syncs {messages:.2} messages {cpu_us:.0} us CPU",
        at(500),
        at(990),
        at(1000)
    );
}
