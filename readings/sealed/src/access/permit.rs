//! Access decision: whether the state of the ledger allows a request.
//!
//! Invariant: only a [`LedgerView`] constructs a [`Permit`], and only if the newest commit of the
//! view is at most 60 s old.

use weft_core::{
    address::Address,
    device::{AccessError, Actions, Device, GrantLink, Purpose},
    digest::{BodyId, KeyId},
    time::{Span, Time},
    tx::StreamName,
};
use weft_views::{ReadScope, check_read, check_read_fleet};

use super::{
    ChunkQuery, Denial, FLEET_DEVICE, PrivateStream, Receipt, ReceiptLog, SignedRequest, random,
    token::Claims,
};

/// Maximum age of the newest commit. A gateway that is further behind can miss a revocation.
const COMMIT_AGE_MAX: Span = Span::from_secs(60);

/// The state of the ledger that decides one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LedgerView {
    /// Time of a commit that all other fields include.
    pub committed: Time,
    /// Id of the current key of the requesting account.
    pub key: KeyId,
    /// The Device; `None` if the device is not claimed, or retired.
    pub device: Option<Device>,
    /// The Grant of the request after its parent, as [`GrantLink::chain`] returns them.
    pub chain: Vec<GrantLink>,
}

/// Result of a successful access check.
#[derive(Clone, Debug)]
pub(super) struct Permit {
    stream: PrivateStream,
    owner: Address,
    reader: Address,
    grant: Option<BodyId>,
    purpose: Purpose,
    time: Time,
    since: Time,
}

impl LedgerView {
    /// Checks that the view is current, and that the account of the request has the signing key.
    pub(super) fn authenticate(&self, signed: &SignedRequest, now: Time) -> Result<(), Denial> {
        self.check_key(signed.key.id(), now)
    }

    fn check_key(&self, key: KeyId, now: Time) -> Result<(), Denial> {
        if now.since(self.committed) > COMMIT_AGE_MAX {
            return Err(Denial::Stale);
        }
        if key != self.key {
            return Err(Denial::BadSignature);
        }
        Ok(())
    }

    /// Checks that the account of the request may read the stream of `query` at `now`, from the
    /// gateway with the account `gateway`.
    pub(super) fn permit(
        &self,
        signed: &SignedRequest,
        query: &ChunkQuery,
        gateway: Address,
        now: Time,
    ) -> Result<Permit, Denial> {
        self.authenticate(signed, now)?;
        let reader = signed.request.account;
        let time = now.max(self.committed);
        let (owner, stream, allowed) = if signed.request.device == FLEET_DEVICE {
            // The key of a fleet chunk opens all streams.
            (
                gateway,
                PrivateStream::fleet(),
                check_read_fleet(&gateway, &self.chain, &reader, time),
            )
        } else {
            let device = self.device.as_ref().ok_or(Denial::NoDevice)?;
            let name = query.stream.clone();
            let allowed = check_read(device, &self.chain, &reader, name.as_str(), time);
            (device.owner, PrivateStream { device: device.reference(), name }, allowed)
        };
        let (purpose, since) = self.terms(query.grant, reader == owner, allowed)?;
        Ok(Permit { stream, owner, reader, grant: query.grant, purpose, time, since })
    }

    /// Checks that the account of a token may read any stream of the device of that token.
    pub(super) fn check_token(&self, claims: &Claims, now: Time) -> Result<(), Denial> {
        // A scope matches its own text, and the scope of a parent includes that of its child.
        let granted = self.chain.last().map(|last| ReadScope::of(&last.grant.rights.scope).streams);
        let (device, ..) = self.token_terms(claims, granted.unwrap_or_default().as_str(), now)?;
        if device.reference() == claims.device { Ok(()) } else { Err(Denial::Void) }
    }

    /// Checks that the account of a token may read the stream `name` of the device of this view.
    pub(super) fn permit_token(
        &self,
        claims: &Claims,
        name: &StreamName,
        now: Time,
    ) -> Result<Permit, Denial> {
        let (device, purpose, since) = self.token_terms(claims, name.as_str(), now)?;
        Ok(Permit {
            stream: PrivateStream { device: device.reference(), name: name.clone() },
            owner: device.owner,
            reader: claims.account,
            grant: claims.query.grant,
            purpose,
            time: now.max(self.committed),
            since,
        })
    }

    fn token_terms(
        &self,
        claims: &Claims,
        stream: &str,
        now: Time,
    ) -> Result<(&Device, Purpose, Time), Denial> {
        self.check_key(claims.key, now)?;
        let device = self.device.as_ref().ok_or(Denial::NoDevice)?;
        let reader = claims.account;
        let allowed = check_read(device, &self.chain, &reader, stream, now.max(self.committed));
        let (purpose, since) = self.terms(claims.query.grant, reader == device.owner, allowed)?;
        Ok((device, purpose, since))
    }

    /// Returns the purpose and the earliest reading time. `allowed` is the check of the Grant.
    fn terms(
        &self,
        grant: Option<BodyId>,
        is_owner: bool,
        allowed: Result<Time, AccessError>,
    ) -> Result<(Purpose, Time), Denial> {
        match grant {
            None if is_owner => Ok((Purpose::SERVICE, Time::ZERO)),
            None => Err(Denial::NotOwner),
            Some(_) => {
                let since = allowed?;
                Ok((self.chain.last().ok_or(Denial::Void)?.grant.rights.purpose, since))
            }
        }
    }
}

impl Permit {
    /// The stream that the reader may read.
    pub(super) const fn stream(&self) -> &PrivateStream {
        &self.stream
    }

    /// The earliest reading time that the reader may see.
    pub(super) const fn since(&self) -> Time {
        self.since
    }

    /// The account that reads, and its Grant.
    pub(super) const fn reader(&self) -> (Address, Option<BodyId>) {
        (self.reader, self.grant)
    }

    /// The time of the check.
    pub(super) const fn time(&self) -> Time {
        self.time
    }

    /// The log that gets the receipts.
    pub(super) const fn log(&self) -> ReceiptLog {
        ReceiptLog { device: self.stream.device.address, owner: self.owner }
    }

    /// Creates the receipt for the chunks from `first` to `last`. The store sets its number.
    pub(super) fn receipt(&self, first: u64, last: u64) -> Receipt {
        Receipt {
            number: 0,
            time: self.time,
            grant: self.grant,
            reader: self.reader,
            device: self.stream.device.address,
            stream: self.stream.name.id(),
            first,
            last,
            action: Actions::READ,
            purpose: self.purpose,
            salt: random(),
        }
    }
}

impl From<AccessError> for Denial {
    fn from(error: AccessError) -> Self {
        match error {
            AccessError::NotCovered => Self::NotCovered,
            AccessError::Disabled => Self::Disabled,
            _ => Self::Void,
        }
    }
}
