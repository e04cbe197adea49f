//! rsync between two hosts of a lab, over OpenSSH with its default cipher.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};
use skep_testkit::{ChildGuard, Host, eventually, tool};

/// sshd needs a user and a folder in `/run`, so it gets a mount namespace.
const SERVER: &str = r#"
ssh-keygen -q -t ed25519 -N '' -f key
echo "$TARGET $(cat key.pub)" >known_hosts
printf 'root:*:0:0::%s:/bin/sh\nsshd:*:100:65534::/run/sshd:/bin/false\n' "$PWD" >passwd
cat >sshd_config <<END
ListenAddress $TARGET
HostKey $PWD/key
AuthorizedKeysFile $PWD/key.pub
AuthenticationMethods publickey
StrictModes no
LogLevel ERROR
SetEnv PATH=$PATH LD_LIBRARY_PATH=$LD_LIBRARY_PATH
END
exec unshare --mount sh -ec 'mount --bind passwd /etc/passwd; mount -t tmpfs tmpfs /run; mkdir -m 755 /run/sshd
  exec "$PACKAGES/usr/sbin/sshd" -D -e -f "$PWD/sshd_config"'
"#;

const ENVIRONMENT: &str = r#"
export PATH="$PACKAGES/usr/bin:/usr/sbin:/usr/bin" LD_LIBRARY_PATH="$PACKAGES/usr/lib/x86_64-linux-gnu"
export RSYNC_RSH='ssh -F none -i key -o IdentityAgent=none -o BatchMode=yes -o UserKnownHostsFile=known_hosts'
"#;

pub struct Rsync<'a> {
    source: &'a Host,
    target: &'a Host,
    _server: ChildGuard,
}

impl<'a> Rsync<'a> {
    pub fn start(source: &'a Host, target: &'a Host) -> Result<Self> {
        fs::create_dir(target.dir.join("ssh"))?;
        let rsync = Self {
            source,
            target,
            _server: ChildGuard(shell(target, target, SERVER).spawn()?),
        };
        eventually("sshd answers", || {
            let version = rsync.run("$RSYNC_RSH $TARGET rsync --version", &[]);
            version.map_err(|error| error.to_string())
        });
        Ok(rsync)
    }

    /// Returns when the copy is on the target's disk.
    pub fn copy(&self, from: &Path, to: &Path) -> Result<()> {
        // The hosts share one file system, so the sync needs no second login.
        let script = r#"rsync -aHAXS --numeric-ids --timeout 600 "$1/" "$TARGET:$2"; sync -f "$2""#;
        self.run(script, &[from, to]).map(drop)
    }

    /// A line for each file whose content or metadata differs.
    pub fn differences(&self, one: &Path, other: &Path) -> Result<String> {
        let script = r#"rsync -aHAX --dry-run --checksum --delete --itemize-changes "$1/" "$2""#;
        self.run(script, &[one, other])
    }

    fn run(&self, script: &str, args: &[&Path]) -> Result<String> {
        let output = shell(self.source, self.target, script)
            .args(args)
            .output()?;
        ensure!(output.status.success(), "{script}: {output:?}");
        Ok(String::from_utf8(output.stdout)?)
    }
}

fn shell(host: &Host, target: &Host, script: &str) -> Command {
    let packages = std::env::var_os("SKEP_RSYNC").map_or_else(|| tool("rsync"), PathBuf::from);
    let mut command = host.inside("sh");
    command
        .args(["-ec", &format!("{ENVIRONMENT}{script}"), "sh"])
        .current_dir(target.dir.join("ssh"))
        .env("PACKAGES", packages)
        .env("TARGET", target.address.to_string());
    command
}
