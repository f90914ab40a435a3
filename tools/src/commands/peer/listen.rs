//! `weft peer listen`: accepts devices and people, and serves one command or read per connection.
//!
//! Invariant: a request is printed before its program runs, and only after its access check.

use std::{
    net::{Ipv4Addr, SocketAddr},
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use serde_json::json;
use tokio::{
    sync::{Mutex, Semaphore},
    task::JoinSet,
};
use weft_api::peer::{ConnectionError, IncomingPeer, LocalPeer, PeerConnection, PeerListener};
use weft_core::{
    address::{Address, NetworkKind},
    device::{Actions, Scope},
};
use weft_device::peer::{Credentials, Policy, Request};
use weft_sdk::advertise::Advertiser;
use weft_text::{files::beside, format::text_or_hex, labels::labelled, parse::parse_pattern};

use super::{
    HandshakeArgs, handler,
    journal::{Journal, Record},
    mdns::Daemon,
};
use crate::{
    failure::Failure,
    output::Output,
    peers::{
        files::CredentialsFile,
        frames::{Reply, ReplyKind, RequestId},
        uri,
    },
    signals::listen_for_shutdown,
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
    /// Let the tenants of a lease send this command; repeat it, or end it with `*` [default: none
    /// with --exec; otherwise all are printed]
    #[arg(long = "tenant", value_name = "NAME", value_parser = parse_pattern)]
    tenant_commands: Vec<Scope>,
    #[command(flatten)]
    handshake: HandshakeArgs,
}

struct Server {
    args: Args,
    local: LocalPeer,
    address: Address,
    kind: NetworkKind,
    programs: Semaphore,
    journal: Mutex<Journal>,
    output: Output,
}

pub(super) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let file = args.handshake.device.load()?;
    let address = file.address;
    let kind = file.trust.kind;
    if file.own_state()?.0.is_none() {
        let cause =
            format!("{} is no claimed device, so nobody could verify it", address.text(kind));
        return Err(Failure::usage(cause).next("run `weft device claim`, and `weft peer refresh`"));
    }
    let mut policy = Policy::default();
    policy.plain_accounts = true;
    policy.request_ids = true;
    policy.tenant_commands.clone_from(&args.tenant_commands);
    // A listener without a program acts on nothing.
    if args.exec.is_none() && args.tenant_commands.is_empty() {
        policy.tenant_commands.push(Scope::all());
    }
    let local = args.handshake.local_peer(&file, policy)?;
    let ids = beside(&args.handshake.device.credentials, ".ids");
    let journal = Journal::open(ids.clone()).map(Mutex::new);
    let journal = journal.map_err(|error| Failure::failed(error).during(ids.display()))?;
    let advertiser = Advertiser::offline(kind, output.notes())?;
    let listen = match args.listen {
        Some(listen) => listen,
        None => advertiser.listen((Ipv4Addr::UNSPECIFIED, uri::PORT).into()).await,
    };
    let mut listener = PeerListener::bind(listen).await?;
    let account = address.text(kind);
    let socket = listener.local_addr()?;
    let _announcement = args.mdns.then(|| Daemon::announce(&account, socket)).transpose()?;
    let (host, port) = advertiser.place("device", socket, |_| "omit --listen".to_owned());
    let uri = format!("weft:{account}@{host}:{port}");
    let mut stop = Box::pin(listen_for_shutdown());
    output.show(&json!({ "event": "ready", "uri": uri }), || format!("listening  {uri}"))?;

    let programs = Semaphore::new(PROGRAMS_MAX);
    let server = Arc::new(Server { args, local, address, kind, programs, journal, output });
    let mut credentials = file.credentials();
    let mut tasks = JoinSet::new();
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
        let start = Instant::now();
        let accepted = self.local.accept(incoming, &credentials, |asked| self.serves(asked)).await;
        let error = match accepted {
            Ok(mut connection) => {
                let answered = self.answer(&mut connection, start).await?;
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
        request.is_none_or(|request| {
            let is_served = request.action == Actions::COMMAND
                || (request.action == Actions::READ
                    && self.args.exec.is_some()
                    && !request.has_id());
            is_served && handler::is_plain(request.plain_name())
        })
    }

    async fn answer(
        &self,
        connection: &mut PeerConnection,
        start: Instant,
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
        let reply = if request.has_id() {
            self.execute_once(&peer, &request, &data, start).await?
        } else if let Ok(_place) = self.programs.try_acquire() {
            self.execute(&peer, &request, &data).await?
        } else {
            self.busy(&request)
        };
        Ok(connection.send(&reply.to_bytes()).await)
    }

    /// Runs a command unless its id is known, or its expiry has passed since `start`.
    async fn execute_once(
        &self,
        peer: &str,
        request: &Request,
        input: &[u8],
        start: Instant,
    ) -> Result<Reply, Failure> {
        let (RequestId { id, expires_ms }, data) = match RequestId::split(input) {
            Ok(parts) => parts,
            Err(error) => return Ok(self.failed(request, format!("invalid id: {error}"))),
        };
        let record = Record::new(peer, &id, request.plain_name(), data);
        let mut journal = self.journal.lock().await;
        if let Some(reply) = journal.repeat(&record) {
            return Ok(reply);
        }
        if expires_ms == 0 {
            return Ok(Reply::new(ReplyKind::Open, "the id is unknown, or no longer known"));
        }
        if start.elapsed() >= Duration::from_millis(expires_ms.into()) {
            return Ok(Reply::new(ReplyKind::Expired, "the command has expired, and did not run"));
        }
        let Ok(_place) = self.programs.try_acquire() else { return Ok(self.busy(request)) };
        if let Err(error) = journal.store(record.clone()) {
            return Ok(self.failed(request, format!("cannot store the id: {error}")));
        }
        drop(journal);
        let reply = self.execute(peer, request, data).await?;
        if let Err(error) = self.journal.lock().await.store(record.with_reply(&reply)) {
            self.output.note(&format!("cannot store the reply to {id:?}: {error}"));
        }
        Ok(reply)
    }

    /// Prints the request and runs the program.
    async fn execute(&self, peer: &str, request: &Request, data: &[u8]) -> Result<Reply, Failure> {
        let action = request.action.to_string();
        let name = request.plain_name();
        let (text, hex) = text_or_hex(data);
        let value =
            json!({ "event": action, "peer": peer, "name": name, "text": text, "data": hex });
        self.output.show(&value, || {
            let shown = text.as_ref().or(hex.as_ref()).filter(|shown| !shown.is_empty());
            let shown = shown.map(|shown| format!(" {shown:?}")).unwrap_or_default();
            format!("{action:<10} {name}{shown} from {}", labelled(peer))
        })?;
        let Some(program) = &self.args.exec else { return Ok(Reply::new(ReplyKind::Done, "")) };
        let running = match handler::RunningProgram::start(program, peer, request, data) {
            Ok(running) => running,
            Err(error) => return Ok(self.failed(request, error.to_string())),
        };
        // A program that fails may have acted before.
        let kind = if request.has_id() { ReplyKind::Open } else { ReplyKind::Failed };
        Ok(match running.output().await {
            Ok(bytes) => Reply::new(ReplyKind::Done, bytes),
            Err(error) => Reply { kind, ..self.failed(request, error.to_string()) },
        })
    }

    fn busy(&self, request: &Request) -> Reply {
        self.failed(request, format!("{PROGRAMS_MAX} requests are running; retry later"))
    }

    fn failed(&self, request: &Request, cause: String) -> Reply {
        self.output.note(&format!("{} {} failed: {cause}", request.action, request.plain_name()));
        Reply::new(ReplyKind::Failed, cause)
    }
}
