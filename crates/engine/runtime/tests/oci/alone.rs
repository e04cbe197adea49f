//! What Debian's runc is no measure for.

use std::fs;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::support::runtime::Runtime;
use crate::support::{Bundle, harness};

#[test]
fn a_host_with_cgroup_version_2_alone_serves_too() {
    let bundle = Bundle::shell(
        "grep cgroup /proc/mounts | while read a b c d; do echo $b $c $d; done; cat /proc/self/cgroup; \
         rm -f /tmp/d; mknod /tmp/d b 8 0; cat /tmp/d; echo x > /dev/null && echo null; mkdir /sys/fs/cgroup/x; sleep 1000",
    );
    bundle.write();
    let script = "umount -R -l /sys/fs/cgroup && mount -t cgroup2 cgroup2 /sys/fs/cgroup || exit 99
        oci() { $HARNESS oci --root $DIR/root \"$@\"; }
        oci create --bundle $DIR $ID > $DIR/out 2>&1 < /dev/null || { cat $DIR/out; exit 98; }
        oci start $ID
        while ! grep -q Read-only $DIR/out; do :; done
        oci pause $ID; oci state $ID | grep -o paused
        oci resume $ID; oci state $ID | grep -o running
        oci exec $ID sh -c 'cat /proc/self/cgroup'
        oci delete --force $ID; ls -d /sys/fs/cgroup/$ID 2>&1 | grep -o 'No such'
        cat $DIR/out";
    let output = Command::new("unshare")
        .args(["-m", "sh", "-c", script])
        .env("HARNESS", harness())
        .env("DIR", &bundle.dir)
        .env("ID", &bundle.id)
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(lines[..2], ["paused", "running"], "{text}");
    assert!(
        lines[2..]
            .iter()
            .any(|l| l.ends_with(&format!("0::/{}", bundle.id))),
        "{text}"
    );
    assert!(lines.contains(&"No such"), "{text}");
    assert!(text.contains("/sys/fs/cgroup cgroup2 ro,"), "{text}");
    assert!(
        text.contains("/tmp/d: Operation not permitted")
            || text.contains("'/tmp/d': Operation not permitted"),
        "{text}"
    );
    assert!(lines.contains(&"null"), "{text}");
}

#[test]
fn a_time_namespace_shifts_the_clocks_since_boot() {
    let mut bundle = Bundle::shell("cut -d. -f1 /proc/uptime");
    let namespaces = bundle.config["linux"]["namespaces"].as_array_mut().unwrap();
    namespaces.push(json!({ "type": "time" }));
    let day = json!({ "secs": 864_000, "nanosecs": 0 });
    bundle.config["linux"]["timeOffsets"] = json!({ "boottime": day, "monotonic": day });
    // Before: both are cut to whole seconds.
    let here = fs::read_to_string("/proc/uptime").unwrap();
    let here: u64 = here.split('.').next().unwrap().parse().unwrap();
    let (code, out, err) = Runtime::ours(&bundle).run(&bundle);
    assert_eq!((code, err.as_str()), (0, ""));
    let inside: u64 = out.trim().parse().unwrap();
    assert!(
        (864_000..865_000).contains(&(inside - here)),
        "{here} {inside}"
    );
}

#[test]
fn descriptors_that_are_to_be_kept_are_and_others_are_not() {
    let bundle = Bundle::shell("cat <&3; cat <&4");
    bundle.write();
    let runtime = Runtime::ours(&bundle);
    let file = bundle.dir.join("passed");
    fs::write(&file, "kept").unwrap();
    let run = |keep: &str| {
        let script = format!(
            "exec 3<{0} 4<{0}; exec {1} oci --root {2} run --preserve-fds {keep} --bundle {3} {4}",
            file.display(),
            runtime.program.display(),
            runtime.root.display(),
            bundle.dir.display(),
            bundle.id
        );
        let output = Command::new("sh")
            .args(["-c", &script])
            .stdin(Stdio::null())
            .output();
        let output = output.unwrap();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        (text, String::from_utf8_lossy(&output.stderr).into_owned())
    };
    assert_eq!(run("2").0, "keptkept");
    let (out, err) = run("1");
    assert!(
        out == "kept" && err.to_lowercase().contains("bad file descriptor"),
        "{out} {err}"
    );
    assert!(
        run("many")
            .1
            .contains("--preserve-fds \"many\" is not a number")
    );
}

#[test]
fn features_are_reported_in_the_specifications_form() {
    let bundle = Bundle::shell("true");
    let runtime = Runtime::ours(&bundle);
    let told: Value = serde_json::from_str(&runtime.ok(&["features"])).unwrap();
    assert_eq!(
        (&told["ociVersionMin"], &told["ociVersionMax"]),
        (&json!("1.0.0"), &json!("1.2.0"))
    );
    assert_eq!(told["hooks"].as_array().unwrap().len(), 6);
    assert_eq!(told["linux"]["cgroup"]["v1"], true);
    assert!(
        told["mountOptions"]
            .as_array()
            .unwrap()
            .contains(&json!("rslave"))
    );
    let capabilities = told["linux"]["capabilities"].as_array().unwrap();
    assert!(capabilities.contains(&json!("CAP_KILL")));
}
