//! `POST /containers/{id}/forward`: the connection becomes one to a TCP port of the container.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpStream};
use std::num::NonZeroU16;
use std::time::Duration;

use skep_netlink::Netns;

use super::attach;
use super::call::{Call, Response};
use super::error::{ApiError, Result};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

pub fn port_of(call: &Call) -> Result<NonZeroU16> {
    call.query
        .number("port")
        .ok_or_else(|| ApiError::invalid("port must be a number from 1 to 65535"))
}

pub async fn to_container(call: Call, id: &str) -> Result<Response> {
    let (engine, port) = (&call.api.engine, port_of(&call)?);
    let status = engine.watch_container(id)?;
    let pid = status.borrow().pid;
    // Checked again, because the pid of a container that has exited may be reused.
    let namespace = Netns::open(format!("/proc/{pid}/ns/net").as_ref())
        .ok()
        .flatten();
    let namespace = namespace.filter(|_| status.borrow().pid == pid);
    let namespace =
        namespace.ok_or_else(|| ApiError::unavailable(format!("container {id} is not running")))?;
    let connected = async {
        let connect = move || {
            namespace
                .run(|| connect(port.get()))
                .map_err(io::Error::other)?
        };
        tokio::net::TcpStream::from_std(skep_async::spawn_blocking(connect).await??)
    };
    match connected.await {
        Ok(stream) => Ok(attach::relay(call, stream)),
        Err(error) => Err(ApiError::unavailable(format!(
            "connect to port {port}: {error}"
        ))),
    }
}

/// Tries each address of the current network namespace, since a server may listen on only one of them.
fn connect(port: u16) -> io::Result<TcpStream> {
    let own = nix::ifaddrs::getifaddrs()?
        .filter_map(|it| Some(it.address?.as_sockaddr_in()?.ip().into()));
    let others = own
        .filter(|it: &IpAddr| !it.is_loopback())
        .chain([Ipv6Addr::LOCALHOST.into()]);
    let to = |address: IpAddr| TcpStream::connect_timeout(&(address, port).into(), CONNECT_TIMEOUT);
    let stream = to(Ipv4Addr::LOCALHOST.into())
        .or_else(|error| others.map(to).find_map(io::Result::ok).ok_or(error))?;
    stream.set_nodelay(true)?;
    stream.set_nonblocking(true)?;
    Ok(stream)
}
