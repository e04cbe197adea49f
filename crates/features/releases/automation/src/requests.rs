//! Carries out the users' requests on the leader.

use std::time::Duration;

use serde_json::{Value, json};
use skep_manager::support::ControlError;
use skep_objects::automation::{Automation, GitSource, GitStatus, GitUrl, SyncAccepted, Transport};
use skep_releases::preview::{Preview, refuse_permanent};
use skep_releases::triggers::{
    GitStack, Pause, is_automatic, record_name, record_of, refuse_paused,
};
use skep_sops::Keys;
use skep_store::records::{NamedRecord as _, Record as _};
use skep_store::{Tx, UpdateError, View};

use crate::git::{Followers, fingerprint, parse_host_key};
use crate::images::FollowedImages;
use crate::keys;
use crate::messages::{Action, Request};

type Result<T> = std::result::Result<T, ControlError>;

const WAIT_TIMEOUT: Duration = Duration::from_secs(10);

pub async fn answer(followers: &Followers, Request { stack, action }: Request) -> Result<Value> {
    let stack = &stack;
    match action {
        Action::Status { after } => Ok(json!(status(followers, stack, after).await?)),
        Action::Connect(source) => Ok(json!(connect(followers, stack, *source).await?)),
        Action::Check => {
            followers.check_now(stack);
            Ok(Value::Null)
        }
        Action::Disconnect => update(followers, |tx| disconnect(tx, stack))
            .await
            .map(Value::from),
        Action::Sync => Ok(json!(update(followers, |tx| sync(tx, stack)).await?)),
        Action::Pause => update(followers, |tx| pause(tx, stack))
            .await
            .map(|()| json!({})),
        Action::Resume => update(followers, |tx| resume(tx, stack))
            .await
            .map(|()| json!({})),
        Action::Key => {
            let new = Keys::generate();
            update(followers, |tx| keys::ensure(tx, stack, new))
                .await
                .map(Value::from)
        }
        Action::WebhookSecret { rotate } => {
            let new = rotate.then(new_webhook_secret);
            let read_or_replace = |tx: &mut Tx| {
                let mut git = following(tx, stack)?;
                git.webhook_secret = new.unwrap_or(git.webhook_secret);
                git.put(tx)?;
                Ok(git.webhook_secret.into())
            };
            update(followers, read_or_replace).await
        }
    }
}

async fn update<T: Send>(
    followers: &Followers,
    change: impl FnOnce(&mut Tx) -> Result<T> + Send,
) -> Result<T> {
    followers
        .term
        .store
        .update(change)
        .await
        .map_err(UpdateError::into::<ControlError>)
}

async fn status(followers: &Followers, stack: &str, after: Option<u64>) -> Result<Automation> {
    let activity = followers.activity(stack, after, WAIT_TIMEOUT).await;
    let view = followers.term.store.view();
    let images = followers
        .program
        .daemon()
        .and_then(|daemon| daemon.state::<FollowedImages>());
    Ok(Automation {
        paused: record_of::<Pause>(&view, stack)?.map(|pause| pause.reason),
        git: record_of::<GitStack>(&view, stack)?.map(|git| GitStatus {
            source: git.source,
            attempt: git.attempt,
            activity,
        }),
        images: images
            .map(|images| images.of_stack(&view, stack))
            .unwrap_or_default(),
        expires: record_of::<Preview>(&view, stack)?.map(|preview| preview.expires),
    })
}

/// Stores nothing unless the branch can be read.
async fn connect(
    followers: &Followers,
    stack: &str,
    mut source: GitSource,
) -> Result<SyncAccepted> {
    let url = GitUrl::parse(&source.address).map_err(ControlError::Invalid)?;
    let mut warnings = Vec::new();
    if url.transport == Transport::Plain {
        warnings.push(format!(
            "WARNING: {} is not encrypted, so anyone on the network path can deploy to this swarm",
            url.remote
        ));
    }
    if source.host_key.is_empty() {
        let old = record_of::<GitStack>(&followers.term.store.view(), stack)?.map(|git| git.source);
        let is_same_server = |old: &GitSource| {
            GitUrl::parse(&old.address)
                .is_ok_and(|old| old.server == url.server && old.transport == url.transport)
        };
        source.host_key = old
            .filter(is_same_server)
            .map(|old| old.host_key)
            .unwrap_or_default();
    } else if url.transport == Transport::Ssh {
        source.host_key = parse_host_key(&source.host_key).ok_or_else(|| {
            ControlError::Invalid(
                "--git-host-key must be a public key, such as \"ssh-ed25519 AAAA...\"".to_owned(),
            )
        })?;
    } else {
        return Err(ControlError::Invalid(
            "--git-host-key needs an SSH URL".to_owned(),
        ));
    }
    let repository = followers
        .repository(&source)
        .map_err(ControlError::Invalid)?;
    repository.head().await.map_err(ControlError::Invalid)?;
    if let Some(key) = repository
        .learned_host_key()
        .filter(|_| source.host_key.is_empty())
    {
        warnings.push(format!(
            "Storing the host key of {}: {}",
            url.server,
            fingerprint(&key)
        ));
        source.host_key = key;
    }
    let (webhook_secret, key) = (new_webhook_secret(), Keys::generate());
    let store = |tx: &mut Tx| {
        if source.expires_seconds.is_some() {
            refuse_permanent(tx, stack)?;
        }
        keys::ensure(tx, stack, key)?;
        let new = GitStack {
            stack: stack.to_owned(),
            source: source.clone(),
            sync: 0,
            connected_at_sync: 0,
            attempt: None,
            webhook_secret,
        };
        let mut git = record_of::<GitStack>(tx, stack)?.unwrap_or(new);
        git.source = source;
        git.sync += 1;
        git.connected_at_sync = git.sync;
        git.put(tx)?;
        // The user has asked for this branch to be deployed now.
        Pause::remove_named(tx, &record_name::<Pause>(stack))?;
        Ok(git.sync)
    };
    Ok(SyncAccepted {
        sync: update(followers, store).await?,
        warnings,
    })
}

fn disconnect(tx: &mut Tx, stack: &str) -> Result<bool> {
    let Some(git) = record_of::<GitStack>(tx, stack)? else {
        return Ok(false);
    };
    git.remove(tx)?;
    if !is_automatic(tx, stack) {
        Pause::remove_named(tx, &record_name::<Pause>(stack))?;
    }
    Ok(true)
}

/// The request is stored, so that a new leader carries it out.
fn sync(tx: &mut Tx, stack: &str) -> Result<SyncAccepted> {
    let mut git = following(tx, stack)?;
    refuse_paused(tx, stack)?;
    git.sync += 1;
    git.put(tx)?;
    Ok(SyncAccepted {
        sync: git.sync,
        warnings: Vec::new(),
    })
}

fn pause(tx: &mut Tx, stack: &str) -> Result<()> {
    require_automatic(tx, stack)?;
    Ok(Pause {
        stack: stack.to_owned(),
        reason: "by a user".to_owned(),
    }
    .put(tx)?)
}

fn resume(tx: &mut Tx, stack: &str) -> Result<()> {
    match record_of::<Pause>(tx, stack)? {
        Some(pause) => Ok(pause.remove(tx)?),
        None => require_automatic(tx, stack),
    }
}

fn require_automatic(view: &View, stack: &str) -> Result<()> {
    if is_automatic(view, stack) {
        return Ok(());
    }
    Err(ControlError::Invalid(format!(
        "stack {stack} follows neither Git nor an image"
    )))
}

fn following(view: &View, stack: &str) -> Result<GitStack> {
    record_of(view, stack)?.ok_or_else(|| {
        ControlError::Invalid(format!(
            "stack {stack} does not follow Git: deploy it with --git first"
        ))
    })
}

fn new_webhook_secret() -> String {
    hex::encode(rand::random::<[u8; 32]>())
}
