//! An authenticated request.

use std::net::IpAddr;

use http::StatusCode;
use skep_objects::api::role::Role;

use crate::dashboard::Dashboard;
use crate::identity::Identity;
use crate::responses::Refusal;

pub(crate) struct PageRequest {
    pub(crate) dashboard: Dashboard,
    pub(crate) from: IpAddr,
    pub(crate) identity: Identity,
}

impl PageRequest {
    /// Fails, and records the denial, unless the user has at least this role.
    pub(crate) fn require(&self, role: Role, what: &str) -> Result<(), Refusal> {
        if self.identity.role >= role {
            return Ok(());
        }
        self.audit(what, "refused");
        let message = format!(
            "permission denied: {} has the {} role, and this requires the {role} role",
            self.identity.name, self.identity.role
        );
        Err(Refusal::new(StatusCode::FORBIDDEN, message))
    }

    pub(crate) fn audit(&self, what: &str, result: &str) {
        let name = &self.identity.name;
        self.dashboard.audit(name, self.from, what, result);
    }
}
