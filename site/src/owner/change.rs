//! Change of the site itself: signs and delivers a payload, without the session of a client.

use weft_core::{
    digest::BodyId,
    outcome::Outcome,
    tx::{Body, Payload, SealedBody},
};
use weft_sdk::{
    ChangeResult, Error, ErrorKind, Notes,
    session::{
        change::{COLLISIONS_MAX, Change},
        funds::Funds,
    },
};
use weft_site_api::changes::{Delivery, Order, Record, Settled};

use super::{close, poster, sign};
use crate::site::Site;

/// Posts a payload that pays nobody, and waits until it took effect. No body leaves the site before
/// `record` has accepted it.
pub(crate) async fn change(
    site: &Site,
    payload: Payload,
    mut record: impl FnMut(&Body) -> Result<(), Error>,
) -> Result<BodyId, Error> {
    let mut collisions = 0;
    let error = loop {
        let sealed = sign(site, Order::new(payload.clone())).await?.sealed;
        record(&sealed.body)?;
        let error = match post(site, sealed).await {
            Ok(body) => return Ok(body),
            Err(error) => error,
        };
        // A command of 0.3.0 can take the sequence.
        if !is_refused_as(&error, Outcome::SeqUsed) || collisions == COLLISIONS_MAX {
            break error;
        }
        collisions += 1;
    };
    // Only the rare failure pays for the requests that find the missing amount.
    if is_refused_as(&error, Outcome::Insufficient) {
        let funds = Funds::new(site.node_client(), poster(site).await?.issuer(), Notes::NONE);
        if let Err(shortfall) = funds.check(&payload).await
            && shortfall.kind() == ErrorKind::Refused
        {
            return Err(shortfall);
        }
    }
    Err(error)
}

async fn post(site: &Site, sealed: SealedBody) -> Result<BodyId, Error> {
    let poster = poster(site).await?;
    let record = Record::new(sealed.clone(), None, None);
    let mut change = Change::of_delivery(Delivery { sealed, once: None, repeat: false, id: None })?;
    change.send(poster).await?;
    let applied = change.settle(poster).await;
    if let Some(settled) = change.delivered().settled {
        // The sweep closes the record later, and the caller must learn the result.
        let _ = close(site, &record, Some(Settled::at_site(settled))).await;
    }
    Ok(applied?.body)
}

fn is_refused_as(error: &Error, outcome: Outcome) -> bool {
    error.result() == Some(ChangeResult::Refused) && error.code() == Some(outcome.code())
}
