//! Images of unusual shapes run as they do with dockerd.

use super::{IMAGE, site};

#[test]
fn mounts_work_at_dangling_links() {
    let site = site();
    let host = &site.lab.hosts[0];
    let links = site.lab.dir().join("links");
    std::fs::create_dir_all(links.join("etc")).expect("a folder");
    for (link, target) in [
        ("etc/resolv.conf", "../run/resolve/stub.conf"),
        ("etc/hosts", "hosts"),
        ("etc/localtime", "../usr/share/zoneinfo/UTC"),
        ("data", "/srv/app/data"),
    ] {
        std::os::unix::fs::symlink(target, links.join(link)).expect("a link");
    }
    let steps = format!("FROM {IMAGE}\nCOPY . /\nRUN grep localhost /etc/hosts\n");
    std::fs::write(links.join("Dockerfile"), steps).expect("a file");
    let context = links.to_str().expect("a path");
    host.docker(&["build", "-t", "links", context]).ok();

    let file = site.lab.dir().join("zone");
    std::fs::write(&file, "zone\n").expect("a file");
    let file = file.to_str().expect("a path");
    let bind = format!("--volume={file}:/etc/localtime:ro");
    let script = "cat /etc/localtime /srv/app/data/zone; test -f /etc/resolv.conf && ls -A /run";
    let create = ["create", "--name=app", "--tmpfs=/run", "-v=data:/data"];
    host.docker(&[&create[..], &[&bind, "links", "sh", "-c", script]].concat())
        .ok();
    host.docker(&["cp", file, "app:/data/"]).ok();
    assert_eq!(host.docker(&["start", "-a", "app"]).ok(), "zone\nzone");
}
