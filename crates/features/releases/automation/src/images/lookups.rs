//! Asks the registries for followed images, once for each image and period.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use skep_api::Daemon;
use skep_image::RegistryAuth;
use skep_objects::automation::follow::Rule;
use skep_objects::reference::Reference;
use tokio::time::{Instant, timeout};

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(60);
const CONCURRENT_LOOKUPS: usize = 8;

/// Services with the same question share its answer.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Question {
    /// The running image, with its tag and without its digest.
    pub image: String,
    pub rule: Rule,
    /// The service's registry login, as in `X-Registry-Auth`.
    pub login: String,
}

pub struct Answer {
    pub asked: Instant,
    /// The image with its tag and digest.
    pub newest: Result<String, String>,
    /// How many lookups in a row have failed.
    pub failures: u32,
}

#[derive(Default)]
pub struct Lookups(BTreeMap<Question, Answer>);

impl Lookups {
    /// Asks the questions whose answers are older than their period, and forgets those that are not listed.
    pub async fn refresh(&mut self, daemon: &Daemon, periods: &BTreeMap<Question, Duration>) {
        self.0.retain(|question, _| periods.contains_key(question));
        let mut lookups = Vec::new();
        for (question, period) in periods {
            if self
                .0
                .get(question)
                .is_none_or(|answer| answer.asked.elapsed() >= *period)
            {
                lookups.push(async move {
                    let newest = timeout(LOOKUP_TIMEOUT, look_up(daemon, question)).await;
                    (
                        question.clone(),
                        newest.unwrap_or_else(|_| Err("the registry does not answer".to_owned())),
                    )
                });
            }
        }
        let answers: Vec<_> = futures::stream::iter(lookups)
            .buffer_unordered(CONCURRENT_LOOKUPS)
            .collect()
            .await;
        for (question, newest) in answers {
            let earlier_failures = self.0.get(&question).map_or(0, |answer| answer.failures);
            let failures = if newest.is_ok() {
                0
            } else {
                earlier_failures + 1
            };
            self.0.insert(
                question,
                Answer {
                    asked: Instant::now(),
                    newest,
                    failures,
                },
            );
        }
    }

    pub fn answer(&self, question: &Question) -> Option<&Answer> {
        self.0.get(question)
    }
}

async fn look_up(daemon: &Daemon, question: &Question) -> Result<String, String> {
    let mut name = Reference::parse(&question.image).map_err(|error| error.to_string())?;
    let auth = daemon.pull_auth(
        RegistryAuth::decode(&question.login).unwrap_or_default(),
        &question.image,
    );
    if question.rule != Rule::Tag {
        let tags = daemon
            .images()
            .tags_in_registry(&name, &auth)
            .await
            .map_err(|error| error.to_string())?;
        let tag = question.rule.choose(name.tag().unwrap_or_default(), &tags);
        name = name.with_tag(tag).map_err(|error| error.to_string())?;
    }
    let digest = daemon.images().digest_in_registry(&name, &auth, true).await;
    Ok(format!(
        "{}@{}",
        name.familiar(),
        digest.map_err(|error| error.to_string())?
    ))
}
