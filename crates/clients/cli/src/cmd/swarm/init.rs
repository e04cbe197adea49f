//! `swarm init`.

use serde_json::json;

use super::unlock::print_unlock_key;
use super::{encryption, print_firewall_ports, print_join_command, spec};
use crate::cmd::servers;
use crate::context::Context;
use crate::error::{CliError, ErrorCause, cause_of};
use crate::grammar::Matches;
use crate::opts::listen_addr;
use crate::program;

pub(super) async fn init(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let mut spec = json!({
        "Labels": null,
        "Orchestration": {},
        "Raft": {"ElectionTick": 0, "HeartbeatTick": 0},
        "Dispatcher": {},
        "CAConfig": {},
        "TaskDefaults": {},
        "EncryptionConfig": {"AutoLockManagers": matches.flag("autolock")},
    });
    spec::apply(&mut spec, matches)?;
    if encryption::is_declined(matches) {
        encryption::choose_plain_text(&mut spec);
    }
    let body = json!({
        "ListenAddr": listen_addr(matches)?,
        "AdvertiseAddr": matches.text("advertise-addr"),
        "DataPathAddr": matches.text("data-path-addr"),
        "DataPathPort": matches.count("data-path-port").unwrap_or(0),
        "ForceNewCluster": matches.flag("force-new-cluster"),
        "Spec": spec,
        "AutoLockManagers": matches.flag("autolock"),
        "Availability": spec::availability(matches)?,
        "DefaultAddrPool": spec::pools(matches)?,
        "SubnetSize": matches.count("default-addr-pool-mask-length").unwrap_or(24),
    });
    if !matches.args().is_empty() {
        let remote = servers::init(context, matches, body).await?;
        return servers::run_doctor(&remote).await;
    }
    if let Some(flag) = ["beside-docker", "context-name", "program"]
        .iter()
        .find(|it| matches.given(it))
    {
        return Err(CliError::new(format!(
            "--{flag} needs a server, such as ssh://root@HOST"
        )));
    }
    let node = context
        .client
        .post("/swarm/init", &body)
        .await
        .map_err(|mut error| {
            if cause_of(&error) == ErrorCause::AmbiguousAdvertiseAddress {
                error
                    .message
                    .push_str(" - specify one with --advertise-addr");
            }
            error
        })?;
    if matches.flag("encrypt")
        && let Err(error) = encryption::encrypt_new_swarm(&context.client).await
    {
        // The next restart needs the key all the same.
        if matches.flag("autolock") {
            print_unlock_key(context).await?;
        }
        return Err(error);
    }
    println!(
        "Swarm initialized: current node ({}) is now a manager.\n",
        node.as_str().unwrap_or_default()
    );
    print_join_command(context, "worker").await?;
    println!(
        "To add a manager, use the command that '{} swarm join-token manager' prints.",
        program::name()
    );
    if matches.flag("autolock") {
        print_unlock_key(context).await?;
    }
    print_firewall_ports(context).await;
    Ok(())
}
