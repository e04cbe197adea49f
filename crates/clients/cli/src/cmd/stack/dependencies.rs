//! `depends_on`: waits for the services that others need, in a deployment without a release.

use std::time::{Duration, Instant};

use serde_json::json;
use skep_client::url;
use skep_objects::api::{service::Service, task::Task};
use skep_objects::jobs::UpdateKind;
use skep_objects::swarmkit::TaskState;

use crate::cmd::typed::get;
use crate::compose::Condition;
use crate::context::Context;
use crate::error::CliError;

/// Docker's API has no events for tasks.
const POLL_PAUSE: Duration = Duration::from_millis(200);

pub(super) async fn wait(
    context: &Context,
    name: &str,
    condition: Condition,
    timeout: Duration,
    quiet: bool,
) -> Result<(), CliError> {
    let deadline = Instant::now() + timeout;
    let mut said = quiet;
    loop {
        let state = ServiceState::fetch(context, name).await?;
        if state.fulfills(condition) {
            return Ok(());
        }
        if !said {
            context.report(&format!("Waiting for service {name} {}", condition.goal()));
            said = true;
        }
        if condition == Condition::Completed && state.has_failed {
            return Err(CliError::new(format!(
                "service {name} did not complete successfully{}",
                state.reason()
            )));
        }
        if Instant::now() >= deadline {
            return Err(CliError::new(format!(
                "service {name} {} within {}s{}",
                failure(condition),
                timeout.as_secs(),
                state.reason()
            )));
        }
        tokio::time::sleep(POLL_PAUSE).await;
    }
}

fn failure(condition: Condition) -> &'static str {
    match condition {
        Condition::Started => "did not start",
        Condition::Healthy => "did not become healthy",
        Condition::Completed => "did not complete",
    }
}

struct ServiceState {
    wanted: u64,
    running: u64,
    completed: u64,
    is_job: bool,
    has_failed: bool,
    error: String,
}

impl ServiceState {
    async fn fetch(context: &Context, name: &str) -> Result<Self, CliError> {
        let filter = json!({"name": {name: true}}).to_string();
        let path = url("/services", &[("filters", &filter), ("status", "true")]);
        let found: Vec<Service> = get(&context.client, &path).await?;
        let service = found
            .iter()
            .find(|service| service.spec.name == name)
            .ok_or_else(|| CliError::new(format!("service {name} no longer exists")))?;
        // Its old tasks still run, but the services that depend on it may need the migration.
        let message = service.update_status.as_ref().map_or("", |it| &it.message);
        if UpdateKind::parse(message) == UpdateKind::HookFailed {
            return Err(CliError::new(format!("service {name}: {message}")));
        }
        let filter = json!({"service": {service.id.as_str(): true}, "_up-to-date": {"true": true}});
        let path = url("/tasks", &[("filters", &filter.to_string())]);
        let tasks: Vec<Task> = get(&context.client, &path).await?;
        Ok(Self::of(service, &tasks))
    }

    fn of(service: &Service, tasks: &[Task]) -> Self {
        let mode = &service.spec.mode;
        let current = || tasks.iter().filter(|task| task.is_current(service));
        let in_state =
            |state: TaskState| current().filter(|it| it.state() == Some(state)).count() as u64;
        let wanted = mode
            .replicas()
            .or_else(|| mode.replicated_job.as_ref()?.total_completions)
            .or_else(|| Some(service.service_status.as_ref()?.desired_tasks))
            .unwrap_or(1);
        let policy = service.spec.task_template.restart_policy.as_ref();
        let gives_up = policy.is_some_and(|it| it.condition == "none");
        let newest = current().max_by_key(|task| task.status.timestamp.as_str());
        Self {
            wanted,
            running: in_state(TaskState::Running),
            completed: in_state(TaskState::Complete),
            is_job: mode.is_job(),
            has_failed: gives_up && current().any(Task::has_failed),
            error: newest.map(|it| it.status.err.clone()).unwrap_or_default(),
        }
    }

    fn fulfills(&self, condition: Condition) -> bool {
        let done = self.is_job && self.completed >= self.wanted;
        match condition {
            Condition::Started => self.wanted == 0 || self.running + self.completed > 0,
            Condition::Healthy => self.running >= self.wanted || done,
            Condition::Completed => self.completed >= self.wanted,
        }
    }

    fn reason(&self) -> String {
        if self.error.is_empty() {
            String::new()
        } else {
            format!(": {}", self.error)
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::cmd::typed::decode;

    fn tasks(states: &[&str]) -> Vec<Task> {
        let task = |state: &&str| json!({"Status": {"State": state, "Timestamp": "1", "Err": ""}});
        decode(states.iter().map(task).collect()).unwrap()
    }

    fn check(mode: Value, states: &[&str], condition: Condition, expected: bool) {
        let service: Service = decode(json!({"Spec": {"Mode": mode}})).unwrap();
        let state = ServiceState::of(&service, &tasks(states));
        assert_eq!(
            state.fulfills(condition),
            expected,
            "{mode} {states:?} {condition:?}"
        );
    }

    #[test]
    fn conditions_hold_when_tasks_say_so() {
        let two = json!({"Replicated": {"Replicas": 2}});
        check(two.clone(), &["starting"], Condition::Started, false);
        check(two.clone(), &["running"], Condition::Started, true);
        check(two.clone(), &["running"], Condition::Healthy, false);
        check(two, &["running", "running"], Condition::Healthy, true);
        let none = json!({"Replicated": {"Replicas": 0}});
        check(none, &[], Condition::Started, true);
        let job = json!({"ReplicatedJob": {"TotalCompletions": 1}});
        check(job.clone(), &["running"], Condition::Completed, false);
        check(job.clone(), &["complete"], Condition::Completed, true);
        check(job, &["complete"], Condition::Healthy, true);
    }
}
