//! Commit proof: links a certificate to an earlier commit that a node has executed.
//!
//! A node in state sync has commits without their checkpoints. If the only validator loses these
//! commits, the proof lets that validator take them back from the node.

use alloc::vec::Vec;

use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list, encode_option},
    commit::{Certificate, CommitRecord, Path},
    committee::Committee,
    keys::Verify,
    machine::execution::{Archive, Offer},
    tx::NetworkId,
    units::CommitIndex,
};

use super::page::{COMMITS_MAX, Page};

/// Limit of links: the commit of a snapshot, and a page.
const LINKS_MAX: usize = 1 + COMMITS_MAX;

/// A certified commit, and earlier commits of its chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CommitProof {
    pub(crate) certificate: Certificate,
    certified: CommitRecord,
    /// Descending by index.
    links: Vec<Link>,
}

/// A commit that precedes the one before it in a proof.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Link {
    record: CommitRecord,
    /// `None` for the direct predecessor.
    path: Option<Path>,
}

impl CommitProof {
    /// The proof of all commits in `page`, which is verified under the commit of `offer`.
    pub(crate) fn of_page(offer: &Offer, page: &Page) -> Self {
        let mut certified = offer.record.clone();
        let mut links = Vec::new();
        if let Some(later) = &offer.later {
            links.push(Link { record: certified, path: Some(later.path.clone()) });
            certified = later.record.clone();
        }
        let mut records = page.commits.iter().rev().map(|commit| commit.record.clone());
        // Without a path, the last commit of the page is that of the offer.
        if let (Some(record), Some(path)) = (records.next(), &page.path) {
            links.push(Link { record, path: Some(path.clone()) });
        }
        links.extend(records.map(|record| Link { record, path: None }));
        Self { certificate: offer.certificate.clone(), certified, links }
    }

    /// The proof of the newest commit with a stored certificate. `last` is the last commit.
    pub(crate) fn of_certified(last: CommitIndex, archive: &Archive<'_>) -> Option<Self> {
        let certificate = archive.newest_certificate(last)?;
        let certified = archive.record(certificate.vote.index)?;
        Some(Self { certificate, certified, links: Vec::new() })
    }

    /// The commit at which the proof ends.
    pub(crate) fn record(&self) -> &CommitRecord {
        self.links.last().map_or(&self.certified, |link| &link.record)
    }

    /// Shortens the proof to its newest commit up to `last` with which an epoch can end.
    pub(crate) fn up_to(mut self, last: CommitIndex) -> Option<Self> {
        let fits = |record: &CommitRecord| record.index <= last && record.last;
        let count = if fits(&self.certified) {
            0
        } else {
            self.links.iter().position(|link| fits(&link.record))? + 1
        };
        self.links.truncate(count);
        Some(self)
    }

    /// Whether `committee` certified a chain that contains [`Self::record`].
    pub(crate) fn is_valid(
        &self,
        committee: &Committee,
        network: NetworkId,
        verify: &dyn Verify,
    ) -> bool {
        let mut later = &self.certified;
        for Link { record, path } in &self.links {
            let precedes = match path {
                Some(path) => later.follows(record.vote(), path),
                None => later.previous == record.id(),
            };
            if !precedes {
                return false;
            }
            later = record;
        }
        self.certified.vote() == self.certificate.vote
            && self.certificate.verify(committee, network, verify).is_ok()
    }
}

impl Encode for Link {
    fn encode(&self, out: &mut Vec<u8>) {
        self.record.encode(out);
        encode_option(self.path.as_ref(), out);
    }
}

impl Decode for Link {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { record: CommitRecord::decode(reader)?, path: reader.option("path")? })
    }
}

impl Encode for CommitProof {
    fn encode(&self, out: &mut Vec<u8>) {
        self.certificate.encode(out);
        self.certified.encode(out);
        encode_list(&self.links, out);
    }
}

impl Decode for CommitProof {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            certificate: Certificate::decode(reader)?,
            certified: CommitRecord::decode(reader)?,
            links: reader.list("links", LINKS_MAX)?,
        })
    }
}
