//! Queries on bought readings: they replace the sealed batches of a paid stream.

use std::{
    collections::{HashMap, HashSet},
    path::PathBuf,
};

use weft_api::{
    NodeClient, TimeQuery,
    content::{self, Decoded, signed::Mark},
};
use weft_core::{digest::BodyId, market::batch::Chunk, tx::StreamName};
use weft_market::purchase::SeenReadings;
use weft_readings::{BatchProver, trusted};
use weft_text::argument::ISSUER;
use weft_trade::{
    MarketError,
    buy::{BoughtFile, KeptMarks, report_repeats},
};

use super::{ALL_ISSUERS, is_sealed};
use crate::{Error, ErrorKind, Notes};

/// The bought readings of one stream and seller, from all of its offers.
pub(crate) struct BoughtReadings {
    files: Vec<BoughtFile>,
    /// Address of the seller.
    pub issuer: String,
}

impl BoughtReadings {
    /// `None` unless `folders` have readings of `stream`. Any account can sell under a name, so one
    /// that means a public stream keeps that meaning. The `owner` of a device sells under its own
    /// account what the issuer of `query` has signed.
    pub(crate) async fn find(
        node: &NodeClient,
        folders: &[PathBuf],
        stream: &StreamName,
        query: &TimeQuery,
        owner: Option<&str>,
    ) -> Result<Option<Self>, Error> {
        let mut files = BoughtFile::find(folders, stream.as_str());
        let named = query.issuer.as_deref();
        let selling_owner = owner.filter(|owner| files.iter().any(|file| file.source == *owner));
        let seller = selling_owner.or(named);
        files.retain(|file| seller.is_none_or(|seller| seller == file.source));
        let issuer = files.first().map(|file| file.source.clone());
        let Some(issuer) = issuer.filter(|_| query.after.is_none() && named != Some(ALL_ISSUERS))
        else {
            return Ok(None);
        };
        let issuers = Some(named.unwrap_or(ALL_ISSUERS).to_owned());
        let newest = TimeQuery { last: Some(1), issuer: issuers, ..TimeQuery::default() };
        let others = match node.readings_by_time(stream.as_str(), &newest).await {
            Ok(page) if named.is_none() => page.issuers.into_iter().map(|it| it.issuer).collect(),
            Ok(_) => Vec::from_iter(named.map(str::to_owned)),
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

    /// Fails unless the trusted committee proves each of `batches`, and these have the roots of
    /// the stored readings.
    pub(crate) async fn prove(
        &self,
        node: &NodeClient,
        batches: &HashSet<BodyId>,
    ) -> Result<(), Error> {
        let prover = BatchProver::new(trusted::select_or_genesis(node, None).await?);
        let kind = node.kind().await?;
        let mut seen = HashSet::new();
        for file in &self.files {
            let mut blindings = HashMap::new();
            file.blindings().read(|chunk| {
                blindings.insert(chunk.batch, chunk.readings);
                Ok(())
            })?;
            let mut roots = Vec::new();
            file.read(|mut chunk| {
                if batches.contains(&chunk.batch) && seen.insert(chunk.batch) {
                    chunk.readings.extend(blindings.remove(&chunk.batch).unwrap_or_default());
                    let whole = Chunk::new(chunk.readings).map_err(Error::failed)?;
                    roots.push((chunk.batch, whole.root(), whole.readings().len()));
                }
                Ok(())
            })?;
            for (body, root, count) in roots {
                let proven = prover.proven_batch(node, body).await.map_err(MarketError::from)?;
                let (issuer, data) = proven.ok_or_else(|| {
                    Error::new(
                        ErrorKind::NotProven,
                        format!("the node has no proof of batch {body}"),
                    )
                    .next("ask an archive node, or omit --committee")
                })?;
                let is_own =
                    issuer.text(kind) == self.issuer && data.stream.as_str() == file.stream;
                match data.sealed_batch() {
                    Some(batch) if is_own && batch.plain_root == root => {}
                    Some(batch) if is_own && usize::from(batch.count) == count + 1 => {
                        return Err(without_blinding(body));
                    }
                    _ => return Err(changed(body)),
                }
            }
        }
        Ok(())
    }

    /// Passes each row to `visit`, with the body of its batch and its mark.
    pub(crate) fn read(
        &self,
        notes: Notes,
        mut visit: impl FnMut(BodyId, Decoded, Mark) -> Result<(), Error>,
    ) -> Result<(), Error> {
        // A new offer of the seller can have the chunks of an earlier one.
        let mut seen = HashSet::new();
        let mut readings = SeenReadings::for_export();
        for file in &self.files {
            let mut marks = KeptMarks::default();
            marks.add(file, |batch| !seen.contains(&batch))?;
            file.read(|chunk| {
                if !seen.insert(chunk.batch) {
                    return Ok(());
                }
                for (item, reading) in (0..).zip(&chunk.readings) {
                    if !readings.admit(chunk.batch, reading) {
                        continue;
                    }
                    let kind = reading.content_type;
                    let time = reading.time.as_millis();
                    for mut row in content::decode(&file.stream, kind, &reading.bytes, time) {
                        row.item = item;
                        visit(chunk.batch, row, marks.get(chunk.batch, item.into()))?;
                    }
                }
                Ok(())
            })?;
        }
        report_repeats(notes, &readings);
        Ok(())
    }
}

fn without_blinding(batch: BodyId) -> Error {
    let cause = format!(
        "batch {batch} cannot be proved: the directory lacks its blinding, which releases before \
         0.3.0 did not keep"
    );
    Error::new(ErrorKind::NotProven, cause)
        .next("select a range that was bought later, or omit --committee")
}

fn changed(batch: BodyId) -> Error {
    Error::new(ErrorKind::NotProven, format!("the bought readings differ from batch {batch}"))
        .next("restore the directory from a backup, or buy the readings into another one")
}
