//! Citations across epochs: all start anew, since checkpoints above the last leader order nothing.

use super::{CitationTracker, Entry};
use crate::{committee::Author, epoch::Horizon, units::Round};

impl CitationTracker {
    /// Continues in the first `round` of an epoch, with nothing cited.
    pub(crate) fn enter_epoch(
        &mut self,
        own: Author,
        validators: u16,
        horizon: Horizon,
        round: Round,
    ) {
        let empty = Self::new(own, validators, horizon, self.count_max, self.entries.hasher());
        let Self { mut entries, by_anchor, .. } = core::mem::replace(self, Self { round, ..empty });
        for (_, id) in &by_anchor {
            let Some(entry) = entries.remove(id) else { continue };
            let anchor = self.in_own_epoch(entry.anchor);
            let since = round.max(anchor);
            let cited_in = None;
            let entry =
                Entry { anchor, since, cited_in, is_open: false, open_children: 0, ..entry };
            self.entries.insert(*id, entry);
            self.by_anchor.insert((anchor, *id));
        }
        // Opening a child changes its parents, so all entries must be present first.
        by_anchor.iter().for_each(|(_, id)| self.update_open(id));
    }

    /// An anchor of an earlier epoch as a round of the current one, so that distances are
    /// differences. An anchor of a later epoch stays above all rounds of the current one.
    pub(super) fn in_own_epoch(&self, anchor: Round) -> Round {
        Round::new(anchor.epoch().max(self.round.epoch()), anchor.count())
    }
}
