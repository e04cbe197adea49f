//! `swarm init` and `swarm join`: how a node enters a swarm.

use std::sync::Arc;

use skep_objects::api::swarm::{InitRequest, JoinRequest};

use crate::error::SwarmError;
use crate::member::Member;
use crate::member_state::MembershipStart;
use crate::membership::{MembershipState, resume};
use crate::state::Settings;
use crate::supervise::FirstManagerOptions;
use crate::swarm_node::{SwarmNode, unshared};
use crate::{address_change, request};

impl SwarmNode {
    /// Creates a swarm with this node as its only manager. Returns the node's id.
    pub async fn init(&self, request: InitRequest) -> Result<String, SwarmError> {
        let _change = self.inner.change.lock().await;
        if request.force_new_cluster {
            return self.force_new_cluster(request).await;
        }
        self.refuse_member()?;
        request::refuse_empty("ListenAddr", &request.listen_addr)?;
        let asked = request::init(&self.inner.config, &request)?;
        self.found(asked).await
    }

    /// Restarts a manager that lost its quorum as the only manager, with its state.
    async fn force_new_cluster(&self, request: InitRequest) -> Result<String, SwarmError> {
        let Some(settings) = self.inner.dir.settings()? else {
            return Err(SwarmError::NotMember);
        };
        let addresses = address_change::current_addresses(&self.inner.config)?;
        let settings = address_change::with_requested(&settings, &request, &addresses)?;
        if let MembershipState::Locked = &*self.membership() {
            return Err(SwarmError::Locked);
        }
        self.replace(MembershipState::Inactive).await;
        self.inner.dir.save_settings(&settings)?;
        let membership = resume(&self.inner.config, &self.inner.dir, None, true);
        self.replace(membership).await;
        self.await_ready(SwarmError::Ended("swarm was not ready in time".into()))
            .await?;
        self.node_id().ok_or(SwarmError::NotMember)
    }

    /// Joins the swarm of the given managers.
    pub async fn join(&self, request: JoinRequest) -> Result<(), SwarmError> {
        let _change = self.inner.change.lock().await;
        let is_expired = self.is_expired();
        if !is_expired {
            self.refuse_member()?;
        }
        let settings = request::join(&self.inner.config, &request)?;
        if is_expired {
            // The node's old identity is no longer accepted. So it leaves the swarm and joins as a new
            // node.
            self.erase().await;
        }
        let entry = MembershipStart::Join { waits: true };
        self.enter(settings, entry, SwarmError::JoinTimeout).await
    }

    /// Fails if this node is in a swarm.
    pub fn refuse_member(&self) -> Result<(), SwarmError> {
        match &*self.membership() {
            MembershipState::Inactive => Ok(()),
            MembershipState::Locked => Err(SwarmError::Locked),
            MembershipState::Broken(..) | MembershipState::Member(_) => {
                Err(SwarmError::AlreadyMember)
            }
        }
    }

    /// Creates a swarm, new or restored.
    pub(crate) async fn found(&self, asked: request::NewSwarm) -> Result<String, SwarmError> {
        let (credentials, new_cluster) = request::found(asked.new_cluster)?;
        let first = FirstManagerOptions {
            new_cluster: Some(new_cluster),
            availability: asked.availability.into(),
            ..Default::default()
        };
        let entry = MembershipStart::CreateSwarm(Box::new(credentials), first);
        let mut settings = asked.settings;
        settings.is_founding = true;
        let timeout = SwarmError::Ended("swarm was not ready in time".into());
        self.enter(settings.clone(), entry, timeout).await?;
        settings.is_founding = false;
        if let Err(error) = self.inner.dir.save_settings(&settings) {
            self.erase().await;
            return Err(error.into());
        }
        self.node_id().ok_or(SwarmError::NotMember)
    }

    /// Starts a member and waits until it is active. A failed member is removed. A slow one continues
    /// in the background, and `timeout` is returned.
    async fn enter(
        &self,
        settings: Settings,
        entry: MembershipStart,
        timeout: SwarmError,
    ) -> Result<(), SwarmError> {
        let member = Member::spawn(Arc::clone(&self.inner.config), settings, entry);
        self.replace(MembershipState::Member(member)).await;
        self.await_ready(timeout).await
    }

    async fn await_ready(&self, timeout: SwarmError) -> Result<(), SwarmError> {
        let ready = self.ready();
        let is_join = matches!(timeout, SwarmError::JoinTimeout);
        let failure = match tokio::time::timeout(self.inner.config.connect_timeout, ready).await {
            Ok(Ok(())) => return Ok(()),
            Err(_) if is_join => return Err(timeout),
            Err(_) => timeout,
            Ok(Err(error)) => unshared(error),
        };
        self.erase().await;
        Err(failure)
    }
}
