//! `skep dashboard`: a single-user dashboard on localhost.

use std::io::{IsTerminal as _, Write as _};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use skep_cli::{Context, Matches};
use skep_client::{CliError, Client};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

use crate::dashboard::Dashboard;
use crate::keys::LinkKeys;

/// Programs that open a page in the browser.
const OPENERS: [&str; 3] = ["xdg-open", "wslview", "open"];

/// A single-user dashboard on a loopback address.
#[derive(Debug)]
pub struct LocalDashboard {
    listener: TcpListener,
    port: u16,
    keys: Arc<LinkKeys>,
    dashboard: Dashboard,
}

impl LocalDashboard {
    /// Binds a port, or a free one for 0. `config` is the user's configuration directory.
    pub async fn bind(client: Client, config: PathBuf, port: u16) -> std::io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
        let port = listener.local_addr()?.port();
        let keys = Arc::new(LinkKeys::new(port));
        let dashboard = Dashboard::of_one(client, keys.clone(), config);
        Ok(Self {
            listener,
            port,
            keys,
            dashboard,
        })
    }

    /// Creates a one-time link and invalidates the previous one.
    pub fn link(&self) -> String {
        let key = self.keys.renew_link();
        format!("http://127.0.0.1:{}/?key={key}", self.port)
    }

    /// Serves it until the future is dropped.
    pub async fn serve(&self) {
        loop {
            match self.listener.accept().await {
                Ok((io, peer)) => {
                    let _ = io.set_nodelay(true);
                    skep_async::spawn(self.dashboard.clone().connection(Box::new(io), peer.ip()));
                }
                // Too many open files: others may close theirs.
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    }
}

pub(crate) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    // Report an unreachable daemon in the terminal, not later in the page.
    context.client.ping().await?;
    let port = match matches.text("port") {
        "" => 0,
        port => port
            .parse()
            .map_err(|_| CliError::bad_flag(port, "-p, --port", "invalid port number"))?,
    };
    let page = LocalDashboard::bind(context.client.another(), context.config_dir.clone(), port)
        .await
        .map_err(|error| CliError::new(format!("listen on 127.0.0.1:{port}: {error}")))?;
    let first = page.link();
    print_line(&format!("{first}\n"));
    let mut is_asking = std::io::stdin().is_terminal();
    print_line(match is_asking {
        true => "The link works once. Press Enter for a new link, or Ctrl-C to stop.",
        false => "The link works once. Press Ctrl-C to stop.",
    });
    if !matches.flag("no-open") && has_screen() {
        open_browser(&first);
    }
    let serving = page.serve();
    tokio::pin!(serving);
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    let mut terminate = signal(SignalKind::terminate())?;
    loop {
        tokio::select! {
            () = &mut serving => return Ok(()),
            line = lines.next_line(), if is_asking => match line {
                Ok(Some(_)) => print_line(&format!("{}\n", page.link())),
                _ => is_asking = false,
            },
            _ = tokio::signal::ctrl_c() => return Ok(()),
            _ = terminate.recv() => return Ok(()),
        }
    }
}

/// Prints a line. Errors are ignored: the dashboard keeps running after standard output is closed.
fn print_line(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

/// Whether a display is available for a browser.
fn has_screen() -> bool {
    let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    cfg!(target_os = "macos")
        || ["DISPLAY", "WAYLAND_DISPLAY", "WSL_DISTRO_NAME"]
            .iter()
            .any(|name| is_set(name))
}

/// Opens the page; where no program can, the link is there to click on.
fn open_browser(link: &str) {
    for opener in OPENERS {
        let started = std::process::Command::new(opener)
            .arg(link)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        if let Ok(mut child) = started {
            // Some openers last as long as the browser.
            std::thread::spawn(move || child.wait());
            return;
        }
    }
}
