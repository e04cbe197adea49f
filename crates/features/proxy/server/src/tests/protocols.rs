//! Tests of HTTP/2, gRPC and WebSockets.

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};

use ::http::{HeaderMap, Request, Response, StatusCode};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use skep_middleware::table::Scheme;

use super::*;

async fn client(proxy: &TestProxy) -> SendRequest<Full<Bytes>> {
    let stream = TokioIo::new(proxy.connect().await);
    let (client, connection) = handshake(TokioExecutor::new(), stream).await.unwrap();
    skep_async::spawn(connection);
    client
}

async fn ask(
    client: &mut SendRequest<Full<Bytes>>,
    headers: &[(&str, &str)],
) -> Response<Incoming> {
    let mut request = Request::post(format!("http://{NAME}/say"));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let request = request.body(Full::from("hello")).unwrap();
    client.send_request(request).await.unwrap()
}

#[tokio::test]
async fn host_and_authority_must_match_over_http_2() {
    let proxy = TestProxy::open(&[echo().await], |_, _| {}).await;
    let mut client = client(&proxy).await;
    for (host, status) in [(NAME, StatusCode::OK), ("b.test", StatusCode::BAD_REQUEST)] {
        let response = ask(&mut client, &[("host", host)]).await;
        assert_eq!(response.status(), status, "{host}");
    }
}

/// A server of gRPC: HTTP/2 alone, and the outcome comes after the content.
async fn grpc() -> SocketAddr {
    let say = |request: Request<Incoming>| async move {
        let said = request.into_body().collect().await.unwrap().to_bytes();
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", "0".parse().unwrap());
        let trailers = std::future::ready(Some(Ok(trailers)));
        Ok::<_, Infallible>(Response::new(Full::new(said).with_trailers(trailers)))
    };
    serve(move |stream| async move {
        let builder = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
        let service = hyper::service::service_fn(say);
        let _ = builder
            .serve_connection(TokioIo::new(stream), service)
            .await;
    })
    .await
}

#[tokio::test]
async fn grpc_is_forwarded_as_http_2_with_its_trailers() {
    let proxy = TestProxy::open(&[closed_port().await, grpc().await], |_, _| {}).await;
    let mut client = client(&proxy).await;
    for _ in 0..3 {
        let response = ask(
            &mut client,
            &[("content-type", "application/grpc"), ("te", "trailers")],
        )
        .await;
        assert_eq!(response.status(), StatusCode::OK);
        let whole = response.into_body().collect().await.unwrap();
        assert_eq!(whole.trailers().unwrap()["grpc-status"], "0");
        assert_eq!(whole.to_bytes(), "hello");
    }
}

#[tokio::test]
async fn clients_that_do_not_read_leave_an_http_2_task_usable() {
    let proxy = TestProxy::open(&[grpc().await], |_, _| {}).await;
    let content = Bytes::from(vec![0; 6 << 20]);
    let call = async || {
        let request =
            Request::post(format!("http://{NAME}/say")).header("content-type", "application/grpc");
        let request = request.body(Full::new(content.clone())).unwrap();
        client(&proxy).await.send_request(request).await.unwrap()
    };
    let answer = tokio::time::timeout(std::time::Duration::from_secs(60), async {
        let _unread = [call().await, call().await, call().await, call().await];
        call().await.into_body().collect().await.unwrap().to_bytes()
    });
    assert_eq!(answer.await.unwrap().len(), content.len());
}

#[tokio::test]
async fn another_connection_is_opened_at_the_stream_limit_of_an_http_2_task() {
    let task = serve(|stream| async move {
        let port = stream.peer_addr().unwrap().port();
        let endless = hyper::service::service_fn(move |_| async move {
            let body = Full::<Bytes>::from("event").with_trailers(std::future::pending());
            Response::builder().header("peer-port", port).body(body)
        });
        let mut builder = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
        builder.max_concurrent_streams(2);
        let _ = builder
            .serve_connection(TokioIo::new(stream), endless)
            .await;
    });
    let proxy = TestProxy::open(&[task.await], |_, _| {}).await;
    let mut client = client(&proxy).await;
    let mut open = Vec::new();
    for _ in 0..6 {
        let response = ask(&mut client, &[("content-type", "application/grpc")]);
        let response = tokio::time::timeout(std::time::Duration::from_secs(60), response);
        open.push(response.await.unwrap());
    }
    let mut ports: Vec<_> = open.iter().map(|it| &it.headers()["peer-port"]).collect();
    ports.dedup();
    assert_eq!(ports.len(), 3, "{ports:?}");
}

/// Echoes each body, but resets the first stream of a connection after reading its body.
async fn resetting_task(reason: h2::Reason) -> SocketAddr {
    serve(move |stream| async move {
        let mut connection = h2::server::handshake(stream).await.unwrap();
        while let Some(Ok((request, mut respond))) = connection.accept().await {
            skep_async::spawn(async move {
                let (mut body, mut content) = (request.into_body(), Vec::new());
                while let Some(Ok(data)) = body.data().await {
                    body.flow_control().release_capacity(data.len()).unwrap();
                    content.extend(data);
                }
                if respond.stream_id().as_u32() == 1 {
                    return respond.send_reset(reason);
                }
                let mut response = respond.send_response(Response::new(()), false).unwrap();
                response.send_data(content.into(), true).unwrap();
            });
        }
    })
    .await
}

/// Answers the first stream with GOAWAY and this last stream id, and closes. Later connections lead to [`grpc`].
async fn closing_task(last_stream: u8) -> SocketAddr {
    let (next, is_first) = (grpc().await, Arc::new(AtomicBool::new(true)));
    serve(move |mut stream| {
        let is_first = is_first.swap(false, Ordering::Relaxed);
        async move {
            if !is_first {
                let mut next = TcpStream::connect(next).await.unwrap();
                let _ = tokio::io::copy_bidirectional(&mut stream, &mut next).await;
                return;
            }
            let mut received = Vec::new();
            // Then a part of the body has been sent.
            while received.len() < 2000 {
                received.push(stream.read_u8().await.unwrap());
            }
            let settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
            let go_away = [0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, last_stream, 0, 0, 0, 0];
            stream
                .write_all(&[&settings[..], &go_away].concat())
                .await
                .unwrap();
            stream.shutdown().await.unwrap();
            let _ = stream.read_to_end(&mut received).await;
        }
    })
    .await
}

#[tokio::test]
async fn a_post_is_sent_again_only_if_it_is_unprocessed_and_its_body_is_complete() {
    use h2::Reason;
    let cases = [
        (resetting_task(Reason::REFUSED_STREAM).await, 100_000, 200),
        (resetting_task(Reason::REFUSED_STREAM).await, 200_000, 502),
        (resetting_task(Reason::INTERNAL_ERROR).await, 10, 502),
        (closing_task(0).await, 120_000, 200),
        (closing_task(1).await, 3000, 502),
    ];
    for (task, bytes, status) in cases {
        let proxy = TestProxy::open(&[task], |_, _| {}).await;
        let content: Bytes = (0..251).cycle().take(bytes).collect();
        let request =
            Request::post(format!("http://{NAME}/say")).header("content-type", "application/grpc");
        let request = request.body(Full::new(content.clone())).unwrap();
        let response = client(&proxy).await.send_request(request).await.unwrap();
        assert_eq!(response.status(), status, "{bytes}");
        let answer = response.into_body().collect().await.unwrap().to_bytes();
        assert_eq!(answer == content, status == 200, "{bytes}");
    }
}

#[tokio::test]
async fn a_websocket_is_passed_on() {
    check_websocket(Scheme::Http).await;
}

#[tokio::test]
async fn a_websocket_reaches_an_h2c_service_over_http_1() {
    check_websocket(Scheme::H2c).await;
}

async fn check_websocket(scheme: Scheme) {
    let task = serve(|mut stream| async move {
        let mut head = vec![0; 4_096];
        let length = stream.read(&mut head).await.unwrap();
        let head = String::from_utf8_lossy(&head[..length]).to_lowercase();
        assert!(
            head.contains("upgrade: websocket") && head.contains("connection: upgrade"),
            "{head}"
        );
        let response =
            "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n";
        stream.write_all(response.as_bytes()).await.unwrap();
        let (mut read, mut write) = stream.split();
        let _ = tokio::io::copy(&mut read, &mut write).await;
    });
    let set_scheme = |table: &mut Table, _| table.services.get_mut("a").unwrap().scheme = scheme;
    let proxy = TestProxy::open(&[task.await], set_scheme).await;
    let mut stream = proxy.connect().await;
    let request = format!(
        "GET / HTTP/1.1\r\nHost: {NAME}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = Vec::new();
    while !response.ends_with(b"\r\n\r\n") {
        assert!(stream.read_buf(&mut response).await.unwrap() > 0);
    }
    assert!(response.starts_with(b"HTTP/1.1 101"));
    stream.write_all(b"ping").await.unwrap();
    let mut echoed = [0; 4];
    stream.read_exact(&mut echoed).await.unwrap();
    assert_eq!(&echoed, b"ping");
}

#[tokio::test]
async fn grpc_web_is_forwarded_as_http_1() {
    let proxy = TestProxy::open(&[echo().await], |_, _| {}).await;
    let seen = proxy
        .get(NAME, "Content-Type: application/grpc-web+proto\r\n")
        .await;
    assert!(seen.contains("GET / HTTP/1.1"), "{seen}");
}

#[tokio::test]
async fn cookies_of_http_2_are_one_line_for_the_service_and_for_forward_auth() {
    let (received, mut receiver) = tokio::sync::mpsc::unbounded_channel();
    let auth = serve(move |mut stream| {
        let received = received.clone();
        async move {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                assert!(stream.read_buf(&mut head).await.unwrap() > 0);
            }
            received.send(head).unwrap();
            let response = b"HTTP/1.1 204 No Content\r\n\r\n";
            stream.write_all(response).await.unwrap();
        }
    });
    let middleware = skep_middleware::table::Middleware::ForwardAuth {
        options: Box::default(),
        address: format!("http://{}/", auth.await),
        copied: Vec::new(),
        copied_pattern: None,
        shown: Vec::new(),
        trusts_forwarded: false,
    };
    let proxy = TestProxy::open(&[echo().await], |table, _| {
        table.routes[0].middlewares.push(middleware)
    })
    .await;
    let cookies = [("cookie", "a=1"), ("cookie", "b=2"), ("cookie", "c=3")];
    let response = ask(&mut client(&proxy).await, &cookies).await;
    let service = response.into_body().collect().await.unwrap().to_bytes();
    for head in [service.to_vec(), receiver.recv().await.unwrap()] {
        let head = String::from_utf8(head).unwrap().to_lowercase();
        let lines: Vec<&str> = head.lines().filter(|it| it.starts_with("cookie")).collect();
        assert_eq!(lines, ["cookie: a=1; b=2; c=3"]);
    }
}
