//! Stacks with the most common Traefik and Caddy labels respond as they would behind those proxies:
//! `stacks/expected.tsv` has one request per line.

use std::path::PathBuf;

use skep_testkit::{Cluster, Host, eventually};

use crate::proxy::{import_nginx, task_error};

fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/proxy/stacks")
}

/// A line of the table. `-` marks a value that is not checked.
struct Row<'a> {
    file: &'a str,
    method: &'a str,
    url: &'a str,
    send: &'a str,
    status: &'a str,
    location: &'a str,
    headers: &'a str,
    body: &'a str,
    certificate: &'a str,
}

impl<'a> Row<'a> {
    fn read(line: &'a str) -> Self {
        let mut cells = line.split('\t');
        let mut cell = || cells.next().unwrap();
        Self {
            file: cell(),
            method: cell(),
            url: cell(),
            send: cell(),
            status: cell(),
            location: cell(),
            headers: cell(),
            body: cell(),
            certificate: cell(),
        }
    }

    /// How the response differs from the table.
    fn check(&self, host: &Host) -> Result<(), String> {
        let (_, rest) = self.url.split_once("://").unwrap();
        let name = rest.split('/').next().unwrap();
        let mut curl = host.inside("curl");
        curl.args(["--silent", "--insecure", "--include", "--max-time", "10"]);
        for port in [80, 443] {
            curl.args(["--resolve", &format!("{name}:{port}:127.0.0.1")]);
        }
        curl.args([
            "--write-out",
            "\ncertificate: %{certs}",
            "--request",
            self.method,
        ]);
        for header in items(self.send, " | ") {
            curl.args(["--header", header]);
        }
        let output = curl.arg(self.url).output().unwrap();
        let answer = String::from_utf8_lossy(&output.stdout).into_owned();
        let (answer, certificate) = answer.rsplit_once("\ncertificate: ").unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap_or((answer, ""));
        let lower = head.to_lowercase();
        let status = head.split(' ').nth(1).unwrap_or_default();
        let location = format!("\nlocation: {}\r", self.location);
        let is_right = status == self.status
            && (self.location == "-" || format!("{head}\r").contains(&location))
            && items(self.headers, " | ").all(|header| has_header(&lower, header))
            && items(self.body, " ; ")
                .all(|word| format!(" {body}").contains(&format!(" {word} ")))
            && (self.certificate == "-" || certificate.contains(self.certificate));
        match is_right {
            true => Ok(()),
            false => Err(format!(
                "{} {}: {answer}\n{certificate}",
                self.method, self.url
            )),
        }
    }
}

fn items<'a>(cell: &'a str, between: &'a str) -> impl Iterator<Item = &'a str> {
    cell.split(between).filter(|item| *item != "-")
}

/// Whether the header is there and holds this text.
fn has_header(head: &str, header: &str) -> bool {
    let header = header.to_lowercase();
    let (name, text) = header.split_once(": ").unwrap();
    let mut lines = head.lines().filter_map(|line| line.split_once(": "));
    lines.any(|(key, value)| key == name && value.contains(text))
}

fn deploy(host: &Host, file: &str) {
    let path = folder().join(file);
    let name = format!("stack{}", &file[..2]);
    let deploy = [
        "stack",
        "deploy",
        "--detach=true",
        "--resolve-image=never",
        "-c",
    ];
    let path = path.to_string_lossy();
    host.docker(&[&deploy[..], &[&path, &name]].concat()).ok();
}

#[test]
fn published_stacks_answer_as_behind_their_proxies() {
    let cluster = Cluster::standard().start(env!("CARGO_BIN_EXE_skep"));
    let cluster = cluster.unwrap();
    let host = &cluster.hosts[0];
    // The stacks bring settings of their own, for an image that stays in the foreground.
    import_nginx(
        host,
        "nginx:latest",
        r#"CMD ["nginx", "-g", "daemon off; user root;"]"#,
    );
    let network = [
        "network",
        "create",
        "--driver",
        "overlay",
        "--attachable",
        "front",
    ];
    host.docker(&network).ok();
    let table = std::fs::read_to_string(folder().join("expected.tsv")).unwrap();
    let rows: Vec<Row<'_>> = table.lines().skip(1).map(Row::read).collect();
    let mut files: Vec<&str> = rows.iter().map(|row| row.file).collect();
    files.dedup();
    assert_eq!(files.len(), 10);
    // This one includes a Traefik, whose arguments apply to all routes.
    let (alone, together): (Vec<&str>, Vec<&str>) =
        files.into_iter().partition(|file| file.starts_with("06"));
    // Services that already run get their routes too.
    together[..2].iter().for_each(|file| deploy(host, file));
    let labels = [
        "swarm",
        "update",
        "--http-labels",
        "traefik,caddy",
        "--acme-server",
        "off",
    ];
    host.skep(&labels).ok();
    together[2..].iter().for_each(|file| deploy(host, file));
    let check = |files: &[&str]| {
        for row in rows.iter().filter(|row| files.contains(&row.file)) {
            eventually(&format!("{} answers as it should", row.file), || {
                row.check(host)
            });
        }
    };
    check(&together);
    let said = task_error(host, "stack10_vault");
    assert!(
        said.contains("middleware \"login@file\" not found: the route is disabled"),
        "{said}"
    );
    for file in &together {
        host.docker(&["stack", "rm", &format!("stack{}", &file[..2])])
            .ok();
    }
    alone.iter().for_each(|file| deploy(host, file));
    check(&alone);
    a_configuration_in_a_volume_disables_the_routes(host);
    the_settings_of_a_removed_traefik_stay_in_force(host);
}

/// Until another Traefik replaces it, or Traefik's labels are no longer read.
fn the_settings_of_a_removed_traefik_stay_in_force(host: &Host) {
    let answers = |url: &str, status: &str| {
        let line = format!("-\tGET\t{url}\t-\t{status}\t-\t-\t-\t-");
        eventually(&format!("{url} answers {status}"), || {
            Row::read(&line).check(host)
        });
    };
    // The routes that follow a later change are those without the service.
    let remove_traefik = |marker: &str| {
        host.docker(&["service", "rm", "stack06_proxy"]).ok();
        let label = format!("--label=skep.http={marker}.example.com:80");
        let create = [
            "service",
            "create",
            "-d",
            "--replicas=0",
            "--name",
            marker,
            &label,
            "nginx:latest",
        ];
        host.docker(&create).ok();
        answers(&format!("https://{marker}.example.com/"), "503");
    };
    remove_traefik("first");
    answers("https://maps.example.com/north", "404");
    let said = task_error(host, "stack06_maps");
    assert!(said.contains("the removed service stack06_proxy"), "{said}");
    deploy(host, "06-with-its-traefik.yml");
    answers("https://maps.example.com/north", "200");
    remove_traefik("second");
    answers("http://maps.example.com/north", "301");
    for labels in ["caddy", "traefik"] {
        host.skep(&["swarm", "update", "--http-labels", labels])
            .ok();
    }
    answers("http://maps.example.com/north", "404");
}

/// The volume may hold a `traefik.yml` with an allow list.
fn a_configuration_in_a_volume_disables_the_routes(host: &Host) {
    let mount = "--mount-add=type=volume,source=settings,target=/etc/traefik";
    let update = [
        "service",
        "update",
        "--detach",
        "--no-resolve-image",
        mount,
        "stack06_proxy",
    ];
    host.docker(&update).ok();
    let closed = Row::read("-\tGET\thttps://maps.example.com/north\t-\t404\t-\t-\t-\t-");
    eventually("the route is disabled", || closed.check(host));
    eventually("the service says why", || {
        let said = task_error(host, "stack06_maps");
        said.contains("/etc/traefik is mounted")
            .then_some(())
            .ok_or(said)
    });
}
