//! Private series: the series of a gateway in this process, and the readers who get them.

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use weft_series::FurtherSeries;

use super::reader::Reader;
use crate::ops::config::Readers;

/// Empty unless the node is part of a site.
#[derive(Default)]
pub(crate) struct PrivateSeries(OnceLock<Arc<dyn FurtherSeries>>);

impl PrivateSeries {
    /// Only the first call has an effect.
    pub(crate) fn set(&self, series: Arc<dyn FurtherSeries>) {
        self.0.get_or_init(|| series);
    }

    /// Returns the series for a reader token. An open node has verified no token, and the readings
    /// of a Grant need an access receipt.
    pub(crate) fn of(&self, reader: &Reader, setting: Readers) -> Option<Arc<dyn FurtherSeries>> {
        match reader {
            Reader::Token { .. } | Reader::Unrestricted if setting == Readers::Tokens => {
                self.0.get().cloned()
            }
            _ => None,
        }
    }
}

impl fmt::Debug for PrivateSeries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PrivateSeries").field("is_set", &self.0.get().is_some()).finish()
    }
}
