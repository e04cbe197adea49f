//! Tests of unusual requests and responses. The test itself plays the task.

use super::*;

const GET: &str = "GET / HTTP/1.1\r\nHost: a.test\r\n\r\n";
const END: &str = "\r\n\r\n";

/// Sends a request. Returns the client's and the task's connection.
async fn begin(request: &str) -> (TestProxy, TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy = TestProxy::open(&[listener.local_addr().unwrap()], |_, _| {}).await;
    let mut client = proxy.connect().await;
    write(&mut client, request).await;
    let (task, _) = listener.accept().await.unwrap();
    (proxy, client, task)
}

async fn write(stream: &mut TcpStream, text: &str) {
    stream.write_all(text.as_bytes()).await.unwrap();
}

async fn read_until(stream: &mut TcpStream, end: &str) -> String {
    let mut text = String::new();
    while !text.ends_with(end) {
        text.push(char::from(stream.read_u8().await.unwrap()));
    }
    text
}

#[tokio::test]
async fn a_response_with_two_lengths_keeps_one_and_ends_its_connection() {
    let (_proxy, mut client, mut task) = begin(GET).await;
    read_until(&mut task, END).await;
    let response = "HTTP/1.1 200 OK\r\nContent-Length : 2\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n";
    write(&mut task, response).await;
    let head = read_until(&mut client, END).await;
    assert!(!head.contains("content-length"), "{head}");
    assert_eq!(
        read_until(&mut client, END).await,
        "5\r\nhello\r\n0\r\n\r\n"
    );
    assert!(task.read_u8().await.is_err());
}

#[tokio::test]
async fn only_the_request_line_is_encoded_and_header_names_keep_their_case() {
    let long = "x".repeat(3_000);
    let request = format!(
        "PUT /?q=\"{long}<> HTTP/1.1\r\nHost: a.test\r\nX-aB: \"\r\nContent-Length: 8\r\n\r\n"
    );
    let (_proxy, mut client, mut task) = begin(&request).await;
    let head = read_until(&mut task, END).await;
    for part in ["/?q=%22x", "x%3C%3E HTTP", "X-aB: \"", "X-Forwarded-For: "] {
        assert!(head.contains(part), "{head}");
    }
    write(&mut client, "GET /?<\n").await;
    let mut body = [0; 8];
    task.read_exact(&mut body).await.unwrap();
    assert_eq!(&body, b"GET /?<\n");
}

#[tokio::test]
async fn the_task_decides_whether_an_expected_body_is_sent() {
    let put = "PUT / HTTP/1.1\r\nHost: a.test\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n";
    let (_proxy, mut client, mut task) = begin(put).await;
    assert!(read_until(&mut task, END).await.contains("100-continue"));
    write(&mut task, "HTTP/1.1 401 No\r\nContent-Length: 0\r\n\r\n").await;
    let head = read_until(&mut client, END).await;
    assert!(head.contains(" 401 ") && head.contains(": close"), "{head}");
    for answer in ["HTTP/1.1 100 Continue\r\n\r\n", ""] {
        let (_proxy, mut client, mut task) = begin(put).await;
        read_until(&mut task, END).await;
        write(&mut task, answer).await;
        assert!(read_until(&mut client, END).await.contains(" 100 "));
        write(&mut client, "ab").await;
        assert_eq!(read_until(&mut task, "b").await, "ab");
    }
}

#[tokio::test]
async fn a_former_task_is_busy_until_its_response_ends_or_becomes_a_stream() {
    let request = "GET / HTTP/1.1\r\nHost: a.test\r\nUpgrade: websocket\r\n\r\n";
    for (head, body) in [
        ("200 OK\r\nContent-Length: 1", "x"),
        ("200 OK\r\nContent-Type: text/event-stream", ""),
        ("101 Switching Protocols\r\nUpgrade: websocket", ""),
    ] {
        let (proxy, mut client, mut task) = begin(request).await;
        read_until(&mut task, END).await;
        let busy = || proxy.shared.serving().services["a"].busy_tasks().len();
        assert_eq!(busy(), 0);
        proxy.shared.set_tasks("a", &BTreeSet::new());
        assert_eq!(busy(), 1, "the last task is waited for too");
        proxy.shared.set_tasks("a", &BTreeSet::from([echo().await]));
        assert_eq!(busy(), 1);
        write(&mut task, &format!("HTTP/1.1 {head}{END}")).await;
        read_until(&mut client, END).await;
        assert_eq!(busy(), body.len(), "{head}");
        write(&mut task, body).await;
        read_until(&mut client, body).await;
        assert_eq!(busy(), 0, "{head}");
    }
}
