//! Attestations stored with an image: where it comes from (its provenance), and what it contains (an SBOM).
//!
//! BuildKit's names and forms, by its pages on attestations. The image store keeps them with the image.

mod provenance;
mod purl;
mod scan;
mod steps;

use std::collections::BTreeMap;

use serde_json::{Value, json};
use skep_objects::go_bool;
use skep_objects::platform::Platform;
use skep_objects::reference::Reference;

use crate::BuildError;
use crate::notes::Notes;

pub(crate) use provenance::Provenance;
pub(crate) use scan::{Scanner, scan_results};

const STATEMENT_TYPE: &str = "https://in-toto.io/Statement/v0.1";

/// The scanner that Docker has by default.
const DEFAULT_SCANNER: &str = "docker/buildkit-syft-scanner:stable-1";

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AttestationOptions {
    pub provenance: Option<ProvenanceOptions>,
    /// The image of the scanner that says what is in the result.
    pub scanner: Option<String>,
}

/// `attest:provenance`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ProvenanceOptions {
    /// `mode=max`: with arguments, steps and the Dockerfile.
    pub is_max_mode: bool,
    /// `version=v1`, not 0.2.
    pub is_slsa_v1: bool,
    /// Clients request it by default, so it is attached only where it adds no file to the output.
    pub is_inline_only: bool,
    pub is_reproducible: bool,
    pub builder: String,
    pub file: String,
}

impl AttestationOptions {
    /// Reads `attest:NAME`.
    ///
    /// # Errors
    /// A value that makes no sense.
    pub fn read(
        attributes: &BTreeMap<String, String>,
        notes: &mut Notes,
    ) -> Result<Self, BuildError> {
        let mut options = Self::default();
        for (key, value) in attributes {
            let Some(name) = key.strip_prefix("attest:") else {
                continue;
            };
            let pairs = value.split(',').map(str::trim);
            let pairs = pairs.filter(|pair| !pair.is_empty());
            let pairs: BTreeMap<&str, &str> = pairs
                .map(|pair| pair.split_once('=').unwrap_or((pair, "true")))
                .collect();
            let is_off = pairs.get("disabled").and_then(|off| go_bool::parse(off));
            if is_off == Some(true) || pairs.contains_key("false") {
                continue;
            }
            match name {
                "provenance" => options.provenance = Some(ProvenanceOptions::read(&pairs, notes)?),
                "sbom" => {
                    let scanner = pairs.get("generator").copied().unwrap_or(DEFAULT_SCANNER);
                    Reference::parse(scanner).map_err(|why| {
                        BuildError::Invalid(format!(
                            "failed to parse sbom scanner {scanner:?}: {why}"
                        ))
                    })?;
                    options.scanner = Some(scanner.to_owned());
                }
                name => notes.unknown("attestation", name),
            }
        }
        Ok(options)
    }
}

impl ProvenanceOptions {
    fn read(pairs: &BTreeMap<&str, &str>, notes: &mut Notes) -> Result<Self, BuildError> {
        let mut options = Self {
            is_max_mode: true,
            is_slsa_v1: false,
            is_inline_only: false,
            is_reproducible: false,
            builder: String::new(),
            file: "provenance.json".to_owned(),
        };
        for (key, value) in pairs {
            let is_on = go_bool::parse(value) == Some(true);
            let invalid = || BuildError::Invalid(format!("invalid {key} {value:?}"));
            match *key {
                "mode" => match *value {
                    "min" => options.is_max_mode = false,
                    "max" => options.is_max_mode = true,
                    _ => return Err(invalid()),
                },
                "version" => match *value {
                    "v0.2" => options.is_slsa_v1 = false,
                    "v1" => options.is_slsa_v1 = true,
                    _ => return Err(invalid()),
                },
                "inline-only" => options.is_inline_only = is_on,
                "reproducible" => options.is_reproducible = is_on,
                "builder-id" => (*value).clone_into(&mut options.builder),
                "filename" => (*value).clone_into(&mut options.file),
                "disabled" | "true" | "type" => {}
                key => notes.unknown("option of provenance", key),
            }
        }
        Ok(options)
    }
}

/// A statement about an image that has these names, and will get its digest later.
pub(crate) fn statement(
    kind: &str,
    predicate: &Value,
    names: &[Reference],
    platform: &Platform,
) -> Value {
    let subjects = names.iter().map(|name| purl::image_url(name, platform));
    let mut subjects: Vec<Value> = subjects.map(|name| json!({ "name": name })).collect();
    if subjects.is_empty() {
        subjects.push(json!({"name": "_"}));
    }
    json!({
        "_type": STATEMENT_TYPE,
        "predicateType": kind,
        "subject": subjects,
        "predicate": predicate,
    })
}

/// Provenance fields that differ between builds of the same source.
const FIELDS_OF_ONE_BUILD: [&str; 6] = [
    "buildInvocationID",
    "buildStartedOn",
    "buildFinishedOn",
    "invocationId",
    "startedOn",
    "finishedOn",
];

/// Whether statements say the same, but for the time of the build.
pub(crate) fn is_same_origin(old: &[Value], new: &[Value]) -> bool {
    let without_times = |statements: &[Value]| {
        let mut statements = statements.to_vec();
        for statement in &mut statements {
            let predicate = &mut statement["predicate"];
            for path in ["/metadata", "/runDetails/metadata"] {
                let fields = predicate.pointer_mut(path).and_then(Value::as_object_mut);
                if let Some(fields) = fields {
                    fields.retain(|name, _| !FIELDS_OF_ONE_BUILD.contains(&name.as_str()));
                }
            }
        }
        statements
    };
    without_times(old) == without_times(new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_a_build_is_no_difference() {
        let statements = |id: &str, base: &str| {
            vec![json!({"predicate": {"materials": [base], "metadata": {"buildInvocationID": id}}})]
        };
        assert!(is_same_origin(&statements("1", "a"), &statements("2", "a")));
        assert!(!is_same_origin(
            &statements("1", "a"),
            &statements("1", "b")
        ));
    }

    fn read(value: &str) -> Result<AttestationOptions, BuildError> {
        let attributes = [("attest:provenance".to_owned(), value.to_owned())];
        AttestationOptions::read(&attributes.into(), &mut Notes::default())
    }

    #[test]
    fn provenance_is_whole_unless_somebody_says_otherwise() {
        let provenance = |value| read(value).unwrap().provenance;
        assert!(provenance("").unwrap().is_max_mode);
        assert!(provenance("true").unwrap().is_max_mode);
        let least = provenance("mode=min,inline-only=true").unwrap();
        assert!(!least.is_max_mode && least.is_inline_only && !least.is_slsa_v1);
        assert_eq!(provenance("disabled=true"), None);
        assert_eq!(provenance("false"), None);
        assert!(
            read("mode=some")
                .unwrap_err()
                .to_string()
                .contains("invalid mode")
        );
    }
}
