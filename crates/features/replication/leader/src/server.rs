//! The gRPC service Copies.

use std::collections::BTreeMap;
use std::pin::Pin;

use futures::{Stream, StreamExt as _};
use serde::de::DeserializeOwned;
use skep_lease::Request as Change;
use skep_lease::messages::{Hello, Orders, Report, Sheet, Word};
use skep_manager::volumes::replicated as nodes;
use skep_manager::{Sessions, support::LeaderPart};
use skep_objects::swarmkit::node_status::State;
use skep_rpc::{caller_of, skep_v1::copies_server};
use skep_store::{Tx, TxError};
use tonic::{Request, Response, Status};

use super::{CopiedVolumes, read, run};

/// A report is kept in memory, and shown to people.
const MAX_WORD_BYTES: usize = 64 * 1024;

/// The service. It uses what the leader knows while this manager leads.
#[derive(Debug, Clone)]
pub(crate) struct CopiesServer {
    copies: LeaderPart<CopiedVolumes>,
    sessions: Sessions,
}

impl CopiesServer {
    pub fn new(copies: LeaderPart<CopiedVolumes>, sessions: Sessions) -> Self {
        Self { copies, sessions }
    }
}

#[tonic::async_trait]
impl copies_server::Copies for CopiesServer {
    type WatchStream = Pin<Box<dyn Stream<Item = Result<Vec<u8>, Status>> + Send>>;

    async fn watch(
        &self,
        request: Request<Vec<u8>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let copies = self.copies.get()?;
        let node = caller_of(&request)?.node_id;
        let hello: Hello = decode(request.get_ref())?;
        let ended = self.sessions.check(&node, &hello.session_id)?;
        let mut sheets = copies.sheets.subscribe();
        let own = orders(&sheets.borrow(), &node).volumes;
        let mut heard = copies.heard.lock();
        heard.addrs.insert(node.clone(), hello.addr);
        heard.marked.extend(own.into_iter().map(|sheet| sheet.id));
        drop(heard);
        copies.news.notify_one();
        sheets.mark_changed();
        let news = futures::stream::unfold(
            (sheets, None, node),
            |(mut sheets, told, node)| async move {
                loop {
                    sheets.changed().await.ok()?;
                    let now = Some(orders(&sheets.borrow_and_update(), &node));
                    if now != told {
                        let text = serde_json::to_vec(&now);
                        let text = text.map_err(|error| Status::internal(error.to_string()));
                        return Some((text, (sheets, now, node)));
                    }
                }
            },
        );
        let news = news.take_until(ended.cancelled_owned());
        Ok(Response::new(Box::pin(news)))
    }

    async fn tell(&self, request: Request<Vec<u8>>) -> Result<Response<()>, Status> {
        let copies = self.copies.get()?;
        let node = caller_of(&request)?.node_id;
        match decode(request.get_ref())? {
            Word::Report { volume, report } => copies.hear(&volume, node, *report),
            Word::Change {
                volume,
                request,
                moment,
            } => {
                let grant = |tx: &mut Tx| copies.grant(tx, &volume, &node, &request, moment);
                let written = copies.store.update(grant).await;
                written.map_err(|error| Status::unavailable(error.to_string()))?;
            }
        }
        Ok(Response::new(()))
    }
}

impl CopiedVolumes {
    /// Takes up a report, if the volume lies on that node.
    fn hear(&self, volume: &str, node: String, report: Report) {
        let sheets = self.sheets.borrow();
        let sheet = sheets.get(volume);
        if sheet.is_none_or(|sheet| sheet.ledger.member(&node).is_none()) {
            return;
        }
        drop(sheets);
        let mut heard = self.heard.lock();
        let reports = heard.reports.entry(volume.to_owned()).or_default();
        reports.insert(node, report);
        heard.marked.insert(volume.to_owned());
        self.news.notify_one();
    }

    fn grant(
        &self,
        tx: &mut Tx,
        id: &str,
        node: &str,
        change: &Change,
        moment: Option<u64>,
    ) -> Result<(), TxError> {
        let Some((mut ledger, _)) = tx.volume(id).and_then(|volume| read(volume)) else {
            return Ok(());
        };
        let holder = ledger.holder().unwrap_or_default();
        // A takeover loses changes. A holder that is there, or on its way back, has them.
        let is_lost = tx
            .node(holder)
            .is_none_or(|it| nodes::state(it) == State::Down)
            || self
                .reports(id)
                .get(holder)
                .is_some_and(|it| !it.has_image && it.problem.is_some());
        if matches!(change, Change::TakeOver { .. }) && !is_lost {
            return Ok(());
        }
        ledger.grant(node, change, moment);
        run::write(tx, id, &ledger)
    }
}

fn orders(sheets: &BTreeMap<String, Sheet>, node: &str) -> Orders {
    let own = sheets
        .values()
        .filter(|it| it.ledger.member(node).is_some());
    let unreadable = sheets.values().filter(|it| it.is_unreadable);
    Orders {
        unreadable: unreadable.map(|sheet| sheet.id.clone()).collect(),
        volumes: own.cloned().collect(),
        names: sheets.values().map(|sheet| sheet.name.clone()).collect(),
    }
}

fn decode<T: DeserializeOwned>(text: &[u8]) -> Result<T, Status> {
    if text.len() > MAX_WORD_BYTES {
        return Err(Status::invalid_argument("the message is too long"));
    }
    serde_json::from_slice(text).map_err(|error| Status::invalid_argument(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sheet_of;
    use skep_manager::volumes::replicated::tests::undecodable_volume;

    #[test]
    fn nodes_keep_a_volume_whose_state_cannot_be_decoded() {
        let sheet = sheet_of(&undecodable_volume()).unwrap();
        let sent = orders(&[(sheet.id.clone(), sheet)].into(), "n1");
        let got: Orders = serde_json::from_slice(&serde_json::to_vec(&sent).unwrap()).unwrap();
        assert!(got.volumes.is_empty());
        assert_eq!(got.unreadable, ["v1".to_owned()].into());
        assert_eq!(got.names, ["data".to_owned()].into());
    }
}
