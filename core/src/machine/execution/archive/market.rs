//! Queries on offers and channels.

use alloc::vec::Vec;

use super::Archive;
use crate::{
    address::Address,
    digest::{BodyId, StreamId},
    machine::{
        Table,
        execution::ledger::market::{channels_of, offers_from},
    },
    market::{
        details::OfferDetails,
        objects::{Channel, Listing, Settlement},
    },
    object::{Object, ObjectKey},
};

impl Archive<'_> {
    /// A listed offer, as of the last commit.
    pub fn listing(&self, id: &BodyId) -> Option<Listing> {
        match self.read(Table::Object, &ObjectKey::listing(id).0)? {
            Object::Listing(listing) => Some(listing),
            _ => None,
        }
    }

    /// The details of a listed offer, as of the last commit. A plain offer has the default.
    pub fn offer_details(&self, id: &BodyId) -> OfferDetails {
        match self.object(&ObjectKey::offer_details(id)) {
            Some(Object::OfferDetails(details)) => details,
            _ => OfferDetails::default(),
        }
    }

    /// At most `limit` offers after `after`, by (stream, id), as of the last commit.
    pub fn offers(
        &self,
        after: Option<(StreamId, BodyId)>,
        limit: usize,
    ) -> Vec<(StreamId, BodyId)> {
        offers_from(after, limit, self.reads())
    }

    /// An open channel, as of the last commit.
    pub fn channel(&self, id: &BodyId) -> Option<Channel> {
        match self.read(Table::Object, &ObjectKey::channel(id).0)? {
            Object::Channel(channel) => Some(channel),
            _ => None,
        }
    }

    /// At most `limit` channels after `after` that `account` pays or is paid by, in order of their
    /// ids, as of the last commit.
    pub fn channels(&self, account: &Address, after: Option<BodyId>, limit: usize) -> Vec<BodyId> {
        channels_of(account, after, limit, self.reads())
    }

    /// Settlement of an ended channel, while its commit is stored.
    pub fn settlement(&self, id: &BodyId) -> Option<Settlement> {
        self.read(Table::Settled, id.as_bytes())
    }
}
