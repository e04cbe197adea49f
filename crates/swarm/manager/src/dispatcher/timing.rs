//! How long a node may be silent before it is down.
//!
//! With SwarmKit's heartbeat of 5 s a dead node is noticed after 13 to 17 s. skep replaces a lost
//! node's tasks within 2 s, of which detection may take 1.75 s. Users still see and change the
//! cluster's heartbeat setting: the default of 5 s selects skep's own timing, any other value
//! applies exactly, as in SwarmKit.
//!
//! - Several heartbeats fit into the grace period, so a lost or late one does no harm. Every other
//!   call of the node counts as a heartbeat.
//! - The host of a silent node is asked whether it is there ([`super::hosts`]). If it does not answer,
//!   the node is down before its grace period ends. If it does, its daemon is busy or restarts, and the
//!   node gets longer. The probe protects such a node from a late heartbeat, so it sends fewer.
//! - If only the connection ended, the daemon was restarted or killed. The containers still run, so
//!   the node gets longer to come back.
//! - A manager that was itself held up does not count the silence (see [`super::sessions`]).

use std::time::Duration;

use skep_objects::{swarmkit::Cluster, timestamp::duration};

use crate::defaults::HEARTBEAT_PERIOD;

/// The periods that apply in a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// Time between a node's heartbeats.
    pub period: Duration,
    /// Silence after which the node is down.
    pub grace: Duration,
    /// The same after the node's connection ended.
    pub reconnect: Duration,
    /// The same after a start or a change of leader, until the node has connected. It is as long as
    /// SwarmKit's.
    pub unknown: Duration,
    /// None: the host of a silent node is not probed.
    pub probe: Option<Probe>,
}

/// The periods for a node whose host answers probes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Probe {
    /// Time between its heartbeats.
    pub period: Duration,
    /// Silence after which the host is probed.
    pub after: Duration,
    pub timeout: Duration,
}

impl Timing {
    /// skep's own timing.
    pub const DEFAULT: Timing = Timing {
        period: Duration::from_millis(400),
        grace: Duration::from_millis(1900),
        reconnect: Duration::from_secs(5),
        unknown: Duration::from_secs(30),
        probe: Some(Probe {
            period: Duration::from_millis(750),
            after: Duration::from_millis(900),
            timeout: Duration::from_millis(850),
        }),
    };

    /// The timing for a cluster's settings.
    pub fn of(cluster: Option<&Cluster>) -> Self {
        let config = cluster.and_then(|cluster| cluster.spec.as_ref()?.dispatcher.as_ref());
        let period = config
            .and_then(|config| config.heartbeat_period.as_ref())
            .map(duration);
        match period {
            Some(period) if !period.is_zero() && period != HEARTBEAT_PERIOD => Timing {
                period,
                grace: period * 3,
                reconnect: period * 3,
                unknown: period * 6,
                probe: None,
            },
            _ => Timing::DEFAULT,
        }
    }

    /// A node's period, randomized so that nodes do not send heartbeats in step.
    pub fn jittered_period(&self, host_answers: bool) -> Duration {
        let random = rand::random::<f64>();
        match self.probe.filter(|_| host_answers) {
            Some(probe) => probe.period.mul_f64(0.96 + 0.04 * random),
            None => self.period.mul_f64(0.9 + 0.2 * random),
        }
    }

    /// Silence after which a heartbeat is overdue.
    pub fn overdue(&self) -> Duration {
        self.probe.map_or(self.period * 2, |probe| probe.after)
    }
}

#[cfg(test)]
mod tests {
    use skep_objects::{
        swarmkit::{ClusterSpec, DispatcherConfig},
        timestamp::duration_message,
    };

    use super::*;

    fn cluster(period: Duration) -> Cluster {
        let dispatcher = DispatcherConfig {
            heartbeat_period: Some(duration_message(period)),
        };
        let spec = ClusterSpec {
            dispatcher: Some(dispatcher),
            ..Default::default()
        };
        Cluster {
            spec: Some(spec),
            ..Default::default()
        }
    }

    #[test]
    fn the_default_setting_means_skeps_own_times_and_others_are_followed() {
        assert_eq!(Timing::of(None), Timing::DEFAULT);
        assert_eq!(
            Timing::of(Some(&cluster(Duration::from_secs(5)))),
            Timing::DEFAULT
        );
        assert_eq!(Timing::of(Some(&cluster(Duration::ZERO))), Timing::DEFAULT);
        let eleven = Timing::of(Some(&cluster(Duration::from_secs(11))));
        assert_eq!(eleven.period, Duration::from_secs(11));
        assert_eq!(eleven.grace, Duration::from_secs(33));
        assert_eq!(eleven.unknown, Duration::from_secs(66));
    }

    #[test]
    fn several_beats_fit_into_the_grace() {
        let Timing { period, grace, .. } = Timing::DEFAULT;
        assert!(period.mul_f64(1.1) * 4 < grace);
    }

    #[test]
    fn a_node_that_beats_in_time_is_not_asked_for() {
        let timing = Timing::DEFAULT;
        assert!(timing.jittered_period(false) * 2 < timing.overdue());
        assert!(timing.jittered_period(true) * 6 / 5 <= timing.overdue());
    }

    #[test]
    fn all_nodes_of_one_outage_are_overdue_before_the_first_is_down() {
        let probe = Timing::DEFAULT.probe.unwrap();
        assert!(probe.period + Timing::DEFAULT.overdue() < probe.after + probe.timeout);
    }
}
