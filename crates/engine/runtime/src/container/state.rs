//! The OCI state of a container, which hooks and listeners of filters get.

use std::path::Path;

use oci_spec::runtime::Spec;

#[derive(Debug, serde::Serialize)]
#[serde(rename_all = "camelCase")]
struct StateFile<'a> {
    oci_version: &'a str,
    id: &'a str,
    status: &'a str,
    #[serde(skip_serializing_if = "is_zero")]
    pid: i32,
    bundle: &'a Path,
    #[serde(skip_serializing_if = "Option::is_none")]
    annotations: Option<std::collections::BTreeMap<&'a str, &'a str>>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks so")]
fn is_zero(pid: &i32) -> bool {
    *pid == 0
}

pub(crate) fn state_of(
    spec: &Spec,
    (id, bundle): (&str, &Path),
    status: &'static str,
    pid: i32,
) -> String {
    let state = StateFile {
        oci_version: spec.version(),
        id,
        status,
        pid,
        bundle,
        annotations: spec
            .annotations()
            .as_ref()
            .map(|a| a.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect()),
    };
    serde_json::to_string(&state).expect("the state always serialises")
}
