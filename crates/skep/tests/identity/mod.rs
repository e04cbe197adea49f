//! Who may be in a swarm, and for how long: roots that change under running nodes, certificates that
//! run out, unlock keys, join tokens, nodes that were removed.

mod external_signer;
mod keys;

use std::fs;

use serde_json::Value;
use skep_objects::swarmkit::NodeRole;
use skep_rpc::{NodeCertificate, NodeCertificateRequest, NodeFiles, SigningRoot};
use skep_testkit::{Cluster, Host, Lab, eventually};
use time::{Duration, OffsetDateTime};

use external_signer::external_signer;

use crate::command_line::words;

fn swarm(host: &Host) -> Value {
    host.api("GET", "/swarm", None).unwrap().json()
}

/// What the node's own certificate says.
fn certificate(host: &Host) -> NodeCertificate {
    let path = host.data_root().join("swarm/certificates/swarm-node.crt");
    NodeCertificate::from_pem(&fs::read(path).unwrap()).unwrap()
}

#[track_caller]
fn contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} in {text}");
}

/// The certificates of a rotation's end, as the command prints them.
fn rotate(host: &Host, options: &str) -> String {
    let line = format!("swarm ca --rotate {options}");
    let said = host.docker(&words(line.trim_end())).ok();
    contains(&said, "rotated TLS certificates:");
    contains(&said, "rotated CA certificates:");
    let begin = said.find("-----BEGIN CERTIFICATE-----").unwrap();
    said[begin..].trim_end().to_owned()
}

#[test]
fn roots_change_under_a_running_swarm() {
    // Not the standard cluster: two managers rotate the root, and every further node makes each rotation longer.
    let mut cluster = Cluster::managers(2)
        .workers(1)
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    own_root(&cluster);
    a_node_that_is_down(&mut cluster);
    let root = given_root(&cluster);
    certificates_run_out(&mut cluster, &root);
    external_signer(&cluster);
}

/// Nodes are asked for new certificates at once, and the last one ends the rotation.
const ROTATION: std::time::Duration = std::time::Duration::from_secs(5);

fn own_root(lab: &Lab) {
    let host = &lab.hosts[0];
    let (before, tokens) = (
        host.docker(&["swarm", "ca"]).ok(),
        swarm(host)["JoinTokens"].clone(),
    );
    let begun = std::time::Instant::now();
    let new = rotate(host, "");
    skep_testkit::speed_goal("a CA rotation", begun.elapsed(), ROTATION);
    assert_ne!(new, before);
    assert_eq!(host.docker(&["swarm", "ca"]).ok(), new);
    assert_eq!(host.skep(&["swarm", "ca"]).ok(), new);
    assert_ne!(swarm(host)["JoinTokens"], tokens, "tokens name the root");
    for other in &lab.hosts {
        let path = other
            .data_root()
            .join("swarm/certificates/swarm-root-ca.crt");
        eventually(
            "every node trusts the new root only",
            || match fs::read_to_string(&path) {
                Ok(pem) if pem.trim_end() == new => Ok(()),
                other => Err(format!("{other:?}")),
            },
        );
    }
}

fn a_node_that_is_down(lab: &mut Lab) {
    lab.hosts[2].kill();
    let manager = &lab.hosts[0];
    let old = manager.docker(&["swarm", "ca"]).ok();
    manager.docker(&words("swarm ca --rotate --detach")).ok();
    eventually("the others have new certificates", || {
        let line = "node ls --format {{.Hostname}}|{{.TLSStatus}}";
        let said = manager.docker(&words(line)).ok();
        if said == "host1|Ready\nhost2|Ready\nhost3|Needs Rotation" {
            Ok(())
        } else {
            Err(said)
        }
    });
    assert_eq!(swarm(manager)["RootRotationInProgress"], true);
    assert_eq!(
        manager.docker(&["swarm", "ca"]).ok(),
        old,
        "the old one is trusted still"
    );
    lab.hosts[2].start().unwrap();
    let manager = &lab.hosts[0];
    eventually("the rotation ends when the node is back", || {
        match &swarm(manager)["RootRotationInProgress"] {
            Value::Bool(false) => Ok(()),
            other => Err(other.to_string()),
        }
    });
    assert_ne!(manager.docker(&["swarm", "ca"]).ok(), old);
    is_ready(manager, "host3");
}

fn is_ready(manager: &Host, name: &str) {
    eventually("the node is ready", || {
        let line = format!("node ls --filter name={name} --format {{{{.Status}}}}");
        let output = manager.docker(&words(&line));
        match output.stdout.trim_end() {
            "Ready" => Ok(()),
            said => Err(format!("{said} {}", output.stderr)),
        }
    });
}

/// A root of the user's own, with its key.
fn given_root(lab: &Lab) -> SigningRoot {
    let host = &lab.hosts[0];
    let root = SigningRoot::create(OffsetDateTime::now_utc()).unwrap();
    let (cert, key) = (lab.dir().join("root.pem"), lab.dir().join("root-key.pem"));
    fs::write(&cert, root.cert_pem()).unwrap();
    fs::write(&key, root.key_pem()).unwrap();
    let options = format!("--ca-cert {} --ca-key {}", cert.display(), key.display());
    let new = rotate(host, &options);
    assert_eq!(new.as_bytes(), root.cert_pem().trim_ascii_end());
    // What was given is never shown, and asks for nothing when the settings are sent back.
    let info = host.api("GET", "/info", None).unwrap().json();
    for config in [
        &swarm(host)["Spec"]["CAConfig"],
        &info["Swarm"]["Cluster"]["Spec"]["CAConfig"],
    ] {
        assert!(config["NodeCertExpiry"].is_u64(), "{config}");
        assert_eq!(config.get("SigningCACert"), None);
        assert_eq!(config.get("SigningCAKey"), None);
    }
    host.docker(&words("swarm update --task-history-limit 6"))
        .ok();
    assert_eq!(host.docker(&["swarm", "ca"]).ok(), new);
    let alone = host.docker(&words(&format!(
        "swarm ca --rotate --ca-key {}",
        key.display()
    )));
    assert_ne!(alone.code, 0, "a key alone signs nothing");
    root
}

/// Gives a stopped worker a certificate that was issued at another time.
fn replace_certificate(host: &Host, root: &SigningRoot, issued: OffsetDateTime) {
    let files = NodeFiles::new(&host.data_root().join("swarm"));
    let credentials = files.load(None).unwrap();
    let csr = credentials.key().csr().unwrap();
    let old = credentials.certificate();
    let request = NodeCertificateRequest {
        csr: &csr,
        node_id: old.node_id(),
        role: NodeRole::Worker,
        cluster_id: old.cluster_id(),
        life: Duration::hours(1),
    };
    let chain = NodeCertificate::from_pem(&root.sign(&request, issued).unwrap()).unwrap();
    files.save(credentials.key(), &chain, None).unwrap();
}

/// A certificate lives from an hour before it is issued; this one for two hours.
fn certificates_run_out(lab: &mut Lab, root: &SigningRoot) {
    lab.hosts[0]
        .docker(&words("swarm update --cert-expiry 2h"))
        .ok();
    let refused = lab.hosts[0].docker(&words("swarm update --cert-expiry 59m"));
    contains(
        &refused.refused(),
        "minimum certificate expiry time is: 1h0m0s",
    );
    lab.hosts[2].stop();
    let now = OffsetDateTime::now_utc();
    // Beyond four fifths of its life, and valid still.
    replace_certificate(&lab.hosts[2], root, now - Duration::minutes(40));
    let stale = certificate(&lab.hosts[2]).not_after();
    assert!(stale > now && stale < now + Duration::minutes(30));
    lab.hosts[2].start().unwrap();
    let until = eventually("the certificate is renewed", || {
        let until = certificate(&lab.hosts[2]).not_after();
        if until > stale {
            Ok(until)
        } else {
            Err(until.to_string())
        }
    });
    let life = until - OffsetDateTime::now_utc();
    assert!(
        life > Duration::minutes(110) && life <= Duration::hours(2),
        "{life}"
    );

    lab.hosts[2].stop();
    replace_certificate(&lab.hosts[2], root, now - Duration::hours(3));
    lab.hosts[2].start().unwrap();
    let (manager, worker) = (&lab.hosts[0], &lab.hosts[2]);
    let info = worker.docker(&["info"]).ok();
    contains(&info, "Swarm: error");
    contains(&info, "Swarm certificates have expired.");
    let token = manager.docker(&words("swarm join-token -q worker")).ok();
    let join = format!("swarm join --token {token} {}:2377", manager.address);
    worker.docker(&words(&join)).ok();
    contains(&worker.docker(&["info"]).ok(), "Swarm: active");
    // What it was before is a node that is down: it goes, so that rotations end.
    let line = "node ls --filter name=host3 --format {{.ID}}|{{.Status}}";
    let nodes = manager.docker(&words(line)).ok();
    let old = nodes.lines().find_map(|line| line.strip_suffix("|Down"));
    let old = old.map_or_else(
        || {
            let own = worker
                .docker(&words("info --format {{.Swarm.NodeID}}"))
                .ok();
            let other = nodes.lines().find(|line| !line.starts_with(&own)).unwrap();
            other.split('|').next().unwrap().to_owned()
        },
        str::to_owned,
    );
    manager.docker(&["node", "rm", "--force", &old]).ok();
}
