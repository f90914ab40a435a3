//! File import: posts the readings of a file in groups and resumes an interrupted import.
//!
//! Invariant: each reading is posted exactly once, wherever an earlier command was killed. The
//! journal tells which body a reading became, and the node tells whether it has that body.

use std::{io, num::NonZeroU64, path::PathBuf, pin::pin};

use futures_util::{StreamExt as _, stream};
use weft_client::{
    Builder, Draft,
    host::{ClientError, NewReading, NodeClient, Posted, Poster},
};
use weft_core::{keys::Sign as _, time::Time, units::Sequence};

use super::{
    IN_FLIGHT_MAX,
    journal::{Digest, Import, Journal, Progress, sync_counts},
};
use crate::{
    account::Account,
    failure::Failure,
    import::{entry::Item, file::ReadingFile},
    output::Output,
    time::now_ms,
};

/// Readings per journal entry.
const GROUP_MAX: u64 = 256;

/// Import of one file.
pub(super) struct Importer<'a> {
    pub(super) account: &'a mut Account,
    pub(super) poster: &'a Poster,
    pub(super) node: NodeClient,
    /// The stem of the files of the key, with the journal beside it.
    pub(super) key: PathBuf,
    pub(super) output: Output,
    /// Whether the user was told that the journal is not writable.
    pub(super) is_unwritten: bool,
}

/// A reading of a group, with its sequence number.
struct Member {
    place: String,
    reading: NewReading,
    sequence: Sequence,
}

impl Importer<'_> {
    /// Posts all readings of `file` that earlier commands did not post. `reading` converts an item;
    /// `show` prints a posted reading.
    pub(super) async fn run(
        mut self,
        import: Import,
        file: &ReadingFile,
        reading: impl Fn(Item) -> NewReading,
        show: impl Fn(&Posted) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut journal = Journal::open(&self.key);
        let (mut begun, mut digest) = self.resume(journal.find(&import), file, &reading)?;
        let mut posted = begun.as_ref().map_or(0, |progress| progress.posted);
        let mut items = file.items()?.skip(usize::try_from(posted).unwrap_or(usize::MAX));
        while let Some(left) = NonZeroU64::new(file.count - posted) {
            let resumed = begun.take().filter(|progress| progress.count > 0);
            let is_resumed = resumed.is_some();
            let mut progress = match resumed {
                Some(progress) => progress,
                None => self.plan(&import, posted, left).await,
            };
            let members = group(&mut items, &progress, &mut digest, &reading)?;
            let count = progress.count;
            // The first transaction registers the account, and the poster counts it by itself.
            if progress.sequence > 0 {
                self.poster.count_from(Sequence(progress.sequence + count)).await;
            }
            if !is_resumed {
                progress.digest = digest.text();
                self.keep(&mut journal, progress).await?;
            }
            let result = self.post(members, is_resumed, &show).await;
            result.map_err(|(failure, more)| interrupted(failure, posted + more))?;
            posted += count;
        }
        // The journal entry stays if readings have timestamps: a later command posts only new rows.
        let ended = match file.has_times() {
            true => {
                let digest = digest.text();
                journal.keep(Progress { import, posted, count: 0, sequence: 0, time: 0, digest })
            }
            false => journal.forget(&import),
        };
        self.note_unwritten(ended);
        Ok(())
    }

    /// Returns the progress of an earlier command, and the digest of the readings it posted
    /// completely. Nothing if those readings have changed in the file.
    fn resume(
        &self,
        found: Option<&Progress>,
        file: &ReadingFile,
        reading: impl Fn(Item) -> NewReading,
    ) -> Result<(Option<Progress>, Digest), Failure> {
        let Some(progress) = found else { return Ok((None, Digest::default())) };
        let (mut digest, mut before) = (Digest::default(), Digest::default());
        let end = progress.posted + progress.count;
        for (at, item) in (0..end).zip(file.items()?) {
            if at == progress.posted {
                before = digest.clone();
            }
            let item = item?;
            let has_time = item.time.is_some();
            digest.add(&reading(item), has_time);
        }
        if end > file.count || digest.text() != progress.digest {
            self.output.note("the file has changed since the last import: posting all readings");
            return Ok((None, Digest::default()));
        }
        let (posted, count) = (progress.posted, file.count);
        self.output.note(&format!("{posted} of {count} readings are already posted"));
        let before = if progress.count == 0 { digest } else { before };
        Ok((Some(progress.clone()), before))
    }

    /// Plans the next group. The transaction that registers the account is a group by itself.
    async fn plan(&self, import: &Import, posted: u64, left: NonZeroU64) -> Progress {
        let next = self.poster.next_sequence().await;
        let count = if next.registers() { 1 } else { left.get().min(GROUP_MAX) };
        let (import, digest) = (import.clone(), String::new());
        Progress { import, posted, count, sequence: next.0, time: now_ms(), digest }
    }

    /// Writes a group to the journal, after the stored sequence number that reserves its sequences.
    async fn keep(&mut self, journal: &mut Journal, progress: Progress) -> Result<(), Failure> {
        self.account.remember(self.poster).await?;
        let kept = sync_counts(&self.key).and_then(|()| journal.keep(progress));
        self.note_unwritten(kept);
        Ok(())
    }

    /// Notes once that an interrupted import cannot be resumed.
    fn note_unwritten(&mut self, written: io::Result<()>) {
        if let Err(error) = written
            && !std::mem::replace(&mut self.is_unwritten, true)
        {
            let key = self.key.display();
            let what = "an interrupted import cannot be resumed";
            self.output.note(&format!("cannot write the journal beside {key} ({error}): {what}"));
        }
    }

    async fn post(
        &self,
        members: Vec<Member>,
        is_resumed: bool,
        show: impl Fn(&Posted) -> Result<(), Failure>,
    ) -> Result<(), (Failure, u64)> {
        let posts = stream::iter(members).map(async |member| {
            let posted = self.post_one(&member, is_resumed).await;
            posted.map_err(|failure| failure.during(member.place))
        });
        let mut results = pin!(posts.buffered(IN_FLIGHT_MAX));
        let mut count = 0;
        while let Some(result) = results.next().await {
            let shown = result.and_then(|posted| show(&posted));
            shown.map_err(|failure| (failure, count))?;
            count += 1;
        }
        Ok(())
    }

    async fn post_one(&self, member: &Member, is_resumed: bool) -> Result<Posted, Failure> {
        let Member { reading, sequence, .. } = member;
        let draft = self.draft(reading, *sequence)?;
        if is_resumed {
            match self.node.body(draft.body().id()).await {
                Ok(known) => {
                    let (id, body, position) = (known.id, known.body, known.position);
                    return Ok(Posted { id, body, position, sequence: *sequence });
                }
                Err(error) if error.problem().is_some_and(|problem| problem.status == 404) => {}
                Err(error) => return Err(error.into()),
            }
        }
        if sequence.registers() {
            return Ok(self.poster.post(reading.clone()).await?);
        }
        let key = self.account.signer();
        let sealed = tokio::task::spawn_blocking(move || draft.seal(&*key)).await;
        let sealed = sealed.map_err(Failure::failed)?.map_err(ClientError::from)?;
        Ok(self.poster.send(&sealed).await?)
    }

    fn draft(&self, reading: &NewReading, sequence: Sequence) -> Result<Draft, Failure> {
        let signer = self.account.key().public_key().id();
        let builder = Builder::new(self.poster.network(), self.account.address()).signed_by(signer);
        let NewReading { stream, content_type, bytes, time } = reading;
        let draft = builder.reading(sequence, stream, *content_type, bytes);
        let draft = draft.map_err(ClientError::from)?;
        Ok(draft.time(*time))
    }
}

/// Reads the readings of a group and adds them to the digest.
fn group(
    items: &mut impl Iterator<Item = Result<Item, Failure>>,
    progress: &Progress,
    digest: &mut Digest,
    reading: impl Fn(Item) -> NewReading,
) -> Result<Vec<Member>, Failure> {
    let mut members = Vec::new();
    for (sequence, item) in (progress.sequence..progress.sequence + progress.count).zip(items) {
        let item = item?;
        let (place, time) = (item.place.clone(), item.time);
        let mut reading = reading(item);
        reading.time = time.unwrap_or(Time::from_millis(progress.time));
        digest.add(&reading, time.is_some());
        members.push(Member { place, reading, sequence: Sequence(sequence) });
    }
    Ok(members)
}

fn interrupted(failure: Failure, posted: u64) -> Failure {
    if posted == 0 {
        return failure;
    }
    let again = "run the same command again to post the rest";
    let next = failure.next_step().map_or(again.to_owned(), |step| format!("{step}; then {again}"));
    failure.during(format!("after {posted} readings")).next(next)
}
