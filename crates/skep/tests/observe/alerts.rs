//! Alerts by e-mail, received by Python's SMTP server.

use std::fs::File;
use std::time::Duration;

use skep_testkit::{ChildGuard, Cluster, Host, eventually, eventually_within};

use crate::command_line::words;

/// Prints the client's greeting, the sender, the recipients and the text of each message. It has no STARTTLS.
const SERVER: &str = "
import asyncore, email, smtpd
class Channel(smtpd.SMTPChannel):
    def smtp_EHLO(self, name):
        print('EHLO', name, flush=True)
        super().smtp_EHLO(name)
class Server(smtpd.SMTPServer):
    channel_class = Channel
    def process_message(self, peer, sender, to, data, **options):
        text = email.message_from_bytes(data).get_payload(decode=True).decode()
        print(sender, '>', *to, text, flush=True)
Server(('0.0.0.0', 2525), None)
print('listening', flush=True)
asyncore.loop()";

fn start_server(host: &Host) -> ChildGuard {
    let server = host
        .inside("python3")
        .args(["-Xutf8", "-Wignore", "-c", SERVER])
        .stdout(File::create(host.dir.join("mail")).unwrap())
        .spawn();
    let server = ChildGuard(server.unwrap());
    await_mail(host, "listening");
    server
}

fn containing(text: String, wanted: &str) -> Result<String, String> {
    if text.contains(wanted) {
        Ok(text)
    } else {
        Err(text)
    }
}

fn await_mail(host: &Host, wanted: &str) -> String {
    eventually_within(Duration::from_secs(120), wanted, || {
        containing(
            std::fs::read_to_string(host.dir.join("mail")).unwrap(),
            wanted,
        )
    })
}

/// Returns the warnings.
fn send_to(client: &Host, scheme: &str, server: &Host) -> String {
    let url = format!("--smtp-server={scheme}://{}:2525", server.address);
    let to = "--alert-email=a@example.com,b@example.com";
    let output = client.skep(&["swarm", "update", to, &url]);
    assert_eq!(output.code, 0, "{}", output.stderr);
    output.stderr
}

#[test]
fn email_needs_tls_by_default_and_is_sent_although_the_webhook_fails() {
    let mut cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    cluster.hosts[4].kill();
    let (client, server) = (&cluster.hosts[0], &cluster.hosts[3]);
    let _server = start_server(server);
    // It does not speak HTTP.
    let webhook = format!("--webhook=http://{}:2525/", server.address);
    let warning = client.skep(&["swarm", "update", &webhook]).stderr;
    assert!(
        warning.contains("test alert failed: the webhook"),
        "{warning}"
    );
    let warning = send_to(client, "smtp", server);
    assert!(warning.contains("STARTTLS"), "{warning}");
    eventually("the doctor says why no e-mail is sent", || {
        containing(client.skep(&words("swarm doctor")).stdout, "STARTTLS")
    });
    // The webhook is unchanged, and is not tested again.
    assert_eq!(send_to(client, "smtp+insecure", server), "");
    await_mail(server, "Test message");
    let mail = await_mail(server, "host5");
    assert!(mail.contains("EHLO host1\n"), "{mail}");
    assert!(
        mail.contains("a@example.com > a@example.com b@example.com ❌"),
        "{mail}"
    );
}

#[test]
fn a_lost_quorum_is_sent_once_and_so_is_its_return() {
    let mut cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let _server = start_server(&cluster.hosts[3]);
    send_to(&cluster.hosts[0], "smtp+insecure", &cluster.hosts[3]);
    cluster.hosts[1].kill();
    // The survivor has the settings by the time of this alert.
    await_mail(&cluster.hosts[3], "host2 does not answer");
    cluster.hosts[2].kill();
    await_mail(&cluster.hosts[3], "cannot reach 2 of 3");
    cluster.hosts[1].start().unwrap();
    let mail = await_mail(&cluster.hosts[3], "the quorum at host1 is resolved");
    assert_eq!(mail.matches("has lost the quorum").count(), 1, "{mail}");
}

#[test]
fn a_new_leader_repeats_the_alert_about_a_service() {
    let mut cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let _server = start_server(&cluster.hosts[3]);
    send_to(&cluster.hosts[0], "smtp+insecure", &cluster.hosts[3]);
    let create = "service create -d --no-resolve-image --constraint node.hostname==host5 --name broken 127.0.0.1:1/none";
    cluster.hosts[0].skep(&words(create)).ok();
    let before = await_mail(&cluster.hosts[3], "❌ broken").len();
    let leader = cluster.leader().unwrap();
    cluster.hosts[leader].kill();
    let name = &cluster.hosts[leader].name;
    let mail = await_mail(&cluster.hosts[3], &format!("{name} does not answer"));
    eventually("the alert is repeated", || {
        let all = std::fs::read_to_string(cluster.hosts[3].dir.join("mail")).unwrap();
        containing(all[before..].to_owned(), "❌ broken")
    });
    assert!(!mail.contains("quorum is lost"), "{mail}");
}

#[test]
fn the_result_of_a_release_is_sent_once_if_the_user_asks_for_it() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let (client, server) = (&cluster.hosts[1], &cluster.hosts[3]);
    let file = cluster.dir().join("stack.yml");
    std::fs::write(&file, "services: {a: {image: 'none.invalid/a', scale: 0}}").unwrap();
    let deploy = |flags: &str| {
        let line = format!(
            "stack deploy --detach=false --resolve-image never {flags} -c {} shop",
            file.display()
        );
        client.skep(&words(&line))
    };
    assert!(
        deploy("--notify")
            .refused()
            .contains("needs an alert channel")
    );
    let _server = start_server(server);
    send_to(client, "smtp+insecure", server);
    for flags in ["-m quiet", "--notify -m first", "--notify -m second"] {
        deploy(flags).ok();
    }
    let mail = await_mail(server, "\"second\") has succeeded");
    assert_eq!(
        mail.matches("\"first\") has succeeded").count(),
        1,
        "{mail}"
    );
    assert!(!mail.contains("quiet"), "{mail}");
}
