use super::*;

fn merge_line(flags: &str, json: &str) -> Result<Settings, FileError> {
    let args: Vec<String> = flags.split_whitespace().map(str::to_owned).collect();
    merge_text(
        &FlagValues::parse(&args).expect("good flags"),
        Path::new("/x/daemon.json"),
        json,
    )
}

#[test]
fn the_file_adds_to_the_flags() {
    let json = r#"{"debug":true,"labels":["a=b"],"mtu":1400,"log-opts":{"max-size":"1m"},
        "default-address-pools":[{"base":"10.1.0.0/16","size":24}],"runtimes":{"r":{"path":"/r"}},
        "default-ulimits":{"nofile":{"Name":"nofile","Hard":2,"Soft":1}},"features":{"x":true},
        "proxies":{"https-proxy":"http://p:1"},"default-network-opts":{"bridge":{"a":"b","c":"d"}},
        "registry-mirrors":{"docker.io":["http://a"],"ghcr.io":["http://b","http://c"]},
        "host-gateway-ip":"192.0.2.1","cdi-spec-dirs":[]}"#;
    let given = merge_line("--data-root /d", json).expect("good").given;
    assert_eq!(given.value("data-root").as_deref(), Some("/d"));
    assert_eq!(given.flag("debug"), Some(true));
    assert_eq!(given.list("label"), ["a=b"]);
    assert_eq!(given.value("mtu").as_deref(), Some("1400"));
    assert_eq!(given.list("log-opt"), ["max-size=1m"]);
    assert_eq!(
        given.list("default-address-pool"),
        ["base=10.1.0.0/16,size=24"]
    );
    assert_eq!(given.list("add-runtime"), ["r=/r"]);
    assert_eq!(given.list("default-ulimit"), ["nofile=1:2"]);
    assert_eq!(given.list("feature"), ["x=true"]);
    assert_eq!(given.value("https-proxy").as_deref(), Some("http://p:1"));
    assert_eq!(
        given.list("registry-mirror"),
        ["docker.io=http://a", "ghcr.io=http://b", "ghcr.io=http://c"]
    );
    assert_eq!(given.list("host-gateway-ip"), ["192.0.2.1"]);
    let options = given.list("default-network-opt");
    assert_eq!(options, ["bridge=a=b", "bridge=c=d"]);
    assert!(given.names().any(|name| name == "cdi-spec-dir"));
}

#[test]
fn what_comes_from_a_web_page_is_read_or_explained() {
    let read = |text: &str| {
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("daemon.json");
        std::fs::write(&path, text).expect("a file");
        let settings = merge(&FlagValues::default(), [&path, &path]);
        settings.map(|settings| settings.given.flag("debug"))
    };
    assert_eq!(
        read("```json\n{\"debug\": true}\n```\n").expect("good"),
        Some(true)
    );
    assert_eq!(read("").expect("good"), None);
    for (text, expected) in [
        ("{\"debug\":\u{a0}true}", "found a no-break space (U+00A0)"),
        (
            "{\n  // more\n}",
            "at line 2 column 3: JSON has no comments",
        ),
    ] {
        let refusal = read(text).expect_err("a mistake").to_string();
        assert!(refusal.ends_with(expected), "{refusal}");
    }
}

#[test]
fn what_is_empty_was_not_said() {
    let json = r#"{"data-root":"","bridge":"","mtu":0,"raw-logs":false,"containerd":"","dns":[],
        "host-gateway-ip":"","icc":false,"builder":{}}"#;
    let settings = merge_line("", json).expect("good");
    let names: Vec<&str> = settings.given.names().collect();
    assert_eq!(names, ["dns", "icc"]);
    assert!(settings.ignored.is_empty());
    let settings = merge_line("", r#"{"builder":{"gc":{"enabled":true}}}"#).expect("good");
    assert_eq!(settings.ignored, ["builder"]);
}

#[test]
fn a_setting_in_both_places_is_refused() {
    let refusal = merge_line(
        "--log-level info --label a",
        r#"{"log-level":"debug","labels":["b"]}"#,
    );
    let text = refusal.expect_err("a conflict").to_string();
    assert_eq!(
        text,
        "unable to configure the daemon with file /x/daemon.json: the following directives are \
         specified both as a flag and in the configuration file: log-level: (from flag: info, \
         from file: debug), labels: (from flag: [a], from file: [b])"
    );
}

#[test]
fn unknown_keys_are_refused_by_name() {
    let text = merge_line("", r#"{"nope":1,"debug":true}"#)
        .expect_err("unknown")
        .to_string();
    assert!(
        text.ends_with("the following directives don't match any configuration option: nope"),
        "{text}"
    );
}

#[test]
fn dockers_file_is_read_where_ours_is_missing() {
    let dir = tempfile::tempdir().expect("a directory");
    let (ours, dockers) = (dir.path().join("ours"), dir.path().join("dockers"));
    let merged = |flags: &str| {
        let args: Vec<String> = flags.split_whitespace().map(str::to_owned).collect();
        merge(&FlagValues::parse(&args).expect("good"), [&ours, &dockers])
    };
    let none = merged("--debug").expect("no file, no settings");
    assert!(none.file.is_none() && none.given.flag("debug") == Some(true));
    assert!(merged("--config-file /nonexistent/daemon.json").is_err());
    // As Notepad writes it, and dockerd's own places are left alone.
    let text = r#"{"data-root":"/big","exec-root":"/x","pidfile":"/p","mtu":1400}"#;
    let wide = text.encode_utf16().flat_map(u16::to_le_bytes);
    std::fs::write(
        &dockers,
        [0xff, 0xfe].into_iter().chain(wide).collect::<Vec<u8>>(),
    )
    .expect("written");
    let settings = merged("").expect("good");
    assert_eq!(settings.given.value("mtu").as_deref(), Some("1400"));
    assert_eq!(
        settings.given.value("data-root").as_deref(),
        Some("/big/skep")
    );
    assert_eq!(settings.given.names().count(), 2);
    assert!(settings.is_dockers && settings.file.as_ref() == Some(&dockers));
    std::fs::write(&ours, "\u{feff}{\"mtu\":1300}\r\n").expect("written");
    let settings = merged("").expect("good");
    assert_eq!(settings.given.value("mtu").as_deref(), Some("1300"));
    assert!(!settings.is_dockers);
    std::fs::write(&ours, b"{\"mtu\":\"\xe4\"}").expect("written");
    let text = merged("").expect_err("not UTF-8").to_string();
    assert!(text.ends_with("line 1: invalid UTF-8"), "{text}");
}
