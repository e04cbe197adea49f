//! Which options of log drivers are taken and refused.

use skep_plugin::PluginsConfig;

use super::*;

fn config(driver: &str, options: &[(&str, &str)]) -> LogConfig {
    let options = options
        .iter()
        .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
        .collect();
    LogConfig {
        driver: driver.to_owned(),
        config: Some(options),
    }
}

#[test]
fn local_rotates_by_default_and_json_file_does_not() {
    let local = Rotation::parse(&Options::new(), "", true).unwrap();
    assert_eq!(
        (local.max_size, local.max_files, local.compress),
        (Some(20 << 20), 5, true)
    );
    let json = Rotation::parse(&Options::new(), "", false).unwrap();
    assert_eq!((json.max_size, json.max_files), (None, 1));
}

#[test]
fn bad_options_are_refused_by_name() {
    let check = |driver: &str, options: &[(&str, &str)], expect: &str| {
        let error = validate(
            &config(driver, options),
            &Plugins::new(PluginsConfig::default()),
        )
        .unwrap_err();
        assert_eq!(error.to_string(), expect);
    };
    check(
        "carrier-pigeon",
        &[],
        "error looking up logging plugin carrier-pigeon: plugin \"carrier-pigeon\" not found",
    );
    for driver in [
        "json-file",
        "local",
        "syslog",
        "journald",
        "fluentd",
        "gelf",
    ] {
        check(
            driver,
            &[("colour", "red")],
            &format!("unknown log opt 'colour' for {driver} log driver"),
        );
    }
    check("splunk", &[], "log driver 'splunk' is not supported");
    check("json-file", &[("max-size", "x")], "invalid size: 'x'");
    check(
        "syslog",
        &[("cache-disabled", "x")],
        "invalid value for cache-disabled: x",
    );
    check(
        "json-file",
        &[("max-file", "0")],
        "max-file cannot be less than 1",
    );
    check(
        "json-file",
        &[("compress", "true")],
        "compress cannot be true when max-file is less than 2 or max-size is not set",
    );
    check(
        "local",
        &[("mode", "x")],
        "logger: logging mode not supported: x",
    );
    check(
        "local",
        &[("max-buffer-size", "1m")],
        "logger: max-buffer-size option is only supported with 'mode=non-blocking'",
    );
    check(
        "syslog",
        &[("syslog-facility", "x")],
        "invalid syslog facility",
    );
    check("syslog", &[("syslog-format", "x")], "Invalid syslog format");
    check(
        "syslog",
        &[("syslog-address", "x")],
        "syslog-address should be in form proto://address, got x",
    );
}

#[test]
fn good_options_are_taken() {
    let check = |driver: &str, options: &[(&str, &str)]| {
        validate(
            &config(driver, options),
            &Plugins::new(PluginsConfig::default()),
        )
        .unwrap();
    };
    check("json-file", &[("max-size", "10m"), ("max-file", "3")]);
    check("json-file", &[("max-file", "3")]);
    check(
        "local",
        &[("mode", "non-blocking"), ("max-buffer-size", "4m")],
    );
    check(
        "syslog",
        &[
            ("syslog-address", "udp://127.0.0.1:514"),
            ("tag", "{{.Name}}/{{.ID}}"),
        ],
    );
    check(
        "fluentd",
        &[("fluentd-async", "T"), ("fluentd-read-timeout", "3s")],
    );
    let compressed = [("max-size", "1m"), ("max-file", "2"), ("compress", "True")];
    check("json-file", &compressed);
    check("none", &[]);
}

#[test]
fn a_file_that_may_not_block_is_written_elsewhere() {
    let spec_of = |options: &[(&str, &str)]| {
        let mut record = Record::default();
        record.host_config.log_config = config("json-file", options);
        let plugins = skep_plugin::Plugins::new(skep_plugin::PluginsConfig::default());
        spec(
            &record,
            Path::new("/d"),
            &plugins,
            Path::new("/run"),
            Path::new("/var"),
        )
        .unwrap()
    };
    assert!(matches!(spec_of(&[]), LogSpec::JsonFile(_)));
    let LogSpec::Remote(remote) = spec_of(&[("mode", "non-blocking")]) else {
        panic!("the container would wait for its disk")
    };
    assert_eq!(remote.max_buffer_bytes, Some(1 << 20));
    assert!(matches!(remote.sink, Sink::File(_)) && remote.cache.is_none());
}

#[test]
fn what_cannot_be_read_has_a_cache_unless_told() {
    let path = |driver: &str, options: &[(&str, &str)]| {
        log_path(&config(driver, options), "i", Path::new("/d"))
    };
    assert_eq!(path("json-file", &[]), Some("/d/i-json.log".into()));
    assert_eq!(path("syslog", &[]), Some("/d/container-cached.log".into()));
    assert_eq!(path("syslog", &[("cache-disabled", "true")]), None);
    assert_eq!(path("syslog", &[("cache-disabled", "1")]), None);
    assert_eq!(path("none", &[]), None);
}
