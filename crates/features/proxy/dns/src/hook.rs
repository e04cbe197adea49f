//! Calls a program or an HTTP endpoint with the interfaces of lego's `exec` and `httpreq`.

use std::process::Stdio;

use tokio::process::Command;

use crate::change::{Action, Change};

pub(crate) enum Hook {
    Program(String),
    Endpoint(String, reqwest::Client),
}

impl Hook {
    pub async fn apply(&self, change: Change<'_>) -> Result<(), String> {
        let action = match change.action {
            Action::Add => "present",
            Action::Remove => "cleanup",
        };
        let fqdn = format!("{}.", change.name);
        let request = match self {
            Self::Program(program) => return run(program, [action, &fqdn, change.value]).await,
            Self::Endpoint(url, client) => {
                client.post(format!("{}/{action}", url.trim_end_matches('/')))
            }
        };
        let body = serde_json::json!({ "fqdn": fqdn, "value": change.value });
        let request = request.header("content-type", "application/json");
        match skep_web::send(request.body(body.to_string())).await {
            Ok(response) if response.status().is_success() => Ok(()),
            Ok(response) => Err(format!("it answers {}", response.status())),
            Err(error) => Err(error.to_string()),
        }
    }
}

async fn run(program: &str, arguments: [&str; 3]) -> Result<(), String> {
    let mut command = Command::new(program);
    command
        .args(arguments)
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let output = command.output().await.map_err(|error| error.to_string())?;
    if output.status.success() {
        return Ok(());
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    let last = stderr.trim().lines().next_back().unwrap_or_default();
    Err(format!("{}: {last}", output.status))
}
