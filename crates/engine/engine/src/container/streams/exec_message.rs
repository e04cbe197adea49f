//! Asks the shim of a container for a further process: its user, environment, rights and limits.

use std::sync::Arc;

use skep_image::layered_root::LayeredRoot;
use skep_objects::api::exec::ExecCreate;
use skep_runtime::shim::protocol::{Attach, Exec, Request};
use skep_runtime::user::ResolvedUser;

use super::Streams;
use crate::background::blocking;
use crate::container::Container;
use crate::container::bundle::{resolve_user, secret_variables};
use crate::container::confinement::Confinement;
use crate::container::spec::oci;
use crate::error::{EngineError, Result};

impl Streams {
    /// The whole of what the shim is asked.
    pub(in crate::container) async fn exec_message(
        self: &Arc<Self>,
        container: &Arc<Container>,
        id: &str,
        request: &ExecCreate,
        attach: Attach,
        size: Option<[u32; 2]>,
    ) -> Result<Request> {
        let (streams, container, id, request) = (
            self.clone(),
            container.clone(),
            id.to_owned(),
            request.clone(),
        );
        blocking(move || {
            let record = container.record();
            let user = if request.user.is_empty() {
                &record.config.user
            } else {
                &request.user
            };
            let who = streams.exec_user(&container, user)?;
            let mut config = record.config.clone();
            let variables = config.env.get_or_insert_default();
            secret_variables::inherit(variables, &container.bundle)?;
            variables.extend(request.env.clone().unwrap_or_default());
            let env = oci::environment(
                &config,
                &record.config.hostname,
                &who.home,
                &streams.networking.link_env(&record),
                request.tty,
            );
            let cwd = [&request.working_dir, &record.config.working_dir]
                .into_iter()
                .find(|dir| !dir.is_empty());
            let args = request.cmd.clone().unwrap_or_default();
            let process = oci::exec_process(
                &record.host_config,
                &streams.settings.current().default_ulimits,
                &args,
                &env,
                cwd.map_or("/", String::as_str),
                request.tty,
                size,
                &who,
                request.privileged,
                &Confinement::of(&record, &streams.config, &streams.containers)?,
            )?;
            let capabilities = oci::for_exec(&record.host_config, request.privileged)?;
            let cache = streams.config.exec_root.join("seccomp");
            let seccomp_filter = if request.privileged {
                None
            } else {
                oci::seccomp_filter(&record.host_config, &capabilities, &cache)?
            };
            let process = serde_json::from_value(process)
                .map_err(|error| EngineError::invalid(error.to_string()))?;
            Ok(Request::Exec(Box::new(Exec {
                id,
                process,
                attach,
                seccomp_filter,
            })))
        })
        .await?
    }

    /// Looks a user up in the container's files.
    pub(super) fn exec_user(&self, container: &Container, user: &str) -> Result<ResolvedUser> {
        let layers = LayeredRoot::new(self.images.root_layers(container)?);
        let groups = container.with(|record, _| record.host_config.group_add.clone());
        resolve_user(&layers, user, &groups.unwrap_or_default())
    }
}
