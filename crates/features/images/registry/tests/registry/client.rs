//! A client without a connection.

use std::io::Cursor;

use http::{HeaderMap, Method, Request, StatusCode};
use http_body_util::BodyExt as _;
use serde_json::Value;
use skep_image::{Images, ImportOptions, RegistryConfig};
use skep_objects::reference::Reference;
use skep_registry::{Everything, Registry};

pub use skep_image::digest_of;

#[derive(Debug)]
pub struct Answer {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
}

impl Answer {
    pub fn header(&self, name: &str) -> &str {
        let value = self.headers.get(name).map(|value| value.to_str().unwrap());
        value.unwrap_or_default()
    }

    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap()
    }

    /// The specification's code of a refusal.
    pub fn code(&self) -> String {
        let code = self.json()["errors"][0]["code"].clone();
        code.as_str().unwrap_or_default().to_owned()
    }
}

/// `METHOD target`, headers as `name: value`, and a body.
pub async fn send(registry: &Registry, line: &str, headers: &[&str], body: &[u8]) -> Answer {
    let (method, target) = line.split_once(' ').unwrap();
    let method: Method = method.parse().unwrap();
    let mut request = Request::builder().method(method).uri(target);
    for header in headers {
        let (name, value) = header.split_once(": ").unwrap();
        request = request.header(name, value);
    }
    let body = http_body_util::Full::new(bytes::Bytes::copy_from_slice(body));
    let request = request.body(body).unwrap();
    let (head, body) = registry.answer(request, &Everything).await.into_parts();
    Answer {
        status: head.status,
        headers: head.headers,
        body: body.collect().await.unwrap().to_bytes().to_vec(),
    }
}

pub async fn get(registry: &Registry, target: &str) -> Answer {
    send(registry, &format!("GET {target}"), &[], b"").await
}

pub fn store() -> (tempfile::TempDir, Images) {
    let dir = tempfile::tempdir().unwrap();
    let images = Images::open(dir.path(), RegistryConfig::default()).unwrap();
    (dir, images)
}

/// A store with an image of one file.
pub fn store_with(name: &str) -> (tempfile::TempDir, Images) {
    let (dir, images) = store();
    let mut tar = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o644);
    header.set_size(5);
    tar.append_data(&mut header, "hello", &b"world"[..])
        .unwrap();
    let name = Reference::parse(name).unwrap();
    let tar = Cursor::new(tar.into_inner().unwrap());
    images
        .import(tar, Some(&name), &ImportOptions::default())
        .unwrap();
    (dir, images)
}
