//! The stack that runs throughout: a web application, PostgreSQL on a replicated volume with backups, Traefik, and
//! an image from a registry.

use std::fs;

use skep_testkit::{Host, database, images};

use crate::soak::peers::conda_program;

pub const WEB: &str = "shop_web";
pub const DOMAIN: &str = "shop.example.com";
pub const WEB_PORT: u16 = 8080;
pub const TRAEFIK_PORT: u16 = 8000;

/// What the stack file says, apart from what never changes.
#[derive(Debug, Clone, Copy)]
pub struct Stack {
    /// The tag of the web application's image, and the text of its page.
    pub build: u32,
    pub replicas: u64,
    /// The database's volume is synchronous.
    pub is_synchronous: bool,
}

/// Builds the web application on this host only. A bad build exits at once.
pub fn build(host: &Host, number: u32, is_bad: bool) {
    let folder = tempfile::tempdir().unwrap();
    let command = if is_bad { "false" } else { "nginx" };
    let steps = format!(
        "FROM scratch\nADD root.tar /\nCOPY index.html /usr/share/nginx/html/\nEXPOSE 80\nSTOPSIGNAL SIGQUIT\n\
         HEALTHCHECK --interval=2s --timeout=10s CMD busybox wget -qO- http://127.0.0.1/\nCMD [\"{command}\"]\n"
    );
    fs::write(folder.path().join("Dockerfile"), steps).unwrap();
    fs::write(folder.path().join("root.tar"), images::nginx().unwrap()).unwrap();
    fs::write(folder.path().join("index.html"), number.to_string()).unwrap();
    let (tag, folder) = (format!("shop:{number}"), folder.path().to_str().unwrap());
    host.docker(&["build", "-q", "-t", &tag, folder]).ok();
}

impl Stack {
    /// Traefik runs on `first`, and reads its socket. Its route has the build in its name, so it answers only if it
    /// has seen the last deployment.
    pub fn file(self, first: &Host, pushed: &str) -> String {
        let Self {
            build,
            replicas,
            is_synchronous,
        } = self;
        let sync = if is_synchronous {
            ""
        } else {
            ", sync: 'false'"
        };
        let (binds, image) = (database::binds().join(", "), database::IMAGE);
        let (traefik, socket) = (conda_program("traefik"), first.socket());
        let (traefik, socket) = (traefik.display(), socket.display());
        format!(
            "version: '3.8'
services:
  web:
    image: shop:{build}
    ports: ['{WEB_PORT}:80']
    deploy:
      replicas: {replicas}
      labels:
        skep.http: {DOMAIN}
        traefik.enable: 'true'
        traefik.swarm.network: shop_default
        traefik.http.routers.web.rule: Host(`build{build}.test`)
        traefik.http.services.web.loadbalancer.server.port: '80'
      restart_policy: {{delay: 1s}}
      update_config: {{order: start-first, parallelism: 2, failure_action: rollback, monitor: 3s}}
      rollback_config: {{order: start-first, parallelism: 2, monitor: 1s}}
  db:
    image: {image}
    volumes: ['pgdata:/data', {binds}]
    ports: [{{target: 5432, published: 5432, mode: host}}]
    deploy:
      placement: {{constraints: [node.role == worker]}}
      restart_policy: {{delay: 1s}}
  traefik:
    image: {image}
    stop_signal: KILL
    command: [/traefik, '--entrypoints.web.address=:80', --providers.swarm.exposedByDefault=false,
      --providers.swarm.refreshSeconds=2s, --global.checkNewVersion=false]
    volumes: ['{traefik}:/traefik:ro', '{socket}:/var/run/docker.sock', {binds}]
    ports: [{{target: 80, published: {TRAEFIK_PORT}, mode: host}}]
    deploy:
      placement: {{constraints: [node.hostname == host1]}}
      restart_policy: {{delay: 1s}}
  pulled:
    image: {pushed}
    command: [busybox, sleep, '100000']
    stop_signal: KILL
    deploy:
      restart_policy: {{delay: 1s}}
volumes:
  pgdata:
    driver: skep
    driver_opts: {{copies: '2', size: 256m{sync}}}
    labels: {{skep.backup: '@every 30s', skep.backup.keep: '2'}}
"
        )
    }
}
