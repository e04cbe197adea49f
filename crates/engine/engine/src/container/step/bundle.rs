//! Writes what the shim of a step reads.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use skep_image::layered_root::LayeredRoot;
use skep_runtime::shim::{LogSpec, OverlaySpec, ShimSpec};

use super::Step;
use crate::container::bundle::{Bundles, fresh_bundle, resolve_user};
use crate::container::confinement::{apparmor, relabel};
use crate::container::files::etc_files::{self, Resolver};
use crate::container::spec::oci;
use crate::error::{EngineError, Result};
use crate::record::Record;

/// Everything that the bundle is written from.
pub(super) struct StepBundle<'a> {
    pub bundles: &'a Bundles,
    pub step: &'a Step,
    pub record: &'a Record,
    pub dir: &'a Path,
    pub netns: Option<PathBuf>,
    pub resolver: Resolver,
}

impl StepBundle<'_> {
    pub fn write(&self) -> Result<()> {
        let (step, record) = (self.step, self.record);
        let (bundles, host) = (self.bundles, &record.host_config);
        let config = bundles.settings.current();
        fresh_bundle(self.dir)?;
        let rootfs = step.scratch.join("rootfs");
        let work = step.scratch.join("work");
        for dir in [&rootfs, &work] {
            std::fs::create_dir(dir).map_err(EngineError::io("create", dir))?;
        }
        let layered = LayeredRoot::new(step.lower.iter().cloned());
        let user = resolve_user(&layered, &record.config.user, &[])?;
        let mut files = self.etc()?;
        files.extend(bundles.memory_files.put(&record.id, &step.files, None)?);
        let confinement = bundles.confinement(record)?;
        apparmor::ensure(&confinement.profile)?;
        relabel::mounts(record, &files, &confinement.mount_label)?;
        let spec = oci::specification(&oci::SpecInputs {
            record,
            rootfs: &rootfs,
            netns: self.netns.clone(),
            joined: oci::JoinedNamespaces::default(),
            hostname: &record.config.hostname,
            user: &user,
            cgroup: bundles.cgroup(record),
            files,
            default_ulimits: &config.default_ulimits,
            init: false,
            cdi_dirs: &config.cdi_spec_dirs,
            link_env: Vec::new(),
            ids: None,
            brings_netns: false,
            confinement: &confinement,
            is_external: false,
        })?;
        crate::disk::save_json(&self.dir.join("config.json"), &spec, false)?;
        let capabilities = oci::for_container(host)?;
        let shim = ShimSpec {
            id: record.id.clone(),
            terminal: false,
            console_size: None,
            open_stdin: false,
            stdin_once: false,
            log: LogSpec::None,
            overlay: Some(OverlaySpec {
                lower: step.lower.clone(),
                upper: Some(step.upper.clone()),
                work: Some(work),
                label: confinement.mount_label.clone(),
                is_unmarked: true,
                // The builder syncs its results together.
                is_volatile: true,
            }),
            seccomp_filter: oci::seccomp_filter(
                host,
                &capabilities,
                &config.exec_root.join("seccomp"),
            )?,
            external: None,
        };
        shim.save(self.dir)
            .map_err(|error| EngineError::Start(error.to_string()))
    }

    fn etc(&self) -> Result<Vec<oci::BindFile>> {
        let (record, host) = (self.record, &self.record.host_config);
        let asks = |entry: &String| entry.ends_with("host-gateway");
        let gateways = match host.extra_hosts.iter().flatten().any(asks) {
            true => self.bundles.networking.host_gateways()?,
            false => Vec::new(),
        };
        let own = [Ipv4Addr::LOCALHOST.into()];
        let hosts = etc_files::hosts(&record.config, host, &own, &[], &gateways)?;
        let resolv_conf = etc_files::resolv_conf(host, &self.bundles.config, self.resolver);
        let mut files = Vec::new();
        for (name, text) in [("resolv.conf", resolv_conf), ("hosts", hosts)] {
            let source = self.step.scratch.join(name);
            etc_files::write(&source, &text)?;
            files.push(oci::BindFile {
                source,
                target: format!("/etc/{name}"),
                read_only: false,
            });
        }
        Ok(files)
    }
}
