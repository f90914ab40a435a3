//! Node API responses on the market: offers and payment channels.
//!
//! Invariant: amounts and ids are parsed on arrival, so an invalid one is an error of the request.

use std::net::SocketAddr;

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use weft_core::{
    digest::{BodyId, NodeId, PayRoot, Salt},
    market::{details::OfferDetails, terms::Unit},
};

use super::{
    ShopFacts,
    content::offer::{self, Profile},
    text,
};

/// Listed offer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ListedOffer {
    /// Offer id: the id of the body that made the offer.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: BodyId,
    /// Address of the seller.
    pub seller: String,
    /// Bond that is locked while the offer is listed, in base units.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub bond: u64,
    /// Terms of the offer.
    #[serde(flatten)]
    pub offer: OfferTerms,
    /// Index of the commit that this state is of.
    pub commit: u64,
}

/// Listed offer with its description.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = OfferShown))]
#[non_exhaustive]
pub struct DetailedOffer {
    /// The offer.
    #[serde(flatten)]
    pub listed: ListedOffer,
    /// Number of updates of the offer.
    pub revision: u32,
    /// Description by the seller; empty if there is none, or if it is not valid UTF-8.
    pub description: String,
    /// The description in hexadecimal, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description_data: Option<String>,
    /// The seller's claims about the data, if the description has any. `description` omits them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profile: Option<Profile>,
    /// Address of the account that has published the key of the profile's sensor as that of a
    /// device which it has made. Every account can do that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manufacturer: Option<String>,
    /// The newest batches, if the request asks for them, and the node shows one to this reader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub activity: Option<OfferActivity>,
    /// Seller, contact and real prices, as far as the node states them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shop: Option<ShopFacts>,
}

/// The newest batches of an offer, as the ledger has them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct OfferActivity {
    /// Ledger time of the newest batch, in ms since the Unix epoch.
    pub committed: u64,
    /// Time of the latest reading in these batches, as the seller has stated it.
    pub last_reading: u64,
    /// Price of a day at the rate of these batches, in base units, as an estimate. Null if they
    /// show no rate, and for a price by size.
    pub price_per_day: Option<u64>,
}

impl DetailedOffer {
    /// Adds the revision and the description to an offer.
    #[doc(hidden)]
    pub fn new(listed: ListedOffer, details: &OfferDetails) -> Self {
        let text = str::from_utf8(&details.description).ok();
        let (description, profile) = offer::split(text.unwrap_or_default());
        Self {
            listed,
            revision: details.revision,
            description: description.to_owned(),
            description_data: text.is_none().then(|| HEXLOWER.encode(&details.description)),
            profile,
            manufacturer: None,
            activity: None,
            shop: None,
        }
    }

    /// Text and profile of the description.
    pub fn described(&self) -> (&str, Profile) {
        (&self.description, self.profile.clone().unwrap_or_default())
    }

    /// The description as the ledger has it.
    pub fn whole_description(&self) -> String {
        let (text, profile) = self.described();
        offer::join(text, &profile)
    }
}

/// Terms of an offer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = OfferSaid))]
pub struct OfferTerms {
    /// Stream name.
    pub stream: String,
    /// Address that publishes the sealed batches of the stream.
    pub source: String,
    /// Title for people.
    pub title: String,
    /// Unit of a tick: `reading`, `24-bytes`, `chunk`, `minute` or `net-reading`.
    pub unit: String,
    /// Price of a tick, in base units.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub price: u64,
    /// Number of free sample readings; 0 if there are none.
    pub sample_readings: u16,
    /// Minimum age of the samples, in seconds.
    pub sample_delay_s: u32,
    /// Node id that the seller proves during the TLS handshake.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub endpoint: NodeId,
    /// Addresses of the seller, best first.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub addresses: Vec<SocketAddr>,
    /// Digest of the terms of use in hexadecimal, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub terms: Option<String>,
    /// Ledger time until which the offer is listed, in ms since the Unix epoch.
    pub expiry: u64,
}

impl OfferTerms {
    /// Returns the unit that one tick pays for; `None` if this version does not know it.
    pub fn unit(&self) -> Option<Unit> {
        Unit::from_name(&self.unit)
    }

    /// Whether the unit is the net reading: a reading, but the blinding of a chunk is free.
    pub fn is_net(&self) -> bool {
        self.unit == OfferDetails::NET_UNIT
    }

    /// The unit in the offer on the ledger, which is the reading for a net offer.
    pub fn ledger_unit(&self) -> Option<Unit> {
        self.unit().or(self.is_net().then_some(Unit::Reading))
    }
}

/// State of a payment channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChannelState {
    /// Open: ticks can be claimed.
    Open,
    /// Past its due time. The next commits return the remaining deposit.
    Due,
    /// Closed by the payee.
    Closed,
    /// Expired. The remaining deposit was returned.
    Expired,
}

/// Payment channel in its current or final state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = ChannelShown))]
pub struct LedgerChannel {
    /// Channel id: the id of the body that opened the channel.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: BodyId,
    /// `open`; `due`: expired, one of the next commits returns the rest of the deposit; `closed` by
    /// the payee; `expired`.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub state: ChannelState,
    /// Address of the payer.
    pub payer: String,
    /// Terms of the channel, with the current `deposit` and `expiry`.
    #[serde(flatten)]
    pub terms: ChannelTerms,
    /// Number of claimed ticks.
    pub claimed: u32,
    /// Value of the claimed ticks in base units, whatever the deposit.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub entitled: u64,
    /// Amount paid to the payee in base units: `entitled`, limited by the deposit.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub paid_out: u64,
    /// Rest of the deposit in base units. For an ended channel: the amount returned to the payer.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub rest: u64,
    /// Ledger time until which ticks can be claimed, in ms since the Unix epoch.
    pub due: u64,
    /// Commit that ended the channel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended: Option<ChannelEnd>,
    /// Commit of this state.
    pub commit: u64,
}

/// Terms of a payment channel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = OpenSaid))]
pub struct ChannelTerms {
    /// Id of the offer that the channel pays for.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub offer: BodyId,
    /// Address of the payee.
    pub payee: String,
    /// Locked deposit, in base units.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub deposit: u64,
    /// Price of a tick, in base units.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub price: u64,
    /// Length of the hash chain, in ticks.
    pub length: u32,
    /// Salt of the hash chain, in hexadecimal.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub salt: Salt,
    /// Root of the hash chain, in hexadecimal.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub root: PayRoot,
    /// Ledger time until which the channel is meant to be used, in ms since the Unix epoch.
    pub expiry: u64,
    /// Time after `expiry` during which claims are accepted, in ms.
    pub grace_ms: u64,
}

/// End of a channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Ended))]
pub struct ChannelEnd {
    /// Index of the commit.
    pub commit: u64,
    /// Ledger time of the commit, in ms since the Unix epoch.
    pub time: u64,
}

/// Page of channels.
#[doc(hidden)]
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ChannelPage {
    /// Channels in ascending order of their ids.
    pub channels: Vec<LedgerChannel>,
    /// Cursor of the next page.
    pub next: String,
}

/// Page of a list that is ordered by id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MarketPage<T> {
    /// Items in ascending order. A page may be shorter than requested, or empty, before the end.
    pub items: Vec<T>,
    /// Cursor of the next page. Unchanged at the end of the list.
    pub next: String,
}

/// The answer of a site to `GET /v1/market/payments/{commit}`.
#[derive(Debug, Serialize, Deserialize)]
pub struct OwnPayments {
    /// The bodies of the commit that have moved the money of the caller's account.
    #[serde(with = "text::list")]
    pub bodies: Vec<BodyId>,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// JSON as a node sends it, with a field that this version does not know.
    #[test]
    fn a_channel_is_read_with_its_terms_and_its_end() {
        let (id, salt) = ("07".repeat(32), "07".repeat(28));
        let json = format!(
            r#"{{"id":"{id}","state":"closed","payer":"tweft1a","offer":"{id}","payee":"tweft1b",
            "deposit":"18446744073709551615","price":"2","length":300,"salt":"{salt}","root":"{id}",
            "expiry":5,"grace_ms":60000,"claimed":9,"entitled":"18","paid_out":"18","rest":"82",
            "due":60005,"ended":{{"commit":3,"time":7}},"commit":4,"more":[]}}"#
        );
        let channel: LedgerChannel = serde_json::from_str(&json).unwrap();
        assert_eq!(channel.state, ChannelState::Closed);
        assert_eq!((channel.terms.deposit, channel.terms.salt), (u64::MAX, Salt([7; 28])));
        assert_eq!((channel.paid_out, channel.rest, channel.due), (18, 82, 60_005));
        assert_eq!(channel.ended, Some(ChannelEnd { commit: 3, time: 7 }));
        let again = serde_json::to_string(&channel).unwrap();
        assert_eq!(serde_json::from_str::<LedgerChannel>(&again).unwrap(), channel);
        assert!(serde_json::from_str::<LedgerChannel>(&json.replace("\"18\"", "18")).is_err());
    }
}
