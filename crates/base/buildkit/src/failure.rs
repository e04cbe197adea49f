//! Errors as BuildKit's clients show them, with their Dockerfile lines.
//!
//! BuildKit encodes them as JSON in the details of `google.rpc.Status`.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use prost::Message as _;
use serde_json::{Value, json};
use skep_dockerfile::LineRange;
use tonic::{Code, Status};

use crate::rpc;

/// The prefix of each detail's type URL.
const TYPES: &str = "github.com/moby/buildkit/errdefs.";

/// Lines of a file that an error is about.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Source {
    /// The file's name, as the client knows it.
    pub file: String,
    pub text: Vec<u8>,
    pub lines: LineRange,
}

impl Source {
    /// The lines with context, as BuildKit's clients print them.
    pub fn excerpt(&self) -> String {
        let text = String::from_utf8_lossy(&self.text);
        skep_dockerfile::excerpt(&self.file, &text, self.lines)
    }
}

/// A status with the source of its error, and the digest of the step that failed.
pub fn status(code: Code, message: &str, source: Option<&Source>, step: Option<&str>) -> Status {
    let mut details = Vec::new();
    if let Some(step) = step {
        details.push(detail("Vertex", &json!({ "digest": step })));
    }
    if let Some(source) = source {
        let position = |line: u32| json!({ "Line": line });
        let info = json!({
            "filename": source.file,
            "data": BASE64_STANDARD.encode(&source.text),
            "language": "Dockerfile",
        });
        let range =
            json!({ "start": position(source.lines.first), "end": position(source.lines.last) });
        let json = json!({ "info": info, "ranges": [range] });
        details.push(detail("Source", &json));
    }
    with_details(code, message, details)
}

/// The answer to a client that asks the front end for an unknown kind of request.
pub fn unsupported_request(name: &str) -> Status {
    let details = vec![detail("Subrequest", &json!({ "name": name }))];
    with_details(
        Code::Unimplemented,
        &format!("unsupported request {name}"),
        details,
    )
}

fn with_details(code: Code, message: &str, details: Vec<rpc::Detail>) -> Status {
    let whole = rpc::Status {
        code: code.into(),
        message: message.to_owned(),
        details,
    };
    Status::with_details(code, message, whole.encode_to_vec().into())
}

fn detail(kind: &str, json: &Value) -> rpc::Detail {
    rpc::Detail {
        type_url: format!("{TYPES}{kind}+json"),
        value: json.to_string().into_bytes(),
    }
}

/// The status that a client handed back, with its details.
pub fn from_message(status: &rpc::Status) -> Status {
    Status::with_details(
        Code::from(status.code),
        status.message.clone(),
        status.encode_to_vec().into(),
    )
}

/// The source locations in a status.
pub fn sources(status: &Status) -> Vec<Source> {
    let read = |json: Vec<u8>| {
        let value: Value = serde_json::from_slice(&json).ok()?;
        let range = &value["ranges"][0];
        let line = |at: &str| u32::try_from(range[at]["Line"].as_u64()?).ok();
        Some(Source {
            file: value["info"]["filename"].as_str()?.to_owned(),
            text: BASE64_STANDARD
                .decode(value["info"]["data"].as_str()?)
                .ok()?,
            lines: LineRange {
                first: line("start")?,
                last: line("end")?,
            },
        })
    };
    details(status, "Source")
        .into_iter()
        .filter_map(read)
        .collect()
}

/// The JSON of each detail of that type.
fn details(status: &Status, kind: &str) -> Vec<Vec<u8>> {
    let whole = rpc::Status::decode(status.details()).unwrap_or_default();
    let name = format!("{TYPES}{kind}+json");
    let of_kind = whole
        .details
        .into_iter()
        .filter(|detail| detail.type_url == name);
    of_kind.map(|detail| detail.value).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_keeps_its_lines() {
        let source = Source {
            file: "Dockerfile".to_owned(),
            text: b"FROM x\nRUN false\n".to_vec(),
            lines: LineRange::at(2),
        };
        let status = status(Code::Unknown, "no", Some(&source), Some("sha256:0"));
        let message = rpc::Status::decode(status.details()).expect("a message");
        assert_eq!(message.details.len(), 2);
        let again = from_message(&message);
        assert_eq!(sources(&again), [source]);
        assert_eq!(again.message(), "no");
        let shown = sources(&again)[0].excerpt();
        let expected = "Dockerfile:2\n--------------------\n   1 |     FROM x\n   \
                        2 | >>> RUN false\n--------------------\n";
        assert_eq!(shown, expected);
    }
}
