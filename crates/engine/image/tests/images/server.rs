//! A registry in memory that does as the distribution specification says, but where a test has it do
//! otherwise.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};

use sha2::Digest as _;

#[derive(Debug, Default)]
pub struct Request {
    pub method: String,
    /// With the query.
    pub target: String,
    /// Names in small letters.
    pub headers: BTreeMap<String, String>,
    pub body: Vec<u8>,
}

#[derive(Debug, Default)]
pub struct Answer {
    /// 0 hangs up instead.
    pub status: u16,
    pub headers: Vec<(&'static str, String)>,
    pub body: Vec<u8>,
    /// The connection breaks after so many bytes of the body.
    pub cut: Option<usize>,
}

/// Answers in the registry's place, or leaves it to it.
type AnswerOverride = Box<dyn Fn(&Request) -> Option<Answer> + Send + Sync>;

/// Serves on a free port of loopback; its threads end with the process.
#[derive(Clone)]
pub struct Registry {
    pub address: String,
    shelf: Arc<RegistryContent>,
}

/// Media type and document.
type Manifest = (String, Vec<u8>);

#[derive(Default)]
struct RegistryContent {
    /// By repository and digest.
    blobs: Mutex<BTreeMap<(String, String), Vec<u8>>>,
    /// By repository and tag or digest.
    manifests: Mutex<BTreeMap<(String, String), Manifest>>,
    /// What has come of uploads under way.
    uploads: Mutex<BTreeMap<String, Vec<u8>>>,
    heard: Mutex<Vec<Request>>,
    whim: Option<AnswerOverride>,
}

impl Answer {
    pub fn new(status: u16) -> Self {
        Self {
            status,
            ..Self::default()
        }
    }

    pub fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    pub fn body(mut self, body: impl Into<Vec<u8>>) -> Self {
        self.body = body.into();
        self
    }

    /// Whether the connection goes on.
    fn write(&self, to: &mut impl Write, is_head: bool) -> std::io::Result<bool> {
        if self.status == 0 {
            return Ok(false);
        }
        let mut head = format!("HTTP/1.1 {} X\r\n", self.status);
        for (name, value) in &self.headers {
            head += &format!("{name}: {value}\r\n");
        }
        head += &format!("Content-Length: {}\r\n\r\n", self.body.len());
        to.write_all(head.as_bytes())?;
        if !is_head {
            to.write_all(&self.body[..self.cut.unwrap_or(self.body.len())])?;
        }
        to.flush()?;
        Ok(self.cut.is_none())
    }
}

pub fn digest_of(content: &[u8]) -> String {
    format!("sha256:{}", hex::encode(sha2::Sha256::digest(content)))
}

impl Registry {
    pub fn start() -> Self {
        Self::with_whim(|_| None)
    }

    pub fn with_whim(whim: impl Fn(&Request) -> Option<Answer> + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let shelf = Arc::new(RegistryContent {
            whim: Some(Box::new(whim)),
            ..RegistryContent::default()
        });
        let registry = Self {
            address: listener.local_addr().unwrap().to_string(),
            shelf: shelf.clone(),
        };
        std::thread::spawn(move || {
            while let Ok((stream, _)) = listener.accept() {
                let shelf = shelf.clone();
                std::thread::spawn(move || shelf.serve(stream));
            }
        });
        registry
    }

    /// Answers who is connected by this stream, until one of the two has enough.
    pub fn serve(&self, stream: impl Read + Write) {
        self.shelf.serve(stream);
    }

    /// The requests so far as `METHOD target`, those that begin so.
    pub fn heard(&self, begin: &str) -> Vec<String> {
        let heard = self.shelf.heard.lock().unwrap();
        let lines = heard.iter().map(|r| format!("{} {}", r.method, r.target));
        lines.filter(|line| line.starts_with(begin)).collect()
    }

    /// A header of each request that begins so, empty where it has none.
    pub fn headers(&self, begin: &str, name: &str) -> Vec<String> {
        let heard = self.shelf.heard.lock().unwrap();
        let asked = heard
            .iter()
            .filter(|r| format!("{} {}", r.method, r.target).starts_with(begin));
        asked
            .map(|r| r.headers.get(name).cloned().unwrap_or_default())
            .collect()
    }

    pub fn put_blob(&self, repository: &str, content: &[u8]) -> String {
        let digest = digest_of(content);
        let mut blobs = self.shelf.blobs.lock().unwrap();
        blobs.insert((repository.to_owned(), digest.clone()), content.to_vec());
        digest
    }

    pub fn put_manifest(&self, repository: &str, tag: &str, kind: &str, content: &[u8]) -> String {
        self.shelf.keep_manifest(repository, tag, kind, content)
    }
}

impl RegistryContent {
    fn serve(&self, stream: impl Read + Write) {
        let mut stream = BufReader::new(stream);
        while let Some(request) = read(&mut stream) {
            let answer = self.whim.as_ref().and_then(|whim| whim(&request));
            let is_head = request.method == "HEAD";
            let answer = answer.unwrap_or_else(|| self.answer(&request));
            self.heard.lock().unwrap().push(request);
            if !answer.write(stream.get_mut(), is_head).is_ok_and(|on| on) {
                return;
            }
        }
    }

    fn answer(&self, request: &Request) -> Answer {
        let (path, query) = request
            .target
            .split_once('?')
            .unwrap_or((&request.target, ""));
        let query: BTreeMap<&str, String> = query
            .split('&')
            .filter_map(|pair| pair.split_once('='))
            .map(|(name, value)| (name, value.replace("%3A", ":")))
            .collect();
        let Some(rest) = path.strip_prefix("/v2/") else {
            return Answer::new(404);
        };
        if rest.is_empty() {
            return Answer::new(200);
        }
        if let Some(repository) = rest.strip_suffix("/tags/list") {
            return self.tags(repository, &query);
        }
        if let Some((repository, name)) = rest.split_once("/manifests/") {
            return self.manifest(repository, name, request);
        }
        match rest.split_once("/blobs/") {
            Some((repository, part)) => match part.strip_prefix("uploads/") {
                Some(upload) => self.upload(repository, upload, &query, request),
                None => self.blob(repository, part, request),
            },
            None => Answer::new(404),
        }
    }

    /// Two at a time.
    fn tags(&self, repository: &str, query: &BTreeMap<&str, String>) -> Answer {
        let manifests = self.manifests.lock().unwrap();
        let of_repository = manifests.keys().filter(|(own, _)| own == repository);
        let last = query.get("last").cloned().unwrap_or_default();
        let tags: Vec<_> = of_repository
            .map(|(_, name)| name)
            .filter(|name| !name.contains(':') && **name > last)
            .collect();
        let page: Vec<_> = tags.iter().take(2).collect();
        let body = serde_json::json!({"name": repository, "tags": page}).to_string();
        let answer = Answer::new(200).body(body);
        match page.last().filter(|_| tags.len() > page.len()) {
            Some(last) => answer.with(
                "Link",
                format!("</v2/{repository}/tags/list?last={last}&n=2>; rel=\"next\""),
            ),
            None => answer,
        }
    }

    fn keep_manifest(&self, repository: &str, name: &str, kind: &str, content: &[u8]) -> String {
        let digest = digest_of(content);
        let mut manifests = self.manifests.lock().unwrap();
        for name in [name, &digest] {
            let key = (repository.to_owned(), name.to_owned());
            manifests.insert(key, (kind.to_owned(), content.to_vec()));
        }
        digest
    }

    fn manifest(&self, repository: &str, name: &str, request: &Request) -> Answer {
        if request.method == "PUT" {
            let kind = &request.headers["content-type"];
            let digest = self.keep_manifest(repository, name, kind, &request.body);
            return Answer::new(201).with("Docker-Content-Digest", digest);
        }
        let manifests = self.manifests.lock().unwrap();
        match manifests.get(&(repository.to_owned(), name.to_owned())) {
            Some((kind, content)) => Answer::new(200)
                .with("Content-Type", kind)
                .with("Docker-Content-Digest", digest_of(content))
                .body(content.clone()),
            None => refusal(404, "MANIFEST_UNKNOWN", "manifest unknown"),
        }
    }

    fn blob(&self, repository: &str, digest: &str, request: &Request) -> Answer {
        let blobs = self.blobs.lock().unwrap();
        let Some(content) = blobs.get(&(repository.to_owned(), digest.to_owned())) else {
            return refusal(404, "BLOB_UNKNOWN", "blob unknown to registry");
        };
        let range = request.headers.get("range");
        let from = range.and_then(|range| range.strip_prefix("bytes=")?.strip_suffix('-'));
        match from.and_then(|from| from.parse::<usize>().ok()) {
            Some(from) => Answer::new(206)
                .with(
                    "Content-Range",
                    format!("bytes {from}-{}/{}", content.len() - 1, content.len()),
                )
                .body(&content[from..]),
            None => Answer::new(200).body(content.clone()),
        }
    }

    fn upload(
        &self,
        repository: &str,
        upload: &str,
        query: &BTreeMap<&str, String>,
        request: &Request,
    ) -> Answer {
        let mut uploads = self.uploads.lock().unwrap();
        let mut blobs = self.blobs.lock().unwrap();
        let goes_on = |id: &str| {
            let location = format!("/v2/{repository}/blobs/uploads/{id}");
            Answer::new(202).with("Location", location)
        };
        match request.method.as_str() {
            "POST" => {
                if let (Some(digest), Some(from)) = (query.get("mount"), query.get("from"))
                    && let Some(content) = blobs.get(&(from.clone(), digest.clone())).cloned()
                {
                    blobs.insert((repository.to_owned(), digest.clone()), content);
                    return Answer::new(201);
                }
                let id = format!("up{}", uploads.len());
                uploads.insert(id.clone(), Vec::new());
                goes_on(&id)
            }
            "PATCH" => {
                let Some(content) = uploads.get_mut(upload) else {
                    return refusal(404, "BLOB_UPLOAD_UNKNOWN", "upload unknown");
                };
                content.extend_from_slice(&request.body);
                goes_on(upload)
            }
            "PUT" => {
                let mut content = uploads.get(upload).cloned().unwrap_or_default();
                content.extend_from_slice(&request.body);
                if digest_of(&content) != query["digest"] {
                    return refusal(400, "DIGEST_INVALID", "digest does not match");
                }
                blobs.insert((repository.to_owned(), query["digest"].clone()), content);
                Answer::new(201)
            }
            _ => Answer::new(204),
        }
    }
}

pub fn refusal(status: u16, code: &str, message: &str) -> Answer {
    let body = serde_json::json!({"errors": [{"code": code, "message": message, "detail": {}}]});
    Answer::new(status)
        .with("Content-Type", "application/json")
        .body(body.to_string())
}

/// The next request of a connection; none at its end.
fn read(stream: &mut impl BufRead) -> Option<Request> {
    let mut line = String::new();
    stream.read_line(&mut line).ok().filter(|read| *read > 0)?;
    let mut words = line.split(' ').map(str::to_owned);
    let mut request = Request {
        method: words.next()?,
        target: words.next()?,
        ..Request::default()
    };
    loop {
        let mut line = String::new();
        stream.read_line(&mut line).ok()?;
        let Some((name, value)) = line.trim_end().split_once(':') else {
            break;
        };
        let value = value.trim().to_owned();
        request.headers.insert(name.to_lowercase(), value);
    }
    if request.headers.contains_key("transfer-encoding") {
        request.body = read_chunks(stream)?;
        return Some(request);
    }
    let length = request.headers.get("content-length");
    let length = length.map_or(0, |length| length.parse().unwrap());
    request.body = vec![0; length];
    stream.read_exact(&mut request.body).ok()?;
    Some(request)
}

/// A body whose sender did not know its length.
fn read_chunks(stream: &mut impl BufRead) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let mut line = String::new();
        stream.read_line(&mut line).ok()?;
        let length = usize::from_str_radix(line.trim_end(), 16).ok()?;
        let begin = body.len();
        // And the end of the line after it.
        body.resize(begin + length + 2, 0);
        stream.read_exact(&mut body[begin..]).ok()?;
        body.truncate(begin + length);
        if length == 0 {
            return Some(body);
        }
    }
}
