//! Reports dashboard users whose records cannot be decoded. They are configs, which the manager does not look into.

use skep_async_trait::async_trait;
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Term, WriteHooks};
use skep_store::View;
use skep_store::records::UnreadableRecord;
use skep_supervisor::{ServiceError, StatusHandle};

#[derive(Debug)]
pub struct DashboardUsers;

#[async_trait]
impl LeaderService for DashboardUsers {
    fn name(&self) -> &'static str {
        "dashboard users"
    }

    async fn run(&self, term: &Term, _: &StatusHandle) -> Result<(), ServiceError> {
        for error in self.unreadable_records(&term.store.view()) {
            tracing::error!(%error, "decoding a dashboard user failed, so that user cannot log in");
        }
        Ok(())
    }
}

impl WriteHooks for DashboardUsers {}

impl ReadHooks for DashboardUsers {}

impl Diagnostics for DashboardUsers {
    fn unreadable_records(&self, view: &View) -> Vec<UnreadableRecord> {
        let all = view.configs().filter_map(|config| {
            let annotations = config.spec.as_ref()?.annotations.as_ref()?;
            let cause = skep_dashboard::users::decoding_error(&annotations.labels)?;
            Some(UnreadableRecord {
                name: annotations.name.clone(),
                cause,
            })
        });
        all.collect()
    }
}
