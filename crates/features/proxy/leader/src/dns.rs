//! Sets the DNS records of DNS-01 challenges, through a program or an HTTP endpoint.

use std::process::Stdio;
use std::time::Duration;

use hickory_proto::op::{Message, MessageType, OpCode, Query};
use hickory_proto::rr::{Name, RData, RecordType};
use tokio::net::UdpSocket;
use tokio::process::Command;
use tokio::time::Instant;

use super::web::Web;

/// Programs wait for their provider, and some until all of its servers know.
const PROVIDER_TIMEOUT: Duration = Duration::from_secs(180);
/// How long to wait until a record is visible here. After that, checking is left to the CA.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// Records that were set, and have to be removed.
#[derive(Debug)]
pub(super) struct Records {
    setter: String,
    set: Vec<(String, String)>,
}

impl Records {
    /// `setter` is the absolute path of a program, or a URL.
    pub fn new(setter: &str) -> Self {
        Self {
            setter: setter.to_owned(),
            set: Vec::new(),
        }
    }

    /// Sets a TXT record, and waits until it is there.
    pub async fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let name = format!("_acme-challenge.{name}.");
        self.set.push((name.clone(), value.to_owned()));
        self.call("present", &name, value).await?;
        let give_up = Instant::now() + PROPAGATION_TIMEOUT;
        while Instant::now() < give_up && !is_seen(&name, value).await {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Removes all records. A leftover record is harmless, and is logged.
    pub async fn clear(mut self) {
        for (name, value) in std::mem::take(&mut self.set) {
            if let Err(error) = self.call("cleanup", &name, &value).await {
                tracing::warn!(names = %name, error, "removing a DNS-01 challenge record failed");
            }
        }
    }

    /// Calls programs and URLs as `lego` does, so that existing ones can be used.
    async fn call(&self, action: &str, name: &str, value: &str) -> Result<(), String> {
        let setter = &self.setter;
        let called = async {
            if setter.starts_with('/') {
                return run(setter, [action, name, value]).await;
            }
            let address = format!("{}/{action}", setter.trim_end_matches('/'));
            let body = serde_json::json!({ "fqdn": name, "value": value });
            Web::new()?.tell(&address, &body).await
        };
        let called = tokio::time::timeout(PROVIDER_TIMEOUT, called).await;
        let called = called.unwrap_or_else(|_| Err("no response within three minutes".to_owned()));
        // Every user who may view a service sees this error, and a URL can contain a password or a token.
        let setter = if setter.starts_with('/') {
            setter
        } else {
            "the --acme-dns endpoint"
        };
        called.map_err(|error| format!("{setter} failed to set the record {name}: {error}"))
    }
}

async fn run(program: &str, arguments: [&str; 3]) -> Result<(), String> {
    let mut command = Command::new(program);
    command
        .args(arguments)
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let output = command.output().await.map_err(|error| error.to_string())?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    let last = said.trim().lines().next_back().unwrap_or_default();
    Err(format!("{}: {last}", output.status))
}

/// Whether one of this host's name servers has the record.
async fn is_seen(name: &str, value: &str) -> bool {
    let settings = tokio::fs::read_to_string("/etc/resolv.conf").await;
    for line in settings.unwrap_or_default().lines() {
        let mut words = line.split_whitespace();
        if words.next() != Some("nameserver") {
            continue;
        }
        let Some(server) = words.next().and_then(|word| word.parse().ok()) else {
            continue;
        };
        let asked = tokio::time::timeout(QUERY_TIMEOUT, ask(server, name)).await;
        if let Ok(Some(values)) = asked
            && values.iter().any(|it| it == value)
        {
            return true;
        }
    }
    false
}

/// The TXT records that a name server has for a name.
async fn ask(server: std::net::IpAddr, name: &str) -> Option<Vec<String>> {
    let id = rand::random();
    let mut question = Message::new(id, MessageType::Query, OpCode::Query);
    question.metadata.recursion_desired = true;
    let name = Name::from_ascii(name).ok()?;
    question.add_query(Query::query(name, RecordType::TXT));
    let any = if server.is_ipv4() {
        "0.0.0.0:0"
    } else {
        "[::]:0"
    };
    let socket = UdpSocket::bind(any).await.ok()?;
    socket.connect((server, 53)).await.ok()?;
    socket.send(&question.to_vec().ok()?).await.ok()?;
    let mut packet = vec![0; 4_096];
    let length = socket.recv(&mut packet).await.ok()?;
    let answer = Message::from_vec(&packet[..length]).ok()?;
    let texts = answer
        .answers
        .iter()
        .filter_map(|record| match &record.data {
            RData::TXT(text) => Some(text.txt_data.concat()),
            _ => None,
        });
    let texts = texts.filter_map(|text| String::from_utf8(text).ok());
    (answer.metadata.id == id).then(|| texts.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_error_does_not_show_the_address_of_the_endpoint() {
        // The port is invalid, so nothing is sent.
        let mut records = Records::new("https://ann:hush@dns.example:99999/hush");
        let error = records.set("shop.example", "x").await.unwrap_err();
        assert!(
            error.contains("--acme-dns") && !error.contains("hush"),
            "{error}"
        );
    }
}
