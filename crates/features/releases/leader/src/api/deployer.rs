//! Holds a deployer's updates of single services to their images. The leader does the same for releases.

use skep_api::{ApiError, Call, ChangeKind, Feature, Result, Route, ServiceChange};
use skep_async_trait::async_trait;
use skep_manager::support::ControlError;
use skep_objects::automation::DEPLOYER_HEADER;
use skep_objects::stack::{Survey, SurveyRequest};
use skep_objects::swarmkit::ServiceSpec;

use crate::{images_only, stacks};

/// It has to be the last feature, so that it sees the spec that is stored.
#[derive(Debug)]
pub struct DeployerFeature;

#[async_trait]
impl Feature for DeployerFeature {
    fn routes(&self) -> &'static [Route] {
        &[]
    }

    async fn admit_service(&self, call: &Call, change: &mut ServiceChange) -> Result<()> {
        if key_name(call).is_none() {
            return Ok(());
        }
        let current = change.current.as_ref();
        let new = match change.kind {
            ChangeKind::Apply => Some(&change.spec),
            ChangeKind::Rollback => current.and_then(|service| service.previous_spec.as_ref()),
            ChangeKind::Release | ChangeKind::Check | ChangeKind::DryRun => return Ok(()),
        };
        // The leader refuses any other version than the one that is compared here.
        let version = current.and_then(|service| service.meta.as_ref()?.version);
        if version.map(|version| version.index) != call.query.get("version").parse().ok() {
            return Err(ApiError::internal(
                "rpc error: code = Unknown desc = update out of sequence",
            ));
        }
        let new = new.ok_or_else(|| ApiError::invalid("service does not have a previous spec"))?;
        images_only::check_service(current_spec(change)?, new).map_err(invalid)
    }
}

/// The name of the key, if a deployer has sent the request.
pub(super) fn key_name(call: &Call) -> Option<String> {
    let name = hex::decode(call.headers().get(DEPLOYER_HEADER)?).unwrap_or_default();
    Some(String::from_utf8_lossy(&name).into_owned())
}

/// A deployer gets the stack's record as it is, because a search would tell it which paths the nodes have.
pub(super) fn survey(call: &Call, name: &str, request: &SurveyRequest) -> Result<Survey> {
    let stored = stacks::stored(&call.api.swarm.view()?, name).map_err(invalid)?;
    let stack = stored.unwrap_or_default();
    if let (Some(directory), Some(files)) = (&stack.directory, request.files)
        && directory.files != files
    {
        return Err(ApiError::invalid("a deployer cannot change --files"));
    }
    Ok(Survey {
        stack,
        ..Survey::default()
    })
}

/// Runs before the image is looked up.
pub(super) fn check_repository(call: &Call, change: &ServiceChange) -> Result<()> {
    if key_name(call).is_none() || change.kind == ChangeKind::Rollback {
        return Ok(());
    }
    images_only::check_repository(current_spec(change)?, &change.spec).map_err(invalid)
}

fn current_spec(change: &ServiceChange) -> Result<&ServiceSpec> {
    let spec = change
        .current
        .as_ref()
        .and_then(|service| service.spec.as_ref());
    spec.ok_or_else(|| ApiError::invalid("a deployer cannot create a service"))
}

fn invalid(error: ControlError) -> ApiError {
    ApiError::invalid(error.to_string())
}
