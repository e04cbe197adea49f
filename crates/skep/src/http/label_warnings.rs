//! Warns of mistakes in `skep.*` labels, in the answers that create or update an object.

use http::StatusCode;
use serde::Serialize;
use skep_objects::labels::{self, Kind};

use super::call::{self, Response};
use super::error::Result;

/// An answer for which Docker has no `Warnings`. Its clients ignore the field.
#[derive(Serialize)]
struct WithWarnings<'a, T> {
    #[serde(flatten)]
    answer: &'a T,
    #[serde(rename = "Warnings", skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// The warnings for the body of a request.
pub fn of(kind: Kind, spec: &impl Serialize) -> Vec<String> {
    labels::warnings(kind, &serde_json::to_value(spec).unwrap_or_default())
}

/// Status 201, with the warnings if there are any.
pub fn created(answer: &impl Serialize, warnings: Vec<String>) -> Result<Response> {
    call::json(StatusCode::CREATED, &WithWarnings { answer, warnings })
}

/// Status 200. Docker's answer has no body, and neither has this one unless there are warnings.
pub fn updated(warnings: Vec<String>) -> Result<Response> {
    match warnings.is_empty() {
        true => Ok(call::empty(StatusCode::OK)),
        false => call::json(StatusCode::OK, &serde_json::json!({"Warnings": warnings})),
    }
}
