//! Warnings about `skep.*` labels.

use serde_json::json;
use skep_testkit::Host;

use crate::{call, get, service, updated};

const MISSPELT: &str = "skep.htpp";

pub fn misspelt_labels_are_accepted_with_a_warning(host: &Host) {
    let mut spec = service("labelled");
    spec["Labels"] = json!({MISSPELT: "a.test"});
    let (status, created) = call(host, "POST", "/services/create", Some(&spec));
    assert_eq!(status, 201, "{created}");
    for answer in [created, updated(host, "/services/labelled", "", &spec)] {
        let warnings = answer["Warnings"].to_string();
        assert!(
            warnings.contains(MISSPELT) && warnings.contains("skep.http"),
            "{answer}"
        );
    }
    assert_eq!(
        get(host, "/services/labelled")["Spec"]["Labels"],
        spec["Labels"]
    );
    host.docker(&["service", "rm", "labelled"]).ok();

    let created = host.skep(&[
        "volume",
        "create",
        "--label",
        "skep.http=a.test",
        "labelled",
    ]);
    let warning = "label skep.http has no effect on a volume: set it on a service";
    assert!(created.stderr.contains(warning), "{}", created.stderr);
    assert_eq!(created.ok().trim(), "labelled");
    host.docker(&["volume", "rm", "labelled"]).ok();
}
