//! Implements `secret update` and `config update`: creates a new version and rolls it out to the
//! services that use the name.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use skep_client::url;
use skep_objects::api::service::Service;

use super::objects::text;
use super::service::wait;
use super::versions::{self, Version};
use crate::cmd::versioned::Update;
use crate::context::Context;
use crate::error::{CliError, join};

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

/// A service that was switched to the new version.
struct SwitchedService {
    id: String,
    name: String,
}

impl Rollout<'_> {
    /// Creates the version and switches every service to it. If one of them fails, everything is rolled
    /// back.
    pub(super) async fn run(&self, body: Value) -> Result<(), CliError> {
        let (kind, name) = (self.kind, self.name);
        let known = versions::versions(self.context, kind, name).await?;
        let Some(newest) = known.last() else {
            return Err(CliError::new(format!("no such {kind}: {name}")));
        };
        if self.is_same(newest, &body).await? {
            println!("{name}");
            return Ok(());
        }
        let number = newest.number + 1;
        let body = with_settings(body, newest);
        let version = versions::create(self.context, kind, name, number, body).await?;
        println!("{name}");
        let ids = known
            .iter()
            .map(|version| version.id().to_owned())
            .collect();
        let switched = self.switch_services(&ids, &version).await;
        let outcome = match switched {
            (switched, Ok(())) if self.detach => {
                if switched.is_empty() {
                    versions::remove_superseded(self.context, kind, name).await?;
                }
                return Ok(());
            }
            (switched, Ok(())) => self
                .wait_for_services(&switched)
                .await
                .map_err(|e| (switched, e)),
            (switched, Err(error)) => Err((switched, error)),
        };
        match outcome {
            Ok(()) => {
                versions::remove_superseded(self.context, kind, name).await?;
                Ok(())
            }
            Err((_, error)) if self.keeps_failed => Err(error),
            Err((switched, error)) => Err(self.undo(switched, &version, error).await),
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

    async fn switch_services(
        &self,
        ids: &BTreeSet<String>,
        version: &Version,
    ) -> (Vec<SwitchedService>, Result<(), CliError>) {
        let mut switched = Vec::new();
        let services = match self.context.client.get("/services").await {
            Ok(services) => services,
            Err(error) => return (switched, Err(error)),
        };
        for service in services.as_array().into_iter().flatten() {
            let mut spec = service["Spec"].clone();
            let is_one_off = spec["Labels"][skep_objects::ONE_OFF_LABEL].is_string();
            if is_one_off || !versions::switch_references(&mut spec, self.kind, ids, version) {
                continue;
            }
            let name = text(service, "/Spec/Name");
            if let Err(error) = self.update(service, &spec, &[]).await {
                let text = format!("failed to update service {name}: {}", error.message);
                return (switched, Err(CliError::new(text)));
            }
            if !self.quiet {
                println!("Updating service {name} (id: {})", text(service, "/ID"));
            }
            switched.push(SwitchedService {
                id: text(service, "/ID").to_owned(),
                name: name.to_owned(),
            });
        }
        (switched, Ok(()))
    }

    async fn update(
        &self,
        service: &Value,
        spec: &Value,
        more: &[(&str, &str)],
    ) -> Result<(), CliError> {
        let query = [&[("registryAuthFrom", "spec")], more].concat();
        let path = format!("/services/{}", text(service, "/ID"));
        let update = Update::of(&path, service).query(&query);
        update.send(self.context, spec).await?;
        Ok(())
    }

    async fn wait_for_services(&self, switched: &[SwitchedService]) -> Result<(), CliError> {
        for service in switched {
            wait(
                self.context,
                &service.id,
                &service.name,
                self.quiet,
                super::service::Rollback::IsNoFailure,
            )
            .await
            .and(self.check_not_rolled_back(service).await)
            .map_err(|error| {
                CliError::new(format!("service {}: {}", service.name, error.message))
            })?;
        }
        Ok(())
    }

    /// Refuses to continue if the service was rolled back, which happens automatically with
    /// `--update-failure-action rollback`.
    async fn check_not_rolled_back(&self, service: &SwitchedService) -> Result<(), CliError> {
        let path = format!("/services/{}", service.id);
        let service: Service = super::typed::get(&self.context.client, &path).await?;
        if let Some(status) = service.update_status.filter(|it| it.is_rollback()) {
            return Err(CliError::new(format!("rolled back: {}", status.message)));
        }
        Ok(())
    }

    /// Rolls the services back and removes the version. Returns the first error.
    async fn undo(
        &self,
        switched: Vec<SwitchedService>,
        version: &Version,
        cause: CliError,
    ) -> CliError {
        let mut errors = vec![cause];
        for service in switched {
            if let Err(error) = self.roll_back(&service, version).await {
                errors.push(CliError::new(format!(
                    "failed to roll back service {}: {}",
                    service.name, error.message
                )));
            }
        }
        if errors.len() == 1 {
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

    async fn roll_back(
        &self,
        switched: &SwitchedService,
        version: &Version,
    ) -> Result<(), CliError> {
        let path = format!("/services/{}", switched.id);
        let service = self.context.client.get(&path).await?;
        let used = versions::referenced_ids(
            &[json!({"Spec": service["Spec"], "PreviousSpec": null})],
            self.kind,
        );
        if used.contains(version.id()) {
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
