//! The error of the drivers, and the kind, code and next step with which it reaches a user.
//!
//! A failure has a variant of its own only if a driver acts on it.

use std::fmt::Display;

use weft_api::{ClientError, PostError, codes, content::signed::SignatureFault};
use weft_core::{keys::KeyError, units::Amount};
use weft_market::{
    buyer::{ChunkFault, EndReason},
    purchase::Repeat,
    store::StoreError,
};
use weft_readings::EndpointError;
use weft_sealed::{
    dial::DialError,
    ledger_error::{FailedBody, LedgerError},
    link::LinkError,
};
use weft_text::{
    ChangeResult, Error, ErrorKind,
    argument::{
        DIRECTORY, EXPOSURE, FIRST_CHUNK, KEY, MAX_SPEND, NODES, SENSOR_SIGNATURE, SINCE,
        SOLD_UNTIL,
    },
};

use crate::{
    ledger::{INVALID_CALL, LOCAL_FAILURE},
    sell::UNKNOWN_SALES,
};

/// Code of the failure to open records that another sale or purchase uses.
pub const DIRECTORY_LOCKED: &str = "locked";

/// Code of the failure to buy a chunk within the spending limit.
pub const SPENDING_LIMIT: &str = "spending_limit";

/// Error of a sale or a purchase.
#[derive(Debug, thiserror::Error)]
pub enum MarketError {
    /// A request to the ledger failed.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    /// A request to the ledger failed while a channel was opened or resumed.
    #[error("cannot open a channel: {0}")]
    Open(LedgerError),
    /// The store in the directory cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The store failed while a channel was opened, surveyed or paid. A new session can resume.
    #[error(transparent)]
    ChannelStore(StoreError),
    /// The purchase ended early.
    #[error(transparent)]
    Ended(EndReason),
    /// The seller refused a request outside of a session, or violated the protocol.
    #[error(transparent)]
    Refused(EndReason),
    /// The seller did not answer such a request.
    #[error("{0}")]
    Unanswered(String),
    /// The seller knows no inquiries, without which a buyer cannot tell what it has bought before.
    #[error("the seller is older than 0.4.0, so nothing is bought from it")]
    Outdated,
    /// The deposit does not cover one tick.
    #[error("deposit too small: {deposit} does not cover one paid unit of {price}; deposit more")]
    TooSmall {
        /// Requested deposit.
        deposit: Amount,
        /// Price of a tick.
        price: Amount,
    },
    /// The offer is not listed.
    #[error("offer not found: it never existed, was withdrawn, or has expired")]
    NoOffer,
    /// Any other failure, as its user gets it.
    #[error("{}", .0.cause())]
    Other(Error),
}

impl MarketError {
    /// The cause, if the account's key gave no signature.
    pub const fn key_error(&self) -> Option<&KeyError> {
        match self {
            Self::Ledger(LedgerError::Key(error))
            | Self::Open(LedgerError::Key(error))
            | Self::Ended(EndReason::Unsigned(error)) => Some(error),
            _ => None,
        }
    }

    /// Marks a failure of the store as one during the work on a channel.
    pub(crate) fn in_channel(self) -> Self {
        match self {
            Self::Store(error) => Self::ChannelStore(error),
            other => other,
        }
    }

    /// The error of an argument or a term that violates `rule`.
    pub(crate) fn invalid(what: &str, rule: impl Display) -> Self {
        Self::Other(Error::usage(format!("invalid {what}: {rule}")))
    }

    /// The error of a seller whose answer was not complete in time.
    pub(crate) fn late() -> Self {
        Self::Unanswered("no response from the seller in time; retry later".to_owned())
    }

    /// The error of a seller that has violated the protocol outside of a session.
    pub(crate) const fn broken(rule: &'static str) -> Self {
        Self::Refused(EndReason::Broken(rule))
    }
}

impl From<Error> for MarketError {
    fn from(error: Error) -> Self {
        Self::Other(error)
    }
}

impl From<ClientError> for MarketError {
    fn from(error: ClientError) -> Self {
        Self::Other(error.into())
    }
}

impl From<PostError> for MarketError {
    fn from(error: PostError) -> Self {
        Self::Other(error.into())
    }
}

impl From<EndpointError> for MarketError {
    fn from(error: EndpointError) -> Self {
        Self::Other(error.into())
    }
}

impl From<DialError> for MarketError {
    fn from(error: DialError) -> Self {
        Self::Unanswered(error.to_string())
    }
}

impl From<LinkError> for MarketError {
    fn from(error: LinkError) -> Self {
        Self::Unanswered(format!("no response from the seller: {error}"))
    }
}

impl From<MarketError> for Error {
    fn from(error: MarketError) -> Self {
        let cause = error.to_string();
        match error {
            MarketError::Ledger(error) | MarketError::Open(error) => from_ledger(&error),
            MarketError::Store(error) | MarketError::ChannelStore(error) => from_store(&error),
            MarketError::Ended(reason) | MarketError::Refused(reason) => from_end(&reason),
            MarketError::Unanswered(_) => Self::new(ErrorKind::Unreachable, cause)
                .next("the seller may be offline: retry later, or choose another offer"),
            MarketError::Outdated => Self::new(ErrorKind::Refused, cause)
                .with_code("outdated_seller")
                .next("ask its operator to upgrade it, or choose another offer"),
            MarketError::TooSmall { price, .. } => Self::usage(cause)
                .next(format!("raise {MAX_SPEND} by at least {price}, the price of one unit")),
            MarketError::NoOffer => Self::new(ErrorKind::NotFound, cause)
                .next("list all offers with `weft market list`"),
            MarketError::Other(error) => error,
        }
    }
}

fn from_ledger(error: &LedgerError) -> Error {
    let (code, failed) = match error {
        LedgerError::Key(error) => return error.clone().into(),
        LedgerError::Passing { body: Some(FailedBody::Open(body)), .. } => {
            return Error::failed(error).left_open(*body);
        }
        LedgerError::Passing { .. } => {
            return Error::new(ErrorKind::Unreachable, error)
                .next("check that the node is running, and repeat the command to resume");
        }
        LedgerError::Refused { code, body: Some(FailedBody::Open(body)), .. } => {
            return Error::failed(error).left_open(*body).with_code(code);
        }
        LedgerError::Refused { code, body, .. } => (code, *body),
    };
    match code.as_str() {
        INVALID_CALL => return Error::usage(error).with_code(code),
        UNKNOWN_SALES => {
            return Error::usage(error).with_code(code).next(format!(
                "use the newest directory or an archive node; or pass {SOLD_UNTIL:#} once, with \
                 the time at which the last seller stopped, and only later readings are sold"
            ));
        }
        LOCAL_FAILURE => return Error::failed(error),
        _ => {}
    }
    if code == codes::NOT_PROVEN {
        return Error::new(ErrorKind::NotProven, error)
            .with_code(code)
            .next(format!("the chunk was not paid; use another node of the network: {NODES:#}"));
    }
    let mut failure = Error::new(ErrorKind::Refused, error).with_code(code);
    if let Some(FailedBody::Refused(body)) = failed {
        failure = failure.with_result(body, ChangeResult::Refused);
    }
    match code.as_str() {
        "insufficient" => failure.next("fund the account; `weft balance` lists its locks"),
        "small_deposit" => failure
            .next(format!("raise {MAX_SPEND}: the deposit must reach the minimum account balance")),
        "no_offer" | "offer_differs" => failure.next("list the offers again: `weft market list`"),
        Repeat::CODE => failure.next(format!(
            "exports have them once; buy the later readings with {SINCE} or {FIRST_CHUNK}"
        )),
        SignatureFault::CODE => {
            failure.next(format!("choose another offer, or omit {SENSOR_SIGNATURE}"))
        }
        "no_channel" => failure.next("list the open channels: `weft market channels`"),
        "not_yours" => {
            failure.next(format!("use the key of the channel's or offer's owner: {KEY:#}"))
        }
        _ => failure,
    }
}

fn from_store(error: &StoreError) -> Error {
    match error {
        StoreError::Locked { .. } => {
            Error::failed(error).with_code(DIRECTORY_LOCKED).next(format!(
                "wait for the command that uses it, or stop that command; `weft export` has what a \
                 buyer has bought, a running seller claims by itself, and a second seller of a \
                 pattern needs {DIRECTORY:#}"
            ))
        }
        StoreError::Foreign { .. } | StoreError::Format { .. } => {
            Error::usage(error).next(format!("choose another directory with {DIRECTORY:#}"))
        }
        _ => Error::failed(error),
    }
}

/// Failure of a purchase that ended for another reason than the user's request.
fn from_end(reason: &EndReason) -> Error {
    let failure = Error::new(ErrorKind::Refused, reason);
    match reason {
        EndReason::SpendCap { spent, .. } => failure.with_code(SPENDING_LIMIT).next(format!(
            "raise {MAX_SPEND} to the {spent} spent so far plus the further amount, which must \
             cover a chunk and the minimum deposit of a channel"
        )),
        EndReason::DepositUsed | EndReason::ChainUsed | EndReason::Settled => {
            failure.with_code("channel_used").next(format!(
                "repeat the command with a higher {MAX_SPEND}, which opens another channel"
            ))
        }
        EndReason::TooDear { .. } => failure.next(format!("raise {EXPOSURE}")),
        EndReason::NotAsSealed { .. } | EndReason::Broken(_) => {
            failure.next("the chunk was not paid; choose another offer")
        }
        EndReason::Cheated { reason: ChunkFault::UnmetDemand, .. } => {
            failure.with_code(SignatureFault::CODE).next(format!(
                "repeat the command, or omit {SENSOR_SIGNATURE} to accept such readings"
            ))
        }
        EndReason::Cheated { reason: ChunkFault::Signature(_), .. } => {
            failure.with_code(SignatureFault::CODE).next(
                "nothing further was paid; `weft market withdraw CHANNEL`, or --refund for a \
                 subscription, gives up this chunk and returns the rest of the deposit",
            )
        }
        EndReason::Cheated { .. } | EndReason::Silent { .. } => {
            failure.next("recover the rest of the deposit with `weft market withdraw CHANNEL`")
        }
        EndReason::Unsigned(error) => error.clone().into(),
        EndReason::Refused(_) | EndReason::Stopped => failure,
    }
}
