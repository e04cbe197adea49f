//! Calls of the control API.

use std::sync::Arc;

use skep_rpc::swarmkit::control_server::Control;

/// The control API, of this node's own manager.
pub type Manager = Arc<dyn Control>;

/// Calls a method of a [`Manager`], and returns the message of its response.
#[macro_export]
macro_rules! ask {
    ($manager:expr, $method:ident, $request:expr) => {
        $manager
            .$method($crate::tonic::Request::new($request))
            .await
            .map($crate::tonic::Response::into_inner)
    };
}
