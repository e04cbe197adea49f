//! `container run`, `create`, `start`, `attach`.

use serde_json::Value;
use skep_client::{HijackedConnection, escape, url};

use super::body::create_body;
use super::create::{create_container, with_help};
use super::session::{self, Session, check_terminal, console_size, detach_keys};
use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    run_container(context, matches).await.map_err(|error| {
        let is_plain =
            error.message.is_empty() || error.is_about_flags() || error.code == PLAIN_ERROR;
        match is_plain {
            true if error.code == PLAIN_ERROR => error.with_code(1),
            true => error,
            false => with_help(error, "run"),
        }
    })
}

/// Marks an error that is printed without the hint to `--help`, with exit code 1.
const PLAIN_ERROR: u8 = 255;

async fn run_container(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let detached = matches.flag("detach");
    let mut body = create_body(context, matches, detached)?;
    body["HostConfig"]["ConsoleSize"] = serde_json::json!(console_size());
    let plain = |error: CliError| error.with_code(PLAIN_ERROR);
    if detached && matches.given("attach") {
        return Err(plain(CliError::new(
            "conflicting options: cannot specify both --attach and --detach",
        )));
    }
    let is = |field: &str| body[field] == true;
    let keys_text = keys_text(context, matches);
    let keys = detach_keys(&keys_text, is("Tty"))?;
    if !detached {
        check_terminal(is("Tty"), is("AttachStdin")).map_err(plain)?;
    }
    let id = create_container(context, matches, &body).await?;
    let path = format!("/containers/{id}");
    if detached {
        start_container(context, &path).await?;
        println!("{id}");
        return Ok(());
    }
    let session = Session {
        context,
        path: path.clone(),
        tty: is("Tty"),
        stdin: is("AttachStdin"),
        proxy: matches.flag("sig-proxy"),
        detach_keys: keys,
    };
    let streams = [is("AttachStdin"), is("AttachStdout"), is("AttachStderr")];
    let connection = attach_to(context, &path, streams, &keys_text).await?;
    let condition = if matches.flag("rm") {
        "removed"
    } else {
        "next-exit"
    };
    let waiting = wait_for(context, &path, condition).await?;
    start_container(context, &path).await?;
    finish(&session, connection, waiting).await
}

/// Runs the session, then exits with the container's exit code. Detaching exits with success.
async fn finish<W>(
    session: &Session<'_>,
    connection: HijackedConnection,
    waiting: W,
) -> Result<(), CliError>
where
    W: Future<Output = Result<i64, CliError>>,
{
    if session.tty {
        session.resize().await;
    }
    if !session.run(connection).await? {
        return Ok(());
    }
    exit_with(waiting.await?)
}

pub(in crate::cmd) fn exit_with(code: i64) -> Result<(), CliError> {
    match code {
        0 => Ok(()),
        code => Err(CliError::silent(u8::try_from(code & 0xff).unwrap_or(1))),
    }
}

/// The exit code of the error is that of a shell: 127 if the program was not found, 126 if it cannot run.
pub(in crate::cmd) async fn start_container(context: &Context, path: &str) -> Result<(), CliError> {
    let started = context.client.post_empty(&format!("{path}/start")).await;
    started.map(drop).map_err(|error| {
        let said = |texts: &[&str]| texts.iter().any(|text| error.message.contains(text));
        let code = if said(&[
            "executable file not found",
            "no such file or directory",
            "not found in $PATH",
        ]) {
            127
        } else if said(&["permission denied", "is a directory", "exec format error"]) {
            126
        } else {
            125
        };
        error.with_code(code)
    })
}

async fn attach_to(
    context: &Context,
    path: &str,
    [stdin, stdout, stderr]: [bool; 3],
    keys: &str,
) -> Result<HijackedConnection, CliError> {
    let switch = |on: bool| if on { "1" } else { "" };
    let query = [
        ("detachKeys", keys),
        ("stderr", switch(stderr)),
        ("stdin", switch(stdin)),
        ("stdout", switch(stdout)),
        ("stream", "1"),
    ];
    context
        .client
        .hijack(&url(&format!("{path}/attach"), &query), None)
        .await
}

/// Sends the wait request now and returns a future of the exit code. The daemon sends the response's
/// head at once.
async fn wait_for(
    context: &Context,
    path: &str,
    condition: &str,
) -> Result<impl Future<Output = Result<i64, CliError>> + use<>, CliError> {
    use futures::StreamExt as _;
    let path = url(&format!("{path}/wait"), &[("condition", condition)]);
    let bytes = context
        .client
        .stream(http::Method::POST, &path, &[], None)
        .await?;
    Ok(async move {
        let mut answers = skep_client::json_lines(bytes);
        match answers.next().await {
            Some(answer) => exit_code(&answer?),
            None => Err(CliError::new(
                "the daemon did not report the container's exit status",
            )),
        }
    })
}

fn exit_code(answer: &Value) -> Result<i64, CliError> {
    match text(answer, "/Error/Message") {
        "" => Ok(answer["StatusCode"].as_i64().unwrap_or(0)),
        why => Err(CliError::new(why).with_code(125)),
    }
}

/// The keys that end a session: `--detach-keys`, or the setting in `config.json`.
pub(super) fn keys_text(context: &Context, matches: &Matches) -> String {
    let text = matches
        .given_text("detach-keys")
        .or_else(|| context.setting("detachKeys"));
    text.unwrap_or_default().to_owned()
}

pub(super) async fn start(context: &Context, matches: &Matches) -> Result<(), CliError> {
    if !matches.flag("attach") && !matches.flag("interactive") {
        return start_each(context, matches).await;
    }
    if matches.args().len() > 1 {
        return Err(CliError::new(
            "you cannot start and attach multiple containers at once",
        ));
    }
    let (session, path, streams) =
        session_of(context, matches, matches.flag("interactive")).await?;
    let connection = attach_to(context, &path, streams, &keys_text(context, matches)).await?;
    let waiting = wait_for(context, &path, "next-exit").await?;
    start_container(context, &path)
        .await
        .map_err(|error| error.with_code(1))?;
    finish(&session, connection, waiting).await
}

async fn start_each(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let query = [
        ("checkpoint", matches.text("checkpoint")),
        ("checkpoint-dir", matches.text("checkpoint-dir")),
    ];
    let mut failed = Vec::new();
    for name in matches.args() {
        let path = url(&format!("/containers/{}/start", escape(name)), &query);
        match context.client.post_empty(&path).await {
            Ok(_) => println!("{name}"),
            Err(error) => {
                eprintln!("{}", error.message);
                failed.push(name.as_str());
            }
        }
    }
    if failed.is_empty() {
        return Ok(());
    }
    Err(CliError::new(format!(
        "Error: failed to start containers: {}",
        failed.join(", ")
    )))
}

pub(super) async fn attach(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let (session, path, streams) = session_of(context, matches, !matches.flag("no-stdin")).await?;
    let waiting = wait_for(context, &path, "").await?;
    let connection = attach_to(context, &path, streams, &keys_text(context, matches)).await?;
    if session.tty {
        session.redraw().await;
    }
    if !session.run(connection).await? {
        return Err(session::detached());
    }
    exit_with(waiting.await?)
}

/// A session with a container that exists.
async fn session_of<'a>(
    context: &'a Context,
    matches: &Matches,
    input: bool,
) -> Result<(Session<'a>, String, [bool; 3]), CliError> {
    let found = context
        .client
        .get(&format!("/containers/{}/json", escape(matches.arg(0))))
        .await?;
    if matches.command.ends_with("attach") {
        if found.pointer("/State/Running") == Some(&Value::Bool(false)) {
            return Err(CliError::new(
                "You cannot attach to a stopped container, start it first",
            ));
        }
        if found.pointer("/State/Restarting") == Some(&Value::Bool(true)) {
            return Err(CliError::new(
                "You cannot attach to a restarting container, wait until it is running",
            ));
        }
        if found.pointer("/State/Paused") == Some(&Value::Bool(true)) {
            return Err(CliError::new(
                "You cannot attach to a paused container, unpause it first",
            ));
        }
    }
    let tty = found.pointer("/Config/Tty") == Some(&Value::Bool(true));
    let stdin = input && found.pointer("/Config/OpenStdin") == Some(&Value::Bool(true));
    check_terminal(tty, stdin)?;
    let path = format!("/containers/{}", text(&found, "/Id"));
    let session = Session {
        context,
        path: path.clone(),
        tty,
        stdin,
        proxy: matches.flag("sig-proxy"),
        detach_keys: detach_keys(&keys_text(context, matches), tty)?,
    };
    Ok((session, path, [stdin, true, true]))
}
