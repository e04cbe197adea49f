//! Subrequests, which query a Dockerfile without building it: `docker build --check` and `--call`. The
//! request names and response formats are BuildKit's.

mod answer;
mod lint;
mod outline;
mod targets;

use serde_json::json;

use crate::BuildError;
use crate::prepare::Prepared;
use crate::report::Reporter;
use crate::request::Subrequest;
pub(crate) use answer::Answer;
use answer::{documents, table};

/// Answers a request. To `docker build --check`, a Dockerfile that cannot be built is an answer too.
pub(crate) fn answer(
    request: Subrequest,
    prepared: Result<Prepared, BuildError>,
    reporter: &Reporter,
) -> Result<Answer, BuildError> {
    match request {
        Subrequest::Lint => lint::findings(prepared),
        Subrequest::Outline => {
            let prepared = prepared?;
            prepared.definition.report(&prepared.warnings, reporter);
            Ok(outline::outline(&prepared))
        }
        Subrequest::Targets => Ok(targets::targets(&prepared?.definition)),
        Subrequest::Describe => Ok(describe()),
    }
}

fn describe() -> Answer {
    let known = [
        (
            "outline",
            "List all parameters current build target supports",
        ),
        ("targets", "List all targets current build supports"),
        ("subrequests.describe", "List available subrequest types"),
    ];
    let results = json!([
        {"name": "result.json", "description": ""},
        {"name": "result.txt", "description": ""},
    ]);
    let requests = known.map(|(name, about)| {
        json!({
            "name": format!("frontend.{name}"),
            "version": "1.0.0",
            "type": "rpc",
            "description": about,
            "metadata": results,
        })
    });
    let rows =
        known.map(|(name, about)| vec![name.to_owned(), "1.0.0".to_owned(), about.to_owned()]);
    documents(
        &requests,
        &table(&["NAME", "VERSION", "DESCRIPTION"], &rows),
    )
}
