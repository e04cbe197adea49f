//! `skep daemon`: reads flags and daemon.json, then builds and runs engine, swarm node and HTTP API.
//!
//! This module assembles the daemon: it opens every part in order, and closes them in the opposite order within a
//! bounded time. Containers continue to run after the daemon exits, unless `--stop-containers` is set.

mod activation;
pub mod builder;
mod dashboard;
mod dashboard_users;
mod docker_paths;
pub mod features;
mod heap;
mod https;
pub mod listener;
mod lock;
mod notify;
mod plain;
mod program;
mod registry;
mod remap;
mod runtime;
mod serve;
mod shutdown;
mod signals;
mod swarm_backups;
mod tls;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use skep_engine::{Engine, EngineConfig};
use skep_image::SwarmMember;
use skep_node::{Assembly, LocalEngine};

use crate::http::{Api, server};
use crate::observe::log::{self, LogHandle};
use crate::observe::metrics::{self, Metrics};
use crate::observe::{Facts, mask_password};
use crate::settings::Config;
use crate::settings::config::ConfigError;
use crate::settings::data_root;
use crate::settings::flags::{self, FlagValues};
use listener::ListenError;
use lock::{DirLock, LockError, PidFile};
use signals::{Signal, Signals};

/// How long remaining requests may take when the daemon shuts down.
const OPEN_REQUESTS_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the threads may take that still read or write a disk.
const BLOCKING_THREADS_TIMEOUT: Duration = Duration::from_secs(1);

/// Why the daemon does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    DataRoot(#[from] data_root::DataRootError),
    #[error(transparent)]
    Lock(#[from] LockError),
    #[error("failed to load listeners: {0}")]
    Listen(#[from] ListenError),
    #[error("failed to serve the dashboard: {0}")]
    Dashboard(#[from] dashboard::DashboardError),
    #[error("failed to serve the registry: {0}")]
    Registry(#[from] registry::OwnRegistryError),
    #[error("failed to start the engine: {0}")]
    Engine(#[from] skep_engine::EngineError),
    /// The ids of containers.
    #[error(transparent)]
    Remap(#[from] remap::RemapError),
    /// What a move from Docker left.
    #[error("failed to finish the migration from Docker: {0}")]
    Adopt(#[from] skep_adopt::error::AdoptError),
    #[error("failed to open the build cache: {0}")]
    Build(#[from] skep_build::BuildError),
    #[error("this node cannot be upgraded: {0}")]
    Upgrade(String),
    #[error("{0}: {1}")]
    System(&'static str, std::io::Error),
}

/// Runs the daemon with dockerd's flags in `args`.
pub fn main(args: &[String]) -> ExitCode {
    let flags = match FlagValues::parse(args) {
        Ok(flags) => flags,
        Err(error) => {
            eprintln!("{error}\nSee 'skep daemon --help'.");
            return ExitCode::from(125);
        }
    };
    if flags.flag("help") == Some(true) {
        print!("{}", flags::usage());
        return ExitCode::SUCCESS;
    }
    if flags.flag("version") == Some(true) {
        println!(
            "skep version {}, build {}",
            env!("CARGO_PKG_VERSION"),
            skep_objects::commit()
        );
        return ExitCode::SUCCESS;
    }
    match run(&flags) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("skep daemon: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(flags: &FlagValues) -> Result<(), StartError> {
    let mut config = Config::load(flags)?;
    let data_root = data_root::apply(&mut config, flags)?;
    if flags.flag("validate") == Some(true) {
        return validate(flags, &config);
    }
    remap::apply(&mut config)?;
    let logging = log::init(&config);
    if let Some(path) = config.file.as_ref().filter(|_| config.is_dockers_file) {
        tracing::info!(path = %path.display(), "settings are read from Docker's daemon.json; data is kept apart from Docker's");
    }
    for setting in &config.ignored {
        tracing::info!(
            setting,
            "dockerd setting does not apply to skep and is ignored"
        );
    }
    log_settings(&config);
    if let Err(error) = skep_runtime::open_files::raise() {
        tracing::warn!(%error, "raising the limit of open files failed");
    }
    let _data = DirLock::take(&config.engine.data_root)?;
    data_root.announce_and_record();
    let _exec = match config.engine.exec_root == config.engine.data_root {
        true => None,
        false => Some(DirLock::take(&config.engine.exec_root)?),
    };
    let _pid = PidFile::write(&config.pidfile)?;
    skep_adopt::recover(&config.engine.data_root)?;
    // Only now is it known whether the host is migrated.
    if config
        .engine
        .data_root
        .join(skep_adopt::settings::FILE)
        .exists()
    {
        config = Config::load_with_inherited(flags, &config.engine.data_root)?;
        data_root::apply(&mut config, flags)?;
        remap::apply(&mut config)?;
    }

    if let Some(score) = config.oom_score_adjust {
        std::fs::write("/proc/self/oom_score_adj", score.to_string())
            .map_err(|err| StartError::System("set oom_score_adj", err))?;
    }
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let runtime =
        runtime::build(processors).map_err(|err| StartError::System("start threads", err))?;
    let ended = match flags.flag("tear-down") {
        Some(true) => runtime.block_on(leave(config.engine)),
        _ => runtime.block_on(daemon(config, flags, &logging)),
    };
    runtime.shutdown_timeout(BLOCKING_THREADS_TIMEOUT);
    ended
}

/// `--validate`. `skep adopt` also asks with it which of dockerd's settings can be taken over.
fn validate(flags: &FlagValues, config: &Config) -> Result<(), StartError> {
    let Ok(dockerd) = std::env::var(skep_adopt::settings::VARIABLE) else {
        if rustix::process::geteuid().is_root() {
            Config::load_with_inherited(flags, &config.engine.data_root)?;
        }
        skep_upgrade::check_staged(&config.engine.data_root).map_err(StartError::Upgrade)?;
        println!("configuration OK");
        return Ok(());
    };
    let dockerd = serde_json::from_str(&dockerd)
        .map_err(|why| StartError::System("read dockerd's settings", why.into()))?;
    println!(
        "{}",
        serde_json::json!(Config::inheritance(flags, &dockerd)?)
    );
    Ok(())
}

/// Removes everything that skep set up on the host, except its data.
async fn leave(config: EngineConfig) -> Result<(), StartError> {
    let root = config.data_root.clone();
    let socket = config.exec_root.join(skep_proxy::SOCKET);
    if let Ok(mut proxy) = skep_proxy::Control::connect(&socket) {
        // One that does not hear it is gone.
        let _ = proxy.send(&skep_proxy::Command::Shutdown);
    }
    Engine::tear_down(config)
        .await
        .map_err(StartError::Engine)?;
    Ok(skep_adopt::prepare_package_removal(&root)?)
}

/// Opens everything, serves until shutdown, closes everything.
async fn daemon(
    mut config: Config,
    flags: &FlagValues,
    logging: &LogHandle,
) -> Result<(), StartError> {
    let mut signals =
        Signals::listen().map_err(|err| StartError::System("listen for signals", err))?;
    // Sockets first: what cannot be served must not be started.
    let listeners = log_phase("sockets", listener::bind_all(&config)).await?;
    let docker_paths = docker_paths::prepare(&mut config.engine)?;
    let engine = log_phase("engine", Engine::open(config.engine.clone())).await?;
    let sockets = listeners.iter().filter_map(listener::Listener::path);
    engine.remount_sockets(sockets.collect()).await;
    let facts = Arc::new(Facts::gather(&config));
    let local_engine = LocalEngine::new(&engine);
    let (setup, program) = features::register(&facts);
    let assembly = Assembly {
        state_dir: config.engine.data_root.join("swarm"),
        default_advertise_addr: config.swarm_default_advertise_addr.clone(),
        prefer_local_images: config.prefer_local_images,
        extras: config.service_extras.clone(),
        engine: local_engine.clone(),
        features: features::in_swarm(&setup, &config),
        state_labels: &[
            (
                skep_objects::UPGRADE_PENDING_LABEL,
                skep_upgrade::is_upgrade_pending,
            ),
            (skep_objects::ADOPT_PENDING_LABEL, skep_adopt::can_undo),
        ],
        migration_check: |root| Box::pin(skep_adopt::check::open_differences(root)),
    };
    let swarm = log_phase("swarm node", assembly.open(&engine)).await;
    let build = log_phase("build cache", builder::open(&engine, &facts)).await?;
    let parts = setup.finish(engine.clone(), swarm.clone());
    let api = Arc::new(Api::new(parts, features::ALL, facts.clone(), build));

    connect_parts(&api, &local_engine, &program);
    let stop = api.stopping.clone();
    docker_paths::spawn(docker_paths, &api, &stop);
    let dashboard = dashboard::spawn(&config, &api, &swarm, stop.clone());
    log_phase("dashboard", dashboard).await?;
    registry::spawn(&config, &api, &swarm, stop.clone()).await?;
    let features = features::spawn(&api, &stop);
    let server = serve::Server::spawn(api.clone(), listeners, stop.clone());
    let metrics = Metrics {
        engine: engine.clone(),
        swarm: swarm.clone(),
        facts,
    };
    let plugins_metrics = skep_async::spawn(metrics::plugins::serve(metrics.clone(), stop.clone()));
    let metrics = metrics::spawn(&config, metrics, stop.clone()).await;
    let heap = skep_async::spawn(heap::trim_when_idle());
    notify::ready();
    let watchdog = notify::spawn_watchdog(engine.clone());
    tracing::info!(
        pid = std::process::id(),
        "daemon has completed initialization"
    );
    while let Signal::Reload = signals.next().await {
        reload(flags, &api, logging);
    }
    tracing::info!("daemon is shutting down");
    let stop_containers = shutdown::stops_containers(&api).await;
    watchdog.abort();
    heap.abort();
    // A second signal forces an immediate exit.
    let close = async {
        stop.cancel();
        api.build.shutdown().await;
        // Commands after a backup need their containers.
        let _ = features.await;
        server.drain(OPEN_REQUESTS_TIMEOUT).await;
        if stop_containers {
            shutdown::stop_users_of_replicated(&engine).await;
        }
        swarm.shutdown().await;
        engine.shutdown(stop_containers).await;
        if let Some(metrics) = metrics {
            metrics.abort();
        }
        // It has told its plugins by now, or will not.
        let _ = plugins_metrics.await;
    };
    tokio::select! {
        () = close => {}
        () = signals.wait_for_second_end() => tracing::warn!("daemon exits immediately after a second signal"),
    }
    Ok(())
}

/// Gives the parts that were opened before the API what they need of it.
fn connect_parts(api: &Arc<Api>, local_engine: &LocalEngine, program: &program::OwnProgram) {
    let member = api.swarm.clone();
    let identity = move || https::shown_to_registries(&member);
    api.images().set_swarm(SwarmMember::new(identity));
    let inside = api.clone();
    local_engine.set_dial(move || server::dial(inside.clone()));
    program.api.get_or_init(|| Arc::downgrade(api));
}

/// Runs a part of the daemon's start. The log shows which one is under way, and how long each took.
async fn log_phase<T>(phase: &'static str, work: impl Future<Output = T>) -> T {
    tracing::debug!(phase, "daemon startup phase started");
    let start = Instant::now();
    let done = work.await;
    tracing::debug!(phase, duration = ?start.elapsed(), "daemon startup phase finished");
    done
}

fn log_settings(config: &Config) {
    let mut config = config.clone();
    let proxies = &mut config.engine.registries.proxies;
    for proxy in [&mut proxies.http, &mut proxies.https] {
        *proxy = mask_password(proxy);
    }
    tracing::debug!(?config, "daemon starts with these settings");
}

/// SIGHUP: what may change while running is taken from daemon.json, and an event says so.
fn reload(flags: &FlagValues, api: &Api, logging: &LogHandle) {
    match Config::load_with_inherited(flags, &api.engine.config().data_root) {
        Ok(config) => {
            logging.set(&config);
            api.engine.reload(&config.engine);
            let attributes = api.facts.reload(&config);
            api.engine
                .events()
                .publish("daemon", "reload", api.facts.id(), attributes);
            tracing::info!("configuration reloaded");
        }
        Err(error) => {
            tracing::error!(%error, "reloading the configuration failed, keeping the old one")
        }
    }
}
