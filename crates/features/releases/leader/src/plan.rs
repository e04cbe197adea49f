//! Orders a release: what the hooks depend on, the hooks, and then the other services.

use std::collections::{BTreeMap, BTreeSet};

use skep_manager::support::ControlError;
use skep_objects::project_files::mount_target;
use skep_objects::release::Condition;
use skep_objects::swarmkit::{ServiceSpec, port_config::PublishMode};
use skep_store::View;

use crate::health::Health;
use crate::records::{Result, Specs, Stage, Step};
use crate::specs;

/// The steps for these services, each with its first stage. Dependencies on other services are dropped.
pub fn steps(view: &View, all: &Specs, services: Vec<(String, Stage)>) -> Result<Vec<Step>> {
    let names: BTreeSet<_> = services.iter().map(|it| it.0.clone()).collect();
    let steps = services.into_iter().map(|(service, stage)| {
        let mut depends_on = all
            .services
            .get(&service)
            .map(|it| it.depends_on.clone())
            .unwrap_or_default();
        depends_on.retain(|it, _| names.contains(it));
        Step {
            goes_first: stage == Stage::Waiting
                && depends_on.is_empty()
                && is_database_with_new_secret(view, all, &service),
            service,
            stage,
            depends_on,
            precedes_hooks: false,
            tasks_up: 0,
            spec_version: 0,
            is_rollback: false,
            awaits_canary: false,
        }
    });
    let mut steps = Vec::from_iter(steps);
    follow_moved_ports(view, all, &mut steps)?;
    let mut steps = sorted(steps)?;
    let implied = implied_dependencies(view, all, &steps)?;
    for step in steps
        .iter_mut()
        .filter(|it| it.stage == Stage::NeedsHook && it.depends_on.is_empty())
    {
        step.depends_on
            .extend(implied.iter().map(|it| (it.clone(), Condition::Started)));
    }
    let (mut steps, mut needed) = (sorted(steps)?, BTreeSet::new());
    for step in steps.iter_mut().rev() {
        step.precedes_hooks = needed.contains(&step.service);
        if step.precedes_hooks || step.stage == Stage::NeedsHook {
            needed.extend(step.depends_on.keys().cloned());
        }
    }
    Ok(steps)
}

/// Its clients get the secret too, and would fail if they restarted with it. An image that other services share is the
/// application's.
fn is_database_with_new_secret(view: &View, all: &Specs, name: &str) -> bool {
    let old = view.service_by_name(name).and_then(|it| it.spec.as_ref());
    let (Some(old), Ok(new)) = (old, all.of(name)) else {
        return false;
    };
    let mut mounts = new.container_spec().into_iter().flat_map(|it| &it.mounts);
    specs::changed_secrets(old, new).any(|it| mount_target(it.1).is_none())
        && !specs::is_job(new)
        && mounts.any(|it| !it.readonly && !it.source.is_empty())
        && all
            .iter()
            .filter(|it| specs::image(it) == specs::image(new))
            .count()
            == 1
}

/// A service that takes a port of the routing mesh waits for the one that gives it up.
fn follow_moved_ports(view: &View, all: &Specs, steps: &mut [Step]) -> Result<()> {
    let ports = |spec: Option<&ServiceSpec>| {
        let all = spec
            .iter()
            .flat_map(|it| &it.endpoint)
            .flat_map(|it| &it.ports);
        let published =
            all.filter(|it| it.publish_mode() == PublishMode::Ingress && it.published_port != 0);
        BTreeSet::from_iter(published.map(|it| (it.protocol, it.published_port)))
    };
    let mut holders = BTreeMap::new();
    for Step { service, .. } in steps.iter() {
        let old = view
            .service_by_name(service)
            .and_then(|it| it.spec.as_ref());
        let freed = &ports(old) - &ports(Some(all.of(service)?));
        holders.extend(freed.into_iter().map(|it| (it, service.clone())));
    }
    for step in steps {
        for holder in ports(Some(all.of(&step.service)?))
            .iter()
            .filter_map(|it| holders.get(it))
        {
            step.goes_first = false;
            step.depends_on
                .entry(holder.clone())
                .or_insert(Condition::Started);
        }
    }
    Ok(())
}

/// What a hook without `depends_on` may need, such as a new database: the services that do not run yet. Jobs and
/// services with the image of a hook are left out, and so are those that depend on them.
fn implied_dependencies(view: &View, all: &Specs, steps: &[Step]) -> Result<Vec<String>> {
    let mut images = BTreeSet::new();
    for step in steps.iter().filter(|it| it.stage == Stage::NeedsHook) {
        images.insert(specs::image(all.of(&step.service)?));
    }
    let (mut later, mut implied) = (BTreeSet::new(), Vec::new());
    for Step {
        service,
        depends_on,
        ..
    } in steps
    {
        let spec = all.of(service)?;
        if images.contains(&specs::image(spec)) || depends_on.keys().any(|it| later.contains(it)) {
            later.insert(service);
        } else if !specs::is_job(spec)
            && !specs::has_schedule(spec)
            && view
                .service_by_name(service)
                .is_none_or(|it| Health::of(view, it).up == 0)
        {
            implied.push(service.clone());
        }
    }
    Ok(implied)
}

/// Each step after those that it depends on, and otherwise in the given order.
fn sorted(mut left: Vec<Step>) -> Result<Vec<Step>> {
    let (mut steps, mut placed) = (Vec::new(), BTreeSet::new());
    while let Some(first) = left.first() {
        let next = left
            .iter()
            .position(|it| it.depends_on.keys().all(|it| placed.contains(it)));
        let cycle = || {
            ControlError::Invalid(format!(
                "the dependencies of service {} have a cycle",
                first.service
            ))
        };
        let step = left.remove(next.ok_or_else(cycle)?);
        placed.insert(step.service.clone());
        steps.push(step);
    }
    Ok(steps)
}
