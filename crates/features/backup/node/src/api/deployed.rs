//! What a manager adds to a restore from the services' specs. The volume's node may be new, and know nothing of it.

use serde::{Deserialize, Serialize};
use skep_api::{ApiError, Call, Result};
use skep_backup_leader::deployed::DeployedVolume;
use skep_objects::swarmkit::ServiceSpec;
use skep_objects::{BACKUP_LABEL, BACKUP_SECRET_LABEL, BACKUP_TO_LABEL};
use skep_restic::{Backup, Credentials};

use super::credentials;
use crate::policy::Labels;
use crate::recovery::secret_of;
use crate::template::ServiceTask;
use crate::{Backups, Target};

/// The *source* is the volume that the backups were made of. All is empty on a worker.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Deployed {
    /// Those with which services mount the volume that is restored.
    pub labels: Labels,
    pub source_labels: Labels,
    /// That of the source, as its node has last reported it.
    pub identity: String,
    pub service: Option<ServiceTask>,
    destination: String,
    credentials: Option<Credentials>,
    /// Why the source's secret cannot be used.
    secret_error: Option<String>,
}

impl Deployed {
    /// `spec` replaces that of the volume's service.
    pub fn of(call: &Call, volume: &str, source: &str, spec: Option<&ServiceSpec>) -> Self {
        let Ok(view) = call.api.swarm.view() else {
            return Self::default();
        };
        let (own, original) = (
            DeployedVolume::of(&view, volume),
            DeployedVolume::of(&view, source),
        );
        let writer = |name: &str, deployed: &DeployedVolume<'_>| {
            Some(ServiceTask {
                volume: name.to_owned(),
                objects: skep_store::records::Protobuf(deployed.writer(spec)?),
            })
        };
        let last_run = original.last_run(None);
        let last = last_run.and_then(|run| serde_json::from_value::<Backup>(run.backup).ok());
        let secret = secret_of(&original);
        Self {
            labels: own.labels(),
            source_labels: original.labels(),
            identity: last.and_then(|backup| backup.identity).unwrap_or_default(),
            service: writer(volume, &own).or_else(|| writer(source, &original)),
            destination: original.destination().unwrap_or_default(),
            secret_error: secret.as_ref().err().map(ToString::to_string),
            credentials: secret.ok().flatten(),
        }
    }

    /// The repository: that of the request, or else that of the source. Only if the source has none is it that of `volume`.
    pub async fn target(&self, call: &Call, volume: &str, source: &str) -> Result<Target> {
        let backups = call.api.state::<Backups>()?;
        let named = call.query.get("from");
        let mut given = credentials(call)?;
        // A volume that is here may be the namesake of a service's, with a repository and a secret of its own.
        let here = backups.destination_labels(source).await;
        let has_own_labels = here.contains_key(BACKUP_LABEL) || here.contains_key(BACKUP_TO_LABEL);
        let is_same_secret =
            here.get(BACKUP_SECRET_LABEL) == self.source_labels.get(BACKUP_SECRET_LABEL);
        if let Some(stored) = self
            .credentials
            .as_ref()
            .filter(|_| is_same_secret || !has_own_labels)
        {
            given = given.or(stored);
        }
        if has_own_labels {
            return Ok(backups.target(Some(source), named, given).await?);
        }
        let destination = if named.is_empty() {
            &self.destination
        } else {
            named
        };
        let found = backups.target(Some(volume), destination, given).await?;
        match &self.secret_error {
            Some(error) if found.credentials.get("RESTIC_PASSWORD").is_none() => {
                Err(ApiError::invalid(error))
            }
            _ => Ok(found),
        }
    }
}
