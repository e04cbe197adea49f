//! `skep dashboard key`: manages API keys.

use skep_cli::{Context, Matches, table};
use skep_client::CliError;

use crate::api_keys;
use crate::users::{self, User};

/// Prints only the key to standard output, for scripts.
pub(crate) async fn create(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let role = matches.text("role").parse().map_err(CliError::new)?;
    let key = api_keys::create(&context.client).await?;
    let user = User {
        name: matches.arg(0).trim().to_owned(),
        ended_sessions: users::EndedSessions::default(),
        role,
        password: None,
        key: Some(api_keys::hash(&key)),
        stack: matches
            .given_text("stack")
            .filter(|stack| !stack.is_empty())
            .map(str::to_owned),
    };
    users::add(&context.client, &user).await?;
    eprintln!(
        "API key {} created with role {role}. It will not be shown again.",
        user.name
    );
    println!("{key}");
    Ok(())
}

pub(crate) async fn ls(context: &Context, _: &Matches) -> Result<(), CliError> {
    let mut rows = vec![vec!["NAME".to_owned(), "ROLE".to_owned()]];
    for key in list(context).await? {
        let scope = key
            .stack
            .map(|stack| format!(" of {stack}"))
            .unwrap_or_default();
        rows.push(vec![key.name, format!("{}{scope}", key.role)]);
    }
    print!("{}", table(&rows));
    Ok(())
}

pub(crate) async fn rm(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let keys = list(context).await?;
    for name in matches.args() {
        if !keys.iter().any(|key| key.name.eq_ignore_ascii_case(name)) {
            return Err(CliError::new(format!("no such API key: {name}")));
        }
        users::remove(&context.client, name).await?;
        println!("{name}");
    }
    Ok(())
}

async fn list(context: &Context) -> Result<Vec<User>, CliError> {
    let mut all = users::list(&context.client).await?;
    all.retain(|user| user.key.is_some());
    Ok(all)
}
