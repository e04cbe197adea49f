//! `swarm`: making, joining and leaving a swarm.

mod ca;
pub(super) mod encryption;
mod init;
mod rotation;
mod spec;
pub(super) mod unlock;

use serde_json::{Value, json};
use skep_client::url;

use self::ca::ca;
use self::init::init;
use self::unlock::{print_unlock_key, unlock, unlock_key};
use super::objects::text;
use crate::cmd::versioned::Update;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::{Arity, Command, Matches};
use crate::opts::listen_addr;
use crate::program;
use crate::program::name_as_called;

const SPEC_FLAGS: &str = "
--acme-dns string
--acme-email string
--acme-profile string
--acme-server string
--alert-email string
--autolock
--backup string
--backup-keep string
--backup-secret string
--backup-to string
--cert-expiry duration=2160h0m0s
--dispatcher-heartbeat duration=5s
--encrypt
--external-ca external-ca
--http-connections string
--http-labels string
--http-log string
--http-page string
--http-proxy-protocol string
--http-trust string
--keep-digests string
--logs-keep string
--logs-max-disk string
--lost-after string
--max-snapshots uint
--placement-strategy string
--schedule-labels string
--smtp-from string
--smtp-secret string
--smtp-server string
--snapshot-interval uint=10000
--task-history-limit int=5
--webhook string";

pub(super) const COMMANDS: &[Command] = &[
    Command {
        path: "swarm init",
        aliases: &[],
        usage: "[OPTIONS]",
        about: "Start a swarm with this node as its first manager",
        arity: Arity::AfterHost(0),
        stops_at_argument: false,
        flags: "
--advertise-addr string
--autolock
--availability string=active
--cert-expiry duration=2160h0m0s
--data-path-addr string
--data-path-port uint32
--default-addr-pool ipNetSlice
--default-addr-pool-mask-length uint32=24
--dispatcher-heartbeat duration=5s
--encrypt
--external-ca external-ca
--force-new-cluster
--beside-docker
--context-name string
--program string
--listen-addr node-addr=0.0.0.0:2377
--max-snapshots uint
--placement-strategy string
--snapshot-interval uint=10000
--task-history-limit int=5",
        run: |context, matches| Box::pin(init(context, matches)),
    },
    Command {
        path: "swarm join",
        aliases: &[],
        usage: "[OPTIONS] HOST:PORT",
        about: "Add this node to an existing swarm",
        arity: Arity::Exactly(1),
        stops_at_argument: false,
        flags: "
--advertise-addr string
--availability string=active
--data-path-addr string
--listen-addr node-addr=0.0.0.0:2377
--token string",
        run: |context, matches| Box::pin(join(context, matches)),
    },
    Command {
        path: "swarm join-token",
        aliases: &[],
        usage: "[OPTIONS] (worker|manager)",
        about: "Show or replace the token that new nodes need",
        arity: Arity::Exactly(1),
        stops_at_argument: false,
        flags: "-q, --quiet\n--rotate",
        run: |context, matches| Box::pin(join_token(context, matches)),
    },
    Command {
        path: "swarm leave",
        aliases: &[],
        usage: "[OPTIONS]",
        about: "Take this node out of its swarm",
        arity: Arity::None,
        stops_at_argument: false,
        flags: "-f, --force",
        run: |context, matches| Box::pin(leave(context, matches)),
    },
    Command {
        path: "swarm update",
        aliases: &[],
        usage: "[OPTIONS]",
        about: "Change the swarm's settings",
        arity: Arity::None,
        stops_at_argument: false,
        flags: SPEC_FLAGS,
        run: |context, matches| Box::pin(update(context, matches)),
    },
    Command {
        path: "swarm unlock",
        aliases: &[],
        usage: "",
        about: "Enter the key that a locked manager needs",
        arity: Arity::None,
        stops_at_argument: false,
        flags: "",
        run: |context, matches| Box::pin(unlock(context, matches)),
    },
    Command {
        path: "swarm unlock-key",
        aliases: &[],
        usage: "[OPTIONS]",
        about: "Show or replace the key that unlocks managers",
        arity: Arity::None,
        stops_at_argument: false,
        flags: "-q, --quiet\n--rotate",
        run: |context, matches| Box::pin(unlock_key(context, matches)),
    },
    Command {
        path: "swarm ca",
        aliases: &[],
        usage: "[OPTIONS]",
        about: "Show or replace the swarm's root certificate",
        arity: Arity::None,
        stops_at_argument: false,
        flags: "
--ca-cert pem-file
--ca-key pem-file
--cert-expiry duration=2160h0m0s
-d, --detach
--external-ca external-ca
-q, --quiet
--rotate",
        run: |context, matches| Box::pin(ca(context, matches)),
    },
];

/// Prints which ports the host's firewall must permit. It prints nothing if the program is called as
/// `docker`, whose output has no such hint, or if the daemon is dockerd.
async fn print_firewall_ports(context: &Context) {
    if name_as_called() == "docker" {
        return;
    }
    let Ok(found) = context.client.get("/swarm/firewall").await else {
        return;
    };
    for finding in found.as_array().into_iter().flatten() {
        let (what, advice) = (text(finding, "/Text"), text(finding, "/Advice"));
        eprintln!("\nWARNING: {what}: {advice}.");
    }
}

async fn join(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let body = json!({
        "ListenAddr": listen_addr(matches)?,
        "AdvertiseAddr": matches.text("advertise-addr"),
        "DataPathAddr": matches.text("data-path-addr"),
        "RemoteAddrs": [matches.arg(0)],
        "JoinToken": matches.text("token"),
        "Availability": spec::availability(matches)?,
    });
    context.client.post("/swarm/join", &body).await?;
    let info = context.client.get("/info").await?;
    let role = if info["Swarm"]["ControlAvailable"] == true {
        "manager"
    } else {
        "worker"
    };
    println!("This node joined a swarm as a {role}.");
    print_firewall_ports(context).await;
    Ok(())
}

async fn join_token(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let role = matches.arg(0);
    let parameter = match role {
        "worker" => "rotateWorkerToken",
        "manager" => "rotateManagerToken",
        other => return Err(CliError::new(format!("unknown role {other}"))),
    };
    if matches.flag("rotate") {
        update_swarm(context, &[(parameter, "true")], |_| Ok(())).await?;
        if !matches.flag("quiet") {
            println!("Successfully rotated {role} join token.\n");
        }
    }
    if matches.flag("quiet") {
        let swarm = context.client.get("/swarm").await?;
        println!("{}", token(&swarm, role));
        return Ok(());
    }
    print_join_command(context, role).await
}

async fn leave(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let force = if matches.flag("force") { "1" } else { "" };
    context
        .client
        .post_empty(&url("/swarm/leave", &[("force", force)]))
        .await?;
    println!("Node left the swarm.");
    Ok(())
}

async fn update(context: &Context, matches: &Matches) -> Result<(), CliError> {
    if matches.text("schedule-labels") == "swarm-cronjob" {
        super::manager_support::require(context, "schedules").await?;
    }
    // First, because it is the change that may be refused.
    if matches.given("encrypt") {
        encryption::switch(&context.client, matches.flag("encrypt")).await?;
    }
    let before = context.client.get("/swarm").await?;
    let was_locked = before["Spec"]["EncryptionConfig"]["AutoLockManagers"] == true;
    let root = text(&before, "/TLSInfo/TrustRoot").to_owned();
    update_swarm(context, &[], |spec| {
        spec::apply(spec, matches)?;
        if encryption::is_declined(matches) {
            encryption::choose_plain_text(spec);
        }
        if matches.given("external-ca") {
            spec::default_root(spec, &root);
        }
        if matches.given("autolock") {
            spec["EncryptionConfig"]["AutoLockManagers"] = matches.flag("autolock").into();
        }
        spec::set_labels(spec, matches)
    })
    .await?;
    println!("Swarm updated.");
    if matches.flag("autolock") && !was_locked {
        print_unlock_key(context).await?;
    }
    Ok(())
}

/// Reads the swarm's spec, changes it and writes it back.
pub(super) async fn update_swarm(
    context: &Context,
    query: &[(&str, &str)],
    change: impl FnOnce(&mut Value) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let swarm = context.client.get("/swarm").await?;
    let mut spec = swarm["Spec"].clone();
    change(&mut spec)?;
    let mut all = Vec::new();
    for rotation in [
        "rotateManagerToken",
        "rotateManagerUnlockKey",
        "rotateWorkerToken",
    ] {
        let is_asked = query.contains(&(rotation, "true"));
        all.push((rotation, if is_asked { "true" } else { "false" }));
    }
    let answer = Update::of("/swarm", &swarm)
        .query(&all)
        .send(context, &spec)
        .await?;
    super::label_warnings::print(context, &answer);
    Ok(())
}

fn token<'a>(swarm: &'a Value, role: &str) -> &'a str {
    text(
        swarm,
        if role == "manager" {
            "/JoinTokens/Manager"
        } else {
            "/JoinTokens/Worker"
        },
    )
}

async fn print_join_command(context: &Context, role: &str) -> Result<(), CliError> {
    let info = context.client.get("/info").await?;
    let node = context
        .client
        .get(&format!("/nodes/{}", text(&info, "/Swarm/NodeID")))
        .await?;
    let swarm = context.client.get("/swarm").await?;
    let address = text(&node, "/ManagerStatus/Addr");
    if !address.is_empty() {
        println!("To add a {role}, run this on its host:\n");
        println!(
            "    {} swarm join --token {} {address}\n",
            program::name(),
            token(&swarm, role)
        );
    }
    Ok(())
}
