//! Later payments: the owner's payments that the ledger has and a restored folder lacks.
//!
//! Their ids are lost, so a new id needs a confirmation if one of them has its tag. A payment
//! without a readable tag is compared by receiver and amount, or after a restore by its receiver
//! alone. A scan examines each sequence once, after the ledger has used it.
//!
//! Invariant: a payment is in `later-payments.toml` before `scanned.toml` passes its sequence.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::Range,
    sync::OnceLock,
};

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use weft_api::{BodyView, Cursor, HistoryEntry, LedgerAccount, TxOutcome, codes, machine_time};
use weft_core::{
    codec::Decode as _,
    digest::{BodyId, KeyId},
    time::Time,
    tx::{Payload, SealedBody, Transaction},
};
use weft_sdk::{
    Error, ErrorKind,
    session::{once, owner::UNCONFIRMED},
};
use weft_site_api::changes::{Record, Settled};
use weft_text::format::date;

use super::id_tag::IdTag;
use crate::{
    folder::Folder,
    renewal::replaced_key,
    site::Site,
    state_file::{State, StateFile},
};

/// Time for which a later payment causes a question, in ms: as long as an id is remembered.
const KEPT_MS: u64 = 90 * 24 * 3_600_000;

/// Listed payments. Further ones count as pruned.
const LISTED_MAX: usize = 10_000;

/// Bodies that are remembered as signed here. The journal answers for older ones.
const SIGNED_MAX: usize = 1 << 14;

/// Remembered restores. Beyond, the newest one also stands for the oldest.
const RESTORES_MAX: usize = 64;

/// Entries per request of the history.
const PAGE: u16 = 1_000;

pub(super) struct LaterPayments {
    scanned: StateFile<Scanned>,
    listed: StateFile<Listed>,
    /// The newest bodies that this process has signed.
    signed: Mutex<VecDeque<BodyId>>,
    /// The stored next sequence at the start. This folder has assigned or scanned all below it.
    first_counter: OnceLock<u64>,
    is_behind: bool,
}

/// Content of `scanned.toml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Scanned {
    /// `None` before the first scan.
    used: Option<UsedSequences>,
    /// The oldest first.
    restored: Vec<Restored>,
}

/// The sequences that the ledger had used at one commit: all below `end`, except the gaps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct UsedSequences {
    commit: u64,
    end: u64,
    gaps: Vec<Range<u64>>,
}

/// A start from a copy. Results from `commit` on, of bodies from before `time`, can be undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Restored {
    commit: u64,
    time: u64,
}

/// Content of `later-payments.toml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Listed {
    /// The time at which a scan last met sequences whose bodies the node does not have.
    pruned_at: Option<u64>,
    payments: Vec<LaterPayment>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct LaterPayment {
    body: String,
    /// Receivers and amounts, as the record of a call id has them.
    summary: String,
    signed_at: u64,
    found_at: u64,
    /// The expiry and the id of the signing key, for the tag. Version 0.4.0 listed neither.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    expires: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key: Option<String>,
}

/// The tags of one call id, by the id of the signing key. `None` if the site lacks that key.
type Tags = BTreeMap<String, Option<IdTag>>;

/// A payment that a scan has met.
struct Found {
    body: BodyId,
    payment: LaterPayment,
    /// The record of a top-up or of its decline, whose reference has its id.
    credit: Option<Record>,
}

impl State for Scanned {}
impl State for Listed {}

/// Whether a second body with this payload would pay or deposit a second time.
pub(super) const fn moves_money(payload: &Payload) -> bool {
    matches!(
        payload,
        Payload::Transfer(_)
            | Payload::ChannelTopUp(_)
            | Payload::AgreementTopUp(_)
            | Payload::AgreementProposal(_)
    )
}

impl LaterPayments {
    pub(super) fn open(folder: &Folder, is_behind: bool) -> Result<Self, Error> {
        let scanned = StateFile::<Scanned>::open(folder.scanned())?;
        if is_behind {
            scanned.update(|scanned| {
                let lacking = scanned.used.as_ref().map_or(0, |used| used.commit + 1);
                let mut commit = lacking;
                if scanned.restored.len() >= RESTORES_MAX {
                    commit = commit.min(scanned.restored.remove(0).commit);
                }
                scanned.restored.push(Restored { commit, time: machine_time().as_millis() });
                Ok(())
            })?;
        }
        Ok(Self {
            scanned,
            listed: StateFile::open(folder.later_payments())?,
            signed: Mutex::default(),
            first_counter: OnceLock::new(),
            is_behind,
        })
    }

    /// Sets the start of the scans, at the first call.
    pub(super) fn begin(&self, counter: u64, ledger: &LedgerAccount) -> Result<(), Error> {
        self.first_counter.get_or_init(|| counter);
        if self.scanned.get().used.is_some() {
            return Ok(());
        }
        // A backup of 0.3.0 lacks the ids of all payments, also of those before it.
        let used = match self.is_behind {
            true => UsedSequences::default(),
            false => UsedSequences::of(ledger),
        };
        self.store(used)
    }

    pub(super) fn note_signed(&self, body: BodyId) {
        let mut signed = self.signed();
        signed.truncate(SIGNED_MAX - 1);
        signed.push_front(body);
    }

    /// The first commit that a restore after `time` can have replaced.
    pub(super) fn restored_since(&self, time: Time) -> Option<u64> {
        let scanned = self.scanned.get();
        scanned.restored.iter().filter(|it| it.time >= time.as_millis()).map(|it| it.commit).min()
    }

    /// The time of the last start from a copy.
    pub(super) fn last_restore(&self) -> Option<Time> {
        self.scanned.get().restored.last().map(|it| Time::from_millis(it.time))
    }

    /// The reason for which a scan can have missed payments.
    pub(super) fn blind_spot(&self) -> Option<String> {
        self.listed.get().blind_spot(machine_time().as_millis())
    }

    /// Takes a payment off the list, because its id is known now.
    pub(super) fn explain(&self, body: BodyId) -> Result<(), Error> {
        let body = body.to_string();
        if self.listed.get().payments.iter().all(|payment| payment.body != body) {
            return Ok(());
        }
        self.listed.update(|listed| {
            listed.payments.retain(|payment| payment.body != body);
            Ok(())
        })
    }

    /// Fails if a later payment can have had `id`. The owner's present key is `own_key`.
    pub(super) fn require_none(
        &self,
        site: &Site,
        own_key: KeyId,
        id: &str,
        summary: &str,
    ) -> Result<(), Error> {
        let listed = self.listed.get();
        let keys = BTreeSet::from_iter(listed.payments.iter().filter_map(|it| it.key.clone()));
        let mut tags = Tags::new();
        for key in keys {
            let is_own = key == own_key.to_string();
            let replaced = replaced_key(&site.plan.folder, &key);
            tags.insert(key, IdTag::of(if is_own { &site.plan.owner_key } else { &replaced }, id));
        }
        let scanned = self.scanned.get();
        let now = machine_time().as_millis();
        let Some(cause) = listed.doubt(summary, &tags, &scanned.restored, now) else {
            return Ok(());
        };
        Err(Error::new(ErrorKind::Refused, format!("this id may be paid already: {cause}"))
            .with_code(UNCONFIRMED))
    }

    /// Lists the later payments among the sequences that `ledger` has used since the last scan. The
    /// caller has the signing lock.
    pub(super) async fn scan(&self, site: &Site, ledger: &LedgerAccount) -> Result<(), Error> {
        let used = UsedSequences::of(ledger);
        let Some(before) = self.scanned.get().used.clone() else { return Ok(()) };
        let ranges = used.without(&before);
        if ranges.is_empty() && used.end == before.end {
            return Ok(());
        }
        let mut found = Vec::new();
        let mut has_missing = false;
        for range in ranges {
            has_missing |= self.scan_range(site, range, &mut found).await?;
        }
        // Programs with the key file share the journal, and a payment with a record has lost no id.
        if !found.is_empty() {
            let mut unrecorded = found.iter().map(|it| it.body).collect();
            super::journal(site).await?.remove_recorded(&mut unrecorded);
            found.retain(|it| unrecorded.contains(&it.body));
        }
        // A gap that the ledger has closed has no body either.
        let is_pruned = has_missing && lacks_commit(site, before.commit + 1).await?;
        if is_pruned || !found.is_empty() {
            self.listed.update(|listed| {
                let payments = found.iter().map(|it| it.payment.clone());
                listed.add(payments, is_pruned, machine_time().as_millis());
                Ok(())
            })?;
        }
        for record in found.iter().filter_map(|it| it.credit.as_ref()) {
            super::credit::adopt(site, record).await?;
        }
        self.store(used)
    }

    /// Adds the payments that this process has not signed to `found`. Returns whether the history
    /// lacks a sequence that is not of this folder.
    async fn scan_range(
        &self,
        site: &Site,
        range: Range<u64>,
        found: &mut Vec<Found>,
    ) -> Result<bool, Error> {
        let first_foreign = range.start.max(self.first_counter.get().copied().unwrap_or(0));
        let mut missing = range.end.saturating_sub(first_foreign);
        let mut next = range.start;
        while next < range.end {
            let limit = u16::try_from(range.end - next).map_or(PAGE, |left| left.min(PAGE));
            let mut page = site.node_client().history(&site.owner, Cursor(next), limit).await?;
            page.items.retain(|entry| range.contains(&entry.sequence));
            let shown = page.items.iter().filter(|entry| entry.sequence >= first_foreign).count();
            missing = missing.saturating_sub(shown as u64);
            let mut unknown = BTreeSet::from_iter(page.items.iter().map(|entry| entry.body));
            // The bodies of a page are usually the newest ones.
            self.signed().iter().any(|body| unknown.remove(body) && unknown.is_empty());
            for entry in page.items.iter().filter(|entry| unknown.contains(&entry.body)) {
                found.extend(read_payment(site, entry).await?);
            }
            if page.next.0 <= next {
                break;
            }
            next = page.next.0;
        }
        Ok(missing > 0)
    }

    fn store(&self, used: UsedSequences) -> Result<(), Error> {
        self.scanned.update(|scanned| {
            scanned.used = Some(used);
            Ok(())
        })
    }

    fn signed(&self) -> MutexGuard<'_, VecDeque<BodyId>> {
        self.signed.lock()
    }
}

async fn lacks_commit(site: &Site, index: u64) -> Result<bool, Error> {
    match site.node_client().commit(Some(index)).await {
        Ok(_) => Ok(false),
        Err(error) if error.has_code(codes::PRUNED) || error.is_missing() => Ok(true),
        Err(error) => Err(error.into()),
    }
}

/// `None` if the body has moved no money.
async fn read_payment(site: &Site, entry: &HistoryEntry) -> Result<Option<Found>, Error> {
    let is_applied = entry.fate.outcome.as_ref().is_some_and(TxOutcome::is_applied);
    if !is_applied || matches!(entry.content, BodyView::Data(_)) {
        return Ok(None);
    }
    let bytes = site.node_client().transaction_bytes(entry.id).await?;
    let Transaction { body, seal, .. } = Transaction::from_bytes(&bytes).map_err(Error::failed)?;
    if !moves_money(&body.payload) {
        return Ok(None);
    }
    let Some(summary) = once::summary(&body.payload, site.plan.kind) else { return Ok(None) };
    let payment = LaterPayment {
        body: entry.body.to_string(),
        summary: summary.clone(),
        signed_at: body.time.as_millis().min(INTEGER_MAX),
        found_at: machine_time().as_millis(),
        expires: Some(body.expires.as_millis().min(INTEGER_MAX)),
        key: Some(body.signing_key().to_string()),
    };
    let credit = super::credit::call_id_of(&body).map(|id| {
        let mut record = Record::new(SealedBody { body, seal }, Some(summary), Some(id));
        record.settled = Some(Settled::of(Some(entry.id), entry.fate.clone()));
        record
    });
    Ok(Some(Found { body: entry.body, payment, credit }))
}

/// The highest integer of TOML.
const INTEGER_MAX: u64 = i64::MAX.unsigned_abs();

impl LaterPayment {
    /// Whether this can be the payment of a call with `summary`, whose id has `tags`.
    fn may_have_id(&self, summary: &str, tags: &Tags, restored: &[Restored]) -> bool {
        // Nothing tells a corrected amount from a new invoice. Without a restore, a program with a
        // copy of the key would cause a question for each invoice of its receivers.
        let is_lost = restored.iter().any(|it| (self.signed_at..=self.found_at).contains(&it.time));
        if is_lost && self.expires.is_some_and(|it| IdTag::is_absent(self.signed_at, it)) {
            return without_amounts(&self.summary) == without_amounts(summary);
        }
        let tag = self.key.as_ref().and_then(|key| *tags.get(key)?);
        let (Some(tag), Some(expires)) = (tag, self.expires) else {
            return self.summary == summary;
        };
        tag.is_in(expires)
            || (self.summary == summary && !IdTag::is_carried(self.signed_at, expires))
    }
}

fn without_amounts(summary: &str) -> Vec<&str> {
    summary.split(' ').filter(|word| word.parse::<u64>().is_err()).collect()
}

impl Listed {
    fn add(&mut self, found: impl Iterator<Item = LaterPayment>, is_pruned: bool, now: u64) {
        self.payments.retain(|payment| is_kept(payment.found_at, now));
        let known = BTreeSet::from_iter(self.payments.iter().map(|it| it.body.clone()));
        self.payments.extend(found.filter(|payment| !known.contains(&payment.body)));
        // A payment that is not listed cannot be compared, so each new id then needs a
        // confirmation.
        if is_pruned || self.payments.len() > LISTED_MAX {
            self.pruned_at = Some(now);
        }
        self.payments.truncate(LISTED_MAX);
    }

    /// The reason for which a new id needs a confirmation.
    fn doubt(&self, summary: &str, tags: &Tags, restored: &[Restored], now: u64) -> Option<String> {
        let is_same = |it: &&LaterPayment| {
            it.may_have_id(summary, tags, restored) && is_kept(it.found_at, now)
        };
        if let Some(payment) = self.payments.iter().rfind(is_same) {
            let LaterPayment { body, summary, signed_at, .. } = payment;
            return Some(format!(
                "the ledger has a {summary} from {}, transaction {body}, whose id this site lacks, \
                 as after a restore",
                date(*signed_at)
            ));
        }
        self.blind_spot(now)
    }

    fn blind_spot(&self, now: u64) -> Option<String> {
        self.pruned_at.filter(|time| is_kept(*time, now)).map(|time| {
            format!(
                "the owner made transactions before {} that this site lacks, as after a restore, \
                 and the node has deleted them",
                date(time)
            )
        })
    }
}

const fn is_kept(found_at: u64, now: u64) -> bool {
    now.saturating_sub(found_at) < KEPT_MS
}

impl UsedSequences {
    pub(crate) fn of(ledger: &LedgerAccount) -> Self {
        let gaps = ledger.gaps.iter().map(|gap| gap.first..gap.end).collect();
        Self { commit: ledger.commit, end: ledger.consumed.min(INTEGER_MAX), gaps }
    }

    /// The state of a scan that has come from `earlier` up to the sequence `next`.
    pub(crate) fn up_to(&self, next: u64, earlier: &Self) -> Self {
        let below = self.gaps.iter().map(|gap| gap.start..gap.end.min(next));
        let above = earlier.gaps.iter().map(|gap| gap.start.max(next)..gap.end);
        let gaps = below.chain(above).filter(|gap| !gap.is_empty()).collect();
        Self { commit: self.commit, end: earlier.end.max(next), gaps }
    }

    /// The sequences that are used here and unused in `earlier`, ascending.
    pub(crate) fn without(&self, earlier: &Self) -> Vec<Range<u64>> {
        let mut ranges = Vec::new();
        for unused in earlier.gaps.iter().cloned().chain(Some(earlier.end..self.end)) {
            let end = unused.end.min(self.end);
            let mut start = unused.start;
            for gap in self.gaps.iter().filter(|gap| gap.start < end && gap.end > unused.start) {
                ranges.push(start..gap.start);
                start = gap.end;
            }
            ranges.push(start..end);
        }
        ranges.retain(|range| !range.is_empty());
        ranges
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::btree_set, prelude::*};

    use super::*;

    fn used(sequences: &BTreeSet<u64>) -> UsedSequences {
        let mut used = UsedSequences::default();
        for sequence in sequences {
            used.gaps.extend(Some(used.end..*sequence).filter(|gap| !gap.is_empty()));
            used.end = sequence + 1;
        }
        used
    }

    proptest! {
        #[test]
        fn a_scan_covers_exactly_the_newly_used_sequences(
            before in btree_set(0..24_u64, 0..20),
            now in btree_set(0..24_u64, 0..20),
        ) {
            let scanned = Vec::from_iter(used(&now).without(&used(&before)).into_iter().flatten());
            prop_assert_eq!(&scanned, &Vec::from_iter(now.difference(&before).copied()));
            for (done, last) in (1..).zip(&scanned) {
                let rest = used(&now).without(&used(&now).up_to(last + 1, &used(&before)));
                prop_assert_eq!(&Vec::from_iter(rest.into_iter().flatten())[..], &scanned[done..]);
            }
        }
    }

    #[test]
    fn the_released_samples_are_read() {
        let text = include_str!("../../../testing/compat/files/scanned.toml");
        let scanned: Scanned = toml::from_str(text).unwrap();
        assert_eq!(scanned.used.unwrap().gaps.pop(), Some(4..6));
        assert_eq!(scanned.restored[0].commit, 12);
        let text = include_str!("../../../testing/compat/files/later-payments.toml");
        let listed: Listed = toml::from_str(text).unwrap();
        let LaterPayment { summary, found_at, .. } = &listed.payments[0];
        let tags = Tags::new();
        assert!(listed.doubt(summary, &tags, &[], *found_at).is_some());
        assert!(listed.doubt(summary, &tags, &[], found_at + KEPT_MS).is_none());
        assert!(listed.doubt("payment of 1 to another account", &tags, &[], *found_at).is_none());
    }

    #[test]
    fn a_lost_id_is_doubtful_with_any_amount_and_another_id_only_without_a_tag() {
        let tag = |id| IdTag::with_secret(&[1; 32], id);
        let signed_at = 1_800_000_000_000;
        let usual = Time::from_millis(signed_at) + weft_sdk::session::LIFETIME;
        let tagged = tag("invoice-17").expiry(usual);
        for (expires, own_tag, summary, is_doubtful) in [
            (tagged, Some(tag("invoice-17")), "7000", true),
            (tagged, Some(tag("invoice-17")), "6860", true),
            (tagged, Some(tag("invoice-18")), "7000", false),
            // The site lacks the key.
            (tagged, None, "7000", true),
            // An earlier version has signed.
            (usual, Some(tag("invoice-18")), "7000", true),
            (usual, Some(tag("invoice-18")), "6860", false),
        ] {
            let payment = LaterPayment {
                body: String::new(),
                summary: "7000".to_owned(),
                signed_at,
                found_at: 0,
                expires: Some(expires.as_millis()),
                key: Some("key".to_owned()),
            };
            let tags = Tags::from([("key".to_owned(), own_tag)]);
            assert_eq!(
                payment.may_have_id(summary, &tags, &[]),
                is_doubtful,
                "{own_tag:?} {summary}"
            );
        }
    }

    #[test]
    fn a_lost_payment_without_a_tag_makes_each_amount_for_its_receiver_doubtful() {
        let signed_at = 1_800_000_000_000;
        let usual = Time::from_millis(signed_at) + weft_sdk::session::LIFETIME;
        let tagged = IdTag::with_secret(&[1; 32], "invoice-17").expiry(usual);
        for (expires, restored_at, summary, is_doubtful) in [
            (usual, signed_at + 1, "payment of 6860 to acme", true),
            (usual, signed_at + 1, "payment of 7000 to bolt", false),
            (tagged, signed_at + 1, "payment of 6860 to acme", false),
            // A copy of the key has paid after the restore, or was noticed before it.
            (usual, signed_at - 1, "payment of 6860 to acme", false),
            (usual, signed_at + 3, "payment of 6860 to acme", false),
        ] {
            let payment = LaterPayment {
                body: String::new(),
                summary: "payment of 7000 to acme".to_owned(),
                signed_at,
                found_at: signed_at + 2,
                expires: Some(expires.as_millis()),
                key: None,
            };
            let restored = [Restored { commit: 0, time: restored_at }];
            assert_eq!(payment.may_have_id(summary, &Tags::new(), &restored), is_doubtful);
        }
    }

    #[test]
    fn pruned_or_too_many_payments_make_each_new_id_doubtful() {
        let payments = |count| {
            (0..count).map(|number: usize| LaterPayment {
                body: number.to_string(),
                summary: "rent".to_owned(),
                signed_at: 0,
                found_at: 0,
                expires: None,
                key: None,
            })
        };
        for (count, is_pruned, is_doubtful) in
            [(LISTED_MAX, false, false), (LISTED_MAX + 1, false, true), (0, true, true)]
        {
            let mut listed = Listed::default();
            listed.add(payments(count), is_pruned, 0);
            assert_eq!(listed.doubt("invoice", &Tags::new(), &[], 0).is_some(), is_doubtful);
            assert!(listed.payments.len() <= LISTED_MAX);
        }
    }
}
