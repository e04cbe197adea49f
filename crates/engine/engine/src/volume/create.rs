//! Makes volumes, by the local driver or a plugin.

use std::collections::BTreeMap;
use std::time::SystemTime;

use skep_lease::DRIVER;
use skep_objects::api::volume::{Volume, VolumeCreate};
use skep_objects::ids::new_hex_id;
use skep_plugin::PluginError;
use skep_plugin::volume::VolumeDriver;

use super::plugin_mounts::{PluginMounts, wait};
use super::{ANONYMOUS, Entry, VolumeRecord, Volumes, joined, options, plugin_view, validate_name};
use crate::error::{EngineError, Result};
use crate::timestamp;

impl Volumes {
    /// Makes a volume, or returns the one of that name when driver and options are the same.
    ///
    /// # Errors
    /// The name, driver or options are not valid.
    pub async fn create(&self, request: VolumeCreate) -> Result<Volume> {
        let anonymous = request.name.is_empty();
        let volumes = self.clone();
        skep_async::spawn_blocking(move || volumes.create_now(request, anonymous, None))
            .await
            .map_err(joined)?
    }

    /// As [`Volumes::create`]; `user` holds it from its creation. Blocks.
    pub(crate) fn create_now(
        &self,
        mut request: VolumeCreate,
        anonymous: bool,
        user: Option<&str>,
    ) -> Result<Volume> {
        if request.name.is_empty() {
            request.name = new_hex_id();
        }
        if anonymous {
            let labels = request.labels.get_or_insert_default();
            labels.insert(ANONYMOUS.to_owned(), String::new());
        }
        let name = request.name.clone();
        self.in_turn(&name, || {
            self.refuse_name_of_swarm(&name)?;
            match self.is_for_image(&request)? {
                true => self.create_image(request, user),
                false => self.create_elsewhere(request, user),
            }
        })
    }

    fn create_elsewhere(&self, request: VolumeCreate, user: Option<&str>) -> Result<Volume> {
        match self.driver_for(&request)? {
            Some(driver) => self.create_by_plugin(&driver, request, user),
            None => self.create_local(request, user),
        }
    }

    fn create_local(&self, request: VolumeCreate, user: Option<&str>) -> Result<Volume> {
        let name = &request.name;
        validate_name(name)?;
        let options = request.driver_opts.clone().unwrap_or_default();
        options::validate(name, &options)?;
        let mut known = self.known();
        if let Some(entry) = known.get_mut(name) {
            if !options.is_empty() && entry.record.options != request.driver_opts {
                return Err(EngineError::conflict(format!(
                    "a volume named \"{name}\" already exists with different options: volume already exists"
                )));
            }
            entry.users.extend(user.map(str::to_owned));
            return Ok(self.view(&entry.record));
        }
        drop(known);
        let data = self.data_dir(name);
        std::fs::create_dir_all(&data).map_err(EngineError::io("create", &data))?;
        let record = self.register(request, "", user)?;
        Ok(self.view(&record))
    }

    /// Whether a request means a volume of the driver `skep`: by its driver, or by the name of such a volume.
    fn is_for_image(&self, request: &VolumeCreate) -> Result<bool> {
        let known = self.known();
        let known = known.get(&request.name).map(|entry| &entry.record);
        match (request.driver.as_str(), known) {
            (DRIVER, Some(known)) if !known.is_image() => Err(taken(&request.name, &known.driver)),
            ("" | DRIVER, Some(known)) => Ok(known.is_image()),
            (_, Some(known)) if known.is_image() => Err(taken(&request.name, DRIVER)),
            (driver, _) => Ok(driver == DRIVER),
        }
    }

    /// Writes the record of a new volume, and lets others see it.
    pub(super) fn register(
        &self,
        request: VolumeCreate,
        driver: &str,
        user: Option<&str>,
    ) -> Result<VolumeRecord> {
        let record = VolumeRecord {
            name: request.name,
            created: timestamp::text_in_seconds(SystemTime::now()),
            labels: request.labels,
            options: request.driver_opts.filter(|options| !options.is_empty()),
            driver: driver.to_owned(),
            ..VolumeRecord::default()
        };
        self.enter(record, user)
    }

    /// The same for a record that is ready.
    pub(super) fn enter(&self, record: VolumeRecord, user: Option<&str>) -> Result<VolumeRecord> {
        let (dir, driver) = (self.dir(&record.name), record.driver.as_str());
        std::fs::create_dir_all(&dir).map_err(EngineError::io("create", &dir))?;
        record.save(&dir)?;
        let mut entry = Entry::of(record.clone());
        if !driver.is_empty() && driver != DRIVER {
            entry.by_plugin = Some(PluginMounts::load(&self.0.plugins, driver, &dir));
        }
        entry.users.extend(user.map(str::to_owned));
        self.known().insert(record.name.clone(), entry);
        self.event("create", &record.name, BTreeMap::new());
        Ok(record)
    }

    /// The plugin that has a volume or is to make it; none where that is the local driver.
    fn driver_for(&self, request: &VolumeCreate) -> Result<Option<VolumeDriver>> {
        let (name, asked) = (&request.name, request.driver.as_str());
        let plugins = &self.0.plugins;
        let known = self
            .known()
            .get(name)
            .map(|entry| entry.record.driver.clone());
        match (asked, known) {
            ("" | "local", Some(driver)) if driver.is_empty() => Ok(None),
            ("local", None) => Ok(None),
            ("", None) => Ok(wait(self.find_driver(name))),
            ("", Some(driver)) => {
                let driver = wait(VolumeDriver::wait_for(plugins, &driver));
                driver.map(Some).map_err(|error| no_driver(name, &error))
            }
            ("local", Some(driver)) => Err(taken(name, &driver)),
            (asked, known) => {
                let driver = wait(VolumeDriver::get(plugins, asked));
                let driver = driver.map_err(|error| no_driver(name, &error))?;
                match known {
                    Some(known) if known != driver.name() => Err(taken(name, &known)),
                    _ => Ok(Some(driver)),
                }
            }
        }
    }

    /// The plugin that has a volume of which this host has no record: another host may have made it.
    pub(super) async fn find_driver(&self, name: &str) -> Option<VolumeDriver> {
        let drivers = VolumeDriver::all(&self.0.plugins).await.into_iter();
        let asked = drivers.map(|driver| async move { driver.has(name).await.then_some(driver) });
        let found = futures::future::join_all(asked).await;
        found.into_iter().flatten().next()
    }

    fn create_by_plugin(
        &self,
        driver: &VolumeDriver,
        request: VolumeCreate,
        user: Option<&str>,
    ) -> Result<Volume> {
        let name = request.name.clone();
        let failed = |error: PluginError| {
            EngineError::refused(error.kind(), format!("create {name}: {error}"))
        };
        if wait(driver.inspect(&name)).map_err(failed)?.is_none() {
            let options = request.driver_opts.clone().unwrap_or_default();
            wait(driver.create(&name, &options)).map_err(failed)?;
        }
        let known = self.known().get_mut(&name).map(|entry| {
            entry.users.extend(user.map(str::to_owned));
            entry.record.clone()
        });
        let record = match known {
            Some(record) => record,
            None => self.register(request, driver.name(), user)?,
        };
        let found = wait(driver.inspect(&name)).ok().flatten();
        let scope = wait(driver.scope());
        let found = found.unwrap_or_default();
        Ok(plugin_view::view(driver, scope, Some(&record), found))
    }
}

fn no_driver(name: &str, error: &PluginError) -> EngineError {
    let driver = match error {
        PluginError::NotFound(driver) | PluginError::Disabled(driver) => driver,
        _ => return EngineError::refused(error.kind(), format!("create {name}: {error}")),
    };
    let text = format!("create {name}: error looking up volume plugin {driver}: {error}");
    EngineError::refused(error.kind(), text)
}

fn taken(name: &str, driver: &str) -> EngineError {
    let driver = if driver.is_empty() { "local" } else { driver };
    EngineError::conflict(format!(
        "create {name}: driver '{driver}' already has volume '{name}': volume name must be unique"
    ))
}
