//! `weft verify --content`: compares a file or a folder with the digests that a proof contains.
//!
//! Invariant: a folder passes only if each digest has its file, and each file has its digest.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use weft_core::{outcome::Outcome, time::Time, tx::Body};
use weft_sdk::VerifiedRange;
use weft_text::format::date;

use super::matching::{Anchor, Finding, State, compare};
use crate::{
    failure::{Exit, Failure},
    files::digest::{FileDigest, hash_all},
};

/// The result of a comparison.
pub(super) struct Comparison {
    path: PathBuf,
    findings: Vec<Finding>,
    /// Whether a digest of the proof is blinded.
    needs_salt: bool,
    /// The name of each file whose salt only this user has, with the path of that salt.
    salt_copies: Vec<(String, PathBuf)>,
}

impl Comparison {
    /// Compares `path` with the readings of one transaction.
    pub(super) fn of_body(
        path: &Path,
        body: &Body,
        outcome: Outcome,
        time: Time,
    ) -> Result<Self, Failure> {
        if outcome != Outcome::Applied {
            let cause = format!("the transaction took no effect: {outcome}");
            return Err(Failure::new(Exit::Refused, cause).next("post the digest again"));
        }
        let mut readings = Vec::new();
        for reading in body.readings() {
            match reading.data.batch() {
                Some(batch) => readings.extend(batch.readings().iter().map(|it| it.bytes.to_vec())),
                None => readings.push(reading.data.bytes.to_vec()),
            }
        }
        Self::new(path, readings.into_iter().map(|bytes| (bytes, time.as_millis())))
    }

    /// Compares `path` with all readings of a span.
    pub(super) fn of_range(path: &Path, range: &VerifiedRange) -> Result<Self, Failure> {
        if range.unopened > 0 && path.is_dir() {
            let cause = format!(
                "the proof has {} sealed batches, whose digests are unknown",
                range.unopened
            );
            return Err(
                Failure::new(Exit::NotProven, cause).next("ask for a proof with their readings")
            );
        }
        let texts =
            range.readings().filter_map(|it| Some((it.decoded.text?.into_bytes(), it.committed)));
        Self::new(path, texts)
    }

    fn new(path: &Path, readings: impl Iterator<Item = (Vec<u8>, u64)>) -> Result<Self, Failure> {
        let anchor = |(bytes, committed): (Vec<u8>, _)| {
            Some(Anchor { digest: FileDigest::parse(&bytes)?, committed })
        };
        let anchors = Vec::from_iter(readings.filter_map(anchor));
        let files = hash_all(&[path.to_owned()])?;
        if anchors.is_empty() {
            return Err(Failure::new(Exit::NotProven, "the proof contains no digest of a file")
                .next("select the proof of a reading of `weft post STREAM --digest FILE`"));
        }
        let mut findings = compare(&files, &anchors);
        if !path.is_dir() {
            // A single file makes no claim about the other digests.
            findings.retain(|finding| finding.file.is_some());
            findings.truncate(1);
        }
        let needs_salt = anchors.iter().any(|anchor| anchor.digest.sha256_blinded.is_some());
        let mut salt_copies = Vec::new();
        if needs_salt {
            let copies = files.iter().filter_map(|it| Some((it.name.clone(), it.only_copy()?)));
            salt_copies.extend(copies);
        }
        Ok(Self { path: path.to_owned(), findings, needs_salt, salt_copies })
    }

    fn count(&self, state: State) -> usize {
        self.findings.iter().filter(|finding| finding.state == state).count()
    }

    pub(super) fn is_ok(&self) -> bool {
        self.count(State::Same) + self.count(State::Renamed) == self.findings.len()
    }

    pub(super) fn value(&self) -> Value {
        json!({ "ok": self.is_ok(), "files": self.findings })
    }

    /// One line for a file. For a folder, one for each difference, and the totals.
    pub(super) fn text(&self) -> String {
        let is_single = !self.path.is_dir();
        let shown =
            self.findings.iter().filter(|finding| is_single || finding.state != State::Same);
        let totals = (!is_single).then(|| format!("folder       {}\n", self.totals()));
        let salts = self.salt_copies.iter().map(|(name, copy)| {
            let target = format!("{name}.salt");
            format!("salt         others need a copy of {} as {target:?}\n", copy.display())
        });
        shown.map(Finding::line).chain(salts).chain(totals).collect()
    }

    fn totals(&self) -> String {
        let [same, renamed, changed, missing, extra] =
            [State::Same, State::Renamed, State::Changed, State::Missing, State::Extra]
                .map(|it| self.count(it));
        format!("{} proved, {changed} changed, {missing} missing, {extra} extra", same + renamed)
    }

    /// Fails unless all files are as they were posted.
    pub(super) fn require(&self) -> Result<(), Failure> {
        if self.is_ok() {
            return Ok(());
        }
        let path = self.path.display();
        let cause = match self.path.is_dir() {
            true => format!("{path} differs from the proof: {}", self.totals()),
            false => format!("the proof has no digest of {path}"),
        };
        let next = match self.needs_salt {
            true => {
                "a blinded digest needs FILE.salt beside its file; else do not rely on these files"
            }
            false => "do not rely on these files, or check that the proof covers their time",
        };
        Err(Failure::new(Exit::NotProven, cause).next(next))
    }
}

impl Finding {
    fn line(&self) -> String {
        let quoted = |name: &String| format!("{name:?}");
        let FileDigest { name, sha256, sha256_blinded, .. } =
            self.posted.clone().unwrap_or_default();
        let digest = format!(
            "digest {:.16}",
            sha256.or(sha256_blinded).unwrap_or_default().escape_debug().to_string()
        );
        let posted = name.as_ref().map_or(digest, quoted);
        let file = self.file.as_ref().map(quoted).unwrap_or_default();
        let time = date(self.committed.unwrap_or(0));
        match self.state {
            State::Same => format!("same         {file} has the digest of {time}\n"),
            State::Renamed => format!("renamed      {file} is {posted} of {time}\n"),
            State::Changed => format!("changed      {file} differs from its digest of {time}\n"),
            State::Missing => format!("missing      {posted} of {time}\n"),
            State::Extra => format!("extra        {file} has no digest\n"),
        }
    }
}
