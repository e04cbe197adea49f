//! Tests of rejected requests and failing tasks.

use std::time::Instant;

use super::*;

#[tokio::test]
async fn a_request_that_can_be_read_in_two_ways_is_refused() {
    let proxy = TestProxy::open(&[echo().await], |_, _| {}).await;
    let fine = proxy.get(NAME, "").await;
    assert!(fine.starts_with("HTTP/1.1 200 OK"), "{fine}");
    for request in [
        "GET / HTTP/1.1\r\nHost: a.test\r\nHost: b.test\r\n\r\n",
        "GET / HTTP/1.1\r\n\r\n",
        "GET http://b.test/ HTTP/1.1\r\nHost: a.test\r\n\r\n",
        "POST / HTTP/1.1\r\nHost: a.test\r\nContent-Length: 4\r\nContent-Length: 5\r\n\r\nabcde",
        "POST / HTTP/1.1\r\nHost: a.test\r\nContent-Length: +4\r\n\r\nabcd",
        "POST / HTTP/1.1\r\nHost: a.test\r\nTransfer-Encoding: chunked, x\r\n\r\n0\r\n\r\n",
        "POST / HTTP/1.1\r\nHost: a.test\r\nTransfer-Encoding : chunked\r\n\r\n0\r\n\r\n",
        "POST / HTTP/1.1\r\nHost: a.test\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n",
        "GET / HTTP/1.1\r\nHost: a.test\r\nX: a\r\n b\r\n\r\n",
    ] {
        let request = request.replacen("\r\n", "\r\nConnection: close\r\n", 1);
        let response = proxy.ask(&request).await;
        assert!(
            response.starts_with("HTTP/1.1 400"),
            "{request}\n{response}"
        );
    }
    // Of two lengths only the chunks count, and the task never sees the other.
    let both = "POST / HTTP/1.1\r\nHost: a.test\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\nConnection: close\r\n\r\n0\r\n\r\n";
    let response = proxy.ask(both).await.to_lowercase();
    assert!(!response.contains("content-length: 4\r"), "{response}");
}

#[tokio::test]
async fn forwarding_headers_of_untrusted_clients_are_dropped() {
    let proxy = TestProxy::open(&[echo().await], |_, _| {}).await;
    let claims = "X-Forwarded-For: 192.0.2.1\r\nX_Forwarded_For: 192.0.2.1\r\nX-Real-IP: 192.0.2.1\r\nForwarded: for=192.0.2.1\r\n";
    let seen = proxy.get(NAME, claims).await.to_lowercase();
    assert!(!seen.contains("192.0.2.1"), "{seen}");
    assert!(seen.contains("x-forwarded-for: 127.0.0.1"), "{seen}");
    // Nor do headers that belong to one connection, and with them a way past all routes.
    let upgrade = "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAAP__\r\n";
    let request = format!("GET / HTTP/1.1\r\nHost: {NAME}\r\n{upgrade}\r\n");
    let mut stream = proxy.connect().await;
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = vec![0; 4_096];
    let length = stream.read(&mut response).await.unwrap();
    let seen = String::from_utf8_lossy(&response[..length]).to_lowercase();
    assert!(seen.starts_with("http/1.1 200"), "{seen}");
    assert!(
        !seen.contains("h2c") && !seen.contains("http2-settings"),
        "{seen}"
    );
}

#[tokio::test]
async fn only_a_task_that_takes_no_connection_is_left_out() {
    let breaks = serve(|mut stream| async move {
        let _ = stream.read(&mut [0; 1_024]).await;
    });
    let (breaks, is_gone) = (breaks.await, closed_port().await);
    let proxy = TestProxy::open(&[breaks], |_, _| {}).await;
    let post = format!(
        "POST / HTTP/1.1\r\nHost: {NAME}\r\nConnection: close\r\nContent-Length: 1\r\n\r\nx"
    );
    // The task may have processed the request, so it is not retried.
    let response = proxy.ask(&post).await;
    assert!(response.starts_with("HTTP/1.1 502"), "{response}");
    assert!(!proxy.shared.failing.has(&breaks));
    proxy
        .shared
        .set_tasks("a", &BTreeSet::from([is_gone, echo().await]));
    for _ in 0..3 {
        let response = proxy.ask(&post).await;
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    }
    assert!(proxy.shared.failing.has(&is_gone));
}

#[tokio::test]
async fn a_service_without_a_port_fails_at_once() {
    let page = |table: &mut Table, _: u16| {
        table.services.get_mut("a").unwrap().has_no_port = true;
        table.error_page = Some("<h1>{status}: {text}</h1>".to_owned());
    };
    let proxy = TestProxy::open(&[], page).await;
    let started = Instant::now();
    let response = proxy.get(NAME, "").await;
    assert!(
        response.ends_with("<h1>502: Bad Gateway</h1>"),
        "{response}"
    );
    let missing = proxy.get("b.test", "").await;
    assert!(missing.ends_with("<h1>404: Not Found</h1>"), "{missing}");
    assert!(
        started.elapsed() < crate::services::TASK_WAIT_TIMEOUT,
        "it waited for a task"
    );
}

#[tokio::test]
async fn no_request_fails_because_its_task_closes_an_idle_connection() {
    for request in ["POST /", "PUT /", "GET /"] {
        // It loses each race: it closes a connection when the second request arrives.
        let task = serve(|mut stream| async move {
            let mut received = Vec::new();
            while !received.ends_with(b"\r\n\r\nx") {
                received.push(stream.read_u8().await.unwrap());
            }
            let response = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
            stream.write_all(response).await.unwrap();
            let _ = stream.read_u8().await;
        });
        let proxy = TestProxy::open(&[task.await], |_, _| {}).await;
        let request = format!(
            "{request} HTTP/1.1\r\nHost: {NAME}\r\nConnection: close\r\nContent-Length: 1\r\n\r\nx"
        );
        for _ in 0..2 {
            let response = proxy.ask(&request).await;
            assert!(
                response.starts_with("HTTP/1.1 200"),
                "{request}\n{response}"
            );
        }
    }
}
