//! Ordinary Debian servers in QEMU: by KVM where `/dev/kvm` can be opened, else by emulation, some ten
//! times slower. `cargo xtask vm` starts this program.

mod bench;
mod case;
mod disk;
mod emulator;
mod here;
mod kernel;
mod processor;
mod qmp;
mod server;
mod ssh;
mod switch;
mod trial;

use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use processor::Processor;
use server::Server;

const HELP: &str = "\
usage: cargo xtask vm COMMAND

  up                    starts a server: Debian with systemd, cgroup v2, AppArmor, firewalld, ufw,
                        and Debian's dockerd, all of them off at first
  run COMMAND...        runs a shell command in it, and ends with its exit code
  put FILE... FOLDER    copies files into it
  forward PORT          opens a port of it to this machine's loopback, and says where
  reboot                reboots it, and waits until it answers
  down                  ends it; what was changed in it is lost
  test [--deb FILE]... [--keep] [CASE...]
                        tries the cases of tests/skep-vm/cases, or those named, each on fresh servers
                        with the packages of target/package, or those given; --keep leaves the servers of
                        a case that fails
  bench [--deb FILE]... figures of skep and of Debian's dockerd on the same server, as ratios

The first use makes a disk from Debian's packages, boots it and keeps that state; later ones take seconds.
VM_NAME (server) tells servers apart, VM_DIR (/var/tmp/skep-vm) is where they lie, VM_MEMORY (2048) and
VM_CPUS (2) are a server's size, VM_BOOT has more kernel parameters. VM_ACCEL=tcg emulates servers where KVM
could run them, VM_ACCEL=kvm has it try. VM_ARCH=arm64 makes them ARM servers, which are always emulated.
VM_VMLINUX names a kernel to boot in place of the disk's.

With VM_HERE=1 a server is no virtual machine, but the same disk with systemd in namespaces of this machine.
That takes seconds where the processor cannot help, and shows all that does not depend on the kernel.
";

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match command(&args) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("vm: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn command(args: &[String]) -> Result<ExitCode> {
    let server = Server::named(&disk::variable("VM_NAME", "server"), Processor::wanted()?);
    let Some((verb, rest)) = args.split_first() else {
        print!("{HELP}");
        return Ok(ExitCode::SUCCESS);
    };
    match verb.as_str() {
        "up" => server.up(None)?,
        "run" => {
            server.up(None)?;
            let status = server.ssh().run(&rest.join(" "))?;
            let code = status.code().and_then(|code| u8::try_from(code).ok());
            return Ok(ExitCode::from(code.unwrap_or(1)));
        }
        "put" => {
            let (folder, files) = rest.split_last().context("put FILE... FOLDER")?;
            server.up(None)?;
            for file in files {
                server.ssh().put(file.as_ref(), folder)?;
            }
        }
        "forward" => {
            let port = rest.first().and_then(|port| port.parse().ok());
            server.up(None)?;
            println!("{}", server.forward(port.context("forward PORT")?)?);
        }
        "reboot" => server.reboot(None)?,
        "down" => server.down()?,
        "test" => return trial::run(rest),
        "bench" => return bench::run(rest),
        _ => bail!("there is no {verb:?}\n\n{HELP}"),
    }
    Ok(ExitCode::SUCCESS)
}
