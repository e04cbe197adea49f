//! Runs the commands of `docs/manual/tutorial.md`. Its two base images are stand-ins that mount this machine's PostgreSQL.
//! `SKEP_PROGRAM` names an installed program to run them with.

use std::fs::{self, File};

use skep_testkit::{Bucket, ChildGuard, Gitea, Host, Lab, LabSpec, database, ssh};

use super::{PROGRAM, assert_has, await_text, sh};

const TUTORIAL: &str = include_str!("../../../../docs/manual/tutorial.md");

const WEBHOOK: &str = "
import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers['Content-Length'])), flush=True)
        self.send_response(204)
        self.end_headers()
http.server.HTTPServer(('', 8099), Handler).serve_forever()";

fn import_images(host: &Host) {
    for name in ["postgres:17", "debian:12-slim"] {
        database::stand_ins::import(host, name).unwrap();
    }
}

/// Replaces the tutorial's first block, and leads its commands to the lab.
fn settings(lab: &Lab, bucket: &Bucket) -> String {
    let binds = database::binds().join(", ");
    let services = format!("services: {{web: {{volumes: [{binds}]}}, db: {{volumes: [{binds}]}}}}");
    let out = lab.dir().join("out");
    fs::create_dir_all(&out).unwrap();
    fs::write(out.join("binds.yml"), services).unwrap();
    let (path, first) = (
        ssh::install(lab.dir(), &lab.hosts[0].program).unwrap(),
        lab.hosts[0].address,
    );
    format!(
        r#"{path}; unset DOCKER_HOST
        FIRST=ssh://host1 SECOND=ssh://host2 THIRD=ssh://host3 DOMAIN=shop.example.test
        BUCKET={} KEY_ID=key SECRET_KEY=secret WEBHOOK=http://{first}:8099/
        curl() {{ command curl --silent --insecure --noproxy '*' --resolve $DOMAIN:443:{first} "$@"; }}
        skep() {{ [ "$1 $2" != 'stack deploy' ] || set -- "$@" -c binds.yml; command skep "$@"; }}"#,
        bucket.place
    )
}

/// Gives `git` the name, login and certificate that a user has configured.
fn git_settings(gitea: &Gitea) -> String {
    let repository = gitea.create_repository("shop", true).unwrap();
    format!(
        r#"REPOSITORY={} TOKEN={}
        export no_proxy='*' GIT_CONFIG_GLOBAL={}/.git/config GIT_SSL_CAINFO={}
        git() {{ [ $1 != add ] || set -- "$@" binds.yml; [ $1 = remote ] || command git "$@"; }}"#,
        repository.https,
        gitea.token("swarm").unwrap(),
        repository.dir.display(),
        repository.certificate.display()
    )
}

#[test]
fn the_commands_of_the_tutorial_work() {
    let program = std::env::var("SKEP_PROGRAM").unwrap_or_else(|_| PROGRAM.to_owned());
    let mut lab = Lab::new(&LabSpec::new(program, 3)).unwrap();
    for host in &mut lab.hosts {
        Gitea::trusted_by(host).unwrap();
        host.start().unwrap();
    }
    let first = &lab.hosts[0];
    lab.hosts.iter().for_each(import_images);
    let bucket = Bucket::start(&first.namespace, &first.address.to_string()).unwrap();
    let mut webhook = first.inside("python3");
    webhook.stdout(File::create(lab.dir().join("alerts")).unwrap());
    let _webhook = ChildGuard(webhook.args(["-c", WEBHOOK]).spawn().unwrap());

    let (client, address) = lab.make_client().unwrap();
    let gitea = Gitea::start(&client, address, lab.dir()).unwrap();

    let settings = format!("{}\n{}", settings(&lab, &bucket), git_settings(&gitea));
    let mut blocks = TUTORIAL.split("```sh\n").skip(2);
    let mut run_next = |part: &str| {
        let (block, _) = blocks.next().unwrap().split_once("```").unwrap();
        assert_has(block, part);
        sh(first, &format!("{settings}\n{block}")).ok()
    };
    assert_eq!(run_next("node ls").matches("Reachable").count(), 2);
    run_next("secret create");
    run_next("Dockerfile");
    assert_has(&run_next("stack deploy"), "Visit 1");
    assert_has(&run_next("volume backups"), "complete, test passed");
    let restored = "skep volume restore --from shop_data --path .skep-dump copy >/dev/null
        skep run --rm -v copy:/copy debian:12-slim cat /copy/.skep-dump";
    let dump = sh(first, &format!("{settings}\n{restored}")).ok();
    assert_has(&dump, "COPY public.visits (id) FROM stdin;\n1\n");
    let listed = "set -a; . ./swarm-backup.env; skep volume backups $BUCKET/swarm";
    await_text(first, &format!("{settings}\n{listed}"), "_swarm");
    run_next("--webhook");
    await_text(first, "cat ../alerts", "broken");
    run_next("service rm");
    assert_has(&run_next("stack rollback"), "Visit 2");
    assert_has(&run_next("rollback --data"), "Visit 3");
    assert_has(&run_next("--git"), "Deploying commit");
    run_next("git push");
    let page = format!("{settings}\nskep stack sync shop; curl https://$DOMAIN/");
    assert_has(&sh(first, &page).ok(), "Guest 4");
    assert_eq!(blocks.next(), None);
}
