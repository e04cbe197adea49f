//! Groups problems that several services share, with one line for each cause.

use super::services::{ServiceProblem, What};
use super::{Problem, Subject, Symptom};

/// Listing more names would not help.
const MAX_NAMED: usize = 5;

/// The problems in the order in which their reasons came first.
pub(super) fn by_reason(all: impl Iterator<Item = ServiceProblem>) -> Vec<Problem> {
    let mut groups: Vec<Vec<ServiceProblem>> = Vec::new();
    for problem in all {
        let is_same = |group: &&mut Vec<ServiceProblem>| {
            let first = &group[0];
            !problem.why.is_empty()
                && (first.level, &first.why) == (problem.level, &problem.why)
                && matches!(first.what, What::Lacks { .. })
                && matches!(problem.what, What::Lacks { .. })
        };
        match groups.iter_mut().find(is_same) {
            Some(group) => group.push(problem),
            None => groups.push(vec![problem]),
        }
    }
    groups.iter().map(|group| together(group)).collect()
}

fn together(group: &[ServiceProblem]) -> Problem {
    let first = &group[0];
    let is_down = |problem: &ServiceProblem| matches!(problem.what, What::Lacks { runs: 0, .. });
    let text = match (group.len(), &first.what) {
        // Its next task may run already.
        (1, What::Lacks { runs: 0, .. }) if first.times > 0 => format!("{} has failed", first.name),
        (1, What::Lacks { runs: 0, .. }) => format!("{} is not running", first.name),
        (1, What::Lacks { runs, wanted }) => format!("{} has {runs} of {wanted} tasks", first.name),
        (1, What::FailedJob) => format!("A task of {} failed", first.name),
        (1, What::StoppedUpdate) => format!("The update of {} has stopped", first.name),
        (1, What::StoppedRollback) => format!("The rollback of {} has stopped", first.name),
        (count, _) if group.iter().all(|it| is_down(it) && it.times > 0) => {
            format!("{count} services have failed")
        }
        (count, _) if group.iter().all(is_down) => format!("{count} services are not running"),
        (count, _) => format!("{count} services lack tasks"),
    };
    let why = match (group.len(), first.times) {
        (1, 2..) => format!("{} ({} times)", first.why, first.times),
        _ => first.why.clone(),
    };
    let names: Vec<&str> = group
        .iter()
        .take(MAX_NAMED)
        .map(|it| it.name.as_str())
        .collect();
    Problem {
        level: first.level,
        check: "services".to_owned(),
        source: String::new(),
        is_recovering: group.iter().all(|it| it.is_recovering),
        advice: format!("to see all tasks: `docker service ps {}`", names.join(" ")),
        text,
        why,
        about: group
            .iter()
            .map(|problem| Subject::new("services", &problem.id, &problem.name))
            .collect(),
        symptoms: group.iter().flat_map(symptoms).collect(),
    }
}

/// An outage includes the lesser symptom, so that a partial recovery is no news.
fn symptoms(problem: &ServiceProblem) -> impl Iterator<Item = (String, Symptom)> {
    let all: &[Symptom] = match (&problem.what, problem.times) {
        (What::Lacks { runs: 0, .. }, 0) => &[Symptom::TasksWait, Symptom::AllTasksWait],
        (What::Lacks { runs: 0, .. }, _) => &[Symptom::TasksFail, Symptom::AllTasksFail],
        (What::Lacks { .. }, 0) => &[Symptom::TasksWait],
        (What::Lacks { .. } | What::FailedJob, _) => &[Symptom::TasksFail],
        (What::StoppedUpdate | What::StoppedRollback, _) => &[Symptom::UpdateStopped],
    };
    all.iter().map(|symptom| (problem.id.clone(), *symptom))
}

/// Joins names as `a, b and c`. Many are counted: `a, b, c, d, e and 7 more`.
pub fn list<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let names: Vec<&str> = names.collect();
    match &names[..] {
        [] => String::new(),
        [one] => (*one).to_owned(),
        many if many.len() > MAX_NAMED + 1 => {
            format!(
                "{} and {} more",
                many[..MAX_NAMED].join(", "),
                many.len() - MAX_NAMED
            )
        }
        [most @ .., last] => format!("{} and {last}", most.join(", ")),
    }
}
