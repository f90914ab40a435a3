//! Kept terms: those of the last sale of a stream or pattern outside of a site, for its repeat.
//!
//! The ledger has only some terms, and none after the end of an offer. So it serves only a
//! directory without this file, such as that of an earlier version.

use std::path::{Path, PathBuf};

use weft_api::DetailedOffer;
use weft_site_api::sales::SaleTerms;
use weft_text::{Error, files::replace_private_file};

use crate::context::file_id;

/// The file with the terms of one stream or pattern.
pub struct TermsFile(PathBuf);

impl TermsFile {
    /// The file for `stream` in the market directory `directory`.
    pub fn of(directory: &Path, stream: &str) -> Self {
        Self(directory.join(format!("terms-{}.json", file_id(&[stream.as_bytes()]))))
    }

    /// Adds the terms that `named` leaves out. `listed` is the present offer of the stream.
    pub fn complete(
        &self,
        named: SaleTerms,
        listed: Option<&DetailedOffer>,
    ) -> Result<SaleTerms, Error> {
        let earlier = self.load()?.or_else(|| listed.map(SaleTerms::of_offer));
        Ok(named.continuing(earlier.unwrap_or_default()))
    }

    /// Keeps `terms` for the next sale.
    pub fn store(&self, terms: SaleTerms) -> Result<(), Error> {
        let terms = terms.lasting();
        if self.load()?.as_ref() == Some(&terms) {
            return Ok(());
        }
        replace_private_file(&self.0, &serde_json::to_string(&terms).map_err(Error::failed)?)
    }

    fn load(&self) -> Result<Option<SaleTerms>, Error> {
        if !self.0.exists() {
            return Ok(None);
        }
        let read =
            weft_durable::read_text(&self.0).and_then(|text| Ok(serde_json::from_str(&text)?));
        read.map_err(|error| {
            Error::usage(format!("cannot read {}: {error}", self.0.display()))
                .next("remove the file, and repeat the sale with all of its terms")
        })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_sample_is_continued_and_a_reset_is_not_kept() {
        let directory = tempfile::tempdir().unwrap();
        let file = TermsFile::of(directory.path(), "van/#");
        fs::write(&file.0, include_str!("../../../../testing/compat/files/terms.json")).unwrap();
        let repeat = SaleTerms { stream: "van/#".to_owned(), ..SaleTerms::default() };
        let kept = file.complete(repeat.clone(), None).unwrap();
        assert_eq!((kept.describe, kept.count), (Some(false), Some(10)));

        let reset = SaleTerms { reset: true, days: Some(2), ..repeat.clone() };
        file.store(file.complete(reset, None).unwrap()).unwrap();
        let except = vec!["van/gps".to_owned()];
        let expected = SaleTerms { price: Some(2), days: Some(2), except, ..repeat.clone() };
        assert_eq!(file.complete(repeat, None).unwrap(), expected);
    }
}
