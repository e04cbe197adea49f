//! `service port-forward`: each local connection is a request, for which the manager picks a task.

use std::num::NonZeroU16;
use std::time::Duration;

use skep_async::boxed;
use skep_client::{Client, empty, escape};
use tokio::net::{TcpListener, TcpStream};

use crate::cmd::manager_support;
use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;

/// After an error such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let invalid = |text| {
        CliError::new(format!(
            "invalid port {text:?}: must be PORT or LOCAL_PORT:PORT, and TCP"
        ))
    };
    let ports = matches.args()[1..]
        .iter()
        .map(|text| parse(text).ok_or_else(|| invalid(text)));
    let ports: Vec<_> = ports.collect::<Result<_, _>>()?;
    let service = context
        .client
        .get(&format!("/services/{}", escape(matches.arg(0))))
        .await?;
    let (name, address) = (text(&service, "/Spec/Name"), matches.text("address"));
    match context
        .client
        .get(&format!("/services/{name}/forward"))
        .await
    {
        Err(error) if error.is_not_found() => {
            manager_support::require(context, "port forwarding").await?
        }
        answer => drop(answer?),
    }
    let mut listeners = Vec::new();
    for (local, remote) in ports {
        let listener = TcpListener::bind((address, local)).await;
        let listener = listener
            .map_err(|error| CliError::new(format!("listen on {address}:{local}: {error}")))?;
        println!("Forwarding {} to {name}:{remote}", listener.local_addr()?);
        listeners.push(serve(
            &context.client,
            listener,
            format!("/services/{name}/forward?port={remote}"),
        ));
    }
    tokio::select! {
        ended = futures::future::try_join_all(listeners) => ended.map(drop),
        signal = tokio::signal::ctrl_c() => Ok(signal?),
    }
}

/// An empty local port, or 0, is any free one.
fn parse(text: &str) -> Option<(u16, NonZeroU16)> {
    let text = text.strip_suffix("/tcp").unwrap_or(text);
    let (local, remote) = text.split_once(':').unwrap_or((text, text));
    Some((
        if local.is_empty() {
            0
        } else {
            local.parse().ok()?
        },
        remote.parse().ok()?,
    ))
}

/// Ends only if this user may not connect.
async fn serve(client: &Client, listener: TcpListener, path: String) -> Result<(), CliError> {
    let mut connections = tokio::task::JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((local, _)) => drop(connections.spawn(boxed(forward(client.of_any_manager(), local, path.clone())))),
                Err(error) => {
                    eprintln!("accept a connection: {error}");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
            Some(ended) = connections.join_next() => match ended {
                Ok(Err(error)) if error.is_denied() => return Err(error),
                Ok(Err(error)) => eprintln!("{error}"),
                _ => {}
            },
        }
    }
}

async fn forward(client: Client, local: TcpStream, path: String) -> Result<(), CliError> {
    local.set_nodelay(true)?;
    skep_client::relay(local, client.upgrade(&path, "tcp", &[], empty()).await?).await;
    Ok(())
}
