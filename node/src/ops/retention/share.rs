//! Disk share: near the disk limit, bounds the readings of all unfunded issuers together.
//!
//! Pruning deletes the oldest data first, so each new reading displaces an old one. A node at its
//! limit stays there, and a fixed quota would stop unfunded issuers for ever. Their share is
//! therefore a rate: a part of the limit per week.
//!
//! Invariant: the share applies only while the store has a reading of a funded issuer. A node that
//! serves only gateways without money refuses nothing.

use std::{
    collections::BTreeSet,
    io::ErrorKind,
    path::PathBuf,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use weft_core::{
    address::{Address, NetworkKind},
    codec::Decode as _,
    digest::{KeyId, TxId},
    machine::{Archive, LogEntry},
    tx::{Body, SealedBody},
    units::{Amount, Position},
};
use weft_storage::Store;

use super::{DiskUsage, RetentionState};
use crate::{Config, recent::Recent};

/// File in the data directory with the addresses that count as funded, one per line.
pub(crate) const EXEMPT_FILE: &str = "exempt-accounts";

/// Balance from which an account is funded, as in fair queueing.
pub(crate) const FUNDED_MIN: Amount = Amount(1_000);

/// Time in which unfunded issuers may write as many bytes as the limit has: a quarter per week.
const TURNOVER: Duration = Duration::from_secs(28 * 86_400);

/// Time for which unfunded issuers can save up their rate: 1.8 % of the limit.
const BURST: Duration = Duration::from_secs(12 * 3_600);

/// The same for one key, at three quarters of the rate. So one flood leaves room for others.
const KEY_BURST: Duration = Duration::from_secs(8 * 3_600);

/// Keys with a bucket of their own, per generation.
const KEYS_MAX: usize = 4_096;

/// Log entries per read.
const PAGE: usize = 256;

/// The share of unfunded issuers, as token buckets that store the time at which they are full.
pub(crate) struct UnfundedShare {
    path: PathBuf,
    exempts_all: bool,
    /// The exempt accounts of the settings, and those of the file.
    configured: BTreeSet<Address>,
    exempt: Mutex<BTreeSet<Address>>,
    common: Mutex<Instant>,
    by_key: Recent<KeyId, Instant>,
}

/// A part of the share that was taken for a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ShareCharge {
    key: KeyId,
    cost: Duration,
}

impl UnfundedShare {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            path: config.node.data_dir.join(EXEMPT_FILE),
            exempts_all: config.node.exempt_all,
            configured: config.node.exempt_accounts.iter().map(|it| it.address).collect(),
            exempt: Mutex::default(),
            common: Mutex::new(Instant::now()),
            by_key: Recent::new(KEYS_MAX),
        }
    }

    /// Whether a body is authentic, and its issuer or the owner of that device is funded or exempt.
    pub(crate) fn is_funded(
        &self,
        archive: Archive<'_>,
        body: &Body,
        attachments: &[TxId],
    ) -> bool {
        let has_funds = |address: &Address| {
            let is_exempt =
                self.configured.contains(address) || self.exempt.lock().contains(address);
            is_exempt || archive.account(address).is_some_and(|it| it.balance >= FUNDED_MIN)
        };
        let has_owner = || archive.device(&body.issuer).is_some_and(|it| has_funds(&it.owner));
        // Anybody can name a funded account as the issuer, so the funds count only for an authentic
        // body.
        (has_funds(&body.issuer) || has_owner())
            && archive.authenticate(body, attachments).is_some()
    }

    /// Charges `bytes` to the share, or returns the time until that is possible.
    pub(crate) fn take(
        &self,
        key: KeyId,
        bytes: u64,
        limit_bytes: u64,
        now: Instant,
    ) -> Result<ShareCharge, Duration> {
        let cost = TURNOVER.mul_f64(bytes as f64 / limit_bytes.max(bytes).max(1) as f64);
        let mut common = self.common.lock();
        let own = self.by_key.find(&key).unwrap_or(now);
        let pause = common.saturating_duration_since(now + BURST);
        let pause = pause.max(own.saturating_duration_since(now + KEY_BURST));
        if !pause.is_zero() {
            return Err(pause);
        }
        *common = now.max(*common) + cost;
        self.by_key.insert(key, now.max(own) + cost * 4 / 3);
        Ok(ShareCharge { key, cost })
    }

    /// Takes back the charge for a body that was not stored.
    pub(crate) fn refund(&self, ShareCharge { key, cost }: ShareCharge) {
        let mut common = self.common.lock();
        *common = common.checked_sub(cost).unwrap_or(*common);
        if let Some(own) = self.by_key.find(&key).and_then(|own| own.checked_sub(cost * 4 / 3)) {
            self.by_key.insert(key, own);
        }
    }

    /// Reads the exempt accounts. Returns the first mistake; the other lines count.
    fn load_exempt(&self, kind: NetworkKind) -> Option<String> {
        let text = match weft_durable::read_text(&self.path) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            Err(error) => return Some(error.to_string()),
        };
        let mut exempt = BTreeSet::new();
        let mut mistake = None;
        for (number, line) in (1..).zip(text.lines()) {
            let line = line.split('#').next().unwrap_or_default().trim();
            match Address::parse(line, kind) {
                Ok(address) => drop(exempt.insert(address)),
                Err(_) if line.is_empty() => {}
                Err(error) => mistake = mistake.or(Some(format!("line {number}: {error}"))),
            }
        }
        *self.exempt.lock() = exempt;
        mistake
    }
}

/// Decides whether the share applies.
#[derive(Debug, Default)]
pub(super) struct ShareMonitor {
    /// No reading of a funded issuer lies below this position.
    searched: Position,
    /// The mistake in the file that was logged last.
    mistake: Option<String>,
}

impl ShareMonitor {
    /// Reads the exempt accounts again, and logs a new mistake.
    pub(super) fn reload(&mut self, share: &UnfundedShare, kind: NetworkKind) {
        let mistake = share.load_exempt(kind);
        if let Some(error) = mistake.as_ref().filter(|_| mistake != self.mistake) {
            let file = share.path.display();
            let hint = "write one address per line";
            tracing::warn!(%file, %error, hint, "cannot read all exempt accounts");
        }
        self.mistake = mistake;
    }

    /// Whether the store is near its limit and has a funded reading. The search begins with the
    /// oldest data, as pruning does. It pauses at `deadline`, and the next call continues.
    pub(super) fn applies(
        &mut self,
        share: &UnfundedShare,
        usage: &DiskUsage,
        store: &dyn Store,
        deadline: Instant,
    ) -> bool {
        let is_near = usage.space.used_bytes >= usage.limit_bytes() / 4 * 3;
        // The posts that a site refuses on a full disk displace nothing.
        let is_at_limit = match usage.state {
            RetentionState::Keeping => false,
            RetentionState::Pruning => true,
            RetentionState::Refusing => !usage.policy.is_site,
        };
        if share.exempts_all || !(is_near || is_at_limit) {
            return false;
        }
        let is_funded_reading = |entry: &LogEntry| {
            let sealed = store.sealed_body(&entry.body);
            let sealed = sealed.and_then(|bytes| SealedBody::from_bytes(&bytes).ok());
            sealed.is_some_and(|SealedBody { body, .. }| {
                body.payload.has_readings()
                    && share.is_funded(Archive::new(store), &body, &[entry.id])
            })
        };
        loop {
            let page = store.log(self.searched, PAGE);
            for entry in &page {
                if is_funded_reading(entry) {
                    return true;
                }
                self.searched = Position(entry.position.0 + 1);
            }
            if page.len() < PAGE || Instant::now() >= deadline {
                return false;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use weft_core::machine::ShareLimits;

    use super::*;

    const LIMIT: u64 = 500_000_000;
    const READING: u64 = 25_000;

    /// Bytes that the keys get in a week, if each one tries to take all in every minute.
    fn flood(keys: u8) -> (u64, UnfundedShare, Instant) {
        let share = UnfundedShare::new(&Config::default());
        let mut now = Instant::now();
        let mut taken = 0;
        for _ in 0..7 * 24 * 60 {
            now += Duration::from_secs(60);
            for key in 0..keys {
                while share.take(KeyId([key; 32]), READING, LIMIT, now).is_ok() {
                    taken += READING;
                }
            }
        }
        (taken, share, now)
    }

    #[test]
    fn any_number_of_keys_gets_a_quarter_of_the_limit_per_week() {
        assert_eq!(FUNDED_MIN, ShareLimits::default().unit);
        for keys in [2, 20] {
            let (taken, share, now) = flood(keys);
            assert!((LIMIT / 4..LIMIT / 4 + LIMIT / 50).contains(&taken), "{taken}");
            let pause = share.take(KeyId([99; 32]), READING, LIMIT, now).unwrap_err();
            assert!(share.take(KeyId([99; 32]), READING, LIMIT, now + pause).is_ok());
        }
    }

    #[test]
    fn refunded_bodies_use_nothing() {
        let share = UnfundedShare::new(&Config::default());
        let now = Instant::now();
        for _ in 0..LIMIT / READING {
            share.refund(share.take(KeyId::ZERO, READING, LIMIT, now).unwrap());
        }
    }

    #[test]
    fn one_flooding_key_leaves_room_for_another() {
        let (_, share, now) = flood(1);
        assert!((0..100).all(|_| share.take(KeyId([99; 32]), READING, LIMIT, now).is_ok()));
    }
}
