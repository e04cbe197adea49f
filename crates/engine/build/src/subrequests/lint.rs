//! `docker build --check`: what is questionable in any stage, and what makes the build impossible.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;
use skep_dockerfile::lint::{LintWarning, rule_description, rule_url};
use skep_dockerfile::{LineRange, excerpt};

use super::answer::{Answer, Location, documents};
use crate::BuildError;
use crate::error::SourceLines;
use crate::prepare::Prepared;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Findings {
    /// Null where there are none, as Go has it.
    warnings: Option<Vec<Warning>>,
    sources: [Source; 1],
    #[serde(skip_serializing_if = "Option::is_none")]
    build_error: Option<Failure>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Warning {
    rule_name: &'static str,
    description: &'static str,
    #[serde(skip_serializing_if = "String::is_empty")]
    url: String,
    detail: String,
    location: Location,
}

#[derive(Debug, Serialize)]
struct Source {
    filename: String,
    data: String,
    language: &'static str,
}

#[derive(Debug, Serialize)]
struct Failure {
    message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    location: Option<Location>,
}

pub(super) fn findings(prepared: Result<Prepared, BuildError>) -> Result<Answer, BuildError> {
    let (warnings, failed, file) = match prepared {
        Ok(prepared) => {
            let failed = prepared.definition.violation(&prepared.warnings);
            let file = prepared.definition.source(LineRange::default());
            (prepared.warnings, failed, file)
        }
        // Without a Dockerfile there is nothing to tell of.
        Err(error) => match error.location().cloned() {
            Some(file) => (Vec::new(), Some(error), file),
            None => return Err(error),
        },
    };
    let text = text(&warnings, &file);
    let status = match warnings.is_empty() && failed.is_none() {
        true => "0",
        false => "1",
    };
    let findings = Findings {
        warnings: (!warnings.is_empty()).then(|| warnings.into_iter().map(warning).collect()),
        sources: [Source {
            filename: file.file.to_string(),
            data: STANDARD.encode(file.text.as_bytes()),
            language: "Dockerfile",
        }],
        build_error: failed.map(|error| Failure {
            location: error.location().map(|at| Location::new(at.lines)),
            message: error.to_string(),
        }),
    };
    let mut answer = documents(&findings, &text);
    answer.insert("result.statuscode".to_owned(), status.into());
    Ok(answer)
}

fn warning(warning: LintWarning) -> Warning {
    Warning {
        rule_name: warning.rule,
        description: rule_description(warning.rule),
        url: rule_url(warning.rule),
        detail: warning.text,
        location: Location::new(warning.lines),
    }
}

fn text(warnings: &[LintWarning], file: &SourceLines) -> String {
    let shown = |warning: &LintWarning| {
        let lines = excerpt(&file.file, &file.text, warning.lines);
        format!("{}: {}\n{lines}\n", warning.rule, warning.text)
    };
    warnings.iter().map(shown).collect()
}
