//! Planners of subscriptions: their inputs and actions in JSON. `market/steps.ts` has the types.

use std::cell::RefCell;

use data_encoding::HEXLOWER;
use serde_json::Value;
use weft_core::{
    digest::{Domain, digest},
    time::Time,
};
use weft_market::subscription::{
    Action, Backlog, BudgetMonth, Funds, Notice, OfferTerms, Planner, SubscriptionTerms, TaskEnd,
};

use super::{amount_view, handles::Handles, ledger_unit, variant};
use crate::{
    Answer,
    json::{Argument, hex, object},
};

thread_local! {
    static PLANNERS: RefCell<Handles<Planner>> = const { RefCell::new(Handles::new()) };
}

/// Returns the name of the store for a text.
pub(super) fn store_name(text: Argument<'_>) -> Answer {
    Ok(HEXLOWER.encode(&digest(Domain::Content, text.text()?.as_bytes())).into())
}

/// Creates a planner, and returns its handle. Fails if the budget is too low.
pub(super) fn start(request: Argument<'_>) -> Answer {
    let unit = request.field("per").text()?;
    let terms = SubscriptionTerms {
        budget: request.field("budget").amount()?,
        max_price: request.field("maxPrice").amount()?,
        unit: ledger_unit(unit)
            .ok_or_else(|| format!("invalid per {unit:?}; pass the unit of an offer"))?,
    };
    let listed = request.field("listed");
    let offers = offers(listed)?;
    let deposit_min = listed.field("depositMin").amount()?;
    let checked = terms.check(&offers, deposit_min);
    checked.map_err(|low| format!("{low}; raise budget, or select fewer streams"))?;
    let mut month = BudgetMonth::default();
    if let Some(stored) = request.field("month").optional() {
        month.end = stored.field("end").time()?;
        month.spent_before = stored.field("spentBefore").amount()?;
    }
    let mut bought = Vec::new();
    for known in request.field("bought").items()? {
        bought.push((offer(known.field("terms"))?, funds(known)?));
    }
    let mut planner = Planner::new(terms, month, bought);
    planner.handle_offers(&offers, deposit_min);
    Ok(PLANNERS.with_borrow_mut(|planners| planners.insert(planner)))
}

pub(super) fn end(handle: Argument<'_>) -> Answer {
    PLANNERS.with_borrow_mut(|planners| planners.remove(handle))
}

/// Passes inputs to a planner, and returns its actions.
pub(super) fn step(request: Argument<'_>) -> Answer {
    let now = request.field("now").time()?;
    let currency = request.field("currency").text()?;
    PLANNERS.with_borrow_mut(|planners| {
        let planner = planners.find(request.field("handle").number()?)?;
        for input in request.field("inputs").items()? {
            handle_input(planner, now, input)?;
        }
        let actions = planner.plan(now).into_iter().map(|it| action_view(it, currency)).collect();
        Ok(object(vec![("actions", actions), ("hasEnded", planner.has_ended().into())]))
    })
}

fn handle_input(planner: &mut Planner, now: Time, input: Argument<'_>) -> Answer<()> {
    let id = || input.field("offer").decode();
    match input.field("kind").text()? {
        "offers" => planner.handle_offers(&offers(input)?, input.field("depositMin").amount()?),
        "funds" => planner.handle_funds(now, id()?, funds(input)?),
        "done" => {
            let end = match input.field("backlog").optional() {
                Some(backlog) => TaskEnd::Backlog(Backlog {
                    first_ticks: backlog.field("firstTicks").number()?,
                    ticks: backlog.field("ticks").number()?,
                }),
                None => TaskEnd::Done,
            };
            planner.handle_end(now, id()?, funds(input)?, end);
        }
        "failed" => planner.handle_end(now, id()?, funds(input)?, TaskEnd::Failed),
        "repeated" => planner.handle_end(now, id()?, funds(input)?, TaskEnd::Repeated),
        "close" => planner.close(),
        kind => return Err(format!("unknown input {kind}").into()),
    }
    Ok(())
}

fn offers(listed: Argument<'_>) -> Answer<Vec<OfferTerms>> {
    listed.field("offers").items()?.map(offer).collect()
}

fn offer(terms: Argument<'_>) -> Answer<OfferTerms> {
    Ok(OfferTerms {
        id: terms.field("id").decode()?,
        stream: terms.field("stream").text()?.to_owned(),
        source: terms.field("source").text()?.to_owned(),
        price: terms.field("price").amount()?,
        unit: ledger_unit(terms.field("unit").text()?),
    })
}

fn funds(offer: Argument<'_>) -> Answer<Funds> {
    Ok(Funds {
        spent: offer.field("spent").amount()?,
        locked: offer.field("locked").amount()?,
        exposed: offer.field("exposed").amount()?,
    })
}

fn action_view(action: Action, currency: &str) -> Value {
    match action {
        Action::Store(BudgetMonth { end, spent_before }) => {
            let month =
                vec![("end", end.as_millis().into()), ("spentBefore", amount_view(spent_before))];
            variant("store", vec![("month", object(month))])
        }
        Action::Probe(offer) => variant("probe", vec![("offer", hex(&offer))]),
        Action::Buy { offer, limit } => {
            variant("buy", vec![("offer", hex(&offer)), ("limit", amount_view(limit))])
        }
        Action::Stop(offer) => variant("stop", vec![("offer", hex(&offer))]),
        Action::Refund(offer) => variant("refund", vec![("offer", hex(&offer))]),
        Action::Report(notice) => {
            variant("report", vec![("text", describe(notice, currency).into())])
        }
    }
}

fn describe(notice: Notice, currency: &str) -> String {
    match notice {
        Notice::Following(OfferTerms { stream, price, .. }) => {
            format!("following {stream:?} at a price of {price} {currency}")
        }
        Notice::PriceTooHigh(OfferTerms { stream, price, .. }) => {
            format!("not buying {stream:?}: its price is {price} {currency}; raise maxPrice")
        }
        Notice::OtherUnit(OfferTerms { stream, .. }) => {
            format!("not buying {stream:?}: its price has another unit; set per to that unit")
        }
        Notice::TooManyStreams(OfferTerms { stream, .. }) => {
            format!("not buying {stream:?}: the pattern has too many streams; split it")
        }
        Notice::Unlisted(OfferTerms { stream, .. }) => format!("{stream:?} is no longer for sale"),
        Notice::Suspended(OfferTerms { stream, .. }) => format!(
            "not buying {stream:?}: several payments to its seller have brought no new readings; \
             it resumes next month, or at a restart"
        ),
        Notice::BudgetUsed { spent, withheld, needed, .. } => format!(
            "the budget of this month is used: {spent} {currency} are spent, the seller has not \
             returned {withheld}, and a deposit needs {needed}; raise budget, or wait for the next \
             month"
        ),
    }
}
