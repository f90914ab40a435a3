//! Lines of a bill: the ticks of one month, partner, stream and price.

use std::collections::BTreeMap;

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_option},
    market::{details::OfferDetails, objects::Channel, terms::Unit},
    tx::{NetworkId, Offer, StreamName},
    units::Amount,
};

use super::Month;

/// The side that keeps a bill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    /// The payer of the channels.
    Buyer,
    /// Their payee.
    Seller,
}

/// The parties, the stream and the price that the channels of a line share.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Trade {
    /// The network whose money was paid.
    pub network: NetworkId,
    /// The side of `account`.
    pub side: Side,
    /// The own account.
    pub account: Address,
    /// The account of the other side.
    pub partner: Address,
    /// The stream of the offer.
    pub stream: StreamName,
    /// The unit that costs one tick.
    pub unit: Unit,
    /// Whether that unit is the net reading.
    pub is_net: bool,
    /// The price of one tick.
    pub price: Amount,
}

/// Numbers of ticks. The last three are parts of `paid`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ticks {
    /// All paid ticks.
    pub paid: u64,
    /// Ticks whose readings have not reached the buyer. A seller cannot know them.
    pub undelivered: u64,
    /// Ticks whose value has returned to the buyer, because the seller did not claim them in time.
    pub lapsed: u64,
    /// Ticks that are not known to be claimed or lapsed.
    pub unconfirmed: u64,
}

/// The ticks of a trade in one month.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// `None` for ticks of an earlier version, or of another copy of the store.
    pub month: Option<Month>,
    /// Parties, stream and price.
    pub trade: Trade,
    /// The quantities.
    pub ticks: Ticks,
}

/// Sums the lines with equal month and trade, in the order of those.
pub fn sum_lines(lines: impl IntoIterator<Item = Line>) -> Vec<Line> {
    let mut sums = BTreeMap::<_, Ticks>::new();
    for Line { month, trade, ticks } in lines {
        sums.entry((month, trade)).or_default().include(ticks);
    }
    sums.into_iter().map(|((month, trade), ticks)| Line { month, trade, ticks }).collect()
}

impl Trade {
    /// The trade through a channel for `offer`. The caller sets `is_net`, which an offer lacks.
    pub fn new(network: NetworkId, side: Side, channel: &Channel, offer: &Offer) -> Self {
        let (account, partner) = match side {
            Side::Buyer => (channel.payer, channel.terms.payee),
            Side::Seller => (channel.terms.payee, channel.payer),
        };
        let stream = offer.stream.clone();
        let price = channel.terms.price;
        Self { network, side, account, partner, stream, unit: offer.unit, is_net: false, price }
    }

    /// The name of the unit, as in offers.
    pub const fn unit_name(&self) -> &'static str {
        if self.is_net { OfferDetails::NET_UNIT } else { self.unit.name() }
    }
}

impl Ticks {
    /// Adds `other` to each number.
    pub const fn include(&mut self, other: Self) {
        self.paid = self.paid.saturating_add(other.paid);
        self.undelivered = self.undelivered.saturating_add(other.undelivered);
        self.lapsed = self.lapsed.saturating_add(other.lapsed);
        self.unconfirmed = self.unconfirmed.saturating_add(other.unconfirmed);
    }
}

impl Encode for Trade {
    fn encode(&self, out: &mut Vec<u8>) {
        self.network.0.encode(out);
        out.push((self.side == Side::Seller).into());
        self.account.encode(out);
        self.partner.encode(out);
        self.stream.encode(out);
        self.unit.encode(out);
        out.push(self.is_net.into());
        self.price.encode(out);
    }
}

impl Decode for Trade {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            network: NetworkId(reader.array()?),
            side: if reader.flag()? { Side::Seller } else { Side::Buyer },
            account: Address::decode(reader)?,
            partner: Address::decode(reader)?,
            stream: StreamName::decode(reader)?,
            unit: Unit::decode(reader)?,
            is_net: reader.flag()?,
            price: Amount::decode(reader)?,
        })
    }
}

impl Encode for Line {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_option(self.month.as_ref(), out);
        self.trade.encode(out);
        let Ticks { paid, undelivered, lapsed, unconfirmed } = self.ticks;
        for number in [paid, undelivered, lapsed, unconfirmed] {
            number.to_le_bytes().encode(out);
        }
    }
}

impl Decode for Line {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            month: reader.option("month")?,
            trade: Trade::decode(reader)?,
            ticks: Ticks {
                paid: reader.u64()?,
                undelivered: reader.u64()?,
                lapsed: reader.u64()?,
                unconfirmed: reader.u64()?,
            },
        })
    }
}
