//! The channels of alerts, webhook and e-mail: their settings in the store, and one attempt to send.

use std::collections::BTreeMap;
use std::time::Duration;

use lettre::transport::smtp;
use serde_json::Value;
use skep_manager::support::{labels_of_swarm, newest_secret};
use skep_objects::swarmkit::Secret;
use skep_objects::{ALERT_EMAIL_LABEL, SMTP_SECRET_LABEL, WEBHOOK_LABEL};
use skep_store::{Object, Store, View};

use crate::alerts::Changes;
use crate::email::Mailer;

const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(10);

/// Gives the daemon's HTTP proxy settings.
pub type HttpProxy = Box<dyn Fn() -> reqwest::Result<reqwest::Proxy> + Send + Sync>;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Channel {
    Webhook,
    Email,
}

/// The settings of a channel that is turned on.
#[derive(PartialEq, Eq)]
pub(crate) enum Destination {
    Webhook(String),
    Email(Box<Mailer>),
    InvalidEmail(&'static str),
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum SendError {
    #[error("the webhook cannot be reached: {0}")]
    Unreachable(String),
    #[error("the webhook answers with status {0}")]
    Refused(u16),
    #[error("e-mail cannot be sent: {0}")]
    Email(String),
    #[error("e-mail cannot be sent: {0}")]
    EmailRefused(String),
}

impl Channel {
    pub fn destination(self, view: &View) -> Option<Destination> {
        self.destination_by(labels_of_swarm(view.the_cluster()?)?, view)
    }

    /// By these labels of the swarm, which the view need not have yet.
    pub fn destination_by(
        self,
        labels: &BTreeMap<String, String>,
        view: &View,
    ) -> Option<Destination> {
        let setting = |name: &str| labels.get(name).filter(|it| !it.is_empty());
        match self {
            Self::Webhook => setting(WEBHOOK_LABEL).cloned().map(Destination::Webhook),
            Self::Email => setting(ALERT_EMAIL_LABEL).map(|_| {
                let secret = secret_by(labels, view).and_then(|it| it.spec.as_ref());
                match Mailer::new(labels, secret.map(|it| it.data.as_slice())) {
                    Ok(mailer) => Destination::Email(Box::new(mailer)),
                    Err(why) => Destination::InvalidEmail(why),
                }
            }),
        }
    }

    /// Returns false if the store has closed.
    pub async fn wait_until_set(self, store: &Store) -> bool {
        let (view, mut watch) = store.watch();
        let mut is_set = self.destination(&view).is_some();
        drop(view);
        while !is_set {
            let Some(event) = watch.recv().await else {
                return false;
            };
            is_set = matches!(event.object(), Some(Object::Cluster(_)))
                && self.destination(&store.view()).is_some();
        }
        true
    }
}

impl Destination {
    /// Invalid settings fail also without changes, so that the doctor shows them before an alert is due.
    pub async fn send(&self, changes: &Changes, proxy: &HttpProxy) -> Result<(), SendError> {
        if changes.is_empty() && !matches!(self, Self::InvalidEmail(_)) {
            return Ok(());
        }
        match self.deliver(changes.text(), changes, proxy).await {
            // Each retry has all unsent changes, so one that is never accepted would block the later ones.
            Err(error) if error.is_permanent() => {
                self.deliver(changes.summary(), &Changes::default(), proxy)
                    .await?;
                tracing::warn!(%error, "an alert was refused, and a summary was sent instead");
                Ok(())
            }
            sent => sent,
        }
    }

    pub async fn deliver(
        &self,
        text: String,
        changes: &Changes,
        proxy: &HttpProxy,
    ) -> Result<(), SendError> {
        match self {
            Self::InvalidEmail(why) => Err(SendError::Email((*why).to_owned())),
            Self::Webhook(url) => post(url, &changes.message(text), proxy).await,
            Self::Email(mailer) => mailer.send(text).await.map_err(|error| {
                let smtp = error.downcast_ref::<smtp::Error>();
                if smtp.is_some_and(smtp::Error::is_permanent) {
                    SendError::EmailRefused(error.to_string())
                } else {
                    SendError::Email(error.to_string())
                }
            }),
        }
    }
}

impl SendError {
    /// Whether the receiver would refuse the same message again.
    pub fn is_permanent(&self) -> bool {
        match self {
            Self::Refused(408 | 429) | Self::Unreachable(_) | Self::Email(_) => false,
            Self::Refused(status) => (400..500).contains(status),
            Self::EmailRefused(_) => true,
        }
    }
}

impl From<reqwest::Error> for SendError {
    fn from(error: reqwest::Error) -> Self {
        Self::Unreachable(error.without_url().to_string())
    }
}

pub(crate) fn smtp_secret(view: &View) -> Option<&Secret> {
    secret_by(labels_of_swarm(view.the_cluster()?)?, view)
}

fn secret_by<'a>(labels: &BTreeMap<String, String>, view: &'a View) -> Option<&'a Secret> {
    newest_secret(view, labels.get(SMTP_SECRET_LABEL)?.trim())
}

/// A client has all CAs of the system in memory, so each of these rare requests gets its own.
async fn post(url: &str, message: &Value, proxy: &HttpProxy) -> Result<(), SendError> {
    let client =
        skep_web::client(Some(proxy()?), WEBHOOK_TIMEOUT).map_err(SendError::Unreachable)?;
    let request = client.post(url).header("content-type", "application/json");
    let response = request.body(message.to_string()).send().await?;
    match response.status() {
        status if status.is_success() => Ok(()),
        status => Err(SendError::Refused(status.as_u16())),
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Read as _, Write as _};
    use std::net::TcpListener;
    use std::sync::mpsc;

    use skep_objects::problems::{Level, Problem, Subject};

    use super::*;
    use crate::alerts::Firing;

    /// A webhook that answers with these statuses, and the bodies that it receives.
    fn webhook(statuses: &'static [u16]) -> (Destination, mpsc::Receiver<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let (sender, bodies) = mpsc::channel();
        std::thread::spawn(move || {
            for status in statuses {
                let mut stream = BufReader::new(listener.accept().unwrap().0);
                let lines = stream.by_ref().lines().map(Result::unwrap);
                let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
                let length = head
                    .iter()
                    .find_map(|line| line.strip_prefix("content-length: "));
                let mut body = vec![0; length.unwrap().parse().unwrap()];
                stream.read_exact(&mut body).unwrap();
                sender.send(String::from_utf8(body).unwrap()).unwrap();
                let answer = format!("HTTP/1.1 {status} X\r\ncontent-length: 0\r\n\r\n");
                stream.get_mut().write_all(answer.as_bytes()).unwrap();
            }
        });
        (Destination::Webhook(url), bodies)
    }

    #[tokio::test]
    async fn only_an_alert_that_is_refused_for_good_is_replaced_by_a_summary() {
        let (changes, _) = Firing::default().compare(&[Problem {
            level: Level::Bad,
            text: "web is wrong".to_owned(),
            about: vec![Subject::new("services", "web", "web")],
            ..Problem::default()
        }]);
        let proxy: HttpProxy = Box::new(|| Ok(reqwest::Proxy::custom(|_| None::<String>)));
        let (destination, bodies) = webhook(&[429, 503, 404, 404, 400, 200]);
        for (requests, is_delivered) in [(1, false), (1, false), (2, false), (2, true)] {
            let sent = destination.send(&changes, &proxy).await;
            let received: Vec<String> = bodies.try_iter().collect();
            assert_eq!((received.len(), sent.is_ok()), (requests, is_delivered));
            assert!(received[0].contains("web is wrong"));
            assert!(received[1..].iter().all(|body| !body.contains("web")));
        }
    }
}
