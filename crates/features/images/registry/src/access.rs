//! Authorization: the server that accepted the connection decides what a request may do.

use skep_async_trait::async_trait;
use skep_objects::reference::Reference;

use crate::error::RegistryError;

/// What a request does with a repository.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Pull,
    Push,
    Delete,
    /// Reads the names of all repositories.
    List,
}

/// Decides about requests.
#[async_trait]
pub trait Access: Send + Sync {
    /// Whether the client may do this. The reference has the tag or the digest that is asked for, of a manifest or a blob,
    /// and none where the request is about the whole repository. There is no reference for listing all repositories.
    ///
    /// # Errors
    /// What the client is answered: [`RegistryError::denied`], or [`RegistryError::unknown`] where it must not even
    /// learn that there is something.
    async fn check(
        &self,
        action: Action,
        reference: Option<&Reference>,
    ) -> Result<(), RegistryError>;
}

/// Refuses nothing: for clients who may do anything on this host anyway.
#[derive(Debug, Clone, Copy)]
pub struct Everything;

#[async_trait]
impl Access for Everything {
    async fn check(&self, _: Action, _: Option<&Reference>) -> Result<(), RegistryError> {
        Ok(())
    }
}
