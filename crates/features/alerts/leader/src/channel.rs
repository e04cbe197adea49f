//! The channels of alerts, webhook and e-mail: their settings in the store, and one attempt to send.

use std::time::Duration;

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
}

impl Channel {
    pub fn destination(self, view: &View) -> Option<Destination> {
        let labels = labels_of_swarm(view.the_cluster()?)?;
        let setting = |name: &str| labels.get(name).filter(|it| !it.is_empty());
        match self {
            Self::Webhook => setting(WEBHOOK_LABEL).cloned().map(Destination::Webhook),
            Self::Email => setting(ALERT_EMAIL_LABEL).map(|_| {
                let secret = smtp_secret(view).and_then(|it| it.spec.as_ref());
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
        match self {
            Self::InvalidEmail(why) => Err(SendError::Email((*why).to_owned())),
            _ if changes.is_empty() => Ok(()),
            Self::Webhook(url) => post(url, changes, proxy).await,
            Self::Email(mailer) => {
                let sent = mailer.send(changes.text()).await;
                sent.map_err(|error| SendError::Email(error.to_string()))
            }
        }
    }
}

impl From<reqwest::Error> for SendError {
    fn from(error: reqwest::Error) -> Self {
        Self::Unreachable(error.without_url().to_string())
    }
}

pub(crate) fn smtp_secret(view: &View) -> Option<&Secret> {
    let name = labels_of_swarm(view.the_cluster()?)?.get(SMTP_SECRET_LABEL)?;
    newest_secret(view, name.trim())
}

/// A client has all CAs of the system in memory, so each of these rare requests gets its own.
async fn post(url: &str, changes: &Changes, proxy: &HttpProxy) -> Result<(), SendError> {
    let client =
        skep_web::client(Some(proxy()?), WEBHOOK_TIMEOUT).map_err(SendError::Unreachable)?;
    let request = client.post(url).header("content-type", "application/json");
    let response = request.body(changes.message().to_string()).send().await?;
    match response.status() {
        status if status.is_success() => Ok(()),
        status => Err(SendError::Refused(status.as_u16())),
    }
}
