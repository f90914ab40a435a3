//! `weft agree say`: makes a statement, whose meaning the module defines.

use std::path::{Path, PathBuf};

use weft_core::{agreement::STATEMENT_BYTES_MAX, commit::merkle, tx::CallInput};
use weft_sdk::text::hex;
use weft_templates::{Record as _, ballot};

use super::{AgreementId, session::AgreementSession, terms::read_voters};
use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    agreement: AgreementId,
    /// The statement; `weft agree show` names those of a template
    #[arg(required = true, allow_negative_numbers = true)]
    words: Vec<String>,
    /// For `vote OPTION` in a ballot: the organiser's list of voters, which gives your proof
    #[arg(long, value_name = "FILE")]
    voters: Option<PathBuf>,
}

pub(super) async fn run(args: &Args, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let mut open = AgreementSession::open(&args.agreement.id, signer, output).await?;
    let mut text = args.words.join(" ");
    let is_ballot = open.rules.template.is_some_and(|template| template.name == "ballot");
    match &args.voters {
        Some(file) => text = format!("{text} {}", voter_proof(file, &open)?),
        None if is_ballot && text.starts_with("vote") && text.split_whitespace().count() < 3 => {
            let next = "write `vote OPTION --voters FILE`, with the list of the organiser";
            return Err(Failure::usage("a vote needs an option and a proof").next(next));
        }
        None => {}
    }
    if text.len() > STATEMENT_BYTES_MAX {
        let cause = format!("the statement has {} bytes", text.len());
        return Err(Failure::usage(cause).next(format!("write at most {STATEMENT_BYTES_MAX}")));
    }
    let event = open.agreement.statement(&open.session.account.address(), text.clone().into());
    let fuel = open.try_event(event)?.declared_fuel();
    open.call(CallInput::Statement(text.into()), fuel, output).await
}

/// Index and Merkle path of the own account in the list of voters.
fn voter_proof(file: &Path, open: &AgreementSession) -> Result<String, Failure> {
    let (ledger, own, name) =
        (&open.session.ledger, open.session.account.address(), file.display());
    let voters = read_voters(file, ledger.kind)?;
    let terms = ballot::Terms::from_bytes(&open.agreement.spec.terms);
    if terms.is_none_or(|terms| terms.root != merkle::root(&voters)) {
        let cause = format!("{name} is not the list of voters of this agreement");
        return Err(Failure::usage(cause).next("ask the organiser for the list"));
    }
    let index = voters.binary_search(&own).ok();
    let proof = index.and_then(|index| Some((index, merkle::Path::to(&voters, index)?)));
    let (index, path) = proof.ok_or_else(|| {
        Failure::new(Exit::Refused, format!("{} is no voter in {name}", ledger.named(&own)))
            .next("select the key of a voter with --key")
    })?;
    Ok(format!("{index} {}", hex(path.digests().as_flattened())))
}
