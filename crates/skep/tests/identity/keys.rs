//! Unlock keys, join tokens, and nodes that were removed.

use std::fs;
use std::io::{Read as _, Write as _};

use skep_rpc::NodeFiles;
use skep_testkit::{Cluster, Host, Lab, eventually};

use crate::identity::{contains, is_ready, words};

#[test]
fn keys_and_tokens_open_what_they_are_for_and_no_longer() {
    // Not the standard cluster: it locks and restarts the only manager.
    let mut cluster = Cluster::managers(1)
        .workers(2)
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    locked_managers(&mut cluster);
    tokens(&cluster);
    removed_nodes(&cluster);
}

fn locked_managers(lab: &mut Lab) {
    let said = lab.hosts[0]
        .docker(&words("swarm update --autolock=true"))
        .ok();
    let key = said
        .split_whitespace()
        .find(|word| word.starts_with("SWMKEY-1-"))
        .unwrap()
        .to_owned();
    let shown = lab.hosts[0].docker(&words("swarm unlock-key -q")).ok();
    assert_eq!(shown, key);
    is_sealed(&lab.hosts[0]);
    let restart = |lab: &mut Lab| {
        lab.hosts[0].kill();
        lab.hosts[0].start().unwrap();
        let refused = lab.hosts[0].docker(&words("node ls")).refused();
        contains(
            &refused,
            "Swarm is encrypted and needs to be unlocked before it can be used.",
        );
    };
    let unlock = |host: &Host, key: &str| {
        host.docker_with_input(&["swarm", "unlock"], format!("{key}\n").as_bytes())
    };
    restart(lab);
    contains(
        &unlock(
            &lab.hosts[0],
            "SWMKEY-1-AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA",
        )
        .refused(),
        "swarm could not be unlocked: invalid key provided",
    );
    unlock(&lab.hosts[0], &key).ok();
    is_ready(&lab.hosts[0], "host2");
    contains(
        &unlock(&lab.hosts[0], &key).refused(),
        "swarm is not locked",
    );

    let before = new_keys_told(&lab.hosts[0]);
    let said = lab.hosts[0]
        .docker(&words("swarm unlock-key --rotate -q"))
        .ok();
    let new = said.trim().to_owned();
    assert_ne!(new, key);
    sealed_with(&lab.hosts[0], &new);
    eventually(
        "the log says when the new key counts",
        || match new_keys_told(&lab.hosts[0]) {
            now if now == before + 1 => Ok(()),
            now => Err(format!("{now} after {before}")),
        },
    );
    restart(lab);
    contains(
        &unlock(&lab.hosts[0], &key).refused(),
        "swarm could not be unlocked: invalid key provided",
    );
    // By hand, as on a terminal.
    for (program, is_right) in [("docker", false), (env!("CARGO_BIN_EXE_skep"), true)] {
        let key = if is_right { &new } else { &key };
        let said = on_terminal(&lab.hosts[0], &format!("{program} swarm unlock"), key);
        contains(&said, "unlock key:");
        // docker asks before it switches the echo off; skep the other way round.
        let is_echoed = is_right && said.contains(key.as_str());
        assert!(!is_echoed, "the key is not echoed: {said}");
        assert_eq!(said.contains("invalid key provided"), !is_right, "{said}");
    }
    is_ready(&lab.hosts[0], "host2");
    lab.hosts[0]
        .docker(&words("swarm update --autolock=false"))
        .ok();
    eventually("the key file is open", || {
        NodeFiles::new(&lab.hosts[0].data_root().join("swarm"))
            .load(None)
            .map(drop)
            .map_err(|error| error.to_string())
    });
    lab.hosts[0].kill();
    lab.hosts[0].start().unwrap();
    is_ready(&lab.hosts[0], "host2");
}

/// The key file follows the swarm's settings a moment later.
fn is_sealed(host: &Host) {
    let files = NodeFiles::new(&host.data_root().join("swarm"));
    eventually("the key file is sealed", || match files.load(None) {
        Err(error) if error.is_locked() => Ok(()),
        other => Err(format!("{other:?}")),
    });
    // As other programs know it.
    let path = host.data_root().join("swarm/certificates/swarm-node.key");
    let text = fs::read_to_string(path).unwrap();
    assert_eq!(
        text.lines().next(),
        Some("-----BEGIN ENCRYPTED PRIVATE KEY-----")
    );
}

/// How often the log said so, in Docker's words.
fn new_keys_told(host: &Host) -> usize {
    let log = fs::read_to_string(host.dir.join("daemon.log")).unwrap();
    log.matches("successfully rotated KEK").count()
}

fn sealed_with(host: &Host, key: &str) {
    let files = NodeFiles::new(&host.data_root().join("swarm"));
    let kek = skep_rpc::Kek::parse(key).unwrap();
    eventually("the key file is sealed with the new key", || {
        let loaded = files.load(Some(&kek));
        loaded.map(drop).map_err(|error| error.to_string())
    });
}

/// What a command says on a terminal on which `typed` is typed.
fn on_terminal(host: &Host, command: &str, typed: &str) -> String {
    let mut child = host
        .inside("script")
        .args(["-qec", command, "/dev/null"])
        .env("DOCKER_HOST", host.docker_host())
        .env("DOCKER_CONFIG", host.dir.join("docker"))
        .stdin(std::process::Stdio::piped())
        .stdout(std::process::Stdio::piped())
        .spawn()
        .expect("start script (Debian: bsdutils)");
    let mut stdin = child.stdin.take().unwrap();
    let mut stdout = child.stdout.take().unwrap();
    let mut said = Vec::new();
    // What is typed before the question would be echoed, as on any terminal.
    while !String::from_utf8_lossy(&said).contains("key:") {
        let mut part = [0; 256];
        let read = stdout.read(&mut part).unwrap();
        assert!(read > 0, "{}", String::from_utf8_lossy(&said));
        said.extend_from_slice(&part[..read]);
    }
    stdin.write_all(format!("{typed}\n").as_bytes()).unwrap();
    stdout.read_to_end(&mut said).unwrap();
    drop(stdin);
    child.wait().unwrap();
    String::from_utf8_lossy(&said).into_owned()
}

fn tokens(lab: &Lab) {
    let (manager, worker) = (&lab.hosts[0], &lab.hosts[2]);
    let token = |host: &Host| host.docker(&words("swarm join-token -q worker")).ok();
    let old = token(manager);
    let as_manager = manager.docker(&words("swarm join-token -q manager")).ok();
    let new = manager
        .docker(&words("swarm join-token --rotate -q worker"))
        .ok();
    assert_eq!(token(manager), new);
    assert_ne!(new, old);
    let kept = manager.docker(&words("swarm join-token -q manager")).ok();
    assert_eq!(kept, as_manager, "the other one stays");
    worker.docker(&words("swarm leave")).ok();
    let join =
        |token: &str, to: &str| worker.docker(&words(&format!("swarm join --token {token} {to}")));
    let remote = format!("{}:2377", manager.address);
    contains(
        &join(&old, &remote).refused(),
        "rpc error: code = InvalidArgument desc = A valid join token is necessary to join this \
         cluster",
    );
    contains(
        &join("SWMTKN-2-no-token", &remote).refused(),
        "invalid join token",
    );
    // Itself, where no manager listens.
    let own = format!("{}:2377", worker.address);
    contains(
        &join(&new, &own).refused(),
        &format!("transport: Error while dialing: dial tcp {own}: connect: connection refused"),
    );
    let said = join(&new, &remote).ok();
    assert_eq!(said, "This node joined a swarm as a worker.");
    contains(
        &join(&new, &remote).refused(),
        "This node is already part of a swarm. Run \"docker swarm leave\" first.",
    );
}

fn removed_nodes(lab: &Lab) {
    let (manager, worker) = (&lab.hosts[0], &lab.hosts[1]);
    let id = worker
        .docker(&words("info --format {{.Swarm.NodeID}}"))
        .ok();
    contains(
        &manager.docker(&["node", "rm", &id]).refused(),
        "is not down and can't be removed",
    );
    manager.docker(&["node", "rm", "--force", &id]).ok();
    eventually("the node hears of it", || {
        let error = worker.docker(&words("info --format {{.Swarm.Error}}")).ok();
        if error.contains("PermissionDenied") || error.contains("unauthorized") {
            Ok(())
        } else {
            Err(error)
        }
    });
    let nodes = manager
        .docker(&words("node ls --format {{.Hostname}}"))
        .ok();
    assert!(!nodes.contains("host2"), "{nodes}");
    // It comes back as another node.
    worker.docker(&words("swarm leave --force")).ok();
    let token = manager.docker(&words("swarm join-token -q worker")).ok();
    let join = format!("swarm join --token {token} {}:2377", manager.address);
    worker.docker(&words(&join)).ok();
    let again = worker
        .docker(&words("info --format {{.Swarm.NodeID}}"))
        .ok();
    assert_ne!(again, id);
    is_ready(manager, "host2");
}
