//! `weft key serve`: runs a signing agent on a Unix socket until it gets a shutdown signal.
//!
//! Invariant: the socket has its permissions before it accepts a connection.

use std::{
    fs::{self, Permissions},
    io::{self, ErrorKind},
    os::unix::fs::{FileTypeExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{UnixListener, UnixSocket, UnixStream},
    task::{JoinSet, spawn_blocking},
    time::timeout,
};
use weft_core::{codec::Encode as _, keys::Sign as _};
use weft_keys::agent::MESSAGE_BYTES_MAX;
use weft_sdk::{
    account::{address_for, default_key_file},
    key_source,
};
use weft_text::{files::beside, parse::parse_amount};

use super::{
    agent::Agent,
    limits::{Kind, Limits},
    spending::Spending,
};
use crate::{failure::Failure, output::Output, signals::shutdown_signal};

/// Connections that are served at once. Further ones wait in the backlog.
const CONNECTIONS_MAX: usize = 64;

/// Connections that wait. Further clients block until their timeout.
const BACKLOG: u32 = 1_024;

/// Time for a client to send its request, and to take the response. A slower client is closed.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Key file or URI of the key [default: ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
    /// Socket to create; other commands then accept agent:SOCKET in place of a key file
    #[arg(long, value_name = "SOCKET")]
    socket: PathBuf,
    /// Let the group of the socket connect too [default: only this user]
    #[arg(long)]
    group: bool,
    /// Kinds to sign, separated by commas; a node needs `message` [default: all, or data and
    /// transfer with --daily-amount]
    #[arg(long, value_name = "KINDS", value_enum, value_delimiter = ',')]
    allow: Vec<Kind>,
    /// Most base units to pay within 24 hours; a restart keeps the count [default: unlimited]
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    daily_amount: Option<u64>,
}

pub(super) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let limits = Limits::new(args.allow, args.daily_amount.is_some())?;
    let uri = args.key.map_or_else(default_key_file, Ok)?;
    let key = key_source::open(&uri)?;
    let account = address_for(&uri, &key)?;
    let open = |limit| Spending::open(beside(&key_source::stem(&uri, &key)?, ".spent"), limit);
    let spending = args.daily_amount.map(open).transpose()?.map(Mutex::new);
    let agent = Arc::new(Agent { key, account, limits, spending, output });
    let serving = async {
        let listener = listen(&args.socket, if args.group { 0o660 } else { 0o600 }).await?;
        let _socket = SocketFile(&args.socket);
        ready(&agent, &args.socket, args.daily_amount)?;
        accept(&listener, &agent).await
    };
    tokio::select! {
        // Listens for signals before the line `ready` is printed.
        biased;
        ended = shutdown_signal() => ended,
        failed = serving => failed,
    }
}

/// Removes the socket when the agent ends.
struct SocketFile<'a>(&'a Path);

impl Drop for SocketFile<'_> {
    fn drop(&mut self) {
        // The next agent removes a socket that remains.
        let _ = fs::remove_file(self.0);
    }
}

/// Creates the socket. Replaces only a socket on which no program listens.
async fn listen(path: &Path, mode: u32) -> Result<UnixListener, Failure> {
    let listening = async {
        let is_socket = fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket());
        let is_refused = |error: io::Error| error.kind() == ErrorKind::ConnectionRefused;
        if is_socket && UnixStream::connect(path).await.is_err_and(is_refused) {
            fs::remove_file(path)?;
        }
        let socket = UnixSocket::new_stream()?;
        socket.bind(path)?;
        fs::set_permissions(path, Permissions::from_mode(mode))?;
        socket.listen(BACKLOG)
    };
    listening.await.map_err(|error| {
        let failure = Failure::failed(format!("cannot listen on {}: {error}", path.display()));
        failure.next(match error.kind() {
            ErrorKind::AddrInUse => "stop the program that uses this path, or select another one",
            _ => "select a path of at most 100 bytes in a folder that this user can write to",
        })
    })
}

fn ready(agent: &Agent, socket: &Path, daily_amount: Option<u64>) -> Result<(), Failure> {
    let uri = format!("agent:{}", socket.display());
    let key = agent.key.public_key().id();
    let allowed = agent.limits.names();
    let amount = daily_amount.map(|amount| amount.to_string());
    let value = json!({
        "event": "ready", "uri": uri, "key": key.to_string(), "allow": allowed,
        "daily_amount": amount,
    });
    agent.output.show(&value, || {
        let kinds = allowed.map_or("all kinds".to_owned(), |names| names.join(", "));
        let amount = amount.as_deref().unwrap_or("unlimited");
        format!("ready: {uri} signs {kinds}; daily amount {amount}; key {key}")
    })
}

async fn accept(listener: &UnixListener, agent: &Arc<Agent>) -> Result<(), Failure> {
    let mut connections = JoinSet::new();
    loop {
        if connections.len() >= CONNECTIONS_MAX {
            connections.join_next().await;
        }
        match listener.accept().await {
            Ok((stream, _)) => drop(connections.spawn(serve(stream, agent.clone()))),
            Err(error) if error.kind() == ErrorKind::ConnectionAborted => {}
            Err(error) => {
                return Err(Failure::failed(format!("cannot accept a connection: {error}"))
                    .next("check the limit of open files, and start the agent again"));
            }
        }
    }
}

/// Answers one request. An error concerns only this client, which sees the end of the connection.
async fn serve(mut stream: UnixStream, agent: Arc<Agent>) -> io::Result<()> {
    let mut request = Vec::new();
    let mut limited = (&mut stream).take(MESSAGE_BYTES_MAX as u64 + 1);
    timeout(CLIENT_TIMEOUT, limited.read_to_end(&mut request)).await??;
    let response = spawn_blocking(move || agent.answer(&request)).await?;
    timeout(CLIENT_TIMEOUT, stream.write_all(&response.to_bytes())).await?
}
