//! Forwards a local domain to the playground's first host, which serves its service over HTTPS. Browsers know that
//! names below `localhost` mean this machine.

use std::io;
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use anyhow::{Context as _, Result};
use skep_lab::Host;

/// What the web service answers by.
pub(super) const NAME: &str = "web.localhost";
const HTTPS: u16 = 443;
/// The host is on this machine.
const CONNECT: Duration = Duration::from_secs(5);

/// Listens until this process ends, and returns the address for a browser.
pub(super) fn open(host: &Host) -> Result<String> {
    // The default port may be in use, or need privileges.
    let ports = [HTTPS, 8443, 0].into_iter();
    let mut bound = ports.map(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)));
    let listener = bound.find_map(Result::ok);
    let listener = listener.context("listen on this machine for the page's domain")?;
    let port = listener.local_addr()?.port();
    let to = SocketAddr::from((host.address, HTTPS));
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            // A broken connection is left to the browser to handle.
            std::thread::spawn(move || pass_on(&client, to));
        }
    });
    Ok(match port {
        HTTPS => format!("https://{NAME}/"),
        port => format!("https://{NAME}:{port}/"),
    })
}

fn pass_on(client: &TcpStream, to: SocketAddr) -> io::Result<()> {
    let server = TcpStream::connect_timeout(&to, CONNECT)?;
    std::thread::scope(|scope| {
        scope.spawn(|| copy(client, &server));
        copy(&server, client)
    })
}

fn copy(mut from: &TcpStream, mut to: &TcpStream) -> io::Result<()> {
    let copied = io::copy(&mut from, &mut to);
    let _ = to.shutdown(Shutdown::Write);
    copied.map(drop)
}
