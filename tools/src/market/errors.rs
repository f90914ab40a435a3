//! Maps market errors to exit codes, causes and next steps.

use weft_client::host::{codes, market::MarketError};
use weft_market::{
    buyer::EndReason,
    drive::{BuyerSessionError, LedgerError, OpenError, SellerServiceError, TermsRequestError},
    store::StoreError,
};

use super::{DIRECTORY_LOCKED, SPENDING_LIMIT};
use crate::failure::{Exit, Failure};

impl From<MarketError> for Failure {
    fn from(error: MarketError) -> Self {
        let cause = error.to_string();
        match error {
            MarketError::Client(error) => error.into(),
            MarketError::Post(error) => error.into(),
            MarketError::Ledger(error)
            | MarketError::Open(OpenError::Ledger(error))
            | MarketError::Stall(BuyerSessionError::Ledger(error))
            | MarketError::Enquire(TermsRequestError::Ledger(error)) => from_ledger(&error),
            MarketError::Shelf(error)
            | MarketError::Shop(SellerServiceError::Shelf(error))
            | MarketError::Open(OpenError::Shelf(error))
            | MarketError::Stall(BuyerSessionError::Shelf(error)) => from_store(&error),
            MarketError::Ended(reason)
            | MarketError::Enquire(TermsRequestError::Refused(reason)) => from_end(&reason),
            MarketError::Open(OpenError::TooSmall { price, .. }) => Self::usage(cause)
                .next(format!("raise --max by at least {price}, the price of one unit")),
            MarketError::NoOffer => {
                Self::new(Exit::NotFound, cause).next("list all offers with `weft market list`")
            }
            MarketError::Enquire(_) => Self::new(Exit::Unreachable, cause)
                .next("the seller may be offline: retry later, or choose another offer"),
            MarketError::Net(_) => {
                Self::failed(cause).next("choose another address with --listen HOST:PORT")
            }
            MarketError::Terms { .. } => Self::usage(cause),
            MarketError::Open(_)
            | MarketError::Shop(_)
            | MarketError::Identity(_)
            | MarketError::NoRandomness => Self::failed(cause),
        }
    }
}

fn from_ledger(error: &LedgerError) -> Failure {
    let LedgerError::Refused { code, .. } = error else {
        return Failure::new(Exit::Unreachable, error)
            .next("check that the node is running, and repeat the command to resume");
    };
    if code == codes::NOT_PROVEN {
        return Failure::new(Exit::NotProven, error)
            .with_code(code)
            .next("the chunk was not paid; use another node of the network: --node URL");
    }
    let failure = Failure::new(Exit::Refused, error).with_code(code);
    match code.as_str() {
        "insufficient" => {
            failure.next("check `weft balance`; `weft faucet` funds an account on a dev network")
        }
        "small_deposit" => {
            failure.next("raise --max: the deposit must reach the minimum account balance")
        }
        "no_offer" | "offer_differs" => failure.next("list the offers again: `weft market list`"),
        "no_channel" => failure.next("list the open channels: `weft market channels`"),
        "not_yours" => failure.next("use the key of the channel's or offer's owner: --key FILE"),
        _ => failure,
    }
}

fn from_store(error: &StoreError) -> Failure {
    match error {
        StoreError::Locked { .. } => Failure::failed(error).with_code(DIRECTORY_LOCKED).next(
            "stop the command that uses it (a running `sell` claims automatically), or choose \
             another directory with --dir DIR",
        ),
        StoreError::Foreign { .. } | StoreError::Format { .. } => {
            Failure::usage(error).next("choose another directory with --dir DIR")
        }
        _ => Failure::failed(error),
    }
}

/// Failure of a purchase that ended for another reason than the user's request.
pub(super) fn from_end(reason: &EndReason) -> Failure {
    let failure = Failure::new(Exit::Refused, reason);
    match reason {
        EndReason::SpendCap { limit, .. } => {
            failure.with_code(SPENDING_LIMIT).next(format!("raise --max above {limit}"))
        }
        EndReason::DepositUsed | EndReason::ChainUsed | EndReason::Settled => failure
            .with_code("channel_used")
            .next("repeat the command with a higher --max, which opens another channel"),
        EndReason::TooDear { .. } => failure.next("raise --exposure"),
        EndReason::NotAsSealed { .. } | EndReason::Broken(_) => {
            failure.next("the chunk was not paid; choose another offer")
        }
        EndReason::Cheated { .. } | EndReason::Silent { .. } => {
            failure.next("recover the rest of the deposit with `weft market withdraw CHANNEL`")
        }
        EndReason::Refused(_) | EndReason::Stopped | EndReason::Unsigned(_) => failure,
    }
}
