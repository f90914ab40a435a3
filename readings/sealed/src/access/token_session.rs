//! Token session: the rights and the access receipts of one query with a query token.
//!
//! Invariant: an answer leaves only after [`TokenSession::finish`], which reads the ledger again
//! and writes the receipts. So a reader gets no reading that arrived after the end of its Grant.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::Arc,
};

use weft_core::{address::Address, device::AccountRef, time::Time, tx::StreamName};

use super::{
    AccessService, Denial, LedgerView, PrivateStore, PrivateStream, QueryToken, TokenQuery,
    permit::Permit, token::Claims,
};

/// One query with a valid token.
pub struct TokenSession {
    service: Arc<AccessService>,
    claims: Claims,
    /// See [`TokenRules::issue_edition`](super::TokenRules::issue_edition).
    edition: u64,
    /// The view for each device that the query has named.
    views: BTreeMap<Address, LedgerView>,
    /// The streams that the query has read, each with its first chunk.
    read: BTreeMap<(Address, StreamName), (ReadableStream, u64)>,
}

/// A stream that a token opens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadableStream {
    /// The stream.
    pub stream: PrivateStream,
    /// The earliest reading time that the reader may see.
    pub since: Time,
}

impl TokenSession {
    /// Checks a token and the rights of its account. [`Denial::BadSignature`] means that this
    /// gateway has not issued the token, that the token was replaced, or that the key has changed.
    pub async fn open(service: Arc<AccessService>, token: QueryToken) -> Result<Self, Denial> {
        let Claims { account, device, .. } = token.claims;
        if service.host.is_hosted(&account) {
            return Err(Denial::BadSignature);
        }
        let mut editions = vec![0];
        if token.claims.is_wide()
            && let Some(rules) = service.host.token_rules()
        {
            editions.extend(rules.editions());
        }
        for (group, secret) in service.store.token_secrets(account, device).await? {
            let key_of = |edition| service.token_key(secret, device.address, edition);
            if let Some(edition) = editions.iter().find(|it| token.is_sealed_with(&key_of(**it))) {
                service.host.note_use(&group);
                return Self::with_claims(service, token.claims, *edition).await;
            }
        }
        Err(Denial::BadSignature)
    }

    /// Checks the rights of an account that the caller has authenticated, with its first key.
    pub async fn open_authenticated(
        service: Arc<AccessService>,
        account: Address,
        device: AccountRef,
        query: TokenQuery,
    ) -> Result<Self, Denial> {
        let claims = Claims { account, key: account.first_key(), device, query };
        Self::with_claims(service, claims, 0).await
    }

    async fn with_claims(
        service: Arc<AccessService>,
        claims: Claims,
        edition: u64,
    ) -> Result<Self, Denial> {
        let mut session =
            Self { service, claims, edition, views: BTreeMap::new(), read: BTreeMap::new() };
        session.check_token().await?;
        Ok(session)
    }

    /// The store with the readings.
    pub fn store(&self) -> &PrivateStore {
        &self.service.store
    }

    /// The device of the token; `None` if the token is for all devices that its account may read.
    pub fn only_device(&self) -> Option<AccountRef> {
        (!self.claims.query.all_devices).then_some(self.claims.device)
    }

    /// Decides about the stream `name` of `device`; `None` if the token does not open that stream.
    pub async fn readable(
        &mut self,
        device: Address,
        name: &StreamName,
    ) -> Result<Option<ReadableStream>, Denial> {
        match self.permit(device, name).await {
            Ok(permit) => Ok(Some(ReadableStream::of(&permit))),
            Err(denial) if denial.is_transient() => Err(denial),
            Err(_) => Ok(None),
        }
    }

    /// Notes that the answer depends on the chunks of a stream from `first` on.
    pub fn record(&mut self, readable: &ReadableStream, first: u64) {
        let key = (readable.stream.device.address, readable.stream.name.clone());
        let (_, known) = self.read.entry(key).or_insert_with(|| (readable.clone(), first));
        *known = first.min(*known);
    }

    /// Checks the recorded streams against the ledger again, and returns after their receipts are
    /// on disk. After an error, the caller must discard its answer.
    pub async fn finish(mut self) -> Result<(), Denial> {
        self.views.clear();
        let mut releases = Vec::new();
        for ((device, name), (readable, first)) in std::mem::take(&mut self.read) {
            let permit = self.permit(device, &name).await?;
            if ReadableStream::of(&permit) != readable {
                return Err(Denial::Void);
            }
            releases.push((permit, first));
        }
        Ok(self.service.store.cover_queries(releases).await?)
    }

    async fn check_token(&mut self) -> Result<(), Denial> {
        let device = self.claims.device.address;
        let view = self.service.view(&self.claims.request(device)).await?;
        view.check_token(&self.claims, self.service.host.now())?;
        self.views.insert(device, view);
        Ok(())
    }

    async fn permit(&mut self, device: Address, name: &StreamName) -> Result<Permit, Denial> {
        let is_other_device = self.only_device().is_some_and(|own| own.address != device);
        if is_other_device || !self.claims.query.streams.matches(name.as_str()) {
            return Err(Denial::NotCovered);
        }
        if self.claims.is_wide()
            && let Some(rules) = self.service.host.token_rules()
            && !rules.edition_opens(self.edition, device)
        {
            return Err(Denial::NotCovered);
        }
        if self.views.is_empty() {
            self.check_token().await?;
        }
        let view = match self.views.entry(device) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                new.insert(self.service.view(&self.claims.request(device)).await?)
            }
        };
        view.permit_token(&self.claims, name, self.service.host.now())
    }
}

impl ReadableStream {
    fn of(permit: &Permit) -> Self {
        Self { stream: permit.stream().clone(), since: permit.since() }
    }
}
