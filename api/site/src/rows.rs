//! Rows of a site: the JSON types of `POST /readings/rows`, and the reader of that answer.
//!
//! Invariant: an answer is complete only with its last line, so a lost connection is an error.

use std::{collections::BTreeMap, time::Duration, vec};

use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use weft_api::{BodyPosition, FinalReading, SiteAnswer, content::Decoded};
use weft_text::{Error, ErrorKind};

use crate::{
    SiteClient,
    api::{ReadingsRequest, SiteProblem},
};

/// Silence after which an answer counts as lost. A site sends a line for each part that it loads.
const SILENCE_MAX: Duration = Duration::from_secs(200);

/// Maximum length of a line, in bytes.
const LINE_BYTES_MAX: usize = 256 << 20;

/// Request of `POST /readings/rows`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RowsRequest {
    pub selection: ReadingsRequest,
    /// Whether the readings that are not proved yet are left out.
    #[serde(default)]
    pub proved_only: bool,
    /// Whether a proved private reading gets the position of its batch.
    #[serde(default)]
    pub positions: bool,
}

/// A line of the answer: the head, any number of pages, and then the end or an error.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum RowsLine {
    Head(RowsHead),
    Rows(Vec<SiteRow>),
    End {
        /// Ledger time before which the node has deleted public readings of these streams.
        pruned_before: Option<u64>,
    },
    Error(SiteProblem),
}

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RowsHead {
    /// The streams that match and have private readings, sorted by name.
    pub streams: Vec<StreamState>,
    /// The private devices that can match. Their other streams have only public readings.
    pub devices: Vec<String>,
    /// As in the status.
    pub stalled_since: Option<u64>,
    /// The partners whose copies get no new readings, each with the time at which that was noticed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub away: BTreeMap<String, u64>,
}

/// A stream at the start of a read.
#[derive(Clone, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StreamState {
    pub name: String,
    /// Whether the gateway has sealed any of its readings.
    pub has_batches: bool,
    /// Whether it has a reading that is not proved yet, also outside of the range.
    pub has_unproved: bool,
    /// Start and end of each erased span that overlaps the range.
    pub erased: Vec<(u64, u64)>,
    /// First chunk and end of each run of chunks that a restore has lost.
    pub lost: Vec<(u64, u64)>,
}

/// A reading of a device of the site.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SiteRow {
    pub decoded: Decoded,
    pub stream: String,
    pub issuer: String,
    pub private: bool,
    /// Whether the ledger has made the reading final.
    pub proved: bool,
    /// Whether other readings of its batch are erased, so that it can be proved to nobody else.
    pub cut: bool,
    /// The place of a proved reading, or of its batch, in the ledger.
    pub position: Option<BodyPosition>,
    /// The mark and the sensor of a signature that this program has verified. No site states them.
    #[serde(skip)]
    pub signature: Option<(String, String)>,
}

/// An answer that is read line by line.
pub struct RowsAnswer {
    pub head: RowsHead,
    /// Known after the last row.
    pub pruned_before: Option<u64>,
    page: vec::IntoIter<SiteRow>,
    /// `None` after the last line.
    lines: Option<Lines>,
}

struct Lines {
    answer: SiteAnswer,
    buffer: Vec<u8>,
    /// The buffer has no line break before this index.
    searched: usize,
}

impl From<FinalReading> for SiteRow {
    fn from(reading: FinalReading) -> Self {
        let position = Some(reading.position());
        let FinalReading { decoded, stream, issuer, signature, sensor, .. } = reading;
        let signature = signature.zip(sensor);
        Self {
            decoded,
            stream,
            issuer,
            private: false,
            proved: true,
            cut: false,
            position,
            signature,
        }
    }
}

impl From<SiteRow> for FinalReading {
    fn from(row: SiteRow) -> Self {
        let position = row.position.unwrap_or(BodyPosition::UNKNOWN);
        let mut reading = Self::at(position, row.decoded, row.stream, row.issuer);
        (reading.signature, reading.sensor) = row.signature.unzip();
        reading
    }
}

/// Sorts each run of equal times as a node merges streams: by position, and within a stream as
/// before. `rows` are sorted by time, and then by stream.
pub fn order_by_ledger(rows: &mut Vec<SiteRow>) {
    let mut keyed = Vec::<(_, SiteRow)>::with_capacity(rows.len());
    for row in rows.drain(..) {
        let BodyPosition { commit, leaf, .. } = row.position.unwrap_or(BodyPosition::UNKNOWN);
        let mut key = (row.decoded.time, commit, leaf, row.decoded.item, row.decoded.part);
        if let Some((earlier, _)) = keyed.last().filter(|(_, last)| last.stream == row.stream) {
            key = key.max(*earlier);
        }
        keyed.push((key, row));
    }
    keyed.sort_by_key(|(key, _)| *key);
    rows.extend(keyed.into_iter().map(|(_, row)| row));
}

impl RowsAnswer {
    pub async fn open(site: &SiteClient, request: &RowsRequest) -> Result<Self, Error> {
        let answer = site.post_for_stream(&["readings", "rows"], request).await?;
        let mut lines = Lines { answer, buffer: Vec::new(), searched: 0 };
        let RowsLine::Head(head) = lines.next().await? else { return Err(incomplete()) };
        Ok(Self { head, pruned_before: None, page: Vec::new().into_iter(), lines: Some(lines) })
    }

    /// Returns the next row by time; `None` after the last one.
    pub async fn next(&mut self) -> Result<Option<SiteRow>, Error> {
        loop {
            if let Some(row) = self.page.next() {
                return Ok(Some(row));
            }
            let Some(lines) = &mut self.lines else { return Ok(None) };
            match lines.next().await? {
                RowsLine::Rows(rows) => self.page = rows.into_iter(),
                RowsLine::End { pruned_before } => {
                    self.pruned_before = pruned_before;
                    self.lines = None;
                }
                RowsLine::Error(problem) => return Err(problem.into()),
                RowsLine::Head(_) => return Err(incomplete()),
            }
        }
    }
}

impl Lines {
    async fn next(&mut self) -> Result<RowsLine, Error> {
        loop {
            let unsearched = self.buffer.get(self.searched..).unwrap_or_default();
            if let Some(end) = unsearched.iter().position(|byte| *byte == b'\n') {
                let rest = self.buffer.split_off(self.searched + end + 1);
                let line = std::mem::replace(&mut self.buffer, rest);
                self.searched = 0;
                return serde_json::from_slice(&line).map_err(|_| incomplete());
            }
            self.searched = self.buffer.len();
            match timeout(SILENCE_MAX, self.answer.next_bytes()).await {
                Ok(Ok(Some(bytes))) if self.buffer.len() < LINE_BYTES_MAX => {
                    self.buffer.extend(bytes);
                }
                _ => return Err(incomplete()),
            }
        }
    }
}

fn incomplete() -> Error {
    Error::new(ErrorKind::Unreachable, "the answer of the site ended before its last reading")
        .next("check the site with `weft doctor`, and repeat the query")
}
