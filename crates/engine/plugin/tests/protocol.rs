//! Plugins on sockets of this test, as the daemon finds and asks them.

#![allow(clippy::unwrap_used)] // helpers of tests panic as tests do

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use skep_plugin::volume::VolumeDriver;
use skep_plugin::{Address, Capability, Managed, PluginError, Plugins, PluginsConfig};

/// Serves one plugin: `answer` gets path and body of a request, and returns status and body, or nothing to say nothing.
/// Returns what was asked, in order.
fn serve(
    socket: &Path,
    answer: impl Fn(&str, &str) -> Option<(u16, String)> + Send + 'static,
) -> Receiver<String> {
    let listener = UnixListener::bind(socket).unwrap();
    let (told, asked) = channel();
    std::thread::spawn(move || {
        let mut silent = Vec::new();
        for stream in listener.incoming() {
            silent.extend(answer_one(stream.unwrap(), &answer, &told));
        }
    });
    asked
}

/// Returns the connection if it gets no answer.
fn answer_one(
    mut stream: UnixStream,
    answer: &impl Fn(&str, &str) -> Option<(u16, String)>,
    told: &Sender<String>,
) -> Option<UnixStream> {
    let mut reader = BufReader::new(stream.try_clone().unwrap());
    let (mut path, mut length) = (String::new(), 0);
    for line in reader.by_ref().lines() {
        let line = line.unwrap();
        if let Some(rest) = line.strip_prefix("POST ") {
            path = rest.split(' ').next().unwrap().to_owned();
        }
        if let Some((name, value)) = line.split_once(": ")
            && name.eq_ignore_ascii_case("content-length")
        {
            length = value.parse().unwrap();
        }
        if line.is_empty() {
            break;
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).unwrap();
    let body = String::from_utf8(body).unwrap();
    let _ = told.send(format!("{path} {body}"));
    let Some((status, text)) = answer(&path, &body) else {
        return Some(stream);
    };
    let head = format!(
        "HTTP/1.1 {status} X\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        text.len()
    );
    let _ = stream.write_all(format!("{head}{text}").as_bytes());
    None
}

fn plugins(directory: &Path, timeout_ms: u64) -> Plugins {
    Plugins::new(PluginsConfig {
        directories: vec![directory.to_owned()],
        start_timeout: Duration::from_millis(timeout_ms),
    })
}

fn ok(text: &str) -> Option<(u16, String)> {
    Some((200, text.to_owned()))
}

#[tokio::test]
async fn a_plugin_is_activated_once_and_its_refusals_name_it() {
    let dir = tempfile::tempdir().unwrap();
    let asked = serve(&dir.path().join("fs.sock"), |path, _| match path {
        "/Plugin.Activate" => ok(r#"{"Implements":["VolumeDriver"]}"#),
        "/VolumeDriver.Create" => ok(r#"{"Err":"no host given"}"#),
        "/VolumeDriver.Get" => Some((500, r#"{"Err":"no such volume"}"#.to_owned())),
        "/VolumeDriver.Mount" => ok(r#"{"mountpoint":"/mnt/v1","Err":null}"#),
        _ => Some((404, "404 page not found\n".to_owned())),
    });
    let plugins = plugins(dir.path(), 0);
    let driver = VolumeDriver::get(&plugins, "fs").await.unwrap();
    let again = VolumeDriver::get(&plugins, "fs").await.unwrap();
    let refused = again.create("v1", &Default::default()).await.unwrap_err();
    assert_eq!(
        refused.to_string(),
        "plugin \"fs\": VolumeDriver.Create: no host given"
    );
    assert_eq!(driver.inspect("v1").await.unwrap(), None);
    let place = driver.mount("v1", "1").await.unwrap();
    assert_eq!(place, PathBuf::from("/mnt/v1"));
    assert_eq!(driver.scope().await, "local", "it need not say");
    let asked: Vec<_> = asked.try_iter().collect();
    assert_eq!(
        asked,
        [
            "/Plugin.Activate ",
            r#"/VolumeDriver.Create {"Name":"v1","Opts":{}}"#,
            r#"/VolumeDriver.Get {"Name":"v1"}"#,
            r#"/VolumeDriver.Mount {"Name":"v1","ID":"1"}"#,
            "/VolumeDriver.Capabilities {}",
        ]
    );
    let other = plugins.get("fs", Capability::Log).await.unwrap_err();
    assert_eq!(
        other.to_string(),
        "plugin \"fs\" does not implement logdriver"
    );
}

#[tokio::test]
async fn a_plugin_that_hangs_holds_up_its_own_calls_only_and_not_for_ever() {
    let dir = tempfile::tempdir().unwrap();
    let activate = |path: &str| match path {
        "/Plugin.Activate" => ok(r#"{"Implements":["VolumeDriver"]}"#),
        _ => None,
    };
    let _hangs = serve(&dir.path().join("hangs.sock"), move |path, _| {
        activate(path)
    });
    let _works = serve(&dir.path().join("works.sock"), move |path, _| {
        activate(path).or_else(|| ok("{}"))
    });
    let plugins = plugins(dir.path(), 0);
    let hanging = plugins.get("hangs", Capability::Volume).await.unwrap();
    let limit = Duration::from_millis(300);
    let call = skep_async::spawn(async move {
        let call = hanging.call::<serde_json::Value>("VolumeDriver.List", &(), limit);
        call.await
    });
    let works = VolumeDriver::get(&plugins, "works").await.unwrap();
    assert_eq!(works.list().await.unwrap(), []);
    assert!(!call.is_finished());
    let error = call.await.unwrap().unwrap_err();
    assert_eq!(
        error.to_string(),
        "plugin \"hangs\": VolumeDriver.List: no response within 0 s"
    );
}

#[tokio::test]
async fn who_needs_a_plugin_waits_for_its_start_and_others_fail_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let plugins = plugins(dir.path(), 20_000);
    let missing = plugins.get("late", Capability::Volume).await.unwrap_err();
    assert_eq!(missing, PluginError::NotFound("late".to_owned()));
    let waiting = plugins.clone();
    let waiting = skep_async::spawn(async move { VolumeDriver::wait_for(&waiting, "late").await });
    tokio::task::yield_now().await;
    let _asked = serve(&dir.path().join("late.sock"), |_, _| {
        ok(r#"{"Implements":["VolumeDriver"]}"#)
    });
    assert_eq!(waiting.await.unwrap().unwrap().name(), "late");
}

#[tokio::test]
async fn a_managed_plugin_has_paths_of_its_own_and_is_distinguished_from_one_that_is_disabled() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("x.socket");
    let _asked = serve(&socket, |path, _| match path {
        "/VolumeDriver.Mount" => ok(r#"{"Mountpoint":"/mnt/volumes/v1"}"#),
        _ => Some((400, "it is not activated again".to_owned())),
    });
    let plugins = plugins(dir.path(), 0);
    let managed = Managed {
        name: "vieux/sshfs:latest".to_owned(),
        address: Address::Unix(socket),
        capabilities: vec![Capability::Volume],
        paths: vec![
            ("/".into(), "/run/x/rootfs".into()),
            ("/mnt/volumes".into(), "/run/x/mounts".into()),
        ],
        timeout: None,
    };
    plugins.enable(managed).unwrap();
    let driver = VolumeDriver::get(&plugins, "vieux/sshfs").await.unwrap();
    let place = driver.mount("v1", "1").await.unwrap();
    assert_eq!(place, PathBuf::from("/run/x/mounts/v1"));
    let held = plugins.hold("vieux/sshfs");
    assert_eq!(plugins.users("vieux/sshfs:latest"), 1);
    drop(held);
    assert_eq!(plugins.users("vieux/sshfs:latest"), 0);
    plugins.disable("vieux/sshfs:latest");
    let disabled = VolumeDriver::get(&plugins, "vieux/sshfs")
        .await
        .unwrap_err();
    assert_eq!(
        disabled.to_string(),
        "plugin \"vieux/sshfs:latest\" found but disabled"
    );
}
