//! Datagrams: sends each response from the address that its request has reached.
//!
//! A machine often has several IPv6 addresses, and prefers a temporary one as the source. A client
//! drops a response from there. Other systems than Linux still choose the source by themselves.

use std::{io, net::SocketAddr};

use tokio::net::UdpSocket;

/// The UDP socket of a server.
pub(super) struct Datagrams {
    socket: UdpSocket,
    #[cfg(target_os = "linux")]
    tells_local: bool,
}

/// Both ends of a request.
#[derive(Clone, Copy)]
pub(super) struct AddressPair {
    /// The client, as the socket names it.
    remote: SocketAddr,
    #[cfg(target_os = "linux")]
    local: Option<std::net::Ipv6Addr>,
}

impl Datagrams {
    pub(super) fn new(socket: UdpSocket) -> Self {
        Self {
            #[cfg(target_os = "linux")]
            tells_local: linux::ask_for_local(&socket),
            socket,
        }
    }

    pub(super) async fn receive(&self, buffer: &mut [u8]) -> io::Result<(usize, AddressPair)> {
        #[cfg(target_os = "linux")]
        if self.tells_local {
            return linux::receive(&self.socket, buffer).await;
        }
        let (length, remote) = self.socket.recv_from(buffer).await?;
        let addresses = AddressPair {
            remote,
            #[cfg(target_os = "linux")]
            local: None,
        };
        Ok((length, addresses))
    }

    pub(super) async fn respond(&self, bytes: &[u8], addresses: AddressPair) -> io::Result<usize> {
        #[cfg(target_os = "linux")]
        if let SocketAddr::V6(remote) = addresses.remote
            && let Some(local) = addresses.local
        {
            return linux::send(&self.socket, bytes, local, remote).await;
        }
        self.socket.send_to(bytes, addresses.remote).await
    }
}

impl AddressPair {
    /// The same on each kind of socket, because it identifies a retransmission.
    pub(super) const fn client(self) -> SocketAddr {
        match self.remote.ip().to_canonical() {
            ip if ip.is_ipv4() => SocketAddr::new(ip, self.remote.port()),
            _ => self.remote,
        }
    }
}

#[cfg(target_os = "linux")]
mod linux {
    use std::{
        io::{self, IoSlice, IoSliceMut},
        net::{Ipv6Addr, SocketAddr, SocketAddrV6},
        os::fd::AsRawFd as _,
    };

    use nix::{
        libc::{in6_addr, in6_pktinfo},
        sys::socket::{
            ControlMessage, ControlMessageOwned, MsgFlags, SockaddrIn6, recvmsg, sendmsg,
            setsockopt, sockopt::Ipv6RecvPacketInfo,
        },
    };
    use tokio::{io::Interest, net::UdpSocket};

    use super::AddressPair;

    /// Returns whether datagrams now come with their local address. A socket for IPv4 refuses.
    pub(super) fn ask_for_local(socket: &UdpSocket) -> bool {
        setsockopt(socket, Ipv6RecvPacketInfo, &true).is_ok()
    }

    pub(super) async fn receive(
        socket: &UdpSocket,
        buffer: &mut [u8],
    ) -> io::Result<(usize, AddressPair)> {
        let try_receive = || {
            let mut parts = [IoSliceMut::new(buffer)];
            let mut control = nix::cmsg_space!(in6_pktinfo);
            let flags = MsgFlags::empty();
            let message =
                recvmsg::<SockaddrIn6>(socket.as_raw_fd(), &mut parts, Some(&mut control), flags)?;
            let remote = SocketAddr::V6(message.address.ok_or(io::ErrorKind::InvalidData)?.into());
            let reached = message.cmsgs()?.find_map(|control| match control {
                ControlMessageOwned::Ipv6PacketInfo(info) => Some(info.ipi6_addr.s6_addr),
                _ => None,
            });
            // A group is no source, and neither is a broadcast address of IPv4.
            let is_source = |ip: &Ipv6Addr| !ip.is_multicast() && ip.to_ipv4_mapped().is_none();
            let local = reached.map(Ipv6Addr::from).filter(is_source);
            Ok((message.bytes, AddressPair { remote, local }))
        };
        socket.async_io(Interest::READABLE, try_receive).await
    }

    pub(super) async fn send(
        socket: &UdpSocket,
        bytes: &[u8],
        local: Ipv6Addr,
        remote: SocketAddrV6,
    ) -> io::Result<usize> {
        let ipi6_addr = in6_addr { s6_addr: local.octets() };
        let source = in6_pktinfo { ipi6_addr, ipi6_ifindex: remote.scope_id() };
        let try_send = || {
            Ok(sendmsg(
                socket.as_raw_fd(),
                &[IoSlice::new(bytes)],
                &[ControlMessage::Ipv6PacketInfo(&source)],
                MsgFlags::empty(),
                Some(&SockaddrIn6::from(remote)),
            )?)
        };
        socket.async_io(Interest::WRITABLE, try_send).await
    }
}
