//! Counting relay: forwards TCP connections to one server, and counts the bytes of both directions.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{
        TcpListener, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    task::JoinSet,
};

/// Size of the buffer of each direction, in bytes.
const BUFFER_BYTES: usize = 64 << 10;

/// A relay on loopback. Ends when dropped.
pub(super) struct CountingRelay {
    pub(super) address: SocketAddr,
    bytes: Arc<AtomicU64>,
    _task: JoinSet<()>,
}

impl CountingRelay {
    #[expect(clippy::disallowed_methods, reason = "the only client is the gateway under test")]
    pub(super) async fn start(server: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let bytes = Arc::new(AtomicU64::new(0));
        let counter = bytes.clone();
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                // An error closes the connection, which the client then reports.
                while connections.try_join_next().is_some() {}
                connections.spawn(forward(client, server, counter.clone()));
            }
        });
        Ok(Self { address, bytes, _task: task })
    }

    /// Bytes that were forwarded so far.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }
}

async fn forward(mut client: TcpStream, to: SocketAddr, bytes: Arc<AtomicU64>) -> io::Result<()> {
    let mut server = TcpStream::connect(to).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (from_client, to_client) = client.split();
    let (from_server, to_server) = server.split();
    tokio::try_join!(copy(from_client, to_server, &bytes), copy(from_server, to_client, &bytes))?;
    Ok(())
}

async fn copy(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, bytes: &AtomicU64) -> io::Result<()> {
    let mut buffer = Vec::with_capacity(BUFFER_BYTES);
    while from.read_buf(&mut buffer).await? > 0 {
        bytes.fetch_add(buffer.len() as u64, Ordering::Relaxed);
        to.write_all(&buffer).await?;
        buffer.clear();
    }
    to.shutdown().await
}
