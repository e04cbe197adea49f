//! The scripts that run on the server when a package is installed or removed.

use anyhow::Result;

use crate::{file, files};

/// The files of shared functions. Each replaces the line that sources it.
const SHARED: [&str; 2] = ["service.sh", "download.sh"];

/// Reads a script of `files/`, and inserts the shared functions.
pub fn script(name: &str) -> Result<String> {
    let mut script = String::from_utf8(file(name)?)?;
    for shared in SHARED {
        let functions = String::from_utf8(file(shared)?)?;
        script = script.replace(&format!(". ./{shared}\n"), &functions);
    }
    Ok(script)
}

/// The script of a package for an event, such as `postinst`, if there is one.
pub fn script_for(package: &str, occasion: &str) -> Result<Option<String>> {
    let name = format!("{package}.{occasion}");
    let exists = files().join(&name).exists();
    exists.then(|| script(&name)).transpose()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    #[test]
    fn only_links_into_a_data_root_of_skep_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let steps = r#"
            mkdir -p docker/volumes docker/containers/b "a [disk]/volumes/ours" other/volumes/theirs
            touch "a [disk]/engine.lock"
            for path in volumes/ours containers/a containers/b/b-json.log; do ln -s "$PWD/a [disk]/$path" docker/$path; done
            ln -s "$PWD/skep/volumes/purged" "$PWD/other/volumes/theirs" docker/volumes
            unlink_data "$PWD/docker"
            test -d "a [disk]/volumes/ours"
            find docker -type l"#;
        let script = super::script("service.sh").unwrap() + steps;
        let output = Command::new("sh")
            .args(["-ec", &script])
            .current_dir(&dir)
            .output()
            .unwrap();
        assert_eq!(output.stdout, b"docker/volumes/theirs\n", "{output:?}");
    }
}
