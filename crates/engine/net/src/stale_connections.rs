//! Deletes tracked connections whose backend is gone. Reading the kernel's connection table takes
//! milliseconds for each namespace, even if it has few entries. So this runs without the state's lock,
//! and only in namespaces with connections.

use std::fmt;

use parking_lot::Mutex;
use skep_netlink::Netns;
use skep_netlink::conntrack::Flow;
use skep_netlink::nft::NftSocket;

use crate::error::NetError;

/// Namespaces that are read at once.
const THREADS: usize = 4;

/// Selects the tracked connections that are to be deleted.
pub(crate) type FlowFilter = Box<dyn Fn(&Flow) -> bool + Send>;

/// Connections of one namespace that are to be deleted.
pub(crate) struct StaleConnections {
    pub netns: Netns,
    pub v4: bool,
    pub is_stale: FlowFilter,
}

impl fmt::Debug for StaleConnections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StaleConnections")
            .field("netns", &self.netns)
            .finish_non_exhaustive()
    }
}

impl StaleConnections {
    fn delete(&self) -> Result<(), NetError> {
        let failed = || NetError::netlink("delete connections to removed backends");
        let mut nft = self.netns.run(NftSocket::open)?.map_err(failed())?;
        if nft.flow_count().map_err(failed())? == 0 {
            return Ok(());
        }
        let mut flows = nft.flows(self.v4).map_err(failed())?;
        flows.retain(&self.is_stale);
        nft.delete_flows(&flows).map_err(failed())
    }
}

/// Deletes the connections of all these namespaces; all errors are collected.
pub(crate) fn delete_all(stale: Vec<StaleConnections>) -> Result<(), NetError> {
    if let [only] = stale.as_slice() {
        return only.delete();
    }
    let threads = stale.len().min(THREADS);
    let (waiting, results) = (Mutex::new(stale), Mutex::new(Vec::new()));
    let next = || waiting.lock().pop();
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while let Some(connections) = next() {
                    let deleted = connections.delete();
                    results.lock().push(deleted);
                }
            });
        }
    });
    NetError::collect(results.into_inner())
}
