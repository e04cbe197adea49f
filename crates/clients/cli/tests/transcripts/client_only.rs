//! The command line without a daemon sets up an ARM64 server. A script stands in for `ssh`, and keeps what is uploaded.

use std::process::Command;

/// Ends the setup at the step after the upload.
const SETUP: &str = r#"
mkdir tools release
cat >tools/ssh <<'END'
#!/bin/sh
case $* in
*' sh facts') printf 'skep-output\nsystem=Linux\nmachine=aarch64\nsystemd=yes\n' ;;
*' sh install '*) cat >"$HOME/uploaded"; echo skep-output ;;
*) echo 'the test ends here' >&2; exit 1 ;;
esac
END
chmod +x tools/ssh
printf '\177ELF%14s\267\0' '' >"release/$PROGRAM"
printf '\177ELF%14s\076\0' '' >x86
ssh-keygen -q -t ed25519 -N '' -f key
(cd release; sha256sum "$PROGRAM" >SHA256SUMS; ssh-keygen -q -Y sign -n skep-release -f ../key SHA256SUMS)"#;
const RELEASE: &str =
    r#"export SKEP_RELEASE_URL=file://$PWD/release SKEP_RELEASE_KEY="$(cat key.pub)""#;

#[test]
fn a_server_gets_only_a_named_or_signed_program_for_its_architecture() {
    let dir = tempfile::tempdir().unwrap();
    let sh = |script: &str| {
        let output = Command::new("sh")
            .args([
                "-ec",
                &format!("exec 2>&1; PATH=$PWD/tools:$PATH\n{script}"),
            ])
            .current_dir(&dir)
            .env("HOME", dir.path())
            .env_remove("DOCKER_CONFIG")
            .env("SKEP", env!("CARGO_BIN_EXE_skep-cli"))
            .env(
                "PROGRAM",
                concat!("skep-", env!("CARGO_PKG_VERSION"), "-linux-aarch64"),
            )
            .output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    assert_eq!(sh(SETUP), "");
    let tampered = format!("{RELEASE}; echo >>release/$PROGRAM");
    for (before, flags, expected, uploads) in [
        (
            "",
            "",
            "Name a skep for Linux on aarch64 with --program",
            false,
        ),
        (
            "",
            "--program x86",
            "it is aarch64, and x86 is for x86_64",
            false,
        ),
        ("", "--program release/$PROGRAM", "the test ends here", true),
        (RELEASE, "", "the test ends here", true),
        (&tampered, "", "does not have its signed checksum", false),
    ] {
        let output = sh(&format!(
            "{before}\n\"$SKEP\" swarm init {flags} ssh://server"
        ));
        assert!(output.contains(expected), "{before} {flags}: {output}");
        let upload = sh("[ -e uploaded ]; cmp uploaded release/$PROGRAM; rm uploaded; echo same");
        assert_eq!(upload, if uploads { "same\n" } else { "" }, "{output}");
    }
    let help = sh(r#""$SKEP" --help"#);
    assert!(
        help.contains("Common Commands") && !help.contains("playground"),
        "{help}"
    );
}
