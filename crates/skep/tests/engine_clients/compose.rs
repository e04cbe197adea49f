//! `docker compose` 2, which is a plugin of Docker's command line.

use super::{IMAGE, Site, docker, here, site};

/// Runs a line of Docker's command line with the plugin; what it said on standard output.
fn line(site: &Site, line: &str) -> String {
    let mut command = site.command(&docker());
    command.args(line.split(' ')).env("IMAGE", registered(site));
    let output = command.output().expect("nsenter (Debian: util-linux)");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{line}\n{errors}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn registered(site: &Site) -> String {
    format!("{}/team/web:1", site.registry.name)
}

#[test]
fn docker_compose_2_brings_a_project_up_and_down() {
    let plugin = skep_testkit::tool("docker-plugins/cli-plugins/docker-compose");
    let site = site();
    let plugins = site.lab.hosts[0].dir.join("docker/cli-plugins");
    std::fs::create_dir_all(&plugins).expect("a directory");
    std::os::unix::fs::symlink(plugin, plugins.join("docker-compose")).expect("a link");
    let image = registered(&site);
    for words in [
        format!("tag {IMAGE} {image}"),
        format!("push -q {image}"),
        format!("rmi {image}"),
    ] {
        line(&site, &words);
    }

    let project = here("tests/clients/compose/docker-compose.yml");
    let compose = |words: &str| {
        let words = format!("compose -f {} -p two {words}", project.display());
        line(&site, &words)
    };
    compose("pull");
    compose("up -d --wait");
    let rows = compose("ps --format {{.Name}}={{.State}}={{.Health}}");
    assert!(rows.contains("two-web-1=running=healthy"), "{rows}");
    skep_testkit::eventually("the client has its answer", || {
        let logs = compose("logs --no-color client");
        match logs.contains("from web") {
            true => Ok(()),
            false => Err(logs),
        }
    });
    let output = compose("exec -T client ping -c 1 -w 5 web");
    assert!(output.contains("1 packets received"), "{output}");
    let file = site.lab.hosts[0].dir.join("page");
    compose(&format!("cp web:/www/index.html {}", file.display()));
    assert_eq!(
        std::fs::read_to_string(&file).expect("a page"),
        "from web\n"
    );
    compose(&format!("cp {} client:/tmp/page", file.display()));
    assert!(compose("exec -T client cat /tmp/page").contains("from web"));
    assert!(compose("run --rm -T client echo once").contains("once"));
    assert!(compose("top web").contains("httpd"));
    assert!(compose("images").contains("team/web"));
    compose("up -d --scale client=2");
    let ids = compose("ps -q client");
    assert_eq!(ids.lines().count(), 2, "{ids}");
    // What has not changed is left as it is.
    compose("up -d --scale client=2");
    assert_eq!(compose("ps -q client"), ids);
    compose("pause web");
    compose("unpause web");
    compose("restart -t 0 web");
    compose("down -v -t 0");
    let host = &site.lab.hosts[0];
    assert_eq!(host.docker(&["ps", "-aq"]).ok(), "");
    assert_eq!(host.docker(&["volume", "ls", "-q"]).ok(), "");
    let networks = host.docker(&["network", "ls", "--format", "{{.Name}}"]);
    assert!(!networks.ok().contains("two"));
}
