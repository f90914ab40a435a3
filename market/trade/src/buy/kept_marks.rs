//! Kept marks: verifies the sensor signatures of the chunks in a directory of purchases.

use std::collections::HashMap;

use weft_api::content::signed::{self, Mark};
use weft_core::{digest::BodyId, keys::HostVerifier, market::batch::Reading};
use weft_readings::signatures::refusal;
use weft_text::Error;

use super::BoughtFile;

/// The marks of the chunks that have signatures, by their batches.
#[derive(Default)]
pub(super) struct KeptMarks(HashMap<BodyId, Vec<Mark>>);

impl KeptMarks {
    /// Verifies the chunks of `file` whose batches are `wanted`.
    ///
    /// Signatures take far more room than readings, so only the readings wait in memory.
    pub(super) fn add(
        &mut self,
        file: &BoughtFile,
        wanted: impl Fn(BodyId) -> bool,
    ) -> Result<(), Error> {
        let mut chunks = HashMap::<BodyId, Vec<Reading>>::new();
        file.blindings().read(|kept| {
            if wanted(kept.batch) && kept.readings.first().and_then(signed::sensor).is_some() {
                chunks.insert(kept.batch, Vec::new());
            }
            Ok(())
        })?;
        if chunks.is_empty() {
            return Ok(());
        }
        file.read(|kept| {
            chunks.entry(kept.batch).and_modify(|readings| *readings = kept.readings);
            Ok(())
        })?;
        file.blindings().read(|kept| {
            // A crash can leave a blinding without its readings.
            let Some(readings) = chunks.remove(&kept.batch).filter(|it| !it.is_empty()) else {
                return Ok(());
            };
            let blinding = kept.readings.first();
            let marks = signed::check(&file.stream, &readings, blinding, &HostVerifier);
            self.0.insert(kept.batch, marks.map_err(|fault| refusal(&file.stream, fault))?);
            Ok(())
        })
    }

    pub(super) fn get(&self, batch: BodyId, place: usize) -> Mark {
        self.0.get(&batch).and_then(|marks| marks.get(place)).copied().unwrap_or(Mark::Unsigned)
    }
}
