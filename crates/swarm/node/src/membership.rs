//! A node's membership, as the disk has it when the daemon starts.

use std::net::SocketAddr;
use std::sync::Arc;

use skep_objects::swarmkit::NodeRole;
use skep_rpc::{Kek, NodeFiles};
use time::OffsetDateTime;
use tracing::warn;

use crate::config::SwarmConfig;
use crate::error::SwarmError;
use crate::manager::RunningManager;
use crate::member::Member;
use crate::member_state::MembershipStart;
use crate::state::{Settings, StateDir};
use crate::supervise::FirstManagerOptions;
use crate::{address, address_change};

/// The node's membership. A running member has a status of its own.
pub(crate) enum MembershipState {
    Inactive,
    /// The node is a manager whose key has to be unlocked first.
    Locked,
    /// The node belongs to a swarm, but its files or addresses cannot be used.
    Broken(Settings, Arc<SwarmError>),
    Member(Member),
}

impl MembershipState {
    /// As `docker info` calls it: `inactive`, `pending`, `active`, `error` or `locked`.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Inactive => "inactive",
            Self::Locked => "locked",
            Self::Broken(..) => "error",
            Self::Member(member) => {
                let status = member.status.borrow();
                match (status.failure.is_some(), status.is_active) {
                    (true, _) => "error",
                    (false, true) => "active",
                    (false, false) => "pending",
                }
            }
        }
    }

    /// The error of a node that has not started, because it waits for an address.
    pub(crate) fn missing_address(&self) -> Option<SwarmError> {
        match self {
            Self::Broken(_, error) if matches!(**error, SwarmError::AddressLost { .. }) => {
                Some(SwarmError::Shared(Arc::clone(error)))
            }
            _ => None,
        }
    }

    /// The key with which a running manager starts again without being unlocked.
    pub(crate) fn kek(&self) -> Option<Kek> {
        let key = self.manager().ok()?.unlock_key();
        key.borrow().kek.clone()
    }

    /// The manager in this node, or why there is none.
    pub(crate) fn manager(&self) -> Result<Arc<dyn RunningManager>, SwarmError> {
        let member = match self {
            Self::Inactive => return Err(SwarmError::NoSwarm),
            Self::Locked => return Err(SwarmError::Locked),
            Self::Broken(_, error) => {
                return Err(match &**error {
                    SwarmError::CertificatesExpired => SwarmError::CertificatesExpired,
                    SwarmError::AddressLost { .. } => SwarmError::Shared(Arc::clone(error)),
                    _ => SwarmError::NoSwarm,
                });
            }
            Self::Member(member) => member,
        };
        let manager = member.manager.borrow().clone();
        match manager {
            Some(manager) => Ok(manager),
            None if member.is_manager() => Err(SwarmError::ManagerNotReady),
            None => Err(SwarmError::Worker),
        }
    }
}

/// Resumes the membership that is stored on disk.
pub(crate) fn resume(
    config: &Arc<SwarmConfig>,
    dir: &StateDir,
    kek: Option<Kek>,
    force_new_cluster: bool,
) -> MembershipState {
    let mut settings = match dir.settings() {
        // The daemon exited while it created a swarm, which no other node knows.
        Ok(Some(settings)) if settings.is_founding => match dir.clear() {
            Ok(()) => return MembershipState::Inactive,
            Err(error) => return MembershipState::Broken(settings, Arc::new(error.into())),
        },
        Ok(Some(settings)) => settings,
        Ok(None) => return MembershipState::Inactive,
        Err(error) => {
            let unspecified = SocketAddr::from(([0, 0, 0, 0], address::DEFAULT_PORT));
            let settings = Settings::new(unspecified, unspecified);
            return MembershipState::Broken(settings, Arc::new(error.into()));
        }
    };
    let followed = address_change::follow(config, &settings);
    let lacked_address = followed.is_err();
    match followed {
        Ok(now) if now == settings => {}
        Ok(now) => {
            settings = now;
            if let Err(error) = dir.save_settings(&settings) {
                // The next start finds the same addresses, so a full disk need not stop this one.
                warn!(%error, "saving the addresses of this node failed");
            }
        }
        Err(error) if runs_without_address(dir, &settings) => {
            warn!(%error, "the only manager starts without its address");
        }
        Err(error) => return MembershipState::Broken(settings, Arc::new(error)),
    }
    let entry = match NodeFiles::new(&config.state_dir).load(kek.as_ref()) {
        Ok(credentials) => {
            let now = OffsetDateTime::now_utc();
            // A manager that is to be the only one renews its certificate by its own CA.
            let renews = force_new_cluster && credentials.certificate().role() == NodeRole::Manager;
            if credentials.certificate().is_expired(now) && !renews {
                return MembershipState::Broken(
                    settings,
                    Arc::new(SwarmError::CertificatesExpired),
                );
            }
            let first = FirstManagerOptions {
                force_new_cluster,
                join_addr: settings.manager_join_addr.clone(),
                ..Default::default()
            };
            MembershipStart::Resume(Box::new(credentials), kek, first)
        }
        Err(error) if error.is_locked() => return MembershipState::Locked,
        Err(error) if error.is_wrong_key() => {
            return MembershipState::Broken(settings, Arc::new(SwarmError::InvalidUnlockKey));
        }
        Err(error) if error.is_missing() && settings.joining.is_some() => {
            MembershipStart::Join { waits: false }
        }
        Err(error) => return MembershipState::Broken(settings, Arc::new(error.into())),
    };
    let mut member = Member::spawn(Arc::clone(config), settings, entry);
    member.lacked_address = lacked_address;
    MembershipState::Member(member)
}

/// The only manager needs no other node to run its own tasks, as on a laptop or a restored server. It keeps advertising
/// the missing address.
fn runs_without_address(dir: &StateDir, settings: &Settings) -> bool {
    let own = settings.advertise_addr.to_string();
    settings.listen_addr.ip().is_unspecified()
        && settings.data_path_addr.is_none()
        && dir
            .peers()
            .is_ok_and(|peers| matches!(&peers[..], [only] if only.addr == own))
}
