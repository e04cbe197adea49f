//! Programs that add commands, as Docker finds them: `docker-NAME` below `cli-plugins`.

mod interruption;

use std::path::PathBuf;

use serde_json::Value;
use tokio::process::Command;

use crate::config::ConfigFile;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::root_flags::config_dir;

const DIRECTORIES: [&str; 4] = [
    "/usr/local/lib/docker/cli-plugins",
    "/usr/local/libexec/docker/cli-plugins",
    "/usr/lib/docker/cli-plugins",
    "/usr/libexec/docker/cli-plugins",
];

/// Runs the plugin for a command. Returns its exit code, or `None` if there is no such plugin.
pub(crate) async fn run(root: &Matches, words: &[String]) -> Result<Option<u8>, CliError> {
    let name = &words[0];
    let is_name = !name.is_empty()
        && name
            .bytes()
            .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
    if !is_name {
        return Ok(None);
    }
    let file = format!("docker-{name}");
    let mut programs = directories(root).into_iter().map(|place| place.join(&file));
    let Some(program) = programs.find(|program| program.is_file()) else {
        return Ok(None);
    };
    let mut command = Command::new(&program);
    command.args(root_flags(root)).args(words);
    if let Ok(this) = std::env::current_exe() {
        command.env("DOCKER_CLI_PLUGIN_ORIGINAL_CLI_COMMAND", this);
    }
    let ended = interruption::run(command).await;
    let bad = |error| CliError::new(format!("run {}: {error}", program.display()));
    ended.map(Some).map_err(bad)
}

/// The directories with plugins, the most important first: those of `config.json`, the user's, the system's.
fn directories(root: &Matches) -> Vec<PathBuf> {
    let own = config_dir(root);
    let config = ConfigFile::load(&own);
    let extra = config.value["cliPluginsExtraDirs"].as_array();
    let extra = extra.into_iter().flatten().filter_map(Value::as_str);
    let mut all: Vec<PathBuf> = extra.map(PathBuf::from).collect();
    all.push(own.join("cli-plugins"));
    all.extend(DIRECTORIES.map(PathBuf::from));
    all
}

/// The root flags that the user gave, as words.
fn root_flags(root: &Matches) -> Vec<String> {
    let mut words = Vec::new();
    for name in root.given_flags() {
        for value in root.list(name) {
            words.push(format!("--{name}={value}"));
        }
    }
    words
}
