//! Registers the feature, with `/system/upgrade`: the steps by which `swarm upgrade` replaces this node's program.

use http::{Method, StatusCode};
use skep_api::{ApiError, Call, Daemon, Feature, Response, Result, Role, Route, Setup, call};
use skep_client::upgrade::Status;
use skep_objects::api::route::AuditInput;
use skep_objects::{ErrorKind, data_format};
use skep_store::records::formats::DataFormat;
use tokio_util::io::ReaderStream;

use crate::problems::UpgradeProblems;
use crate::upgrader::{UpgradeError, Upgrader};

const CHUNK_BYTES: usize = 256 << 10;
/// Each data format, and the first supported version that reads it.
const FIRST_READERS: [(u32, &str); data_format::NEWEST as usize] = [(1, "0.3.0"), (2, "0.4.0")];
const OPERATION: &str = "swarm upgrade";

#[derive(Clone, Copy)]
enum Step {
    Receive,
    Send,
    Stage,
    Install,
    Confirm,
    Discard,
    ForgetResult,
    /// Only for the audit log. The client drives an upgrade, so only it knows how that goes.
    ReportFailure,
}

macro_rules! step {
    ($name:literal, $step:ident) => {
        Route::audited(
            $name,
            Role::Admin,
            |it| Step::$step.text(it),
            |call, _| Box::pin(Step::$step.run(call)),
        )
        .operation(OPERATION)
    };
}

const ROUTES: &[Route] = &[
    Route::unaudited("GET system/upgrade", Role::Admin, |call, _| {
        Box::pin(status(call))
    })
    .operation(OPERATION),
    step!("PUT system/upgrade/file", Receive),
    step!("POST system/upgrade/send", Send),
    step!("POST system/upgrade/stage", Stage),
    step!("POST system/upgrade/install", Install),
    step!("POST system/upgrade/confirm", Confirm),
    step!("DELETE system/upgrade", Discard),
    step!("DELETE system/upgrade/result", ForgetResult),
    step!("POST system/upgrade/failure", ReportFailure),
];

#[derive(Debug)]
pub struct UpgradeFeature;

impl Feature for UpgradeFeature {
    fn routes(&self) -> &'static [Route] {
        ROUTES
    }

    fn register(&self, setup: &mut Setup) {
        setup.add_leader(UpgradeProblems);
        setup.add_state(Upgrader::new(&setup.data_root, setup.supervisor.clone()));
    }
}

impl Step {
    fn text(self, request: &AuditInput<'_>) -> String {
        let [digest, name, node, reason] =
            ["digest", "name", "node", "reason"].map(|it| request.get(it));
        match self {
            Self::Receive => format!("uploaded the file {digest:.64} for an upgrade"),
            Self::Send => format!("sent the file {digest:.64} to the node {name:.64} ({node:.64})"),
            Self::Stage => format!("checked the file {digest:.64} for an upgrade"),
            Self::Install => format!("started an upgrade to the program {digest:.64}"),
            Self::Confirm if request.get("package") == "true" => {
                "confirmed the installed package".to_owned()
            }
            Self::Confirm => "confirmed the upgrade".to_owned(),
            Self::Discard => "removed the files of an upgrade".to_owned(),
            Self::ForgetResult => "cleared the report of a failed upgrade".to_owned(),
            Self::ReportFailure => format!("reported a stopped upgrade: {reason:.500}"),
        }
    }

    async fn run(self, call: Call) -> Result<Response> {
        let (what, host) = (
            self.text(&call.query.audit_input()),
            rustix::system::uname(),
        );
        call.audit(match self {
            // They name their nodes themselves.
            Self::Send | Self::ReportFailure => what,
            _ => format!("{what} on the node {}", host.nodename().to_string_lossy()),
        });
        let upgrader = call.api.state::<Upgrader>()?;
        let digest = call.query.get("digest").to_owned();
        match (self, refusal(&call.api)) {
            (Self::Discard, _) => upgrader.discard().await?,
            (Self::ForgetResult, _) => upgrader.forget_result().await?,
            (Self::ReportFailure, _) => {}
            (_, Some(refusal)) => return Err(ApiError::new(ErrorKind::NotAllowed, refusal)),
            (Self::Receive, _) => upgrader.receive(&digest, call.into_reader()).await?,
            (Self::Send, _) => {
                let file = tokio::fs::File::open(upgrader.path_of(&digest)?).await;
                let file = file.map_err(UpgradeError::from)?;
                let body = skep_client::streamed(ReaderStream::with_capacity(file, CHUNK_BYTES));
                let node = skep_client::escape(call.query.get("node"));
                let node = call.api.program.client()?.of_node(&node);
                let path = format!("/system/upgrade/file?digest={digest}");
                node.send(Method::PUT, &path, &[], body).await?;
            }
            (Self::Stage, _) => {
                let oldest = oldest_version(&call.api)?;
                return call::ok(&upgrader.stage(&digest, oldest).await?);
            }
            (Self::Install, _) => {
                let timeout = call.query.strict("timeout")?;
                let timeout = timeout.ok_or_else(|| ApiError::invalid("timeout is required"))?;
                upgrader.install(&digest, timeout).await?;
            }
            (Self::Confirm, _) => upgrader.confirm().await?,
        }
        Ok(call::empty(StatusCode::NO_CONTENT))
    }
}

async fn status(call: Call) -> Result<Response> {
    let refusal = refusal(&call.api).unwrap_or_default().to_owned();
    let status = call.api.state::<Upgrader>()?.status().await?;
    call::ok(&Status { refusal, ..status })
}

/// The oldest program that this node may get. A manager's has to read the store.
fn oldest_version(api: &Daemon) -> Result<&'static str> {
    let is_manager = api.swarm.control().is_ok();
    let format = if is_manager {
        DataFormat::of(&api.swarm.view()?)
    } else {
        data_format::OLDEST
    };
    let mut readers = FIRST_READERS.into_iter();
    let reader = readers.find_map(|(read, version)| (read == format).then_some(version));
    // Only a newer program than this one can have stored another format.
    Ok(reader.unwrap_or(env!("CARGO_PKG_VERSION")))
}

fn refusal(api: &Daemon) -> Option<&'static str> {
    let config = api.program.settings();
    let reasons = [
        (
            !config.allows_remote_upgrade,
            "it forbids upgrades through the API (remote-upgrade is false)",
        ),
        (
            config.stop_containers,
            "its containers stop with its daemon (live-restore is false)",
        ),
        (
            std::process::id() == 1,
            "its daemon is the first process of a container: replace that container",
        ),
    ];
    reasons
        .into_iter()
        .find_map(|(applies, reason)| applies.then_some(reason))
}
