//! Departure: the money and the duties of the sites that drop out when a link ends.
//!
//! Invariant: a link ends without a confirmation only if it strands nothing but units that this
//! site has given as a start, and that have no price.

use weft_api::Currency;
use weft_core::{
    agreement::{Member as Role, Status},
    units::Amount,
};
use weft_registry::parse_address;
use weft_sdk::{
    Error, ErrorKind,
    agreements::rules::{role_in, template_of},
};
use weft_site_api::api::Departure;
use weft_text::{format::grouped, ids::short};

use crate::{
    members::{Member, Roster},
    site::Site,
};

/// Maximum number of duties that are named for one site. A further line counts the others.
const DUTIES_MAX: usize = 20;

/// Maximum number of examined channels, and of offers.
const PAGE: u16 = 1_000;

/// A site that drops out.
struct Company<'a> {
    name: &'a str,
    owner: &'a str,
    gateway: &'a str,
}

/// The effects of the end of the link to `member`. `leave` states that this site means to leave.
/// Fails if a validator must first give up its vote.
pub(super) async fn plan(
    site: &Site,
    roster: &Roster,
    member: &Member,
    leave: bool,
) -> Result<Departure, Error> {
    let own = Company { name: "this site", owner: &site.owner, gateway: &site.gateway };
    if leave && roster.validates() {
        let effects = describe(site, roster, &[own]).await.effects.join(". ");
        let cause = format!("this site runs a validator, so it cannot leave yet. Also, {effects}");
        let name = site.name();
        return Err(Error::new(ErrorKind::Refused, cause).next(format!(
            "first give up its vote with `weft committee remove {name}`, or pass it on with `weft \
             committee replace {name} OTHER`"
        )));
    }
    let validates = validates(site, member).await?;
    // A further link to a validator can be a mistake, and its end disconnects nobody.
    let is_harmless = !member.is_by_ticket && member.dropped.is_empty();
    if validates && !is_harmless && !leave {
        let name = &member.name;
        let cause = format!("{name} runs a validator, without which the ledger could stop here");
        return Err(Error::new(ErrorKind::Refused, cause).next(format!(
            "to leave the network, add --leave; to remove that site, first run `weft committee \
             remove {name}`; `weft share --end` ends shares"
        )));
    }

    let leaves = leave || member.dropped.contains(&site.owner);
    let mut companies = Vec::from_iter(leaves.then_some(own));
    for other in roster.others() {
        // The graph of cards lacks a site whose program has none.
        let is_cut_off = other.card.owner == member.card.owner && !member.has_card && !validates;
        if is_cut_off || member.dropped.contains(&other.card.owner) {
            let card = &other.card;
            companies.push(Company {
                name: &other.name,
                owner: &card.owner,
                gateway: &card.gateway,
            });
        }
    }
    let mut departure = describe(site, roster, &companies).await;
    if !companies.is_empty() {
        let names = Vec::from_iter(companies.iter().map(|company| company.name)).join(", ");
        let headline = format!(
            "leaving the network: {names}. A site that has left cannot move its money, and cannot \
             act in its channels and agreements"
        );
        departure.effects.insert(0, headline);
    }
    departure.needs_confirmation |= leaves;
    Ok(departure)
}

/// Whether the committee in force or the pending one has the node of `member`.
pub(super) async fn validates(site: &Site, member: &Member) -> Result<bool, Error> {
    let network = site.node_client().network().await?;
    let mut configs = network.pending.iter().map(|it| &it.config).chain([&network.config]);
    Ok(configs.any(|it| it.decoded().committee.author_of(&member.node()).is_some()))
}

async fn describe(site: &Site, roster: &Roster, companies: &[Company<'_>]) -> Departure {
    let mut departure = Departure::default();
    for company in companies {
        // A restored site must be able to give up a lost partner before it can read the ledger.
        if let Err(error) = add_company(site, roster, company, &mut departure).await {
            let (name, cause) = (company.name, error.cause());
            departure.effects.push(format!("the money and duties of {name} are unknown: {cause}"));
            departure.needs_confirmation = true;
        }
    }
    departure
}

async fn add_company(
    site: &Site,
    roster: &Roster,
    company: &Company<'_>,
    departure: &mut Departure,
) -> Result<(), Error> {
    let Company { name, owner, .. } = *company;
    let node = site.node_client();
    let priced = site.members.priced_unit();
    let is_priced = priced.is_some();
    let currency = priced.unwrap_or_default();
    let balance = node.account(owner).await?.ledger.balance.parse::<u64>().unwrap_or(0);
    let locked = node.locks(owner).await?.total;
    let mut text = format!("{name} has a balance of {}", with_value(balance, &currency));
    if locked > 0 {
        text += &format!(", and {} in bonds and deposits", with_value(locked, &currency));
    }
    departure.effects.push(text);

    let mut duties = agreements(site, company).await?;
    for channel in node.channels(owner, None, PAGE).await?.items {
        let (verb, other) = match channel.payer == owner {
            true => ("buys from", channel.terms.payee.as_str()),
            false => ("sells to", channel.payer.as_str()),
        };
        let other = match roster.name_of_account(other) {
            None if other == site.owner => "this site",
            known => known.unwrap_or(other),
        };
        let rest = with_value(channel.rest, &currency);
        duties.push(format!("{name} {verb} {other} on an open channel, with {rest} left"));
    }
    for listed in node.offers(None, PAGE, None, Some(owner)).await?.items {
        duties.push(format!("{name} has {:?} for sale", listed.offer.stream));
    }

    let access = site.access.get();
    let invited = access.partners.values().find(|it| it.ticket.is_some() && it.card.owner == owner);
    let given = match invited {
        Some(partner) if !is_priced => partner.balance,
        _ => 0,
    };
    departure.needs_confirmation |= !duties.is_empty() || balance.saturating_add(locked) > given;
    if let further @ 1.. = duties.len().saturating_sub(DUTIES_MAX) {
        duties.truncate(DUTIES_MAX);
        duties.push(format!("{name} has {further} further agreements, channels and sales"));
    }
    departure.effects.append(&mut duties);
    Ok(())
}

/// Any account can name a company in a proposal, so a proposal counts only with its signature.
async fn agreements(site: &Site, company: &Company<'_>) -> Result<Vec<String>, Error> {
    let name = company.name;
    let owner = parse_address(company.owner).map_err(Error::failed)?;
    let gateway = parse_address(company.gateway).map_err(Error::failed)?;
    let mut all = site.node_client().agreements_of(&owner).await?;
    for reported in site.node_client().agreements_of(&gateway).await? {
        if all.iter().all(|known| known.id != reported.id) {
            all.push(reported);
        }
    }
    let mut duties = Vec::new();
    for agreement in all.iter().filter(|agreement| !agreement.has_ended()) {
        let role = agreement.spec.member(&owner);
        let has_signed = matches!(role, Role::Party(party) if agreement.has_accepted(party));
        if agreement.status != Status::Active && !has_signed {
            continue;
        }
        let id = short(agreement.id);
        let duty = match role {
            Role::Party(_) => {
                format!("is the {}", role_in(template_of(&agreement.spec.module), role))
            }
            Role::Arbiter(_) if agreement.spec.arbiters.len() == 1 => "is the only arbiter".into(),
            Role::Arbiter(_) => "is an arbiter".into(),
            Role::Other => "has a sensor".into(),
        };
        duties.push(format!("{name} {duty} in the open agreement {id}"));
    }
    Ok(duties)
}

fn with_value(amount: u64, currency: &Currency) -> String {
    let units = grouped(Amount(amount));
    match currency.in_money(amount) {
        Some(value) => format!("{units} ({value})"),
        None => units,
    }
}
