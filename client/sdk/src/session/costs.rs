//! Costs of a payload: the bonds, deposits and prices that the ledger takes from its issuer.
//!
//! The ledger's rules are private to the machine. The process test `money` compares both.

use std::fmt;

use weft_api::{NodeClient, locks::LockKind};
use weft_core::{
    address::Address,
    agreement::{self, RESULT_LIFETIME, StoredModule},
    digest::ModuleId,
    market::terms::{description_bond, offer_bond},
    time::{Span, Time},
    tx::{CallInput, GrantIssuance, ModulePublication, OfferUpdate, Payload, RecoveryPolicyUpdate},
    units::Amount,
};
use weft_text::format::{grouped, lock_text};

use crate::{Error, network::params_in_force};

/// An amount that leaves the balance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cost {
    /// `None` for the price of a device, which does not return.
    pub(super) lock: Option<LockKind>,
    pub(super) amount: Amount,
}

/// An issuer at a node.
pub(super) struct Payer {
    pub(super) node: NodeClient,
    pub(super) account: Address,
}

impl Payer {
    /// The costs of `payload` on the current ledger. The amount of a transfer is left out.
    pub(super) async fn costs(&self, payload: &Payload) -> Result<Vec<Cost>, Error> {
        let locks = match payload {
            Payload::DevicePurchase(purchase) => {
                return Ok(vec![Cost { lock: None, amount: purchase.limit }]);
            }
            Payload::Offer(_) => vec![(LockKind::Offer, self.bond().await?)],
            Payload::DescribedOffer(offer) => {
                vec![(LockKind::Offer, described_bond(self.dust().await?, &offer.description))]
            }
            Payload::OfferUpdate(update) => {
                vec![(LockKind::Offer, self.update_bond(update).await?)]
            }
            Payload::SelectorPublication(publication) => {
                let bytes = publication.selector.as_str().len();
                vec![(LockKind::Selector, agreement::bond(self.dust().await?, bytes))]
            }
            Payload::ChannelOpen(open) => vec![(LockKind::Channel, open.deposit)],
            Payload::ChannelTopUp(more) => vec![(LockKind::Channel, more.amount)],
            Payload::DeviceClaim(claim) => {
                vec![(LockKind::Device, self.device_bond(&claim.device).await?)]
            }
            Payload::GrantRequest(_) => vec![(LockKind::Grant, self.bond().await?)],
            Payload::GrantIssuance(issuance)
                if let GrantIssuance::New { rights, .. } = &**issuance =>
            {
                // Only a published name has the device itself as its receiver.
                let is_name = rights.device.is_some() && rights.device == rights.receiver.account();
                vec![(if is_name { LockKind::Name } else { LockKind::Grant }, self.bond().await?)]
            }
            Payload::RecoveryPolicyUpdate(RecoveryPolicyUpdate::Set(_)) => {
                vec![(LockKind::Recovery, self.recovery_bond().await?)]
            }
            Payload::ModulePublication(module) => {
                vec![(LockKind::Module, self.publication_bond(module).await?)]
            }
            Payload::AgreementProposal(proposal) => {
                let spec = &proposal.spec;
                let dust = self.dust().await?;
                let module = self.node.module(&spec.module).await?;
                let module =
                    module.map(|one| self.module_bond(&one, module_expiry(spec.end), dust));
                vec![
                    (LockKind::Module, module.unwrap_or_default()),
                    (LockKind::AgreementBond, spec.bond(dust)),
                    (LockKind::AgreementDeposit, self.deposit(spec)),
                ]
            }
            Payload::AgreementCall(call) if call.input == CallInput::Acceptance => {
                let agreement = self.node.agreement(&call.agreement).await?;
                Vec::from_iter(
                    agreement.map(|one| (LockKind::AgreementDeposit, self.deposit(&one.spec))),
                )
            }
            Payload::AgreementTopUp(more) => vec![(LockKind::AgreementDeposit, more.amount)],
            Payload::CountStart(start) => {
                let bonds = self.bond().await?.0.saturating_mul(start.streams.len() as u64);
                vec![(LockKind::Count, Amount(bonds))]
            }
            _ => Vec::new(),
        };
        let locks = locks.into_iter().filter(|(_, amount)| *amount > Amount::ZERO);
        Ok(locks.map(|(kind, amount)| Cost { lock: Some(kind), amount }).collect())
    }

    pub(super) async fn balance_of(&self, account: &Address) -> Result<Amount, Error> {
        let account = self.node.account(&self.text(account).await?).await?;
        Ok(Amount(account.ledger.balance.parse().unwrap_or(0)))
    }

    async fn text(&self, account: &Address) -> Result<String, Error> {
        Ok(account.text(self.node.kind().await?))
    }

    async fn dust(&self) -> Result<Amount, Error> {
        Ok(params_in_force(&self.node).await?.dust)
    }

    /// Offers, devices, Grants, counts and recovery policies have the same bond.
    async fn bond(&self) -> Result<Amount, Error> {
        self.dust().await.map(offer_bond)
    }

    /// The bond of a new description replaces that of the present one.
    async fn update_bond(&self, update: &OfferUpdate) -> Result<Amount, Error> {
        let shown = self.node.detailed_offer(update.offer).await?;
        if shown.whole_description().as_bytes() == update.description {
            return Ok(Amount::ZERO);
        }
        let bond = described_bond(self.dust().await?, &update.description);
        Ok(Amount(bond.0.saturating_sub(shown.listed.bond)))
    }

    /// A funded device pays its own bond, and a device that had an owner has its bond already.
    async fn device_bond(&self, device: &Address) -> Result<Amount, Error> {
        let bond = self.bond().await?;
        let is_paid = self.balance_of(device).await? >= bond
            || self.node.device(&self.text(device).await?).await.is_ok();
        Ok(if is_paid { Amount::ZERO } else { bond })
    }

    async fn recovery_bond(&self) -> Result<Amount, Error> {
        let is_paid = self.node.recovery_policy(&self.text(&self.account).await?).await.is_ok();
        if is_paid { Ok(Amount::ZERO) } else { self.bond().await }
    }

    async fn publication_bond(&self, module: &ModulePublication) -> Result<Amount, Error> {
        let dust = self.dust().await?;
        if let Some(stored) = self.node.module(&ModuleId::of(&module.code)).await? {
            return Ok(self.module_bond(&stored, module.expiry, dust));
        }
        let code = weft_vm::instrument_long(&module.code).map_err(Error::usage)?;
        Ok(agreement::bond(dust, code.len()))
    }

    /// The account that needs a module longest takes over its bond.
    fn module_bond(&self, module: &StoredModule, expiry: Time, dust: Amount) -> Amount {
        if expiry <= module.expiry {
            return Amount::ZERO;
        }
        let paid = if module.holder == self.account { module.bond.0 } else { 0 };
        Amount(agreement::bond(dust, module.code.len()).0.saturating_sub(paid))
    }

    fn deposit(&self, spec: &agreement::Spec) -> Amount {
        let own = spec.parties.iter().find(|party| party.address == self.account);
        own.map_or(Amount::ZERO, |party| party.deposit)
    }
}

fn described_bond(dust: Amount, description: &[u8]) -> Amount {
    Amount(offer_bond(dust).0.saturating_add(description_bond(dust, description.len()).0))
}

/// The expiry that the ledger gives to the module of an agreement with this `end`.
fn module_expiry(end: Time) -> Time {
    let day = Span::from_secs(24 * 3_600);
    Time::from_millis((end + RESULT_LIFETIME + day).as_millis().next_multiple_of(day.as_millis()))
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let amount = grouped(self.amount);
        match self.lock.map(lock_text) {
            Some((purpose, end)) => write!(f, "locks      {amount}: {purpose}, until {end}"),
            None => write!(f, "pays       {amount}: price of the device"),
        }
    }
}
