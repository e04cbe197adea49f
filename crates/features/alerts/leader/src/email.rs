//! Reads the swarm's SMTP settings, and sends an alert by e-mail.

use std::collections::BTreeMap;
use std::time::Duration;

use lettre::message::{Mailbox, Mailboxes, header::ContentType};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::extension::ClientId;
use lettre::{Message, SmtpTransport, Transport as _};
use skep_objects::{ALERT_EMAIL_LABEL, SMTP_FROM_LABEL, SMTP_SECRET_LABEL, SMTP_SERVER_LABEL};
use skep_supervisor::ServiceError;

/// For the connection, and for each read and write. Some servers delay their greeting.
const SOCKET_TIMEOUT: Duration = Duration::from_secs(30);
const SEND_TIMEOUT: Duration = Duration::from_secs(120);
const MAX_SUBJECT_CHARS: usize = 100;

/// Where and how e-mail is sent.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Mailer {
    /// In lettre's notation.
    url: String,
    credentials: Option<Credentials>,
    from: Mailbox,
    to: Mailboxes,
}

impl Mailer {
    /// `secret` is the content of the secret that the labels name, if it exists.
    pub fn new(
        labels: &BTreeMap<String, String>,
        secret: Option<&[u8]>,
    ) -> Result<Self, &'static str> {
        let setting = |name: &str| labels.get(name).map_or("", |it| it.trim());
        let to = setting(ALERT_EMAIL_LABEL).parse::<Mailboxes>();
        let to = to.map_err(|_| "--alert-email has an invalid address")?;
        let from: Option<Mailbox> = match setting(SMTP_FROM_LABEL) {
            "" => to.iter().next().cloned(),
            from => from.parse().ok(),
        };
        let from = from.ok_or("--smtp-from is an invalid address")?;
        let credentials = match setting(SMTP_SECRET_LABEL) {
            "" => None,
            _ => {
                let login = secret.and_then(credentials);
                Some(login.ok_or("--smtp-secret must name a secret with USER:PASSWORD")?)
            }
        };
        let server = setting(SMTP_SERVER_LABEL).split_once("://");
        let url = match server.filter(|(_, host)| !host.contains('@')) {
            Some(("smtps", host)) => format!("smtps://{host}"),
            Some(("smtp", host)) => format!("smtp://{host}?tls=required"),
            Some(("smtp+insecure", host)) if credentials.is_none() => format!("smtp://{host}"),
            Some(("smtp+insecure", _)) => return Err("--smtp-secret needs a server with TLS"),
            _ => return Err("--smtp-server is missing or invalid"),
        };
        Ok(Self {
            url,
            credentials,
            from,
            to,
        })
    }

    /// The start of `text` is also the subject.
    pub async fn send(&self, text: String) -> Result<(), ServiceError> {
        let mailer = self.clone();
        let sending = skep_async::spawn_blocking(move || mailer.send_blocking(text));
        tokio::time::timeout(SEND_TIMEOUT, sending).await??
    }

    fn send_blocking(self, text: String) -> Result<(), ServiceError> {
        let first_line = text.chars().take_while(|it| !it.is_control());
        let subject: String = first_line.take(MAX_SUBJECT_CHARS).collect();
        let id = skep_objects::ids::new_id();
        let mut message = Message::builder()
            .message_id(Some(format!("<{id}@{}>", self.from.email.domain())))
            .from(self.from)
            .subject(format!("[skep] {subject}"))
            .header(ContentType::TEXT_PLAIN);
        for recipient in self.to {
            message = message.to(recipient);
        }
        // One closed mailbox must not keep the alert from the others.
        let mut transport = SmtpTransport::from_url(&self.url)?
            .allow_partial_recipients(true)
            .hello_name(host_name())
            .timeout(Some(SOCKET_TIMEOUT));
        if let Some(credentials) = self.credentials {
            transport = transport.credentials(credentials);
        }
        transport.build().send(&message.body(text)?)?;
        Ok(())
    }
}

/// Relays such as Google's refuse lettre's default, `[127.0.0.1]`.
fn host_name() -> ClientId {
    let system = rustix::system::uname();
    ClientId::Domain(system.nodename().to_string_lossy().into_owned())
}

fn credentials(secret: &[u8]) -> Option<Credentials> {
    let text = std::str::from_utf8(secret).ok()?;
    let (user, password) = text.trim_end_matches(['\r', '\n']).split_once(':')?;
    Some(Credentials::new(user.to_owned(), password.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_login(server: &str, secret: Option<&str>) -> Result<Mailer, &'static str> {
        let labels = [
            (ALERT_EMAIL_LABEL, "a@example.com"),
            (SMTP_SERVER_LABEL, server),
            (SMTP_SECRET_LABEL, "login"),
        ];
        let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
        Mailer::new(&BTreeMap::from(labels), secret.map(str::as_bytes))
    }

    #[test]
    fn a_password_is_sent_only_over_tls() {
        let url = |server: &str| with_login(server, Some("me:pw")).map(|it| it.url);
        assert_eq!(url("smtps://mail").unwrap(), "smtps://mail");
        assert_eq!(
            url("smtp://mail:25").unwrap(),
            "smtp://mail:25?tls=required"
        );
        assert!(url("smtp+insecure://mail").is_err());
    }

    #[test]
    fn the_secret_has_a_user_and_a_password() {
        let mailer = with_login("smtp://mail", Some("me@example.com:a:b\n")).unwrap();
        let expected = Credentials::new("me@example.com".into(), "a:b".into());
        assert_eq!(mailer.credentials, Some(expected));
        assert!(with_login("smtp://mail", Some("pw")).is_err());
        assert!(with_login("smtp://mail", None).is_err());
    }
}
