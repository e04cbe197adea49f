//! A request to one of the program's own routes, which may use all parts of the daemon.

pub use skep_api::call::*;

pub type Call = skep_api::Call<super::Api>;

pub fn for_feature(call: Call) -> skep_api::Call {
    let daemon = call.api.daemon.clone();
    call.with(daemon)
}
