//! `skep dashboard user`: manages the users of the dashboard on a swarm's managers.

use std::io::Read as _;

use skep_cli::{Context, Echo, Matches, prompt, table};
use skep_client::CliError;

use crate::passwords;
use crate::users::{self, User};

pub(crate) async fn add(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let role = matches.text("role").parse().map_err(CliError::new)?;
    let name = matches.arg(0).trim().to_owned();
    let password = match matches.flag("no-password") {
        true => None,
        false => Some(passwords::hash(&password(matches)?)?),
    };
    let user = User {
        name,
        ended_sessions: users::EndedSessions::default(),
        role,
        password,
        key: None,
        stack: None,
    };
    users::add(&context.client, &user).await?;
    println!("User {} created with role {role}.", user.name);
    Ok(())
}

pub(crate) async fn ls(context: &Context, _: &Matches) -> Result<(), CliError> {
    let mut rows = vec![vec![
        "NAME".to_owned(),
        "ROLE".to_owned(),
        "PASSWORD".to_owned(),
    ]];
    for user in users::list(&context.client).await? {
        let password = match (&user.password, &user.key) {
            (Some(_), _) => "yes",
            (None, Some(_)) => "API key",
            (None, None) => "none",
        };
        rows.push(vec![user.name, user.role.to_string(), password.to_owned()]);
    }
    print!("{}", table(&rows));
    match users::unreadable(&context.client).await?.first() {
        Some((name, _)) => Err(CliError::new(format!(
            "user record {name} cannot be decoded: remove it with 'skep dashboard user rm {name}'"
        ))),
        None => Ok(()),
    }
}

pub(crate) async fn rm(context: &Context, matches: &Matches) -> Result<(), CliError> {
    for name in matches.args() {
        users::remove(&context.client, name).await?;
        println!("{name}");
    }
    Ok(())
}

pub(crate) async fn passwd(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let name = matches.arg(0);
    let hash = passwords::hash(&password(matches)?)?;
    users::change(&context.client, name, |user| user.password = Some(hash)).await?;
    println!("Password of {name} changed. Existing sessions have ended.");
    Ok(())
}

/// From standard input, or asked twice at the terminal.
fn password(matches: &Matches) -> Result<String, CliError> {
    if matches.flag("password-stdin") {
        let mut text = String::new();
        std::io::stdin().read_to_string(&mut text)?;
        return Ok(text.trim_end_matches(['\r', '\n']).to_owned());
    }
    let first = prompt("Password: ", Echo::Off)?;
    match prompt("Confirm password: ", Echo::Off)? == first {
        true => Ok(first),
        false => Err(CliError::new("the passwords do not match")),
    }
}
