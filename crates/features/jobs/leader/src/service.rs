//! Connects schedules and hooks with the manager.

use std::sync::Arc;

use skep_async_trait::async_trait;
use skep_manager::support::{ControlError, PreDeploy};
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Term, WriteHooks};
use skep_objects::ONE_OFF_LABEL;
use skep_objects::problems::Problem;
use skep_objects::swarmkit::{Service, UpdateServiceRequest};
use skep_store::records::{Record as _, UnreadableRecord};
use skep_store::{Tx, TxError, View};
use skep_supervisor::{ServiceError, StatusHandle};

use crate::event_loop::{self, Daemon};
use crate::records::{HookState, ScheduleState, ServiceRecord as _};
use crate::settings::labels_of;
use crate::{hooks, one_off, schedules, status};

/// The leader's service.
#[derive(Debug)]
pub struct Jobs(pub Arc<dyn Daemon>);

#[async_trait]
impl LeaderService for Jobs {
    fn name(&self) -> &'static str {
        "schedules and hooks"
    }

    async fn run(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        let work = event_loop::run(&term.store, &self.0, status);
        term.stop.run_until_cancelled(work).await.unwrap_or(Ok(()))
    }
}

impl WriteHooks for Jobs {
    fn pre_deploy(&self) -> Option<&dyn PreDeploy> {
        Some(&hooks::ReleaseHooks)
    }

    fn intercept_service_update(
        &self,
        tx: &mut Tx,
        stored: &Service,
        request: &UpdateServiceRequest,
    ) -> Result<bool, ControlError> {
        if labels_of(stored.spec.as_ref()).contains_key(ONE_OFF_LABEL) {
            return Err(ControlError::Invalid(
                "a one-off job cannot be updated".to_owned(),
            ));
        }
        hooks::intercept(tx, stored, request)
    }

    fn on_service_change(
        &self,
        tx: &mut Tx,
        id: &str,
        old: Option<&Service>,
    ) -> Result<(), ControlError> {
        if let Some(created) = tx.service(id).filter(|_| old.is_none()).cloned() {
            hooks::on_creation(tx, &created)?;
        }
        schedules::on_change(tx, id, old)
    }

    fn on_service_removal(&self, tx: &mut Tx, service: &Service) -> Result<(), TxError> {
        // They would keep the service's networks and secrets in use.
        for job in one_off::of_service(tx, &service.id) {
            one_off::remove(tx, &job)?;
        }
        skep_manager::support::keep_images(tx, &[HookState::PREFIX, &service.id].concat(), &[])?;
        HookState::default().save(tx, &service.id)?;
        ScheduleState::default().save(tx, &service.id)
    }
}

impl ReadHooks for Jobs {
    fn has_pending_update(&self, view: &View, service: &str) -> bool {
        !HookState::load(view, service)
            .is_ok_and(|it| it.pending.is_none() || it.for_release.is_some())
    }

    fn describe_service(&self, view: &View, service: &mut Service) {
        status::describe(view, service);
    }
}

impl Diagnostics for Jobs {
    fn problems(&self, view: &View) -> Vec<Problem> {
        view.services()
            .flat_map(|it| status::problems(view, it))
            .collect()
    }

    fn unreadable_records(&self, view: &View) -> Vec<UnreadableRecord> {
        [HookState::unreadable(view), ScheduleState::unreadable(view)].concat()
    }
}
