//! What an image or a mount may lead to, and what not.

use std::fs;

use serde_json::json;

use crate::support::Bundle;

#[test]
fn links_in_the_image_do_not_lead_mounts_astray() {
    let bundle = Bundle::shell("ls /proc/self/status").add_mount(json!({
        "destination": "/link/inside", "type": "tmpfs", "source": "tmpfs", "options": []
    }));
    let outside = bundle.dir.join("outside");
    fs::create_dir(&outside).unwrap();
    let up = "../".repeat(20);
    std::os::unix::fs::symlink(
        format!("{up}{}", outside.display()),
        bundle.rootfs().join("link"),
    )
    .unwrap();
    let outcome = bundle.run();
    let inside = bundle.rootfs().join(outside.strip_prefix("/").unwrap());
    assert!(inside.join("inside").is_dir(), "{outcome:?}");
    assert_eq!(fs::read_dir(&outside).unwrap().count(), 0);

    let bundle = Bundle::shell("true");
    fs::remove_dir(bundle.rootfs().join("proc")).unwrap();
    std::os::unix::fs::symlink("/tmp", bundle.rootfs().join("proc")).unwrap();
    let error = bundle.create().unwrap_err().to_string();
    assert!(
        error.contains("error mounting \"proc\" to rootfs at \"/proc\""),
        "{error}"
    );
}

#[test]
fn a_part_of_a_mount_is_looked_up_within_it() {
    let bundle = Bundle::shell(
        "ls /part; touch /part/x 2>/dev/null || echo read-only; ls /layers; cat /file; grep -c ' /layers ' /proc/self/mounts",
    );
    let data = bundle.dir.join("data");
    let more = bundle.dir.join("more");
    for dir in [&data, &more] {
        std::fs::create_dir_all(dir.join("etc")).unwrap();
    }
    std::fs::write(data.join("etc/own"), "text\n").unwrap();
    std::fs::write(more.join("etc/upper"), "").unwrap();
    std::os::unix::fs::symlink("etc", data.join("link")).unwrap();
    std::os::unix::fs::symlink("/", data.join("out")).unwrap();
    let layers = format!("lowerdir={}:{}", more.display(), data.display());
    let bundle = bundle
        .add_mount(json!({
            "destination": "/part", "type": "bind", "source": data,
            "options": ["rbind", "rprivate", "rro", "x-skep.subpath=link"],
        }))
        .add_mount(json!({
            "destination": "/layers", "type": "overlay", "source": "overlay",
            "options": ["ro", layers, "x-skep.subpath=link"],
        }))
        .add_mount(json!({
            "destination": "/file", "type": "overlay", "source": "overlay",
            "options": ["ro", layers, "x-skep.subpath=link/own"],
        }));
    let outcome = bundle.run();
    assert_eq!(
        outcome.stdout, "own\nread-only\nown\nupper\ntext\n1\n",
        "{outcome:?}"
    );
    for (part, why) in [
        ("no/such", "no such file or directory"),
        ("out", "path concatenation escapes the base directory"),
    ] {
        for (kind, source, option) in [
            ("bind", data.to_str().unwrap(), "rbind"),
            ("overlay", "overlay", &*layers),
        ] {
            let bundle = Bundle::new(&["true"]).add_mount(json!({
                "destination": "/part", "type": kind, "source": source,
                "options": [option, format!("x-skep.subpath={part}")],
            }));
            let refused = bundle.create().unwrap_err().to_string();
            assert!(refused.contains(why), "{kind}: {refused}");
        }
    }
}

#[test]
fn a_terminal_covers_no_other_file_than_a_console() {
    for kind in ["link", "fifo"] {
        let mut bundle = Bundle::new(&["tty"]).terminal();
        let dev = bundle.dir.join("dev");
        std::fs::create_dir(&dev).unwrap();
        std::os::unix::fs::symlink("pts/ptmx", dev.join("ptmx")).unwrap();
        let console = dev.join("console");
        match kind {
            "link" => std::os::unix::fs::symlink("/etc/passwd", &console).unwrap(),
            _ => rustix::fs::mknodat(
                rustix::fs::CWD,
                &console,
                rustix::fs::FileType::Fifo,
                rustix::fs::Mode::from_raw_mode(0o600),
                0,
            )
            .unwrap(),
        }
        bundle.config["mounts"][1] = json!({
            "destination": "/dev", "type": "bind", "source": dev, "options": ["rbind", "rprivate"],
        });
        let refused = bundle.create().unwrap_err().to_string();
        assert!(refused.contains("bind /dev/console"), "{kind}: {refused}");
    }
}

#[test]
fn the_working_directory_is_made_and_must_be_reachable() {
    let outcome = Bundle::new(&["pwd"])
        .set("/process/cwd", "/made/deep".into())
        .run();
    assert_eq!(outcome.stdout, "/made/deep\n");
    let bundle = Bundle::new(&["pwd"])
        .set("/process/cwd", "/closed".into())
        .set("/process/user", json!({ "uid": 1000, "gid": 1000 }))
        .set("/process/capabilities", json!({}));
    fs::create_dir(bundle.rootfs().join("closed")).unwrap();
    fs::set_permissions(
        bundle.rootfs().join("closed"),
        std::os::unix::fs::PermissionsExt::from_mode(0o700),
    )
    .unwrap();
    let error = bundle.create().unwrap_err().to_string();
    assert!(
        error.contains("chdir to cwd (\"/closed\") set in config.json failed: permission denied"),
        "{error}"
    );
}
