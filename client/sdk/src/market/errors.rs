//! Maps market errors to exit codes, causes and next steps.

use weft_api::{codes, content::signed::SignatureFault};
use weft_market::{
    buyer::{ChunkFault, EndReason},
    purchase::Repeat,
    store::StoreError,
};
use weft_text::argument::{
    DIRECTORY, EXPOSURE, FIRST_CHUNK, KEY, MAX_SPEND, NODES, SENSOR_SIGNATURE, SINCE, SOLD_UNTIL,
};
use weft_trade::{
    MarketError,
    drive::{BuyerSessionError, FailedBody, LedgerError, OpenError, TermsRequestError},
    sell::{SaleDetails, SellerServiceError},
};

use super::{DIRECTORY_LOCKED, SPENDING_LIMIT};
use crate::{
    ChangeResult, Error, ErrorKind,
    session::shared_key::{INVALID_CALL, LOCAL_FAILURE},
};

impl From<MarketError> for Error {
    fn from(error: MarketError) -> Self {
        let cause = error.to_string();
        match error {
            MarketError::Client(error) => error.into(),
            MarketError::Post(error) => error.into(),
            MarketError::Ledger(error)
            | MarketError::Open(OpenError::Ledger(error))
            | MarketError::Buyer(BuyerSessionError::Ledger(error))
            | MarketError::TermsRequest(TermsRequestError::Ledger(error)) => from_ledger(&error),
            MarketError::Seller(SellerServiceError::Key(error)) => error.into(),
            MarketError::Store(error)
            | MarketError::Seller(SellerServiceError::Store(error))
            | MarketError::Open(OpenError::Store(error))
            | MarketError::Buyer(BuyerSessionError::Store(error)) => from_store(&error),
            MarketError::Ended(reason)
            | MarketError::TermsRequest(TermsRequestError::Refused(reason)) => from_end(&reason),
            MarketError::Open(OpenError::TooSmall { price, .. }) => Self::usage(cause)
                .next(format!("raise {MAX_SPEND} by at least {price}, the price of one unit")),
            MarketError::NoOffer => Self::new(ErrorKind::NotFound, cause)
                .next("list all offers with `weft market list`"),
            MarketError::TermsRequest(TermsRequestError::Outdated) => {
                Self::new(ErrorKind::Refused, cause)
                    .with_code("outdated_seller")
                    .next("ask its operator to upgrade it, or choose another offer")
            }
            MarketError::TermsRequest(_) => Self::new(ErrorKind::Unreachable, cause)
                .next("the seller may be offline: retry later, or choose another offer"),
            MarketError::Endpoint(error) => error.into(),
            MarketError::Terms { .. } => Self::usage(cause),
            MarketError::Open(_) | MarketError::Seller(_) | MarketError::NoRandomness => {
                Self::failed(cause)
            }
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
        SaleDetails::UNKNOWN_SALES => {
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
pub(super) fn from_end(reason: &EndReason) -> Error {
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
