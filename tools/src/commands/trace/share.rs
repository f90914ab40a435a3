//! `weft trace share`: gives a partner its own stream, and a Grant for that stream alone.
//!
//! Invariant: a repeat keeps the stream of the partner, and a Grant with the same terms.

use std::{fs, path::PathBuf};

use serde_json::json;
use weft_client::host::codes;
use weft_core::{
    device::{Actions, Receiver, Rights, Scope},
    digest::BodyId,
    time::Time,
    tx::{GrantIssuance, Payload},
};
use weft_gateway::device::{DeviceName, Partner, Source};
use weft_sdk::{
    account::address_of,
    advertise::quote,
    devices::{
        Session,
        names::READER_KEYS,
        parse_expiry,
        registry::{DeviceChange, RegistryAccess},
    },
    key_source,
    private::gateway::local_endpoint,
};

use super::follow::{self, NEEDS_FILES, find_company};
use crate::{
    devices::{SignerArgs, view},
    failure::Failure,
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name of your company
    company: DeviceName,
    /// Your name for the partner; only your gateway knows it
    partner: DeviceName,
    /// Address or label of the key with which the partner reads. Omit it for a company of the same
    /// gateway, which then follows at once
    #[arg(long, value_name = "ADDRESS")]
    to: Option<String>,
    /// Let the partner derive grants for its own customers
    #[arg(long)]
    delegate: bool,
    /// Expiry: a span from now (30d), or a date or time in UTC [default: until revoked]
    #[arg(long, value_name = "TIME", value_parser = parse_expiry)]
    until: Option<Time>,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) async fn run(
    registry: &RegistryAccess,
    args: &Args,
    output: Output,
) -> Result<(), Failure> {
    let Args { company, partner: name, .. } = args;
    let (claim, record) = find_company(registry, company).await?;
    if company == name {
        return Err(Failure::usage("a company cannot be its own partner").next("name another one"));
    }
    let known = record.partners.get(name);
    let mut partner = known
        .cloned()
        .or_else(|| Partner::generate(company))
        .ok_or_else(|| Failure::failed("cannot get random bytes from the system"))?;
    let mut session = args.signer.manager(registry)?.session().await?;
    let advertiser = session.ledger.advertiser()?;
    let reader = match &args.to {
        Some(account) => account.clone(),
        None => {
            address_of(Some(&args.create_reader_key(registry).await?))?.text(session.ledger.kind)
        }
    };
    let grant = args.grant(&mut session, &partner, &reader).await?.to_string();
    partner.grant = Some(grant.clone());
    let stream = partner.stream.clone();
    let gateway = match args.to {
        Some(_) => registry.reader_endpoint(registry.socket().await?, &advertiser).to_string(),
        None => local_endpoint(registry.location())?.to_string(),
    };
    let partners = [(name.clone(), partner)].into();
    registry.change(company, DeviceChange { partners, ..DeviceChange::default() }).await?;
    let endpoint = quote(&gateway);
    let mut line =
        format!("weft trace follow {name} {company} --grant {grant:.16} --gateway {endpoint}");
    if args.to.is_some() && advertiser.is_real() {
        line = advertiser.with_node(&session.ledger.node, &line).await;
    }
    let value = json!({
        "company": company, "partner": name, "stream": stream, "grant": grant, "gateway": gateway,
        "follow": args.to.is_some().then_some(&line),
    });
    let next = if args.to.is_some() {
        format!("send this line to the partner, who adds --key; it is no secret:\n  {line}")
    } else {
        let source = Source::new(
            gateway,
            claim.address,
            stream,
            Some(grant.clone()),
            reader,
            args.reader_key(),
        );
        follow::add(registry, name, company, source).await?;
        format!("{name} follows {company}")
    };
    output.show(&value, || format!("granted    {grant}, {}\n{next}", view::until(args.until)))
}

impl Args {
    /// The key with which a partner of the same gateway reads, relative to the registry.
    fn reader_key(&self) -> PathBuf {
        format!("{READER_KEYS}/{}+{}.key", self.partner, self.company).into()
    }

    async fn create_reader_key(&self, registry: &RegistryAccess) -> Result<PathBuf, Failure> {
        find_company(registry, &self.partner).await.map_err(|failure| {
            failure.next("for a partner with its own gateway, pass --to ADDRESS")
        })?;
        let registry = registry.file(NEEDS_FILES)?;
        let folder = registry.with_file_name(READER_KEYS);
        fs::create_dir_all(&folder).map_err(|error| {
            Failure::failed(format!("cannot create {}: {error}", folder.display()))
        })?;
        let file = registry.with_file_name(self.reader_key());
        Ok(key_source::create_missing_file(&file).map(|_| file)?)
    }

    /// Returns the Grant of `partner` if its terms are unchanged, and else issues one.
    async fn grant(
        &self,
        session: &mut Session,
        partner: &Partner,
        reader: &str,
    ) -> Result<BodyId, Failure> {
        let ledger = &session.ledger;
        let receiver = Receiver::Account(ledger.account_ref(reader).await?);
        let scope = Scope::parse(&partner.stream).map_err(Failure::usage)?;
        let rights = Rights {
            device: Some(ledger.device(self.company.as_str()).await?.reference()),
            may_delegate: self.delegate,
            ..Rights::new(receiver, Actions::READ, scope)
        };
        if let Some(id) = partner.grant.as_ref().and_then(|id| id.parse().ok()) {
            match ledger.node.grant(id).await {
                Ok(old) if old.decoded().rights == rights && old.decoded().expiry == self.until => {
                    return Ok(id);
                }
                Ok(_) => ledger.notes.note(&format!(
                    "the earlier grant stays; end it with `weft grant revoke {id}`"
                )),
                Err(error) if error.has_code(codes::NOT_FOUND) => {}
                Err(error) => return Err(error.into()),
            }
        }
        let issuance = GrantIssuance::New { rights, expiry: self.until };
        Ok(session.apply(Payload::GrantIssuance(issuance.into())).await?.body)
    }
}
