//! Confirms over HTTP that a branch is unchanged.
//!
//! `git ls-remote` starts two processes and loads all CA certificates for each check. This is one request on a pooled
//! connection, in version 2 of Git's protocol (gitprotocol-v2(5)). For any other answer than "unchanged", `git` decides.

use http::header::{AUTHORIZATION, CONTENT_TYPE};

use super::access::Access;
use super::repository::Repository;

/// The answer also has the references whose names begin with the branch's.
const MAX_ANSWER_BYTES: usize = 64 << 10;

/// Whether the server says that the branch has this commit.
pub async fn confirms(web: &reqwest::Client, repository: &Repository, commit: &str) -> bool {
    let reference = repository.url.reference();
    let listed = list_references(web, repository, &reference).await;
    listed.is_some_and(|listed| listed.contains(&packet(&format!("{commit} {reference}"))))
}

async fn list_references(
    web: &reqwest::Client,
    repository: &Repository,
    reference: &str,
) -> Option<String> {
    let remote = repository.url.remote.trim_end_matches('/');
    if !remote.starts_with("http") {
        return None;
    }
    // `0001` separates the command from its arguments, and `0000` ends the request.
    let body = format!(
        "{}0001{}0000",
        packet("command=ls-refs"),
        packet(&format!("ref-prefix {reference}"))
    );
    let mut request = web
        .post(format!("{remote}/git-upload-pack"))
        .header(CONTENT_TYPE, "application/x-git-upload-pack-request")
        .header("git-protocol", "version=2")
        .body(body);
    if let Access::Token(authorization) = &repository.access {
        request = request.header(AUTHORIZATION, authorization);
    }
    let mut response = request.send().await.ok()?.error_for_status().ok()?;
    let mut answer = Vec::new();
    while let Some(chunk) = response.chunk().await.ok()?
        && answer.len() < MAX_ANSWER_BYTES
    {
        answer.extend_from_slice(&chunk);
    }
    String::from_utf8(answer).ok()
}

/// A line after its length, which counts its own four digits.
fn packet(line: &str) -> String {
    format!("{:04x}{line}\n", line.len() + 5)
}
