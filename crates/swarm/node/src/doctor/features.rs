//! Checks the background services of a node's features.

use skep_objects::skep_v1::ServiceReport;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::finding::Finding;
use crate::features::problem;

const CHECK: &str = "features";

pub(super) fn examine(node: &str, services: &[ServiceReport]) -> Vec<Finding> {
    let finding = |service: &ServiceReport| match problem(service) {
        Some(problem) => {
            let text = format!("{problem}{}", history(service));
            Finding::problem(CHECK, node, text, "this node's daemon log may have details")
        }
        None => Finding::ok(
            CHECK,
            node,
            format!("{}: running{}", service.name, history(service)),
        ),
    };
    services.iter().map(finding).collect()
}

fn history(service: &ServiceReport) -> String {
    let last = Some(service.last_success).filter(|seconds| *seconds > 0);
    let last = last.and_then(|it| {
        OffsetDateTime::from_unix_timestamp(it)
            .ok()?
            .format(&Rfc3339)
            .ok()
    });
    let last = last.map(|time| format!("; last success {time}"));
    let restarts = (service.restarts > 0).then(|| format!("; restarts: {}", service.restarts));
    last.into_iter().chain(restarts).collect()
}

#[cfg(test)]
mod tests {
    use skep_objects::skep_v1::service_report::State;

    use super::*;
    use crate::doctor::Level;

    #[test]
    fn a_service_that_is_not_known_to_run_is_a_problem() {
        let report = |state| ServiceReport {
            name: "alerts".into(),
            state,
            cause: "no route".into(),
            last_success: 60,
            restarts: 2,
            ..ServiceReport::default()
        };
        let states = [
            State::Running.into(),
            State::Degraded.into(),
            State::Failed.into(),
            99,
        ];
        let found = examine("host1", &states.map(report));
        let levels: Vec<Level> = found.iter().map(|it| it.level).collect();
        assert_eq!(
            levels,
            [Level::Ok, Level::Problem, Level::Problem, Level::Problem]
        );
        assert_eq!(
            found[1].text,
            "alerts degraded: no route; last success 1970-01-01T00:01:00Z; restarts: 2"
        );
    }
}
