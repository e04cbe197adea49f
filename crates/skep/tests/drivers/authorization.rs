//! Authorisation plugins.

use skep_testkit::{Lab, LabSpec};

use super::TestPlugin;

#[test]
fn plugins_allow_and_deny_requests_in_order_and_one_that_is_gone_denies_all() {
    let mut lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), 1)).unwrap();
    let host = &mut lab.hosts[0];
    host.prepare_exec_root().unwrap();
    let plugins = ["first", "second"].map(|name| TestPlugin::start(host, "rights", name));
    let names = ["first", "second", "first"].map(|name| format!("--authorization-plugin={name}"));
    host.start_with(&names.each_ref().map(String::as_str))
        .unwrap();
    let create = |name: &str, label: &str| {
        let label = format!("what={label}");
        host.docker(&["volume", "create", "--label", &label, name])
    };
    create("v1", "plain").ok();
    assert_eq!(plugins[0].calls(), plugins[1].calls());
    let image = skep_testkit::images::busybox().unwrap();
    host.docker_with_input(&["import", "-", "small"], &image)
        .ok();
    host.docker(&["create", "--name", "target", "small", "true"])
        .ok();
    let large = host.dir.join("large");
    std::fs::write(&large, vec![0; 5 << 20]).unwrap();
    host.docker(&["cp", large.to_str().unwrap(), "target:/"])
        .ok();
    std::fs::write(plugins[1].directory.join("denied"), "forbidden").unwrap();
    let denied = create("v2", "forbidden").refused();
    let expected = "authorization denied by plugin second: nobody may forbidden";
    assert!(denied.contains(expected), "{denied}");
    assert_eq!(host.docker(&["volume", "ls", "-q"]).ok(), "v1");
    let hidden = create("v3", "top-secret").refused();
    let expected = "authorization denied by plugin first: that is secret";
    assert!(hidden.contains(expected), "{hidden}");

    let [_first, second] = plugins;
    let socket = host.exec_root().join("plugins/second.sock");
    drop(second);
    std::fs::remove_file(socket).unwrap();
    let failed = host.docker(&["volume", "ls"]).refused();
    let expected = "plugin second failed with error: plugin \"second\" not found";
    assert!(failed.contains(expected), "{failed}");
}
