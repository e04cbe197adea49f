//! Assembles an engine, and restores the containers that the last daemon left.

use std::sync::Arc;

use skep_image::{ImageEvent, Images};
use skep_plugin::Plugins;

use super::image_users::ContainerImageUsers;
use super::{Engine, directories};
use crate::background::Background;
use crate::config::EngineConfig;
use crate::container::confinement::apparmor;
use crate::container::{
    Bundles, ContainerImages, Containers, Creation, Execs, Files, Lifecycle, MemoryFiles, Mounts,
    Networking, PluginPrograms, Steps, Streams, Views, own_cgroup_parent,
};
use crate::error::{EngineError, Result};
use crate::events::Events;
use crate::instance;
use crate::network::{ConnectedContainers, Networks};
use crate::plugin::ManagedPlugins;
use crate::settings::Settings;
use crate::volume::Volumes;

/// Reads what is on disk and takes over the containers that still run; starts none.
pub(super) async fn open(mut config: EngineConfig) -> Result<Engine> {
    let directory = directories::take(&config)?;
    if config.cgroup_parent.is_empty() {
        config.cgroup_parent = own_cgroup_parent(&instance::name(&config)?);
    }
    let events = Events::new();
    let images = open_images(&config, &events)?;
    let config = Arc::new(config);
    let plugins = plugins(&config);
    let root = config.data_root.join("volumes");
    let volumes = Volumes::open(root, events.clone(), plugins.clone())?;
    let networking = Arc::new(Networking {
        networks: Networks::open(config.clone(), events.clone(), plugins.clone()).await?,
        containers: Arc::new(Containers::new(events.clone())),
        metrics: Arc::default(),
        background: Arc::new(Background::new(directory)),
        config,
    });
    let connected: Arc<dyn ConnectedContainers> = networking.clone();
    networking
        .networks
        .set_containers(Arc::downgrade(&connected));
    let users = ContainerImageUsers(networking.containers.clone());
    images.set_users(Arc::new(users));
    let engine = assemble(networking, images, volumes, events, plugins);
    // Containers that run may use them.
    engine.managed_plugins.restore().await?;
    engine.lifecycle.restore().await?;
    let plugins = engine.plugins.clone();
    engine
        .background
        .spawn(async move { plugins.survey().await });
    engine.networks.sweep(&engine.background).await;
    engine.background.restored.cancel();
    engine.background.tasks.spawn_blocking(apparmor::prepare);
    Ok(engine)
}

/// Gives each part what it needs, the lower ones first.
fn assemble(
    networking: Arc<Networking>,
    images: Images,
    volumes: Volumes,
    events: Events,
    plugins: Plugins,
) -> Engine {
    let Networking {
        config,
        containers,
        networks,
        metrics,
        background,
    } = &*networking;
    let settings = Arc::new(Settings::new(config.clone()));
    let execs = Arc::new(Execs::default());
    let container_images = Arc::new(ContainerImages::new(images.clone(), config));
    let mounts = mounts(&networking, &container_images, &volumes);
    let bundles = bundles(
        &networking,
        &settings,
        &container_images,
        &volumes,
        &plugins,
    );
    let streams = streams(&networking, &settings, &execs, &container_images, &plugins);
    Engine {
        creation: Arc::new(Creation {
            config: config.clone(),
            settings: settings.clone(),
            containers: containers.clone(),
            images: container_images.clone(),
            mounts: mounts.clone(),
            networking: networking.clone(),
            plugins: plugins.clone(),
            metrics: metrics.clone(),
            background: background.clone(),
        }),
        files: Arc::new(Files {
            config: config.clone(),
            containers: containers.clone(),
            images: container_images.clone(),
            volumes: volumes.clone(),
            metrics: metrics.clone(),
        }),
        views: Arc::new(Views {
            config: config.clone(),
            containers: containers.clone(),
            execs,
            images: container_images.clone(),
            networking: networking.clone(),
        }),
        steps: steps(&networking, &bundles),
        managed_plugins: managed_plugins(&bundles, &plugins, &images, &events),
        lifecycle: Arc::new(Lifecycle {
            config: config.clone(),
            settings: settings.clone(),
            containers: containers.clone(),
            bundles,
            images: container_images,
            mounts,
            networking: networking.clone(),
            streams: streams.clone(),
            metrics: metrics.clone(),
            background: background.clone(),
        }),
        streams,
        images,
        volumes,
        networks: networks.clone(),
        events,
        plugins,
        metrics: metrics.clone(),
        config: config.clone(),
        settings,
        containers: containers.clone(),
        background: background.clone(),
        networking,
    }
}

fn streams(
    networking: &Arc<Networking>,
    settings: &Arc<Settings>,
    execs: &Arc<Execs>,
    images: &Arc<ContainerImages>,
    plugins: &Plugins,
) -> Arc<Streams> {
    Arc::new(Streams {
        config: networking.config.clone(),
        settings: settings.clone(),
        containers: networking.containers.clone(),
        execs: execs.clone(),
        images: images.clone(),
        networking: networking.clone(),
        plugins: plugins.clone(),
        background: networking.background.clone(),
    })
}

fn managed_plugins(
    bundles: &Arc<Bundles>,
    plugins: &Plugins,
    images: &Images,
    events: &Events,
) -> ManagedPlugins {
    let programs = PluginPrograms {
        bundles: bundles.clone(),
    };
    let background = &bundles.networking.background;
    ManagedPlugins::new(programs, plugins, images, events, background)
}

fn steps(networking: &Arc<Networking>, bundles: &Arc<Bundles>) -> Arc<Steps> {
    Arc::new(Steps {
        bundles: bundles.clone(),
        networking: networking.clone(),
        background: networking.background.clone(),
    })
}

fn mounts(
    networking: &Networking,
    images: &Arc<ContainerImages>,
    volumes: &Volumes,
) -> Arc<Mounts> {
    Arc::new(Mounts {
        config: networking.config.clone(),
        containers: networking.containers.clone(),
        images: images.clone(),
        volumes: volumes.clone(),
    })
}

fn bundles(
    networking: &Arc<Networking>,
    settings: &Arc<Settings>,
    images: &Arc<ContainerImages>,
    volumes: &Volumes,
    plugins: &Plugins,
) -> Arc<Bundles> {
    Arc::new(Bundles {
        config: networking.config.clone(),
        settings: settings.clone(),
        containers: networking.containers.clone(),
        images: images.clone(),
        volumes: volumes.clone(),
        memory_files: MemoryFiles::new(&networking.config.exec_root),
        networking: networking.clone(),
        plugins: plugins.clone(),
    })
}

/// The plugins of this host. This daemon's own plugins take precedence over host-wide ones.
fn plugins(config: &EngineConfig) -> Plugins {
    let mut places = config.plugins.clone();
    places
        .directories
        .insert(0, config.exec_root.join("plugins"));
    Plugins::new(places)
}

/// Opens the image store; its events go among the others.
fn open_images(config: &EngineConfig, events: &Events) -> Result<Images> {
    let images = Images::open(&config.data_root.join("image"), config.registries.clone())
        .map_err(|error| EngineError::refused(error.kind(), error.to_string()))?;
    let events = events.clone();
    images.set_events(move |event: ImageEvent| {
        let mut attributes = event.labels;
        attributes.insert("name".to_owned(), event.name);
        events.publish("image", event.action, &event.id, attributes);
    });
    Ok(images)
}
