//! Address lists: publishes a manufacturer batch or privacy set, and writes and finds its proofs.
//!
//! Invariant: the proofs are on disk before the list is sent. They contain random salts, so no
//! later command could create them again.

use std::{collections::BTreeSet, path::Path};

use data_encoding::HEXLOWER_PERMISSIVE;
use weft_core::{
    address::{Address, NetworkKind},
    codec::{Decode as _, Encode as _},
    device::{Actions, BatchEntry, BatchProof, ManufacturerBatch, Rights, Scope},
    time::Time,
    tx::{GrantIssuance, Payload},
};
use weft_import::text::lines;
use weft_sdk::{Error, addresses, devices::Session};
use weft_text::{files::create_file, format::hex};

use crate::{failure::Failure, output::Output};

/// A Grant to all addresses of a file.
pub(crate) struct AddressList<'a> {
    /// The file with one address per line.
    pub(crate) file: &'a Path,
    /// The new file of the proofs.
    pub(crate) out: &'a Path,
    pub(crate) actions: Actions,
    pub(crate) scope: Scope,
    pub(crate) expiry: Option<Time>,
}

impl AddressList<'_> {
    /// Writes the proofs, posts the Grant and prints the result. `name` says what the list is.
    pub(crate) async fn publish(
        self,
        name: &str,
        session: &mut Session,
        output: Output,
    ) -> Result<(), Failure> {
        let Self { file, out, actions, scope, expiry } = self;
        let kind = session.ledger.kind;
        let entries = read_entries(file, kind)?;
        let count = entries.len();
        let list = ManufacturerBatch::new(entries).ok_or_else(|| {
            let cause = format!("{} has no address, or more than 65,536", file.display());
            Failure::usage(cause).next("write one address per line, and split a longer file")
        })?;
        let rights = Rights::new(list.receiver(), actions, scope.clone());
        let payload = Payload::GrantIssuance(Box::new(GrantIssuance::New { rights, expiry }));
        let signed = session.sign(payload, None).await?;
        let grant = signed.sealed.body.id();
        let line = |(address, proof): (Address, BatchProof)| {
            format!("{},{}\n", address.text(kind), hex(&proof.to_bytes()))
        };
        let lines = String::from_iter(list.proofs(grant).map(line));
        create_file(out, &format!("address,proof\n{lines}"))?;
        let out = out.display().to_string();
        let applied = session.send(&signed).await;
        let applied = applied
            .map_err(|failure| failure.during(format!("{name} with the proofs in {out}")))?;
        let text = format!("{grant}, a {name} of {count} {scope}, proofs in {out}");
        output.applied(&applied, "published", &text, &[("grant", grant.to_string()), ("file", out)])
    }
}

/// Reads at most one address more than a list takes, and draws their salts.
pub(crate) fn read_entries(file: &Path, kind: NetworkKind) -> Result<Vec<BatchEntry>, Failure> {
    let mut entries = Vec::new();
    let mut seen = BTreeSet::new();
    for (number, line) in (1..).zip(lines(file)?) {
        let line = line?;
        let text = fields(&line).next().unwrap_or_default();
        let is_header = seen.is_empty() && text.eq_ignore_ascii_case("address");
        if is_header || fields(&line).all(str::is_empty) || line.starts_with("sep=") {
            continue;
        }
        let invalid = |cause: String| {
            Error::usage(format!("{}, line {number}: {cause}", file.display()))
                .next("begin each line with another address")
        };
        let device = addresses::parse(text, kind, |error| invalid(error.to_string()))?;
        if !seen.insert(device) {
            return Err(invalid("the address is listed twice".to_owned()).into());
        }
        let mut salt = [0; 16];
        getrandom::fill(&mut salt)
            .map_err(|error| Failure::failed(format!("cannot get random bytes: {error}")))?;
        entries.push(BatchEntry { device, salt });
        if entries.len() > ManufacturerBatch::DEVICES_MAX {
            break;
        }
    }
    Ok(entries)
}

/// Reads the proof of `address` from a file of [`AddressList::publish`].
pub(crate) fn find_proof(file: &Path, address: &str) -> Result<BatchProof, Failure> {
    let missing = |what: &str| {
        Failure::usage(format!("{} has {what} proof for {address}", file.display()))
            .next("ask the manufacturer or organisation for the line of this address")
    };
    for line in lines(file)? {
        let line = line?;
        let mut fields = fields(&line);
        if fields.next().is_some_and(|first| first.eq_ignore_ascii_case(address)) {
            let digits = fields.next().unwrap_or_default().as_bytes();
            let bytes = HEXLOWER_PERMISSIVE.decode(digits).unwrap_or_default();
            return BatchProof::from_bytes(&bytes).map_err(|_| missing("a damaged"));
        }
    }
    Err(missing("no"))
}

/// Addresses and proofs contain no separator and no quote, so the first fields need no CSV parser.
fn fields(line: &str) -> impl Iterator<Item = &str> {
    line.split([',', ';', '\t']).map(|field| field.trim().trim_matches('"').trim())
}
