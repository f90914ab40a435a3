//! First start: creates the files of a site, or completes those of an interrupted start.
//!
//! Invariants: `site.toml` comes first and has the ticket, so a repeat never founds a network in
//! place of a join. Each other file appears whole, and is kept. Once the site is created, a missing
//! key is an error, because a new one would be a second account.

use std::{path::Path, sync::Arc};

use weft_api::machine_time;
use weft_core::{
    address::{Address, NetworkKind},
    committee::Committee,
    epoch::PROTOCOL_NEWEST,
    genesis::Genesis,
    keys::{PublicKey, Scheme, Sign as _},
    params::Params,
    units::Amount,
};
use weft_keys::{Seed, genesis_file};
use weft_node::{ChainMarker, Setting, copy};
use weft_registry::{PrivateDevices, Registrar};
use weft_sdk::Error;
use weft_site_api::code::{SiteCode, is_host};

use crate::{
    access::{AccessStore, plain},
    folder::{Folder, cannot_use},
    hosts::{machine_name, parse_host, unresolved_warning},
    join,
    members::Members,
    migrations, renewal,
    settings::SiteSettings,
    sockets::{Transport, available},
    tls, trial,
};

/// The balances of a new network. The owner's pays a million bonds.
const OWNER_BALANCE: u64 = 10_000_000_000;
const RESERVE_BALANCE: u64 = 989_999_000_000;

/// The gateway spends nothing, but funded accounts come first at a busy or full node.
const GATEWAY_BALANCE: u64 = 1_000_000;

/// The flags of `weft up`. Each one that is set changes the site for good.
#[derive(Default)]
pub struct StartOptions {
    pub name: Option<String>,
    pub port: Option<u16>,
    pub host: Option<String>,
    pub ticket: Option<String>,
    pub set: Vec<Setting>,
    /// Whether a restored validator signs without the ledger of its partners.
    pub accepts_rollback: bool,
    /// Whether a site that has stopped at a second history leaves its own.
    pub rejoins: bool,
}

/// A site that is ready to start.
pub struct Prepared {
    pub settings: SiteSettings,
    pub node: weft_node::Config,
    /// Without the address of the node.
    pub gateway: weft_gateway::Config,
    /// Whether this start has created the site.
    pub is_new: bool,
    pub notes: Vec<String>,
}

/// Creates or changes the files in `folder`, which the caller has locked. Calls `remember` as soon
/// as the folder has settings, so that a first start that is interrupted counts too.
pub async fn prepare(
    folder: &Folder,
    options: StartOptions,
    remember: fn(&Path),
) -> Result<Prepared, Error> {
    let ticket = options.ticket.as_deref().map(join::parse_ticket).transpose()?;
    let stored = SiteSettings::load(folder)?;
    renewal::install(folder, options.accepts_rollback)?;
    let mut settings = match &stored {
        Some(stored) => stored.clone(),
        None => SiteSettings::new(default_name(), options.port),
    };
    let is_new = !settings.is_created;
    let mut notes = if is_new { settings.moved_ports() } else { Vec::new() };
    settings.name = options.name.clone().unwrap_or(settings.name);
    settings.ports.http = options.port.unwrap_or(settings.ports.http);
    let mut warning_of_host = None;
    // A unit passes the same flag at each start, and an earlier version has accepted more hosts.
    if let Some(host) = options.host.filter(|host| settings.host.as_ref() != Some(host)) {
        settings.host = if host.is_empty() { None } else { Some(parse_host(&host)?) };
        if let Some(host) = &settings.host {
            warning_of_host = unresolved_warning(host).await;
        }
    }
    let mut partner_hosts = Vec::new();
    for Setting { key, value, .. } in &options.set {
        match key.strip_prefix("partners.") {
            Some(name) => partner_hosts.push((name, value.as_str())),
            None => settings.change(key, value)?,
        }
    }
    if options.set.iter().any(|setting| setting.key == "ports.mqtt") {
        notes.clear();
    }
    if is_new {
        settings.joining = ticket.as_ref().map(SiteCode::to_string).or(settings.joining);
    }
    // A refused flag changes nothing, and creates no site.
    notes.extend(trial::try_changes(folder, &settings, stored.as_ref())?);
    notes.extend(settings.public_url_note());
    notes.extend(warning_of_host);
    migrations::run(folder)?;
    let access = Arc::new(AccessStore::open(folder)?);
    let moves = check_moves(folder, stored.as_ref(), &access, &partner_hosts)?;
    if stored.as_ref() != Some(&settings) {
        settings.store(folder)?;
    }
    // From now on, no command of this user creates a key or a registry beside the site.
    remember(folder.path());

    if is_new {
        plain::record_exempt_tokens(folder, None)?;
        let given_name = create(folder, &mut settings, &access).await?;
        note_missing_balance(&access, &mut notes);
        settings.name = options.name.or(given_name).unwrap_or(settings.name);
        settings.joining = None;
        settings.is_created = true;
        settings.store(folder)?;
    } else {
        require_files(folder)?;
        open_reader_endpoint(folder, &settings)?;
        if let Some(ticket) = &ticket {
            notes.extend(join::join_again(folder, &mut settings, &access, ticket).await?);
        }
    }

    access.update(|access| {
        access.is_behind |= copy::is_unchecked(&folder.node());
        Ok(())
    })?;
    let members = open_members(folder, &settings, &access)?;
    moves.iter().try_for_each(|(site, host)| members.set_host(site, host))?;
    if options.accepts_rollback {
        copy::accept(&folder.node()).map_err(|error| cannot_use(&folder.node(), &error))?;
        let accepted = weft_node::history::accept(&folder.node());
        accepted.map_err(|error| cannot_use(&folder.node(), &error))?;
    }
    if options.rejoins {
        notes.push(crate::history::leave(folder, &access)?);
    }

    let access = access.get();
    if let Some(old) = stored.map(|stored| stored.name).filter(|old| *old != settings.name)
        && !is_new
        && !access.partners.is_empty()
    {
        notes.push(format!(
            "warning: this site was named {old}; its partners, and the members that have paid it \
             or shared with it, keep the name that they had for it"
        ));
    }
    tls::renew(folder, &settings, &access)?;
    let mut node = settings.node(folder)?;
    node.node.key_file = renewal::running_node_key(folder)?;
    node.site = Some(members.site_peers(options.accepts_rollback));
    let mut gateway = settings.gateway(folder)?;
    choose_sockets(&mut node, &mut gateway);
    Ok(Prepared { settings, node, gateway, is_new, notes })
}

fn note_missing_balance(access: &AccessStore, notes: &mut Vec<String>) {
    let joined = access.get();
    for (inviter, _) in joined.partners.iter().filter(|(_, it)| it.balance == 0) {
        notes.push(format!(
            "note: the ticket has brought no balance, which the bonds of devices need; ask \
             {inviter} for a payment"
        ));
    }
}

fn choose_sockets(node: &mut weft_node::Config, gateway: &mut weft_gateway::Config) {
    for (listen, transport) in [
        (&mut node.p2p.listen, Transport::Udp),
        (&mut gateway.coap.listen, Transport::Udp),
        (&mut gateway.http.listen, Transport::Tcp),
        (&mut gateway.http.tls_listen, Transport::Tcp),
        (&mut gateway.mqtt.listen, Transport::Tcp),
        (&mut gateway.mqtt.tls_listen, Transport::Tcp),
    ] {
        *listen = available(listen.port(), &[transport]);
    }
}

/// Returns the account of each member in `--set partners.NAME=HOST`, with its host.
fn check_moves<'a>(
    folder: &Folder,
    stored: Option<&SiteSettings>,
    access: &Arc<AccessStore>,
    hosts: &[(&str, &'a str)],
) -> Result<Vec<(String, &'a str)>, Error> {
    let roster = match stored {
        Some(stored) if stored.is_created && !hosts.is_empty() => {
            open_members(folder, stored, access)?.roster()
        }
        _ => Arc::default(),
    };
    let check = |&(name, host): &(&str, &'a str)| {
        if !is_host(host) {
            return Err(Error::usage(format!("invalid host {host:?} for the partner {name}"))
                .next("write a name or an IP address, without a scheme and a port"));
        }
        // A unit passes the same flag at each start, also after the partner has left.
        let former = roster.former().find(|(_, former)| *former == name);
        let account =
            former.map_or_else(|| roster.find(name).map(|it| &it.card.owner), |it| Ok(it.0))?;
        Ok((account.clone(), host))
    };
    hosts.iter().map(check).collect()
}

pub(crate) fn open_members(
    folder: &Folder,
    settings: &SiteSettings,
    access: &Arc<AccessStore>,
) -> Result<Members, Error> {
    Members::open(folder, settings, &genesis_file::load(&folder.genesis())?, access.clone())
}

/// Returns the name that an inviting site has for this one.
async fn create(
    folder: &Folder,
    settings: &mut SiteSettings,
    access: &Arc<AccessStore>,
) -> Result<Option<String>, Error> {
    let node = open_or_create_key(&folder.node_key())?;
    let owner = open_or_create_key(&folder.owner_key())?;
    let gateway = open_or_create_key(&folder.gateway_key())?;
    open_reader_endpoint(folder, settings)?;
    if let Some(ticket) = &settings.joining {
        let ticket = join::parse_ticket(ticket)?;
        return join::join(folder, settings, access, &ticket).await.map(Some);
    }
    if folder.genesis().exists() {
        return Ok(None);
    }
    let reserve = open_or_create_key(&folder.reserve_key())?;
    let funded = [(owner, OWNER_BALANCE), (gateway, GATEWAY_BALANCE), (reserve, RESERVE_BALANCE)];
    let mut accounts = funded.map(|(key, amount)| (Address::of(key.id()), Amount(amount)));
    accounts.sort_unstable();
    let genesis = Genesis {
        label: settings.name.clone(),
        kind: NetworkKind::Public,
        created: machine_time(),
        params: Params::dev(),
        committee: Committee::of(vec![node]).map_err(Error::failed)?,
        accounts: accounts.into(),
    };
    genesis.check().map_err(Error::usage)?;
    ChainMarker::New.write(&folder.node()).map_err(|error| cannot_use(&folder.node(), &error))?;
    genesis_file::store(&genesis, PROTOCOL_NEWEST, &folder.genesis())?;
    Ok(None)
}

fn default_name() -> String {
    let name = machine_name().and_then(|name| weft_text::labels::parse_name(&name).ok());
    name.unwrap_or_else(|| "site".to_owned())
}

fn open_or_create_key(path: &Path) -> Result<PublicKey, Error> {
    if !weft_text::files::is_taken(path) {
        Seed::generate(Scheme::MlDsa44)?.store(path)?;
    }
    Ok(weft_keys::open(path)?.public_key().clone())
}

/// The endpoint exists before the first private device, because partners get it when they join.
fn open_reader_endpoint(folder: &Folder, settings: &SiteSettings) -> Result<(), Error> {
    let registry = folder.registry();
    let listen = available(settings.ports.readers, &[Transport::Udp]);
    let stored = PrivateDevices::load(&registry)?;
    if stored.as_ref().is_some_and(|private| private.listen == listen) {
        return Ok(());
    }
    let private = stored.or_else(PrivateDevices::generate);
    let mut private = private.ok_or_else(|| Error::failed("the system has no random source"))?;
    private.listen = listen;
    Ok(Registrar::open(&registry)?.store_private(&private)?)
}

pub(crate) fn require_files(folder: &Folder) -> Result<(), Error> {
    let files = [folder.genesis(), folder.node_key(), folder.owner_key(), folder.gateway_key()];
    let Some(missing) = files.iter().find(|file| !file.exists()) else { return Ok(()) };
    Err(Error::usage(format!("the site has lost {}", missing.display()))
        .next("put the file back, or run `weft restore BACKUP`"))
}
