//! Certificates from an ACME CA, with HTTP-01, TLS-ALPN-01 and DNS-01 challenges, and external account binding.

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use skep_testkit::{ChildGuard, Cluster, Host, eventually, eventually_within};

use crate::proxy::certificates::field;
use crate::proxy::setup::{await_error, is_refused, skep};
use crate::proxy::{import_nginx, task_error};

/// As in `acme_server.py`.
const ACCOUNT_KEY: &[u8] = b"YSBrZXkgdGhhdCB0aGUgYXV0aG9yaXR5IGtub3dzIHVzIGJ5\n";

pub fn python() -> PathBuf {
    skep_testkit::tool("clients/bin/python")
}

pub fn script(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/proxy")
        .join(name)
}

/// The test CA. It runs on one of the hosts, and resolves every domain to all of them.
struct AcmeServer {
    _process: ChildGuard,
    root: PathBuf,
    directory: String,
    hook: String,
}

impl AcmeServer {
    fn start(hosts: &[Host], host: usize, folder: &Path) -> Self {
        std::fs::create_dir_all(folder).unwrap();
        let nodes: Vec<String> = hosts.iter().map(|host| host.address.to_string()).collect();
        let own = &nodes[host];
        let mut command = hosts[host].inside(&python().to_string_lossy());
        command
            .arg(script("acme_server.py"))
            .arg(folder)
            .args([own, &nodes.join(",")]);
        let log = std::fs::File::create(folder.join("log")).unwrap();
        let process = command.stdout(Stdio::piped()).stderr(log).spawn();
        let mut process = ChildGuard(process.unwrap());
        let mut lines = BufReader::new(process.0.stdout.take().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap() == "ready"));
        // Its later output is not needed, and must not block it.
        std::thread::spawn(move || lines.for_each(drop));
        Self {
            _process: process,
            root: folder.join("root.pem"),
            directory: format!("http://{own}:14000/directory"),
            hook: format!("http://{own}:8053"),
        }
    }

    /// Requests a page as a client that trusts the CA. Returns the certificates that were presented.
    fn get(&self, host: &Host, name: &str) -> Result<String, String> {
        let mut curl = host.inside("curl");
        curl.args([
            "--silent",
            "--show-error",
            "--fail",
            "--max-time",
            "10",
            "--cacert",
        ]);
        curl.arg(&self.root)
            .args(["--resolve", &format!("{name}:443:127.0.0.1")]);
        curl.args(["--output", "/dev/null", "--write-out", "%{certs}"]);
        let output = curl.arg(format!("https://{name}/")).output().unwrap();
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            false => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
        }
    }
}

fn create(host: &Host, name: &str, http: &str) {
    let label = format!("skep.http={http}");
    let create = [
        "service", "create", "--detach", "--name", name, "--label", &label, "shop",
    ];
    host.docker(&create).ok();
}

#[test]
fn an_acme_ca_validates_the_swarms_domains() {
    let cluster = Cluster::standard().start(env!("CARGO_BIN_EXE_skep"));
    let cluster = cluster.unwrap();
    let hosts = &cluster.hosts;
    let ca = AcmeServer::start(hosts, 0, &cluster.dir().join("authority"));
    import_nginx(&hosts[0], "shop", "EXPOSE 80");
    let update = |flag: &str, value: &str| hosts[0].skep(&["swarm", "update", flag, value]).ok();
    let key = [
        "secret",
        "create",
        "--label",
        "skep.acme.key-id=kid-1",
        "key",
        "-",
    ];
    hosts[0].docker_with_input(&key, ACCOUNT_KEY).ok();
    update("--acme-email", "me@example.com");
    update("--acme-server", &ca.directory);
    create(&hosts[0], "shop", "shop.example.com");
    for host in hosts {
        let what = format!("{} shows a certificate of the CA", host.name);
        eventually(&what, || ca.get(host, "shop.example.com"));
    }
    let names = hosts[0]
        .skep(&["service", "inspect", "--pretty", "shop"])
        .stdout;
    assert!(names.contains("https://shop.example.com"), "{names}");
    assert!(names.contains("Test Authority"), "{names}");

    // For this domain the CA offers only TLS-ALPN-01, and soon asks for its first certificate to be renewed.
    create(&hosts[0], "brief", "brief.example.com");
    let first = eventually("a name is proven over TLS", || {
        ca.get(&hosts[3], "brief.example.com")
    });
    assert!(first.contains("brief.example.com"), "{first}");

    // A wildcard needs DNS-01, and a hook that sets the record.
    create(&hosts[0], "all", "*.example.org");
    eventually("the service says who is missing", || {
        let task_error = task_error(&hosts[0], "all");
        let is_said = task_error.contains("--acme-dns") && task_error.contains("next try at");
        is_said.then_some(()).ok_or(task_error)
    });
    update("--acme-dns", &ca.hook);
    a_wildcard_with_its_base_domain_needs_one_order(&hosts[0], &ca);
    // Records are looked for at the host's own name servers first, which do not know these.
    eventually_within(
        Duration::from_secs(120),
        "the domain has a certificate",
        || ca.get(&hosts[3], "any.example.org"),
    );
    assert!(!task_error(&hosts[0], "all").contains("certificate"));

    // Changing the settings has ended the one-minute pause after an order.
    for host in hosts {
        eventually("the brief certificate is renewed", || {
            let shown = ca.get(host, "brief.example.com")?;
            (shown != first).then_some(()).ok_or(shown)
        });
    }
    settings_and_limits_reach_the_ca(&hosts[0], &ca);
    drop(ca);
    // A CA that was set up again knows no account.
    let ca = AcmeServer::start(hosts, 0, &cluster.dir().join("second"));
    skep(&hosts[0], "certificate renew shop.example.com");
    eventually("the new certificate is served", || {
        ca.get(&hosts[3], "shop.example.com")
    });
}

/// Both have their values at one name, which the CA's name server caches.
fn a_wildcard_with_its_base_domain_needs_one_order(host: &Host, ca: &AcmeServer) {
    skep(host, "swarm update --http-labels traefik");
    let labels = [
        "routers.pair.rule=Host(`example.net`)",
        "routers.pair.tls.certresolver=ca",
        "routers.pair.tls.domains[0].main=example.net",
        "routers.pair.tls.domains[0].sans=*.example.net",
        "services.pair.loadbalancer.server.port=80",
    ];
    let labels = labels.map(|it| format!("--label traefik.http.{it}"));
    let create = "service create -d --name pair --label traefik.enable=true";
    skep(host, &format!("{create} {} shop", labels.join(" ")));
    eventually_within(Duration::from_secs(120), "both are validated", || {
        ca.get(host, "example.net")
    });
    let requests = std::fs::read_to_string(ca.root.with_file_name("requests")).unwrap();
    assert_eq!(requests.matches("\"*.example.net\"").count(), 1);
}

fn settings_and_limits_reach_the_ca(host: &Host, ca: &AcmeServer) {
    let requests = || std::fs::read_to_string(ca.root.with_file_name("requests")).unwrap();
    assert!(requests().contains("\"replaces\""), "{}", requests());
    create(host, "limited", "limited.example.com");
    await_error(host, "limited", "rateLimited");
    skep(
        host,
        "swarm update --acme-dns= --acme-profile none --acme-email you@example.com",
    );
    is_refused(
        host,
        "certificate renew limited.example.com",
        "the CA has asked to wait",
    );
    let serial = field(host, "shop.example.com", "Serial");
    is_refused(
        host,
        "certificate renew shop.example.com",
        "has no profile \"none\"",
    );
    assert_eq!(field(host, "shop.example.com", "Serial"), serial);
    skep(host, "swarm update --acme-profile shortlived");
    eventually("the order is repeated", || {
        (field(host, "shop.example.com", "Serial") != serial)
            .then_some(())
            .ok_or_else(|| task_error(host, "shop"))
    });
    assert!(requests().contains(r#""profile":"shortlived""#));
    for sent in ["\"limited.example.com\"", "mailto:you@example.com"] {
        assert_eq!(requests().matches(sent).count(), 1, "{sent}");
    }
}
