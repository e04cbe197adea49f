//! The methods of a manager's services: who may call each, and which manager answers.
//!
//! The table is generated from the `.proto` files, where the comment of a service has `@callers` and `@forward`.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AllowedCallers {
    /// Any caller, even a node without a certificate.
    Anyone,
    /// Workers and managers of this swarm.
    Members,
    /// Managers of this swarm.
    Managers,
}

/// Whether a manager that is not the leader forwards a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forwarding {
    Never,
    /// It forwards the call to the leader.
    Always,
    /// It forwards calls from its own process to the leader, and answers others itself.
    FromHere,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Method {
    /// The service's full name in the gRPC path.
    pub service: &'static str,
    /// The method's name in the service.
    pub name: &'static str,
    pub allowed: AllowedCallers,
    pub forwarding: Forwarding,
    /// Whether the caller sends a stream. Then a failed call cannot be repeated.
    pub streams_in: bool,
}

/// Finds the method for a request's path. None for unknown paths, which the authorization refuses.
pub fn find(path: &str) -> Option<Method> {
    let wanted = path.strip_prefix('/')?.split_once('/')?;
    let found = METHODS.binary_search_by_key(&wanted, |it| (it.service, it.name));
    found.ok().map(|at| METHODS[at])
}

#[cfg(test)]
pub fn all() -> impl Iterator<Item = Method> {
    METHODS.iter().copied()
}

include!("generated/methods.rs");
