//! `login` and `logout`.

use std::io::{IsTerminal as _, Read as _};

use super::objects::text;
use crate::context::Context;
use crate::credentials::{self, Credentials, DOCKER_HUB, host_of};
use crate::error::CliError;
use crate::grammar::{Arity, Command, Matches, command};
use crate::program;
use crate::prompt::{Echo, prompt};

pub(super) const COMMANDS: &[Command] = &[
    command(
        "login",
        &[],
        "[OPTIONS] [SERVER]",
        "Check and store credentials for a registry",
        Arity::AtMost(1),
        "-p, --password string\n--password-stdin\n-u, --username string",
        |c, m| Box::pin(login(c, m)),
    ),
    command(
        "logout",
        &[],
        "[SERVER]",
        "Delete the stored credentials for a registry",
        Arity::AtMost(1),
        "",
        |c, m| Box::pin(logout(c, m)),
    ),
];

/// The key of Docker Hub's refresh token. `logout` warns if the helper cannot be asked for it, as Docker does.
const REFRESH: &str = "https://index.docker.io/v1/refresh-token";

/// The key of the registry that the user named.
fn server_of(given: &str) -> String {
    match given {
        "" | "docker.io" | "index.docker.io" | "registry-1.docker.io" => DOCKER_HUB.to_owned(),
        _ if given == DOCKER_HUB => DOCKER_HUB.to_owned(),
        given => host_of(given).to_owned(),
    }
}

async fn login(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let (user, mut password) = (
        matches.text("username"),
        matches.text("password").to_owned(),
    );
    if matches.given("password") {
        if matches.flag("password-stdin") {
            return Err(CliError::new(
                "conflicting options: cannot specify both --password and --password-stdin",
            ));
        }
        eprintln!(
            "WARNING! Other users can see --password in the process list. --password-stdin avoids that."
        );
    }
    if matches.flag("password-stdin") {
        if user.is_empty() {
            return Err(CliError::new(
                "the --password-stdin option requires --username to be set",
            ));
        }
        std::io::stdin().read_to_string(&mut password)?;
        password = password.trim_end_matches(['\r', '\n']).to_owned();
    }
    let server = server_of(matches.arg(0));
    if user.is_empty() && password.is_empty() {
        let known = Credentials {
            server: server.clone(),
            ..credentials::get_or_fail(context, &server).unwrap_or_default()
        };
        if !known.user.is_empty() && !known.password.is_empty() {
            eprintln!(
                "Authenticating with existing credentials... [Username: {}]\n",
                known.user
            );
            let name = program::name();
            eprintln!(
                " Info -> To login with a different account, run '{name} logout' followed by '{name} login'\n\n"
            );
            match authenticate(context, known).await {
                Err(error) if std::io::stdin().is_terminal() => {
                    eprintln!("Login did not succeed, error: {}", error.message)
                }
                result => return result,
            }
        }
    }
    let asked = Credentials {
        user: match user {
            "" => prompt("Username: ", Echo::On)?,
            user => user.to_owned(),
        },
        password: match password.is_empty() {
            true => prompt("Password: ", Echo::Off)?,
            false => password,
        },
        server,
        ..Credentials::default()
    };
    authenticate(context, asked).await
}

/// Lets the daemon check the credentials, and stores them.
async fn authenticate(context: &Context, mut asked: Credentials) -> Result<(), CliError> {
    let answer = context.client.post("/auth", &asked.to_json()).await?;
    let token = text(&answer, "/IdentityToken");
    if !token.is_empty() {
        asked.token = token.to_owned();
        asked.password = String::new();
    }
    let mut config = context.config_file();
    if credentials::store(&mut config, &asked)? {
        eprintln!(
            "\nWARNING! The login is saved as plain text in '{}'.\nA credential helper would keep it in a keychain:\nhttps://docs.docker.com/go/credential-store/\n",
            config.path().display()
        );
    }
    let status = answer["Status"]
        .as_str()
        .filter(|status| !status.is_empty());
    println!("{}", status.unwrap_or("Login Succeeded"));
    Ok(())
}

async fn logout(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let given = matches.arg(0);
    let server = server_of(given);
    // Older versions kept credentials under the address as it was given.
    let mut keys = vec![server.clone()];
    if server != DOCKER_HUB {
        keys.insert(0, given.to_owned());
        keys.extend([format!("http://{server}"), format!("https://{server}")]);
    }
    println!("Removing login credentials for {server}");
    if server == DOCKER_HUB
        && let Err(error) = credentials::get_or_fail(context, REFRESH)
    {
        eprintln!("WARNING: {}", error.message);
    }
    let mut config = context.config_file();
    let mut failed = Vec::new();
    let count = keys.len();
    for key in keys {
        if let Err(error) = credentials::erase(&mut config, &key) {
            let line = format!("{key}: {}", error.message);
            if !failed.contains(&line) {
                failed.push(line);
            }
        }
    }
    // It is enough if one of the keys could be erased.
    if failed.len() == count {
        eprintln!("WARNING: could not erase credentials:");
        failed.iter().for_each(|line| eprintln!("{line}"));
    }
    Ok(())
}
