//! Network links of a lab, made by the program `ip`.

use std::process::Command;

use anyhow::{Context, Result, bail};

/// The range that RFC 2544 sets apart for tests: it contains none of Docker's pools.
pub(crate) const NETWORK: [u8; 2] = [198, 18];
/// This machine's end of the cable to the switch of a lab.
pub(crate) fn outer(name: &str) -> String {
    format!("{name}o")
}

pub(crate) fn ip(args: &[&str]) -> Result<()> {
    run("ip", args)
}

/// Limits what a device of a namespace sends, such as to `1gbit`.
pub(crate) fn limit_rate(namespace: &str, device: &str, rate: &str) -> Result<()> {
    let limit = [
        "-n", namespace, "qdisc", "replace", "dev", device, "root", "tbf", "rate", rate, "burst",
        "512kb", "latency", "50ms",
    ];
    run("tc", &limit)
}

fn run(program: &str, args: &[&str]) -> Result<()> {
    let output = Command::new(program)
        .args(args)
        .output()
        .with_context(|| format!("start {program} (Debian: iproute2)"))?;
    if !output.status.success() {
        bail!(
            "{program} {}: {}",
            args.join(" "),
            String::from_utf8_lossy(&output.stderr).trim()
        );
    }
    Ok(())
}
