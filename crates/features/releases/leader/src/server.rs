//! The gRPC service `Releases`.

use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use skep_async_trait::async_trait;
use skep_manager::Term;
use skep_manager::support::{ControlError, LeaderPart};
use skep_rpc::skep_v1::releases_server::Releases;
use skep_store::UpdateError;
use skep_store::records::Record as _;
use tokio::time::{Instant, timeout_at};
use tonic::{Request, Response, Status};

use crate::messages::{Action, Query, Submission};
use crate::records::{Progress, prefix};
use crate::submit::submit;
use crate::survey;

const WAIT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub struct Server(pub LeaderPart<Term>);

#[async_trait]
impl Releases for Server {
    async fn submit(&self, request: Request<Vec<u8>>) -> Result<Response<Vec<u8>>, Status> {
        let (term, submission): (_, Submission) = (self.0.get()?, decode(request.get_ref())?);
        if let Action::Survey(request) = &submission.action {
            return encode(&survey::run(&term.store, &submission.stack, request).await?);
        }
        let number = term
            .store
            .update(|tx| submit(tx, &term.services, submission))
            .await;
        encode(&number.map_err(UpdateError::into::<ControlError>)?)
    }

    async fn list(&self, request: Request<Vec<u8>>) -> Result<Response<Vec<u8>>, Status> {
        let (term, query): (_, Query) = (self.0.get()?, decode(request.get_ref())?);
        let (deadline, prefix) = (Instant::now() + WAIT_TIMEOUT, prefix(&query.stack));
        loop {
            let (view, mut watch) = term.store.watch();
            let mut found = Progress::of_stack(&view, &query.stack).map_err(ControlError::from)?;
            found.retain(|it| {
                query
                    .number
                    .is_none_or(|number| it.release.number == number)
            });
            let is_known = found
                .iter()
                .any(|it| it.is_running() && Some(it.release.log.len()) <= query.after_lines);
            let change = term.stop.run_until_cancelled(async {
                while !Progress::name_in(&watch.recv().await?)
                    .is_some_and(|it| it.starts_with(&prefix))
                {}
                Some(())
            });
            if !is_known || !matches!(timeout_at(deadline, change).await, Ok(Some(Some(())))) {
                return encode(&Vec::from_iter(found.iter().map(|it| &it.release)));
            }
        }
    }
}

fn decode<T: DeserializeOwned>(text: &[u8]) -> Result<T, Status> {
    serde_json::from_slice(text).map_err(|error| Status::invalid_argument(error.to_string()))
}

fn encode(answer: &impl Serialize) -> Result<Response<Vec<u8>>, Status> {
    let text = serde_json::to_vec(answer);
    text.map(Response::new)
        .map_err(|error| Status::internal(error.to_string()))
}
