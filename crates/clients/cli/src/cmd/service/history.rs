//! `service history`: the schedule of a service, and its last runs, hooks and failures.

use serde_json::Value;
use skep_client::escape;
use skep_objects::history::Failure;

use crate::cmd::objects::text;
use crate::cmd::typed::decode;
use crate::context::Context;
use crate::error::{CliError, ErrorCause, cause_of};
use crate::grammar::Matches;
use crate::output::{go_duration, of_unix, table};

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let found = context
        .client
        .get(&format!("/services/{}/runs", escape(matches.arg(0))))
        .await;
    if found
        .as_ref()
        .is_err_and(|it| cause_of(it) == ErrorCause::NoRoute)
    {
        crate::cmd::manager_support::require(context, "schedules and hooks").await?;
    }
    let mut found = found?;
    let path = format!("/services/{}/failures", escape(matches.arg(0)));
    found["Failures"] = match context.client.get(&path).await {
        // An earlier release keeps none.
        Err(error) if cause_of(&error) == ErrorCause::NoRoute => Value::Array(Vec::new()),
        failures => failures?,
    };
    match matches.text("format") {
        "" | "table" => {
            print(&found);
            print_failures(decode(found["Failures"].take())?);
        }
        "json" => println!("{found}"),
        other => {
            return Err(CliError::bad_flag(
                other,
                "--format",
                "must be table or json",
            ));
        }
    }
    Ok(())
}

fn print(found: &Value) {
    let time = |value: &Value| value.as_i64().map(of_unix).unwrap_or_default();
    if !text(found, "/Schedule").is_empty() {
        println!(
            "Schedule:  {} ({})",
            text(found, "/Schedule"),
            text(found, "/TimeZone")
        );
        println!(
            "Overlap:   {}\nNext run:  {}\n",
            text(found, "/Overlap"),
            if found["Paused"] == true {
                "paused".to_owned()
            } else {
                time(&found["NextRun"])
            }
        );
    }
    let runs = || found["Runs"].as_array().into_iter().flatten();
    let mut rows = vec![
        ["TRIGGER", "DUE", "DELAY", "DURATION", "RESULT", "MESSAGE"]
            .map(str::to_owned)
            .to_vec(),
    ];
    for run in runs() {
        let between = |from: &str, to: &str| {
            Some(go_duration(
                (run[to].as_i64()? - run[from].as_i64()?).saturating_mul(1_000_000_000),
            ))
        };
        rows.push(vec![
            text(run, "/Trigger").to_owned(),
            time(&run["Due"]),
            between("Due", "Started").unwrap_or_default(),
            between("Started", "Finished").unwrap_or_default(),
            text(run, "/Result").to_owned(),
            text(run, "/Message")
                .trim_start_matches("failed: ")
                .lines()
                .next()
                .unwrap_or_default()
                .to_owned(),
        ]);
    }
    if runs().next().is_some() || found["Failures"][0].is_null() {
        print!("{}", table(&rows));
    }
    let hook = runs().find(|it| it["Trigger"] == "pre-deploy");
    if let Some((_, output)) = hook.and_then(|it| text(it, "/Message").split_once('\n')) {
        println!("\nLast lines of the last pre-deploy hook:\n{output}");
    }
}

fn print_failures(failures: Vec<Failure>) {
    for failure in failures {
        let Failure {
            task,
            node,
            cause,
            count,
            ..
        } = &failure;
        println!(
            "\n{}  task {task} on {node}: {cause}",
            of_unix(failure.first)
        );
        if *count > 1 {
            println!("  {count} times, the last at {}", of_unix(failure.last));
        }
        for line in failure.output.lines() {
            println!("  | {line}");
        }
    }
}
