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

#[tokio::test]
async fn behind_a_load_balancer_each_client_has_its_own_limit() {
    let proxy = TestProxy::open(&[echo().await], |table, port| {
        table.connections_of_client = 1;
        table.entries.insert(
            port,
            Entry {
                trusted: vec!["127.0.0.1/32".parse().unwrap()],
                proxy_protocol: true,
                ..Entry::default()
            },
        );
    })
    .await;
    let mut open = Vec::new();
    for (client, is_served) in [(1, true), (2, true), (1, false)] {
        let mut stream = proxy.connect().await;
        let request = format!(
            "PROXY TCP4 192.0.2.{client} 192.0.2.9 1 80\r\nGET / HTTP/1.1\r\nHost: {NAME}\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        assert_eq!(stream.read_u8().await.is_ok(), is_served);
        open.push(stream);
    }
}

#[tokio::test]
async fn no_byte_is_lost_while_a_connection_is_idle() {
    const LENGTH: usize = 32 << 20;
    let respond = skep_middleware::table::Middleware::Respond {
        status: 200,
        location: None,
        body: "~".repeat(LENGTH),
    };
    let proxy = TestProxy::open(&[], |table, _| table.routes[0].middlewares.push(respond)).await;
    let mut stream = proxy.connect().await;
    // Pauses between requests, within a head, and before the client reads a response.
    for part in [
        "GET / HTTP/1.1\r\nHost: b\r\n\r\n",
        "GET / HTTP/1.1\r\nHost: b\r\n\r\nGET / HT",
        "TP/1.1\r\nHost: a.test\r\n\r\n",
    ] {
        stream.write_all(part.as_bytes()).await.unwrap();
        tokio::time::sleep(std::time::Duration::from_millis(1_200)).await;
    }
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n").await.unwrap();
    let mut all = String::new();
    stream.read_to_string(&mut all).await.unwrap();
    assert_eq!(
        (
            all.matches(" 404 ").count(),
            all.rfind('~').unwrap() + 1 - all.find('~').unwrap()
        ),
        (3, LENGTH)
    );
}

#[tokio::test]
async fn a_request_waits_for_a_new_task_to_listen() {
    let proxy = TestProxy::open(&[], |_, _| {}).await;
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = socket.local_addr().unwrap();
    proxy.shared.set_tasks("a", &[address].into());
    let task = async {
        while !proxy.shared.failing.has(&address) {
            tokio::task::yield_now().await;
        }
        let (mut stream, _) = socket.listen(1).unwrap().accept().await.unwrap();
        stream.read_u8().await.unwrap();
        stream
            .write_all(b"HTTP/1.1 204 No Content\r\n\r\n")
            .await
            .unwrap();
        stream
    };
    let (answer, _open) = tokio::join!(proxy.get(NAME, ""), task);
    assert!(answer.starts_with("HTTP/1.1 204"), "{answer}");
}

#[tokio::test]
async fn a_chunked_body_over_the_limit_is_refused() {
    let task = serve(|mut stream| async move { _ = stream.read_to_end(&mut Vec::new()).await });
    let proxy = TestProxy::open(&[task.await], |table, _| {
        table.routes[0]
            .middlewares
            .push(skep_middleware::table::Middleware::BodyLimit(2))
    })
    .await;
    let answer = proxy
        .get(NAME, "Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n")
        .await;
    assert!(answer.starts_with("HTTP/1.1 413"), "{answer}");
}

#[tokio::test]
async fn the_redirect_of_a_port_spares_named_routes_and_terminated_tls() {
    let proxy = TestProxy::open(&[echo().await], |table, port| {
        let secure = Route {
            name: "b".to_owned(),
            port: 443,
            has_tls: true,
            rule: Rule::Host("b.test".to_owned()),
            ..table.routes[0].clone()
        };
        table.routes.push(secure);
        let entry = table.entries.get_mut(&port).unwrap();
        entry.to_https = Some(skep_middleware::table::ToHttps {
            port: 443,
            redirect: skep_middleware::table::Redirect::Moved,
        });
        entry.not_redirected.insert("a".to_owned());
        entry.trusted.push("127.0.0.1/32".parse().unwrap());
    })
    .await;
    for (host, header, status) in [
        (NAME, "", "200"),
        ("b.test", "", "301"),
        ("b.test", "X-Forwarded-Proto: https\r\n", "200"),
    ] {
        assert_eq!(
            &proxy.get(host, header).await[9..12],
            status,
            "{host} {header}"
        );
    }
}

#[tokio::test]
async fn trust_in_one_way_of_naming_the_client_does_not_cover_the_other() {
    let request = format!(
        "GET / HTTP/1.1\r\nHost: {NAME}\r\nX-Forwarded-For: 192.0.2.9\r\nConnection: close\r\n\r\n"
    );
    let proxied = format!("PROXY TCP4 192.0.2.7 192.0.2.1 4000 80\r\n{request}");
    for (trusts_headers, plain_answer, proxied_answer) in [
        (false, "for: 127.0.0.1\r", "for: 192.0.2.7\r"),
        (true, "for: 192.0.2.9, 127.0.0.1\r", "400 Bad Request"),
    ] {
        let trust = |table: &mut Table, port: u16| {
            let trust = table
                .entries
                .get_mut(&port)
                .unwrap()
                .separate_trust
                .get_or_insert_default();
            let list = if trusts_headers {
                &mut trust.forwarded_headers
            } else {
                &mut trust.optional_proxy_protocol
            };
            list.push("127.0.0.0/8".parse().unwrap());
        };
        let proxy = TestProxy::open(&[echo().await], trust).await;
        for (sent, expected) in [(&request, plain_answer), (&proxied, proxied_answer)] {
            let seen = proxy.ask(sent).await;
            assert!(seen.contains(expected), "{seen}");
        }
    }
}

#[tokio::test]
async fn tls_that_the_proxy_protocol_reports_is_not_redirected() {
    let proxy = TestProxy::open(&[echo().await], |table, port| {
        let entry = table.entries.get_mut(&port).unwrap();
        entry.trusted.push("127.0.0.1/32".parse().unwrap());
        entry.proxy_protocol = true;
        table.routes[0]
            .middlewares
            .push(skep_middleware::table::Middleware::to_https(
                skep_middleware::table::Redirect::Moved,
            ));
    })
    .await;
    for (fields, expected) in [
        ("\x20\0\x05\x01\0\0\0\0", "x-forwarded-proto: https\r"),
        (
            "\x01\0\x02h2\x20\0\x05\x07\0\0\0\0",
            "x-forwarded-proto: https\r",
        ),
        ("\x20\0\x05\0\0\0\0\0", " 301 "),
        // In the value of another field, and cut short.
        ("\x02\0\x04\x20\0\x01\x01", " 301 "),
        ("\x20\0\x05\x01", " 301 "),
        ("", " 301 "),
    ] {
        let length = char::from(u8::try_from(12 + fields.len()).unwrap());
        let header = format!(
            "\r\n\r\n\0\r\nQUIT\n\x21\x11\0{length}\x0a\0\0\x07\x0a\0\0\x01\x10\0\0\x50{fields}"
        );
        let request = format!(
            "GET / HTTP/1.1\r\nHost: {NAME}\r\nX-Forwarded-Proto: https\r\nConnection: close\r\n\r\n"
        );
        let seen = proxy.ask(&(header + &request)).await;
        assert!(seen.contains(expected), "{fields:?}: {seen}");
    }
}
