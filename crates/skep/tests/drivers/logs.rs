//! Log plugins.

use skep_testkit::eventually;

use super::{TestPlugin, one_host};

#[test]
fn a_log_plugin_gets_every_line_also_while_no_daemon_runs() {
    let mut lab = one_host();
    let host = &mut lab.hosts[0];
    let plugin = TestPlugin::start(host, "logs", "loki");
    let run = [
        "run",
        "--log-driver",
        "loki",
        "--log-opt",
        "loki-url=http://x",
        "--name",
    ];
    let short = "echo first; echo second >&2";
    host.docker(&[&run[..], &["short", "small:1", "sh", "-c", short]].concat())
        .ok();
    eventually("plugin is notified of the end", || {
        match plugin.calls().last() {
            Some(call) if call == "LogDriver.StopLogging" => Ok(()),
            last => Err(format!("{last:?}")),
        }
    });
    let taken = std::fs::read(plugin.directory.join("logs-short")).unwrap();
    let taken = String::from_utf8_lossy(&taken).into_owned();
    assert!(
        taken.contains("first") && taken.contains("second"),
        "{taken:?}"
    );
    let info = std::fs::read_to_string(plugin.directory.join("info")).unwrap();
    let info: serde_json::Value = serde_json::from_str(&info).unwrap();
    assert_eq!(info["Config"]["loki-url"], "http://x");
    let cached = host.docker(&["logs", "short"]);
    assert_eq!((&*cached.stdout, &*cached.stderr), ("first\n", "second\n"));

    std::fs::write(plugin.directory.join("reads"), "").unwrap();
    let waits = "echo before; while ! [ -e /x/go ]; do sleep 0.1; done; echo after";
    let shared = format!("{}:/x", plugin.directory.display());
    let long = ["long", "-d", "-v", &shared, "small:1", "sh", "-c", waits];
    host.docker(&[&run[..], &long].concat()).ok();
    host.kill();
    std::fs::write(plugin.directory.join("go"), "").unwrap();
    let log = || std::fs::read(plugin.directory.join("logs-long")).unwrap_or_default();
    eventually("plugin has what came without a daemon", || {
        let log = String::from_utf8_lossy(&log()).into_owned();
        log.contains("after").then_some(()).ok_or(log)
    });
    host.start().unwrap();
    assert_eq!(host.docker(&["logs", "long"]).ok(), "before\nafter");
    let refused = ["run", "--log-driver", "none-such", "small:1", "true"];
    let refused = host.docker(&refused).refused();
    let expected = "error looking up logging plugin none-such: plugin \"none-such\" not found";
    assert!(refused.contains(expected), "{refused}");
}
