//! Refund: has the seller close the channels of an offer, which returns their rests at once.

use weft_core::digest::BodyId;

use super::{
    End,
    facts::{Decision, Facts},
};

pub(super) struct Refund {
    only: Option<BodyId>,
    /// The channels that were open at the start.
    open: Option<Vec<BodyId>>,
}

impl Refund {
    pub(super) const fn new(only: Option<BodyId>) -> Self {
        Self { only, open: None }
    }

    pub(super) fn decide(&mut self, facts: &Facts) -> Decision<End> {
        let is_listed = facts.is_listed()?;
        let open = match &self.open {
            Some(open) => open,
            None if is_listed => {
                self.open.insert(facts.survey()?.channels.iter().map(|it| it.id).collect())
            }
            None => self.open.insert(facts.deposits()?.to_vec()),
        };
        if open.is_empty() && !is_listed {
            return Ok(End::NoOffer);
        }
        let mut results = Vec::new();
        for channel in open.iter().filter(|id| self.only.is_none_or(|only| only == **id)) {
            results.push((*channel, facts.request_close(*channel)?));
        }
        if is_listed {
            // The node keeps the claim of a closed channel only for a time.
            facts.survey()?;
        }
        Ok(End::Refunded(results))
    }
}
