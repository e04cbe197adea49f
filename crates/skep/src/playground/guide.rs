//! Prints the page's address and commands to try, once the page is reachable.

use std::path::{Path, PathBuf};

use skep_lab::Cluster;

/// What is served for as long as the playground runs.
pub(super) struct Links {
    /// The page by its name.
    pub name: String,
    pub dashboard: String,
}

pub(super) fn print(cluster: &Cluster, port: u16, links: Option<&Links>) {
    let Some(first) = cluster.hosts.first() else {
        return;
    };
    println!("\nOpen http://{}:{port}/\n", first.address);
    if let Some(Links { name, dashboard }) = links {
        println!("By domain: {name} (your browser does not trust the certificate's CA)\n");
        println!("Dashboard: {dashboard}\n");
    }
    println!("In another terminal, {}:\n", what(cluster.hosts.len()));
    for line in lines(cluster) {
        println!("    {line}");
    }
    println!("\nCtrl-C removes everything.");
}

fn what(hosts: usize) -> &'static str {
    match hosts {
        1 => "scale the service",
        _ => "scale the service, drain a host, kill a host (its tasks move within seconds)",
    }
}

fn lines(cluster: &Cluster) -> Vec<String> {
    let [first, others @ ..] = cluster.hosts.as_slice() else {
        return Vec::new();
    };
    // A user who needed it for the playground also needs it for its hosts.
    let sudo = match std::env::var_os("SUDO_UID") {
        Some(_) => "sudo ",
        None => "",
    };
    let skep = format!("{sudo}{} -H {}", own_name(), first.docker_host());
    let mut lines = vec![format!("{skep} service scale web=6")];
    if let [drained, ..] = others {
        lines.push(format!(
            "{skep} node update --availability drain {}",
            drained.name
        ));
        lines.push(format!(
            "{sudo}ip -n {}-switch link set p{} down",
            cluster.name(),
            cluster.hosts.len()
        ));
    }
    lines
}

/// What to type for this program: its name where the shell finds it by that, else its path.
pub(super) fn own_name() -> String {
    let own = std::env::current_exe().unwrap_or_else(|_| PathBuf::from("skep"));
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path)
        .map(|dir| dir.join("skep"))
        .find(|file| file.is_file());
    let here = std::env::current_dir().unwrap_or_default();
    typed(&own, found.as_deref(), &here)
}

fn typed(own: &Path, found: Option<&Path>, here: &Path) -> String {
    let is_own = |file: &Path| file.canonicalize().is_ok_and(|file| file == own);
    if found.is_some_and(is_own) {
        return "skep".to_owned();
    }
    let shown = match own.strip_prefix(here) {
        Ok(below) if below.components().count() > 1 => below,
        _ => own,
    };
    shell_words::quote(&shown.to_string_lossy()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_is_named_as_a_shell_finds_it() {
        let check = |own: &str, found: Option<&str>, here: &str| {
            typed(Path::new(own), found.map(Path::new), Path::new(here))
        };
        assert_eq!(
            check("/src/target/release/skep", None, "/src"),
            "target/release/skep"
        );
        assert_eq!(check("/opt/skep", None, "/src"), "/opt/skep");
        assert_eq!(check("/opt/skep", None, "/opt"), "/opt/skep");
        assert_eq!(check("/my own/skep", None, "/src"), "'/my own/skep'");
        let shell = Path::new("/bin/sh").canonicalize().unwrap();
        let shell = shell.to_str().unwrap();
        assert_eq!(check(shell, Some("/bin/sh"), "/"), "skep");
    }
}
