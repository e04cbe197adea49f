//! Managed plugins, with Docker's own command line: a volume plugin is built, pushed, installed, set, upgraded and
//! removed, outlives the daemon, and comes back after a loss of power; services install it on their nodes.

pub mod program;
mod services;

use std::path::PathBuf;

use serde_json::{Value, json};
use skep_testkit::{Cluster, ClusterBuilder, Host, Output, Registry, eventually, images, request};

/// A swarm, a registry, and the plugin in it.
struct Site {
    cluster: Cluster,
    _registry: Registry,
    /// The plugin in the registry.
    remote: String,
}

fn single_host_site() -> Site {
    // Not the standard cluster: these plugins belong to one engine, and the swarm takes no part.
    site(Cluster::managers(1))
}

fn site(cluster: ClusterBuilder) -> Site {
    let cluster = cluster
        .daemon_flag("--insecure-registry")
        .daemon_flag("198.18.0.0/24");
    let cluster = cluster.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    let (client, address) = cluster.make_client().unwrap();
    let registry = Registry::start(&client, &address.to_string(), cluster.dir()).unwrap();
    let remote = format!("{}/volumes:1", registry.name);
    let site = Site {
        cluster,
        _registry: registry,
        remote,
    };
    site.publish("the first", Host::docker);
    site
}

impl Site {
    /// Puts a version of the plugin into the registry, by Docker's command line or skep's.
    fn publish(&self, description: &str, client: fn(&Host, &[&str]) -> Output) {
        let host = &self.cluster.hosts[0];
        let folder = program::folder(self.cluster.dir(), description);
        let folder = folder.to_str().unwrap();
        let create = ["plugin", "create", &self.remote, folder];
        assert_eq!(client(host, &create).ok(), self.remote);
        let pushed = client(host, &["plugin", "push", &self.remote]).ok();
        assert!(pushed.contains("1: digest: sha256:"), "{pushed}");
        client(host, &["plugin", "rm", &self.remote]).ok();
    }
}

fn plugin(host: &Host, name: &str) -> Value {
    let shown = host.docker(&["plugin", "inspect", name]).ok();
    let plugins: Value = serde_json::from_str(&shown).unwrap();
    plugins[0].clone()
}

/// The plugin's socket on the host.
fn socket(host: &Host, name: &str) -> PathBuf {
    let id = plugin(host, name)["Id"].as_str().unwrap()[..12].to_owned();
    host.exec_root()
        .join("plugin-sockets")
        .join(id)
        .join("volumes.sock")
}

/// Asks the plugin itself.
fn ask(host: &Host, name: &str, method: &str, volume: &str) -> Result<Value, String> {
    let body = json!({"Name": volume});
    let path = format!("/VolumeDriver.{method}");
    let answer = request(&socket(host, name), "POST", &path, Some(&body));
    answer
        .map(|answer| answer.json())
        .map_err(|error| error.to_string())
}

/// The process of the plugin, if it runs.
fn pid(host: &Host) -> Option<i64> {
    let programs = std::fs::read_dir(host.exec_root().join("plugin-programs"));
    let mut programs = programs.into_iter().flatten().flatten();
    let state = std::fs::read(programs.next()?.path().join("state.json")).ok()?;
    let state: Value = serde_json::from_slice(&state).ok()?;
    state["pid"].as_i64()
}

#[test]
fn a_plugin_goes_through_all_of_docker_s_commands() {
    let site = single_host_site();
    let (host, remote) = (&site.cluster.hosts[0], site.remote.as_str());
    is_installed_with_the_rights_that_are_granted(host, remote);
    shares_what_it_mounts(host);
    is_not_disabled_while_a_volume_uses_it(host);
    has_links_followed_in_its_own_files(host);
    is_set_while_it_is_disabled(host);
    site.publish("the second", Host::skep);
    is_upgraded_with_its_settings(host, remote);
    let refused = host.docker(&["plugin", "rm", "volumes"]).refused();
    assert!(
        refused.contains("plugin volumes:latest is enabled"),
        "{refused}"
    );
    host.docker(&["plugin", "rm", "-f", "volumes"]).ok();
    assert_eq!(host.docker(&["plugin", "ls", "-q"]).ok(), "");
    let left = std::fs::read_dir(host.data_root().join("plugins")).unwrap();
    assert_eq!(left.count(), 0, "a removed plugin leaves nothing behind");
    assert_eq!(pid(host), None);
    let events = ["events", "--since", "1h", "--until", "0s"];
    let told = ["--filter", "type=plugin", "--format", "{{.Action}}"];
    let expect =
        "create remove pull enable disable enable create remove disable pull enable disable remove";
    // Docker's command line asks for whole seconds: the current one is not over.
    eventually("all events are reported", || {
        let told = host.docker(&[events.as_slice(), &told].concat()).ok();
        match told.replace('\n', " ") == expect {
            true => Ok(()),
            false => Err(told),
        }
    });
}

fn is_installed_with_the_rights_that_are_granted(host: &Host, remote: &str) {
    let install = ["plugin", "install", "--alias", "volumes", remote];
    let refused = host.docker_with_input(&install, b"n\n");
    let asked = format!("Plugin {remote:?} is requesting the following privileges:");
    assert!(refused.stdout.starts_with(&asked), "{refused:?}");
    let rights = " - network: [host]\n - capabilities: [CAP_SYS_ADMIN]\n";
    assert!(refused.stdout.contains(rights), "{refused:?}");
    assert_ne!(refused.code, 0);
    let granted = [&install[..], &["LEVEL=high"]].concat();
    let installed = host.docker_with_input(&granted, b"y\n").ok();
    let end = format!("Installed plugin {remote}");
    assert!(installed.ends_with(&end), "{installed}");
    let format = "{{.Name}} {{.Description}} {{.Enabled}}";
    let list = ["plugin", "ls", "--format", format, "--filter"];
    let enabled = [&list[..], &["capability=volumedriver"]].concat();
    assert_eq!(host.docker(&enabled).ok(), "volumes:latest the first true");
    let disabled = [&list[..], &["enabled=false"]].concat();
    assert_eq!(host.docker(&disabled).ok(), "");
    let again = host.docker(&["plugin", "enable", "volumes"]).refused();
    assert!(
        again.contains("plugin volumes:latest is already enabled"),
        "{again}"
    );
}

fn shares_what_it_mounts(host: &Host) {
    ask(host, "volumes", "Create", "a").unwrap();
    let mounted = ask(host, "volumes", "Mount", "a").unwrap();
    assert_eq!(mounted["Mountpoint"], "/mnt/volumes/a");
    let id = plugin(host, "volumes")["Id"].as_str().unwrap().to_owned();
    let folder = host.data_root().join("plugins").join(id);
    let place = folder.join("propagated-mount/a");
    let table = std::fs::read_to_string("/proc/self/mountinfo").unwrap();
    let shown = table.matches(&format!(" {} ", place.display())).count();
    assert_eq!(shown, 1, "{table}");
    std::fs::write(place.join("kept"), "x").unwrap();
}

/// Runs a shell with the volume `site` at `/srv`; what it said.
fn in_volume(host: &Host, script: &str) -> String {
    let run = [
        "run",
        "--rm",
        "-v",
        "site:/srv",
        "shell",
        "sh",
        "-c",
        script,
    ];
    host.docker(&run).ok()
}

/// Makes the volume `site` of a plugin, with a file in it.
fn fill_volume(host: &Host, plugin: &str) {
    let image = images::busybox().unwrap();
    host.docker_with_input(&["import", "-", "shell"], &image)
        .ok();
    let create = ["volume", "create", "-d", plugin, "site"];
    host.docker(&create).ok();
    in_volume(host, "echo kept > /srv/file");
}

fn is_not_disabled_while_a_volume_uses_it(host: &Host) {
    fill_volume(host, "volumes");
    assert_eq!(in_volume(host, "cat /srv/file"), "kept");
    let refused = host.docker(&["plugin", "disable", "volumes"]).refused();
    let why = "plugin volumes:latest is in use";
    assert!(refused.contains(why), "{refused}");
    host.docker(&["volume", "rm", "site"]).ok();
}

fn has_links_followed_in_its_own_files(host: &Host) {
    host.docker(&["volume", "create", "-d", "volumes", "linked"])
        .ok();
    let run = ["run", "--rm", "-v", "linked:/srv", "shell", "sh", "-c"];
    host.docker(&[&run[..], &["echo linked > /srv/file"]].concat())
        .ok();
    let id = plugin(host, "volumes")["Id"].as_str().unwrap().to_owned();
    let folder = host.data_root().join("plugins").join(id);
    let entries = std::fs::read_dir(folder).unwrap().flatten();
    let mut files = entries.map(|entry| entry.path().join("rootfs/data/linked/file"));
    let written = files.find_map(|file| std::fs::read_to_string(file).ok());
    assert_eq!(written.as_deref(), Some("linked\n"));
    host.docker(&["volume", "rm", "linked"]).ok();
}

fn is_set_while_it_is_disabled(host: &Host) {
    let level = || ask(host, "volumes", "Get", "a").unwrap()["Volume"]["Status"].clone();
    assert_eq!(level(), json!({"Level": "high"}));
    let set = ["plugin", "set", "volumes", "LEVEL=middle"];
    let refused = host.docker(&set).refused();
    assert!(
        refused.contains("cannot set on an active plugin"),
        "{refused}"
    );
    host.docker(&["plugin", "disable", "volumes"]).ok();
    assert_eq!(pid(host), None);
    host.docker(&set).ok();
    host.docker(&["plugin", "enable", "volumes"]).ok();
    assert_eq!(level(), json!({"Level": "middle"}));
}

fn is_upgraded_with_its_settings(host: &Host, remote: &str) {
    let upgrade = [
        "plugin",
        "upgrade",
        "--grant-all-permissions",
        "volumes",
        remote,
    ];
    let refused = host.docker(&upgrade).refused();
    assert!(
        refused.contains("must be disabled before upgrading"),
        "{refused}"
    );
    host.docker(&["plugin", "disable", "volumes"]).ok();
    let upgraded = host.skep(&upgrade).ok();
    let end = format!("Upgraded plugin volumes:latest to {remote}");
    assert!(upgraded.ends_with(&end), "{upgraded}");
    let plugin = plugin(host, "volumes");
    assert_eq!(plugin["Config"]["Description"], "the second");
    assert_eq!(plugin["Settings"]["Env"], json!(["LEVEL=middle"]));
    host.docker(&["plugin", "enable", "volumes"]).ok();
}

#[test]
fn a_plugin_outlives_the_daemon_and_comes_back_when_it_ends() {
    let mut site = single_host_site();
    let install = ["plugin", "install", "--grant-all-permissions", &site.remote];
    site.cluster.hosts[0].skep(&install).ok();
    let before = pid(&site.cluster.hosts[0]);
    fill_volume(&site.cluster.hosts[0], &site.remote);
    let run = [
        "run",
        "-d",
        "--name",
        "user",
        "--restart",
        "always",
        "-v",
        "site:/srv",
    ];
    let run = [&run[..], &["shell", "sleep", "1000"]].concat();
    site.cluster.hosts[0].docker(&run).ok();
    let remote = site.remote.clone();
    let is_in_use = |host: &Host| {
        eventually("the container has its volume", || {
            let read = host.docker(&["exec", "user", "cat", "/srv/file"]);
            match read.stdout.trim() {
                "kept" => Ok(()),
                _ => Err(read.stderr),
            }
        });
    };
    let answers = |host: &Host| {
        let list = || ask(host, &remote, "List", "");
        eventually("the plugin answers", list)
    };
    let host = &mut site.cluster.hosts[0];
    host.kill();
    host.start().unwrap();
    assert_eq!(pid(host), before, "the same process goes on");
    answers(host);
    is_in_use(host);
    let kill = ["-9", &before.unwrap().to_string()].map(str::to_owned);
    host.inside("kill").args(kill).status().unwrap();
    eventually("another process takes its place", || match pid(host) {
        now if now.is_none() || now == before => Err(format!("{now:?}")),
        _ => Ok(()),
    });
    answers(host);
    host.lose_power();
    host.start().unwrap();
    answers(host);
    is_in_use(host);
    assert_eq!(plugin(host, &remote)["Enabled"], true);
}

#[test]
fn a_plugin_runs_under_the_default_runtime_with_the_hosts_name() {
    // Not the standard cluster: the swarm takes no part.
    let site = site(
        Cluster::managers(1)
            .daemon_flag("--add-runtime=other=runc")
            .daemon_flag("--default-runtime=other"),
    );
    let host = &site.cluster.hosts[0];
    host.docker(&[
        "plugin",
        "install",
        "--grant-all-permissions",
        "--alias=volumes",
        &site.remote,
    ])
    .ok();
    let id = plugin(host, "volumes")["Id"].take();
    assert!(
        host.exec_root()
            .join("runtimes/other")
            .join(id.as_str().unwrap())
            .exists()
    );
    let target = format!("--target={}", pid(host).unwrap());
    let name = host
        .inside("nsenter")
        .args([&target, "--uts", "uname", "-n"])
        .output()
        .unwrap();
    assert_eq!(String::from_utf8_lossy(&name.stdout).trim(), host.name);
    host.docker(&["plugin", "rm", "-f", "volumes"]).ok();
}
