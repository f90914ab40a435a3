//! Payment channel payloads: a deposit that is paid out tick by tick (docs/spec/market.md).
//!
//! Invariant: a [`ChannelOpen`] has a price, a deposit, a nonempty chain and a grace period within
//! its limits; a [`Claim`] covers at least one tick. The ledger checks permissions and the validity
//! of claims.

use alloc::vec::Vec;

use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader},
    digest::BodyId,
    market::{
        chain::{CHAIN_MAX, ClaimPath, PayRoot, PayWord, Salt, is_length},
        terms::{GRACE_MAX, GRACE_MIN},
    },
    time::{Span, Time},
    units::Amount,
};

/// Locks a deposit for one seller. The channel's id is the id of this body; the payer is the
/// issuer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChannelOpen {
    /// The purchased offer.
    pub offer: BodyId,
    /// The payee: the offer's seller.
    pub payee: Address,
    /// The salt of the pay chain.
    pub salt: Salt,
    /// The deposit, in base units; never 0.
    pub deposit: Amount,
    /// The price of a tick, in base units: the offer's price.
    pub price: Amount,
    /// Number of ticks of the pay chain: 1 to 65,536.
    pub length: u32,
    /// The root of the pay chain.
    pub root: PayRoot,
    /// The ledger time at which the channel expires.
    pub expiry: Time,
    /// The grace period after `expiry` in which claims still count, from [`GRACE_MIN`] to
    /// [`GRACE_MAX`].
    pub grace: Span,
}

/// Increases the deposit of a channel or extends its expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChannelTopUp {
    /// The channel.
    pub channel: BodyId,
    /// The additional deposit, in base units.
    pub amount: Amount,
    /// The new expiry, if later than the current one.
    pub expiry: Time,
}

/// Proof of payment for a number of ticks: an element of the pay chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// Number of paid ticks; never 0.
    pub index: u32,
    /// The element at that index.
    pub word: PayWord,
    /// The path from the next lower leaf to the root.
    pub path: ClaimPath,
}

/// Pays out the ticks that a claim proves. Any account may issue this: the payee is fixed, and an
/// older claim cannot reduce the payment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChannelClaim {
    /// The channel.
    pub channel: BodyId,
    /// The claim.
    pub claim: Claim,
}

/// Closes a channel and returns the rest of the deposit to the payer. Issued by the payee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChannelClose {
    /// The channel.
    pub channel: BodyId,
    /// The final claim, if ticks are still unclaimed.
    pub claim: Option<Claim>,
}

/// Shortens the expiry of a channel. Issued by the payer, after which the payee still has time to
/// submit claims.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChannelWithdraw {
    /// The channel.
    pub channel: BodyId,
}

impl ChannelOpen {
    fn check_shape(&self) -> Result<(), DecodeError> {
        let broken = |field, rule| Err(DecodeError::NotCanonical { field, rule });
        if self.deposit == Amount::ZERO {
            return broken("deposit", "above 0");
        }
        if self.price == Amount::ZERO {
            return broken("price", "above 0");
        }
        if !is_length(self.length) {
            return broken("length", "1 to 65,536 ticks");
        }
        if !(GRACE_MIN..=GRACE_MAX).contains(&self.grace) {
            return broken("grace", "one minute to 30 days");
        }
        Ok(())
    }
}

impl Encode for ChannelOpen {
    fn encode(&self, out: &mut Vec<u8>) {
        self.offer.encode(out);
        self.payee.encode(out);
        self.salt.encode(out);
        self.deposit.encode(out);
        self.price.encode(out);
        out.extend_from_slice(&self.length.to_le_bytes());
        self.root.encode(out);
        self.expiry.encode(out);
        out.extend_from_slice(&self.grace.as_millis().to_le_bytes());
    }
}

impl Decode for ChannelOpen {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let open = Self {
            offer: BodyId::decode(reader)?,
            payee: Address::decode(reader)?,
            salt: Salt::decode(reader)?,
            deposit: Amount::decode(reader)?,
            price: Amount::decode(reader)?,
            length: reader.u32()?,
            root: PayRoot::decode(reader)?,
            expiry: Time::decode(reader)?,
            grace: Span::from_millis(reader.u64()?),
        };
        open.check_shape()?;
        Ok(open)
    }
}

impl Encode for ChannelTopUp {
    fn encode(&self, out: &mut Vec<u8>) {
        self.channel.encode(out);
        self.amount.encode(out);
        self.expiry.encode(out);
    }
}

impl Decode for ChannelTopUp {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            channel: BodyId::decode(reader)?,
            amount: Amount::decode(reader)?,
            expiry: Time::decode(reader)?,
        })
    }
}

impl Encode for Claim {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.index.to_le_bytes());
        self.word.encode(out);
        self.path.encode(out);
    }
}

impl Decode for Claim {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let index = reader.u32()?;
        if !(1..=CHAIN_MAX).contains(&index) {
            let rule = "1 to 65,536 ticks";
            return Err(DecodeError::NotCanonical { field: "claim", rule });
        }
        Ok(Self { index, word: PayWord::decode(reader)?, path: ClaimPath::decode(reader)? })
    }
}

impl Encode for ChannelClaim {
    fn encode(&self, out: &mut Vec<u8>) {
        self.channel.encode(out);
        self.claim.encode(out);
    }
}

impl Decode for ChannelClaim {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { channel: BodyId::decode(reader)?, claim: Claim::decode(reader)? })
    }
}

impl Encode for ChannelClose {
    fn encode(&self, out: &mut Vec<u8>) {
        self.channel.encode(out);
        match &self.claim {
            None => out.push(0),
            Some(claim) => {
                out.push(1);
                claim.encode(out);
            }
        }
    }
}

impl Decode for ChannelClose {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let channel = BodyId::decode(reader)?;
        let claim = match reader.u8()? {
            0 => None,
            1 => Some(Claim::decode(reader)?),
            tag => return Err(DecodeError::UnknownTag { field: "claim", actual: tag.into() }),
        };
        Ok(Self { channel, claim })
    }
}

impl Encode for ChannelWithdraw {
    fn encode(&self, out: &mut Vec<u8>) {
        self.channel.encode(out);
    }
}

impl Decode for ChannelWithdraw {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { channel: BodyId::decode(reader)? })
    }
}
