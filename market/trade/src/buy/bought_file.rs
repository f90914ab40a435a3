//! Files of bought readings: keep the chunks of a purchase for `read` and `export`.
//!
//! ```text
//! file     "weft-bought 1\n" | stream | address of the source | chunks    texts with a length of 4
//! chunk    length 4 | sequence 8 | body of the batch 32 | readings, as in a chunk
//! ```
//!
//! A second file of this format, `*.readings.blinding`, has the blinding of each chunk, without
//! which nobody can compare its readings with their batch.
//!
//! Only the purchase that holds the store of the offer writes. Anyone can read meanwhile.
//!
//! Invariant: a chunk is on disk before it counts as received. After a crash it can appear twice.

use std::{
    collections::{HashMap, HashSet},
    fs::{self, File, OpenOptions},
    io::{self, BufReader, Read, Write as _},
    path::{Path, PathBuf},
};

use weft_api::content::signed::{self, Mark};
use weft_core::{
    codec::{Decode as _, Encode as _, Reader, encode_blob},
    digest::BodyId,
    keys::HostVerifier,
    market::batch::{CHUNK_BYTES_MAX, Chunk, Reading},
    time::Time,
};
use weft_market::purchase::SeenReadings;
use weft_readings::signatures::refusal;
use weft_text::{Error, Notes, files::beside};

use crate::context::entries_of;

const MAGIC: &[u8] = b"weft-bought 1\n";
const SUFFIX: &str = ".readings";
const OLDER: &str = ".older";
const BLINDING: &str = ".blinding";

/// Size at which a file becomes the older one of its offer, and replaces the one before.
const FILE_BYTES_MAX: u64 = 512 << 20;

/// Maximum length of a record, in bytes.
const RECORD_BYTES_MAX: usize = 8 + 32 + CHUNK_BYTES_MAX;

/// The file of one offer.
#[derive(Clone, Debug)]
pub struct BoughtFile {
    path: PathBuf,
    /// Name of the stream.
    pub stream: String,
    /// Address of the account that has sealed the chunks.
    pub source: String,
}

/// A stored chunk.
pub struct BoughtChunk {
    /// Number of the chunk in its stream.
    pub sequence: u64,
    /// Body with the batch of the chunk.
    pub batch: BodyId,
    /// Its readings, or in a file of blindings its blinding.
    pub readings: Vec<Reading>,
}

/// The verified marks of the stored chunks that have signatures, by their batches.
#[derive(Default)]
pub struct KeptMarks(HashMap<BodyId, Vec<Mark>>);

/// Appends to a file.
pub(super) struct BoughtWriter {
    name: BoughtFile,
    file: File,
    bytes: u64,
    notes: Notes,
}

impl BoughtFile {
    /// The file beside the store `dir` of a purchase.
    pub(super) fn of_purchase(dir: &Path, stream: &str, source: String) -> Self {
        Self { path: beside(dir, SUFFIX), stream: stream.to_owned(), source }
    }

    /// The files in `folders` with readings of `stream`, by their first times.
    pub fn find(folders: &[PathBuf], stream: &str) -> Vec<Self> {
        let paths = entries_of(folders).into_iter();
        let paths = paths.filter(|path| path.to_string_lossy().ends_with(SUFFIX));
        let mut found: Vec<_> =
            paths.filter_map(Self::open).filter(|it| it.stream == stream).collect();
        found.sort_by_cached_key(|file| (file.first_time(), file.path.clone()));
        found
    }

    /// The file beside the store `dir` of a purchase, if it has a chunk.
    pub(super) fn with_chunks(dir: &Path) -> Option<Self> {
        let file = Self::open(beside(dir, SUFFIX))?;
        (fs::metadata(&file.path).ok()?.len() > file.head().len() as u64).then_some(file)
    }

    /// The files of the other purchases in `folders` with the same stream and source.
    pub(super) fn of_other_purchases(&self, folders: &[PathBuf]) -> Vec<Self> {
        let mut all = Self::find(folders, &self.stream);
        all.retain(|it| it.source == self.source && !it.is_same(self));
        all
    }

    /// Whether the store `dir` of a purchase has a file.
    pub(super) fn exists(dir: &Path) -> bool {
        beside(dir, SUFFIX).exists()
    }

    /// Compares two files of one list of folders.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.path == other.path
    }

    /// The file with the blinding of each chunk of this one.
    pub fn blindings(&self) -> Self {
        Self { path: beside(&self.path, BLINDING), ..self.clone() }
    }

    /// Passes each chunk once to `visit`, in the order of the purchases.
    pub fn read(
        &self,
        mut visit: impl FnMut(BoughtChunk) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut seen = HashSet::new();
        for path in [beside(&self.path, OLDER), self.path.clone()].iter().filter(|it| it.exists()) {
            scan(path, |chunk| if seen.insert(chunk.sequence) { visit(chunk) } else { Ok(()) })?;
        }
        Ok(())
    }

    fn open(path: PathBuf) -> Option<Self> {
        let (stream, source) = read_head(&mut BufReader::new(File::open(&path).ok()?)).ok()?;
        Some(Self { path, stream, source })
    }

    fn first_time(&self) -> Option<Time> {
        let mut reader = BufReader::new(File::open(&self.path).ok()?);
        read_head(&mut reader).ok()?;
        Some(decode(&read_blob(&mut reader).ok()?).ok()?.readings.first()?.time)
    }

    fn head(&self) -> Vec<u8> {
        let mut head = MAGIC.to_vec();
        encode_blob(self.stream.as_bytes(), &mut head);
        encode_blob(self.source.as_bytes(), &mut head);
        head
    }
}

impl BoughtWriter {
    /// Opens or creates the file, and removes the part of a chunk that a crash has left.
    pub(super) fn open(name: BoughtFile, notes: Notes) -> Result<Self, Error> {
        let failed = |error| failure(&name.path, &error);
        if !name.path.exists() {
            weft_durable::replace_private_file(&name.path, &name.head()).map_err(failed)?;
        }
        let bytes = scan(&name.path, |_| Ok(()))?;
        let file = OpenOptions::new().append(true).open(&name.path).map_err(failed)?;
        file.set_len(bytes).map_err(failed)?;
        Ok(Self { name, file, bytes, notes })
    }

    /// Returns once the chunk is on disk.
    pub(super) fn add(
        &mut self,
        sequence: u64,
        batch: BodyId,
        readings: &[Reading],
    ) -> Result<(), Error> {
        if self.bytes >= FILE_BYTES_MAX {
            self.begin_next_file()?;
        }
        let chunk = Chunk::new(readings.to_vec()).map_err(Error::failed)?;
        let mut record = Vec::new();
        encode_blob(
            &[&sequence.to_le_bytes()[..], &batch.0, &chunk.to_bytes()].concat(),
            &mut record,
        );
        let written = self.file.write_all(&record).and_then(|()| self.file.sync_data());
        self.bytes += record.len() as u64;
        written.map_err(|error| failure(&self.name.path, &error))
    }

    fn begin_next_file(&mut self) -> Result<(), Error> {
        let path = &self.name.path;
        let older = beside(&self.name.path, OLDER);
        weft_durable::rename(path, &older).map_err(|error| failure(path, &error))?;
        self.notes.note(&format!(
            "note: the bought readings in {} are deleted after another {} MiB; export them before",
            older.display(),
            FILE_BYTES_MAX >> 20
        ));
        *self = Self::open(self.name.clone(), self.notes)?;
        Ok(())
    }
}

impl KeptMarks {
    /// Verifies the chunks of `file` whose batches are `wanted`.
    ///
    /// Signatures take far more room than readings, so only the readings wait in memory.
    pub fn add(&mut self, file: &BoughtFile, wanted: impl Fn(BodyId) -> bool) -> Result<(), Error> {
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

    /// The mark of the reading at `place` in the chunk of `batch`.
    pub fn get(&self, batch: BodyId, place: usize) -> Mark {
        self.0.get(&batch).and_then(|marks| marks.get(place)).copied().unwrap_or(Mark::Unsigned)
    }
}

/// Reports the readings that an export has left out.
pub fn report_repeats(notes: Notes, seen: &SeenReadings) {
    let count = seen.refused();
    if count > 0 {
        notes.note(&format!("note: {count} bought readings repeat others, and are left out"));
    }
}

/// Returns the length up to the last whole chunk. Only one incomplete chunk may follow.
fn scan(
    path: &Path,
    mut visit: impl FnMut(BoughtChunk) -> Result<(), Error>,
) -> Result<u64, Error> {
    let failed = |error| failure(path, &error);
    let file = File::open(path).map_err(failed)?;
    let total = file.metadata().map_err(failed)?.len();
    let mut reader = BufReader::new(file).take(total);
    read_head(&mut reader).map_err(failed)?;
    loop {
        let rest = reader.limit();
        match read_blob(&mut reader).and_then(|record| decode(&record)) {
            Ok(chunk) => visit(chunk)?,
            Err(error) if is_tail(&error, rest, reader) => return Ok(total - rest),
            Err(error) => return Err(failed(error)),
        }
    }
}

/// Whether the file ends within a record, or has only zeros after an invalid one.
fn is_tail(error: &io::Error, rest: u64, mut after: impl Read) -> bool {
    let mut bytes = Vec::new();
    let kind = error.kind();
    matches!(kind, io::ErrorKind::UnexpectedEof | io::ErrorKind::InvalidData)
        && rest <= 4 + RECORD_BYTES_MAX as u64
        && after.read_to_end(&mut bytes).is_ok()
        && bytes.iter().all(|byte| *byte == 0)
}

fn decode(record: &[u8]) -> io::Result<BoughtChunk> {
    let mut reader = Reader::new(record);
    let mut chunk = || {
        let sequence = reader.u64().ok()?;
        let batch = BodyId::decode(&mut reader).ok()?;
        let readings = Chunk::from_bytes(reader.rest()).ok()?.into_readings();
        Some(BoughtChunk { sequence, batch, readings })
    };
    chunk().ok_or_else(invalid)
}

fn read_head(reader: &mut impl Read) -> io::Result<(String, String)> {
    let mut magic = [0; MAGIC.len()];
    reader.read_exact(&mut magic)?;
    let mut text = || String::from_utf8(read_blob(reader)?).map_err(|_| invalid());
    if magic == MAGIC { Ok((text()?, text()?)) } else { Err(invalid()) }
}

fn read_blob(reader: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    reader.read_exact(&mut length)?;
    let length = Some(u32::from_le_bytes(length) as usize).filter(|it| *it <= RECORD_BYTES_MAX);
    let mut bytes = vec![0; length.ok_or_else(invalid)?];
    reader.read_exact(&mut bytes).map(|()| bytes)
}

fn invalid() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the file is damaged, or has another format")
}

fn failure(path: &Path, error: &io::Error) -> Error {
    Error::failed(format!("cannot use the bought readings in {}: {error}", path.display()))
        .next("check the disk; to go on without the readings of a damaged file, move it away")
}

#[cfg(test)]
mod tests {
    use weft_core::tx::ContentType;

    use super::*;

    fn sequences(file: &BoughtFile) -> Result<Vec<u64>, Error> {
        let mut all = Vec::new();
        file.read(|chunk| {
            all.push(chunk.sequence);
            Ok(())
        })?;
        Ok(all)
    }

    #[test]
    fn a_crash_at_any_byte_loses_only_the_last_chunk_and_damage_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let file = BoughtFile::of_purchase(&dir.path().join("buy-1"), "a/b", "source".into());
        let reading =
            Reading { time: Time::ZERO, content_type: ContentType::TEXT, bytes: vec![49] };
        let add = |sequence| {
            let mut writer = BoughtWriter::open(file.clone(), Notes::NONE).unwrap();
            writer.add(sequence, BodyId::ZERO, std::slice::from_ref(&reading)).unwrap();
            fs::read(&file.path).unwrap()
        };
        let (first, second) = (add(7), add(3));
        for end in first.len()..second.len() {
            fs::write(&file.path, &second[..end]).unwrap();
            assert_eq!(sequences(&file).unwrap(), [7]);
            assert_eq!(add(3), second);
        }
        fs::write(&file.path, [&first[..], &[0; 99]].concat()).unwrap();
        assert_eq!(add(3), second);
        let mut damaged = add(7);
        assert_eq!(sequences(&BoughtFile::find(&[dir.path().into()], "a/b")[0]).unwrap(), [7, 3]);
        damaged[file.head().len() + 44] ^= 2;
        fs::write(&file.path, damaged).unwrap();
        assert!(BoughtWriter::open(file.clone(), Notes::NONE).is_err());
    }

    #[test]
    fn a_purchase_of_the_same_offer_in_another_folder_is_another_purchase() {
        let roots = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let folders = roots.each_ref().map(|root| root.path().to_owned());
        let [own, other] = folders.each_ref().map(|folder| {
            let file = BoughtFile::of_purchase(&folder.join("buy-1"), "a/b", "source".into());
            BoughtWriter::open(file, Notes::NONE).unwrap().name
        });
        let found = own.of_other_purchases(&folders);
        assert!(found.len() == 1 && found[0].is_same(&other));
    }

    #[test]
    fn the_sample_of_version_1_is_read() {
        let dir = concat!(env!("CARGO_MANIFEST_DIR"), "/../../testing/compat/files");
        assert_eq!(sequences(&BoughtFile::find(&[dir.into()], "roof/air")[0]).unwrap(), [0]);
        let file = BoughtFile::of_purchase(&Path::new(dir).join("buy-0"), "", String::new());
        assert_eq!(sequences(&file.blindings()).unwrap(), [0, 1, 2]);
    }
}
