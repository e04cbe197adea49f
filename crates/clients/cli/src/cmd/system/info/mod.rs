//! `system info`: the daemon's state in words, in Docker's order.

mod server;

use std::io::Write as _;

use serde_json::{Value, json};

pub(super) use self::server::line;
use self::server::server_text;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::output::Template;

/// Exit code of a template that does not compile.
const BAD_TEMPLATE: u8 = 64;

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let client = json!({
        "Debug": false, "Context": context.name, "Version": env!("CARGO_PKG_VERSION"),
        "Plugins": [], "Warnings": null,
    });
    let (info, failure) = match context.client.get("/info").await {
        Ok(info) => (info, None),
        Err(error) => (Value::Null, Some(error)),
    };
    match matches.text("format") {
        "" => print(context, &info, failure.as_ref())?,
        format => print_template(format, &info, &client, failure.as_ref())?,
    }
    match failure {
        None => Ok(()),
        // The error is in the output already, and sets the exit code.
        Some(error) => Err(error),
    }
}

fn print_template(
    format: &str,
    info: &Value,
    client: &Value,
    failure: Option<&CliError>,
) -> Result<(), CliError> {
    let format = if format == "json" {
        "{{json .}}"
    } else {
        format
    };
    let template = Template::compile(format).map_err(|error| {
        CliError::new(format!("template parsing error: {error}")).with_code(BAD_TEMPLATE)
    })?;
    let mut all = info.clone();
    if !all.is_object() {
        all = json!({});
    }
    let errors: Vec<&str> = failure.iter().map(|error| error.message.as_str()).collect();
    if format != "{{json .}}" || failure.is_some() {
        all["ServerErrors"] = json!(if format.contains("ServerErrors") {
            vec![]
        } else {
            errors
        });
    }
    all["ClientInfo"] = client.clone();
    // Fields that only skep has are not in Docker's type, so the answer is tried unchanged too.
    let rendered = template.render(&all, "system.dockerInfo");
    let as_it_came = |error| {
        template
            .render_as(&all, "system.dockerInfo")
            .map_err(|_| error)
    };
    match rendered.or_else(as_it_came) {
        Ok(text) => println!("{text}"),
        Err(error) => {
            println!("{}", error.partial);
            return Err(CliError::new(error.to_string()));
        }
    }
    Ok(())
}

fn print(context: &Context, info: &Value, failure: Option<&CliError>) -> Result<(), CliError> {
    let mut out = std::io::stdout().lock();
    writeln!(
        out,
        "Client:\n Version:    {}\n Context:    {}\n Debug Mode: false\n\nServer:",
        env!("CARGO_PKG_VERSION"),
        context.name
    )?;
    if failure.is_none() {
        out.write_all(server_text(info).as_bytes())?;
        writeln!(out)?;
    }
    drop(out);
    for warning in info["Warnings"].as_array().into_iter().flatten() {
        eprintln!("{}", warning.as_str().unwrap_or_default());
    }
    Ok(())
}
