//! The plan of a deployment, with the warnings that it would give: for `stack deploy --dry-run` and the dashboard.

use std::time::Duration;

use futures::future::try_join_all;
use serde_json::{Value, json};
use skep_client::url;

use super::{digests, effects, of_stack, plan, remove};
use crate::cmd::objects::text;
use crate::cmd::service::{is_applied, not_updated, warnings};
use crate::compose::{IMAGE_LABEL, Stack};
use crate::context::Context;
use crate::error::CliError;
use crate::opts::service_auth_header;

/// Longer than a node waits for a registry.
const NEW_IMAGE_TIMEOUT: Duration = Duration::from_secs(300);

pub(super) struct DryRun<'a> {
    pub context: &'a Context,
    pub with_auth: bool,
    pub prunes: bool,
    pub always_resolves: bool,
    /// A check makes the daemon connect to the registry that the file names.
    pub may_check_new_images: bool,
    /// How long the daemon may take to check an image.
    pub check_timeout: Duration,
}

/// Fails if a service that runs would get an image that cannot be resolved.
pub(super) async fn check_new_images(
    context: &Context,
    stack: &Stack,
    running: &[Value],
    with_auth: bool,
    is_built: impl Fn(&str) -> bool,
) -> Result<(), CliError> {
    let run = &DryRun {
        context,
        with_auth,
        prunes: false,
        always_resolves: false,
        may_check_new_images: true,
        check_timeout: NEW_IMAGE_TIMEOUT,
    };
    let mut checks = Vec::new();
    for spec in &stack.services {
        if !is_built(text(spec, "/TaskTemplate/ContainerSpec/Image")) {
            checks.push(async move {
                let answer = run.check_image(spec, running).await?;
                let refusal = || {
                    CliError::new(format!(
                        "{}\n{}",
                        warnings(&answer, None).join("\n"),
                        not_updated(text(spec, "/Name"))
                    ))
                };
                is_applied(&answer).then_some(()).ok_or_else(refusal)
            });
        }
    }
    try_join_all(checks).await.map(drop)
}

impl DryRun<'_> {
    pub async fn print(
        &self,
        name: &str,
        stack: &Stack,
        timeout: Duration,
    ) -> Result<(), CliError> {
        let (warnings, changes) = self.plan(name, stack, timeout).await?;
        warnings.iter().for_each(|it| eprintln!("{it}"));
        changes.iter().for_each(|it| println!("{it}"));
        Ok(())
    }

    /// Returns the warnings and the changes.
    pub async fn plan(
        &self,
        name: &str,
        stack: &Stack,
        timeout: Duration,
    ) -> Result<(Vec<String>, Vec<plan::Change>), CliError> {
        let deployed = remove::list(self.context, "/services", &of_stack(name)).await?;
        let (digests, checks) = futures::try_join!(
            digests::of_deployed_images(self.context, name, stack, self.with_auth, timeout),
            try_join_all(
                stack
                    .services
                    .iter()
                    .map(|it| self.check_image(it, &deployed))
            ),
        )?;
        let mut changes = plan::changes(
            self.context,
            name,
            stack,
            self.prunes,
            &digests,
            self.always_resolves,
        )
        .await?;
        let mut warnings: Vec<_> = checks.iter().flat_map(|it| warnings(it, None)).collect();
        for (spec, answer) in stack.services.iter().zip(&checks) {
            let name = text(spec, "/Name");
            if !is_applied(answer) {
                plan::keep_service(&mut changes, name, "its new image cannot be resolved");
            } else if let Err(error) =
                effects::add(self.context, &mut changes, spec.clone(), &deployed).await
            {
                warnings.push(match error.status {
                    Some(400) => format!("the manager would refuse {name}: {}", error.reason()),
                    _ => format!("the tasks and data of {name} were not checked: {error}"),
                });
            }
        }
        Ok((warnings, changes))
    }

    /// What the daemon would answer to the update of a service, as far as it depends on the image.
    async fn check_image(&self, spec: &Value, deployed: &[Value]) -> Result<Value, CliError> {
        let image = text(spec, "/TaskTemplate/ContainerSpec/Image");
        let known = deployed
            .iter()
            .find(|it| it["Spec"]["Name"] == spec["Name"]);
        let Some(service) =
            known.filter(|it| self.always_resolves || it["Spec"]["Labels"][IMAGE_LABEL] != image)
        else {
            return Ok(Value::Null);
        };
        let constraints = spec["TaskTemplate"]["Placement"]["Constraints"]
            .as_array()
            .into_iter()
            .flatten();
        let mut query = vec![("image", image)];
        query.extend(constraints.filter_map(|it| Some(("constraint", it.as_str()?))));
        let path = url(
            &format!("/services/{}/check-image", text(service, "/ID")),
            &query,
        );
        let auth = service_auth_header(self.context, image, self.with_auth)?;
        let headers = [("x-registry-auth", auth.as_str())];
        let unchecked =
            |why: &str| Ok(json!({"Warnings": [format!("image {image} was not checked: {why}")]}));
        if !self.may_check_new_images && service["Spec"]["Labels"][IMAGE_LABEL] != image {
            return unchecked("this requires the operator role");
        }
        let check = self
            .context
            .client
            .json_with(http::Method::POST, &path, None, &headers);
        let Ok(answer) = tokio::time::timeout(self.check_timeout, check).await else {
            return unchecked("timeout");
        };
        match answer {
            // dockerd and earlier releases have no such route, and apply any update.
            Err(error) if matches!(error.status, Some(404 | 501)) => Ok(Value::Null),
            // A viewer may see the plan.
            Err(error) if error.status == Some(403) => unchecked(&error.to_string()),
            answer => answer,
        }
    }
}
