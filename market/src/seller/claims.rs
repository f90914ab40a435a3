//! Claims: submits payments to the ledger automatically, and handles updates of channels.
//!
//! A claim is due when the buyer has left, when a share of the deposit is unclaimed, when a payment
//! reaches a maximum age, and well before the channel expires. The seller repeats a claim until the
//! ledger shows it. A stale claim costs only its submission.

use weft_core::{digest::BodyId, time::Time, tx::ChannelClose, units::Amount};

use super::{Code, Connection, LedgerRequest, Out, Refusal, Seller, ServedChannel, Timer};
use crate::ledger::OpenChannel;

impl Seller {
    /// Handles the current state of a channel on the ledger.
    pub(super) fn handle_channel(
        &mut self,
        id: BodyId,
        found: Option<Box<OpenChannel>>,
        out: &mut Out,
    ) {
        match (self.channels.get_mut(&id), &found) {
            (Some(served), Some(found)) => {
                let before = served.collected();
                served.update(found, self.now);
                // The driver stores the claimed ticks with the counter.
                if served.counter.index > 0 && served.collected() != before {
                    self.writer.mark_changed(id);
                }
            }
            (Some(_), None) => self.remove_settled(id, out),
            (None, _) => {}
        }
        self.complete_hellos(id, found.as_deref(), out);
        if let Some(connection) = self.channels.get(&id).and_then(|served| served.connection) {
            self.serve(connection, out);
        }
        self.claim_if_due(id, out);
    }

    /// Closes the channel of a buyer that asks for a refund.
    pub(super) fn handle_refund(&mut self, from: Connection, out: &mut Out) {
        let Some(id) = self.serving_mut(from).map(|serving| serving.channel) else {
            return self.record_flaw(from, Some(Refusal::new(Code::OutOfOrder, 0)), out);
        };
        self.close(from, Refusal::new(Code::Closed, 0), out);
        if let Some(served) = self.channels.get_mut(&id) {
            served.is_closing = true;
            self.closing.insert(id);
            self.timers.set(Timer::Channel(id), self.now + self.settings.limits.look_every);
        }
    }

    /// Takes the channels whose buyers have asked for a refund, each with the claim of all its
    /// payments. The driver stores each id for [`Self::restore_closing`], and then submits the
    /// close. A close appears again until the ledger shows it.
    pub fn take_closes(&mut self) -> Vec<ChannelClose> {
        let close = |channel| {
            let claim = self.channels.get(&channel)?.claim().map(|claim| claim.claim);
            Some(ChannelClose { channel, claim })
        };
        core::mem::take(&mut self.closing).into_iter().filter_map(close).collect()
    }

    /// States that an earlier run may have submitted the close of a channel. That close would
    /// refund each later payment, so the seller refuses the channel, and repeats the close.
    pub fn restore_closing(&mut self, id: BodyId) {
        // The leaves of a channel without payments may not have reached the disk.
        let unpaid = || ServedChannel::new(id, Vec::new());
        self.channels.entry(id).or_insert_with(unpaid).is_closing = true;
        self.timers.set(Timer::Channel(id), Time::ZERO);
    }

    /// Removes a channel that the ledger has settled.
    fn remove_settled(&mut self, id: BodyId, out: &mut Out) {
        let Some(served) = self.channels.remove(&id) else { return };
        if let Some(connection) = served.connection {
            self.close(connection, Refusal::new(Code::Closed, 0), out);
        }
        self.timers.clear(Timer::Channel(id));
        self.writer.forget(id);
    }

    /// Looks up a channel again, claims due payments, and ends service close to the expiry.
    pub(super) fn handle_channel_timer(&mut self, id: BodyId, out: &mut Out) {
        let Some(served) = self.channels.get(&id) else { return };
        out.asks.push(LedgerRequest::Channel(id));
        self.closing.extend(served.is_closing.then_some(id));
        self.timers.set(Timer::Channel(id), self.now + self.settings.limits.look_every);
        let is_ending = served.channel.as_ref().is_some_and(|channel| self.is_ending(channel));
        if let Some(connection) = served.connection.filter(|_| is_ending) {
            self.close(connection, Refusal::new(Code::Expiring, 0), out);
        }
        self.claim_if_due(id, out);
    }

    /// Claims payments that are due. Otherwise sets the timer for the next claim.
    pub(super) fn claim_if_due(&mut self, id: BodyId, out: &mut Out) {
        let served = self.channels.get(&id);
        let Some(due) = served.and_then(|served| self.next_claim_at(served)) else { return };
        if due <= self.now {
            self.claim(id, out);
        } else {
            self.schedule_claim(id);
        }
    }

    /// Moves the timer of a channel to its next claim, if that is earlier.
    pub(super) fn schedule_claim(&mut self, id: BodyId) {
        let served = self.channels.get(&id);
        let Some(due) = served.and_then(|served| self.next_claim_at(served)) else { return };
        if self.timers.due(Timer::Channel(id)).is_none_or(|set| set > due) {
            self.timers.set(Timer::Channel(id), due);
        }
    }

    /// Claims all payments of one channel or of all channels, due or not.
    pub(super) fn claim_now(&mut self, channel: Option<BodyId>, out: &mut Out) {
        let unclaimed: Vec<BodyId> = match channel {
            Some(id) => Vec::from([id]),
            None => self.channels.keys().copied().collect(),
        };
        for id in unclaimed {
            self.claim(id, out);
        }
    }

    fn claim(&mut self, id: BodyId, out: &mut Out) {
        let Some(served) = self.channels.get_mut(&id) else { return };
        // The unclaimed amount is unknown until the first lookup, so the claim is sent.
        if served.channel.is_some() && served.unclaimed() == Amount::ZERO {
            return;
        }
        if let Some(claim) = served.claim() {
            served.claiming = Some(claim.claim.index);
            served.last_claim = Some(self.now);
            out.asks.push(LedgerRequest::Claim(claim));
        }
    }

    /// Time at which the unclaimed payments are due; `None` if all payments are claimed.
    fn next_claim_at(&self, served: &ServedChannel) -> Option<Time> {
        let channel = served.channel.as_ref()?;
        let limits = &self.settings.limits;
        let Amount(unclaimed) = served.unclaimed();
        if unclaimed == 0 {
            return None;
        }
        let again = served.last_claim.map_or(self.now, |last| last + limits.claim_again);
        if served.claiming.is_some() {
            return Some(again);
        }
        let share = u128::from(channel.terms.deposit.0) * u128::from(limits.claim_percent);
        // Unclaimed payments return to the buyer if this seller loses its disk or stays away, so
        // their amount is limited as well as their age.
        if u128::from(unclaimed) * 100 >= share {
            return Some(self.now);
        }
        let since = served.unclaimed_since.unwrap_or(self.now);
        // The ledger time may be ahead of the local clock.
        let latest = if self.is_ending(channel) {
            self.now
        } else {
            self.now + channel.terms.expiry.before(limits.margin).since(self.system_time())
        };
        let due = (since + limits.claim_every).min(latest);
        // Nobody extends the channel of a buyer that has left, so an outage would cost its
        // payments. The pause limits the claims for a buyer that comes and goes.
        let has_left = served.connection.is_none() && !served.is_closing;
        Some(if has_left { due.min(again) } else { due })
    }
}
