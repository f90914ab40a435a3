//! Witness: compares the commits of a file with those that the user's site has executed.
//!
//! Signatures show only that the committee has signed a commit. A committee can sign two histories,
//! and a site has executed one of them.
//!
//! Invariant: the result is "same" only if the site has executed each commit of the file itself.

use std::{collections::BTreeSet, time::Duration};

use serde::Serialize;
use tokio::time::timeout;
use weft_api::{ClientError, NodeClient, codes, status::Status};
use weft_core::{
    checkpoint::Vote,
    codec::Decode as _,
    count::RangeProof,
    digest::{CommitId, GenesisId},
    epoch::InclusionProof,
};
use weft_sdk::{Settings, site::finder};
use weft_site::Folder;
use weft_site_api::{SiteClient, api::SiteStatus};
use weft_text::format::date;
use weft_trace::TraceFile;

use super::saved_agreement;
use crate::{
    failure::{Exit, Failure},
    output::Output,
};

/// Wait for the first answer of the site. The verification itself needs no network.
const ANSWER_TIME: Duration = Duration::from_secs(5);

/// The statement of the user's site about a file.
pub(super) enum Witness {
    /// The user has no site in the network of the file.
    Absent,
    Same(String),
    Unknown(Reason, String),
    Contradicts(String),
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Reason {
    Behind,
    Pruned,
    Adopted,
    Unreachable,
}

/// A verdict with the field `witness`.
#[derive(Serialize)]
struct Witnessed<'a, T> {
    #[serde(flatten)]
    verdict: &'a T,
    #[serde(skip_serializing_if = "Option::is_none")]
    witness: Option<Statement>,
}

#[derive(Serialize)]
struct Statement {
    result: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<Reason>,
    detail: String,
}

impl Witness {
    /// Asks the site of the context about a file of the network `genesis`.
    pub(super) async fn ask(file: &[u8], genesis: GenesisId) -> Self {
        let Some(site) = finder::selected_site(&Settings::default()) else {
            return Self::of_stopped_site(genesis);
        };
        match compare(&site, file, genesis).await {
            Ok(witness) => witness,
            Err(error) => Self::Unknown(Reason::Unreachable, site.failure(error).cause().into()),
        }
    }

    /// Fails if the site contradicts the file. Call it once the signatures of the file are valid.
    pub(super) fn require(&self) -> Result<(), Failure> {
        let Self::Contradicts(cause) = self else { return Ok(()) };
        let cause = format!("the file is of a second history: {cause}");
        Err(Failure::new(Exit::NotProven, cause).next(
            "do not rely on it, although the committee has signed it; keep it as evidence, and run \
             `weft doctor`",
        ))
    }

    /// As [`Output::show`], with the statement of the site. `width` is that of a label.
    pub(super) fn show(
        &self,
        output: Output,
        verdict: &impl Serialize,
        width: usize,
        text: impl FnOnce() -> String,
    ) -> Result<(), Failure> {
        if output.is_json() {
            self.show_value(output, verdict)
        } else {
            self.show_text(output, &text(), width)
        }
    }

    pub(super) fn show_value(
        &self,
        output: Output,
        verdict: &impl Serialize,
    ) -> Result<(), Failure> {
        output.value(&Witnessed { verdict, witness: self.statement()? })
    }

    pub(super) fn show_text(
        &self,
        output: Output,
        text: &str,
        width: usize,
    ) -> Result<(), Failure> {
        let Some(Statement { detail, .. }) = self.statement()? else { return output.line(text) };
        output.line(&format!("{}\n{:<width$}{detail}", text.trim_end_matches('\n'), "witness"))
    }

    fn statement(&self) -> Result<Option<Statement>, Failure> {
        self.require()?;
        Ok(match self {
            Self::Absent | Self::Contradicts(_) => None,
            Self::Same(detail) => {
                Some(Statement { result: "same", reason: None, detail: detail.clone() })
            }
            Self::Unknown(reason, cause) => {
                let detail = format!("this site cannot tell: {cause}");
                Some(Statement { result: "unknown", reason: Some(*reason), detail })
            }
        })
    }

    fn of_stopped_site(genesis: GenesisId) -> Self {
        let Some(error) = finder::unusable_site() else { return Self::Absent };
        let own = finder::folders()
            .first()
            .and_then(|path| weft_keys::genesis_file::load(&Folder::at(path).ok()?.genesis()).ok());
        if own.is_some_and(|own| own.id() != genesis) {
            return Self::Absent;
        }
        Self::Unknown(Reason::Unreachable, error.cause().to_owned())
    }
}

async fn compare(
    site: &SiteClient,
    file: &[u8],
    genesis: GenesisId,
) -> Result<Witness, ClientError> {
    let node = site.node();
    let Ok(status) = timeout(ANSWER_TIME, node.status()).await else {
        let cause = format!("{} does not answer", site.url());
        return Ok(Witness::Unknown(Reason::Unreachable, cause));
    };
    let status = status?;
    let commits = BTreeSet::from_iter(commits_of(file).iter().map(|vote| (vote.index.0, vote.id)));
    if status.genesis != genesis || commits.is_empty() {
        return Ok(Witness::Absent);
    }
    let mut unknown = None;
    for (index, id) in &commits {
        match compare_commit(node, &status, *index, *id).await? {
            Some(found @ Witness::Contradicts(_)) => return Ok(found),
            found => unknown = unknown.or(found),
        }
    }
    if let Some(unknown) = unknown {
        return Ok(unknown);
    }
    let plural = if commits.len() > 1 { "s" } else { "" };
    let mut detail = format!("this site executed the same commit{plural}");
    if let Ok(SiteStatus { rejoined: Some(rejoined), .. }) = site.get(&["status"]).await {
        detail += &format!("; it saw another history at {}, and left it", date(rejoined.seen_at));
    }
    Ok(Witness::Same(detail))
}

/// `None` if the site has executed this commit.
async fn compare_commit(
    node: &NodeClient,
    status: &Status,
    index: u64,
    id: CommitId,
) -> Result<Option<Witness>, ClientError> {
    let last = status.finality.committed;
    if index > last {
        let is_stopped = status.second_history.as_ref().is_some_and(|history| history.stopped);
        return Ok(Some(if is_stopped {
            Witness::Contradicts(format!(
                "it rests on commit {index}, but the history of this site ends at commit {last}"
            ))
        } else {
            Witness::Unknown(Reason::Behind, format!("it is at commit {last}, the file at {index}"))
        }));
    }
    let own = match node.commit(Some(index)).await {
        Ok(own) => own,
        Err(error) if error.has_code(codes::PRUNED) => {
            let cause = format!("it does not keep commit {index}");
            return Ok(Some(Witness::Unknown(Reason::Pruned, cause)));
        }
        Err(error) => return Err(error),
    };
    if own.id != id {
        let cause = format!("its commit {index} is {id}, but that of this site is {}", own.id);
        return Ok(Some(Witness::Contradicts(cause)));
    }
    let Some(adopted) = status.adopted.as_ref().map(|adopted| adopted.last) else {
        let cause = "its version does not record which commits came from a snapshot".to_owned();
        return Ok(Some(Witness::Unknown(Reason::Adopted, cause)));
    };
    Ok((index <= adopted).then(|| {
        let cause = format!("it has commit {index} from a snapshot, and has not executed it");
        Witness::Unknown(Reason::Adopted, cause)
    }))
}

/// The commits that hold the content of a file, and those of its certificates. A damaged file has
/// none, and fails its verification.
fn commits_of(file: &[u8]) -> Vec<Vote> {
    let of_range = |bytes: &[u8]| {
        RangeProof::from_bytes(bytes).map(|proof| proof.commits().collect()).unwrap_or_default()
    };
    let of_inclusion = |bytes: &[u8]| {
        let proof = InclusionProof::from_bytes(bytes).map(|whole| whole.linked.proof);
        proof.map(|proof| vec![proof.record.vote(), proof.certificate.vote]).unwrap_or_default()
    };
    if weft_report::file::is_html(file) {
        of_range(&weft_report::file::proof(file).unwrap_or_default())
    } else if file.starts_with(&RangeProof::HEADER) {
        of_range(file)
    } else if saved_agreement::is_agreement(file) {
        saved_agreement::commits(file)
    } else if let Ok(trace) = TraceFile::from_bytes(file) {
        trace.proofs().flat_map(|proof| of_inclusion(&proof)).collect()
    } else {
        of_inclusion(file)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// A kind without commits would pass at each site without a comparison.
    #[test]
    fn each_kind_of_file_names_its_commits() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        for file in [
            "testing/compat/files/member.proof",
            "testing/compat/files/counted.range",
            "testing/compat/files/report.html",
            "testing/compat/files/partial.agreement",
            "data/trace/tests/data/lot.trace",
        ] {
            let bytes = std::fs::read(root.join(file)).unwrap();
            assert!(commits_of(&bytes).len() >= 2, "{file}");
            assert_eq!(commits_of(bytes.split_at(20).0), [], "{file}");
        }
    }
}
