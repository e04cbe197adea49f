//! The settings of Traefik services that were removed. They stay in force, because they may restrict access to routes.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use skep_routes::ServiceInfo;
use skep_store::records::{Json, NamedRecord, Record, UnreadableRecord};
use skep_store::{Tx, TxError, View};

/// What a Traefik service had when it was removed, without its labels: its own routes end with it.
#[derive(Debug, Serialize, Deserialize)]
pub struct RemovedTraefik {
    name: String,
    image: String,
    arguments: Vec<String>,
    environment: Vec<String>,
    files: BTreeMap<String, String>,
    mounts: BTreeSet<String>,
    #[serde(default)]
    secrets: BTreeMap<String, String>,
    published: BTreeMap<u16, u16>,
}

impl Record for RemovedTraefik {
    const KIND: &str = "skep.removed-traefik";
    type Encoding = Json;
}

impl NamedRecord for RemovedTraefik {
    fn name(&self) -> String {
        format!("removed-traefik-{}", self.name)
    }
}

impl RemovedTraefik {
    /// Stores the settings of a service that is being removed, instead of those that it had replaced.
    pub(super) fn keep(tx: &mut Tx, traefik: ServiceInfo) -> Result<(), TxError> {
        Self::forget(tx, |kept| kept.is_replaced_by(&traefik))?;
        let kept = Self {
            name: traefik.name,
            image: traefik.image,
            arguments: traefik.arguments,
            environment: traefik.environment,
            files: traefik.files,
            mounts: traefik.mounts,
            secrets: traefik.secrets,
            published: traefik.published,
        };
        kept.put(tx)
    }

    pub fn forget(tx: &mut Tx, is_meant: impl Fn(&Self) -> bool) -> Result<(), TxError> {
        let all: Vec<Self> = Self::all(tx).flatten().filter(is_meant).collect();
        all.iter().try_for_each(|kept| kept.remove(tx))
    }

    /// Those that no Traefik among `services` has replaced.
    pub(super) fn in_force(
        view: &View,
        services: &[ServiceInfo],
    ) -> Result<Vec<ServiceInfo>, UnreadableRecord> {
        let traefiks = || {
            services
                .iter()
                .filter(|it| skep_routes::is_traefik(&it.image, &it.arguments))
        };
        let mut all = Self::all(view).collect::<Result<Vec<Self>, _>>()?;
        all.retain(|kept| !traefiks().any(|traefik| kept.is_replaced_by(traefik)));
        Ok(all.into_iter().map(Self::into_service).collect())
    }

    fn is_replaced_by(&self, traefik: &ServiceInfo) -> bool {
        let is_published = |port| traefik.published.values().any(|it| it == port);
        self.name == traefik.name || self.published.values().any(is_published)
    }

    fn into_service(self) -> ServiceInfo {
        ServiceInfo {
            id: self.name(),
            name: self.name,
            image: self.image,
            arguments: self.arguments,
            environment: self.environment,
            files: self.files,
            mounts: self.mounts,
            secrets: self.secrets,
            published: self.published,
            ..ServiceInfo::default()
        }
    }
}
