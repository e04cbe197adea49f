//! Writes the bundle of a container that is about to start. Everything is resolved and checked here.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use skep_image::layered_root::LayeredRoot;
use skep_runtime::shim::{OverlaySpec, ShimSpec};

use super::{Bundles, fresh_bundle, resolve_user, secret_variables};
use crate::config::EngineConfig;
use crate::container::Container;
use crate::container::confinement::{Confinement, apparmor, relabel};
use crate::container::files::rootfs::clear_volatile_mark;
use crate::container::files::{etc_files, mount_id, mounts};
use crate::container::networking::links::Link;
use crate::container::spec::{oci, remap};
use crate::disk::save_json;
use crate::error::{EngineError, Result};
use crate::interface::InMemoryFile;
use crate::record::Record;

/// What a container is started from.
pub(in crate::container) struct Preparation {
    pub bundles: Arc<Bundles>,
    pub container: Arc<Container>,
    pub record: Record,
    pub files: Vec<InMemoryFile>,
    pub netns: Option<PathBuf>,
    pub brings_netns: bool,
    pub addresses: Vec<IpAddr>,
    pub resolver: etc_files::Resolver,
}

impl Preparation {
    pub fn write(mut self) -> Result<()> {
        self.check_binds()?;
        self.mount_volumes()?;
        if remap::map_of(&self.record.host_config, &self.bundles.config).is_some() {
            let volumes = &self.bundles.volumes;
            let has_device = |name: &str| volumes.has_device(name).unwrap_or(false);
            remap::map_mounts(&mut self.record, has_device)?;
        }
        let settings = self.bundles.settings.current();
        let lower = self.bundles.images.layers_of(&self.record.image_id)?;
        mount_id::provide(&self.bundles.config.data_root, &self.record.id);
        fresh_bundle(&self.container.bundle)?;
        clear_volatile_mark(&self.container.dir)?;
        let confinement = self.write_specification(&settings, &lower)?;
        self.write_shim_spec(&settings, lower, confinement)
    }

    /// Writes the OCI configuration, and the files that it mounts. Returns what it says to security modules.
    fn write_specification(
        &self,
        settings: &EngineConfig,
        lower: &[PathBuf],
    ) -> Result<Confinement> {
        let (bundles, record, dir) = (&self.bundles, &self.record, &self.container.dir);
        let host = &record.host_config;
        let layers = std::iter::once(dir.join("upper")).chain(lower.iter().cloned());
        let groups = host.group_add.as_deref().unwrap_or_default();
        let user = resolve_user(&LayeredRoot::new(layers), &record.config.user, groups)?;
        let mut files = self.etc(&bundles.networking.linked(record))?;
        let ids = remap::map_of(host, &bundles.config);
        let is_variable =
            |it: &InMemoryFile| it.path.starts_with(skep_objects::secret_variables::PREFIX);
        let (variables, mounted): (Vec<_>, Vec<_>) =
            self.files.iter().cloned().partition(is_variable);
        files.extend(bundles.memory_files.put(&record.id, &mounted, ids)?);
        let init = host.init.unwrap_or(settings.init);
        if init {
            files.push(init_file(settings));
        }
        let confinement = bundles.confinement(record)?;
        apparmor::ensure(&confinement.profile)?;
        relabel::mounts(record, &files, &confinement.mount_label)?;
        let mut spec = oci::specification(&oci::SpecInputs {
            record,
            rootfs: &dir.join("rootfs"),
            netns: self.netns.clone(),
            joined: self.joined()?,
            hostname: &self.hostname()?,
            user: &user,
            cgroup: bundles.cgroup(record),
            files,
            default_ulimits: &settings.default_ulimits,
            init,
            cdi_dirs: &settings.cdi_spec_dirs,
            link_env: bundles.networking.link_env(record),
            ids,
            brings_netns: self.brings_netns,
            confinement: &confinement,
            is_external: settings.external_runtime(&host.runtime).is_some(),
        })?;
        secret_variables::fill_in(&mut spec, &variables, &self.container.bundle)?;
        save_json(&self.container.bundle.join("config.json"), &spec, false)?;
        Ok(confinement)
    }

    /// Writes what the shim has to know beyond the OCI configuration.
    fn write_shim_spec(
        &self,
        settings: &EngineConfig,
        lower: Vec<PathBuf>,
        confinement: Confinement,
    ) -> Result<()> {
        let (record, dir) = (&self.record, &self.container.dir);
        let host = &record.host_config;
        let capabilities = oci::for_container(host)?;
        let external = settings.runtime_call(&host.runtime);
        let marks = self.bundles.images.marks();
        let filters = settings.exec_root.join("seccomp");
        let shim = ShimSpec {
            id: record.id.clone(),
            terminal: record.config.tty,
            console_size: console_size(host.console_size),
            open_stdin: record.config.open_stdin,
            stdin_once: record.config.stdin_once,
            log: crate::logs::spec(
                record,
                dir,
                &self.bundles.plugins,
                &settings.exec_root,
                &self.bundles.config.data_root,
            )?,
            overlay: Some(OverlaySpec {
                lower: lower.into_iter().chain([marks]).collect(),
                upper: Some(dir.join("upper")),
                work: Some(dir.join("work")),
                label: confinement.mount_label,
                is_unmarked: false,
                is_volatile: host.auto_remove,
            }),
            seccomp_filter: oci::seccomp_filter(host, &capabilities, &filters)?,
            external,
        };
        shim.save(&self.container.bundle)
            .map_err(|error| EngineError::Start(error.to_string()))
    }

    /// A container that shares another one's network also shares its host name.
    fn hostname(&self) -> Result<String> {
        match oci::shared(&self.record.host_config.network_mode) {
            None => Ok(self.record.config.hostname.clone()),
            Some(other) => {
                let other = self.bundles.containers.find(other)?;
                Ok(other.with(|record, _| record.config.hostname.clone()))
            }
        }
    }

    /// Checks the bind mounts again, because a source may have disappeared since the container was
    /// created.
    fn check_binds(&mut self) -> Result<()> {
        let settings = self.bundles.settings.current();
        let mounts = self.record.mounts.iter_mut();
        for mount in mounts.filter(|mount| mount.point.kind == "bind") {
            if let Some((_, own)) = settings
                .bind_aliases
                .iter()
                .find(|(alias, _)| *alias == mount.source)
            {
                mount.source.clone_from(own);
                // As for any other source in the data root, unmounts have to reach the container.
                mount.own_propagation = true;
                "rslave".clone_into(&mut mount.point.propagation);
            }
            if !mount.source.exists() {
                return Err(EngineError::Start(format!(
                    "failed to create shim task: OCI runtime create failed: invalid mount config for type \"bind\": bind source path does not exist: {}",
                    mount.source.display()
                )));
            }
            match mounts::propagation::check(&mount.source, &mount.point.propagation) {
                // The daemon chose this propagation, not the user.
                Err(_) if mount.own_propagation => {
                    "rprivate".clone_into(&mut mount.point.propagation);
                }
                checked => checked?,
            }
        }
        Ok(())
    }

    /// Mounts the devices of volumes on the host. They are released when the container has ended.
    fn mount_volumes(&mut self) -> Result<()> {
        let id = &self.record.id;
        let mounts = self.record.mounts.iter_mut();
        for mount in mounts.filter(|mount| mount.point.kind == "volume") {
            mount.source = self.bundles.volumes.mount(&mount.point.name, id)?;
        }
        Ok(())
    }

    fn etc(&self, links: &[Link]) -> Result<Vec<oci::BindFile>> {
        let (record, dir) = (&self.record, &self.container.dir);
        let host = &record.host_config;
        let asks = |entry: &String| entry.ends_with("host-gateway");
        let gateways = if host.extra_hosts.iter().flatten().any(asks) {
            self.bundles.networking.host_gateways()?
        } else {
            Vec::new()
        };
        let names: Vec<(String, IpAddr)> =
            links.iter().map(|link| (link.names(), link.ip)).collect();
        let mut source = dir.clone();
        if let Some(other) = oci::shared(&host.network_mode) {
            // Uses the files of the container that owns the network, so that both see the same names.
            source.clone_from(&self.bundles.containers.find(other)?.dir);
        } else {
            let hosts = etc_files::hosts(&record.config, host, &self.addresses, &names, &gateways)?;
            etc_files::write(&dir.join("hosts"), &hosts)?;
            etc_files::write(
                &dir.join("resolv.conf"),
                &etc_files::resolv_conf(host, &self.bundles.config, self.resolver),
            )?;
            etc_files::write(
                &dir.join("hostname"),
                &format!("{}\n", record.config.hostname),
            )?;
        }
        let file = |name: &str| oci::BindFile {
            source: source.join(name),
            target: format!("/etc/{name}"),
            read_only: host.readonly_rootfs,
        };
        Ok(etc_files::NAME_FILES.map(file).into())
    }
}

/// The program that runs as the container's init.
fn init_file(settings: &EngineConfig) -> oci::BindFile {
    let own = &settings.shim_program;
    let program = match own.starts_with("/proc") {
        true => std::fs::read_link("/proc/self/exe").unwrap_or_else(|_| own.clone()),
        false => own.clone(),
    };
    oci::BindFile {
        source: program,
        target: skep_runtime::init::PATH.to_owned(),
        read_only: true,
    }
}

fn console_size(size: [u32; 2]) -> Option<(u16, u16)> {
    let [rows, columns] = size.map(|n| u16::try_from(n).unwrap_or(u16::MAX));
    (rows > 0 && columns > 0).then_some((rows, columns))
}
