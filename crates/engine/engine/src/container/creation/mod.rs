//! Creates containers. Everything is checked before anything is created.

mod endpoints;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use skep_objects::api::container::{Config, HostConfig};
use skep_objects::ids::{new_hex_id, short_id};
use skep_plugin::Plugins;

use self::endpoints::{network_name, wanted_endpoints};
use crate::background::{Background, blocking};
use crate::config::EngineConfig;
use crate::container::files::images::ContainerImages;
use crate::container::files::mounts::{Mounts, PlannedMount};
use crate::container::files::working_dir;
use crate::container::networking::{Networking, ports};
use crate::container::spec::{conflicts, defaults, merge, name, validate};
use crate::container::{Container, Containers, shared_namespace};
use crate::error::{EngineError, Result};
use crate::interface::{CreateContainer, CreatedContainer, ManagedContainer};
use crate::metrics::Metrics;
use crate::record::{self, Record, RunState, TaskRecord};
use crate::settings::Settings;
use crate::{paths, timestamp};

/// Creates containers.
#[derive(Debug)]
pub(crate) struct Creation {
    pub config: Arc<EngineConfig>,
    pub settings: Arc<Settings>,
    pub containers: Arc<Containers>,
    pub images: Arc<ContainerImages>,
    pub mounts: Arc<Mounts>,
    pub networking: Arc<Networking>,
    pub plugins: Plugins,
    pub metrics: Arc<Metrics>,
    pub background: Arc<Background>,
}

impl Creation {
    pub(crate) async fn create(
        self: &Arc<Self>,
        request: CreateContainer,
    ) -> Result<CreatedContainer> {
        let begun = Instant::now();
        let creation = self.clone();
        let created = blocking(move || creation.create_now(request)).await??;
        self.metrics.containers.create.since(begun);
        Ok(created)
    }

    fn create_now(&self, request: CreateContainer) -> Result<CreatedContainer> {
        let CreateContainer {
            name,
            mut config,
            mut host_config,
            networking_config,
            platform,
            has_writable_submounts,
            managed,
        } = request;
        if !name.is_empty() {
            name::validate(&name)?;
        }
        let image = self.images.hold(&config.image, &platform)?;
        let mut warnings = validate::early(&config, &mut host_config)?;
        conflicts::check(&config, &host_config)?;
        ports::expose_published(&mut config, &host_config);
        merge::merge(&mut config, &image.config)?;
        if !config.working_dir.is_empty() {
            config.working_dir = paths::clean(&config.working_dir);
        }
        if config.network_disabled && matches!(host_config.network_mode.as_str(), "" | "default") {
            "none".clone_into(&mut host_config.network_mode);
        }
        let settings = self.settings.current();
        defaults::fill(&mut host_config, &settings);
        if managed.is_some() {
            defaults::limit_task_log(&mut host_config.log_config);
        }
        warnings.extend(validate::late(
            &config,
            &host_config,
            &settings,
            &self.plugins,
        )?);
        let id = new_hex_id();
        self.settle_names(&mut config, &mut host_config, &id)?;
        let endpoints = wanted_endpoints(&host_config, &networking_config, managed.as_ref())?;
        let endpoints = self.networking.networks.by_name(endpoints);
        let plan = self
            .mounts
            .plan(&config, &host_config, has_writable_submounts)?;
        let (path, args) = command(&config);
        let name = self.take_name(name.trim_start_matches('/'), &id)?;
        let record = Record {
            id: id.clone(),
            name: name.clone(),
            created: timestamp::text(SystemTime::now()),
            image: config.image.clone(),
            image_id: image.id.clone(),
            config,
            host_config,
            endpoints,
            path,
            args,
            task: managed.as_ref().map(task_record),
            ..Record::default()
        };
        match self.make(record, plan, managed) {
            Ok(container) => {
                container.publish_event("create", BTreeMap::new());
                Ok(CreatedContainer { id, warnings })
            }
            Err(error) => {
                self.containers.release(&name, &id);
                Err(error)
            }
        }
    }

    /// Writes a container to disk and registers it. A failure undoes all steps.
    fn make(
        &self,
        mut record: Record,
        plan: Vec<PlannedMount>,
        managed: Option<ManagedContainer>,
    ) -> Result<Arc<Container>> {
        let dir = self.config.data_root.join("containers").join(&record.id);
        let bundle = self.config.exec_root.join("containers").join(&record.id);
        std::fs::create_dir(&dir).map_err(EngineError::io("create", &dir))?;
        let _images: Vec<_> = plan.iter().map(|planned| planned.image.clone()).collect();
        let made = (|| {
            for part in ["upper", "work", "rootfs"] {
                std::fs::create_dir(dir.join(part))
                    .map_err(EngineError::io("create", dir.join(part)))?;
            }
            record.mounts = self.mounts.make(plan, &record)?;
            self.mounts.fill_volumes(&record)?;
            working_dir::make(&self.images, &record, &dir)?;
            record.save_new(&dir)
        })();
        if let Err(error) = made {
            self.mounts.unmake(&record);
            let _ = skep_image::tree::remove_all(&dir);
            return Err(error);
        }
        // The record is not synced. A power loss before it reaches the disk loses the whole container.
        let new = dir.clone();
        self.background.tasks.spawn_blocking(move || {
            if let Err(error) = record::sync_new(&new) {
                tracing::warn!(%error, "syncing the record of a new container to disk failed");
            }
        });
        let state = RunState::default();
        let events = self.containers.events.clone();
        let container = Container::new(dir, bundle, record, state, events);
        container.live().files = managed.map(|managed| managed.files).unwrap_or_default();
        Ok(self.containers.insert(container))
    }

    fn take_name(&self, wanted: &str, id: &str) -> Result<String> {
        if !wanted.is_empty() {
            self.containers.reserve(wanted, id)?;
            return Ok(wanted.to_owned());
        }
        for attempt in 0..8 {
            let name = name::invent(attempt);
            if self.containers.reserve(&name, id).is_ok() {
                return Ok(name);
            }
        }
        let name = short_id(id).to_owned();
        self.containers.reserve(&name, id)?;
        Ok(name)
    }

    /// Sets the host name and resolves the ids of containers whose namespaces are shared.
    fn settle_names(&self, config: &mut Config, host: &mut HostConfig, id: &str) -> Result<()> {
        if host.network_mode == "host" || host.uts_mode == "host" {
            if config.hostname.is_empty() {
                let name = rustix::system::uname();
                config.hostname = name.nodename().to_string_lossy().into_owned();
            }
        } else if config.hostname.is_empty() {
            short_id(id).clone_into(&mut config.hostname);
        }
        self.networking.find_linked(
            &host.network_mode,
            host.links.as_deref().unwrap_or_default(),
        )?;
        for mode in [&mut host.ipc_mode, &mut host.pid_mode] {
            if let Some(other) = shared_namespace(mode) {
                // This is no "not found" error, because clients would conclude that the image is
                // missing.
                let other = self
                    .containers
                    .find(other)
                    .map_err(|error| EngineError::invalid(error.to_string()))?;
                *mode = format!("container:{}", other.id);
            }
        }
        // The container whose network is shared need not exist before the start.
        if let Some(other) = shared_namespace(&host.network_mode)
            && let Ok(other) = self.containers.find(other)
        {
            host.network_mode = format!("container:{}", other.id);
            (config.hostname, config.domainname) = other.with(|record, _| {
                let theirs = &record.config;
                (theirs.hostname.clone(), theirs.domainname.clone())
            });
        }
        Ok(())
    }
}

/// The program and its arguments.
fn command(config: &Config) -> (String, Vec<String>) {
    let entrypoint = config.entrypoint.iter().flatten();
    let mut words = entrypoint.chain(config.cmd.iter().flatten()).cloned();
    (words.next().unwrap_or_default(), words.collect())
}

fn task_record(managed: &ManagedContainer) -> TaskRecord {
    TaskRecord {
        task_id: managed.task_id.clone(),
        service_id: managed.service_id.clone(),
        service_name: managed.service_name.clone(),
        swarm_networks: managed.networks.iter().map(network_name).collect(),
        has_files: !managed.files.is_empty(),
    }
}
