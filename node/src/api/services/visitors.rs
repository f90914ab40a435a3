//! Visitors: the callers of a site without a credential, who post within a budget.
//!
//! A buyer may post only what a purchase needs. On the site's local network, a funded key may post
//! any body, unless it is that of a removed member.
//!
//! Invariant: the budget pays for each new body of a visitor before the node stores that body.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use weft_core::{
    address::Address,
    digest::BodyId,
    machine::Archive,
    tx::{Body, Payload},
    units::Sequence,
};
use weft_device::REGISTRATION_STREAM;

use super::quota::Quota;

/// Bytes that one account can post at once. They open a channel for each of 2,000 streams.
const ACCOUNT_BURST_BYTES: u64 = 8 << 20;

/// Bytes that one account can post per day.
const ACCOUNT_DAILY_BYTES: u64 = 32 << 20;

/// The budget of all visitors together, in budgets of one account.
const ACCOUNTS_AT_FULL_RATE: u64 = 4;

/// Accounts with a budget in memory. The total also limits those that are forgotten.
const ACCOUNTS_MAX: usize = 4_096;

/// Offers per read, and channels that a search examines.
const PAGE: usize = 1_024;

/// Extension of a request that a site passes on without a credential. The default may post nothing.
#[derive(Clone, Debug, Default)]
pub struct Visitor {
    /// Whether the site sells.
    pub is_buyer: bool,
    /// Whether the caller is on the site's local network.
    pub is_local: bool,
    /// The accounts of removed and blocked members, which do not count as local.
    pub removed: Arc<BTreeSet<Address>>,
}

impl Visitor {
    /// Whether `issuer` may post more than purchases.
    pub(crate) fn may_post_any(&self, issuer: &Address) -> bool {
        self.is_local && !self.removed.contains(issuer)
    }
}

/// Extension of each request that a site passes on. `weft dev` sets none.
#[derive(Clone, Copy, Debug)]
pub struct AtSite;

/// The bytes that visitors may still post.
#[derive(Debug)]
pub(crate) struct VisitorBudget {
    accounts: Quota<Address>,
    total: Quota<()>,
}

impl Default for VisitorBudget {
    fn default() -> Self {
        let per_second = ACCOUNT_DAILY_BYTES / 86_400;
        let total_burst = ACCOUNT_BURST_BYTES * ACCOUNTS_AT_FULL_RATE;
        Self {
            accounts: Quota::new(per_second, ACCOUNT_BURST_BYTES, ACCOUNTS_MAX),
            total: Quota::new(per_second * ACCOUNTS_AT_FULL_RATE, total_burst, 1),
        }
    }
}

impl VisitorBudget {
    /// Takes `bytes` from the budget, or returns the time until that is possible.
    pub(crate) fn take(&self, account: Address, bytes: u64, now: Instant) -> Result<(), Duration> {
        // The account first, so that one account cannot use up the total.
        self.accounts.take(account, bytes, now)?;
        self.total.take((), bytes, now)
    }
}

/// Whether a buyer signs such a body: for a channel, to register, or to take its money out.
pub(crate) fn is_of_buyer(archive: Archive<'_>, body: &Body) -> bool {
    match &body.payload {
        Payload::ChannelOpen(_)
        | Payload::ChannelTopUp(_)
        | Payload::ChannelClose(_)
        | Payload::ChannelWithdraw(_) => true,
        Payload::Data(data) => {
            let is_empty = data.stream.as_str() == REGISTRATION_STREAM && data.bytes.is_empty();
            is_empty && body.sequence == Sequence::ZERO
        }
        // With new receivers, one funded key could make any number of accounts, each with a budget.
        Payload::Transfer(transfer) => {
            transfer.outputs().iter().all(|output| archive.account(&output.to).is_some())
        }
        _ => false,
    }
}

/// Whether `account` has an offer, or a buyer who still has a deposit to get back.
pub(crate) fn sells(archive: Archive<'_>, account: &Address) -> bool {
    let has_other_payer = |id: &BodyId| archive.channel(id).is_some_and(|it| it.payer != *account);
    if archive.channels(account, None, PAGE).iter().any(has_other_payer) {
        return true;
    }
    let mut after = None;
    loop {
        let offers = archive.offers(after, PAGE);
        let mut listings = offers.iter().filter_map(|(_, id)| archive.listing(id));
        if listings.any(|listing| listing.seller == *account) {
            return true;
        }
        if offers.len() < PAGE {
            return false;
        }
        after = offers.last().copied();
    }
}

#[cfg(test)]
mod tests {
    use weft_core::digest::KeyId;

    use super::*;

    /// The bytes that `accounts` visitors get through if each one posts 4 kB every 100 ms.
    fn posted_bytes(accounts: u8, seconds: u64) -> u64 {
        let budget = VisitorBudget::default();
        let start = Instant::now();
        let mut bytes = 0;
        for step in 0..10 * seconds {
            let now = start + Duration::from_millis(100 * step);
            for account in (0..accounts).map(|number| Address::of(KeyId([number; 32]))) {
                bytes += budget.take(account, 4_000, now).map_or(0, |()| 4_000);
            }
        }
        bytes
    }

    #[test]
    fn ten_minutes_of_posts_stay_within_the_stated_bounds() {
        assert!((8 << 20..9 << 20).contains(&posted_bytes(1, 600)));
        assert!((32 << 20..33 << 20).contains(&posted_bytes(50, 600)));
    }

    #[test]
    fn one_account_leaves_room_for_the_others() {
        let budget = VisitorBudget::default();
        let now = Instant::now();
        let [greedy, other] = [1, 2].map(|number| Address::of(KeyId([number; 32])));
        let taken = (0..100).filter(|_| budget.take(greedy, 1 << 20, now).is_ok()).count();
        assert_eq!(taken, 8);
        assert_eq!(budget.take(other, 8 << 20, now), Ok(()));
    }
}
