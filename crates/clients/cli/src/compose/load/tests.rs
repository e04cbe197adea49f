//! Files of the specification, and what becomes of them in a swarm.

use serde_json::{Value, json};

use super::{Dialect, LoadOptions, Project, load};
use crate::compose::convert;

/// A directory with files, of which `compose.yml` is loaded for a stack `shop`.
fn loaded(
    files: &[(&str, &str)],
    options: LoadOptions,
) -> Result<(Vec<Value>, Vec<String>), String> {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        std::fs::write(dir.path().join(name), text).unwrap();
    }
    let path = dir.path().join("compose.yml");
    let options = LoadOptions {
        files: vec![path.display().to_string()],
        stack: Some("shop".to_owned()),
        ..options
    };
    let (loaded, stack) = Project::read(&options)
        .and_then(|project| project.load_and(|it| convert(it, "shop")))
        .map_err(|error| error.message)?;
    let stack = stack.map_err(|error| error.message)?;
    let all = stack.services.into_iter().chain(stack.networks);
    Ok((all.collect(), loaded.warnings))
}

fn container(files: &[(&str, &str)]) -> Value {
    let (mut all, _) = loaded(files, LoadOptions::default()).unwrap();
    all[0]["TaskTemplate"]["ContainerSpec"].take()
}

#[test]
fn variables_of_the_env_file_reach_containers() {
    let env = (".env", "SKEP_T_PASSWORD=x\nSKEP_T_HOST=db\n");
    let vars = ("vars", "SKEP_T_HOST\nURL=http://${SKEP_T_HOST}/${OWN}\n");
    let more = ("more", "AGAIN=$URL\n");
    for environment in [
        "[SKEP_T_PASSWORD, SKEP_T_NOBODYS, OWN=1]",
        "{SKEP_T_PASSWORD: , SKEP_T_NOBODYS: , OWN: 1}",
    ] {
        let file = format!(
            "services: {{a: {{image: x, environment: {environment}, env_file: [vars, more]}}}}"
        );
        let container = container(&[env, vars, more, ("compose.yml", &file)]);
        let expected = json!([
            "AGAIN=http://db/1",
            "OWN=1",
            "SKEP_T_HOST=db",
            "SKEP_T_NOBODYS",
            "SKEP_T_PASSWORD=x",
            "URL=http://db/1",
        ]);
        assert_eq!(container["Env"], expected);
    }
}

#[test]
fn variables_that_come_with_a_text_count_in_both_formats() {
    for head in ["", "version: '3.8'\n"] {
        let options = LoadOptions {
            text: Some(format!("{head}services: {{a: {{image: 'x:${{PATH}}'}}}}")),
            variables: "PATH=\"1\"\n".to_owned(),
            ..LoadOptions::default()
        };
        let stack = convert(&load(&options).unwrap(), "shop").unwrap();
        let image = &stack.services[0]["TaskTemplate"]["ContainerSpec"]["Image"];
        assert_eq!(image, "x:1", "{head}");
    }
}

#[test]
fn a_raw_env_file_takes_over_names_alone() {
    let file = "services: {a: {image: x, env_file: [{path: vars, format: raw}]}}";
    let files = [
        (".env", "SKEP_T_HOST=db\n"),
        ("vars", "SKEP_T_HOST\nSKEP_T_NOBODYS\nA=\"$SKEP_T_HOST\"\n"),
        ("compose.yml", file),
    ];
    let expected = json!(["A=\"$SKEP_T_HOST\"", "SKEP_T_HOST=db"]);
    assert_eq!(container(&files)["Env"], expected);
}

#[test]
fn the_stack_is_the_project() {
    let file = "services: {a: {image: x, hostname: \"${COMPOSE_PROJECT_NAME}-a\"}}";
    assert_eq!(container(&[("compose.yml", file)])["Hostname"], "shop-a");
}

#[test]
fn the_profile_without_a_name_is_there_unless_others_are_asked_for() {
    let file = "services: {a: {image: x, profiles: [\"\", one]}, b: {image: x, profiles: [two]}}";
    for (profiles, expected) in [(&[][..], "shop_a"), (&["two"], "shop_b")] {
        let options = LoadOptions {
            profiles: profiles.iter().map(|name| (*name).to_owned()).collect(),
            ..LoadOptions::default()
        };
        let (all, _) = loaded(&[("compose.yml", file)], options).unwrap();
        assert_eq!(all[0]["Name"], expected);
        assert_eq!(all.len(), 2, "a service and its network");
    }
}

#[test]
fn versions_are_none_of_the_specifications() {
    for version in ["'2.4'", "2.4", "'3.8'"] {
        let file = format!("{{version: {version}, services: {{a: {{image: x, mem_limit: 5m}}}}}}");
        let options = LoadOptions {
            dialect: Some(Dialect::Compose),
            ..LoadOptions::default()
        };
        let (all, _) = loaded(&[("compose.yml", &file)], options).unwrap();
        let limits = &all[0]["TaskTemplate"]["Resources"]["Limits"];
        assert_eq!(limits["MemoryBytes"], 5 << 20, "{version}");
    }
}

#[test]
fn directories_of_the_host_are_made() {
    let mount = |volume: &str| {
        let file = format!("services: {{a: {{image: x, volumes: [{volume}]}}}}");
        container(&[("compose.yml", &file)])["Mounts"][0]["BindOptions"].take()
    };
    let made = json!({"CreateMountpoint": true});
    assert_eq!(mount("./data:/data"), made);
    assert_eq!(mount("{type: bind, source: ./data, target: /data}"), made);
    let only_there = "{type: bind, source: /data, target: /data, bind: {create_host_path: false}}";
    assert!(mount(only_there).is_null());
}

#[test]
fn a_bridge_becomes_a_network_of_all_nodes() {
    let file = "
services: {a: {image: x, networks: [inner]}}
networks:
  inner:
    driver: bridge
    driver_opts: {com.docker.network.bridge.name: br0, com.docker.network.driver.mtu: 1400}
";
    for version in ["", "version: '3.8'"] {
        let file = format!("{version}{file}");
        let (all, warnings) = loaded(&[("compose.yml", &file)], LoadOptions::default()).unwrap();
        assert_eq!(all[1]["Driver"], "overlay");
        let options = json!({"com.docker.network.driver.mtu": "1400"});
        assert_eq!(all[1]["Options"], options);
        assert!(
            warnings[0].contains("\"inner\" is an overlay network"),
            "{warnings:?}"
        );
    }
}

#[test]
fn a_name_with_dots_is_one_of_the_service() {
    let file = "services: {a.b: {image: x, networks: [c.d]}}\nnetworks: {c.d: }";
    let (all, _) = loaded(&[("compose.yml", file)], LoadOptions::default()).unwrap();
    assert_eq!(
        (&all[0]["Name"], &all[1]["Name"]),
        (&json!("shop_a-b"), &json!("shop_c-d"))
    );
    let attachment = json!([{"Target": "shop_c-d", "Aliases": ["a.b"]}]);
    assert_eq!(all[0]["TaskTemplate"]["Networks"], attachment);
}

#[test]
fn a_port_is_published_once_whatever_address_it_was_for() {
    let file = "services: {a: {image: x, ports: ['0.0.0.0:80:80', '[::]:80:80', '80:80/udp', {target: 80, published: '80'}]}}";
    let (all, _) = loaded(&[("compose.yml", file)], LoadOptions::default()).unwrap();
    let ports = all[0]["EndpointSpec"]["Ports"].as_array().unwrap();
    assert_eq!(ports.len(), 2, "{ports:?}");
}

#[test]
fn a_port_for_one_address_is_only_in_the_label() {
    let with = |head: &str, ports: &str| {
        let file = format!("{head}services: {{a: {{image: x, labels: [a=b], ports: [{ports}]}}}}");
        loaded(&[("compose.yml", &file)], LoadOptions::default())
    };
    for head in ["", "version: '3.8'\n"] {
        let (all, _) = with(
            head,
            "'127.0.0.1:81:80', '[::1]:81:80', '192.0.2.1::53/udp'",
        )
        .unwrap();
        assert_eq!(all[0]["EndpointSpec"], json!({}));
        assert_eq!(
            all[0]["TaskTemplate"]["ContainerSpec"]["Labels"]["skep.ports"],
            "127.0.0.1:81:80/tcp,192.0.2.1:0:53/udp,[::1]:81:80/tcp"
        );
    }
    let refusal = with("", "{target: 80, host_ip: localhost}").unwrap_err();
    assert!(refusal.contains("host address must be IP:"), "{refusal}");
}

#[test]
fn container_names_and_links_are_aliases_unless_they_are_ambiguous() {
    for (links, ignored) in [("a, 'a:sql'", 0), ("'a:sql', 'a:db', 'b:db'", 1)] {
        let file = format!(
            "services: {{a: {{image: x, container_name: pg}}, b: {{image: x, links: [{links}]}}}}"
        );
        let (all, warnings) = loaded(&[("compose.yml", &file)], LoadOptions::default()).unwrap();
        let aliases = &all[0]["TaskTemplate"]["Networks"][0]["Aliases"];
        assert_eq!(*aliases, json!(["pg", "sql", "a"]));
        assert_eq!(warnings.len(), ignored, "{warnings:?}");
    }
}

#[test]
fn a_map_in_a_list_of_variables_is_refused() {
    let file = "services: {a: {image: x, environment: [{A: b}]}}";
    let refusal = loaded(&[("compose.yml", file)], LoadOptions::default()).unwrap_err();
    assert_eq!(
        refusal,
        "services.a.environment.0 must be a string: KEY=VALUE"
    );
}

fn as_docker() -> LoadOptions {
    LoadOptions {
        prefers_docker: true,
        ..LoadOptions::default()
    }
}

#[test]
fn the_name_docker_selects_docker_s_rules() {
    let services = "services: {a: {image: 'x:${SKEP_T_TAG:-latest}', env_file: vars, restart: 'no', \
                    privileged: true, volumes: ['/data:/data']}}";
    for version in ["", "version: '3.8'\n"] {
        let file = format!("{version}{services}");
        let vars = ("vars", "C=red #1\nPW=pa$word9\nQ=\"quoted\"\n");
        let files = [
            (".env", "SKEP_T_TAG=1"),
            vars,
            ("compose.yml", file.as_str()),
        ];
        let with_flag = |dialect| {
            let options = LoadOptions {
                dialect: Some(dialect),
                ..as_docker()
            };
            loaded(&files, options).unwrap().0
        };
        let (all, _) = loaded(&files, as_docker()).unwrap();
        let container = &all[0]["TaskTemplate"]["ContainerSpec"];
        assert_eq!(container["Image"], "x:latest");
        assert_eq!(
            container["Env"],
            json!(["C=red #1", "PW=pa$word9", "Q=\"quoted\""])
        );
        assert_eq!(all, with_flag(Dialect::Docker { exact: true }));
        assert_ne!(all, with_flag(Dialect::Compose));
    }
}

#[test]
fn files_that_docker_refuses_are_accepted_under_its_name() {
    let compose = "using the Compose Specification";
    for (file, warning) in [
        ("{name: n, services: {a: {image: x}}}", compose),
        ("services: {a: {image: x, mem_limit: 64m}}", compose),
        ("services: {a: {image: 'x:${SKEP_T_V}'}}", compose),
        ("services: {a: {image: 'x:${SKEP_T_V:?}'}}", compose),
        (
            "{services: {a: {image: x, networks: ['n${SKEP_T_V}']}}, networks: {n1: {}}}",
            compose,
        ),
        (
            "{services: {a: {image: x}}, networks: {default: {driver: bridge}}}",
            "is an overlay network",
        ),
    ] {
        let files = [(".env", "SKEP_T_V=1"), ("compose.yml", file)];
        let (all, warnings) = loaded(&files, as_docker()).unwrap();
        assert_eq!(all, loaded(&files, LoadOptions::default()).unwrap().0);
        assert!(warnings.concat().contains(warning), "{file}: {warnings:?}");
    }
}

#[test]
fn a_version_that_only_compose_accepts_is_read_as_compose() {
    for (version, keys, is_compose) in [
        (
            "3.5",
            "depends_on: {b: {condition: service_healthy}}",
            Some(true),
        ),
        ("2.4", "user: u", Some(true)),
        ("3.5", "user: u", Some(false)),
        ("3.5", "unknown: u", None),
    ] {
        let file =
            format!("version: '{version}'\nservices: {{a: {{image: x, {keys}}}, b: {{image: x}}}}");
        let files = [("compose.yml", file.as_str())];
        let options = LoadOptions {
            falls_back: true,
            ..LoadOptions::default()
        };
        let warnings = loaded(&files, options).ok().map(|it| it.1.concat());
        assert_eq!(
            warnings.map(|it| it.contains("using the Compose")),
            is_compose,
            "{file}"
        );
        assert_eq!(
            loaded(&files, as_docker()).is_ok(),
            is_compose == Some(false)
        );
    }
}

#[test]
fn only_the_specification_has_days_and_weeks() {
    let file = |period: &str| format!("services: {{a: {{image: x, stop_grace_period: {period}}}}}");
    for (period, hours) in [("1d", 24), ("1w1.5d2h", 206), ("60m1d", 25)] {
        let container = container(&[("compose.yml", &file(period))]);
        assert_eq!(container["StopGracePeriod"], hours * 3_600_000_000_000_i64);
    }
    for wrong in [file("d"), format!("version: '3'\n{}", file("1d"))] {
        let options = LoadOptions {
            dialect: wrong
                .contains("version")
                .then_some(Dialect::Docker { exact: true }),
            ..LoadOptions::default()
        };
        let error = loaded(&[("compose.yml", &wrong)], options).unwrap_err();
        assert!(error.contains("format 'duration'"), "{error}");
    }
}
