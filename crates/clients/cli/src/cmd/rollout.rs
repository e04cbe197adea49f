//! Implements `secret update` and `config update`: creates a new version and rolls it out to the
//! services that use the name.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use skep_client::url;
use skep_objects::api::service::Service;
use skep_objects::release::{Options, ReleaseRequest, ServiceRequest};
use skep_objects::{PRE_DEPLOY_LABEL, ids::new_id, labels::STACK, service_image::KEEP_IMAGE};

use super::objects::text;
use super::releases::{Releases, is_unsupported, refuse_without_backup};
use super::service::{Rollback, wait};
use super::typed::decode;
use super::versions::{self, Version};
use crate::cmd::versioned::Update;
use crate::context::Context;
use crate::error::{CliError, join};
use crate::json::elements;

pub(super) struct Rollout<'a> {
    pub context: &'a Context,
    /// `secret` or `config`.
    pub kind: &'static str,
    /// The name without a version.
    pub name: &'a str,
    pub detach: bool,
    pub quiet: bool,
    /// Whether services stay at the new version when one of them fails.
    pub keeps_failed: bool,
}

/// A service that uses any version.
struct User {
    id: String,
    name: String,
    service: Value,
    /// With the new version.
    spec: Value,
    /// False if its spec has the new version already.
    is_switched: bool,
}

impl Rollout<'_> {
    /// Creates the version unless it is the newest, and switches every service to it. If one of them fails, everything is
    /// rolled back.
    pub(super) async fn run(&self, body: Value) -> Result<(), CliError> {
        let (kind, name) = (self.kind, self.name);
        let known = versions::versions(self.context, kind, name).await?;
        let Some(newest) = known.last() else {
            return Err(CliError::new(format!("no such {kind}: {name}")));
        };
        let is_new = !self.is_same(newest, &body).await?;
        let version = match is_new {
            true => {
                versions::create(
                    self.context,
                    kind,
                    name,
                    &known,
                    false,
                    with_settings(body, newest),
                )
                .await?
            }
            false => newest.clone(),
        };
        println!("{name}");
        let users = self.users(&known, &version).await?;
        match self.switch(&users, &known, &version).await {
            Ok(()) if self.detach && !users.is_empty() => Ok(()),
            Ok(()) => versions::remove_superseded(self.context, kind, name)
                .await
                .map(drop),
            Err(error) if self.keeps_failed => Err(error),
            Err(error) => Err(self.undo(&users, &version, is_new, error).await),
        }
    }

    async fn users(&self, known: &[Version], version: &Version) -> Result<Vec<User>, CliError> {
        let ids: BTreeSet<_> = known.iter().map(|it| it.id().to_owned()).collect();
        let mut users = Vec::new();
        for service in elements(&self.context.client.get("/services").await?) {
            let (mut spec, typed) = (service["Spec"].clone(), decode::<Service>(service.clone())?);
            let is_switched = versions::switch_references(&mut spec, self.kind, &ids, version);
            // The tasks of a spec that has the version may still lack it. A job would only run again.
            let is_user = is_switched || self.uses(service, version) && !typed.spec.mode.is_job();
            if is_user && spec["Labels"][skep_objects::ONE_OFF_LABEL].is_null() {
                users.push(User {
                    id: typed.id,
                    name: typed.spec.name,
                    service: service.clone(),
                    spec,
                    is_switched,
                });
            }
        }
        Ok(users)
    }

    fn uses(&self, service: &Value, version: &Version) -> bool {
        versions::referenced_ids(&[json!({"Spec": service["Spec"]})], self.kind)
            .contains(version.id())
    }

    /// Each stack gets a release. The other services are updated together.
    async fn switch(
        &self,
        users: &[User],
        known: &[Version],
        version: &Version,
    ) -> Result<(), CliError> {
        let (mut stacks, mut others) = (BTreeMap::<&str, Vec<&User>>::new(), Vec::new());
        for user in users {
            match user.spec["Labels"][STACK]
                .as_str()
                .filter(|it| !it.is_empty())
            {
                Some(stack) => stacks.entry(stack).or_default().push(user),
                None => others.push(user),
            }
        }
        for (stack, users) in stacks {
            // The stack may have been deployed during the release of another one.
            let mut current = self.users(known, version).await?;
            current.retain(|it| it.spec["Labels"][STACK] == stack);
            match self.release(stack, &current).await {
                Err(error) if is_unsupported(&error) => {
                    self.refuse_hooks_without_backup(stack, &users, &error)
                        .await?;
                    others.extend(users);
                }
                result => result?,
            }
        }
        for User {
            id,
            name,
            service,
            spec,
            ..
        } in others.iter().filter(|it| it.is_switched)
        {
            let updated = self.update(service, spec, &[]).await;
            updated.map_err(|error| {
                CliError::new(format!("failed to update service {name}: {error}"))
            })?;
            if !self.quiet {
                println!("Updating service {name} (id: {id})");
            }
        }
        for user in others.iter().filter(|_| !self.detach) {
            let waited = self.wait_for(user, version).await;
            waited.map_err(|error| CliError::new(format!("service {}: {error}", user.name)))?;
        }
        Ok(())
    }

    /// A new version runs the hooks of its users, and they may change any volume of the stack.
    async fn refuse_hooks_without_backup(
        &self,
        stack: &str,
        users: &[&User],
        why: &CliError,
    ) -> Result<(), CliError> {
        if users
            .iter()
            .all(|user| user.spec["Labels"][PRE_DEPLOY_LABEL].is_null())
        {
            return Ok(());
        }
        let services = self.context.client.get("/services").await?;
        let specs = services
            .as_array()
            .into_iter()
            .flatten()
            .map(|service| &service["Spec"]);
        refuse_without_backup(specs.filter(|spec| spec["Labels"][STACK] == stack), why)
    }

    async fn release(&self, stack: &str, users: &[User]) -> Result<(), CliError> {
        let services = users.iter().map(|it| ServiceRequest {
            spec: it.spec.clone(),
            headers: [(KEEP_IMAGE.0.to_owned(), KEEP_IMAGE.1.to_owned())].into(),
            depends_on: None,
        });
        let options = Options {
            request_id: new_id(),
            description: format!("update of {} {}", self.kind, self.name),
            atomic: !self.keeps_failed,
            origin: super::origin::of_caller(None, ""),
            ..Options::default()
        };
        let request = ReleaseRequest {
            options,
            services: services.collect(),
            ..ReleaseRequest::default()
        };
        let releases = Releases {
            context: self.context,
            stack,
            quiet: self.quiet,
            detaches: self.detach,
        };
        releases
            .follow(releases.post("releases", &request).await?)
            .await
    }

    /// Also fails if the service was rolled back, as by `--update-failure-action rollback`.
    async fn wait_for(&self, user: &User, version: &Version) -> Result<(), CliError> {
        wait(
            self.context,
            &user.id,
            &user.name,
            self.quiet,
            Rollback::IsNoFailure,
        )
        .await?;
        let service = self
            .context
            .client
            .get(&format!("/services/{}", user.id))
            .await?;
        match self.uses(&service, version) {
            true => Ok(()),
            false => Err(CliError::new(format!(
                "rolled back: {}",
                text(&service, "/UpdateStatus/Message")
            ))),
        }
    }

    /// The daemon accepts an update that leaves the content alone, and refuses another one.
    async fn is_same(&self, newest: &Version, body: &Value) -> Result<bool, CliError> {
        let mut same = newest.object["Spec"].clone();
        same["Data"] = body["Data"].clone();
        let index = newest.object["Version"]["Index"].to_string();
        let path = format!("/{}s/{}/update", self.kind, newest.id());
        let path = url(&path, &[("version", &index)]);
        match self.context.client.post(&path, &same).await {
            Ok(_) => Ok(true),
            Err(error) if versions::is_change_of_content(&error) => Ok(false),
            Err(error) => Err(error),
        }
    }

    async fn update(
        &self,
        service: &Value,
        spec: &Value,
        more: &[(&str, &str)],
    ) -> Result<(), CliError> {
        let query = [&[("registryAuthFrom", "spec")], more].concat();
        let path = format!("/services/{}", text(service, "/ID"));
        let update = Update::of(&path, service)
            .query(&query)
            .headers(&[KEEP_IMAGE]);
        update.send(self.context, spec).await?;
        Ok(())
    }

    /// Rolls the services back and removes a new version. Returns all errors.
    async fn undo(
        &self,
        users: &[User],
        version: &Version,
        is_new: bool,
        cause: CliError,
    ) -> CliError {
        let mut errors = vec![cause];
        for service in users.iter().filter(|it| it.is_switched) {
            if let Err(error) = self.roll_back(service, version).await {
                errors.push(CliError::new(format!(
                    "failed to roll back service {}: {}",
                    service.name, error.message
                )));
            }
        }
        if errors.len() == 1 && is_new {
            let path = format!("/{}s/{}", self.kind, version.id());
            match self.context.client.delete(&path).await {
                Ok(_) => errors.push(CliError::new(format!(
                    "{} {} was not changed",
                    self.kind, self.name
                ))),
                Err(error) => errors.push(error),
            }
        }
        join(errors).err().unwrap_or_else(|| CliError::silent(1))
    }

    async fn roll_back(&self, switched: &User, version: &Version) -> Result<(), CliError> {
        let path = format!("/services/{}", switched.id);
        let service = self.context.client.get(&path).await?;
        if self.uses(&service, version) {
            if !self.quiet {
                println!("Rolling back service {}", switched.name);
            }
            let spec = service["Spec"].clone();
            self.update(&service, &spec, &[("rollback", "previous")])
                .await?;
        }
        Ok(())
    }
}

/// A new version has the labels and the templating of the one before, where nothing else is said.
fn with_settings(mut body: Value, newest: &Version) -> Value {
    let spec = &newest.object["Spec"];
    let mut labels = spec["Labels"].as_object().cloned().unwrap_or_default();
    labels.extend(body["Labels"].as_object().cloned().unwrap_or_default());
    body["Labels"] = labels.into();
    if body.get("Templating").is_none() && !spec["Templating"].is_null() {
        body["Templating"] = spec["Templating"].clone();
    }
    body
}
