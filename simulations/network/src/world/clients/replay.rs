//! Replay: a stranger attaches a body that has its outcome.

use weft_core::{digest::BodyId, machine::Archive};

use crate::world::{World, device::attach};

impl World {
    /// Attaches a body that node `at` stores once more.
    pub(crate) fn replay(&mut self, at: usize, body: &BodyId) {
        let sealed = Archive::new(self.node(at).store()).kept_body(body);
        if let Some((sealed, (tips, anchor, rules))) = sealed.zip(self.attach_point(at)) {
            let mut dice = self.seed.dice("replay", self.now.as_millis());
            self.submit_transaction(at, &attach(&sealed, &tips, anchor, &rules, &mut dice));
        }
    }
}
