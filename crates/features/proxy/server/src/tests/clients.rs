//! Tests of client addresses and connection limits.

use super::*;

#[tokio::test]
async fn the_proxy_protocol_gives_the_client_address() {
    let trust = |table: &mut Table, port: u16| {
        let entry = table.entries.get_mut(&port).unwrap();
        entry.trusted = vec!["127.0.0.0/8".parse().unwrap()];
        entry.proxy_protocol = true;
    };
    let proxy = TestProxy::open(&[echo().await], trust).await;
    let request = format!("GET / HTTP/1.1\r\nHost: {NAME}\r\nConnection: close\r\n\r\n");
    let header = "PROXY TCP4 192.0.2.7 192.0.2.1 4000 80\r\n";
    let seen = proxy.ask(&format!("{header}{request}")).await;
    assert!(seen.contains("x-forwarded-for: 192.0.2.7\r\n"), "{seen}");
    assert!(seen.contains("forwarded: for=192.0.2.7;"), "{seen}");
    // Without the header nothing is believed, and nothing served.
    assert_eq!(proxy.ask(&request).await, "");
}

#[tokio::test]
async fn a_client_has_no_more_connections_than_it_may() {
    let limit = |table: &mut Table, _: u16| table.connections_of_client = 2;
    let proxy = TestProxy::open(&[echo().await], limit).await;
    let mut open = Vec::new();
    for _ in 0..2 {
        let mut stream = proxy.connect().await;
        let request = format!("GET / HTTP/1.1\r\nHost: {NAME}\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        assert!(stream.read(&mut [0; 1_024]).await.unwrap() > 0);
        open.push(stream);
    }
    assert_eq!(proxy.get(NAME, "").await, "");
    open.pop();
    let again = async {
        while proxy.get(NAME, "").await.is_empty() {
            tokio::task::yield_now().await;
        }
    };
    let waited = tokio::time::timeout(std::time::Duration::from_secs(10), again).await;
    waited.unwrap();
}

#[tokio::test]
async fn a_websocket_counts_among_a_clients_connections() {
    let task = serve(|mut stream| async move {
        let _ = stream.read(&mut [0; 4_096]).await;
        let response = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nhello";
        stream.write_all(response.as_bytes()).await.unwrap();
        let _ = stream.read(&mut [0; 1]).await;
    });
    let limit = |table: &mut Table, _: u16| table.connections_of_client = 1;
    let proxy = TestProxy::open(&[task.await], limit).await;
    let mut stream = proxy.connect().await;
    let upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\n";
    let request = format!("GET / HTTP/1.1\r\nHost: {NAME}\r\n{upgrade}\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut received = Vec::new();
    while !received.ends_with(b"hello") {
        assert!(stream.read_buf(&mut received).await.unwrap() > 0);
    }
    assert_eq!(proxy.get("b.test", "").await, "");
}

#[tokio::test(start_paused = true)]
async fn a_client_that_says_nothing_loses_its_connection() {
    let proxy = TestProxy::open(&[], |_, _| {}).await;
    for said in ["", "PRI * HT", "GET / HTTP/1.1\r\n"] {
        let response = proxy.ask(said).await;
        assert!(
            response.is_empty() || response.contains(" 408 "),
            "{response}"
        );
    }
}
