//! Audit of access receipts: compares the pages of a gateway with its roots on the ledger.

use std::collections::BTreeMap;

use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use weft_api::TimeQuery;
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
    commit::merkle,
    digest::BodyId,
    tx::{ContentType, Data, StreamName},
};
use weft_readings::private::BodyProver;
use weft_sdk::devices::{Ledger, PAGE};
use weft_sealed::access::{ROOT_STREAM, ReceiptAudit, ReceiptLog, ReceiptPage, ReceiptRoot};
use weft_text::{files::SettingsFile, format::hex};

use crate::{
    failure::{Exit, Failure},
    output::Output,
};

/// The account that posts the receipts of each device. A gateway that could name any account would
/// hide its log behind one without roots.
const KNOWN_GATEWAYS: SettingsFile = SettingsFile {
    name: "gateways",
    remedy: "correct or remove the file; each line is DEVICE = \"ACCOUNT\"",
};

/// Addresses of gateways, by the address of a device.
type Gateways = BTreeMap<String, String>;

/// A root on the ledger.
#[derive(Clone, Copy)]
pub(crate) struct PostedRoot {
    root: ReceiptRoot,
    body: BodyId,
    commit: u64,
}

/// The audit of one log.
pub(crate) struct Audit<'a> {
    prover: &'a BodyProver,
    gateway: Address,
    posted: BTreeMap<Vec<u8>, PostedRoot>,
    receipts: ReceiptAudit,
}

impl<'a> Audit<'a> {
    /// `commit` is from before the request to the gateway. A root of a later commit can cover
    /// receipts that the gateway writes after the request.
    pub(crate) async fn open(
        ledger: &Ledger,
        prover: &'a BodyProver,
        gateway: Address,
        log: ReceiptLog,
        commit: u64,
    ) -> Result<Self, Failure> {
        let posted = posted_roots(ledger, gateway, commit).await?;
        let receipts = ReceiptAudit::new(log, posted.values().map(|posted| posted.root));
        Ok(Self { prover, gateway, posted, receipts })
    }

    /// Returns the page without altered receipts, and its root if the committee proves it.
    pub(crate) async fn handle_page(
        &mut self,
        page: ReceiptPage,
    ) -> Result<(ReceiptPage, Option<PostedRoot>), Failure> {
        let page = self.receipts.handle_page(page);
        let posted = page.root.and_then(|root| self.posted.get(&root.to_bytes()).copied());
        let Some(PostedRoot { root, body, .. }) = posted else { return Ok((page, None)) };
        let stream = StreamName::parse(ROOT_STREAM).map_err(Failure::failed)?;
        let content_type = ContentType::ACCESS_RECEIPTS;
        let bytes = root.to_bytes().into();
        let is_proved =
            self.prover.prove(body, self.gateway, Data { stream, content_type, bytes }).await?;
        Ok((page, posted.filter(|_| is_proved)))
    }

    /// Fails if a receipt is missing or altered. `end` is the number after the log.
    pub(crate) fn finish(self, end: u64) -> Result<(), Failure> {
        let findings = Vec::from_iter(self.receipts.finish(end).iter().map(ToString::to_string));
        if findings.is_empty() { Ok(()) } else { Err(not_proven(findings.join("; "))) }
    }
}

impl PostedRoot {
    /// The proof of the receipt at `path`, as JSON.
    pub(crate) fn proof(&self, path: &merkle::Path) -> Value {
        let path = Vec::from_iter(path.digests().iter().map(|digest| hex(digest)));
        json!({ "body": self.body.to_string(), "commit": self.commit, "path": path })
    }
}

/// Fails unless the account that the gateway claims is the expected or the known one.
pub(crate) async fn check_gateway(
    ledger: &Ledger,
    device: Address,
    claimed: Address,
    expected: Option<&str>,
    output: Output,
) -> Result<(), Failure> {
    let device = device.text(ledger.kind);
    let claimed = claimed.text(ledger.kind);
    let known = KNOWN_GATEWAYS.load::<Gateways>()?.remove(&device);
    let expected = match expected {
        Some(text) => Some(ledger.account(text).await?.text(ledger.kind)),
        None => known.clone(),
    };
    if let Some(expected) = expected.filter(|expected| *expected != claimed) {
        let cause = format!("the gateway names the account {claimed}, and not {expected}");
        return Err(not_proven(cause).next(
            "if you have replaced the gateway, pass its account as --gateway-account; otherwise \
             it hides its log",
        ));
    }
    if known.as_ref() != Some(&claimed) {
        let stored = KNOWN_GATEWAYS.update(|known: &mut Gateways| {
            known.insert(device, claimed.clone());
            Ok::<_, Failure>(())
        });
        output.note(&match stored {
            Ok(()) => format!("note: from now on, this log must come from the account {claimed}"),
            Err(error) => {
                format!("warning: cannot remember the account {claimed}: {}", error.cause())
            }
        });
    }
    Ok(())
}

pub(crate) fn not_proven(cause: String) -> Failure {
    Failure::new(Exit::NotProven, cause)
        .next("ask the operator of the gateway: its store was changed, or restored from a copy")
}

pub(crate) fn proof_text(proved: Option<PostedRoot>) -> String {
    proved.map_or("not proved".to_owned(), |posted| format!("proved (commit {})", posted.commit))
}

pub(crate) fn unproved_note(unproved: usize, all: u64) -> String {
    format!(
        "note: {unproved} of {all} receipts are not proved: the gateway posts a root once per \
         minute, and a node can prune or withhold its proof"
    )
}

/// Reads the roots of all logs of a gateway up to `commit`, by their bytes.
async fn posted_roots(
    ledger: &Ledger,
    gateway: Address,
    commit: u64,
) -> Result<BTreeMap<Vec<u8>, PostedRoot>, Failure> {
    let issuer = Some(gateway.text(ledger.kind));
    let mut query = TimeQuery { issuer, limit: Some(PAGE), ..TimeQuery::default() };
    let mut roots = BTreeMap::new();
    loop {
        let page = ledger.node.readings_by_time(ROOT_STREAM, &query).await?;
        roots.extend(page.readings.into_iter().filter_map(|reading| {
            let is_root = reading.decoded.content_type == ContentType::ACCESS_RECEIPTS.0;
            let data = reading.decoded.data.filter(|_| is_root && reading.commit <= commit)?;
            let bytes = HEXLOWER.decode(data.as_bytes()).ok()?;
            let root = ReceiptRoot::from_bytes(&bytes).ok()?;
            Some((bytes, PostedRoot { root, body: reading.body, commit: reading.commit }))
        }));
        if !page.more {
            return Ok(roots);
        }
        query.after = Some(page.next);
    }
}
