//! Locks of an account: its bonds and deposits, with their ends.
//!
//! Invariant: each amount is listed under the account to which the ledger returns it.

use std::{collections::BTreeSet, ops::Bound};

use axum::{Extension, Json, extract::State};
use weft_api::{
    derived::is_selector,
    locks::{AccountLocks, Lock, LockKind},
    names::PublishedName,
};
use weft_core::{
    address::Address,
    agreement::{Member, RESULT_LIFETIME},
    device::GrantState,
    digest::{BodyId, ModuleId, StreamId},
    machine::{Reads, Table},
    object::{Object, ObjectKey},
};
use weft_routes::{audiences::LOCKS, routes};

#[cfg(test)]
use crate::api::http::problem::Problem;
use crate::api::{
    context::{SharedApi, ledger_state::LedgerState},
    http::{params::Segment, problem::ApiResult},
    middleware::classes::Rule,
    routes::Routes,
    services::{reader::Reader, visitors::Visitor},
};

/// Objects that one request reads from each index. With more, the answer is not `complete`.
const OBJECTS_MAX: usize = 1_000;

/// Entries of the index of due objects that one request searches, with the same consequence.
const DUE_MAX: usize = 10_000;

pub(super) fn routes() -> Routes {
    routes! {
        tag "ledger";

        /// Lists the bonds and deposits of an account. Agreements need a token for all content.
        get "/v1/accounts/{address}/locks" => locks, Rule::redacted(&LOCKS), (
            params(("address" = String, Path)),
            responses((status = 200, body = AccountLocks), (status = 400, body = Problem)),
        );
    }
}

async fn locks(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
    visitor: Option<Extension<Visitor>>,
    Segment(address): Segment<String>,
) -> ApiResult<Json<AccountLocks>> {
    let account = api.address(&address)?;
    let (publications, is_complete) = api.read(|store| due_publications(store)).await?;
    let found = api.read_ledger(move |ledger| {
        let issuers = BTreeSet::from([account]);
        let locks = Vec::new();
        let mut search = LockSearch { ledger, account, publications, issuers, locks, is_complete };
        // The other locks name devices, and tell when guests come and go.
        if visitor.is_none() {
            search.add_devices();
            search.add_grants();
        }
        search.add_market();
        if visitor.is_none() {
            search.add_counts(&reader);
        }
        if reader.reads_all() {
            search.add_agreements();
        } else {
            search.is_complete = false;
        }
        if visitor.is_none() {
            search.add_publications();
        }
        AccountLocks::new(
            account.text(ledger.kind),
            ledger.commit,
            search.locks,
            search.is_complete,
        )
    });
    Ok(Json(found.await?))
}

/// Keys that include the modules and selectors of all holders, and whether the search was complete.
/// Only the index of due objects lists both: its keys end with the id, and its values are the keys
/// of the objects. The id of a selector is its key, as for a few other kinds.
fn due_publications(reads: &dyn Reads) -> (BTreeSet<ObjectKey>, bool) {
    let due = reads.records(Table::Due, &[], DUE_MAX);
    let keys = due.iter().filter_map(|(place, key)| {
        let id = *place.last_chunk()?;
        [ObjectKey::module(&ModuleId(id)), ObjectKey(id)].into_iter().find(|one| one.0 == **key)
    });
    let keys = BTreeSet::from_iter(keys.take(OBJECTS_MAX));
    let is_complete = due.len() < DUE_MAX && keys.len() < OBJECTS_MAX;
    (keys, is_complete)
}

struct LockSearch<'a> {
    ledger: LedgerState<'a>,
    account: Address,
    /// Keys of the modules and selectors that the account may hold.
    publications: BTreeSet<ObjectKey>,
    /// Accounts whose counts the account may pay for.
    issuers: BTreeSet<Address>,
    locks: Vec<Lock>,
    is_complete: bool,
}

impl LockSearch<'_> {
    /// Reads the beginning of an index. `page` takes the limit.
    fn read_index<T>(&mut self, page: impl FnOnce(usize) -> Vec<T>) -> Vec<T> {
        let ids = page(OBJECTS_MAX);
        self.is_complete &= ids.len() < OBJECTS_MAX;
        ids
    }

    fn add_devices(&mut self) {
        let LedgerState { archive, kind, time, .. } = self.ledger;
        let account = self.account;
        let owned = self.read_index(|limit| archive.devices_of(&account, None, limit));
        self.issuers.extend(&owned);
        for device in owned.iter().filter_map(|address| archive.device(address)) {
            self.locks.push(Lock::new(LockKind::Device, &device.id.text(kind), device.bond, None));
        }
        self.locks.extend(archive.recovery_policy(&account, time).map(|policy| {
            Lock::new(LockKind::Recovery, &account.text(kind), policy.bond, policy.due())
        }));
    }

    /// The giver pays for a Grant, unless the receiver has requested the Grant.
    fn add_grants(&mut self) {
        let archive = self.ledger.archive;
        let account = self.account;
        let given = self.read_index(|limit| archive.grants_by(&account, None, limit));
        let received = self.read_index(|limit| archive.grants_to(&account, None, limit));
        for (ids, is_giver) in [(given, true), (received, false)] {
            let grants = ids.iter().filter_map(|id| archive.grant(id));
            for grant in grants.filter(|grant| (grant.state == GrantState::Given) == is_giver) {
                let published = PublishedName::of(&grant);
                let kind = if published.is_some() { LockKind::Name } else { LockKind::Grant };
                published.iter().for_each(|name| self.name_device(name));
                let lock = Lock::new(kind, &grant.id, grant.bond, grant.due());
                self.locks.push(lock.named(published.map(|one| one.name)));
            }
        }
    }

    fn name_device(&mut self, published: &PublishedName) {
        self.issuers.insert(published.signer);
        let address = published.device.address.text(self.ledger.kind);
        if let Some(lock) = self.locks.iter_mut().find(|lock| lock.id == address) {
            lock.name = Some(published.name.clone());
        }
    }

    fn add_market(&mut self) {
        let archive = self.ledger.archive;
        let account = self.account;
        let offers = self.read_index(|limit| archive.offers(None, limit));
        let listings = offers.iter().filter_map(|(_, id)| archive.listing(id));
        for one in listings.filter(|listing| listing.seller == account) {
            let lock = Lock::new(LockKind::Offer, &one.id, one.bond, Some(one.offer.expiry));
            self.locks.push(lock.named(Some(one.offer.stream.to_string())));
        }
        let ids = self.read_index(|limit| archive.channels(&account, None, limit));
        let channels = ids.iter().filter_map(|id| archive.channel(id));
        for one in channels.filter(|channel| channel.payer == account) {
            self.locks.push(Lock::new(LockKind::Channel, &one.id, one.rest(), Some(one.due())));
        }
    }

    /// The ledger lists counts by issuer. This search has the issuers that the account is, owns, or
    /// has named as the signer of a device.
    fn add_counts(&mut self, reader: &Reader) {
        let archive = self.ledger.archive;
        let account = self.account;
        // Most devices have no count, and a lookup for each of them would be slow.
        let mut issuers = Vec::new();
        let mut next = self.issuers.first();
        while let Some(found) = next.and_then(|from| archive.next_count_issuer(*from)) {
            issuers.extend(self.issuers.get(&found).copied());
            next = self.issuers.range((Bound::Excluded(found), Bound::Unbounded)).next();
        }
        let from = (StreamId::ZERO, BodyId::ZERO);
        let all = issuers.into_iter().flat_map(|issuer| archive.counts(issuer, from));
        let found = self.read_index(|limit| all.take(limit).collect());
        for one in found.iter().filter(|count| count.payer == account) {
            let name = reader.reads(one.stream.as_str()).then(|| one.stream.to_string());
            self.locks.push(Lock::new(LockKind::Count, &one.id, one.bond, one.due()).named(name));
        }
    }

    fn add_agreements(&mut self) {
        let archive = self.ledger.archive;
        let account = self.account;
        let ids = self.read_index(|limit| archive.agreements_of(&account, None, limit));
        for one in ids.iter().filter_map(|id| archive.agreement(id)) {
            let Member::Party(party) = one.spec.member(&account) else { continue };
            let id = &one.id;
            let end = one.end_in_force();
            if let Some(Some(deposit)) = one.deposits.get(usize::from(party)) {
                self.locks.push(Lock::new(LockKind::AgreementDeposit, id, *deposit, Some(end)));
            }
            if party == 0 {
                let until =
                    if one.has_ended() { one.status_until() } else { end + RESULT_LIFETIME };
                self.locks.push(Lock::new(LockKind::AgreementBond, id, one.bond, Some(until)));
                self.publications.insert(ObjectKey::module(&one.spec.module));
                let streams = one.spec.sources.iter().map(|source| &source.stream);
                let selectors = streams.filter(|stream| is_selector(stream.as_str()));
                self.publications.extend(selectors.map(ObjectKey::selector));
            }
        }
    }

    fn add_publications(&mut self) {
        let objects = self.publications.iter().filter_map(|key| self.ledger.archive.object(key));
        self.locks.extend(objects.filter_map(|object| match object {
            Object::Module(one) if one.holder == self.account => {
                Some(Lock::new(LockKind::Module, &one.id, one.bond, Some(one.expiry)))
            }
            Object::Selector(one) if one.holder == self.account => {
                let stream = one.selector.stream();
                Some(Lock::new(LockKind::Selector, &stream, one.bond, Some(one.expiry)))
            }
            _ => None,
        }));
    }
}
