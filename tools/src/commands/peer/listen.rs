//! `weft peer listen`: accepts devices, and serves one command or read per connection.
//!
//! Invariant: a request is printed before its program runs, and only after its access check.

use std::{
    net::{Ipv4Addr, SocketAddr},
    path::PathBuf,
    sync::Arc,
};

use serde_json::json;
use tokio::{sync::Semaphore, task::JoinSet};
use weft_client::{
    host::peer::{ConnectionError, IncomingPeer, LocalPeer, PeerConnection, PeerListener},
    peer::{Credentials, Request},
};
use weft_core::{
    address::{Address, NetworkKind},
    device::Actions,
};
use weft_sdk::{advertise::Advertiser, files::labels::labelled};

use super::{HandshakeArgs, files::CredentialsFile, handler, mdns::Daemon, uri};
use crate::{
    failure::Failure,
    output::{Output, text_or_hex},
    signals::shutdown_signal,
};

/// Maximum number of connections that are served at once. Further ones wait in a short queue of
/// the socket, then are closed. Each takes up to 1 MiB.
const CONNECTIONS_MAX: usize = 128;
/// Maximum number of programs that run at once. A further request fails without an effect.
const PROGRAMS_MAX: usize = 16;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// IP address and UDP port [default: 0.0.0.0:4814, with IPv6 if the advertised host needs it]
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<SocketAddr>,
    /// Run `PROGRAM command|read NAME` for each request, with its data as input, and reply with the
    /// output [default: only print commands, and decline reads]
    #[arg(long, value_name = "PROGRAM")]
    exec: Option<PathBuf>,
    /// Announce the address and the port on the local network, for `weft peer connect --mdns`
    #[arg(long)]
    mdns: bool,
    #[command(flatten)]
    handshake: HandshakeArgs,
}

struct Server {
    args: Args,
    local: LocalPeer,
    address: Address,
    kind: NetworkKind,
    programs: Semaphore,
    output: Output,
}

pub(super) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let file = args.handshake.device.load()?;
    let (local, address, kind) = (args.handshake.local_peer(&file)?, file.address, file.trust.kind);
    let advertiser = Advertiser::offline(kind, output.notes())?;
    let listen = match args.listen {
        Some(listen) => listen,
        None => advertiser.listen((Ipv4Addr::UNSPECIFIED, uri::PORT).into()).await,
    };
    let mut listener = PeerListener::bind(listen).await?;
    let (account, socket) = (address.text(kind), listener.local_addr()?);
    let _announcement = args.mdns.then(|| Daemon::announce(&account, socket)).transpose()?;
    let (host, port) = advertiser.place("device", socket, |_| "omit --listen".to_owned());
    let uri = format!("weft:{account}@{host}:{port}");
    output.show(&json!({ "event": "ready", "uri": uri }), || format!("listening  {uri}"))?;

    let programs = Semaphore::new(PROGRAMS_MAX);
    let server = Arc::new(Server { args, local, address, kind, programs, output });
    let (mut credentials, mut tasks) = (file.credentials(), JoinSet::new());
    let mut stop = Box::pin(shutdown_signal());
    loop {
        tokio::select! {
            stopped = &mut stop => return stopped,
            Some(served) = tasks.join_next() => served.map_err(Failure::failed)??,
            incoming = listener.accept(), if tasks.len() < CONNECTIONS_MAX => {
                let incoming = incoming.ok_or_else(|| Failure::failed("the socket is closed"))?;
                server.reload(&mut credentials);
                tasks.spawn(Arc::clone(&server).serve(incoming, credentials.clone()));
            }
        }
    }
}

impl Server {
    /// Reads the file again, so that `weft peer refresh` takes effect without a restart.
    fn reload(&self, credentials: &mut Credentials) {
        match CredentialsFile::load(&self.args.handshake.device.credentials, &self.address) {
            Ok(file) => *credentials = file.credentials(),
            Err(failure) => self.output.note(&format!("{}; using the last ones", failure.cause())),
        }
    }

    /// Fails only if the output fails: a command must not be acknowledged and lost.
    async fn serve(
        self: Arc<Self>,
        incoming: IncomingPeer,
        credentials: Credentials,
    ) -> Result<(), Failure> {
        let remote = incoming.remote_addr();
        let accepted = self.local.accept(incoming, &credentials, |asked| self.serves(asked)).await;
        let error = match accepted {
            Ok(mut connection) => {
                let answered = self.answer(&mut connection).await?;
                connection.close().await;
                answered.err()
            }
            Err(error) => Some(error),
        };
        match error {
            Some(ConnectionError::Refused { address, refusal }) => {
                let claimed = address.text(self.kind);
                self.output.note(&format!("refused {remote}, which claims {claimed}: {refusal}"));
            }
            Some(error) => self.output.note(&format!("connection from {remote} failed: {error}")),
            None => {}
        }
        Ok(())
    }

    fn serves(&self, request: Option<&Request>) -> bool {
        request.is_none_or(|Request { action, name }| {
            let is_served = *action == Actions::COMMAND
                || (*action == Actions::READ && self.args.exec.is_some());
            is_served && handler::is_plain(name.as_str())
        })
    }

    async fn answer(
        &self,
        connection: &mut PeerConnection,
    ) -> Result<Result<(), ConnectionError>, Failure> {
        let peer = connection.session().peer().text(self.kind);
        let Some(request) = connection.session().request().cloned() else {
            let value = json!({ "event": "login", "peer": peer });
            return self.output.show(&value, || format!("login      {}", labelled(&peer))).map(Ok);
        };
        let data = match connection.receive().await {
            Ok(data) => data,
            Err(error) => return Ok(Err(error)),
        };
        let reply = match self.execute(&peer, &request, &data).await? {
            Ok(bytes) => [&[handler::DONE], &bytes[..]].concat(),
            Err(cause) => {
                self.output.note(&format!("{} {} failed: {cause}", request.action, request.name));
                [&[handler::FAILED], cause.as_bytes()].concat()
            }
        };
        Ok(connection.send(&reply).await)
    }

    /// Prints the request and runs the program. Returns its output, or the cause of its failure.
    async fn execute(
        &self,
        peer: &str,
        request: &Request,
        data: &[u8],
    ) -> Result<Result<Vec<u8>, String>, Failure> {
        let Ok(_place) = self.programs.try_acquire() else {
            return Ok(Err(format!("{PROGRAMS_MAX} requests are running; retry later")));
        };
        let (action, name) = (request.action.to_string(), request.name.as_str());
        let (text, hex) = text_or_hex(data);
        let value =
            json!({ "event": action, "peer": peer, "name": name, "text": text, "data": hex });
        self.output.show(&value, || {
            let shown = text.as_ref().or(hex.as_ref()).filter(|shown| !shown.is_empty());
            let shown = shown.map(|shown| format!(" {shown:?}")).unwrap_or_default();
            format!("{action:<10} {name}{shown} from {}", labelled(peer))
        })?;
        let Some(program) = &self.args.exec else { return Ok(Ok(Vec::new())) };
        Ok(handler::run(program, (peer, request), data).await.map_err(|error| error.to_string()))
    }
}
