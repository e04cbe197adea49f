use std::collections::BTreeMap;
use std::io::Read;
use std::net::{TcpListener, UdpSocket};
use std::os::unix::net::UnixDatagram;

use super::*;
use crate::shim::log::tests::TestDir;
use crate::shim::spec::{
    Endpoint, FluentdSink, GelfCompression, GelfSink, JournaldSink, LogFile, SyslogFormat,
    SyslogSink,
};

/// 2023-11-14T22:13:20.000120Z
const TIME: i64 = 1_700_000_000_000_120_000;

fn record(stream: Stream, text: &str) -> Record<'_> {
    Record {
        stream,
        part: None,
        time_ns: TIME,
        text: text.as_bytes(),
    }
}

fn send(driver: &mut dyn Driver, record: &Record<'_>) {
    driver.connect().unwrap();
    driver.send(record).unwrap();
}

fn syslog_entry(format: SyslogFormat, facility: u8) -> String {
    let daemon = UdpSocket::bind("127.0.0.1:0").unwrap();
    daemon.set_read_timeout(Some(CONNECT_TIMEOUT)).unwrap();
    let mut driver = syslog::Syslog::new(SyslogSink {
        endpoint: Some(Endpoint::Udp(daemon.local_addr().unwrap().to_string())),
        format,
        facility,
        tag: "web".into(),
    });
    send(&mut driver, &record(Stream::Stderr, "it broke"));
    let mut buffer = [0; 1024];
    let length = daemon.recv(&mut buffer).unwrap();
    let entry = String::from_utf8_lossy(&buffer[..length]).into_owned();
    let host = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    let pid = std::process::id();
    entry
        .replace(&format!(" {host} "), " HOST ")
        .replace(&pid.to_string(), "PID")
}

#[test]
fn syslog_entries_have_the_form_asked_for() {
    use SyslogFormat::{Rfc3164, Rfc5424, Rfc5424Micro, Unix};
    for (format, facility, expect) in [
        (Unix, 3, "<27>Nov 14 22:13:20 web[PID]: it broke\n"),
        (Rfc3164, 3, "<27>Nov 14 22:13:20 HOST web[PID]: it broke\n"),
        (
            Rfc5424,
            16,
            "<131>1 2023-11-14T22:13:20Z HOST web PID web - it broke\n",
        ),
        (
            Rfc5424Micro,
            16,
            "<131>1 2023-11-14T22:13:20.000120Z HOST web PID web - it broke\n",
        ),
    ] {
        assert_eq!(syslog_entry(format, facility), expect);
    }
}

#[test]
fn journald_gets_fields() {
    let place = TestDir::new("journal");
    let socket = place.0.join("socket");
    let journal = UnixDatagram::bind(&socket).unwrap();
    let fields = BTreeMap::from([("CONTAINER_NAME".to_owned(), "web".to_owned())]);
    let mut driver = journald::Journald::new(JournaldSink { socket, fields });
    let mut get = |part: Option<Part<'_>>| {
        let hello = Record {
            part,
            ..record(Stream::Stdout, "hello")
        };
        send(&mut driver, &hello);
        let mut buffer = [0; 1024];
        let length = journal.recv(&mut buffer).unwrap();
        String::from_utf8_lossy(&buffer[..length]).into_owned()
    };
    let rest = "SYSLOG_TIMESTAMP=2023-11-14T22:13:20.00012Z\nMESSAGE=hello\n";
    let head = "CONTAINER_NAME=web\nPRIORITY=6\n";
    assert_eq!(get(None), format!("{head}{rest}"));
    let mut line = Line::default();
    let marks = |id: &str, ordinal: u32, last: bool| {
        format!(
            "CONTAINER_PARTIAL_ID={id}\nCONTAINER_PARTIAL_ORDINAL={ordinal}\nCONTAINER_PARTIAL_LAST={last}\n"
        )
    };
    let first = get(line.count(true));
    let id = line.id.clone();
    let more = "CONTAINER_PARTIAL_MESSAGE=true\n";
    assert_eq!(first, format!("{head}{}{more}{rest}", marks(&id, 1, false)));
    let last = get(line.count(false));
    assert_eq!(last, format!("{head}{}{rest}", marks(&id, 2, true)));
    assert!(line.count(false).is_none());
}

#[test]
fn fluentd_gets_a_message_and_gives_a_receipt() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = Endpoint::Tcp(listener.local_addr().unwrap().to_string());
    let server = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut message = [0; 1024];
        let length = stream.read(&mut message).unwrap();
        // The chunk's id is the end of the message; any answer that holds it will do.
        stream.write_all(&message[length - 25..length]).unwrap();
        message[..length].to_vec()
    });
    let mut driver = fluentd::Fluentd::new(FluentdSink {
        endpoint,
        tag: "t".into(),
        record: BTreeMap::from([("container_id".to_owned(), "c1".to_owned())]),
        is_async: false,
        sub_second: false,
        request_ack: true,
        retry_wait_ms: 1,
        max_retries: 1,
        write_timeout_ms: None,
        read_timeout_ms: None,
        reconnect_ms: None,
    });
    send(&mut driver, &record(Stream::Stdout, "hi"));
    let message = server.join().unwrap();
    let expect =
        b"\x94\xa1t\xce\x65\x53\xf1\x00\xde\x00\x03\xaccontainer_id\xa2c1\xa6source\xa6stdout\xa3log\xa2hi\x81\xa5chunk";
    assert!(message.starts_with(expect), "{message:?}");
}

fn gelf(endpoint: Endpoint, compression: GelfCompression) -> gelf::Gelf {
    gelf::Gelf::new(GelfSink {
        endpoint,
        fields: r#"{"_container_name":"web"}"#.to_owned(),
        compression,
        level: Some(1),
        retry_wait_ms: 1,
        max_retries: 1,
    })
}

/// An entry without the host's name.
fn gelf_entry(message: &[u8]) -> serde_json::Value {
    let mut entry: serde_json::Value = serde_json::from_slice(message).unwrap();
    assert!(entry["host"].take().is_string());
    entry
}

#[test]
fn gelf_gets_datagrams_and_puts_long_ones_together() {
    let server = UdpSocket::bind("127.0.0.1:0").unwrap();
    server.set_read_timeout(Some(CONNECT_TIMEOUT)).unwrap();
    let endpoint = Endpoint::Udp(server.local_addr().unwrap().to_string());
    let mut buffer = [0; 2048];

    let mut driver = gelf(endpoint.clone(), GelfCompression::Zlib);
    send(&mut driver, &record(Stream::Stderr, "it broke"));
    let length = server.recv(&mut buffer).unwrap();
    let mut message = Vec::new();
    let mut decoder = flate2::read::ZlibDecoder::new(&buffer[..length]);
    decoder.read_to_end(&mut message).unwrap();
    let expect = serde_json::json!({
        "version": "1.1",
        "host": null,
        "short_message": "it broke",
        "timestamp": 1_700_000_000.0,
        "level": 3,
        "_container_name": "web",
    });
    assert_eq!(gelf_entry(&message), expect);

    let mut driver = gelf(endpoint, GelfCompression::None);
    let long = "x".repeat(3000);
    send(&mut driver, &record(Stream::Stdout, &long));
    let mut message = Vec::new();
    for number in 0..3 {
        let length = server.recv(&mut buffer).unwrap();
        assert_eq!(buffer[..2], [0x1e, 0x0f]);
        assert_eq!(buffer[10..12], [number, 3]);
        message.extend_from_slice(&buffer[12..length]);
    }
    assert_eq!(gelf_entry(&message)["short_message"], long);
}

#[test]
fn gelf_ends_entries_with_a_zero_on_a_connection() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = Endpoint::Tcp(listener.local_addr().unwrap().to_string());
    let mut driver = gelf(endpoint, GelfCompression::None);
    for text in ["one", "", "two"] {
        send(&mut driver, &record(Stream::Stdout, text));
    }
    drop(driver);
    let mut got = Vec::new();
    listener.accept().unwrap().0.read_to_end(&mut got).unwrap();
    let entries: Vec<_> = got
        .split(|byte| *byte == 0)
        .filter(|entry| !entry.is_empty())
        .map(|entry| gelf_entry(entry)["short_message"].take())
        .collect();
    assert_eq!(entries, ["one", "two"]);
}

#[test]
fn a_file_has_the_same_lines_as_one_written_in_place() {
    let place = TestDir::new("apart");
    let path = place.0.join("log");
    let mut driver = file::File::new(LogFile {
        overflow: None,
        path: path.clone(),
        max_size_bytes: None,
        max_files: 1,
        compress: false,
        keeps_bytes: false,
        attrs: BTreeMap::new(),
    });
    let mut line = Line::default();
    for goes_on in [false, true, false] {
        let entry = Record {
            part: line.count(goes_on),
            ..record(Stream::Stdout, "a")
        };
        send(&mut driver, &entry);
    }
    let text = std::fs::read_to_string(path).unwrap();
    let lines: Vec<serde_json::Value> = text
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let logged: Vec<_> = lines.iter().map(|line| line["log"].clone()).collect();
    assert_eq!(logged, ["a\n", "a", "a\n"]);
}

#[test]
fn zones_are_written_as_offsets() {
    for (minutes, expect) in [(0, "Z"), (120, "+02:00"), (-210, "-03:30")] {
        let offset = time::UtcOffset::from_whole_seconds(minutes * 60).unwrap();
        assert_eq!(syslog::offset_text(offset), expect);
    }
}

#[test]
fn a_refused_connection_reads_as_docker_s() {
    let free = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap();
    let error = dial::dial_tcp(&free.to_string()).unwrap_err().to_string();
    assert_eq!(
        error,
        format!("dial tcp {free}: connect: connection refused")
    );
}
