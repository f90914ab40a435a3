//! Queries on bought readings: they replace the sealed batches of a paid stream.

use std::path::Path;

use weft_client::host::{
    NodeClient, TimeQuery,
    content::{self, Decoded},
};
use weft_core::{digest::BodyId, tx::StreamName};

use super::bought_file::BoughtFile;
use crate::{
    Error,
    argument::ISSUER,
    query::{ALL_ISSUERS, is_sealed},
};

/// The bought readings of one stream and seller, from all of its offers.
pub(crate) struct BoughtReadings {
    files: Vec<BoughtFile>,
    /// Address of the seller.
    pub issuer: String,
}

impl BoughtReadings {
    /// `None` unless `dir` has readings of `stream`. Any account can sell under a name, so a name
    /// that means a public stream keeps that meaning.
    pub(crate) async fn find(
        node: &NodeClient,
        dir: &Path,
        stream: &StreamName,
        query: &TimeQuery,
    ) -> Result<Option<Self>, Error> {
        let mut files = BoughtFile::find(dir, stream.as_str());
        let named = query.issuer.as_deref();
        files.retain(|file| named.is_none_or(|named| named == file.source));
        let issuer = files.first().map(|file| file.source.clone());
        let Some(issuer) = issuer.filter(|_| query.after.is_none() && named != Some(ALL_ISSUERS))
        else {
            return Ok(None);
        };
        let issuers = Some(named.unwrap_or(ALL_ISSUERS).to_owned());
        let newest = TimeQuery { last: Some(1), issuer: issuers, ..TimeQuery::default() };
        let others = match node.readings_by_time(stream.as_str(), &newest).await {
            Ok(page) if named.is_none() => page.issuers.into_iter().map(|it| it.issuer).collect(),
            Ok(_) => Vec::from([issuer.clone()]),
            // The files need no token.
            Err(error) if error.problem().is_some() => Vec::new(),
            Err(error) => return Err(error.into()),
        };
        for issuer in others {
            let newest = TimeQuery { issuer: Some(issuer), ..newest.clone() };
            let page = node.readings_by_time(stream.as_str(), &newest).await?;
            if page.readings.iter().any(|reading| !is_sealed(&reading.decoded)) {
                return Ok(None);
            }
        }
        if let Some(other) = files.iter().find(|file| file.source != issuer) {
            let cause = format!("{stream} is bought from {issuer} and from {}", other.source);
            return Err(Error::usage(cause).next(format!("select one with {ISSUER:#}")));
        }
        Ok(Some(Self { files, issuer }))
    }

    /// Passes each row to `visit`, with the body of its batch.
    pub(crate) fn read(
        &self,
        mut visit: impl FnMut(BodyId, Decoded) -> Result<(), Error>,
    ) -> Result<(), Error> {
        // A new offer of the seller can have the chunks of an earlier one.
        let mut seen = std::collections::HashSet::new();
        for file in &self.files {
            file.read(|chunk| {
                let is_new = seen.insert(chunk.batch);
                for (item, reading) in (0..).zip(&chunk.readings).filter(|_| is_new) {
                    let kind = reading.content_type;
                    let time = reading.time.as_millis();
                    for mut row in content::decode(&file.stream, kind, &reading.bytes, time) {
                        row.item = item;
                        visit(chunk.batch, row)?;
                    }
                }
                Ok(())
            })?;
        }
        Ok(())
    }
}
