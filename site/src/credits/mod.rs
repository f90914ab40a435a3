//! Credits: the top-ups that a payment provider reports, and those that wait for the owner.
//!
//! ```text
//! hook or owner -> signer: is the id paid? -> book: may it be paid now? -> transfer
//!                                               '-> held -> the owner approves or declines
//! ```
//!
//! Invariants: a payment that the site has accepted is credited or held, also if the ledger refuses
//! its transfer. A held payment becomes a declined one only after the ledger has its decline.

mod book;

use serde_json::{Value, json};
use weft_api::machine_time;
use weft_core::tx::Body;
use weft_registry::parse_address;
use weft_sdk::{Error, ErrorKind, addresses, session::change::COLLISIONS_MAX};
use weft_site_api::credits::{CreditState, CreditStatus, ListedCredit, NewCredit};

pub(crate) use self::book::Sender;
use self::book::{Book, Entry, Held, id_used};
use crate::{
    backup::BackupHealth,
    folder::Folder,
    owner::credit::{self, Credit, Unpaid},
    site::Site,
    state_file::StateFile,
};

/// Start of the hook's token.
pub(crate) const HOOK_PREFIX: &str = "hook_";

/// Maximum length of a payment id, in bytes.
const ID_BYTES_MAX: usize = 255;

/// The highest integer of TOML, and far above each supply.
const AMOUNT_MAX: u64 = i64::MAX.unsigned_abs();

pub(crate) struct Credits(StateFile<Book>);

impl Credits {
    pub(crate) fn open(folder: &Folder) -> Result<Self, Error> {
        StateFile::open(folder.path().join("credits.toml")).map(Self)
    }

    /// Continues from `later`, which a restore replaces. Returns a note for the owner.
    pub(crate) fn restore(&self, later: Option<&Self>) -> Result<Option<String>, Error> {
        let later = later.map(|later| later.0.get());
        let now = machine_time().as_millis();
        self.0.update(|book| {
            book.restore(later.as_deref(), now);
            if !book.is_in_use() {
                return Ok(None);
            }
            let wait = if book.may_lack_declines(now) {
                ". For up to 3 days, new top-ups of the hook wait for your approval, because the \
                 ledger can lack those that you have declined after the backup"
            } else {
                ""
            };
            Ok(Some(format!(
                "note: the token of the payment hook has ended. After the start, run `weft market \
                 hook` for a new one, and `weft market credits replay FILE` with the payments that \
                 your provider lists. Repeat no top-up with `weft send`, which knows no payment \
                 id{wait}"
            )))
        })
    }

    /// Applies a credit or a decline that only the ledger had to its held payment, if there is one.
    pub(crate) fn adopt(&self, body: &Body) -> Result<(), Error> {
        let before = self.0.get();
        for credit in before.held.iter().filter_map(|held| held.entry.credit().ok()) {
            let is_paid = credit.order()?.payload == body.payload;
            if is_paid || credit.decline_order(body.issuer)?.payload == body.payload {
                return self.0.update(|book| {
                    if is_paid {
                        book.release(&credit.id);
                    } else {
                        book.decline(&credit.id);
                    }
                    Ok(())
                });
            }
        }
        Ok(())
    }

    pub(crate) fn daily_limit(&self) -> u64 {
        self.0.get().daily_limit
    }

    pub(crate) fn set_daily_limit(&self, limit: u64) -> Result<(), Error> {
        check_amount(limit)?;
        self.0.update(|book| {
            book.daily_limit = limit;
            Ok(())
        })
    }

    /// Viewers and the receivers of alarms get this text, so it has no amount and no address.
    pub(crate) fn warning(&self) -> Option<String> {
        let subject = match self.0.get().waiting() {
            0 => return None,
            1 => "a customer's top-up waits".to_owned(),
            count => format!("{count} top-ups of customers wait"),
        };
        Some(format!("{subject} for the owner; decide with `weft market credits`, or under Money"))
    }

    /// The held credits by their ids, for the journal.
    pub(crate) fn facts(&self) -> Vec<(String, Value)> {
        let fact = |held: &Held| {
            let ListedCredit { id, to, amount, state, .. } = held.listed();
            (id, json!({ "to": to, "amount": amount, "state": state }))
        };
        self.0.get().held.iter().map(fact).collect()
    }
}

impl Held {
    fn listed(&self) -> ListedCredit {
        let state = if self.is_declined { CreditState::Declined } else { CreditState::Waiting };
        ListedCredit {
            cause: Some(self.cause.clone()),
            since: Some(self.entry.time),
            ..self.entry.listed(state)
        }
    }
}

impl Entry {
    fn credit(&self) -> Result<Credit, Error> {
        let to = parse_address(&self.to).map_err(Error::failed)?;
        Ok(Credit { id: self.id.clone(), to, amount: self.amount })
    }

    fn listed(&self, state: CreditState) -> ListedCredit {
        ListedCredit {
            id: self.id.clone(),
            to: self.to.clone(),
            amount: self.amount.to_string(),
            state,
            body: None,
            repeat: false,
            cause: None,
            since: None,
        }
    }
}

pub(crate) fn status(site: &Site) -> CreditStatus {
    let book = site.credits.0.get();
    let now = machine_time().as_millis();
    CreditStatus {
        has_hook: site.access.get().hook.is_some(),
        token: None,
        daily_limit: book.daily_limit.to_string(),
        used: book.used(now).to_string(),
        waits_until: book.waits_until(now),
        held: book.held.iter().map(Held::listed).collect(),
    }
}

/// Tells the receivers of alarms that credits wait, and when none does any more.
pub(crate) fn report(site: &Site) {
    let health = site.credits.warning().map_or(BackupHealth::Fine, BackupHealth::Problem);
    site.alarms.report_problem("top-ups", health);
}

/// Credits a payment, unless it is credited already or must wait.
pub(crate) async fn add(
    site: &Site,
    new: NewCredit,
    sender: Sender,
) -> Result<ListedCredit, Error> {
    let NewCredit { id, to, amount, dry_run } = new;
    let sender = match (sender, dry_run) {
        (_, false) => sender,
        // A provider would take the status 200 for a credit.
        (Sender::Hook, true) => {
            return Err(Error::usage("the payment hook has no dry run").next("omit dry_run"));
        }
        (_, true) => Sender::DryRun,
    };
    // The key of a long id contains a space, so an id with a space could collide with it.
    if !(1..=ID_BYTES_MAX).contains(&id.len()) || !id.bytes().all(|it| it.is_ascii_graphic()) {
        return Err(Error::usage("invalid payment id")
            .next(format!("pass 1 to {ID_BYTES_MAX} characters of ASCII, without spaces")));
    }
    let to = addresses::parse(to.trim(), site.plan.kind, |error| {
        Error::usage(error).during("to").next("pass the address that the top-up link has carried")
    })?;
    let amount = amount.parse()?;
    check_amount(amount)?;
    if amount == 0 {
        return Err(Error::usage("the amount is 0").next("pass the base units that were bought"));
    }
    pay(site, &Credit { id, to, amount }, sender).await
}

pub(crate) async fn approve(site: &Site, id: &str) -> Result<ListedCredit, Error> {
    pay(site, &find_held(site, id)?, Sender::Approval).await
}

pub(crate) async fn decline(site: &Site, id: &str) -> Result<ListedCredit, Error> {
    let book = &site.credits.0;
    let credit = find_held(site, id)?;
    Box::pin(credit::decline(site, &credit)).await?;
    let mark = |unpaid: Unpaid| {
        if !unpaid.is_declined {
            let cause = "an approval has just failed, or the result cannot be stored";
            return Err(credit::unrecorded(&credit, Error::new(ErrorKind::Unreachable, cause)));
        }
        book.update(|book| {
            book.decline(id);
            Ok(false)
        })
    };
    // An approval can be in flight, also one that began after the decline was signed.
    if credit::sign(site, &credit, mark).await?.is_some() {
        return Err(Error::new(
            ErrorKind::Refused,
            format!("the top-up {id:?} is approved already"),
        )
        .next("approve it again, which takes it off the list and pays nothing twice"));
    }
    report(site);
    book.get().find(id).map(Held::listed).ok_or_else(|| not_held(id))
}

async fn pay(site: &Site, credit: &Credit, sender: Sender) -> Result<ListedCredit, Error> {
    let result = Box::pin(settle(site, credit, sender)).await;
    report(site);
    result.map_err(|error| match error.code() {
        Some("id_used") => id_used(&credit.id),
        // Providers repeat a request after the status of an outage.
        Some(code @ ("late" | "stalled")) => Error::new(ErrorKind::Unreachable, error.cause())
            .with_code(code)
            .next("repeat the request with the same id"),
        _ => error,
    })
}

async fn settle(site: &Site, credit: &Credit, sender: Sender) -> Result<ListedCredit, Error> {
    let book = &site.credits.0;
    let entry = || Entry {
        id: credit.id.clone(),
        to: credit.to.text(site.plan.kind),
        amount: credit.amount,
        time: machine_time().as_millis(),
    };
    let mut collisions = 0;
    let mut is_declined = false;
    loop {
        let admit = |unpaid: Unpaid| {
            is_declined = unpaid.is_declined;
            book.update(|book| book.admit(&entry(), sender, unpaid))
        };
        let Some(signed) = credit::sign(site, credit, admit).await? else { break };
        let repeat = signed.repeat;
        let (body, settled) = credit::deliver(site, signed).await?;
        let Some(refusal) = settled.refusal() else {
            book.update(|book| {
                book.release(&credit.id);
                Ok(())
            })?;
            let body = Some(body.to_string());
            return Ok(ListedCredit { body, repeat, ..entry().listed(CreditState::Credited) });
        };
        collisions += 1;
        // A void body has expired, or has lost its sequence to another signer.
        if !settled.void || collisions > COLLISIONS_MAX {
            let cause = format!("the ledger has refused it: {}", refusal.detail);
            // The customer has paid, so the credit waits until the owner has removed the cause.
            book.update(|book| book.defer(&entry(), &cause))?;
            break;
        }
    }
    match book.get().find(&credit.id) {
        Some(held) => Ok(held.listed()),
        None if sender == Sender::DryRun => {
            let state = if is_declined { CreditState::Declined } else { CreditState::Missing };
            Ok(entry().listed(state))
        }
        None => {
            let cause = "the owner has just decided about this top-up";
            Err(Error::new(ErrorKind::Unreachable, cause)
                .next("repeat the request with the same id"))
        }
    }
}

fn find_held(site: &Site, id: &str) -> Result<Credit, Error> {
    site.credits.0.get().find(id).ok_or_else(|| not_held(id))?.entry.credit()
}

fn not_held(id: &str) -> Error {
    Error::new(ErrorKind::NotFound, format!("no top-up with the id {id:?} waits"))
        .next("`weft market credits` lists the waiting ones, and `weft journal` the credited ones")
}

fn check_amount(amount: u64) -> Result<(), Error> {
    if amount > AMOUNT_MAX {
        return Err(Error::usage(format!("the amount {amount} exceeds each supply"))
            .next("pass whole base units"));
    }
    Ok(())
}
