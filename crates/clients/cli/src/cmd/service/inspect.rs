//! `service inspect`.

use std::collections::BTreeMap;

use serde_json::Value;
use skep_client::{escape, url};

use super::domains;
use super::pretty::describe;
use crate::cmd::mount_places::mount_places;
use crate::cmd::objects::{TemplateRules, inspect, text};
use crate::context::Context;
use crate::error::{CliError, join};
use crate::grammar::Matches;
use crate::json::elements;

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let format = matches.text("format");
    if matches.flag("pretty") {
        if !format.is_empty() {
            return Err(CliError::new(
                "--format is incompatible with human friendly format",
            ));
        }
        return pretty(context, matches).await;
    }
    let format = if format.is_empty() {
        context.setting("serviceInspectFormat").unwrap_or_default()
    } else {
        format
    };
    let format = format.strip_prefix("raw").unwrap_or(format);
    let shown = TemplateRules::of_swarm(|_| "swarm.Service", false);
    let as_called = |name| async move {
        let mut service = find(context, name).await?;
        // Docker's command line drops the fields that it does not know.
        if let Some(fields) = service
            .as_object_mut()
            .filter(|_| !crate::program::is_skep())
        {
            fields.shift_remove("ImageDigest");
        }
        Ok(service)
    };
    inspect(matches.args(), format, shown, as_called).await
}

async fn find(context: &Context, name: &str) -> Result<Value, CliError> {
    let path = url(
        &format!("/services/{}", escape(name)),
        &[("insertDefaults", "true")],
    );
    context
        .client
        .get(&path)
        .await
        .map_err(|error| match error.is_not_found() {
            true => CliError::new(format!("Error: no such service: {name}")),
            false => error,
        })
}

async fn pretty(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let networks = context.client.get("/networks").await?;
    let networks: BTreeMap<String, String> = elements(&networks)
        .map(|network| {
            (
                text(network, "/Id").to_owned(),
                text(network, "/Name").to_owned(),
            )
        })
        .collect();
    let mut errors = Vec::new();
    for name in matches.args() {
        match find(context, name).await {
            Ok(service) => {
                let names = domains::lines(context, &service).await;
                let places = mount_places(context, &service).await;
                print!("{}", describe(&service, &networks, &names, &places));
            }
            Err(error) => errors.push(error),
        }
    }
    join(errors)
}
