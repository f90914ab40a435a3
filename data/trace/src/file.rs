//! Trace files: a request, the readings that answer it, and the proofs of their batches.
//!
//! Invariant: a file contains no result. The verifier repeats the trace over the readings, so no
//! quantity, name or interval can differ from the proved bytes.
//!
//! `weft verify` and the explorer verify a file against a trusted committee.
//!
//! Invariant: the order and the repetition of readings in a file change no result.

use std::collections::{BTreeMap, BTreeSet};

use data_encoding::BASE64;
use serde::{Deserialize, Serialize};
use weft_core::codec::{Decode, Encode as _};
use weft_core::commit::merkle::{self, Path};
use weft_core::epoch::{InclusionProof, Trust};
use weft_core::keys::Verify;
use weft_core::market::batch::{READING_BYTES_MAX, Reading, SealedBatch};
use weft_core::outcome::Outcome;
use weft_core::time::Time;
use weft_core::tx::ContentType;

use crate::traverse::assess_evidence;
use crate::{
    Assessment, Company, Entry, MemoryLookup, Record, Request, Trace, TracedEvent, format_time,
};

const FORMAT: &str = "weft.trace";
const VERSION: u32 = 1;

/// The limits of a verification, which each display of its result states.
pub const NOT_COVERED: &str = "A proof shows which gateway stated an event, and when. It does not \
    show that the event is true, that nobody withdrew it, or that the file has all events. \
    Names and the contents of containers can come from any company in the file.";

/// Maximum memory of the records of a file, in bytes. A larger file is not verified.
const MEMORY_MAX: u64 = 2 << 30;

/// Maximum length of a company, in bytes: more than an address and a stream name have. Each record
/// and each fault repeats the company.
const COMPANY_BYTES_MAX: usize = 256;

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

    /// Verifies each proof and each Merkle path, and repeats the trace.
    pub fn verify(&self, trust: &Trust, verifier: &impl Verify) -> Verification {
        self.assess(trust, verifier).0
    }

    /// As [`Self::verify`], with the assessment of the trace and the proved time of each event.
    pub fn assess(&self, trust: &Trust, verifier: &impl Verify) -> (Verification, Assessment) {
        let mut result = Verification::default();
        let mut assessment = Assessment::default();
        let Some(mut readings) = self.verify_readings(trust, verifier, &mut result) else {
            return (result, assessment);
        };
        readings.sort_unstable_by_key(|one| (one.capture, one.entry.proved));
        let mut store = MemoryLookup::default();
        let mut seen = BTreeSet::new();
        let mut proved_times = BTreeMap::new();
        for CheckedReading { capture: (_, company, .., fingerprint), entry, not_after } in readings
        {
            if let Some((event, time)) = entry.record.event().zip(not_after) {
                let known = proved_times.entry((company.as_str(), event.id().to_owned()));
                known.and_modify(|known| *known = time.min(*known)).or_insert(time);
            }
            // A second copy of a packing would double its quantity.
            if entry.record.event().is_none() || seen.insert((company, fingerprint)) {
                store.push(entry);
            }
        }
        match assess_evidence(&store, &self.request) {
            Ok((trace, assessed)) => {
                let keys = trace.events.iter().map(|one| (one.company.id.as_str(), one.id.clone()));
                let not_after = keys.map(|key| proved_times.get(&key).copied()).collect();
                assessment = Assessment { not_after, ..assessed };
                result.trace = Some(trace);
            }
            Err(error) => result.faults.push(format!("the readings give no trace: {error}")),
        }
        let derived = result.trace.as_ref().map_or([].as_slice(), |trace| &trace.warnings);
        result.notes = self.notes.iter().filter(|note| !derived.contains(note)).cloned().collect();
        (result, assessment)
    }

    /// Adds the faults and the proved batches to `result`. `None` for a file that is too large.
    fn verify_readings(
        &self,
        trust: &Trust,
        verifier: &impl Verify,
        result: &mut Verification,
    ) -> Option<Vec<CheckedReading<'_>>> {
        let mut entries = Vec::new();
        let mut memory = 0;
        for (number, batch) in (1..).zip(&self.batches) {
            if batch.company.len() > COMPANY_BYTES_MAX {
                result.faults.push(format!("batch {number}: the company is damaged"));
                continue;
            }
            let company = batch.company();
            let mut fault =
                |cause| result.faults.push(format!("batch {number} of {}: {cause}", company.name));
            let (sealed, proven) = batch.verify(trust, verifier).map_err(&mut fault).ok().unzip();
            let not_after = proven.as_ref().map(|proven| proven.not_after);
            result.batches.extend(proven);
            for reading in &batch.readings {
                let FileReading { item, time, text, .. } = reading;
                let record = Record::from_reading(text.as_bytes());
                let proved = sealed.as_ref().is_some_and(|sealed| reading.is_in(sealed));
                match record.as_ref().map(Record::event) {
                    Err(invalid) => fault(format!("reading {item} is invalid: {invalid}")),
                    Ok(_) if proved || sealed.is_none() => {}
                    Ok(Some(event)) => fault(format!("event {} was changed", event.id())),
                    Ok(None) => fault(format!("the master data in reading {item} was changed")),
                }
                // A name or a withdrawal has no line of its own that could be marked.
                let is_marked = |one: &Record| one.event().is_some_and(|one| !one.is_declaration());
                if let Some(record) = record.ok().filter(|record| proved || is_marked(record)) {
                    memory += record.memory_bytes();
                    if memory > MEMORY_MAX {
                        fault("the events need more than 2 GiB; trace a shorter time".to_owned());
                        return None;
                    }
                    let chunk = sealed.as_ref().map(|sealed| sealed.chunk);
                    let capture = (*time, &batch.company, chunk, *item, record.fingerprint());
                    let company = company.clone();
                    let recorded = time.cast_signed();
                    let entry = Entry { record, company, recorded, proved };
                    let not_after = not_after.filter(|_| proved);
                    entries.push(CheckedReading { capture, entry, not_after });
                }
            }
        }
        Some(entries)
    }
}

impl FileBatch {
    /// `proof` is an encoded `InclusionProof`; `None` if the store has none yet.
    pub fn new(company: &Company, proof: Option<&[u8]>, readings: Vec<FileReading>) -> Self {
        let proof = proof.map(|bytes| BASE64.encode(bytes));
        Self { company: company.id.clone(), readings, proof }
    }

    fn company(&self) -> Company {
        let name = self.company.split_once('/').map_or("", |(_, device)| device);
        Company { id: self.company.clone(), name: name.to_owned() }
    }

    fn verify(
        &self,
        trust: &Trust,
        verifier: &impl Verify,
    ) -> Result<(SealedBatch, ProvenBatch), String> {
        let proof = self.proof.as_ref().ok_or("the file has no proof")?;
        let proof: InclusionProof = decode(proof).ok_or("the proof is damaged")?;
        let verdict = proof.verify(trust, verifier);
        let (proven, _) = verdict.map_err(|error| error.to_string())?;
        if proven.outcome != Outcome::Applied {
            return Err(format!("the transaction took no effect: {}", proven.outcome));
        }
        let body = &proof.linked.proof.body;
        let data = body.payload.reading();
        let batch = data.and_then(|data| Some((data.stream.as_str(), data.sealed_batch()?)));
        let (stream, sealed) = batch.ok_or("the proof contains no sealed batch")?;
        let origin = format!("{}/{stream}", body.issuer.text(trust.kind));
        let company = self.company();
        let is_own = format!("{origin}/").starts_with(&format!("{}/epcis/", company.id));
        if !is_own || company.name.is_empty() || company.name.contains('/') {
            return Err(format!("the proof is for the stream {origin}"));
        }
        let proven = ProvenBatch {
            company,
            stream: stream.to_owned(),
            commit: proven.commit.0,
            not_after: proven.not_after.as_millis().cast_signed(),
            readings: self.readings.len(),
        };
        Ok((sealed, proven))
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

    fn is_in(&self, batch: &SealedBatch) -> bool {
        let reading = Reading {
            time: Time::from_millis(self.time),
            content_type: ContentType(self.content_type),
            bytes: self.text.clone().into_bytes(),
        };
        let root = |path: Path| {
            path.root(merkle::leaf(&reading.to_bytes()), self.item.into(), batch.count.into())
        };
        self.text.len() <= READING_BYTES_MAX
            && decode(&self.path).and_then(root) == Some(batch.plain_root)
    }
}

/// The result of [`TraceFile::verify`]. The file is valid if there are no faults.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Verification {
    /// The trace over the readings of the file. A changed event is marked as not proved.
    pub trace: Option<Trace>,
    /// Each missing or invalid proof, and each changed reading.
    pub faults: Vec<String>,
    /// The batches with a valid proof.
    pub batches: Vec<ProvenBatch>,
    /// Notes of the author that do not follow from the readings. No proof covers them.
    pub notes: Vec<String>,
}

/// The verified statements about a batch.
#[derive(Clone, Debug, Serialize)]
pub struct ProvenBatch {
    /// Gateway and device. Any gateway can give a device any name.
    pub company: Company,
    /// The stream at the gateway.
    pub stream: String,
    /// The commit that ordered the batch.
    pub commit: u64,
    /// Time at which the readings existed by the clocks of the validators, in ms since 1970.
    pub not_after: i64,
    /// Number of readings that the file lists under the batch.
    pub readings: usize,
}

/// A reading of a file after its verification.
struct CheckedReading<'a> {
    /// Time, company, chunk, item and fingerprint, which give the order of capture.
    capture: (u64, &'a String, Option<u64>, u16, [u8; 32]),
    entry: Entry,
    not_after: Option<i64>,
}

/// Removes the byte order mark that an editor can add.
fn without_mark(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes)
}

fn decode<T: Decode>(base64: &str) -> Option<T> {
    T::from_bytes(&BASE64.decode(base64.as_bytes()).ok()?).ok()
}
