//! The two connections of a build: one requests it, the other serves the daemon's requests to this client.

use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::sync::Mutex;

use serde_json::{Map, Value};
use skep_buildkit::control::control_client::ControlClient;
use skep_buildkit::control::{SolveRequest, StatusRequest};
use skep_buildkit::{Caller, connection, failure, names};
use skep_client::empty;

use super::output::Outputs;
use super::progress::{Display, Progress};
use super::request::solve_request;
use super::secrets;
use super::session::{METHODS, Session, SessionResources};
use super::source::BuildSource;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;

/// HTTP/2 in a connection that begins with HTTP/1.
const PROTOCOL: &str = "h2c";

/// `given` has the content of further secrets, by their ids.
pub(super) async fn build(
    context: &Context,
    matches: &Matches,
    given: BTreeMap<String, Vec<u8>>,
) -> Result<(), CliError> {
    let mut secrets = secrets::secrets(matches.list("secret"))?;
    let given = given.into_iter();
    secrets.extend(given.map(|(id, content)| (id, secrets::SecretSource::Content(content))));
    let display = Display::from_flag(matches.text("progress"), matches.flag("quiet"))?;
    let outputs = Outputs::from_flags(matches)?;
    let mut source = BuildSource::from_flags(matches)?;
    source.add_contexts(matches.list("build-context"))?;
    let request = solve_request(context, matches, &source, &outputs)?;
    let session = Session::new(SessionResources {
        folders: source.folders.clone(),
        secrets,
        agents: secrets::ssh_agents(matches.list("ssh"))?,
        credentials: crate::credentials::all(context),
        upload: Mutex::new(source.upload.take()),
    });
    let id = request.session.clone();
    let served = serve(context, &id, &source.shared_key, session, outputs);
    let solved = solve(context, request, display);
    let attributes = tokio::select! {
        solved = solved => solved?,
        lost = served => {
            lost?;
            return Err(CliError::new("the daemon closed the build stream"));
        }
    };
    print_result(matches, &attributes)
}

/// Answers the daemon until it hangs up.
async fn serve(
    context: &Context,
    id: &str,
    shared_key: &str,
    session: Session,
    outputs: Outputs,
) -> Result<(), CliError> {
    let mut headers = vec![
        (names::SESSION_ID, id),
        (names::SESSION_NAME, "skep"),
        (names::SHARED_KEY, shared_key),
    ];
    headers.extend(METHODS.map(|method| (names::SESSION_METHOD, method)));
    let client = &context.client;
    let io = client
        .upgrade("/session", PROTOCOL, &headers, empty())
        .await?;
    let served = connection::serve(io, session.routes(outputs.targets)).await;
    served.map_err(|error| CliError::new(format!("build session failed: {error}")))
}

/// Runs the build and shows its progress. Returns what the exporters answered.
async fn solve(
    context: &Context,
    request: SolveRequest,
    display: Display,
) -> Result<BTreeMap<String, String>, CliError> {
    let io = context
        .client
        .upgrade("/grpc", PROTOCOL, &[], empty())
        .await?;
    let lost =
        |error: &dyn std::fmt::Display| CliError::new(format!("error during build: {error}"));
    let caller = Caller::connect(io).await.map_err(|error| lost(&error))?;
    let client = || {
        ControlClient::with_origin(caller.clone(), Caller::origin())
            .max_decoding_message_size(connection::MAX_MESSAGE_BYTES)
    };
    let r#ref = request.r#ref.clone();
    let mut progress = Progress::new(display);
    let (mut asks, mut listens) = (client(), client());
    let show = async {
        let status = listens.status(StatusRequest { r#ref }).await;
        let mut told = status
            .map_err(|status| lost(&status.message()))?
            .into_inner();
        loop {
            tokio::select! {
                message = told.message() => match message {
                    Ok(Some(message)) => progress.update(message),
                    // The other call returns the result of the build.
                    Ok(None) | Err(_) => break,
                },
                () = progress.refresh() => {}
            }
        }
        Ok::<_, CliError>(())
    };
    let (solved, shown) = tokio::join!(asks.solve(request), show);
    progress.finish(solved.is_err());
    match solved {
        Ok(answer) => {
            shown?;
            Ok(answer.into_inner().exporter_response)
        }
        Err(status) => {
            for source in failure::sources(&status) {
                eprint!("{}", source.excerpt());
            }
            let prefix = match std::io::stderr().is_terminal() {
                true => "\x1b[31mERROR:\x1b[0m",
                false => "ERROR:",
            };
            let why = status.message();
            Err(CliError::new(format!(
                "{prefix} failed to build: failed to solve: {why}"
            )))
        }
    }
}

/// `--iidfile`, `--metadata-file` and `--quiet`.
fn print_result(matches: &Matches, attributes: &BTreeMap<String, String>) -> Result<(), CliError> {
    let id = ["containerimage.config.digest", "containerimage.digest"];
    let id = id.iter().find_map(|name| attributes.get(*name));
    let write = |path: &str, text: &str| {
        let written = std::fs::write(path, text);
        written.map_err(|error| CliError::new(format!("write {path}: {error}")))
    };
    if let Some(path) = matches.given_text("iidfile") {
        write(path, id.map_or("", String::as_str))?;
    }
    if let Some(path) = matches.given_text("metadata-file") {
        let value = |text: &String| {
            use base64::Engine as _;
            let json = base64::engine::general_purpose::STANDARD.decode(text).ok();
            let json = json.and_then(|json| serde_json::from_slice::<Value>(&json).ok());
            json.filter(Value::is_object)
                .unwrap_or_else(|| text.clone().into())
        };
        let pairs = attributes
            .iter()
            .map(|(name, text)| (name.clone(), value(text)));
        let all = Value::Object(pairs.collect::<Map<_, _>>());
        write(
            path,
            &serde_json::to_string_pretty(&all).unwrap_or_default(),
        )?;
    }
    if matches.flag("quiet")
        && let Some(id) = id
    {
        println!("{id}");
    }
    Ok(())
}
