//! Refuses hooks, schedules and secret variables that a manager would ignore.

use skep_api::{ApiError, Call, ChangeKind, Daemon, Result};
use skep_manager::dockerd_refusal;
use skep_objects::swarmkit::ServiceSpec;
use skep_objects::{
    PRE_DEPLOY_LABEL, SCHEDULE_LABEL, SCHEDULE_PAUSED_LABEL, SCHEDULE_TIMEOUT_LABEL,
};

use crate::one_off::{self, Purpose};

/// Checks and audits a spec with a hook, a schedule or secret variables. Returns warnings.
pub fn check_service(call: &Call, spec: &ServiceSpec, kind: ChangeKind) -> Result<Vec<String>> {
    let (Some(annotations), Some(container)) = (
        &spec.annotations,
        spec.task.as_ref().and_then(|it| it.container_spec()),
    ) else {
        return Ok(Vec::new());
    };
    let has = |label: &str| {
        annotations
            .labels
            .get(label)
            .is_some_and(|it| !it.is_empty())
    };
    let has_variables = container
        .secrets
        .iter()
        .any(|it| skep_objects::secret_variables::name_of(it).is_some());
    let features = [
        (has(PRE_DEPLOY_LABEL), "a pre-deploy hook"),
        (has(SCHEDULE_LABEL), "a schedule"),
        (has_variables, "secret variables"),
    ];
    let used: Vec<&str> = features
        .into_iter()
        .filter_map(|(is_used, name)| is_used.then_some(name))
        .collect();
    if !used.is_empty() {
        let used = used.join(" and ");
        if !kind.is_dry() {
            call.audit(format!(
                "deployed the service {} with {used}",
                annotations.name
            ));
        }
        require_support(&call.api, &used)?;
    }
    if let Some(label) = [SCHEDULE_PAUSED_LABEL, SCHEDULE_TIMEOUT_LABEL]
        .into_iter()
        .find(|it| has(it))
    {
        require_support(&call.api, label)?;
    }
    if !has(PRE_DEPLOY_LABEL) {
        return Ok(Vec::new());
    }
    let (_, left_out) = one_off::spec(&call.api.swarm.view()?, "", spec, Purpose::Hook, None);
    let warning = |name| {
        format!(
            "the pre-deploy hook cannot mount the volume {name}, so updates that run it are refused"
        )
    };
    Ok(left_out.iter().map(warning).collect())
}

/// Any manager may become the leader, and a dockerd would ignore the feature.
pub(super) fn require_support(daemon: &Daemon, feature: &str) -> Result<()> {
    match dockerd_refusal(&daemon.swarm.view()?, feature) {
        Some(refusal) => Err(ApiError::invalid(refusal)),
        None => Ok(()),
    }
}
