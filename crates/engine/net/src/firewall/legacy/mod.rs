//! The host's own firewall if `iptables` does not use nf_tables (`iptables-legacy`). Its rules are read
//! and written by the program itself, since that keeps the lock that its other users wait for. The
//! desired rules are the same as in [`super::iptables`].

mod filter;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use skep_files::FileError;
use skep_netlink::nft::{ExistingRule, Policy, Verdict};

use self::filter::Filter;
use super::iptables::{CHAIN, ForwardChainSpec, JUMP, USER};
use crate::error::NetError;

/// Where administrators' programs are, in the order of most hosts' `PATH`.
const FOLDERS: [&str; 6] = [
    "/usr/local/sbin",
    "/usr/sbin",
    "/sbin",
    "/usr/local/bin",
    "/usr/bin",
    "/bin",
];
/// How many seconds the program waits for others that change the tables.
const LOCK_TIMEOUT_SECONDS: &str = "5";

/// `iptables`, or `ip6tables`, of the legacy kind.
#[derive(Debug)]
pub(crate) struct LegacyTables {
    /// One program for all commands: its first argument is the command's name.
    program: PathBuf,
    name: &'static str,
    filter: Filter,
}

impl LegacyTables {
    /// None where the host's `iptables` writes to nf_tables, where there is none, and where the kernel
    /// has no tables for it. To be called in the host's namespace.
    pub fn find(v4: bool) -> Option<LegacyTables> {
        let name = if v4 { "iptables" } else { "ip6tables" };
        let mut tables = LegacyTables {
            program: legacy_program(name)?,
            name,
            filter: Filter::default(),
        };
        match tables.run(&["-w", LOCK_TIMEOUT_SECONDS, "-S"]) {
            Ok(output) => {
                tables.filter = Filter::parse(&String::from_utf8_lossy(&output.stdout));
                Some(tables)
            }
            Err(error) => {
                tracing::debug!(%error, "this kernel has no tables for iptables-legacy");
                None
            }
        }
    }

    /// Whether the host's `iptables` is of the legacy kind, whatever the kernel has.
    pub fn are_in_use() -> bool {
        legacy_program("iptables").is_some()
    }

    /// Whether the chain drops what no rule decides.
    pub fn is_closed(&self) -> bool {
        self.filter.is_closed
    }

    /// Brings the chain to what is wanted.
    pub fn complement(&self, wanted: &ForwardChainSpec<'_>) -> Result<(), NetError> {
        let change = self.filter.change_to(wanted);
        self.write(&change)
    }

    /// Sets what the chain does with packets that no rule decides.
    pub fn set_policy(&self, policy: Policy) -> Result<(), NetError> {
        let policy = match policy {
            Policy::Drop => "DROP",
            Policy::Accept => "ACCEPT",
        };
        let arguments = ["-w", LOCK_TIMEOUT_SECONDS, "-P", CHAIN, policy];
        self.run(&arguments).map(drop)
    }

    /// Removes what only a running daemon needs: its rules, the jump, and `DOCKER-USER` if it is empty.
    pub fn remove_rules(&self, owner: &str) -> Result<(), NetError> {
        let filter = &self.filter;
        let mut change = filter.removal_of(|rule| rule.comment == owner || rule.comment == JUMP);
        let user = filter.rules.get(USER);
        let leads_there = |rule: &ExistingRule| {
            rule.comment != JUMP && rule.verdict == Some(Verdict::Jump(USER.to_owned()))
        };
        if user.is_some_and(Vec::is_empty) && !filter.rules.values().flatten().any(leads_there) {
            change.push(format!("-X {USER}"));
        }
        self.write(&change)
    }

    fn run(&self, arguments: &[&str]) -> Result<Output, NetError> {
        let output = Command::new(&self.program)
            .arg(self.name)
            .args(arguments)
            .stdin(Stdio::null())
            .output();
        output
            .and_then(succeeded)
            .map_err(|source| self.failed(source))
    }

    /// Makes all changes at once, or none.
    fn write(&self, change: &[String]) -> Result<(), NetError> {
        if change.is_empty() {
            return Ok(());
        }
        let text = format!("*filter\n{}\nCOMMIT\n", change.join("\n"));
        let restore = || {
            let mut child = Command::new(&self.program)
                .arg(format!("{}-restore", self.name))
                .args(["-w", LOCK_TIMEOUT_SECONDS, "--noflush"])
                .stdin(Stdio::piped())
                .stdout(Stdio::null())
                .stderr(Stdio::piped())
                .spawn()?;
            if let Some(mut stdin) = child.stdin.take() {
                stdin.write_all(text.as_bytes())?;
            }
            child.wait_with_output().and_then(succeeded)
        };
        restore().map(drop).map_err(|source| self.failed(source))
    }

    fn failed(&self, source: io::Error) -> NetError {
        FileError::on("change the host's firewall with", &self.program)(source).into()
    }
}

/// What the host runs by this name, if it is of the legacy kind.
fn legacy_program(name: &str) -> Option<PathBuf> {
    let mut paths = FOLDERS.iter().map(|folder| Path::new(folder).join(name));
    let program = paths.find_map(|path| path.canonicalize().ok())?;
    let file = program.file_name()?.to_str()?;
    // Before 1.8 there was no other kind.
    let is_legacy = file.contains("legacy") || file == "xtables-multi";
    is_legacy.then_some(program)
}

fn succeeded(output: Output) -> io::Result<Output> {
    match output.status.success() {
        true => Ok(output),
        false => {
            let text = String::from_utf8_lossy(&output.stderr);
            Err(io::Error::other(text.trim().to_owned()))
        }
    }
}
