//! Gets the secrets of drivers, for each task that needs one. They are in no store: only the task's node has them.

use std::time::Duration;

use skep_async::{Backoff, boxed};
use skep_objects::swarmkit::{
    AssignmentChange, Secret, Task, assignment::Item, assignment_change::AssignmentAction,
    task_spec::Runtime,
};
use skep_plugin::Plugins;
use skep_plugin::secret::{SecretRequest, get};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use tracing::warn;

use super::assignment_set::{AssignmentSet, change};

/// How long assignments wait for secrets, so that these are there before the tasks. Others follow later, and the agent
/// waits for them.
const SECRETS_TIMEOUT: Duration = Duration::from_secs(3);
/// How often a driver is asked for a secret.
const MAX_TRIES: u32 = 12;

/// The secrets of one node that drivers were asked for.
#[derive(Debug, Default)]
pub(super) struct SecretFetches(JoinSet<Option<Secret>>);

impl SecretFetches {
    /// Takes the secrets of drivers out of `changes`, and puts those that come soon in their place.
    pub(super) async fn fill(
        &mut self,
        plugins: &Plugins,
        set: &AssignmentSet,
        changes: &mut Vec<AssignmentChange>,
    ) {
        let before = self.0.len();
        changes.retain(|change| {
            let Some((secret, task)) = wanted(change, set) else {
                return true;
            };
            let (plugins, secret) = (plugins.clone(), secret.clone());
            let request = request(&secret, task);
            self.0.spawn(boxed(fetch(plugins, secret, request)));
            false
        });
        if self.0.len() == before {
            return;
        }
        let over = Instant::now() + SECRETS_TIMEOUT;
        while let Ok(Some(fetched)) = timeout_at(over, self.0.join_next()).await {
            if let Some(change) = arrival(fetched.ok().flatten(), set) {
                changes.insert(0, change);
            }
        }
    }

    /// The next secret that comes late; pending while none is on its way.
    pub(super) async fn next(&mut self, set: &AssignmentSet) -> Option<AssignmentChange> {
        match self.0.join_next().await {
            Some(fetched) => arrival(fetched.ok().flatten(), set),
            None => std::future::pending().await,
        }
    }
}

/// The secret that a driver has to give, and the task that it is for.
fn wanted<'a>(
    change: &'a AssignmentChange,
    set: &'a AssignmentSet,
) -> Option<(&'a Secret, &'a Task)> {
    let Some(Item::Secret(secret)) = &change.assignment.as_ref()?.item else {
        return None;
    };
    secret.spec.as_ref()?.driver.as_ref()?;
    let (_, task) = secret.id.split_once('.')?;
    Some((secret, set.task(task)?))
}

/// A secret whose task may have ended meanwhile.
fn arrival(secret: Option<Secret>, set: &AssignmentSet) -> Option<AssignmentChange> {
    let secret = secret?;
    let (id, task) = secret.id.split_once('.')?;
    set.needs_own_secret(id, task)
        .then(|| change(AssignmentAction::Update, Item::Secret(secret)))
}

async fn fetch(plugins: Plugins, mut secret: Secret, request: SecretRequest) -> Option<Secret> {
    let spec = secret.spec.as_mut()?;
    let driver = spec.driver.clone().unwrap_or_default().name;
    let mut backoff = Backoff::polling(Duration::from_millis(500), Duration::from_secs(30));
    while backoff.attempts() < MAX_TRIES {
        match get(&plugins, &driver, &request).await {
            Ok(value) => {
                spec.data = value;
                return Some(secret);
            }
            Err(error) => {
                warn!(task.id = %request.task_id, %error, "fetching a secret from its driver failed");
                tokio::time::sleep(backoff.next_delay()).await;
            }
        }
    }
    None
}

fn request(secret: &Secret, task: &Task) -> SecretRequest {
    let about = |annotations: Option<&skep_objects::swarmkit::Annotations>| {
        let annotations = annotations.cloned().unwrap_or_default();
        (annotations.name, annotations.labels)
    };
    let spec = secret.spec.as_ref();
    let (secret_name, secret_labels) = about(spec.and_then(|spec| spec.annotations.as_ref()));
    let (service_name, service_labels) = about(task.service_annotations.as_deref());
    let runtime = task.spec.as_ref().and_then(|spec| spec.runtime.as_ref());
    let (service_hostname, task_image) = match runtime {
        Some(Runtime::Container(container)) => {
            (container.hostname.clone(), container.image.clone())
        }
        _ => Default::default(),
    };
    let slot = match task.slot {
        0 => task.node_id.to_string(),
        slot => slot.to_string(),
    };
    SecretRequest {
        secret_name,
        secret_labels,
        service_hostname,
        task_name: format!("{service_name}.{slot}.{}", task.id),
        service_name,
        service_id: task.service_id.to_string(),
        service_labels,
        task_id: task.id.clone(),
        task_image,
    }
}
