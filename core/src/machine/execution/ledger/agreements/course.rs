//! Course of an agreement: turns actions into steps, and their effects into changes of the ledger.

use super::{
    super::{Moment, changeset::Changeset, devices::pledges::Pledged},
    meter::Meter,
    steps::NumberedStep,
};
use crate::{
    address::Address,
    agreement::{Action, Agreement, Answer, Effect, Event, InvalidStep, Spec, Step},
    digest::{BodyId, DIGEST_BYTES},
    object::{Object, ObjectKey},
    outcome::Outcome,
    units::{Amount, CommitIndex},
};

/// An agreement during one payload or timer. After an error, the caller drops the changeset.
pub(super) struct Course {
    agreement: Agreement,
    at: Moment,
    /// The body that causes the steps.
    body: Option<BodyId>,
}

impl Course {
    pub(super) const fn new(agreement: Agreement, at: Moment, body: Option<BodyId>) -> Self {
        Self { agreement, at, body }
    }

    /// Takes step 0 of a new agreement.
    pub(super) fn propose(spec: &Spec, bond: Amount, at: Moment, set: &mut Changeset<'_>) -> Self {
        let action = Action::Propose { spec: spec.clone().into(), bond };
        let body = Some(set.id);
        let step = Step { commit: at.index, time: at.time, body, action };
        let mut agreement = Agreement::proposed(&step).expect("the step is a proposal");
        agreement.proposed_at = set.rules.buyers_get_no_role.then_some(at.time);
        let course = Self { agreement, at, body };
        course.store(step, [0; DIGEST_BYTES], set);
        course
    }

    pub(super) const fn agreement(&self) -> &Agreement {
        &self.agreement
    }

    /// The commit that executes the steps.
    pub(super) const fn commit(&self) -> CommitIndex {
        self.at.index
    }

    /// Runs the module, and takes the step of its answer.
    pub(super) fn run(
        &mut self,
        event: Event,
        fuel: u32,
        meter: &mut Meter<'_>,
        set: &mut Changeset<'_>,
    ) -> Result<(), Outcome> {
        let input = self.agreement.input(self.at.time, &event);
        match meter.run(&self.agreement.spec.module, &input, fuel)? {
            (Answer::Reject(_), _) => Err(Outcome::Rejected),
            (answer, fuel) => {
                self.take(Action::Run { event, fuel, answer }, set).or(Err(Outcome::ModuleFailed))
            }
        }
    }

    /// Takes a step, and makes the changes that follow from it.
    pub(super) fn take(&mut self, action: Action, set: &mut Changeset<'_>) -> Result<(), Outcome> {
        let step = Step { commit: self.at.index, time: self.at.time, body: self.body, action };
        let history = self.agreement.history;
        let effects = self.agreement.apply(&step).map_err(|error| match error {
            InvalidStep::Status => Outcome::NoAgreement,
            InvalidStep::Member => Outcome::NotYours,
            InvalidStep::Index => Outcome::NoParty,
            InvalidStep::Overdraft => Outcome::Insufficient,
            InvalidStep::StateTooLong { .. } | InvalidStep::Rejected(_) => Outcome::ModuleFailed,
        })?;
        for effect in effects {
            match effect {
                Effect::Pay { to, amount, .. } => set.credit(self.party(to), amount),
                Effect::Transfer { device, to } => {
                    self.pledged(device).transfer(self.party(to), set)?;
                }
                Effect::Grant { device, to, actions, expiry } => {
                    let expiry = expiry.min(self.agreement.spec.end);
                    self.pledged(device).grant(self.party(to), actions, expiry, set);
                }
                Effect::Notify { .. } => {}
            }
        }
        if self.agreement.has_ended() {
            if self.agreement.start.is_none() && set.rules.unstarted_proposals_leave {
                // The next record removes the proposal, and returns its bond.
                self.agreement.kept_until = Some(self.at.time);
            }
            if matches!(step.action, Action::ExpiringVote { .. }) {
                self.possible_grants().for_each(|(device, to)| device.revoke(&to, set));
            }
            let locked = (0..).zip(&self.agreement.holders).filter(|(_, holder)| holder.is_some());
            locked.for_each(|(device, _)| self.pledged(device).unlock(set));
        }
        self.store(step, history, set);
        Ok(())
    }

    /// Device and receiver of each Grant that the agreement can have given.
    pub(super) fn possible_grants(&self) -> impl Iterator<Item = (Pledged, Address)> {
        let Agreement { id, spec, .. } = &self.agreement;
        let devices = spec.devices.iter().map(|one| Pledged { agreement: *id, device: one.device });
        devices.flat_map(|device| spec.parties.iter().map(move |party| (device, party.address)))
    }

    fn store(&self, step: Step, history: [u8; DIGEST_BYTES], set: &mut Changeset<'_>) {
        let Agreement { id, steps, .. } = self.agreement;
        set.set(ObjectKey::agreement(&id), Some(Object::Agreement(self.agreement.clone().into())));
        set.add_step(NumberedStep { agreement: id, number: steps - 1, step, history });
    }

    fn party(&self, index: u8) -> Address {
        self.agreement.spec.party(index).expect("an applied step names parties")
    }

    fn pledged(&self, index: u8) -> Pledged {
        let pledge = self.agreement.spec.devices.get(usize::from(index));
        let device = pledge.expect("an applied step names devices").device;
        Pledged { agreement: self.agreement.id, device }
    }
}
