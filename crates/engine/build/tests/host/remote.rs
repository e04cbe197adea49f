//! Files of web servers and git repositories.

use std::fs::read_to_string;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;

use crate::bench::{Bench, request};

/// When the server's files were changed.
const CHANGED: (&str, i64) = ("Sat, 03 Feb 2001 04:05:06 GMT", 981_173_106);

/// Has something answer every caller; gives its port.
fn serve(answer: impl Fn(TcpStream) + Send + 'static) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for stream in listener.incoming() {
            answer(stream.unwrap());
        }
    });
    port
}

/// A web server: `/secret…` is for those who know the token, `/old…` has no time.
fn answer_web(mut stream: TcpStream) {
    let lines = BufReader::new(&stream).lines().map(Result::unwrap);
    let request_lines: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let path = request_lines[0].split(' ').nth(1).unwrap();
    let knows = |line: &String| line.eq_ignore_ascii_case("authorization: bearer t0ken");
    if path.starts_with("/secret") && !request_lines.iter().any(knows) {
        let refused = "HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
        return stream.write_all(refused.as_bytes()).unwrap();
    }
    let time = match path.starts_with("/old") {
        true => String::new(),
        false => format!("Last-Modified: {}\r\n", CHANGED.0),
    };
    let length = path.len();
    let response = format!(
        "HTTP/1.1 200 OK\r\n{time}Content-Length: {length}\r\nConnection: close\r\n\r\n{path}"
    );
    stream.write_all(response.as_bytes()).unwrap();
}

fn git(dir: &Path, args: &[&str]) -> String {
    let mut command = Command::new("git");
    command.args(args).current_dir(dir);
    for role in ["AUTHOR", "COMMITTER"] {
        command.env(format!("GIT_{role}_NAME"), "a");
        command.env(format!("GIT_{role}_EMAIL"), "a@b");
    }
    let output = command.output().unwrap();
    assert!(output.status.success(), "git {args:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// A server of the repositories in a directory.
fn serve_repositories(dir: &Path) -> u16 {
    let base = format!("--base-path={}", dir.display());
    serve(move |stream| {
        let mut daemon = Command::new("git");
        daemon.args(["daemon", "--inetd", "--export-all", &base]);
        let input = OwnedFd::from(stream.try_clone().unwrap());
        daemon.stdin(input).stdout(OwnedFd::from(stream));
        let mut daemon = daemon.stderr(Stdio::null()).spawn().unwrap();
        thread::spawn(move || daemon.wait());
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn files_come_from_web_servers_with_their_time() {
    let bench = Bench::new().await;
    let port = serve(answer_web);
    let server = format!("http://127.0.0.1:{port}");
    let sum = "sha256:4c9ed1fc1dbbd5c1a9c6ab9b5c1e1a6ffd1d5bd7d2f5ad4b9f1d8b6b7a3b2c1d";
    let file = format!(
        "FROM busybox\nARG SUM={sum}\nADD {server}/a%20b {server}/old?x=y /d/\nADD {server}/dir/ /e/\n\
         ADD --chmod=750 {server}/secret /f/\n"
    );
    let mut client = bench.client(&[("Dockerfile", &file)]);
    let secret = "HTTP_AUTH_TOKEN_127.0.0.1".to_owned();
    client.secrets.insert(secret, b"t0ken".to_vec());
    let built = bench.build_with(client, request("web", &[])).await;
    assert!(built.result.is_ok(), "{:?}", built.result);
    let files = bench.files("web");
    for (path, expected, time) in [
        ("/d/a b", "/a%20b", CHANGED.1),
        ("/d/old", "/old?x=y", 0),
        ("/e/dir", "/dir/", CHANGED.1),
        ("/f/secret", "/secret", CHANGED.1),
    ] {
        let file = files.lookup(path).unwrap_or_else(|| panic!("{path}"));
        assert_eq!(read_to_string(&file).unwrap(), expected);
        assert_eq!(file.metadata().unwrap().mtime(), time, "{path}");
    }
    let file = format!("FROM busybox\nARG SUM={sum}\nADD --checksum=$SUM {server}/a /a\n");
    let built = bench.build("sum", &[("Dockerfile", &file)]).await;
    let why = built.result.unwrap_err().to_string();
    assert!(why.contains(sum), "{why}");
}

#[tokio::test(flavor = "multi_thread")]
async fn repositories_are_added_as_asked() {
    let bench = Bench::new().await;
    let dir = tempfile::tempdir().unwrap();
    let work = dir.path().join("r");
    std::fs::create_dir_all(work.join("docs")).unwrap();
    git(&work, &["init", "-q", "-b", "main"]);
    let commit = |text: &str| {
        std::fs::write(work.join("docs/a"), text).unwrap();
        git(&work, &["add", "."]);
        git(&work, &["commit", "-q", "-m", text]);
        git(&work, &["rev-parse", "HEAD"])
    };
    let first = commit("one");
    git(&work, &["tag", "v1"]);
    commit("two");
    let server = format!("git://127.0.0.1:{}/r", serve_repositories(dir.path()));
    let short = &first[..9];
    let file = format!(
        "FROM busybox\nARG SUM={short}\nADD {server} /head\nADD --chmod=700 {server}#v1:docs /v1\n\
         ADD --checksum=$SUM {server}?tag=v1 /sum/\nADD {server}#{short} /short\n\
         ADD --keep-git-dir {server}?branch=main /kept\n"
    );
    let built = bench.build("git", &[("Dockerfile", &file)]).await;
    assert!(built.result.is_ok(), "{:?}", built.result);
    let files = bench.files("git");
    for (path, expected) in [
        ("/head/docs/a", "two"),
        ("/v1/a", "one"),
        ("/sum/docs/a", "one"),
        ("/short/docs/a", "one"),
        ("/kept/docs/a", "two"),
    ] {
        let file = files.lookup(path).unwrap_or_else(|| panic!("{path}"));
        assert_eq!(read_to_string(&file).unwrap(), expected, "{path}");
    }
    let mode = |path: &str| files.lookup(path).unwrap().metadata().unwrap().mode() & 0o777;
    assert_eq!(mode("/v1/a"), 0o700);
    assert!(files.lookup("/head/.git").is_none());
    let config = files.lookup("/kept/.git/config").unwrap();
    assert!(read_to_string(config).unwrap().contains(&server));
    let file = format!(
        "FROM busybox\nADD --checksum={} {server} /x\n",
        "0".repeat(40)
    );
    let built = bench.build("wrong", &[("Dockerfile", &file)]).await;
    let why = built.result.unwrap_err().to_string();
    assert!(why.contains("expected checksum to match 0000"), "{why}");
}
