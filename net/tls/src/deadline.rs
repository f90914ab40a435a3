//! Send deadline: keeps TCP from delivering data after its expiry, when a cut link returns.
//!
//! Invariant: data that has not reached the kernel at its deadline is never written. On Linux, the
//! kernel aborts a connection that still holds such data (`TCP_USER_TIMEOUT`, RFC 5482), also after
//! the end of this process. Other systems discard the data only after [`SendDeadline::reset`].

use std::{
    io::{self, IoSlice},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use socket2::SockRef;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
    time::Instant,
};

/// Linux begins its timeout with the first retransmission, which follows within this time.
const RETRANSMISSION_DELAY: Duration = Duration::from_secs(1);

/// Time after a deadline for which its timeout stays, so that the kernel has acted before.
const TIMEOUT_KEPT: Duration = Duration::from_secs(2);

/// Sets deadlines for the data of one connection.
#[derive(Clone, Debug, Default)]
pub struct SendDeadline(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// Deadline of data that the kernel does not have in full.
    pending: Option<Instant>,
    /// Whether the first write of that data was tried.
    has_begun: bool,
    /// Recent deadlines, with their timeouts.
    timeouts: Vec<(Instant, Duration)>,
    /// The timeout of the socket.
    applied: Option<Duration>,
    is_reset: bool,
}

/// A TCP stream that obeys its [`SendDeadline`].
pub(crate) struct DeadlineStream {
    tcp: TcpStream,
    deadline: SendDeadline,
}

impl SendDeadline {
    /// Limits the data that is written from now on, up to the next flush.
    pub fn set(&self, deadline: Instant) {
        let mut state = self.state();
        state.pending = Some(state.pending.map_or(deadline, |earlier| earlier.min(deadline)));
        state.has_begun = false;
    }

    /// Refuses further writes. The connection then ends with a reset, which discards unsent data.
    pub fn reset(&self) {
        self.state().is_reset = true;
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

impl DeadlineStream {
    pub(crate) const fn new(tcp: TcpStream, deadline: SendDeadline) -> Self {
        Self { tcp, deadline }
    }

    /// Gives the socket the shortest timeout of the recent deadlines.
    fn prepare_write(&self) -> io::Result<()> {
        let mut state = self.deadline.state();
        if state.pending.is_none() && state.applied.is_none() && !state.is_reset {
            return Ok(());
        }
        let now = Instant::now();
        state.is_reset |= state.pending.is_some_and(|deadline| deadline <= now);
        if state.is_reset {
            return Err(io::ErrorKind::TimedOut.into());
        }
        if let (Some(deadline), false) = (state.pending, state.has_begun) {
            state.has_begun = true;
            state.timeouts.push((deadline, timeout_within(deadline - now)));
        }
        state.timeouts.retain(|(deadline, _)| now < *deadline + TIMEOUT_KEPT);
        let shortest = state.timeouts.iter().map(|(_, timeout)| *timeout).min();
        if shortest != state.applied {
            #[cfg(any(target_os = "linux", target_os = "android"))]
            SockRef::from(&self.tcp).set_tcp_user_timeout(shortest)?;
            state.applied = shortest;
        }
        Ok(())
    }
}

/// Returns the timeout with which the kernel gives up within `time`. Zero would mean none.
fn timeout_within(time: Duration) -> Duration {
    time.saturating_sub(RETRANSMISSION_DELAY).max(time / 2).max(Duration::from_millis(1))
}

impl Drop for DeadlineStream {
    fn drop(&mut self) {
        if self.deadline.state().is_reset {
            // An error means that the connection has ended already.
            let _ = SockRef::from(&self.tcp).set_linger(Some(Duration::ZERO));
        }
    }
}

impl AsyncRead for DeadlineStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_read(context, buffer)
    }
}

impl AsyncWrite for DeadlineStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.prepare_write()?;
        Pin::new(&mut self.tcp).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.prepare_write()?;
        Pin::new(&mut self.tcp).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.tcp.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.tcp).poll_flush(context))?;
        let mut state = self.deadline.state();
        if state.has_begun {
            state.pending = None;
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_shutdown(context)
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::net;

    use socket2::SockFilter;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    /// Returns both ends of a connection whose client gets no packet.
    fn cut_link() -> (DeadlineStream, TcpStream) {
        let listener = net::TcpListener::bind("127.0.0.1:0").unwrap();
        let client = net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let [server, client] = [listener.accept().unwrap().0, client].map(|stream| {
            stream.set_nonblocking(true).unwrap();
            TcpStream::from_std(stream).unwrap()
        });
        // The program `ret #0` of BPF drops each packet.
        SockRef::from(&client).attach_filter(&[SockFilter::new(0x06, 0, 0, 0)]).unwrap();
        (DeadlineStream::new(server, SendDeadline::default()), client)
    }

    /// Restores the link, and returns the first byte that the client gets.
    async fn first_byte(mut client: TcpStream) -> io::Result<u8> {
        SockRef::from(&client).detach_filter().unwrap();
        client.write_all(b"?").await?;
        client.read_u8().await
    }

    #[tokio::test]
    #[ignore = "needs root on recent kernels, to filter the packets of a TCP socket"]
    async fn a_returning_link_delivers_only_data_without_a_passed_deadline() {
        let (mut server, client) = cut_link();
        server.write_all(b"!").await.unwrap();
        assert_eq!(first_byte(client).await.unwrap(), b'!');

        let (mut server, client) = cut_link();
        server.deadline.set(Instant::now() + Duration::from_secs(2));
        server.write_all(b"!").await.unwrap();
        assert_eq!(server.read_u8().await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert_eq!(first_byte(client).await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);

        let (mut server, client) = cut_link();
        server.write_all(b"!").await.unwrap();
        server.deadline.reset();
        drop(server);
        assert_eq!(first_byte(client).await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);

        let (mut server, _client) = cut_link();
        server.deadline.set(Instant::now());
        assert_eq!(server.write_all(b"!").await.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }
}
