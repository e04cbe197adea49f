//! Sends many requests with one `curl`, to the loopback address of a network namespace.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::process::Command;

use skep_testkit::{Host, eventually};

const END: &str = "<end of answer>";

#[derive(Clone, Debug)]
pub struct Request {
    /// Lines of curl's configuration.
    options: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answer {
    /// 0 if there was none.
    pub status: u16,
    /// By their names in lower case.
    pub headers: BTreeMap<String, String>,
    pub body: String,
}

impl Request {
    pub fn new(url: &str) -> Self {
        Self {
            options: Vec::new(),
        }
        .with("url", url)
    }

    /// Adds an option of curl. A certificate is verified only with `cacert`.
    pub fn with(mut self, option: &str, value: &str) -> Self {
        self.options.push(if value.is_empty() {
            option.to_owned()
        } else {
            format!("{option} {value:?}")
        });
        self
    }

    pub fn send(&self, host: &Host) -> Answer {
        send_all(host.inside("curl"), std::slice::from_ref(self)).remove(0)
    }

    #[track_caller]
    pub fn until(&self, host: &Host, status: u16) -> Answer {
        eventually(&format!("{self:?} gets {status} at {}", host.name), || {
            let answer = self.send(host);
            if answer.status == status {
                Ok(answer)
            } else {
                Err(format!("{answer:?}"))
            }
        })
    }
}

pub fn send_all(mut curl: Command, requests: &[Request]) -> Vec<Answer> {
    let blocks = requests.iter().map(|request| {
let own = request.options.join("\n");
let trust = if own.contains("cacert") { "" } else { "insecure" };
format!("silent\ninclude\ngloboff\npath-as-is\nnoproxy *\nmax-time 20\nconnect-to \"::127.0.0.1:\"\nwrite-out \"{END}\"\n{trust}\n{own}\n")
});
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(blocks.collect::<Vec<_>>().join("next\n").as_bytes())
        .unwrap();
    let output = curl.arg("--config").arg(file.path()).output().unwrap();
    let answers: Vec<Answer> = String::from_utf8_lossy(&output.stdout)
        .split_terminator(END)
        .map(parse)
        .collect();
    assert_eq!(
        answers.len(),
        requests.len(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    answers
}

fn parse(text: &str) -> Answer {
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or_default();
    let status = head.split(' ').nth(1).map_or(0, |it| it.parse().unwrap());
    if status == 100 {
        return parse(body);
    }
    let mut headers: BTreeMap<String, String> = BTreeMap::new();
    for (name, value) in head.lines().filter_map(|it| it.split_once(": ")) {
        headers
            .entry(name.to_lowercase())
            .and_modify(|it| *it = format!("{it}, {value}"))
            .or_insert_with(|| value.to_owned());
    }
    Answer {
        status,
        headers,
        body: body.to_owned(),
    }
}
