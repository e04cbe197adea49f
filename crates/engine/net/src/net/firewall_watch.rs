//! Watches for changes that other programs make to the host's tables, and restores skep's own.

use std::sync::Weak;
use std::time::Duration;

use skep_async::{boxed, spawn_blocking};
use skep_netlink::nft::NftWatch;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout_at};

use super::Inner;
use crate::firewall::{LegacyTables, LostRules};

/// The delay between a change and the check of the host's firewall. Programs that rewrite the firewall
/// do so in several steps.
const CHECK_DELAY: Duration = Duration::from_secs(1);

/// The interval of checks where the kernel reports no changes: those of `iptables-legacy`.
const LEGACY_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Listens until it is dropped.
#[derive(Debug)]
pub(super) struct FirewallWatch(AbortHandle);

impl FirewallWatch {
    /// Watches all changes except those from the socket with the port `own`, which writes skep's
    /// tables. `name` is the prefix of these tables' names.
    pub fn spawn(
        inner: Weak<Inner>,
        runtime: &Handle,
        watch: NftWatch,
        own: u32,
        name: String,
    ) -> Self {
        Self(
            runtime
                .spawn(boxed(run(inner, watch, own, name)))
                .abort_handle(),
        )
    }
}

impl Drop for FirewallWatch {
    fn drop(&mut self) {
        self.0.abort();
    }
}

async fn run(inner: Weak<Inner>, mut watch: NftWatch, own: u32, name: String) {
    let mut next_check = Some(Instant::now() + LEGACY_CHECK_INTERVAL);
    loop {
        let events = match next_check {
            None => watch.next().await,
            Some(at) => match timeout_at(at, watch.next()).await {
                Ok(events) => events,
                Err(_) => {
                    let is_legacy = LegacyTables::are_in_use();
                    next_check = is_legacy.then(|| Instant::now() + LEGACY_CHECK_INTERVAL);
                    let Some(inner) = inner.upgrade() else { return };
                    let _ = spawn_blocking(move || inner.check_firewall()).await;
                    continue;
                }
            },
        };
        let events = match events {
            Ok(events) => events,
            Err(error) => {
                tracing::error!(%error, "watching the firewall failed: rules that another program removes are not restored until the daemon restarts");
                return;
            }
        };
        let lost = LostRules::among(events, own, &name);
        if lost == LostRules::default() {
            continue;
        }
        let check = Instant::now() + CHECK_DELAY;
        next_check = Some(next_check.map_or(check, |at| at.min(check)));
        if !lost.is_urgent() {
            continue;
        }
        let Some(inner) = inner.upgrade() else { return };
        // It waits for the lock, and for the kernel.
        let _ = spawn_blocking(move || inner.restore_rules(&lost)).await;
    }
}
