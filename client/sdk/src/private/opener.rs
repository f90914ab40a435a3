//! Batch opener: gives a follower of the ledger the readings of each sealed batch that it meets.
//!
//! Invariant: the ledger decides the order. So a private reading has the position of its batch, and
//! the cursors of public readings resume private streams too.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use tokio::time::sleep;
use weft_api::{NodeClient, content::Decoded};
use weft_core::{address::NetworkKind, digest::BodyId, tx::StreamName};
use weft_readings::private::{
    ChunkReader, OpenedReading, PostedBatch, Share, StreamAccess, access_error,
};
use weft_text::argument::{KEY, SHARE};

use super::access::AccessSearch;
use crate::{Error, ErrorKind, Notes, devices::names::default_registry};

/// Streams whose access is remembered. Beyond this limit, one is looked up again when needed.
const STREAMS_MAX: usize = 256;

/// Pause before the next try at a node or gateway that did not answer.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Opens the sealed batches of the private streams that a user may read.
pub struct BatchOpener {
    node: NodeClient,
    key: Option<PathBuf>,
    share: Option<Share>,
    /// The registry or the gateway that knows the private devices of the user.
    pub(crate) registry: PathBuf,
    /// Selects among the devices with one name.
    pub(crate) signer: Option<String>,
    /// `None` for a stream without access.
    streams: BTreeMap<String, Option<OpenStream>>,
    notes: Notes,
}

/// The public record of a chunk.
#[derive(Clone, Copy)]
pub struct SealedRecord<'a> {
    pub stream: &'a str,
    pub issuer: &'a str,
    pub body: BodyId,
    pub decoded: &'a Decoded,
}

struct OpenStream {
    access: StreamAccess,
    kind: NetworkKind,
    session: Option<ChunkSession>,
}

struct ChunkSession {
    reader: ChunkReader,
    /// The lowest chunk that this session has not passed.
    next: u64,
    /// The chunk after a gap, whose record has not arrived yet.
    ahead: Option<(PostedBatch, Vec<OpenedReading>)>,
}

impl BatchOpener {
    /// `key` is `None` for the default key file.
    pub(crate) fn new(
        node: &NodeClient,
        key: Option<PathBuf>,
        share: Option<Share>,
        notes: Notes,
    ) -> Self {
        Self {
            node: node.clone(),
            key,
            share,
            registry: default_registry(),
            signer: None,
            streams: BTreeMap::new(),
            notes,
        }
    }

    /// Fails with the code `sealed` if the user has a share for `stream`, but no Grant in force.
    pub(crate) async fn require_access(&mut self, stream: &str) -> Result<(), Error> {
        let found = self.find(stream).await.map_err(|error| match error.kind() {
            // The ledger deletes a revoked Grant.
            ErrorKind::NotFound => Error::new(ErrorKind::Refused, error.cause())
                .with_code("sealed")
                .next("ask the owner for a new share"),
            _ => error,
        });
        if let Some(open) = found? {
            self.streams.insert(stream.to_owned(), Some(open));
        }
        Ok(())
    }

    /// The readings of a batch. A stream without access has none, and gives one note. Waits for a
    /// lost node or gateway. Cancel safe.
    pub async fn open(&mut self, record: SealedRecord<'_>) -> Result<Vec<OpenedReading>, Error> {
        loop {
            match self.try_open(record).await {
                Err(error) if error.kind() == ErrorKind::Unreachable => {
                    self.notes.note(&format!("waiting: {}", error.cause()));
                    sleep(RETRY_PAUSE).await;
                }
                result => return result,
            }
        }
    }

    /// Whether [`Self::open`] has found that the user has no access to `stream`.
    pub fn is_closed(&self, stream: &str) -> bool {
        matches!(self.streams.get(stream), Some(None))
    }

    async fn try_open(&mut self, record: SealedRecord<'_>) -> Result<Vec<OpenedReading>, Error> {
        let stream = record.stream;
        if !self.streams.contains_key(stream) {
            let found = match self.find(stream).await {
                Err(error) if error.kind() == ErrorKind::Unreachable => return Err(error),
                // Each account can post a sealed batch, which must not end a follower.
                Err(error) => Err(error.to_string()),
                Ok(found) => found.ok_or_else(|| {
                    format!("{KEY} and {SHARE} open a private stream; `buy` opens a paid stream")
                }),
            };
            if let Err(advice) = &found {
                self.notes.note(&format!("note: cannot open sealed {stream}; {advice}"));
            }
            if self.streams.len() >= STREAMS_MAX {
                self.streams.pop_first();
            }
            self.streams.insert(stream.to_owned(), found.ok());
        }
        match self.streams.get_mut(stream) {
            Some(Some(open)) => open.read(record, self.notes).await,
            _ => Ok(Vec::new()),
        }
    }

    async fn find(&self, stream: &str) -> Result<Option<OpenStream>, Error> {
        let Ok(stream) = StreamName::parse(stream) else { return Ok(None) };
        let search = AccessSearch {
            node: &self.node,
            registry: &self.registry,
            key: self.key.as_deref(),
            share: self.share.as_ref(),
            notes: self.notes,
        };
        let found = search.find_signed_by(&stream, self.signer.as_deref()).await?;
        let Some(access) = found else { return Ok(None) };
        Ok(Some(OpenStream { access, kind: self.node.kind().await?, session: None }))
    }
}

impl OpenStream {
    /// Returns nothing for a record of another issuer or of an earlier owner. The session is absent
    /// during each wait, so a cancelled call leaves no half-read chunk.
    async fn read(
        &mut self,
        record: SealedRecord<'_>,
        notes: Notes,
    ) -> Result<Vec<OpenedReading>, Error> {
        let device = &self.access.device;
        let is_earlier = device.generation > 1 && record.decoded.time < device.since.as_millis();
        let Some(chunk) = record.decoded.sealed_batch().map(|it| it.chunk).filter(|_| !is_earlier)
        else {
            return Ok(Vec::new());
        };
        let kind = self.kind;
        let is_foreign =
            |session: &ChunkSession| session.reader.issuer().text(kind) != record.issuer;
        let mut session = match self.session.take() {
            Some(session) if session.next <= chunk || is_foreign(&session) => session,
            _ => ChunkSession { reader: self.connect(chunk).await?, next: chunk, ahead: None },
        };
        let readings = if is_foreign(&session) {
            Vec::new()
        } else {
            session.read(chunk, record.body).await?
        };
        // A rejoin can sign a batch again, so that its chunk names another body.
        if let Some((posted, _)) = &session.ahead
            && record.decoded.sealed_batch().is_some_and(|batch| batch == posted.batch)
            && !is_foreign(&session)
        {
            notes.note(&format!(
                "note: omitted {} readings of {}, whose batch was signed again; `weft read` \
                 shows them",
                posted.batch.count, record.stream
            ));
        }
        self.session = Some(session);
        Ok(readings)
    }

    async fn connect(&self, chunk: u64) -> Result<ChunkReader, Error> {
        self.access.read(chunk, true).await.map_err(|error| {
            if error.is_transient() {
                Error::new(ErrorKind::Unreachable, error)
            } else {
                access_error(error)
            }
        })
    }
}

impl ChunkSession {
    async fn read(&mut self, chunk: u64, body: BodyId) -> Result<Vec<OpenedReading>, Error> {
        self.next = chunk.saturating_add(1);
        while self.ahead.as_ref().is_none_or(|(posted, _)| posted.batch.chunk < chunk) {
            let Some(next) = self.reader.next_before(self.next).await? else {
                return Ok(Vec::new());
            };
            self.ahead = Some(next);
        }
        let found = self.ahead.take_if(|(posted, _)| posted.body == body);
        let Some((posted, readings)) = found else { return Ok(Vec::new()) };
        self.reader.prove(&posted).await?;
        Ok(readings)
    }
}
