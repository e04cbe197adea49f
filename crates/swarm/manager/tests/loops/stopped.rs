//! Tests of services that are scaled to 0.

use std::time::Duration;

use skep_objects::swarmkit::restart_policy::RestartCondition;
use skep_objects::swarmkit::{ReplicatedService, service_spec::Mode};

use crate::loops::sim::Sim;

fn scale(sim: &mut Sim, replicas: u64) {
    sim.update_service("web", |spec| {
        spec.mode = Some(Mode::Replicated(ReplicatedService { replicas }))
    });
    sim.advance(Duration::from_secs(60));
}

#[test]
fn tasks_stay_as_history_until_the_service_is_scaled_up() {
    for condition in [RestartCondition::Any, RestartCondition::None] {
        let mut sim = Sim::with_web(3, |spec| {
            let task = spec.task.get_or_insert_default();
            task.restart
                .get_or_insert_default()
                .set_condition(condition);
        });
        scale(&mut sim, 0);
        sim.change_leader();
        scale(&mut sim, 0);
        assert_eq!((sim.tasks("web").len(), sim.count_running("web")), (3, 0));
        for replicas in [2, 3] {
            scale(&mut sim, replicas);
            assert_eq!(
                sim.count_running("web") as u64,
                replicas,
                "{:#?}",
                sim.summary()
            );
        }
    }
}
