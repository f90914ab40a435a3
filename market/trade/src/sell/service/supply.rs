//! Supply of a seller: tells whether all readings of a finite source are for sale.

use weft_market::frame::Supply;

/// Counts the readings of one run.
pub(super) struct SupplyCounter {
    /// Readings that an earlier run has stored without publishing them.
    unfinished: u64,
    /// Readings of the source, if it has an end.
    announced: Option<u64>,
    published: u64,
}

impl SupplyCounter {
    pub(super) const fn new(unfinished: u64) -> Self {
        Self { unfinished, announced: None, published: 0 }
    }

    pub(super) const fn announce(&mut self, readings: u64) {
        self.announced = Some(readings);
    }

    pub(super) fn add_published(&mut self, readings: u16) {
        self.published += u64::from(readings);
    }

    pub(super) const fn supply(&self) -> Supply {
        match self.announced {
            None => Supply::Live,
            Some(count) if self.published < count.saturating_add(self.unfinished) => {
                Supply::Loading
            }
            Some(_) => Supply::Finished,
        }
    }
}
