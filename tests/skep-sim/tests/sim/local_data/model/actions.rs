//! What the operator does, and what goes wrong.

use self::Action::*;
use super::*;

#[derive(Debug, Clone, Copy)]
pub enum Action {
    Drain,
    Heal,
    PowerOff,
    CutOff,
    Restart,
    Scale,
    Constrain,
    Reserve,
    Move,
    Elect,
    Prune,
    LoseVolume,
    RestoreSwarm,
    Redeploy,
    WaitLong,
}

/// An action is as likely as it is frequent here.
pub const ALL_ACTIONS: [Action; 20] = [
    Drain,
    Drain,
    Heal,
    Heal,
    Heal,
    Heal,
    PowerOff,
    CutOff,
    Restart,
    Scale,
    Constrain,
    Reserve,
    Move,
    Move,
    Elect,
    Prune,
    LoseVolume,
    RestoreSwarm,
    Redeploy,
    WaitLong,
];

impl Model<'_, '_> {
    pub(super) fn act(&mut self, action: Action) {
        let node = *WORKERS.choose(&mut self.rng).unwrap();
        let with_data = *["db", "queue"].choose(&mut self.rng).unwrap();
        let any = *["db", "queue", "files", "cache", "uploads"]
            .choose(&mut self.rng)
            .unwrap();
        eprintln!(
            "{:?}: action {action:?}, {node}, {with_data}, {any}",
            self.swarm.now()
        );
        match action {
            Drain => self.drain(node),
            Heal => self.heal(node),
            PowerOff => self.fail(node, false),
            CutOff => self.fail(node, true),
            Restart => self.swarm.edit(any, force),
            Scale => self.scale_database(),
            Constrain => self.update(with_data, |spec| {
                constrain(spec, &format!("node.id!={node}"))
            }),
            Reserve => {
                let cpus = *[0, 3, 8].choose(&mut self.rng).unwrap();
                self.update(with_data, |spec| reserve(spec, cpus));
            }
            // It may be refused.
            Move => drop(
                self.swarm
                    .move_service(&format!("{with_data}.1"), node, false),
            ),
            Elect => {
                self.swarm.elect();
                self.elected_at = self.swarm.now();
            }
            Prune => self.prune(node),
            LoseVolume => self.lose_or_restore_volume(),
            RestoreSwarm => self.restore_swarm(),
            Redeploy => self.redeploy(with_data),
            WaitLong => self.wait(330),
        }
    }

    fn drain(&mut self, node: &'static str) {
        self.swarm.drain(node);
        self.drained.insert(node);
    }

    pub(super) fn heal(&mut self, node: &'static str) {
        self.swarm.power_on(node);
        self.swarm.set_availability(node, Availability::Active);
        self.failed.remove(node);
        self.drained.remove(node);
    }

    fn fail(&mut self, node: &'static str, keeps_running: bool) {
        if keeps_running {
            self.swarm.set_reachable(node, false, false);
        } else {
            self.swarm.power_off(node);
        }
        self.failed.entry(node).or_insert(self.swarm.now());
    }

    fn scale_database(&mut self) {
        let mut replicas = self.rng.random_range(0..3);
        // A second replica could take the volume that the first is looking for, which then waits for an operator.
        if replicas == 2 {
            self.wait(SETTLE_SECONDS);
            replicas -= u64::from(node_of(self.swarm, "db.1").is_none());
        }
        self.swarm.edit("db", |spec| scale(spec, replicas));
    }

    /// Rule 2: an update ends with a running task, the old or the new one.
    fn update(&mut self, name: &str, change: impl Fn(&mut ServiceSpec)) {
        self.wait(SETTLE_SECONDS);
        let slot = format!("{name}.1");
        let was_well = node_of(self.swarm, &slot).is_some_and(|node| self.is_usable(node));
        let before = self.swarm.service(name).spec.unwrap();
        self.swarm.edit(name, change);
        self.wait(SETTLE_SECONDS);
        assert!(
            !was_well || node_of(self.swarm, &slot).is_some(),
            "an update has stopped {name}"
        );
        let status = self.swarm.service(name).update_status.unwrap_or_default();
        if status.state() != UpdateState::Completed {
            self.swarm.edit(name, |spec| spec.clone_from(&before));
        }
    }

    /// Rule 1: `volume prune -a` removes nothing that a task misses later.
    fn prune(&mut self, node: &'static str) {
        if self.failed.contains_key(node) {
            return;
        }
        let mut kept = self.swarm.claimed_volumes(node);
        if self.sabotage == Some(Sabotage::PruneIgnoresClaims) {
            kept.clear();
        }
        // A move holds its volumes, and so does a container.
        kept.extend(self.moves().into_iter().flat_map(|moving| moving.sources));
        for container in self
            .swarm
            .running()
            .iter()
            .filter(|container| container.node == node)
        {
            kept.extend(container.found.keys().cloned());
        }
        let volumes = self.swarm.volumes_of(node);
        let unused = Vec::from_iter(
            volumes
                .volumes
                .keys()
                .filter(|name| !kept.contains(*name))
                .cloned(),
        );
        for name in unused {
            volumes.remove(&name);
        }
        // An older backup would know volumes that the operator has removed.
        self.back_up();
    }

    /// The database's volume is deleted while its node is off, and later comes back from a backup.
    pub(super) fn lose_or_restore_volume(&mut self) {
        self.wait(SETTLE_SECONDS);
        let node = containers(self.swarm, "db.1").pop().unwrap().node;
        if let Some(files) = self.vanished.take() {
            let now = self.swarm.now();
            return self.swarm.volumes_of(node).restore("data", files, now);
        }
        if !containers(self.swarm, "db.2").is_empty()
            || !self.failed.is_empty()
            || !self.moves().is_empty()
            || node_of(self.swarm, "db.1").is_none()
        {
            return;
        }
        self.fail(node, false);
        self.wait(SETTLE_SECONDS);
        let is_sabotaged = self.sabotage == Some(Sabotage::VanishedVolumesCountAsRemoved);
        let volumes = self.swarm.volumes_of(node);
        let files = if is_sabotaged {
            volumes.remove("data")
        } else {
            volumes.volumes.remove("data")
        };
        self.vanished = files;
        self.heal(node);
        self.wait(SETTLE_SECONDS);
        assert!(
            problems(self.swarm)
                .iter()
                .any(|text| text.contains("has vanished")),
            "a vanished volume is no problem"
        );
        self.back_up();
    }

    fn back_up(&mut self) {
        self.wait(SETTLE_SECONDS);
        self.backup = (self.swarm.view(), self.drained.clone());
    }

    /// Rule 5. Volumes are known by their names, so the managers cannot tell a source that has yet to set its old copy
    /// aside from one that never moved, nor a forgotten second replica's volume from the first one's.
    fn restore_swarm(&mut self) {
        if !containers(self.swarm, "db.2").is_empty() {
            self.back_up();
        }
        if !self.moves().is_empty() {
            return;
        }
        let (backup, drained) = self.backup.clone();
        self.swarm.return_to(
            &backup,
            self.sabotage == Some(Sabotage::RestoresTrustOldKnowledge),
        );
        self.drained = drained;
        self.has_restored = true;
        self.elected_at = self.swarm.now();
    }

    /// `stack rm` and a new deployment.
    fn redeploy(&mut self, name: &str) {
        let spec = self.swarm.service(name).spec.unwrap();
        self.swarm.remove_service(name);
        self.swarm.create(&spec);
    }
}
