//! No panic, no log flood, no busy loop, and nothing that grows.

use std::fs;
use std::time::Duration;

use skep_testkit::database::VOLUME;
use skep_testkit::{Host, eventually};

use crate::soak::peers::run;
use crate::soak::schedule::Client;
use crate::soak::site::Site;

/// What a daemon may log in one step, and per second of it.
const LOG_BURST: usize = 200;
const LOG_RATE: u64 = 3;
/// The share of one core that an unoptimised daemon may use without faults, in per cent.
const IDLE_CPU: u64 = 40;

/// What a host and its daemon hold.
#[derive(Debug, Clone, Copy)]
pub struct Usage {
    descriptors: usize,
    threads: u64,
    memory_kb: u64,
    mounts: usize,
    rules: usize,
}

fn proc_file(host: &Host, name: &str) -> String {
    fs::read_to_string(format!("/proc/{}/{name}", host.pid().unwrap())).unwrap()
}

/// The lines of a host's ruleset. Services with the same number of tasks share a chain, which is kept and not counted.
fn rules(host: &Host) -> usize {
    let ruleset = run(host.inside("nft").arg("list ruleset"));
    let lines = ruleset
        .lines()
        .filter(|line| !matches!(line.trim(), "" | "}"));
    lines
        .filter(|line| !line.contains("chain turn-") && !line.contains("numgen"))
        .count()
}

impl Usage {
    pub fn of(host: &Host) -> Self {
        let status = proc_file(host, "status");
        let field = |name| {
            let value = status.lines().find_map(|line| line.strip_prefix(name));
            value
                .unwrap()
                .trim_end_matches("kB")
                .trim()
                .parse()
                .unwrap()
        };
        let folder = format!(" {}/", host.dir.display());
        let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap();
        Self {
            descriptors: fs::read_dir(format!("/proc/{}/fd", host.pid().unwrap()))
                .unwrap()
                .count(),
            threads: field("Threads:"),
            memory_kb: field("RssAnon:"),
            mounts: mounts.lines().filter(|line| line.contains(&folder)).count(),
            rules: rules(host),
        }
    }

    /// The margins are for what a daemon sets up at first use, and keeps.
    fn is_near(self, before: Self) -> bool {
        self.descriptors <= before.descriptors + 40
            && self.threads <= before.threads + 20
            && self.memory_kb <= before.memory_kb + (64 << 10)
            && self.mounts <= before.mounts + 3
            && self.rules <= before.rules + 5
    }
}

/// Checks what the daemons have logged during a step.
pub fn check_logs(site: &mut Site, duration: Duration) {
    let allowed = LOG_BURST + usize::try_from(LOG_RATE * duration.as_secs()).unwrap();
    for (host, checked) in site.cluster.hosts.iter().zip(&mut site.log_lines) {
        let log = fs::read_to_string(host.dir.join("daemon.log")).unwrap();
        let new: Vec<&str> = log.lines().skip(*checked).collect();
        let panic = new.iter().find(|line| line.contains("panicked"));
        assert_eq!(panic, None, "{}", host.name);
        assert!(
            new.len() <= allowed,
            "{} has logged {} lines",
            host.name,
            new.len()
        );
        *checked += new.len();
    }
}

/// The best of three periods counts, because backups and snapshots are work.
pub fn check_idle(site: &Site) {
    // In hundredths of a second.
    let cpu_time = |host: &Host| -> u64 {
        let stat = proc_file(host, "stat");
        let fields = stat.rsplit_once(')').unwrap().1.split(' ').skip(12).take(2);
        fields.map(|it| it.parse::<u64>().unwrap()).sum()
    };
    let hosts = &site.cluster.hosts;
    let mut least = vec![u64::MAX; hosts.len()];
    for _ in 0..3 {
        let before: Vec<u64> = hosts.iter().map(cpu_time).collect();
        std::thread::sleep(Duration::from_secs(1));
        for ((least, host), before) in least.iter_mut().zip(hosts).zip(before) {
            *least = (cpu_time(host) - before).min(*least);
        }
    }
    assert!(
        least.iter().all(|it| *it <= IDLE_CPU),
        "per cent of a core: {least:?}"
    );
}

/// After the stack is removed, each host is about as it was before the first deployment.
pub fn check_nothing_is_left(site: &Site) {
    site.run(Client::Docker(0), &format!("volume rm {VOLUME}"))
        .ok();
    for (host, before) in site.cluster.hosts.iter().zip(&site.baselines) {
        let now = eventually(&format!("{} is near {before:?}", host.name), || {
            let now = Usage::of(host);
            now.is_near(*before)
                .then_some(now)
                .ok_or(format!("{now:?}"))
        });
        eprintln!("  {}: from {before:?} to {now:?}", host.name);
    }
}
