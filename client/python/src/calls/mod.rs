//! The calls of Python's `Client`, which run `weft-sdk`.
//!
//! A call is one local socket with one JSON value per line, and one thread. The program waits on
//! its end of the socket, so its signals and its event loop work without callbacks.
//!
//! ```text
//! program   {"settings": {..}, "call": {"read": {..}}}
//! library   {"item": ..}  {"note": ..}  {"confirm": null}    an empty line confirms
//! library   {"end": null}  or  {"error": {"exit", "code", "message", "result", "body"}}
//! ```
//!
//! Invariant: closing the socket cancels the call, which is as safe as killing a command. A call
//! that moves money is unanswered until the program has confirmed its item.
//!
//! Both ends ship in one package, so these lines are no released interface.

mod agreements;
mod buy;
mod caller;
mod client;
mod columns;
mod counts;
mod devices;
mod grants;
mod post;
mod proofs;
mod read;
mod sell;
mod wallet;

use std::{io, os::unix::net::UnixStream, path::PathBuf, sync::LazyLock, thread};

use serde::Deserialize;
use tokio::runtime::Runtime;
use weft_sdk::{CountOptions, Error, NewGrant, RangeCheck, Settings, session::once::track};

use self::caller::Caller;

/// Stack of a call, in bytes: the size that the main thread has on Linux and macOS.
const STACK_BYTES: usize = 8 << 20;

#[derive(Deserialize)]
struct Request {
    settings: Settings,
    call: Call,
    /// The id under which a repeat of the call moves no money again.
    once: Option<String>,
    /// Whether the call is a new one, also if it equals an unanswered call.
    again: bool,
    /// Whether the caller confirms to a restored site that this id is not paid yet.
    confirm_unpaid: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Call {
    Address {},
    Agreement { id: String },
    Agreements { account: Option<String> },
    Balance { account: Option<String> },
    Bill(buy::BillArgs),
    Buy(buy::Args),
    ChangeAgreement(agreements::ChangeArgs),
    Claim { directory: Option<PathBuf> },
    Command { command: weft_sdk::Command, gateway: Option<String> },
    Counts { stream: Option<String>, options: CountOptions },
    CountStreams(counts::Args),
    CreateKey { path: PathBuf },
    EndCounts(counts::Args),
    EndOffer { offer: String },
    Flush {},
    Device(devices::Args),
    Follow(read::FollowArgs),
    Genesis {},
    Grant(NewGrant),
    Grants {},
    Offers(buy::SearchArgs),
    Post(post::Args),
    Proof { id: String },
    Propose(agreements::ProposeArgs),
    Quote(buy::QuoteArgs),
    RangeProof(read::Args),
    Read(read::Args),
    Refund { offer: String, directory: Option<PathBuf> },
    Revoke { id: String },
    Sell(sell::Args),
    Send(wallet::SendArgs),
    Series(read::Args),
    Statement(weft_sdk::StatementOptions),
    Streams { pattern: Option<String> },
    Subscribe(buy::SubscribeArgs),
    Table(read::Args),
    Verify(proofs::Claim),
    VerifyRange { claim: proofs::Claim, check: RangeCheck },
}

impl Call {
    /// Whether a repeat would move money a second time. Market and claims have their own records.
    const fn moves_money(&self) -> bool {
        matches!(self, Self::ChangeAgreement(_) | Self::Grant(_) | Self::Propose(_) | Self::Send(_))
    }
}

/// Starts to serve one call on `socket`, and returns at once.
pub(crate) fn serve(socket: UnixStream) -> io::Result<()> {
    static RUNTIME: LazyLock<io::Result<Runtime>> = LazyLock::new(Runtime::new);
    let runtime = RUNTIME.as_ref().map_err(io::Error::other)?;
    let _context = runtime.enter();
    socket.set_nonblocking(true)?;
    let socket = socket.try_into()?;
    let thread = thread::Builder::new().name("weft-call".to_owned()).stack_size(STACK_BYTES);
    thread.spawn(|| runtime.block_on(caller::answer(socket, run))).map(drop)
}

async fn run(request: Request, caller: &Caller) -> Result<(), Error> {
    let Request { settings, call, once, again, confirm_unpaid } = request;
    let moves_money = call.moves_money();
    let call = Box::pin(dispatch(settings, call, caller));
    if !moves_money {
        return call.await;
    }
    // The outermost tracked call decides whether the caller has got the result.
    let call = track(once.as_deref(), async {
        call.await?;
        caller.confirm().await
    });
    if again {
        weft_sdk::again(call).await
    } else if confirm_unpaid {
        weft_sdk::confirm_unpaid(call).await
    } else {
        call.await
    }
}

async fn dispatch(settings: Settings, call: Call, caller: &Caller) -> Result<(), Error> {
    let client = || client::find(settings);
    match call {
        Call::Address {} => caller.item(client()?.address().await?).await,
        Call::Agreement { id } => caller.item(agreements::show(&client()?, &id).await?).await,
        Call::Agreements { account } => {
            caller.item(client()?.agreements(account.as_deref()).await?).await
        }
        Call::Balance { account } => caller.item(wallet::balance(&client()?, account).await?).await,
        Call::Buy(args) => buy::buy(&client()?, args, caller).await,
        Call::ChangeAgreement(args) => {
            caller.item(agreements::change(&client()?, args).await?).await
        }
        Call::Claim { directory } => {
            caller.item(sell::claim(&client()?, &directory.unwrap_or_default()).await?).await
        }
        Call::Command { command, gateway } => {
            caller.item(client()?.command(&command, gateway.as_deref()).await?).await
        }
        Call::Counts { stream, options } => {
            caller.item(client()?.counts(stream.as_deref(), &options).await?).await
        }
        Call::CountStreams(args) => caller.item(args.start(&client()?).await?).await,
        Call::CreateKey { path } => caller.item(wallet::create_key(&path)?).await,
        Call::EndCounts(args) => caller.item(args.end(&client()?).await?).await,
        Call::EndOffer { offer } => caller.item(client()?.end_offer(&offer).await?).await,
        Call::Flush {} => client()?.flush().await,
        Call::Device(args) => caller.item(devices::run(&client()?, args).await?).await,
        Call::Follow(args) => read::follow(&client()?, args, caller).await,
        Call::Genesis {} => caller.item(proofs::genesis(&client()?).await?).await,
        Call::Grant(grant) => caller.item(grants::give(&client()?, &grant).await?).await,
        Call::Grants {} => caller.item(grants::list(&client()?).await?).await,
        Call::Offers(args) => caller.item(buy::offers(&client()?, args).await?).await,
        Call::Post(args) => post::post(&client()?, args, caller).await,
        Call::Proof { id } => caller.item(proofs::proof(&client()?, &id).await?).await,
        Call::Propose(args) => caller.item(agreements::propose(&client()?, args).await?).await,
        Call::Bill(args) => caller.item(buy::bill(&client()?, args).await?).await,
        Call::Quote(args) => caller.item(buy::quote(&client()?, args).await?).await,
        Call::RangeProof(args) => proofs::range_proof(&client()?, args, caller).await,
        Call::Read(args) => read::read(&client()?, args, caller).await,
        Call::Refund { offer, directory } => {
            caller.item(buy::refund(&client()?, &offer, directory.unwrap_or_default()).await?).await
        }
        Call::Revoke { id } => caller.item(client()?.revoke(&id).await?.value).await,
        Call::Sell(args) => sell::sell(&client()?, args, caller).await,
        Call::Send(args) => caller.item(wallet::send(&client()?, args).await?).await,
        Call::Series(args) => read::series(&client()?, args, caller).await,
        Call::Statement(options) => caller.item(client()?.statement(&options).await?).await,
        Call::Streams { pattern } => read::streams(&client()?, pattern, caller).await,
        Call::Subscribe(args) => buy::subscribe(&client()?, args, caller).await,
        Call::Table(args) => read::table(&client()?, args, caller).await,
        Call::Verify(claim) => caller.item(claim.verify()?).await,
        Call::VerifyRange { claim, check } => claim.verify_range(&check, caller).await,
    }
}
