//! One server: started from the state that was kept after its first boot, rebooted, ended.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};

use crate::disk::{self, home};
use crate::emulator::{self, Machine, free_port, overlay};
use crate::here;
use crate::kernel;
use crate::processor::Processor;
use crate::qmp;
use crate::ssh::Ssh;

/// A boot, and what an emulated one takes at most.
const BOOT_TIMEOUT: Duration = Duration::from_secs(900);
/// The same with KVM, where it takes some seconds.
const KVM_BOOT_TIMEOUT: Duration = Duration::from_secs(120);
/// Between two looks at something that takes its time.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub struct Server {
    name: String,
    pub dir: PathBuf,
    pub processor: Processor,
    /// Kernel parameters of its own.
    boot: String,
}

impl Server {
    /// The server of this name, whether it runs or not.
    pub fn named(name: &str, processor: Processor) -> Self {
        let dir = home().join("servers").join(name);
        Self {
            name: name.to_owned(),
            dir,
            processor,
            boot: String::new(),
        }
    }

    /// The same with kernel parameters of its own.
    pub fn booted_with(mut self, parameters: &str) -> Self {
        parameters.clone_into(&mut self.boot);
        self
    }

    pub fn ssh(&self) -> Ssh {
        Ssh::new(&self.dir)
    }

    /// Starts it, unless it runs. `peer` is the server at the other end of its second network card, and
    /// which address of theirs it has.
    pub fn up(&self, peer: Option<(&Self, u8)>) -> Result<()> {
        if emulator::pid(&self.dir)
            .or_else(|| here::init(&self.dir))
            .is_some()
        {
            return Ok(());
        }
        disk::make(self.processor)?;
        if here::is_wanted() {
            here::start(
                &self.dir,
                &self.name,
                peer.map(|(peer, n)| (peer.dir.as_path(), n)),
            )?;
            return self.wait_until_booted();
        }
        let (machine, state) = keep_state(Machine::new(self.processor, &self.boot))?;
        std::fs::create_dir_all(&self.dir)?;
        let disk = self.dir.join("disk.qcow2");
        overlay(&disk, &state.with_extension("qcow2"), "qcow2")?;
        let incoming = format!("exec:cat {}", state.display());
        let lan = peer.map(|(peer, _)| peer.dir.as_path());
        machine.start(&self.dir, &disk, lan, &["-incoming".to_owned(), incoming])?;
        self.wait_for("query-status", |state| state != "inmigrate")?;
        self.execute("cont", &json!({}))?;
        self.wait_for_answer(BOOT_TIMEOUT)?;
        self.set_identity(peer.map_or(1, |(_, number)| number))
    }

    fn wait_until_booted(&self) -> Result<()> {
        let begun = Instant::now();
        while self
            .ssh()
            .ask("systemctl is-system-running --wait | grep -E 'running|degraded'")
            .is_err()
        {
            if begun.elapsed() > BOOT_TIMEOUT {
                bail!("{} does not start: {}", self.name, self.console());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Servers that begin with one state must not go on with one clock, one source of random numbers and
    /// one name.
    fn set_identity(&self, number: u8) -> Result<()> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs_f64();
        let mut seed = [0; 32];
        std::io::Read::read_exact(&mut std::fs::File::open("/dev/urandom")?, &mut seed)?;
        let name = &self.name;
        self.ssh().ask(&format!(
            "set -e; date -s @{now:.2} >/dev/null
             python3 -c 'import fcntl, os
f = os.open(\"/dev/urandom\", os.O_WRONLY); os.write(f, bytes({seed:?})); fcntl.ioctl(f, 0x5207)'
             echo {name} >/etc/hostname; hostname {name}
             printf '127.0.0.1 localhost\\n127.0.1.1 %s\\n' {name} >/etc/hosts
             printf '[Match]\\nName=eth1\\n[Link]\\nMACAddress=52:54:00:00:02:%02x\\n[Network]\\nAddress=192.0.2.%d/24\\n' \
               {number} {number} >/etc/systemd/network/20-peers.network
             networkctl reload; networkctl reconfigure eth1
             /lib/systemd/systemd-networkd-wait-online -i eth1 --timeout 30"
        ))?;
        Ok(())
    }

    /// Opens a port of it to this machine's loopback; where.
    pub fn forward(&self, port: u16) -> Result<String> {
        if here::init(&self.dir).is_some() {
            bail!("a server in namespaces has no ports here: use 'run curl'");
        }
        let here = format!("127.0.0.1:{}", free_port()?);
        let line = format!("hostfwd_add n tcp:{here}-:{port}");
        let answer = self.execute("human-monitor-command", &json!({"command-line": line}))?;
        match answer.as_str() {
            Some("") | None => Ok(here),
            Some(error) => bail!("{}", error.trim()),
        }
    }

    /// Reboots it as its administrator would, and waits until it answers.
    pub fn reboot(&self, peer: Option<(&Self, u8)>) -> Result<()> {
        if here::init(&self.dir).is_some() {
            // It may be gone before it answers.
            let _ = self.ssh().ask("systemctl reboot");
            here::wait_for_end(&self.dir, BOOT_TIMEOUT)?;
            here::stop(&self.dir)?;
            return self.up(peer);
        }
        const BOOT_ID: &str = "cat /proc/sys/kernel/random/boot_id";
        let before = self.ssh().ask(BOOT_ID)?;
        // It may hang up before it answers.
        let _ = self.ssh().ask("systemctl reboot");
        self.ssh().hang_up();
        let begun = Instant::now();
        while begun.elapsed() < BOOT_TIMEOUT {
            self.wait_for_answer(BOOT_TIMEOUT)?;
            if self.ssh().ask(BOOT_ID).is_ok_and(|id| id != before) {
                return Ok(());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        bail!("{} does not reboot", self.name)
    }

    /// Ends it. What was changed in it is lost.
    pub fn down(&self) -> Result<()> {
        if emulator::pid(&self.dir).is_some() {
            self.ssh().hang_up();
            // It may be gone before it answers.
            let quit = self.execute("quit", &json!({}));
            self.wait_for_end().or_else(|late| quit.and(Err(late)))?;
        }
        here::stop(&self.dir)?;
        match std::fs::remove_dir_all(&self.dir) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }

    fn execute(&self, command: &str, arguments: &Value) -> Result<Value> {
        qmp::execute(&self.dir.join("qmp"), command, arguments)
    }

    /// Waits until the emulator's answer has a status that will do.
    fn wait_for(&self, question: &str, will_do: impl Fn(&str) -> bool) -> Result<()> {
        let begun = Instant::now();
        while begun.elapsed() < BOOT_TIMEOUT {
            let answer = self.execute(question, &json!({}))?;
            match answer["status"].as_str() {
                Some("failed") => bail!("{question}: {answer}"),
                Some(status) if will_do(status) => return Ok(()),
                _ => std::thread::sleep(POLL_INTERVAL),
            }
        }
        bail!("{question} takes too long")
    }

    fn wait_for_answer(&self, most: Duration) -> Result<()> {
        let begun = Instant::now();
        while begun.elapsed() < most {
            if emulator::pid(&self.dir).is_none() {
                bail!("the emulator ended: {}", self.console());
            }
            if self.ssh().answers() {
                return Ok(());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        bail!("{} does not answer: {}", self.name, self.console())
    }

    fn wait_for_end(&self) -> Result<()> {
        let begun = Instant::now();
        while emulator::pid(&self.dir).is_some() {
            if begun.elapsed() > Duration::from_secs(30) {
                bail!("{} does not end", self.name);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// The last that it wrote on its console.
    fn console(&self) -> String {
        let bytes = std::fs::read(self.dir.join("console")).unwrap_or_default();
        let last = &bytes[bytes.len().saturating_sub(1500)..];
        String::from_utf8_lossy(last).into_owned()
    }
}

/// The state after the first boot of such a machine, made if it is missing. An emulated machine takes the place
/// of one that does not boot with KVM.
fn keep_state(machine: Machine) -> Result<(Machine, PathBuf)> {
    match boot_first(&machine) {
        Err(death) if machine.has_kvm() => {
            let machine = machine.emulated(&death)?;
            let state = boot_first(&machine)?;
            Ok((machine, state))
        }
        state => Ok((machine, state?)),
    }
}

fn boot_first(machine: &Machine) -> Result<PathBuf> {
    let folder = machine.processor.folder();
    let state = folder.join(machine.state());
    let name = format!("{}-{}", machine.processor.name(), machine.state());
    let _lock = disk::lock(&name)?;
    if state.exists() {
        return Ok(state);
    }
    if !folder.join("vmlinux").exists() {
        kernel::unpack(&folder.join("vmlinuz"), &folder.join("vmlinux"))?;
    }
    let first = Server::named(&format!("first-{}", std::process::id()), machine.processor);
    std::fs::create_dir_all(&first.dir)?;
    let disk = state.with_extension("qcow2");
    overlay(&disk, &folder.join("disk.img"), "raw")?;
    machine.start(&first.dir, &disk, None, &[])?;
    let most = if machine.has_kvm() {
        KVM_BOOT_TIMEOUT
    } else {
        BOOT_TIMEOUT
    };
    if let Err(death) = first.wait_for_answer(most) {
        first.down()?;
        let _ = std::fs::remove_file(disk);
        return Err(death);
    }
    let settle = "systemctl is-system-running --wait; sync; echo 3 >/proc/sys/vm/drop_caches";
    first.ssh().ask(settle)?;
    save(&first, &state.with_extension("part"))?;
    first.down()?;
    std::fs::rename(state.with_extension("part"), &state).context("keep the state")?;
    Ok(state)
}

/// Writes all that a server knows into a file.
fn save(server: &Server, file: &Path) -> Result<()> {
    server.execute("stop", &json!({}))?;
    let fast = json!({"max-bandwidth": 1_u64 << 33});
    server.execute("migrate-set-parameters", &fast)?;
    let into = format!("exec:cat >{}", file.display());
    server.execute("migrate", &json!({"uri": into}))?;
    server.wait_for("query-migrate", |status| status == "completed")
}
