//! Registers the feature, with its route and its checks of specs.

mod promotion;
pub mod volume_names;
pub mod volume_nodes;

use skep_api::{Call, ChangeKind, Feature, Result, Role, Route, ServiceChange, Setup};
use skep_async_trait::async_trait;

use crate::service::ReplicationLeader;

const ROUTES: &[Route] = &[Route::audited(
    "POST volumes/promote",
    Role::Operator,
    |_| "promoted local volumes".to_owned(),
    |call, _| Box::pin(promotion::promote(call)),
)];

#[derive(Debug)]
pub struct ReplicationFeature;

#[async_trait]
impl Feature for ReplicationFeature {
    fn routes(&self) -> &'static [Route] {
        ROUTES
    }

    fn register(&self, setup: &mut Setup) {
        setup.add_leader(ReplicationLeader::default());
    }

    async fn admit_service(&self, call: &Call, change: &mut ServiceChange) -> Result<()> {
        if change.kind == ChangeKind::DryRun {
            return Ok(());
        }
        volume_names::check_service(&call.api, &mut change.spec).await?;
        match &change.current {
            Some(current) => volume_names::check_update(&call.api, current, &change.spec).await,
            None => Ok(()),
        }
    }
}
