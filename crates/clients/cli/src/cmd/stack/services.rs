//! Services of a stack.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use skep_objects::FOLLOW_LABEL;
use skep_objects::reference::Reference;
use skep_objects::service_image::{BUILT_IMAGE, KEEP_IMAGE};

use super::digests::Digests;
use super::{dependencies, files};
use crate::cmd::objects::text;
use crate::cmd::service::{is_applied, stored_auth, tagged, unpinned, warnings};
use crate::cmd::versioned::Update;
use crate::compose::{IMAGE_LABEL, Stack};
use crate::context::Context;
use crate::error::CliError;
use crate::opts::{pinned_image, service_auth_header, service_headers};

/// `--resolve-image`: when to ask the registry for the digest of an image.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ImageResolution {
    Always,
    Changed,
    Never,
    /// Like `Changed`, and the manager does not look an unchanged name up either.
    KeepUnchanged,
}

impl ImageResolution {
    pub(super) fn from_flag(text: &str) -> Result<Self, CliError> {
        match text {
            "always" => Ok(Self::Always),
            "changed" => Ok(Self::Changed),
            "never" => Ok(Self::Never),
            other => Err(CliError::new(format!(
                "Invalid option {other} for flag --resolve-image"
            ))),
        }
    }
}

/// The settings for creating and updating services.
pub(super) struct Deployment<'a> {
    pub context: &'a Context,
    pub resolve: ImageResolution,
    /// Filled if all registries were asked at once. Without an answer here, each is asked in turn.
    pub digests: Digests,
    /// The images that `--build` has just built, by their names with tags.
    pub built: &'a Digests,
    pub with_auth: bool,
    pub quiet: bool,
    /// How long to wait until a service that others depend on is ready.
    pub timeout: Duration,
    pub secrets: files::ObjectVersions,
    pub configs: files::ObjectVersions,
}

/// A service's request, with the ids of its files and the digest of its image.
pub(super) struct Prepared {
    pub spec: Value,
    pub headers: BTreeMap<String, String>,
    /// Says that the image has no digest.
    pub warning: Option<String>,
}

impl Deployment<'_> {
    /// Creates or updates all services without a release, each after the ones it depends on. Returns their ids and names.
    /// One whose update was not applied has no id.
    pub(super) async fn services(
        &self,
        stack: &Stack,
        known: &[Value],
    ) -> Result<Vec<(Option<String>, String)>, CliError> {
        let mut deployed = Vec::new();
        for spec in &stack.services {
            let name = text(spec, "/Name").to_owned();
            for (other, condition) in stack.waits.get(&name).into_iter().flatten() {
                let (timeout, quiet) = (self.timeout, self.quiet);
                dependencies::wait(self.context, other, *condition, timeout, quiet)
                    .await
                    .map_err(|error| {
                        CliError::new(format!(
                            "service {name} was not deployed: {}",
                            error.message
                        ))
                    })?;
            }
            let service = find(known, spec);
            let id = self.deploy_service(spec.clone(), &name, service).await?;
            deployed.push((id, name));
        }
        Ok(deployed)
    }

    async fn deploy_service(
        &self,
        spec: Value,
        name: &str,
        known: Option<&Value>,
    ) -> Result<Option<String>, CliError> {
        let Prepared {
            spec,
            headers,
            warning,
        } = self.prepare(spec, known).await?;
        let headers = Vec::from_iter(headers.iter().map(|it| (it.0.as_str(), it.1.as_str())));
        let (verb, answer) = match known {
            Some(service) => {
                let id = text(service, "/ID");
                self.context
                    .report(&format!("Updating service {name} (id: {id})"));
                let path = format!("/services/{id}");
                (
                    "update",
                    Update::of(&path, service)
                        .headers(&headers)
                        .send(self.context, &spec)
                        .await,
                )
            }
            None => {
                self.context.report(&format!("Creating service {name}"));
                let client = &self.context.client;
                (
                    "create",
                    client
                        .json_with(
                            http::Method::POST,
                            "/services/create",
                            Some(&spec),
                            &headers,
                        )
                        .await,
                )
            }
        };
        let answer = answer
            .map_err(|error| CliError::new(format!("failed to {verb} service {name}: {error}")))?;
        warnings(&answer, warning)
            .iter()
            .for_each(|it| self.context.warn(it));
        Ok(is_applied(&answer).then(|| text(known.unwrap_or(&answer), "/ID").to_owned()))
    }

    pub(super) async fn prepare(
        &self,
        mut spec: Value,
        known: Option<&Value>,
    ) -> Result<Prepared, CliError> {
        files::fill_ids(self.context, &mut spec, &self.secrets, &self.configs).await?;
        let image = &text(&spec, "/TaskTemplate/ContainerSpec/Image").to_owned();
        let auth = service_auth_header(self.context, image, self.with_auth)?;
        let unchanged = known.filter(|it| it["Spec"]["Labels"][IMAGE_LABEL] == *image);
        // A commit's release also undoes a `service update --image`.
        let is_commit = self.resolve == ImageResolution::KeepUnchanged;
        let unchanged = unchanged
            .filter(|service| !is_commit || follows_image(&spec) || runs_image(service, image));
        let keeps =
            unchanged.is_some() && !self.is_built(image) && (is_commit || follows_image(&spec));
        let looks_up = self.is_built(image)
            || match self.resolve {
                ImageResolution::Always => !keeps,
                ImageResolution::Changed | ImageResolution::KeepUnchanged => unchanged.is_none(),
                ImageResolution::Never => false,
            };
        let is_unresolved = looks_up && !self.pin(&mut spec, image, &auth).await;
        // A registry that does not answer is no reason to replace tasks.
        if let Some(service) =
            unchanged.filter(|_| !looks_up || is_unresolved && self.digests.contains_key(image))
        {
            keep_image(&mut spec, service);
        }
        match known {
            Some(service) => {
                spec["TaskTemplate"]["ForceUpdate"] =
                    service["Spec"]["TaskTemplate"]["ForceUpdate"].clone()
            }
            None if !looks_up => put_image(&mut spec, &tagged(image)),
            None => {}
        }
        // Of two headers with one name, the later one counts.
        let headers = self
            .headers(&auth, image, looks_up)
            .into_iter()
            .chain(keeps.then_some(KEEP_IMAGE));
        Ok(Prepared {
            spec,
            headers: headers
                .map(|it| (it.0.to_owned(), it.1.to_owned()))
                .collect(),
            // As with Docker, a new service gets no warning.
            warning: known
                .filter(|_| is_unresolved)
                .and_then(|_| unpinned(&tagged(image))),
        })
    }

    /// Sets the image with its digest. Returns false if the registry did not answer.
    async fn pin(&self, spec: &mut Value, image: &str, auth: &str) -> bool {
        let answer = match self.built.get(&tagged(image)).or(self.digests.get(image)) {
            Some(known) => known.clone(),
            None => pinned_image(self.context, image, auth).await,
        };
        let Some((pinned, platforms)) = answer else {
            put_image(spec, &tagged(image));
            return false;
        };
        put_image(spec, &pinned);
        if !platforms.is_empty() {
            spec["TaskTemplate"]["Placement"]["Platforms"] = json!(platforms);
        }
        true
    }

    /// If no credentials are sent, the daemon keeps the stored ones.
    fn headers<'a>(
        &self,
        auth: &'a str,
        image: &str,
        looked_up: bool,
    ) -> Vec<(&'static str, &'a str)> {
        let is_built = self.is_built(image);
        let mut headers = service_headers(
            self.with_auth.then_some(stored_auth(auth)),
            Some(image),
            looked_up || is_built,
        );
        headers.extend(is_built.then_some(BUILT_IMAGE));
        headers
    }

    fn is_built(&self, image: &str) -> bool {
        self.built.contains_key(&tagged(image))
    }
}

/// Whether the service has this image, with any digest unless `image` names one.
pub(super) fn runs_image(service: &Value, image: &str) -> bool {
    let running = Reference::parse(text(service, "/Spec/TaskTemplate/ContainerSpec/Image"));
    let (Ok(running), Ok(wanted)) = (running, Reference::parse(image)) else {
        return false;
    };
    running.canonical_name() == wanted.canonical_name()
        && match wanted.digest() {
            Some(digest) => running.digest() == Some(digest),
            None => running.tag().unwrap_or("latest") == wanted.tag().unwrap_or("latest"),
        }
}

/// Such a service may run a newer version than its file names, and must not return to that.
pub(super) fn follows_image(spec: &Value) -> bool {
    spec["Labels"][FOLLOW_LABEL]
        .as_str()
        .is_some_and(|rule| !rule.is_empty())
}

/// The running service with this spec's name.
pub(super) fn find<'a>(running: &'a [Value], spec: &Value) -> Option<&'a Value> {
    running.iter().find(|it| it["Spec"]["Name"] == spec["Name"])
}

/// Leaves a service the image that it has.
pub(super) fn keep_image(spec: &mut Value, service: &Value) {
    let before = &service["Spec"]["TaskTemplate"];
    spec["TaskTemplate"]["ContainerSpec"]["Image"] = before["ContainerSpec"]["Image"].clone();
    // Without the platforms, the spec would differ, and the tasks would be replaced.
    if let Some(platforms) = before["Placement"].get("Platforms") {
        spec["TaskTemplate"]["Placement"]["Platforms"] = platforms.clone();
    }
}

pub(super) fn put_image(spec: &mut Value, image: &str) {
    spec["TaskTemplate"]["ContainerSpec"]["Image"] = image.into();
}
