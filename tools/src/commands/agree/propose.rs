//! `weft agree new`: proposes an agreement, after it publishes a module that the ledger lacks.
//!
//! Invariant: the command posts nothing unless the agreement starts on this machine.

use weft_core::{
    agreement::{Agreement, Member, Source, Status},
    digest::BodyId,
    time::{Span, Time},
    tx::{AgreementProposal, ModulePublication, Payload},
};
use weft_gateway::derived::{DerivedStream, Field};
use weft_sdk::{
    agreements::{rules::Rules, view::Overview},
    devices::{Ledger, Resolver, Session},
    session::Applied,
};

use super::{
    draft::{Accounts, Draft},
    field::FieldArgs,
    probe::ProbeArgs,
    publish::publish,
    session::{NetworkClock, connect, fetch, show_applied},
    terms::{TermsArgs, parse_time},
};
use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
};

/// Time for which a module must stay before a proposal, which then extends that time.
const MODULE_TIME: Span = Span::from_secs(3_600);

#[derive(Debug, clap::Args)]
#[command(subcommand_value_name = "TEMPLATE", subcommand_help_heading = "Templates")]
pub(super) struct Args {
    #[command(subcommand)]
    terms: TermsArgs,
    /// Address or label of the other party, which must have received money or posted; an own
    /// module can have up to 7
    #[arg(long, global = true, value_name = "ADDRESS")]
    to: Vec<String>,
    /// Stream of a device, such as box-7/temp, or ADDRESS/STREAM; once for each source
    #[arg(long, global = true, value_name = "DEVICE/STREAM")]
    sensor: Vec<String>,
    #[command(flatten)]
    fields: FieldArgs,
    #[command(flatten)]
    probe: ProbeArgs,
    /// Account that can settle a dispute; up to 5
    #[arg(long, global = true, value_name = "ADDRESS")]
    arbiter: Vec<String>,
    /// Arbiters that must agree [default: more than half]
    #[arg(long, global = true, value_name = "COUNT")]
    required: Option<u8>,
    /// Claimed device: goods of the seller, the lock of the landlord, or yours in an own module
    #[arg(long, global = true, value_name = "ADDRESS", visible_aliases = ["goods", "lock"])]
    device: Vec<String>,
    /// Latest acceptance [default: in 2 days, and before the first deadline of the terms]
    #[arg(long, global = true, value_name = "TIME")]
    accept_by: Option<String>,
}

/// Returns the id of the new agreement.
pub(super) async fn run(
    args: &Args,
    signer: &SignerArgs,
    output: Output,
) -> Result<BodyId, Failure> {
    let mut session = signer.sign_at(connect(signer, output).await?).await?;
    let (ledger, accounts) = (&session.ledger, args.accounts(&session).await?);
    let now = NetworkClock::of(ledger).await.now().max(ledger.time);
    let context = (now, accounts.devices.len(), ledger.kind);
    let mut draft = Draft::new(&args.terms, context, signer, output).await?;
    if let Some(text) = &args.accept_by {
        draft.deadline = Time::from_millis(parse_time(text, now)?);
    }
    let (proposal, start) = draft.propose(accounts)?;
    check_accounts(&proposal, ledger).await?;
    args.probe.run(&draft.rules, &proposal, ledger, output).await?;
    let (stored, expiry) = (ledger.node.module(&draft.rules.id).await?, now + MODULE_TIME);
    let code = draft.code.take().filter(|_| stored.is_none_or(|stored| stored.expiry < expiry));
    let publication = code.clone().map(|code| ModulePublication { expiry, code: code.into() });
    let publication = publication.map(|one| Payload::ModulePublication(one.into()));
    let payload = AgreementProposal { fuel: start.declared_fuel(), spec: proposal.spec.clone() };
    let payload = Payload::AgreementProposal(payload.into());
    session.announce(&Vec::from_iter(publication.into_iter().chain([payload.clone()]))).await?;
    if let Some(code) = code {
        let applied = publish(code, expiry, &mut session).await?;
        output.note(&format!("published  module {} in commit {}", draft.rules.id, applied.commit));
    }
    if let Some(code) = &draft.door_code {
        code.store(output)?;
    }
    let applied = session.apply(payload).await?;
    let shown = show(&applied, &draft.rules, &proposal, &session.ledger, output).await;
    shown.map(|()| applied.body).map_err(|failure| {
        let next = "do not repeat this command; run `weft agree show`";
        failure.during(format!("agreement {} is proposed", applied.body)).next(next)
    })
}

impl Args {
    async fn accounts(&self, session: &Session) -> Result<Accounts, Failure> {
        let ledger = &session.ledger;
        let addresses = |texts: &[String]| -> Result<Vec<_>, Failure> {
            texts.iter().map(|text| Ok(ledger.address(text)?)).collect()
        };
        let others = addresses(&self.to)?;
        let (resolver, mut devices) = (ledger.resolver().with_owners(&others), Vec::new());
        for text in &self.device {
            devices.push(resolver.account(text).await?);
        }
        let majority = (self.arbiter.len() / 2 + 1).min(self.arbiter.len());
        Ok(Accounts {
            parties: [vec![session.account.address()], others].concat(),
            devices,
            sources: self.sources(&resolver, ledger).await?,
            arbiters: addresses(&self.arbiter)?,
            arbiters_required: self.required.unwrap_or(u8::try_from(majority).unwrap_or(u8::MAX)),
        })
    }

    /// A field, and each device of a template at a gateway, gives a derived stream.
    async fn sources(&self, resolver: &Resolver, ledger: &Ledger) -> Result<Vec<Source>, Failure> {
        let mut sources = Vec::new();
        for (index, text) in self.sensor.iter().enumerate() {
            let named = resolver.source(text).await?;
            let source = Source { account: named.issuer, stream: named.stream };
            let has_gateway = named.sensor.is_some_and(|one| one.gateway == Some(source.account));
            let is_template = matches!(self.terms, TermsArgs::Template(_));
            let is_derived = DerivedStream::parse(source.stream.as_str()).is_some();
            if self.fields.is_given() || has_gateway && is_template && !is_derived {
                let field = self.fields.field(index, self.sensor.len(), self.terms.unit(index))?;
                sources.push(derive(&source, &field, ledger).await?);
            } else {
                sources.push(source);
            }
        }
        Ok(sources)
    }
}

/// The first derived stream with `field` of `origin` that no open agreement has.
async fn derive(origin: &Source, field: &Field, ledger: &Ledger) -> Result<Source, Failure> {
    let others = ledger.node.agreements_of(&origin.account).await?;
    let open = others.iter().filter(|other| !other.has_ended());
    let taken = Vec::from_iter(open.flat_map(|other| &other.spec.sources));
    let streams = (1..).map_while(|copy| field.stream(origin.stream.as_str(), copy));
    let mut sources = streams.map(|stream| Source { account: origin.account, stream });
    sources.find(|source| !taken.contains(&source)).ok_or_else(|| {
        Failure::usage(format!("the field {:?} does not fit into a stream name", field.path))
            .next("select a field without #, which has at most 40 bytes with the device name")
    })
}

/// Names the account or device for which the ledger would refuse the proposal or an acceptance.
async fn check_accounts(proposal: &Agreement, ledger: &Ledger) -> Result<(), Failure> {
    let refused = |cause: String, next: &str| Err(Failure::new(Exit::Refused, cause).next(next));
    let spec = &proposal.spec;
    for party in spec.parties.iter().skip(1) {
        if !ledger.node.account(&party.address.text(ledger.kind)).await?.ledger.exists {
            let cause = format!("party {} has no account", ledger.named(&party.address));
            return refused(cause, "send the party an amount, or let the party post once");
        }
    }
    for pledge in &spec.devices {
        let owner = ledger.claimed_device(&pledge.device).await?.map(|device| device.owner);
        if owner != spec.party(pledge.party) {
            let (device, party) = (ledger.named(&pledge.device), Member::Party(pledge.party));
            return refused(format!("{device} is no device of {party}"), "see `weft device show`");
        }
    }
    Ok(())
}

async fn show(
    applied: &Applied,
    rules: &Rules,
    proposal: &Agreement,
    ledger: &Ledger,
    output: Output,
) -> Result<(), Failure> {
    let (id, agreement) = (applied.body, fetch(&ledger.node, &applied.body).await?);
    let mut overview = Overview::fetch(rules, &agreement, ledger).await?;
    overview.proposal = Some(proposal);
    let mut text = format!("proposed   {id}\n{}", overview.text());
    if agreement.status == Status::Proposed {
        text += &format!("next       each other party runs `weft agree accept {id}`");
    }
    show_applied(applied, overview.value(), &text, output)
}
