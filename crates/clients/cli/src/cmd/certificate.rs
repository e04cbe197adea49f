//! `certificate`: the reverse proxy's certificates. Only skep has them.

use std::io::Read;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use skep_client::escape;

use super::listing::{self, Listing};
use super::objects::{TemplateRules, each, text};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::{Arity, Command, Matches, command};
use crate::output::{Item, List, Row};

const PATH: &str = "/certificates";
const MAX_FILE_BYTES: u64 = 16 << 20;
const RENEW_TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(super) const COMMANDS: &[Command] = &[
    command(
        "certificate ca",
        &[],
        "",
        "Display the swarm's CA certificate for private domains",
        Arity::Exactly(0),
        "",
        |c, _| Box::pin(ca(c)),
    ),
    command(
        "certificate import",
        &[],
        "FILE|-",
        "Import a PEM certificate with its key, or Traefik's acme.json",
        Arity::Exactly(1),
        "",
        |c, m| Box::pin(import(c, m.arg(0))),
    ),
    command(
        "certificate inspect",
        &[],
        "[OPTIONS] CERTIFICATE [CERTIFICATE...]",
        "Show the details of certificates",
        Arity::AtLeast(1),
        "-f, --format string",
        |c, m| {
            Box::pin(listing::show(
                c,
                m,
                PATH,
                &[],
                TemplateRules::of_swarm(|_| "", true),
            ))
        },
    ),
    command(
        "certificate ls",
        &["certificate list"],
        "[OPTIONS]",
        "Show the certificates",
        Arity::Exactly(0),
        "--format string\n-q, --quiet",
        |c, m| Box::pin(listing::list(c, m, &LISTING)),
    ),
    command(
        "certificate renew",
        &[],
        "[OPTIONS] CERTIFICATE [CERTIFICATE...]",
        "Renew one or more certificates now",
        Arity::AtLeast(1),
        "-d, --detach",
        |c, m| Box::pin(each(m.args(), |name| renew(c, name, m.flag("detach")))),
    ),
    command(
        "certificate rm",
        &["certificate remove"],
        "[OPTIONS] CERTIFICATE [CERTIFICATE...]",
        "Delete certificates",
        Arity::AtLeast(1),
        "-f, --force",
        |c, m| Box::pin(remove(c, m)),
    ),
];

const LISTING: Listing<'_> = Listing {
    path: PATH,
    field: "",
    setting: "certificatesFormat",
    list: List {
        kind: "*certificate.certificateContext",
        columns: &[
            ("ID", "ID"),
            ("DOMAINS", "Domains"),
            ("SOURCE", "Source"),
            ("ISSUER", "Issuer"),
            ("EXPIRES", "Expires"),
            ("STATUS", "Status"),
            ("ERROR", "Error"),
        ],
        heads: &[],
        raw: &[],
    },
    quiet: |it, _| text(it, "/ID").to_owned(),
    item,
};

fn item(certificate: &Value, _: bool) -> Item {
    let field = |name: &str| certificate[name].as_str().unwrap_or_default().to_owned();
    let domains = certificate["Domains"].as_array().into_iter().flatten();
    let unused = if certificate["InUse"] == true {
        ""
    } else {
        " (unused)"
    };
    let mut row: Row = ["ID", "Source", "Issuer", "Error"]
        .map(|name| (name, field(name)))
        .into();
    row.extend([
        (
            "Domains",
            domains
                .filter_map(Value::as_str)
                .collect::<Vec<_>>()
                .join(","),
        ),
        ("Expires", format!("{:.10}", field("NotAfter"))),
        ("Status", field("Status") + unused),
    ]);
    Item::new(row, &Value::Null)
}

async fn ca(context: &Context) -> Result<(), CliError> {
    print!(
        "{}",
        text(
            &context.client.get("/certificates/ca").await?,
            "/Certificate"
        )
    );
    Ok(())
}

async fn import(context: &Context, file: &str) -> Result<(), CliError> {
    let failed =
        |why: &dyn std::fmt::Display| CliError::new(format!("error reading from {file}: {why}"));
    let input: Box<dyn Read> = match file {
        "-" => Box::new(std::io::stdin()),
        _ => Box::new(std::fs::File::open(file).map_err(|it| failed(&it))?),
    };
    let mut data = Vec::new();
    if input
        .take(MAX_FILE_BYTES + 1)
        .read_to_end(&mut data)
        .map_err(|it| failed(&it))? as u64
        > MAX_FILE_BYTES
    {
        return Err(failed(&"it is larger than 16 MiB"));
    }
    let data =
        skep_objects::encoding::decode(&data).map_err(|_| failed(&"it is neither PEM nor JSON"))?;
    let answer = context
        .client
        .post("/certificates/import", &json!({"Data": data}))
        .await?;
    super::label_warnings::print(context, &answer);
    for id in answer["Imported"].as_array().into_iter().flatten() {
        println!("{}", text(id, ""));
    }
    Ok(())
}

async fn renew(context: &Context, name: &str, is_detached: bool) -> Result<(), CliError> {
    let old = context
        .client
        .post(&format!("{PATH}/{}/renew", escape(name)), &json!({}))
        .await?;
    if !is_detached {
        await_renewal(context, &old["ID"])
            .await
            .map_err(|error| CliError::new(format!("renew {name}: {error}")))?;
    }
    println!("{name}");
    Ok(())
}

async fn await_renewal(context: &Context, id: &Value) -> Result<(), String> {
    let deadline = Instant::now() + RENEW_TIMEOUT;
    loop {
        let state = match context.client.get(PATH).await {
            // The next leader continues the renewal.
            Err(error) if error.status >= Some(500) => error.message,
            Err(error) => return Err(error.message),
            Ok(all) => {
                let mut all = all.as_array().into_iter().flatten();
                let renewing = all.find(|it| it["ID"] == *id && it["Renewing"] == true);
                match renewing.map(|it| text(it, "/Error")) {
                    None => return Ok(()),
                    Some("") => "the order is still running".to_owned(),
                    Some(error) => return Err(error.to_owned()),
                }
            }
        };
        if Instant::now() >= deadline {
            return Err(state);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn remove(context: &Context, matches: &Matches) -> Result<(), CliError> {
    listing::remove(
        context,
        matches.args(),
        PATH,
        &[("force", if matches.flag("force") { "1" } else { "0" })],
    )
    .await
}
