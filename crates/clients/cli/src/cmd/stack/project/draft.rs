//! A stack while the rules of a project are applied to it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use skep_objects::api::service::ServiceSpec;
use skep_objects::stack::{Dialect, ProjectMount, SurveyRequest, relative};

use super::packing::is_text_file;
use super::specs::Spec as _;
use crate::cmd::typed::decode;
use crate::compose::Stack;
use crate::error::CliError;

pub(super) struct Draft {
    pub name: String,
    pub dialect: Dialect,
    pub specs: Vec<ServiceSpec>,
    /// The specs of the stack's current services.
    pub running: Vec<ServiceSpec>,
    /// `None` if the file's author may not read this process's files.
    pub checkout: Option<PathBuf>,
    /// The sources of mounts that belong to the project.
    pub paths: BTreeSet<String>,
    /// Those of them that are text files, which count as configuration.
    pub text_files: BTreeSet<String>,
    /// Bodies of `POST /secrets/create`, for its files.
    pub secrets: Vec<Value>,
    pub notices: Vec<String>,
    pub warnings: Vec<String>,
}

impl Draft {
    pub(super) fn new(
        name: &str,
        dialect: Dialect,
        stack: &Stack,
        running: &[Value],
    ) -> Result<Self, CliError> {
        let running = running.iter().map(|service| service["Spec"].clone());
        let mut draft = Self {
            name: name.to_owned(),
            dialect,
            specs: decode(stack.services.clone().into())?,
            running: decode(running.collect())?,
            checkout: stack.project_dir.clone(),
            paths: stack.project_paths.clone(),
            text_files: BTreeSet::new(),
            secrets: Vec::new(),
            notices: Vec::new(),
            warnings: Vec::new(),
        };
        draft.find_text_files();
        Ok(draft)
    }

    /// Gives the stack the specs and the secrets.
    pub(super) fn finish(&mut self, stack: &mut Stack) {
        stack.services = self.specs.iter().map(|spec| json!(spec)).collect();
        stack.secrets.append(&mut self.secrets);
    }

    fn find_text_files(&mut self) {
        let paths = self.paths.iter().filter(|path| is_text_file(path.as_ref()));
        self.text_files = paths.cloned().collect();
    }

    /// Adds the configuration that the file names by an absolute path within the project, as with `${PWD}/app.conf`.
    pub(super) fn add_absolute_paths(&mut self) {
        let Some(dir) = self.checkout.as_ref().filter(|dir| dir.parent().is_some()) else {
            return;
        };
        let enabled = self.specs.iter().filter(|spec| spec.is_enabled());
        for mount in enabled.flat_map(|spec| spec.binds()) {
            let path = Path::new(&mount.source);
            let is_configuration = || is_text_file(path) || mount.read_only && path.is_dir();
            if path.starts_with(dir) && path != dir && is_configuration() {
                self.paths.insert(mount.source.clone());
            }
        }
        self.find_text_files();
    }

    /// `${PWD}/data` means `./data`. A service that already runs with it as a host path keeps that, so that its tasks stay.
    pub(super) fn add_paths_of_pwd(&mut self, text: &str) {
        let Some(pwd) = crate::caller::env("PWD").filter(|_| self.checkout.is_some()) else {
            return;
        };
        let is_host_path = |source: &str| {
            self.running.iter().any(|old| {
                old.binds()
                    .any(|mount| mount.source == source && !old.has_files_for(&mount.target))
            })
        };
        let enabled = self.specs.iter().filter(|spec| spec.is_enabled());
        for mount in enabled.flat_map(|spec| spec.binds()) {
            let Some(rest) = mount.source.strip_prefix(&pwd) else {
                continue;
            };
            let is_written_so = ["$PWD", "${PWD}"]
                .iter()
                .any(|variable| text.contains(&format!("{variable}{rest}")));
            if is_written_so && !is_host_path(&mount.source) {
                self.paths.insert(mount.source.clone());
            }
        }
        self.find_text_files();
    }

    /// The source relative to the checkout, if it belongs to the project. One with a placeholder differs between tasks, and
    /// is a path of each node.
    pub(super) fn path_in_project(&self, source: &str) -> Option<PathBuf> {
        let checkout = self.checkout.as_ref()?;
        let is_own = match self.dialect {
            // It does not mark relative paths.
            Dialect::Docker => Path::new(source).starts_with(checkout),
            _ => self.paths.contains(source),
        };
        (is_own && !source.contains("{{")).then(|| relative(checkout, source.as_ref()))
    }

    pub(super) fn survey_request(&self) -> SurveyRequest {
        let mut request = SurveyRequest {
            dialect: self.dialect,
            checkout: self.checkout.clone().unwrap_or_default(),
            ..SurveyRequest::default()
        };
        for spec in &self.specs {
            let has_files = spec.is_enabled() || !self.dialect.is_project();
            for mount in spec.binds() {
                match self.path_in_project(&mount.source).filter(|_| has_files) {
                    Some(path) => request.mounts.push(ProjectMount {
                        service: spec.name.clone(),
                        target: mount.target.clone(),
                        path,
                        is_written: !mount.read_only,
                    }),
                    None => _ = request.host_paths.insert(mount.source.clone()),
                }
            }
        }
        request
    }
}
