//! The install script against a web server on loopback.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

use tempfile::TempDir;

use super::*;

/// Serves the files of a folder until the process ends. Returns its address.
fn serve(folder: PathBuf) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head = Vec::from_iter(lines.take_while(|it| !it.is_empty()));
            let name = head[0].split(' ').nth(1).unwrap().trim_start_matches('/');
            let response = match fs::read(folder.join(name)) {
                Ok(content) => [b"HTTP/1.0 200 OK\r\n\r\n".to_vec(), content].concat(),
                Err(_) => b"HTTP/1.0 404 Not Found\r\n\r\n".to_vec(),
            };
            stream.write_all(&response).unwrap();
        }
    });
    url
}

/// The output of a script, or its errors.
fn sh(dir: &TempDir, script: &str) -> Result<String, String> {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(dir);
    let output = shell.env("no_proxy", "*").output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    match output.status.success() {
        true => Ok(text(&output.stdout)),
        false => Err(text(&output.stderr)),
    }
}

/// A signed release in `files`, in which each file has its own name as its content. The machine claims to be x86-64.
fn publish() -> (TempDir, Release) {
    let dir = tempfile::tempdir().unwrap();
    let setup = r#"mkdir tools; for key in key other; do ssh-keygen -q -t ed25519 -N '' -C "it's a key" -f $key; done
        printf '#!/bin/sh\n[ $1 = -s ] && echo Linux || echo x86_64' >tools/uname
        printf '#!/bin/sh\n[ $1 = update ] || { shift 4; cat "$@"; }' >tools/apt-get
        printf '#!/bin/sh\necho 0' >tools/id; chmod +x tools/*"#;
    sh(&dir, setup).unwrap();
    let folder = dir.path().join("files");
    let release = Release {
        url: serve(folder.clone()),
        key: dir.path().join("key"),
        folder,
    };
    release.write_installer().unwrap();
    for name in [
        "skep-V-linux-x86_64",
        "skep_V_amd64.deb",
        "skep-docker_V_all.deb",
    ] {
        let name = name.replace('V', VERSION);
        release.write(&name, format!("{name} ").as_bytes()).unwrap();
    }
    release.sign().unwrap();
    (dir, release)
}

fn install(dir: &TempDir, arguments: &str) -> Result<String, String> {
    sh(
        dir,
        &format!("PATH=$PWD/tools:$PATH sh -s -- {arguments} <files/install.sh"),
    )
}

#[test]
fn the_script_installs_the_files_for_this_machine() {
    let (dir, _release) = publish();
    sh(&dir, "cd files; sha256sum -c SHA256SUMS").unwrap();
    install(&dir, "--client 'my bin'").unwrap();
    let program = sh(&dir, "test -x 'my bin/skep'; cat 'my bin/skep'");
    assert_eq!(program, Ok(format!("skep-{VERSION}-linux-x86_64")));
    let package = format!("skep_{VERSION}_amd64.deb");
    assert_eq!(install(&dir, "").as_ref(), Ok(&package));
    let both = format!("{package} skep-docker_{VERSION}_all.deb");
    assert_eq!(install(&dir, "--docker"), Ok(both));
    assert!(install(&dir, "--other").unwrap_err().starts_with("usage"));
}

#[test]
fn the_script_installs_nothing_that_the_publisher_has_not_signed() {
    let (dir, mut release) = publish();
    let assert_refused = |reason: &str| {
        for arguments in ["", "--client bin"] {
            let error = install(&dir, arguments).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
        assert_eq!(sh(&dir, "ls bin").unwrap(), "");
    };
    sh(&dir, "for file in files/skep*; do echo x >>$file; done").unwrap();
    assert_refused("does not have its signed checksum");
    sh(&dir, "cd files; sha256sum skep* >SHA256SUMS").unwrap();
    assert_refused("do not have the publisher's signature");
    release.key = dir.path().join("other");
    release.sign().unwrap();
    assert_refused("do not have the publisher's signature");
    sh(&dir, "rm files/SHA256SUMS.sig").unwrap();
    assert_refused("cannot download");
}

#[test]
fn a_release_can_be_built_without_the_private_key_and_signed_later() {
    let (dir, mut release) = publish();
    sh(&dir, "rm files/SHA256SUMS* files/install.sh").unwrap();
    release.key.set_extension("pub");
    release.write_installer().unwrap();
    release.sign().unwrap();
    assert!(install(&dir, "").is_err());
    sh(
        &dir,
        "ssh-keygen -Y sign -n skep-release -f key files/SHA256SUMS",
    )
    .unwrap();
    install(&dir, "").unwrap();
}

#[test]
fn an_address_cannot_change_the_script() {
    let (_dir, mut release) = publish();
    for url in [
        "",
        "example.com",
        "https://example.com/'$(id)'",
        "https://example.com/a b",
    ] {
        url.clone_into(&mut release.url);
        assert!(release.write_installer().is_err(), "{url}");
    }
}
