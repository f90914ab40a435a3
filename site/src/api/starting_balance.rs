//! Starting balance: the amount of a ticket, and whether the site that uses the ticket gets it.
//!
//! Invariants: no default amount is paid once a unit has a price. No site gets a second starting
//! balance, whatever its ticket names.

use weft_api::machine_time;
use weft_sdk::Error;

use crate::{access::OpenCode, join::JoinCard, members::Roster, site::Site};

/// The default: the bonds of several thousand sensors. A poorer site gives a tenth of its balance.
const DEFAULT: u64 = 100_000_000;

/// The site that uses a ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Joiner {
    New,
    /// A former member that no payment has ever reached.
    Unpaid,
    /// A present member, or a former one that has an account.
    Known,
}

impl Joiner {
    pub(super) async fn of(site: &Site, roster: &Roster, card: &JoinCard) -> Result<Self, Error> {
        let owner = &card.facts.owner;
        if roster.others().any(|member| member.card.owner == *owner) {
            return Ok(Self::Known);
        }
        // A card keeps its ended links, so it also tells of other inviters and of the time after a
        // backup. The site of a program without cards is known only by its account.
        let has_returned = roster.name_of_account(owner).is_some()
            || card.signed.as_ref().is_some_and(|signed| signed.has_had_link());
        if !has_returned && card.signed.is_some() {
            return Ok(Self::New);
        }
        if site.node_client().account(owner).await?.ledger.exists {
            return Ok(Self::Known);
        }
        Ok(if has_returned { Self::Unpaid } else { Self::New })
    }

    /// The amount that `ticket` pays. The unit can have got its price after the ticket was made.
    pub(super) const fn amount(self, ticket: &OpenCode, is_priced: bool) -> u64 {
        let is_due = match self {
            Self::New => ticket.is_named || !is_priced,
            Self::Unpaid => ticket.is_named,
            Self::Known => false,
        };
        if is_due { ticket.balance } else { 0 }
    }
}

/// The amount that the owner has named for the open ticket of `name`, which a repeat keeps.
pub(super) fn named_before(site: &Site, name: &str) -> Option<u64> {
    let access = site.access.get();
    let ticket = access.tickets.get(name)?;
    (ticket.is_named && ticket.until > machine_time().as_millis()).then_some(ticket.balance)
}

/// The amount of a ticket. `is_former` tells whether a former member had its name.
pub(super) async fn choose(site: &Site, named: Option<u64>, is_former: bool) -> Result<u64, Error> {
    let own = site.client.balance().await?;
    let dust = site.node_client().network().await?.config.decoded().params.dust.0;
    let balance = match named {
        Some(named) => named,
        None if is_former => 0,
        None => {
            refuse_default(site)?;
            let affordable = DEFAULT.min(own / 10);
            if affordable >= dust { affordable } else { 0 }
        }
    };
    if balance > 0 && !(dust..=own.saturating_sub(dust)).contains(&balance) {
        let cause = format!("cannot give {balance}: the least is {dust}, and the site has {own}");
        return Err(Error::usage(cause).next("select another --balance, or 0"));
    }
    Ok(balance)
}

fn refuse_default(site: &Site) -> Result<(), Error> {
    let Some(currency) = site.members.priced_unit() else { return Ok(()) };
    let reason = match currency.in_money(1) {
        Some(value) => format!("a unit is worth {value}"),
        None => "a shop of the network sells units".to_owned(),
    };
    Err(Error::usage(format!("the invitation needs its starting balance, because {reason}"))
        .next("add --balance AMOUNT, in base units, or --balance 0"))
}

#[cfg(test)]
mod tests {
    use weft_registry::TokenHash;

    use super::*;

    #[test]
    fn only_a_new_site_gets_a_default_and_only_without_a_price() {
        let unnamed = OpenCode { balance: 7, ..OpenCode::new(TokenHash::of(b"secret"), 0) };
        let named = OpenCode { is_named: true, ..unnamed.clone() };
        for (joiner, expected) in [
            (Joiner::New, [7, 0, 7, 7]),
            (Joiner::Unpaid, [0, 0, 7, 7]),
            (Joiner::Known, [0, 0, 0, 0]),
        ] {
            let cases = [(&unnamed, false), (&unnamed, true), (&named, false), (&named, true)];
            let paid = cases.map(|(ticket, is_priced)| joiner.amount(ticket, is_priced));
            assert_eq!(paid, expected, "{joiner:?}");
        }
    }
}
