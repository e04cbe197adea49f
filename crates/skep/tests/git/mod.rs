//! Stacks that are deployed or removed without a user, against a real Gitea and the real `sops`.

mod access;
mod confinement;
mod deployer;
mod elections;
mod followed_images;
mod lost_images;
mod previews;
mod pushes;
mod sops;

use std::net::SocketAddr;

use serde_json::{Value, json};
use skep_testkit::{Cluster, Gitea, Host, Repository, Site, TestCluster as _, eventually, get_in};

use crate::command_line::checked;
use crate::dashboard::team::served_address;
use crate::operations::await_text;

const PROGRAM: &str = env!("CARGO_BIN_EXE_skep");
const PORT: u16 = 8080;

/// A swarm whose managers serve the dashboard, and a Gitea that they trust.
pub struct Forge {
    pub gitea: Gitea,
    pub site: Site,
}

impl Forge {
    pub fn start() -> Self {
        let builder = Cluster::standard()
            .daemon_flag("--dashboard=:8443")
            .started_by(|host, flags| {
                Gitea::trusted_by(host)?;
                host.start_with(flags)
            });
        let site = builder.with_busybox(PROGRAM).unwrap();
        // The dashboard, and with it the webhooks, is served once it has a user or a key.
        checked::skep(&site.cluster.hosts[0], "dashboard key create monitor");
        let (address, _) = site.registry.name.split_once(':').unwrap();
        let gitea =
            Gitea::start(&site.client, address.parse().unwrap(), site.cluster.dir()).unwrap();
        Self { gitea, site }
    }

    /// A follower.
    pub fn manager(&self) -> &Host {
        &self.site.cluster.hosts[0]
    }

    /// A repository whose directory `deploy` has a stack with one service, which serves the page `one`.
    pub fn shop(&self, is_private: bool) -> Repository {
        let repository = self.gitea.create_repository("shop", is_private).unwrap();
        let files = [
            ("deploy/compose.yaml", &*stack_file(&web())),
            ("app/Dockerfile", &self.dockerfile("")),
            ("app/index.html", "one"),
        ];
        repository.push("Open the shop", &files).unwrap();
        repository
    }

    fn dockerfile(&self, more: &str) -> String {
        format!("FROM {}\nCOPY index.html /www/\n{more}", self.site.image)
    }

    /// Has Gitea call a follower for each push.
    fn add_webhook(&self, repository: &Repository) {
        let url = format!("https://{}:8443/webhooks/shop", self.manager().address);
        let config = json!({"url": url, "content_type": "json", "secret": self.webhook_secret("")});
        let hook = json!({"type": "gitea", "active": true, "events": ["push"], "config": config});
        self.gitea
            .post(&format!("{}/hooks", repository.api), &hook)
            .unwrap();
    }

    fn webhook_secret(&self, flags: &str) -> String {
        served_address(self.manager());
        let printed = checked::skep(self.manager(), &format!("stack webhook {flags} shop"));
        printed.split_whitespace().last().unwrap().to_owned()
    }

    /// The published port of a worker.
    fn address(&self) -> SocketAddr {
        (self.site.cluster.hosts[3].address, PORT).into()
    }

    fn await_page(&self, wanted: &str) {
        eventually(&format!("the shop serves {wanted}"), || {
            let answer = get_in(&self.site.client, self.address(), "/")
                .map_err(|error| error.to_string())?;
            (answer.text() == wanted).then_some(()).ok_or(answer.text())
        });
    }

    /// Waits until `stack history` shows this outcome for the commit.
    fn await_outcome(&self, commit: &str, outcome: &str) {
        let line = format!("skep stack history shop | grep 'Last commit: {commit}'");
        await_text(self.manager(), &line, &format!(": {outcome}"));
    }
}

fn web() -> Value {
    json!({
        "build": "../app",
        "command": ["httpd", "-f", "-h", "/www"],
        "ports": [format!("{PORT}:80")],
        "stop_grace_period": "1s",
        "healthcheck": {"test": "wget -q -O- 127.0.0.1", "interval": "300ms", "retries": 5},
        "deploy": {"update_config": {"monitor": "100ms", "order": "start-first"}},
    })
}

fn stack_file(web: &Value) -> String {
    json!({"services": {"web": web}}).to_string()
}

fn release_count(manager: &Host, stack: &str) -> usize {
    checked::skep(manager, &format!("stack history --format json {stack}"))
        .lines()
        .count()
}

fn running_tasks(manager: &Host, stack: &str) -> String {
    checked::skep(
        manager,
        &format!("stack ps -q -f desired-state=running {stack}"),
    )
}

/// Pushes an image whose file `/version` has this text, and returns its name.
fn publish(site: &Site, name: &str, version: &str) -> String {
    let image = format!("{}/{name}", site.registry.name);
    let script = format!(
        "printf 'FROM {}\\nRUN echo {version} >/version' | skep build -q -t {image} -; skep push -q {image}; skep rmi {image}",
        site.image
    );
    crate::operations::sh(&site.cluster.hosts[4], &script).ok();
    image
}

/// A service that prints its version and stays, unless that is `bad`.
fn versioned(image: &str) -> Value {
    json!({
        "image": image,
        "command": ["sh", "-c", "cat /version; grep -qv bad /version && exec sleep 1000"],
        "stop_signal": "KILL",
        "deploy": {"update_config": {"monitor": "1s"}, "rollback_config": {"monitor": "100ms"}},
    })
}

/// Writes `stack.yml` into the directory in which `sh` runs its lines.
fn write_stack(manager: &Host, stack: &Value) {
    let dir = manager.dir.with_file_name("out");
    std::fs::create_dir_all(&dir).unwrap();
    std::fs::write(dir.join("stack.yml"), stack.to_string()).unwrap();
}
