//! Two databases without constraints or replicas: one on a plain volume, and one on a project directory.

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, SystemTime};

use skep_testkit::database::{self, IMAGE, Writers};
use skep_testkit::{Host, eventually, eventually_within};

use crate::local_data::{add_load, await_stop, containers, in_sequence, request_move};
use crate::soak::schedule::{Action, Client, Interruption, Phase, Storage, Target, Victim};
use crate::soak::site::{HOSTS, Site, get};

const ALL: [Storage; 2] = [Storage::Volume, Storage::Directory];
const WRITE_PAUSE: Duration = Duration::from_millis(100);
const MOVE_DEADLINE: Duration = Duration::from_secs(120);

pub struct Databases {
    volume: Writers,
    directory: Writers,
    /// A variable of both services, whose change restarts them.
    revision: u32,
}

impl Databases {
    pub fn new(hosts: &[Host]) -> Self {
        Self {
            volume: Writers::start_at(hosts, 5433, WRITE_PAUSE),
            directory: Writers::start_at(hosts, 5434, WRITE_PAUSE),
            revision: 0,
        }
    }

    pub fn writers(&self, storage: Storage) -> &Writers {
        match storage {
            Storage::Volume => &self.volume,
            Storage::Directory => &self.directory,
        }
    }
}

impl Storage {
    pub fn service(self) -> &'static str {
        match self {
            Self::Volume => "plain_db",
            Self::Directory => "project_db",
        }
    }
}

pub fn deploy_all(site: &Site, client: Client) {
    for storage in ALL {
        deploy(site, client, storage);
    }
}

/// The volume's file has Docker's format, and the directory's follows the Compose Specification.
fn deploy(site: &Site, client: Client, storage: Storage) {
    let (Client::Docker(manager) | Client::Skep(manager)) = client;
    let (stack, client, head) = match storage {
        Storage::Volume => ("plain", client, "version: '3.8'\nvolumes: {data: {}}"),
        Storage::Directory => ("project", Client::Skep(manager), ""),
    };
    let (source, subfolder) = match storage {
        Storage::Volume => ("data", "db"),
        // The hosts share one file system. With this, a start on another node is empty all the same.
        Storage::Directory => ("./data", "{{.Node.Hostname}}"),
    };
    let (binds, revision) = (database::binds().join(", "), site.databases.revision);
    let port = site.databases.writers(storage).port();
    let text = format!(
        "{head}
services:
  db:
    image: {IMAGE}
    environment: {{REVISION: '{revision}', SUBFOLDER: '{subfolder}'}}
    volumes: ['{source}:/data', {binds}]
    ports: [{{target: 5432, published: {port}, mode: host}}]
    deploy: {{replicas: 1, restart_policy: {{delay: 1s}}}}
"
    );
    let file = site.cluster.dir().join(stack).join("compose.yml");
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(&file, text).unwrap();
    run(
        site,
        client,
        &format!("stack deploy -d -c {} {stack}", file.display()),
    );
}

fn run(site: &Site, client: Client, line: &str) {
    in_sequence(|| site.run(client, line));
}

/// Does to both databases what an action does to the web application.
pub fn apply(site: &mut Site, action: Action, client: Client) {
    let (Client::Docker(manager) | Client::Skep(manager)) = client;
    match action {
        Action::DeployBuild => {
            site.databases.revision += 1;
            restart_each(site, |storage| deploy(site, client, storage));
        }
        Action::RollBack => {
            for verb in ["update --env-add CHANGED=1", "rollback"] {
                restart_each(site, |it| {
                    run(site, client, &format!("service {verb} -d {}", it.service()))
                });
            }
        }
        Action::Scale(_) => restart_each(site, |it| while_stopped(site, client, it, || {})),
        Action::ReachTasks => {
            for service in ALL.map(Storage::service) {
                let script = "test -e /data/$SUBFOLDER/pg/postmaster.pid";
                let args = ["service", "run", service, "sh", "-c", script];
                site.host(manager).skep(&args).ok();
            }
        }
        _ => {}
    }
}

/// Each database has to return to its node, although that has extra tasks.
fn restart_each(site: &Site, restart: impl Fn(Storage)) {
    for storage in ALL {
        let writers = site.databases.writers(storage);
        let before = writers.await_host();
        let load = add_load(&site.cluster, before);
        let after = writers.await_restart(|| restart(storage));
        assert_eq!(after, before, "{} has changed its node", storage.service());
        run(site, Client::Docker(0), &format!("service rm {load}"));
        await_stop(&site.cluster, &load);
    }
}

fn while_stopped(site: &Site, client: Client, storage: Storage, action: impl FnOnce()) {
    let service = storage.service();
    run(site, client, &format!("service scale -d {service}=0"));
    await_stop(&site.cluster, service);
    action();
    run(site, client, &format!("service scale -d {service}=1"));
}

/// If this host has the project directory, the operator moves it to the first host, which is never removed.
pub fn move_directory_from(site: &Site, index: usize) {
    let (client, writers) = (Client::Skep(0), &site.databases.directory);
    if writers.await_host() != index {
        return;
    }
    while_stopped(site, client, Storage::Directory, || {
        let data = site.cluster.dir().join("project/data");
        fs::rename(data.join(&site.host(index).name), data.join("host1")).unwrap();
        run(site, client, "service move --no-copy project_db host1");
    });
    assert_eq!(writers.await_host(), 0);
}

fn source_and_target(site: &Site, offset: usize) -> (usize, usize) {
    let source = site.resolve(Target::Data(Storage::Volume));
    let target = (source + offset) % HOSTS;
    eprintln!(
        "  from {} to {}",
        site.host(source).name,
        site.host(target).name
    );
    (source, target)
}

pub fn move_volume(site: &Site, manager: usize, offset: usize) {
    let (_, target) = source_and_target(site, offset);
    let line = format!("service move plain_db {}", site.host(target).name);
    run(site, Client::Skep(manager), &line);
    await_move(site, target);
}

/// Returns the victim and the target as soon as the move has reached the phase, or a later one.
pub fn begin_move(site: &Site, interruption: Interruption) -> (usize, usize) {
    let (source, target) = source_and_target(site, interruption.offset);
    let victim = match interruption.victim {
        Victim::Source => source,
        Victim::Target => target,
        Victim::Leader => site.resolve(Target::Leader),
    };
    let service = Storage::Volume.service();
    request_move(site.host(0), service, site.host(target));
    eventually(&format!("the move is at {:?}", interruption.phase), || {
        let volumes = get(site.host(target), "/volumes")?["Volumes"].take();
        let mut all = volumes.as_array().into_iter().flatten();
        let is_stopped = containers(site.host(source), service).is_empty();
        let is_reached = match interruption.phase {
            Phase::Copying => is_stopped || all.any(|it| it["Labels"]["skep.incoming"].is_string()),
            Phase::Stopped => is_stopped,
            Phase::Installed => is_stopped && all.any(|it| it["Name"] == "plain_data"),
        };
        is_reached.then_some(()).ok_or(volumes.to_string())
    });
    (victim, target)
}

pub fn await_move(site: &Site, target: usize) {
    eventually_within(MOVE_DEADLINE, "the database runs on the target", || {
        std::thread::sleep(WRITE_PAUSE);
        match site.databases.volume.rows().last() {
            Some(row) if row.host == target => Ok(()),
            _ => Err(get(site.host(0), "/services/plain_db/data")?.to_string()),
        }
    });
}

/// An error unless both databases have acknowledged a row that was sent after this time.
pub fn take_rows(site: &Site, since: SystemTime) -> Result<(), String> {
    ALL.into_iter().try_for_each(
        |storage| match site.databases.writers(storage).rows().last() {
            Some(row) if row.sent > since => Ok(()),
            _ => Err(format!("{} takes no row", storage.service())),
        },
    )
}

/// No step may cost a row, so this also finds every empty start.
pub fn check_rows(site: &Site) {
    for storage in ALL {
        let writers = site.databases.writers(storage);
        let host = site.host(writers.await_host());
        database::check_nothing_lost(host, writers, &BTreeSet::new())
            .unwrap_or_else(|error| panic!("{} on {}: {error:#}", storage.service(), host.name));
    }
}
