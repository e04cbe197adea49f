//! Configurations that are refused, and how.

use serde_json::{Value, json};

use crate::support::Bundle;
use crate::support::runtime::Runtime;

#[test]
fn bad_configurations_are_refused() {
    let refused = |bundle: Bundle, expect: &str| {
        let (code, _, err) = Runtime::ours(&bundle).run(&bundle);
        assert_eq!(code, 1);
        assert!(err.contains(expect), "{err:?} lacks {expect:?}");
        bundle.assert_clean();
    };
    refused(Bundle::new(&[]), "args must not be empty");
    refused(
        Bundle::shell("true").set("/process/cwd", "relative".into()),
        "Cwd must be an absolute path",
    );
    refused(
        Bundle::shell("true").set("/ociVersion", "2.0.0".into()),
        "unsupported ociVersion",
    );
    refused(
        Bundle::shell("true").set("/linux/rootfsPropagation", "sideways".into()),
        "rootfsPropagation=sideways",
    );
    refused(
        Bundle::shell("true").set("/linux/cgroupsPath", "/a/../../b".into()),
        "escapes its parent cgroup",
    );
    refused(
        Bundle::shell("true").add_mount(json!({ "destination": "/x", "type": "bind", "source": "/does/not/exist", "options": ["bind"] })),
        "error mounting \"/does/not/exist\" to rootfs at \"/x\": no such file or directory",
    );
    refused(
        Bundle::shell("true").add_mount(
            json!({ "destination": "/etc/passwd", "type": "bind", "source": "/tmp", "options": ["bind"] }),
        ),
        "error mounting \"/tmp\" to rootfs at \"/etc/passwd\": not a directory",
    );
    refused(Bundle::new(&["/etc"]), "exec: \"/etc\": is a directory");
    refused(
        Bundle::new(&["/etc/passwd"]),
        "exec: \"/etc/passwd\": permission denied",
    );
}

#[test]
fn what_is_not_given_is_refused_by_name() {
    let refused = |bundle: Bundle, expect: &str| {
        let (code, _, err) = Runtime::ours(&bundle).run(&bundle);
        assert_eq!(code, 1, "{expect}");
        assert!(err.contains(expect), "{err:?} lacks {expect:?}");
        bundle.assert_clean();
    };
    let set = |pointer: &str, value: Value| Bundle::shell("true").set(pointer, value);
    refused(
        set("/linux/intelRdt", json!({ "closID": "a" })),
        "linux.intelRdt is not supported",
    );
    refused(
        set(
            "/process/rlimits",
            json!([{ "type": "RLIMIT_NOTHING", "soft": 1, "hard": 1 }]),
        ),
        "RLIMIT_NOTHING",
    );
}
