//! Re-attachment: the proof of work and the submission for the open bodies that are due.

use weft_core::{
    admit::Rules,
    time::Time,
    tx::{Transaction, choose_parents},
};

use crate::world::{
    Node,
    device::{attach_to, bytes_of},
};

impl Node {
    /// Submits the due bodies, up to the first refusal. The machine offers the others again.
    pub(super) fn reattach(&mut self, now: Time) {
        let Some(live) = &mut self.live else { return };
        let due = live.machine.take_due_bodies(&live.writer.reads(&self.disk));
        if due.is_empty() {
            return;
        }
        let status = live.status.clone();
        let rules = Rules::new(&self.genesis).under(&status.epoch.anchor_config);
        let mut dice = self.seed.dice("reattach", self.number << 48 | now.as_millis());
        let mut before: Option<Transaction> = None;
        for sealed in due {
            let mut parents = choose_parents(&status.tips, [dice.draw(), dice.draw()]);
            if let Some(before) = before.filter(|tx| tx.body.issuer == sealed.body.issuer) {
                parents = [before.id(), parents[0]];
            }
            let tx = attach_to(&sealed, parents, status.anchor, &rules, dice.draw());
            if self.submit(now, bytes_of(&tx)).is_err() {
                return;
            }
            before = Some(tx);
        }
    }

    /// Number of acknowledged bodies without a settled outcome; 0 while the node is down.
    pub fn open_bodies(&self) -> usize {
        self.live.as_ref().map_or(0, |live| live.machine.submission_status().open_bodies)
    }
}
