//! Plugs stacks that follow Git into the manager.

use std::path::PathBuf;
use std::sync::Arc;

use skep_api::{Program, Setup};
use skep_async_trait::async_trait;
use skep_image::Proxies;
use skep_manager::support::{LeaderPart, newest_secret};
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Reference, Sessions, Term, WriteHooks};
use skep_objects::automation::Outcome;
use skep_objects::problems::{Problem, Subject};
use skep_releases::triggers::{GitStack, Pause};
use skep_rpc::skep_v1::stack_automation_server::{StackAutomation, StackAutomationServer};
use skep_store::View;
use skep_store::records::{Record as _, UnreadableRecord};
use skep_supervisor::{ServiceError, StatusHandle};
use tonic::service::RoutesBuilder;
use tonic::{Request, Response, Status};

use crate::git::Followers;
use crate::keys::StackKey;
use crate::requests;

/// A shorter outage of a Git server needs no operator.
const LASTING_ERROR_SECONDS: i64 = 300;

/// The leader's service.
#[derive(Debug)]
pub struct GitStacks {
    program: Arc<dyn Program>,
    proxies: Proxies,
    checkouts: PathBuf,
    followers: LeaderPart<Followers>,
}

#[derive(Debug)]
struct Server(LeaderPart<Followers>);

impl GitStacks {
    pub fn new(setup: &Setup, proxies: Proxies) -> Self {
        Self {
            program: setup.program.clone(),
            proxies,
            checkouts: setup.data_root.join("git-checkouts"),
            followers: LeaderPart::new("the deployment from Git"),
        }
    }
}

#[async_trait]
impl LeaderService for GitStacks {
    fn name(&self) -> &'static str {
        "stacks from Git"
    }

    fn add_routes(&self, routes: &mut RoutesBuilder, _: &Sessions) {
        routes.add_service(StackAutomationServer::new(Server(self.followers.clone())));
    }

    async fn run(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        let followers = Arc::new(Followers::new(
            term.clone(),
            self.program.clone(),
            self.proxies.clone(),
            self.checkouts.clone(),
        ));
        self.followers.set(Some(followers.clone()));
        status.succeeded();
        term.stop.run_until_cancelled(followers.run()).await;
        Ok(())
    }

    fn end_term(&self) {
        self.followers.set(None);
    }
}

impl WriteHooks for GitStacks {
    fn references(&self, view: &View) -> Vec<Reference> {
        let reference = |git: GitStack| {
            let secret = newest_secret(view, &git.source.secret)?;
            Some(Reference::new(&secret.id, subject(&git.stack)))
        };
        GitStack::all(view)
            .flatten()
            .filter_map(reference)
            .collect()
    }
}

impl ReadHooks for GitStacks {}

impl Diagnostics for GitStacks {
    fn problems(&self, view: &View) -> Vec<Problem> {
        let failure = |GitStack { stack, attempt, .. }| {
            let attempt: skep_objects::automation::Attempt = attempt?;
            (attempt.outcome == Outcome::Failed).then(|| Problem {
                check: "services".to_owned(),
                source: format!("commit {}", attempt.commit.id),
                text: format!(
                    "Commit {} of stack {stack} was not deployed",
                    attempt.commit.short_id()
                ),
                // Without the output of tasks and builds, which does not belong in an alert.
                why: attempt.error.lines().next().unwrap_or_default().to_owned(),
                advice: format!("push a fix, or try it again with `skep stack sync {stack}`"),
                about: vec![subject(&stack)],
                ..Problem::default()
            })
        };
        GitStack::all(view).flatten().filter_map(failure).collect()
    }

    fn leader_problems(&self) -> Vec<Problem> {
        let Ok(followers) = self.followers.get() else {
            return Vec::new();
        };
        let failing = followers.failing_for(LASTING_ERROR_SECONDS).into_iter();
        let problem = |(stack, why): (String, String)| Problem {
            check: "services".to_owned(),
            source: "git".to_owned(),
            text: format!("Stack {stack} gets no commits from its repository"),
            why,
            advice: format!("its services keep running. See `skep stack history {stack}`"),
            about: vec![subject(&stack)],
            ..Problem::default()
        };
        failing.map(problem).collect()
    }

    fn unreadable_records(&self, view: &View) -> Vec<UnreadableRecord> {
        [
            GitStack::unreadable(view),
            Pause::unreadable(view),
            StackKey::unreadable(view),
        ]
        .concat()
    }
}

#[async_trait]
impl StackAutomation for Server {
    async fn call(&self, request: Request<Vec<u8>>) -> Result<Response<Vec<u8>>, Status> {
        let followers = self.0.get()?;
        let request = serde_json::from_slice(request.get_ref())
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let answer = requests::answer(&followers, request).await?;
        Ok(Response::new(answer.to_string().into_bytes()))
    }
}

fn subject(stack: &str) -> Subject {
    Subject::new("stacks", stack, stack)
}
