//! `stack logs`.

use std::collections::BTreeSet;

use futures::future::try_join_all;
use serde_json::Value;
use skep_client::url;

use super::{checked_name, of_stack};
use crate::cmd::objects::text;
use crate::cmd::service::{print_logs, print_search};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let stack = checked_name(matches.arg(0))?;
    let path = url("/services", &[("filters", &of_stack(stack))]);
    let services = context.client.get(&path).await?;
    let names = select(stack, &services, &matches.args()[1..])?;
    let all = services.as_array().into_iter().flatten();
    let selected =
        Vec::from_iter(all.filter(|service| names.contains(text(service, "/Spec/Name"))));
    if print_search(context, matches, &selected).await? {
        return Ok(());
    }
    let mut streams = Vec::new();
    for name in names {
        streams.push(print_service(context, matches, name));
    }
    match try_join_all(streams).await?.contains(&false) {
        true => Err(CliError::silent(1)),
        false => Ok(()),
    }
}

/// Returns false after an error. It is printed at once, because the other services may be followed without end.
async fn print_service(context: &Context, matches: &Matches, name: &str) -> Result<bool, CliError> {
    match print_logs(context, matches, name).await {
        Ok(()) => Ok(true),
        // The output is closed, which ends the command.
        Err(error) if error.message.is_empty() => Err(error),
        Err(error) => {
            eprintln!("{name}: {}", error.message);
            Ok(false)
        }
    }
}

/// The full names of the wanted services, or of all. The stack's prefix is optional in `wanted`.
fn select<'a>(
    stack: &str,
    services: &'a Value,
    wanted: &[String],
) -> Result<BTreeSet<&'a str>, CliError> {
    let services = services.as_array().into_iter().flatten();
    let all: BTreeSet<&str> = services.map(|it| text(it, "/Spec/Name")).collect();
    if all.is_empty() {
        return Err(CliError::new(format!("nothing found in stack: {stack}")));
    }
    if wanted.is_empty() {
        return Ok(all);
    }
    let find = |name: &String| {
        let full = format!("{stack}_{name}");
        let named = |name: &str| all.iter().copied().find(|it| *it == name);
        let found = named(&full).or_else(|| named(name));
        found.ok_or_else(|| CliError::new(format!("no such service in stack {stack}: {name}")))
    };
    wanted.iter().map(find).collect()
}
