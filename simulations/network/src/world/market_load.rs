//! Random market operations of clients: offers, channels and claims.
//!
//! All operations are remembered, including failed ones, so later operations also refer to missing
//! or expired offers and channels. Terms are short, so that some expire during a run.
//!
//! Left out on purpose: sessions between buyers and sellers. Claims here are for undelivered data.

use bytes::Bytes;
use weft_core::{
    address::Address,
    digest::{BodyId, NodeId},
    market::{
        chain::{PayChain, Salt},
        terms::{DESCRIPTION_BYTES_MAX, GRACE_MIN, Sample, Unit},
    },
    outcome::Outcome,
    time::{Span, Time},
    tx::{
        ChannelClaim, ChannelClose, ChannelOpen, ChannelTopUp, ChannelWithdraw, Claim,
        DescribedOffer, Offer, OfferEnd, OfferUpdate, Payload, StreamName, Title,
    },
    units::Amount,
};

use crate::{kernel::random::Dice, world::clients::Finals};

/// Maximum length of a pay chain, in ticks: long enough for a Merkle path, short enough for many
/// runs.
const TICKS_MAX: u64 = 600;

/// Maximum number of remembered offers and channels; the oldest are dropped.
const KEPT: usize = 64;

#[derive(Debug)]
struct KnownOffer {
    id: BodyId,
    seller: Address,
    offer: Offer,
    /// The bodies that update the offer, also those that fail.
    updates: Vec<BodyId>,
}

#[derive(Debug)]
struct KnownChannel {
    id: BodyId,
    payer: Address,
    payee: Address,
    chain: PayChain,
}

/// Generator of market operations.
#[derive(Debug, Default)]
pub(crate) struct MarketLoad {
    offers: Vec<KnownOffer>,
    channels: Vec<KnownChannel>,
    /// Pay chain of the channel that is being opened.
    drawn: Option<PayChain>,
}

impl MarketLoad {
    /// A random operation of the account `by`, mostly on its own offers and channels.
    pub(crate) fn next_payload(&mut self, by: Address, now: Time, dice: &mut Dice) -> Payload {
        match dice.below(10) {
            0..2 => Payload::Offer(offer(now, dice)),
            2..5 => {
                self.open_channel(now, dice).unwrap_or_else(|| Payload::Offer(offer(now, dice)))
            }
            kind => self
                .on_channel(kind, by, now, dice)
                .unwrap_or_else(|| Payload::Offer(offer(now, dice))),
        }
    }

    /// A new offer with a description, or an update, mostly of an offer of the account `by`.
    pub(crate) fn next_revision(
        &self,
        by: Address,
        now: Time,
        finals: &Finals,
        dice: &mut Dice,
    ) -> Payload {
        let length = dice.pick(&[0, 1, 256, 257, DESCRIPTION_BYTES_MAX]).copied().unwrap_or(0);
        let description = Bytes::from(vec![b'd'; length]);
        let is_own = dice.chance(90);
        let known = Vec::from_iter(self.offers.iter().filter(|one| (one.seller == by) == is_own));
        let Some(KnownOffer { id, offer, updates, .. }) =
            dice.pick(&known).filter(|_| dice.chance(75))
        else {
            let described = DescribedOffer { offer: offer(now, dice), is_net: true, description };
            return Payload::DescribedOffer(described.into());
        };
        let applied = updates.iter().filter(|id| finals.outcome(id) == Some(Outcome::Applied));
        let update = OfferUpdate {
            offer: *id,
            revision: applied.map(|_| 1).sum(),
            title: Title::parse("a renewed offer").expect("a short title"),
            sample: offer.sample,
            endpoint: offer.endpoint,
            addresses: offer.addresses.clone(),
            expiry: now + Span::from_millis(dice.between(1, 90_000)),
            description,
        };
        Payload::OfferUpdate(update.into())
    }

    /// Records the offer, update or channel that a body creates.
    pub(crate) fn record(&mut self, id: BodyId, by: Address, payload: &Payload) {
        match payload {
            listed if let Some(offer) = listed.offer().cloned() => {
                self.offers.push(KnownOffer { id, seller: by, offer, updates: Vec::new() });
            }
            Payload::OfferUpdate(update) => {
                let updated = self.offers.iter_mut().filter(|one| one.id == update.offer);
                updated.for_each(|one| one.updates.push(id));
            }
            Payload::ChannelOpen(open) => {
                let payer = by;
                let payee = open.payee;
                let opened =
                    self.drawn.take().map(|chain| KnownChannel { id, payer, payee, chain });
                self.channels.extend(opened);
            }
            _ => {}
        }
        self.offers.drain(..self.offers.len().saturating_sub(KEPT));
        self.channels.drain(..self.channels.len().saturating_sub(KEPT));
    }

    fn open_channel(&mut self, now: Time, dice: &mut Dice) -> Option<Payload> {
        let KnownOffer { id, seller, offer, .. } = dice.pick(&self.offers)?;
        let secret = dice_bytes(dice);
        let length = u32::try_from(dice.between(1, TICKS_MAX)).ok()?;
        let chain = PayChain::new(Salt(dice_bytes(dice)), secret, length)?;
        let open = ChannelOpen {
            offer: *id,
            payee: *seller,
            salt: *chain.salt(),
            deposit: Amount(dice.between(900, 30_000)),
            price: offer.price,
            length,
            root: chain.root(),
            expiry: now + Span::from_millis(dice.between(1, 60_000)),
            grace: GRACE_MIN,
        };
        self.drawn = Some(chain);
        Some(Payload::ChannelOpen(open))
    }

    fn on_channel(
        &mut self,
        kind: u64,
        by: Address,
        now: Time,
        dice: &mut Dice,
    ) -> Option<Payload> {
        let own = |opened: &&mut KnownChannel| match kind {
            // Any account may claim; only the payee may close.
            5 => true,
            8.. => opened.payee == by,
            _ => opened.payer == by || opened.payee == by,
        };
        let mut own: Vec<_> = self.channels.iter_mut().filter(own).collect();
        let at = dice.index(own.len());
        let KnownChannel { id, payer, chain, .. } = own.get_mut(at)?;
        let channel = *id;
        let claim = |chain: &mut PayChain, dice: &mut Dice| {
            let index = u32::try_from(dice.between(1, chain.length().into())).ok()?;
            Some(Claim { index, word: chain.word(index)?, path: chain.path(index)? })
        };
        Some(match kind {
            5..7 => Payload::ChannelClaim(ChannelClaim { channel, claim: claim(chain, dice)? }),
            7 if *payer == by && dice.chance(70) => Payload::ChannelTopUp(ChannelTopUp {
                channel,
                amount: Amount(dice.below(5_000)),
                expiry: now + Span::from_millis(dice.between(1, 60_000)),
            }),
            7 => Payload::ChannelWithdraw(ChannelWithdraw { channel }),
            _ if dice.chance(20) => {
                let KnownOffer { id, .. } = dice.pick(&self.offers)?;
                Payload::OfferEnd(OfferEnd { offer: *id })
            }
            _ => {
                let claim = if dice.chance(50) { claim(chain, dice) } else { None };
                Payload::ChannelClose(ChannelClose { channel, claim })
            }
        })
    }
}

fn dice_bytes<const BYTES: usize>(dice: &mut Dice) -> [u8; BYTES] {
    dice.bytes(BYTES).try_into().unwrap_or([1; BYTES])
}

fn offer(now: Time, dice: &mut Dice) -> Offer {
    let address = ([192, 0, 2, 1], 4_810).into();
    Offer {
        stream: StreamName::parse("paid").expect("a short name"),
        source: Address::of(weft_core::digest::KeyId(dice_bytes(dice))),
        title: Title::parse("a paid stream").expect("a short title"),
        unit: Unit::Reading,
        price: Amount(dice.between(1, 90)),
        sample: Sample::default(),
        endpoint: NodeId(dice_bytes(dice)),
        addresses: vec![address],
        terms: [0; 32],
        expiry: now + Span::from_millis(dice.between(1, 90_000)),
    }
}
