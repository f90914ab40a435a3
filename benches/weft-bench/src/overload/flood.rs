//! Flood file: bodies that are signed before and replayed at a fixed rate.
//!
//! The file contains sealed bodies, each after its length as a little-endian `u32`. Parents, anchor
//! and proof of work are computed while sending, because an anchor is valid for 600 rounds only.
//!
//! Bounded: the file is read while it is sent, and bodies are dropped while the send queue of a
//! node is full.

use std::{
    fs::File,
    io::{self, BufReader, BufWriter, Read as _, Write as _},
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use weft_core::{
    codec::{Decode as _, Encode as _},
    params::TRANSACTION_BYTES_MAX,
    tx::SealedBody,
};

use crate::{
    generator::{Injector, scheduled_within},
    issuers::Issuers,
};
use weft_cli::failure::Failure;

/// Bodies that are signed at once.
const CHUNK: usize = 4_096;

/// Maximum number of queued bytes per node. Beyond it, bodies are dropped.
const WAITING_MAX: usize = 1 << 20;

/// Path of a flood file.
pub(crate) struct Flood(PathBuf);

/// Result of a replay.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReplayResult {
    pub(crate) sent: u64,
    /// Bodies that were dropped because the send queue was full.
    pub(crate) left_out: u64,
    /// Bodies that the rate asked for. A busy generator reaches fewer.
    pub(crate) planned: u64,
}

impl Flood {
    /// Signs `count` readings with `bytes` bytes of content and writes them to `path`.
    pub(crate) fn sign(
        path: PathBuf,
        issuers: &mut Issuers,
        count: usize,
        bytes: usize,
    ) -> Result<Self, Failure> {
        Self::write(path, count, |count| issuers.sign(count, bytes))
    }

    /// Writes `count` bodies to `path`. `sign` returns the requested number of further bodies.
    pub(crate) fn write(
        path: PathBuf,
        count: usize,
        mut sign: impl FnMut(usize) -> Result<Vec<SealedBody>, Failure>,
    ) -> Result<Self, Failure> {
        let failed = |error| cannot("write", &path, &error);
        let mut file = BufWriter::new(File::create(&path).map_err(failed)?);
        let mut left = count;
        while left > 0 {
            let signed = sign(left.min(CHUNK))?;
            left -= signed.len();
            for sealed in signed {
                let bytes = sealed.to_bytes();
                let length = u32::try_from(bytes.len()).map_err(Failure::failed)?;
                let written = file.write_all(&length.to_le_bytes());
                written.and_then(|()| file.write_all(&bytes)).map_err(failed)?;
            }
        }
        // Syncs the file, so that the disk is idle during the measurement.
        let file = file.into_inner().map_err(|error| failed(error.into_error()))?;
        file.sync_all().map_err(failed)?;
        Ok(Self(path))
    }

    /// Sends `per_second` bodies through `injectors` in turn, for at most `time`. Blocks the
    /// thread.
    pub(crate) fn replay(
        &self,
        injectors: &mut [Injector],
        per_second: f64,
        time: Duration,
    ) -> Result<ReplayResult, Failure> {
        let failed = |error| cannot("read", &self.0, &error);
        let mut file = BufReader::new(File::open(&self.0).map_err(failed)?);
        let planned = scheduled_within(time, per_second) as u64;
        let mut replayed = ReplayResult { planned, ..ReplayResult::default() };
        let start = Instant::now();
        let turns = injectors.len();
        let mut turn = 0_usize;
        while let Some(bytes) = next(&mut file).map_err(failed)? {
            let due = start + Duration::from_secs_f64(turn as f64 / per_second);
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if start.elapsed() >= time {
                break;
            }
            let sealed = SealedBody::from_bytes(&bytes).map_err(Failure::failed)?;
            let injector = injectors.get_mut(turn % turns.max(1));
            match injector.filter(|injector| injector.peer.queued_bytes() < WAITING_MAX) {
                Some(injector) => {
                    injector.send(sealed);
                    replayed.sent += 1;
                }
                None => replayed.left_out += 1,
            }
            turn += 1;
        }
        Ok(replayed)
    }
}

/// Reads the next body. `None` at the end of the file.
fn next(file: &mut impl io::Read) -> io::Result<Option<Vec<u8>>> {
    let mut length = [0; 4];
    if file.by_ref().take(4).read(&mut length[..1])? == 0 {
        return Ok(None);
    }
    file.read_exact(&mut length[1..])?;
    let length = usize::try_from(u32::from_le_bytes(length)).unwrap_or(usize::MAX);
    if length > TRANSACTION_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "a length above the maximum"));
    }
    let mut bytes = vec![0; length];
    file.read_exact(&mut bytes)?;
    Ok(Some(bytes))
}

fn cannot(action: &str, path: &Path, error: &io::Error) -> Failure {
    Failure::failed(format!("cannot {action} {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use weft_core::{genesis::Genesis, params::Params};

    use super::*;

    #[test]
    fn flood_file_contains_the_signed_bodies() {
        let dir = tempfile::tempdir().unwrap();
        let genesis = Genesis::without_finality("flood", Params::dev());
        let mut issuers = Issuers::generate(&genesis, 2).unwrap();
        let flood = Flood::sign(dir.path().join("flood.bin"), &mut issuers, 5, 32).unwrap();
        let mut file = File::open(&flood.0).unwrap();
        let mut sequences = Vec::new();
        while let Some(bytes) = next(&mut file).unwrap() {
            sequences.push(SealedBody::from_bytes(&bytes).unwrap().body.sequence.0);
        }
        assert_eq!(sequences, [0, 0, 1, 1, 2]);
    }

    #[test]
    fn truncated_file_is_an_error() {
        assert!(next(&mut &[][..]).unwrap().is_none());
        assert!(next(&mut &[4, 0][..]).is_err());
        assert!(next(&mut &[4, 0, 0, 0, 9][..]).is_err());
        assert!(next(&mut &[0xff; 8][..]).is_err());
    }
}
