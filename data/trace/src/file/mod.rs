//! Trace files: a request, the readings that answer it, and the proofs of their batches.
//!
//! Invariant: a file contains no result. The verifier repeats the trace over the readings, so no
//! quantity, name or interval can differ from the proved bytes.

mod verify;

use data_encoding::BASE64;
use serde::{Deserialize, Serialize};
use weft_core::{codec::Encode as _, commit::merkle::Path, market::batch::Reading};

pub use self::verify::{NOT_COVERED, ProvenBatch, Verification};
use crate::{Company, Request, Trace, TracedEvent, format_time};

const FORMAT: &str = "weft.trace";
const VERSION: u32 = 1;

/// Content of a trace file. Unknown fields are refused, because no proof would cover them.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TraceFile {
    format: String,
    version: u32,
    request: Request,
    /// The warnings and corrections that the author saw.
    notes: Vec<String>,
    /// The batches that contain the records of [`Trace::evidence`].
    pub batches: Vec<FileBatch>,
}

/// Readings of one sealed batch.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FileBatch {
    /// [`Company::id`].
    company: String,
    readings: Vec<FileReading>,
    /// Proof of the transaction or the member with the batch, in Base64.
    proof: Option<String>,
}

/// Reading with its Merkle path. The content stays text, so that any program can read the events.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FileReading {
    item: u16,
    time: u64,
    content_type: u16,
    text: String,
    /// In Base64.
    path: String,
}

/// Reason why bytes are no trace file.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FileError {
    /// The bytes have another format.
    #[error("not a trace file; create one with `weft trace ITEM --out FILE`")]
    Format,
    /// A later release wrote the file.
    #[error("the trace file has version {0}, and this program reads {VERSION}; update the program")]
    Version(u32),
    /// The file is cut or has wrong fields.
    #[error("damaged trace file: {0}")]
    Damaged(#[from] serde_json::Error),
}

impl TraceFile {
    /// A file for `trace`, still without batches.
    pub fn new(trace: &Trace) -> Self {
        let corrected = trace.events.iter().filter(|event| event.corrected);
        let corrections = corrected.map(|TracedEvent { step, time, id, .. }| {
            format!("corrected: {step} at {}, {id}", format_time(*time))
        });
        Self {
            format: FORMAT.to_owned(),
            version: VERSION,
            request: trace.request.clone(),
            notes: trace.warnings.iter().cloned().chain(corrections).collect(),
            batches: Vec::new(),
        }
    }

    /// Whether the bytes are meant as a trace file, even a damaged one.
    pub fn is_file(bytes: &[u8]) -> bool {
        without_mark(bytes).trim_ascii_start().starts_with(b"{")
            && bytes.windows(FORMAT.len()).any(|part| part == FORMAT.as_bytes())
    }

    /// Decodes a file, and verifies nothing.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, FileError> {
        #[derive(Deserialize)]
        struct Header {
            format: String,
            version: u32,
        }
        if !Self::is_file(bytes) {
            return Err(FileError::Format);
        }
        match serde_json::from_slice(without_mark(bytes))? {
            Header { format, .. } if format != FORMAT => Err(FileError::Format),
            Header { version: VERSION, .. } => Ok(serde_json::from_slice(without_mark(bytes))?),
            Header { version, .. } => Err(FileError::Version(version)),
        }
    }

    /// The encoded proofs of the batches, which are not verified.
    #[doc(hidden)]
    pub fn proofs(&self) -> impl Iterator<Item = Vec<u8>> {
        let texts = self.batches.iter().filter_map(|batch| batch.proof.as_ref());
        texts.filter_map(|text| BASE64.decode(text.as_bytes()).ok())
    }

    /// Encodes the file as JSON.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = serde_json::to_vec_pretty(self).expect("texts and numbers are JSON");
        bytes.push(b'\n');
        bytes
    }
}

impl FileBatch {
    /// `proof` is an encoded `InclusionProof`; `None` if the store has none yet.
    pub fn new(company: &Company, proof: Option<&[u8]>, readings: Vec<FileReading>) -> Self {
        let proof = proof.map(|bytes| BASE64.encode(bytes));
        Self { company: company.id.clone(), readings, proof }
    }
}

impl FileReading {
    /// The reading with the index `item` in its chunk.
    pub fn new(item: u16, reading: &Reading, path: &Path) -> Self {
        Self {
            item,
            time: reading.time.as_millis(),
            content_type: reading.content_type.0,
            text: String::from_utf8_lossy(&reading.bytes).into_owned(),
            path: BASE64.encode(&path.to_bytes()),
        }
    }
}

/// Removes the byte order mark that an editor can add.
fn without_mark(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes)
}
