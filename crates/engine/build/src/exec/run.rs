//! `RUN`: a program in a container of its own.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use skep_engine::{Step, StepEnd, StreamKind};
use skep_objects::api::container::HostConfig;

use super::copy::make_diff;
use super::{Execution, Tree, blocking};
use crate::BuildError;
use crate::cache::Snapshot;
use crate::plan::{NetworkChoice, NodeId, RunStep};
use crate::report::StepReport;

/// Directories that every program needs, and that stay where an image has none, as with BuildKit.
fn make_mount_points(upper: &Path, below: &Tree) -> Result<(), BuildError> {
    for name in ["dev", "proc", "sys"] {
        if below.root().lookup_no_follow(&format!("/{name}")).is_none() {
            let dir = upper.join(name);
            fs::create_dir(&dir).map_err(BuildError::io("create", dir))?;
        }
    }
    Ok(())
}

impl Execution {
    pub(super) async fn run(
        &self,
        id: NodeId,
        run: &RunStep,
        key: &str,
        inputs: Vec<Tree>,
        report: &mut StepReport,
    ) -> Result<Arc<Snapshot>, BuildError> {
        let scratch = Arc::new(self.cache.scratch()?);
        let upper = make_diff(scratch.path())?;
        let mut mounts = self
            .prepare_mounts(&run.mounts, &inputs, scratch.path())
            .await?;
        let below = inputs.first().cloned().unwrap_or_default();
        make_mount_points(&upper, &below)?;
        let mut env = run.env.clone();
        env.extend(mounts.env);
        for proxy in self.options.proxies() {
            let name = proxy.split('=').next().unwrap_or_default();
            if !env.iter().any(|pair| pair.split('=').next() == Some(name)) {
                env.push(proxy);
            }
        }
        if !env.iter().any(|pair| pair.starts_with("HOSTNAME=")) {
            // Without a value it is taken from what containers have, and into no file that a step writes.
            env.push("HOSTNAME".to_owned());
        }
        let mut lower = below.dirs();
        lower.push(mounts.mount_points.clone());
        mounts.leases.push(Box::new((scratch.clone(), inputs)));
        let step = Step {
            lower,
            upper,
            scratch: scratch.path().to_owned(),
            args: run.args.clone(),
            env,
            secret_env: mounts.secret_env,
            working_dir: run.working_dir.clone(),
            user: run.user.clone(),
            hostname: self.options.hostname.clone(),
            host_config: self.host_config(run),
            mounts: mounts.mounts,
            files: mounts.files,
            held: Box::new(mounts.leases),
        };
        let end = self.run_program(step, report).await?;
        if end.code != 0 {
            return Err(BuildError::Process {
                command: run.args.join(" "),
                code: end.code,
                is_out_of_memory: end.is_out_of_memory,
            });
        }
        let scratch = Arc::into_inner(scratch);
        let scratch =
            scratch.ok_or_else(|| BuildError::invalid("files of a step are still in use"))?;
        let (cache, key) = (self.cache.clone(), key.to_owned());
        let name = self.node(id).name.clone();
        let parent = below
            .top_snapshot()
            .map(|top| top.id.clone())
            .unwrap_or_default();
        blocking(move || cache.keep(scratch, (&key, &name, &parent))).await
    }

    /// Runs the program, and reports its output.
    async fn run_program(
        &self,
        step: Step,
        report: &mut StepReport,
    ) -> Result<StepEnd, BuildError> {
        // The step's output comes from another task, which may outlive this one.
        let (sender, mut output) = tokio::sync::mpsc::unbounded_channel();
        let take = move |kind: StreamKind, bytes: Vec<u8>| {
            let stream = if kind == StreamKind::Stderr { 2 } else { 1 };
            // A finished build has no receiver.
            let _ = sender.send((stream, bytes));
        };
        let running = self.engine.run_step(step, Box::new(take));
        let reported = async {
            while let Some((stream, bytes)) = output.recv().await {
                report.output(stream, bytes);
            }
        };
        let (end, ()) = tokio::join!(running, reported);
        Ok(end?)
    }

    fn host_config(&self, run: &RunStep) -> HostConfig {
        let options = &self.options;
        let network = match (run.network, &options.network) {
            ("default", NetworkChoice::Bridge) => "bridge".to_owned(),
            ("default", NetworkChoice::Named(name)) => name.clone(),
            (own, _) => own.to_owned(),
        };
        HostConfig {
            network_mode: network,
            privileged: run.is_insecure,
            extra_hosts: Some(options.extra_hosts.clone()),
            shm_size: options.shm_bytes,
            ulimits: Some(options.ulimits.clone()),
            cgroup_parent: options.cgroup_parent.clone(),
            ..HostConfig::default()
        }
    }
}
