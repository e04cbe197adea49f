//! A request of somebody who has signed in.

use std::net::IpAddr;

use http::StatusCode;

use crate::answers::Refusal;
use crate::dashboard::Dashboard;
use crate::roles::Role;
use crate::visitor::Visitor;

pub(crate) struct PageRequest {
    pub(crate) dashboard: Dashboard,
    pub(crate) from: IpAddr,
    pub(crate) visitor: Visitor,
}

impl PageRequest {
    /// Refuses who has not the role that something needs.
    pub(crate) fn require(&self, role: Role, what: &str) -> Result<(), Refusal> {
        if self.visitor.role >= role {
            return Ok(());
        }
        self.note(what, "refused");
        let message = format!(
            "{} {}, and this needs somebody who {role}",
            self.visitor.name, self.visitor.role
        );
        Err(Refusal::new(StatusCode::FORBIDDEN, message))
    }

    pub(crate) fn note(&self, what: &str, result: &str) {
        let name = &self.visitor.name;
        self.dashboard.note(name, self.from, what, result);
    }
}
