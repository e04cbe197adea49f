//! Joins a swarm: requests this node's first certificate from the managers.

use std::time::Duration;

use skep_objects::swarmkit::node_spec::Availability;
use skep_rpc::{Backoff, BootstrapError, IssuedCertificate, JoinToken, TunnelTrial};
use tokio::time::Instant;
use tracing::{debug, warn};

use crate::error::SwarmError;
use crate::member_run::MemberRun;
use crate::path_trial::{self, TrialError};
use crate::state::PendingJoin;

/// The first and the longest pause between two tries of a join.
const JOIN_PAUSE: Duration = Duration::from_secs(1);
const JOIN_MAX_PAUSE: Duration = Duration::from_secs(30);

impl MemberRun {
    /// Requests a certificate from one manager after the other until one issues it or all refuse. If no
    /// manager can be reached, that is an error while a client waits; otherwise the node tries again.
    pub(super) async fn request_certificate(
        &mut self,
        joining: &PendingJoin,
        waits: bool,
    ) -> Result<(String, IssuedCertificate), SwarmError> {
        let token = JoinToken::parse(&joining.token);
        let token = token.map_err(|e| SwarmError::Invalid(e.to_string()))?;
        let availability = joining.availability.try_into().unwrap_or_default();
        let start = Instant::now();
        let until = start + self.config.connect_timeout;
        let mut backoff = Backoff::doubling(JOIN_PAUSE, JOIN_MAX_PAUSE);
        loop {
            let mut errors: Vec<BootstrapError> = Vec::new();
            for addr in &joining.remotes {
                let mut answer = ask(addr, &token, availability, TunnelTrial::Pending).await;
                if let Some(port) = answer
                    .as_ref()
                    .err()
                    .and_then(BootstrapError::demanded_trial)
                {
                    answer = match self.try_tunnel(addr, &token, port).await {
                        Ok(()) => ask(addr, &token, availability, TunnelTrial::Passed(port)).await,
                        Err(TrialError::Manager(error)) => Err(error),
                        Err(TrialError::Failed(cause)) => {
                            return Err(SwarmError::Ended(format!(
                                "this node has not joined, because the swarm is encrypted and {cause}"
                            )));
                        }
                    };
                }
                match answer {
                    Ok(issued) => {
                        let duration = start.elapsed();
                        debug!(
                            manager = addr,
                            ?duration,
                            "manager has issued a certificate"
                        );
                        return Ok((addr.clone(), issued));
                    }
                    Err(error) => errors.push(error),
                }
            }
            let is_refused = errors.iter().all(BootstrapError::is_refused);
            let is_over = waits && is_refused && Instant::now() < until;
            let is_transient = errors.iter().any(BootstrapError::is_transient);
            let Some(error) = errors.pop() else {
                let text = "at least 1 RemoteAddr is required to join";
                return Err(SwarmError::Invalid(text.to_owned()));
            };
            if is_over || !is_transient {
                return Err(error.into());
            }
            let delay = backoff.next_delay();
            warn!(%error, ?delay, "joining the swarm failed, retrying");
            self.status
                .send_modify(|status| status.error = Some(error.to_string()));
            tokio::time::sleep(delay).await;
        }
    }

    /// Opens a tunnel and closes it again, and then tests the path to the managers through the one at `addr`.
    async fn try_tunnel(
        &mut self,
        addr: &str,
        token: &JoinToken,
        data_path_port: u16,
    ) -> Result<(), TrialError> {
        let address = self.settings.overlay_addr();
        let opened = self.config.host.try_tunnel(address, data_path_port).await;
        opened
            .map_err(|error| TrialError::Failed(format!("its tunnel cannot be opened: {error}")))?;
        self.settings.translated_manager =
            path_trial::run(addr, token, address, data_path_port).await?;
        Ok(())
    }
}

async fn ask(
    addr: &str,
    token: &JoinToken,
    availability: Availability,
    trial: TunnelTrial,
) -> Result<IssuedCertificate, BootstrapError> {
    let roots = skep_rpc::fetch_root(addr, token).await?;
    skep_rpc::request_certificate_after(trial, addr, &roots, token, availability).await
}
