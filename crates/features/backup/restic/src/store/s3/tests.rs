//! Requests to a server on loopback that throttles, stalls or refuses them.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;

use super::*;

/// The server gives these statuses and error codes in order, and repeats the last. For the status 0 it stays silent.
fn store(answers: Vec<(u16, &'static str)>) -> S3 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for (number, stream) in listener.incoming().enumerate() {
            let (status, code) = answers[number.min(answers.len() - 1)];
            let mut stream = BufReader::new(stream.unwrap());
            let head = stream.by_ref().lines().map_while(io::Result::ok);
            let head: Vec<String> = head.take_while(|it| !it.is_empty()).collect();
            // S3 refuses uploads without a length.
            let is_chunked = head.iter().any(|it| it.starts_with("transfer-encoding"));
            let status = if is_chunked { 411 } else { status };
            let body = format!("<Error><Code>{code}</Code></Error>");
            if status != 0 {
                let length = body.len();
                let _ = write!(
                    stream.get_mut(),
                    "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
                );
            }
            let _ = io::copy(&mut stream, &mut io::sink());
        }
    });
    let bucket = Bucket {
        endpoint: Some(format!("http://localhost:{port}")),
        name: "backups".to_owned(),
        prefix: String::new(),
    };
    let keys = Credentials::parse("AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b").unwrap();
    S3::open("test", &bucket, &keys).unwrap()
}

#[test]
fn a_server_that_throttles_is_retried_for_15_minutes() {
    let mut store = store([vec![(503, "SlowDown"); 20], vec![(200, "")]].concat());
    store.max_pause = Duration::from_millis(1);
    assert_eq!(store.contact.lock().retry_timeout(), SHORT_RETRY_TIMEOUT);
    store.write(FileKind::Pack, "abcd", b"content").unwrap();
    assert_eq!(store.contact.lock().retry_timeout().as_secs(), 15 * 60);
}

#[test]
fn a_stalled_upload_is_repeated() {
    let mut store = store(vec![(0, ""), (200, "")]);
    store.stall_timeout = Duration::from_millis(300);
    store.write(FileKind::Pack, "abcd", b"content").unwrap();
}

#[test]
fn a_server_that_refuses_path_style_gets_the_bucket_in_the_host_name() {
    let store = store(vec![(403, "VirtualHostDomainRequired")]);
    let request = Request {
        method: Method::GET,
        path: "config",
        query: &[],
        part: None,
        content: &[],
        is_create: false,
    };
    assert!(store.attempt(&request, STALL_TIMEOUT).unwrap_err().may_pass);
    let url = store.bucket.lock().base_url().clone();
    assert_eq!(
        (url.host_str(), url.path()),
        (Some("backups.localhost"), "/")
    );
}

#[test]
fn a_listing_that_is_taken_for_an_object_names_the_endpoint() {
    let error = store(vec![(404, "NoSuchKey")])
        .list(FileKind::Key)
        .unwrap_err();
    assert!(error.to_string().contains("endpoint"), "{error}");
}
