//! Messages about what is wrong with a swarm, to an address that its administrators have set: each problem once,
//! and once more when it is over.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use skep_objects::problems::{Level, Problem, Subject};

use crate::web;

/// How long the other side may take for a message.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Why a message did not arrive. The address is left out: it often is a secret.
#[derive(Debug, thiserror::Error)]
pub enum MessageError {
    #[error("the server of the webhook cannot be reached: {0}")]
    Unreachable(String),
    #[error("the server of the webhook answers with status {0}")]
    Refused(u16),
}

/// The way out.
#[derive(Debug)]
pub struct Messenger(reqwest::Client);

/// What was told, and is not over yet.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Told(BTreeSet<Subject>);

/// Problems that are new, and services and nodes that have none any more.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct News {
    begun: Vec<Problem>,
    over: Vec<Subject>,
}

impl Told {
    /// What another leader has told already, as far as can be known: services. Its own end is news.
    pub fn by_the_leader_before(problems: &[Problem]) -> Self {
        let all = bad(problems).flat_map(|problem| &problem.about);
        Self(all.filter(|one| one.kind == "services").cloned().collect())
    }

    /// What is new, and what will have been told with it.
    pub fn compare(&self, problems: &[Problem]) -> (News, Self) {
        let now: BTreeSet<Subject> = bad(problems)
            .flat_map(|problem| problem.about.clone())
            .collect();
        let is_new = |problem: &&Problem| problem.about.iter().any(|one| !self.0.contains(one));
        let news = News {
            begun: bad(problems).filter(is_new).cloned().collect(),
            over: self.0.difference(&now).cloned().collect(),
        };
        (news, Self(now))
    }
}

fn bad(problems: &[Problem]) -> impl Iterator<Item = &Problem> {
    problems
        .iter()
        .filter(|problem| problem.level == Level::Bad)
}

impl News {
    pub fn is_empty(&self) -> bool {
        self.begun.is_empty() && self.over.is_empty()
    }

    /// As it is sent: chats show `text` or `content`, programs read the rest.
    fn message(&self) -> Value {
        let begun = self.begun.iter().map(|problem| match problem.why.as_str() {
            "" => format!("❌ {}", problem.text),
            why => format!("❌ {}: {why}", problem.text),
        });
        let over = self
            .over
            .iter()
            .map(|one| format!("✅ the problem of {} is over", one.name));
        let lines: Vec<String> = begun.chain(over).collect();
        let text = lines.join("\n");
        json!({ "text": text, "content": text, "problems": self.begun, "over": self.over })
    }
}

impl Messenger {
    /// Goes by way of a proxy where there is one.
    pub fn new(proxy: Option<reqwest::Proxy>) -> Result<Self, MessageError> {
        web::client(proxy, TIMEOUT)
            .map(Self)
            .map_err(MessageError::Unreachable)
    }

    pub async fn send(&self, address: &str, news: &News) -> Result<(), MessageError> {
        let request = self
            .0
            .post(address)
            .header("content-type", "application/json");
        let answer = request.body(news.message().to_string()).send().await;
        let answer =
            answer.map_err(|error| MessageError::Unreachable(error.without_url().to_string()))?;
        match answer.status() {
            status if status.is_success() => Ok(()),
            status => Err(MessageError::Refused(status.as_u16())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(level: Level, kind: &str, names: &[&str]) -> Problem {
        let subject = |name: &&str| Subject {
            kind: kind.to_owned(),
            id: (*name).to_owned(),
            name: (*name).to_owned(),
        };
        Problem {
            level,
            text: format!("{} is wrong", names.join(", ")),
            why: "it broke".to_owned(),
            about: names.iter().map(subject).collect(),
        }
    }

    #[test]
    fn each_problem_is_told_once_and_once_more_when_it_is_over() {
        let web = problem(Level::Bad, "services", &["web"]);
        let (news, told) = Told::default().compare(std::slice::from_ref(&web));
        assert_eq!(news.message()["text"], "❌ web is wrong: it broke");
        let odd = problem(Level::Odd, "services", &["slow"]);
        assert!(told.compare(&[web, odd]).0.is_empty());
        // Another one has it for the same reason.
        let both = problem(Level::Bad, "services", &["web", "db"]);
        let (news, told) = told.compare(&[both]);
        assert_eq!((news.begun.len(), news.over.len()), (1, 0));
        let (news, told) = told.compare(&[]);
        assert_eq!(
            news.message()["text"],
            "✅ the problem of db is over\n✅ the problem of web is over"
        );
        assert_eq!(told, Told::default());
    }

    #[test]
    fn a_new_leader_tells_of_the_one_before_and_not_all_anew() {
        let web = problem(Level::Bad, "services", &["web"]);
        let manager = problem(Level::Bad, "nodes", &["m1"]);
        let all = [web, manager.clone()];
        let (news, _) = Told::by_the_leader_before(&all).compare(&all);
        assert_eq!(news.begun, [manager]);
    }
}
