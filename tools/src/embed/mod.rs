//! Embedded client: runs the shared code of the commands for a program in another language.
//!
//! A call is one local socket with one JSON value per line, and one thread. The program waits on
//! its end of the socket, so its signals and its event loop work without callbacks.
//!
//! ```text
//! program   {"settings": {..}, "call": {"read": {..}}}
//! library   {"item": ..}  {"note": ..}  {"confirm": null}    the program confirms with one byte
//! library   {"end": null}  or  {"error": {"exit", "code", "message"}}
//! ```
//!
//! Invariant: closing the socket cancels the call, which is as safe as killing a command.
//!
//! Both ends ship in one package, so these lines are no released interface.

mod buy;
mod caller;
mod client;
mod columns;
mod follow;
mod post;
mod proofs;
mod read;
mod wallet;

use std::{io, os::unix::net::UnixStream, path::PathBuf, sync::LazyLock, thread};

use serde::Deserialize;
use tokio::runtime::Runtime;

use self::{
    caller::Caller,
    client::{Client, Settings},
};
use crate::{STACK_BYTES, failure::Failure};

#[derive(Deserialize)]
struct Request {
    settings: Settings,
    call: Call,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Call {
    Address {},
    Balance { account: Option<String> },
    Buy(buy::Args),
    CreateKey { path: PathBuf },
    Follow(follow::Args),
    Genesis {},
    Offers { stream: Option<String> },
    Post(post::Args),
    Proof { id: String },
    Read(read::Args),
    Send(wallet::Transfer),
    Streams { pattern: Option<String> },
    Table(read::Args),
    Verify(proofs::Claim),
}

/// Starts to serve one call on `socket`, and returns at once.
pub fn serve(socket: UnixStream) -> io::Result<()> {
    static RUNTIME: LazyLock<io::Result<Runtime>> = LazyLock::new(Runtime::new);
    let runtime = RUNTIME.as_ref().map_err(io::Error::other)?;
    let _context = runtime.enter();
    socket.set_nonblocking(true)?;
    let socket = socket.try_into()?;
    let thread = thread::Builder::new().name("weft-call".to_owned()).stack_size(STACK_BYTES);
    thread.spawn(|| runtime.block_on(caller::answer(socket, run))).map(drop)
}

async fn run(Request { settings, call }: Request, caller: &Caller) -> Result<(), Failure> {
    let client = || Client::of(settings);
    match call {
        Call::Address {} => caller.item(client()?.address().await?).await,
        Call::Balance { account } => caller.item(client()?.balance(account).await?).await,
        Call::Buy(args) => client()?.buy(args, caller).await,
        Call::CreateKey { path } => caller.item(wallet::create_key(&path)?).await,
        Call::Follow(args) => client()?.follow(args, caller).await,
        Call::Genesis {} => caller.item(client()?.genesis().await?).await,
        Call::Offers { stream } => caller.item(client()?.offers(stream).await?).await,
        Call::Post(args) => client()?.post(args, caller).await,
        Call::Proof { id } => caller.item(client()?.proof(&id).await?).await,
        Call::Read(args) => client()?.read(args, caller).await,
        Call::Send(transfer) => caller.item(client()?.send(transfer).await?).await,
        Call::Streams { pattern } => client()?.streams(pattern, caller).await,
        Call::Table(args) => client()?.table(args, caller).await,
        Call::Verify(claim) => caller.item(claim.verify()?).await,
    }
}
