//! Decides which alerts to send: each problem once, again if it gets worse, and once more when it is resolved.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use skep_objects::problems::{Level, Problem, Subject, Symptom};

/// Discord refuses more characters than this, which is the lowest limit among the chats.
const MAX_CHAT_BYTES: usize = 2000;
const SEE_DOCTOR: &str = "`skep swarm doctor` lists all problems";

/// The alerts that were sent and are not resolved yet.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Firing(BTreeSet<Alert>);

/// One subject's part of a problem. A lasting problem of a node must not hide its next one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Alert {
    subject: Subject,
    check: String,
    source: String,
    symptom: Option<Symptom>,
}

/// Problems that are new, and subjects that have none any more.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Changes {
    begun: Vec<Problem>,
    over: BTreeSet<Subject>,
}

fn alerts(problem: &Problem) -> impl Iterator<Item = Alert> {
    problem.about.iter().flat_map(move |subject| {
        let own = problem.symptoms.iter().filter(|(id, _)| *id == subject.id);
        let symptoms = own.map(|(_, symptom)| Some(*symptom)).chain([None]);
        symptoms.map(|symptom| Alert {
            subject: subject.clone(),
            check: problem.check.clone(),
            source: problem.source.clone(),
            symptom,
        })
    })
}

impl Firing {
    /// The changes to send, and the state after they were sent.
    pub fn compare(&self, problems: &[Problem]) -> (Changes, Self) {
        let mut now: BTreeSet<Alert> = bad(problems).flat_map(alerts).collect();
        // Until a service recovers, symptoms that come and go are sent once.
        let acute = bad(problems).filter(|problem| !problem.is_recovering);
        let acute: BTreeSet<Alert> = acute.flat_map(alerts).collect();
        let lasts = |alert: &&Alert| {
            acute.contains(&Alert {
                symptom: None,
                ..(*alert).clone()
            })
        };
        now.extend(self.0.iter().filter(lasts).cloned());
        let subjects = |all: &BTreeSet<Alert>| -> BTreeSet<Subject> {
            all.iter().map(|alert| alert.subject.clone()).collect()
        };
        let is_new = |problem: &&Problem| {
            let mut unsent = alerts(problem).filter(|it| !self.0.contains(it));
            unsent.any(|it| it.symptom.is_none() || !problem.is_recovering)
        };
        let changes = Changes {
            begun: bad(problems).filter(is_new).cloned().collect(),
            over: &subjects(&self.0) - &subjects(&now),
        };
        (changes, Self(now))
    }
}

fn bad(problems: &[Problem]) -> impl Iterator<Item = &Problem> {
    problems
        .iter()
        .filter(|problem| problem.level == Level::Bad)
}

impl Changes {
    pub fn is_empty(&self) -> bool {
        self.begun.is_empty() && self.over.is_empty()
    }

    /// A line for each change.
    pub fn text(&self) -> String {
        let begun = self.begun.iter().map(|it| format!("❌ {}", it.line()));
        let over = self
            .over
            .iter()
            .map(|one| format!("✅ the problem of {} is resolved", one.name));
        let lines: Vec<String> = begun.chain(over).collect();
        lines.join("\n")
    }

    /// For a receiver that has refused [`Self::text`]. It has nothing that users or containers wrote.
    pub fn summary(&self) -> String {
        format!(
            "⚠️ An alert was refused. New problems: {}, resolved: {}. {SEE_DOCTOR}",
            self.begun.len(),
            self.over.len()
        )
    }

    /// For the webhook: chats show `text` or `content`, programs read the rest.
    pub fn message(&self, mut text: String) -> Value {
        if text.len() > MAX_CHAT_BYTES {
            let end = format!("…\n{SEE_DOCTOR}");
            text.truncate(text.floor_char_boundary(MAX_CHAT_BYTES - end.len()));
            text += &end;
        }
        json!({ "text": text, "content": text, "problems": self.begun, "over": self.over })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(level: Level, kind: &str, names: &[&str]) -> Problem {
        let subject = |name: &&str| Subject::new(kind, name, name);
        Problem {
            level,
            text: format!("{} is wrong", names.join(", ")),
            why: "it broke".to_owned(),
            about: names.iter().map(subject).collect(),
            ..Problem::default()
        }
    }

    #[test]
    fn each_problem_is_sent_once_and_once_more_when_it_is_resolved() {
        let web = problem(Level::Bad, "services", &["web"]);
        let (changes, firing) = Firing::default().compare(std::slice::from_ref(&web));
        assert_eq!(changes.text(), "❌ web is wrong: it broke");
        let odd = problem(Level::Odd, "services", &["slow"]);
        assert!(firing.compare(&[web, odd]).0.is_empty());
        // Another one has it for the same reason.
        let both = problem(Level::Bad, "services", &["web", "db"]);
        let (changes, firing) = firing.compare(&[both]);
        assert_eq!((changes.begun.len(), changes.over.len()), (1, 0));
        let (changes, firing) = firing.compare(&[]);
        assert_eq!(
            changes.text(),
            "✅ the problem of db is resolved\n✅ the problem of web is resolved"
        );
        assert_eq!(firing, Firing::default());
    }

    #[test]
    fn a_large_outage_fits_into_a_chat_message_and_programs_get_all_of_it() {
        let problems: Vec<Problem> = (0..200)
            .map(|number| problem(Level::Bad, "services", &[&format!("web{number}")]))
            .collect();
        let (changes, _) = Firing::default().compare(&problems);
        let message = changes.message(changes.text());
        for key in ["text", "content"] {
            let text = message[key].as_str().unwrap();
            assert!(text.chars().count() <= 2000, "{text}");
            assert!(text.starts_with("❌ web0 ") && text.ends_with(SEE_DOCTOR));
        }
        assert_eq!(message["problems"].as_array().unwrap().len(), 200);
    }

    #[test]
    fn a_lasting_problem_of_a_node_does_not_hide_the_next() {
        let of = |source: &str| Problem {
            source: source.to_owned(),
            ..problem(Level::Bad, "nodes", &["n1"])
        };
        let (_, firing) = Firing::default().compare(&[of("backups")]);
        let (changes, firing) = firing.compare(&[of("backups"), of("proxy")]);
        assert_eq!(changes.begun, [of("proxy")]);
        assert!(
            firing.compare(&[of("proxy")]).0.is_empty(),
            "it is not resolved yet"
        );
    }

    #[test]
    fn a_service_that_gets_worse_is_sent_again_and_one_that_flaps_is_not() {
        use Symptom::{AllTasksFail, AllTasksWait, TasksFail, TasksWait};
        let mut firing = Firing::default();
        for (step, (symptoms, is_recovering, is_sent)) in [
            (&[TasksWait][..], false, true),
            (&[TasksWait, AllTasksWait], false, true),
            (&[TasksWait], false, false),
            (&[TasksWait, AllTasksWait], false, false),
            (&[TasksFail, AllTasksFail], true, false),
            (&[TasksFail, AllTasksFail], false, false),
            (&[TasksWait, AllTasksWait], false, true),
        ]
        .into_iter()
        .enumerate()
        {
            let web = Problem {
                symptoms: symptoms.iter().map(|it| ("web".to_owned(), *it)).collect(),
                is_recovering,
                ..problem(Level::Bad, "services", &["web"])
            };
            let changes;
            (changes, firing) = firing.compare(&[web]);
            assert_eq!(!changes.is_empty(), is_sent, "step {step}");
        }
    }
}
