//! Call ids: a repeated call finds the body of the first one, and so moves no money again.
//!
//! The id belongs to the task, so an operation needs no parameter for it: each one signs through a
//! session. A repeat is recognised by its summary, because times and sequences of bodies differ.

use std::cell::Cell;

use weft_core::{
    address::NetworkKind,
    codec::Encode,
    device::{Rights, Scope},
    digest::{BodyId, Hasher},
    time::Time,
    tx::{CallInput, GrantIssuance, GrantRequest, Payload},
    units::Amount,
};
use weft_text::{argument::ONCE, format::hex};
use weft_views::ReadScope;

use super::unanswered;
use crate::{ChangeResult, Error, ErrorKind};

/// Length of an id, which names a file.
const ID_BYTES_MAX: usize = 64;

tokio::task_local! {
    static CALL: Call;
    static UNPAID: ();
}

struct Call {
    id: Option<String>,
    /// The body that moves the money of this call, with its state.
    change: Cell<Option<(BodyId, ChangeResult)>>,
    /// Whether that body is of an earlier call, and was not compared with this call yet.
    is_recalled: Cell<bool>,
}

/// Runs a call that moves money, so that a repeat with the same `id` and key file moves none.
///
/// The repeat returns the result of the first call, and waits for it if that is open. It fails if
/// it has another receiver or amount. An id has 1 to 64 bytes, and stands for one payment, top-up,
/// Grant or proposal of an agreement. It is remembered for at least 90 days: by the site that
/// keeps the key, or else beside the key. Tasks that `call` spawns do not have the id.
///
/// ```no_run
/// # async fn pay(client: weft_sdk::Client) -> Result<(), weft_sdk::Error> {
/// let transfer = weft_sdk::Transfer::new("shop", 7_000);
/// weft_sdk::once("invoice 2041", client.send(&transfer)).await?;
/// # Ok(())
/// # }
/// ```
pub async fn once<T>(id: &str, call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    track(Some(id), call).await
}

/// Runs a call of [`once`] that a site has refused with the code `unconfirmed`.
///
/// A restored site lacks the ids of payments after its backup. So it refuses an id that such a
/// payment may have had. This confirms that the id is not paid yet. An id that the site knows still
/// pays only once.
pub async fn confirm_unpaid<T>(call: impl Future<Output = T>) -> T {
    UNPAID.scope((), Box::pin(call)).await
}

/// Runs a call with at most one body that moves money. An error of a later step, such as the
/// display of the new state, gets the result of that body. The caller has got that result once
/// `call` has ended without such an error.
pub async fn track<T>(
    id: Option<&str>,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    id.into_iter().try_for_each(check_id)?;
    let state =
        Call { id: id.map(str::to_owned), change: Cell::default(), is_recalled: Cell::default() };
    let call = Box::pin(call);
    CALL.scope(state, unanswered::scope(async { call.await.map_err(add_result) })).await
}

/// Fails for an id of an invalid length.
pub fn check_id(id: &str) -> Result<(), Error> {
    if (1..=ID_BYTES_MAX).contains(&id.len()) {
        return Ok(());
    }
    Err(Error::usage(format!("the id has {} bytes", id.len()))
        .next(format!("pass 1 to {ID_BYTES_MAX} bytes, such as the number of the invoice")))
}

/// The refusal of a call with the summary `actual`, whose id stands for the summary `first`.
pub fn id_used(id: &str, first: &str, actual: &str) -> Error {
    Error::usage(format!("the id {id:?} stands for the {first}, not for the {actual}"))
        .with_code("id_used")
        .next(format!("pass another id to {ONCE}"))
}

/// As [`track`] without an id, unless the caller tracks the call already.
pub(crate) async fn tracked<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let call = Box::pin(call);
    if CALL.try_with(|_| ()).is_ok() { call.await } else { track(None, call).await }
}

/// As [`tracked`], for a call that a repeat continues. An error keeps its next step.
pub(crate) async fn resumable<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let call = Box::pin(call);
    tracked(async {
        call.await.map_err(|error| match CALL.with(|call| call.change.get()) {
            Some((body, result)) if error.result().is_none() => error.with_result(body, result),
            _ => error,
        })
    })
    .await
}

fn add_result(error: Error) -> Error {
    // The earlier call accepted its arguments, so this one has others.
    if error.kind() == ErrorKind::Usage && CALL.with(|call| call.is_recalled.get()) {
        return error;
    }
    match CALL.with(|call| call.change.get()).filter(|_| error.result().is_none()) {
        // The error's own next step could advise a retry, which would pay again.
        Some((body, result @ ChangeResult::Applied)) => error
            .during(format!("transaction {body} took effect, but a later step failed"))
            .next(format!("do not repeat it; `weft get {body}` shows it"))
            .with_result(body, result),
        Some((body, result)) => error.with_result(body, result),
        None => error,
    }
}

/// The id of the running call.
pub(crate) fn id() -> Option<String> {
    CALL.try_with(|call| call.id.clone()).ok().flatten()
}

/// Whether the call runs under [`confirm_unpaid`].
pub(crate) fn is_confirmed_unpaid() -> bool {
    UNPAID.try_with(|()| ()).is_ok()
}

/// Whether an earlier call has signed the body of this one. Checks of the ledger then mislead.
pub(crate) fn is_repeat() -> bool {
    let is_recalled = CALL.try_with(|call| call.id.is_some() && call.change.get().is_some());
    is_recalled.unwrap_or(false) || unanswered::continued_payload().is_some()
}

/// Whether the running call has a body that moves money, and that is not refused.
pub(super) fn may_have_paid() -> bool {
    let change = CALL.try_with(|call| call.change.get()).ok().flatten();
    change.is_some_and(|(_, result)| result != ChangeResult::Refused)
}

/// Records the state of the body that moves the money of the running call.
pub(crate) fn record(change: Option<(BodyId, ChangeResult)>) {
    // A call without `track` has no state.
    let _ = CALL.try_with(|call| {
        call.change.set(change);
        call.is_recalled.set(false);
    });
}

/// Notes that the recorded body is that of an earlier call with the same id.
pub(crate) fn mark_recalled() {
    let _ = CALL.try_with(|call| call.is_recalled.set(true));
}

/// Names receivers and amounts of a payload that moves money on request. `None` for other payloads.
///
/// The texts are stored and compared, also by the TypeScript package: do not change them.
pub fn summary(payload: &Payload, kind: NetworkKind) -> Option<String> {
    let list = |parts: Vec<String>| parts.join(", ");
    Some(match payload {
        Payload::Transfer(transfer) => {
            let outputs = transfer.outputs().iter();
            let outputs = outputs.map(|one| format!("{} to {}", one.amount.0, one.to.text(kind)));
            format!("payment of {}", list(outputs.collect()))
        }
        // A top-up of 0 only extends the channel, so a repeat costs nothing.
        Payload::ChannelTopUp(more) if more.amount > Amount::ZERO => {
            format!("top-up of {} for channel {}", more.amount.0, more.channel)
        }
        Payload::ChannelClaim(claim) => {
            format!("claim of {} paid units of channel {}", claim.claim.index, claim.channel)
        }
        Payload::ChannelClose(close) => format!("closing of channel {}", close.channel),
        Payload::ChannelWithdraw(end) => format!("withdrawal from channel {}", end.channel),
        Payload::AgreementTopUp(more) => {
            format!("top-up of {} for agreement {}", more.amount.0, more.agreement)
        }
        Payload::AgreementProposal(proposal) => {
            let parties = proposal.spec.parties.iter();
            let deposits =
                parties.map(|one| format!("{} of {}", one.deposit.0, one.address.text(kind)));
            let deposits = list(deposits.collect());
            format!("proposal of module {} with the deposits {deposits}", proposal.spec.module)
        }
        Payload::AgreementCall(call) if call.input == CallInput::Acceptance => {
            format!("acceptance of agreement {}", call.agreement)
        }
        // An own module can pay for each statement.
        Payload::AgreementCall(call) if let CallInput::Statement(text) = &call.input => {
            let text = String::from_utf8_lossy(text);
            format!("statement `{text:.40}` in agreement {}", call.agreement)
        }
        // The id of a claim contains the name, and a plain sensor has a new address in each try.
        Payload::DeviceClaim(_) => "claim of a device".to_owned(),
        Payload::DevicePurchase(purchase) => {
            format!("purchase of {} for {}", purchase.device.text(kind), purchase.limit.0)
        }
        Payload::GrantRequest(request) => {
            let scope = without_time(&request.scope);
            let rights = GrantRequest { scope, expiry: None, ..(**request).clone() };
            format!("request of rights {}", digest(&rights))
        }
        Payload::GrantIssuance(issuance) if let GrantIssuance::New { rights, .. } = &**issuance => {
            let rights = Rights { scope: without_time(&rights.scope), ..rights.clone() };
            format!("Grant of rights {}", digest(&rights))
        }
        _ => return None,
    })
}

/// Keeps only whether a scope has a start. That start is now by default, so a repeat has another.
fn without_time(scope: &Scope) -> Scope {
    let ReadScope { streams, since, .. } = ReadScope::of(scope);
    let timeless = ReadScope::new(streams, since.and(Some(Time::ZERO)));
    timeless.to_scope().expect("the scope is not longer than before")
}

fn digest(rights: &impl Encode) -> String {
    hex(&Hasher::personal(b"weft.onc").chain(&rights.to_bytes()).finish())
}
