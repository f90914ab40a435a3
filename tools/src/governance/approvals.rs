//! Approvals: the keys of governors, their transactions, and the approvals that a proposal lacks.

use std::path::PathBuf;

use weft_client::host::{
    Attach, NodeClient, machine_time,
    network::{NetworkInfo, ProposalInfo},
};
use weft_core::{
    address::{Address, NetworkKind},
    digest::BodyId,
    epoch::NetworkConfig,
    tx::Payload,
};
use weft_sdk::{
    account::{Account, address_of},
    key_source,
    session::change,
    text::date,
};

use super::effect::{governor, list};
use crate::{
    failure::{Exit, Failure},
    output::Output,
};

/// The key file of a governor.
pub(super) struct GovernorKey {
    file: PathBuf,
    pub(super) address: String,
}

impl GovernorKey {
    /// Fails unless the key in `file` signs for a governor of `config`.
    pub(super) fn load(
        file: PathBuf,
        config: &NetworkConfig,
        kind: NetworkKind,
    ) -> Result<Self, Failure> {
        let next = "`weft committee` lists the governors; select the key of one with --key FILE";
        let account = address_of(Some(&file))
            .map_err(|failure| key_source::next_for_file(failure, &file, next))?;
        let address = account.text(kind);
        if config.approval_weight(&[account]) == 0 {
            let file = file.display();
            let number = config.number;
            let cause = format!("account {address} ({file}) is not a governor of config {number}");
            return Err(Failure::new(Exit::Refused, cause).next(next));
        }
        Ok(Self { file, address })
    }

    /// Posts a payload and waits until the payload took effect. Returns body id and commit index.
    pub(super) async fn post(
        &self,
        payload: &Payload,
        node: &NodeClient,
        output: Output,
    ) -> Result<(BodyId, u64), Failure> {
        let mut account = Account::open(Some(&self.file), output.notes())?;
        let poster = account.poster(node.clone(), Attach::Here).await?;
        let sealed = poster.seal_draft(|builder, sequence| {
            Ok(builder.payload(sequence, payload.clone())?.time(machine_time()))
        });
        let applied = change::apply(&mut account, &poster, sealed.await?).await;
        let next = "check `weft committee`, and repeat this; if finality has stopped for good, see \
                    `weft committee recover --help`";
        let applied = applied.map_err(|failure| failure.next(next))?;
        Ok((applied.body, applied.commit))
    }
}

/// Given and missing approvals, such as `by ann; 1 more of ben, eva needed until DATE`.
pub(super) fn describe_approvals(
    open: &ProposalInfo,
    info: &NetworkInfo,
    kind: NetworkKind,
) -> String {
    let config = info.config.decoded();
    let governors = config.governor_weights();
    let names = |has_approved: bool| {
        let is_listed = |one: &&Address| open.approvals.contains(&one.text(kind)) == has_approved;
        let accounts = governors.iter().map(|(account, _)| account).filter(is_listed);
        list(accounts.map(|account| governor(account, config, kind)))
    };
    let missing = match config.required_weight().saturating_sub(open.weight) {
        // The threshold has fallen since the last approval.
        0 => "a new or repeated approval".to_owned(),
        count if governors.iter().all(|(_, weight)| *weight == 1) => {
            format!("{count} more of {}", names(false))
        }
        weight => format!("further weight {weight} of {}", names(false)),
    };
    format!("by {}; {missing} needed until {}", names(true), date(open.expiry))
}
