//! Tasks that install a plugin on their node. A node has one plugin of a service, however many tasks the
//! service has had there; the last of them removes it.

use std::sync::Arc;

use skep_async_trait::async_trait;
use skep_engine::{EngineError, ManagedPlugins, PluginRequest};
use skep_image::RegistryAuth;
use skep_objects::ErrorKind;
use skep_objects::api::plugin::PluginPrivilege;
use skep_objects::api::service::PluginSpec;
use skep_objects::reference::Reference;
use skep_objects::swarmkit::{GenericRuntimeSpec, LogSubscriptionOptions, Task};

use super::Host;
use crate::executor::{Controller, LogStream, RuntimeStatus, TaskError};

/// How long a plugin may take to listen, and for each call.
const TIMEOUT_SECONDS: u64 = 30;

/// Controls one task whose runtime is a plugin.
pub(super) struct PluginController {
    host: Arc<Host>,
    task_id: String,
    service_id: String,
    /// None where this node does not know what is to be installed.
    spec: Option<PluginSpec>,
}

impl PluginController {
    pub(super) fn new(host: Arc<Host>, task: &Task, runtime: &GenericRuntimeSpec) -> Self {
        let service_id = task.service_id.to_string();
        let mut users = host.plugin_tasks.lock();
        let tasks = users.entry(service_id.clone()).or_default();
        tasks.insert(task.id.clone());
        drop(users);
        Self {
            host,
            task_id: task.id.clone(),
            service_id,
            spec: PluginSpec::of_generic(runtime),
        }
    }

    fn plugins(&self) -> &ManagedPlugins {
        self.host.engine.managed_plugins()
    }

    fn spec(&self) -> Result<&PluginSpec, TaskError> {
        let unknown = || TaskError::Fatal("unsupported runtime".to_owned());
        self.spec.as_ref().ok_or_else(unknown)
    }

    /// The plugin's name on this node, and where it comes from.
    fn names(&self) -> Result<(Reference, Reference), TaskError> {
        let spec = self.spec()?;
        let parse = |text: &str| -> Result<Reference, TaskError> {
            let bad = |error| {
                TaskError::Fatal(format!("error parsing remote reference {text:?}: {error}"))
            };
            Ok(Reference::parse(text).map_err(bad)?.or_latest())
        };
        let remote = parse(&spec.remote)?;
        let name = match spec.name.as_str() {
            "" => parse(&remote.canonical_name())?,
            name => parse(name)?,
        };
        Ok((name, remote))
    }

    fn name(&self) -> Result<String, TaskError> {
        Ok(self.names()?.0.familiar())
    }
}

fn fatal(error: EngineError) -> TaskError {
    TaskError::Fatal(error.to_string())
}

#[async_trait]
impl Controller for PluginController {
    async fn update(&self, _task: &Task) {}

    async fn prepare(&self) -> Result<(), TaskError> {
        let (name, remote) = self.names()?;
        let spec = self.spec()?;
        let privileges = spec.privileges.iter().map(|granted| PluginPrivilege {
            name: granted.name.clone(),
            description: granted.description.clone(),
            value: Some(granted.value.clone()),
        });
        let request = PluginRequest {
            remote,
            auth: RegistryAuth::default(),
            privileges: privileges.collect(),
            env: spec.env.clone(),
            service_id: self.service_id.clone(),
        };
        self.plugins().provide(&name, request).await.map_err(fatal)
    }

    async fn start(&self) -> Result<(), TaskError> {
        let (name, plugins) = (self.name()?, self.plugins());
        let is_enabled = plugins.inspect(&name).map_err(fatal)?.enabled;
        let changed = match (is_enabled, self.spec()?.disabled) {
            (true, true) => plugins.disable(&name, false).await,
            (false, false) => plugins.enable(&name, TIMEOUT_SECONDS).await,
            _ => Ok(()),
        };
        changed.map_err(fatal)
    }

    async fn wait(&self) -> Result<(), TaskError> {
        let (name, is_disabled) = (self.name()?, self.spec()?.disabled);
        // Before the first check, so that no change is missed.
        let (_, mut events) = self.host.engine.events().subscribe();
        loop {
            let why = match self.plugins().inspect(&name) {
                Err(_) => "plugin removed",
                Ok(plugin) if plugin.enabled && is_disabled => "plugin enabled",
                Ok(plugin) if !plugin.enabled && !is_disabled => "plugin disabled",
                Ok(_) => {
                    // Lost events also trigger another check.
                    while events
                        .recv()
                        .await
                        .is_ok_and(|event| event.kind != "plugin")
                    {}
                    continue;
                }
            };
            return Err(TaskError::Fatal(why.to_owned()));
        }
    }

    async fn shutdown(&self) -> Result<(), TaskError> {
        // Containers of this node may still use it; it goes with the last task.
        Ok(())
    }

    async fn remove(&self) -> Result<(), TaskError> {
        let is_last = {
            let mut users = self.host.plugin_tasks.lock();
            let tasks = users.entry(self.service_id.clone()).or_default();
            tasks.remove(&self.task_id);
            let is_last = tasks.is_empty();
            if is_last {
                users.remove(&self.service_id);
            }
            is_last
        };
        self.host.release(&self.task_id).await;
        if !is_last {
            return Ok(());
        }
        remove_of_service(self.plugins(), &self.service_id).await
    }

    async fn status(&self) -> RuntimeStatus {
        RuntimeStatus::default()
    }

    async fn logs(&self, _options: &LogSubscriptionOptions) -> Result<LogStream, TaskError> {
        Err(TaskError::Fatal(
            "a plugin writes to the log of its daemon".to_owned(),
        ))
    }
}

/// Removes what a service has installed.
async fn remove_of_service(plugins: &ManagedPlugins, service_id: &str) -> Result<(), TaskError> {
    for (id, service) in plugins.of_services() {
        if service == service_id {
            match plugins.remove(&id, true).await {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(fatal(error)),
                _ => {}
            }
        }
    }
    Ok(())
}

impl Host {
    /// Removes the plugins of services that have no task here.
    pub(super) async fn retain_plugins(&self) {
        let plugins = self.engine.managed_plugins();
        for (id, service) in plugins.of_services() {
            if self.plugin_tasks.lock().contains_key(&service) {
                continue;
            }
            if let Err(error) = plugins.remove(&id, true).await {
                tracing::warn!(%error, plugin.id = %id, "removing the plugin of a former service failed");
            }
        }
    }
}
