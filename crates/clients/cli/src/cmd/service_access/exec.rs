//! `service exec`.

use serde_json::json;
use skep_client::escape;

use super::streams::{self, FAILURE, Streams};
use super::target;
use crate::cmd::container::run::exit_with;
use crate::cmd::container::session::console_size;
use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::opts::whole_environment;

const SHELL: [&str; 3] = [
    "sh",
    "-c",
    "command -v bash >/dev/null && exec bash; exec sh",
];

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let context = &context.with_client(context.client.of_any_manager());
    let (streams, command) = (Streams::of(matches)?, streams::command(matches));
    if let Some(flag) = command.first().filter(|it| it.starts_with('-')) {
        return Err(CliError::new(format!(
            "{flag} is not a command: options go before the service's name"
        )));
    }
    let env = whole_environment(matches.list("env-file"), matches.list("env"))?;
    if let Some((name, _)) = env
        .iter()
        .find_map(|it| skep_objects::secret_variables::split(it))
    {
        return Err(CliError::new(format!(
            "variable {name}: a running task cannot get another secret; use `service run`"
        )));
    }
    let size = streams.tty.then(console_size);
    let body = json!({
        "User": matches.text("user"),
        "Tty": streams.tty,
        "ConsoleSize": size,
        "AttachStdin": streams.stdin,
        "AttachStderr": true,
        "AttachStdout": true,
        "Env": env,
        "WorkingDir": matches.text("workdir"),
        "Cmd": if command.is_empty() { json!(SHELL) } else { json!(command) },
    });
    let target = target::choose(context, matches, matches.arg(0)).await?;
    let client = &target.engine.client;
    let created = client
        .post(
            &format!("/containers/{}/exec", escape(&target.container)),
            &body,
        )
        .await?;
    let path = format!("/exec/{}", text(&created, "/Id"));
    let start = json!({"Tty": streams.tty, "ConsoleSize": size});
    let connection = client
        .hijack(&format!("{path}/start?endFrame=1&hangUp=1"), Some(&start))
        .await?;
    let is_complete = match streams
        .copy(&target.engine, &path, connection, target.sends_end_frame)
        .await
    {
        Err(error) if error.code == FAILURE => {
            let text =
                format!("{error}\nThe output may be incomplete, and the command may still run.");
            return Err(CliError::new(text).with_code(FAILURE));
        }
        copied => copied?,
    };
    if is_complete || !target.sends_end_frame {
        let ended = client.get(&format!("{path}/json")).await;
        match ended.map(|it| it["ExitCode"].as_i64()) {
            Ok(Some(code)) => return exit_with(code),
            Err(error) if is_complete => {
                let text = format!(
                    "the command has ended, but its exit code cannot be read: {}",
                    error.reason()
                );
                return Err(CliError::new(text).with_code(FAILURE));
            }
            _ => {}
        }
    }
    let text = format!(
        "the connection to {} was lost: the output may be incomplete, and the command may still run",
        target.container
    );
    Err(CliError::new(text).with_code(FAILURE))
}
