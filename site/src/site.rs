//! The running site: its node, its gateway and the owner's client, for the routes and tasks.

use std::{
    path::PathBuf,
    sync::{Arc, OnceLock},
    time::Duration,
};

use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};
use weft_api::{NodeClient, machine_time};
use weft_core::{address::NetworkKind, digest::NodeId, epoch::PROTOCOL_BUNDLES};
use weft_gateway::{
    Gateway,
    hosted::{
        AccessHandle, CommandHandle, HistoryHandle, Host, HostedRows, QueueHandle, next_tick,
    },
    live::{JournalHandle, LiveReadings},
    local::LocalReadings,
};
use weft_node::{Node, NodeHandle};
use weft_registry::{OperatorToken, RetainMode, RunFile, Token, TokenHash};
use weft_sdk::{
    Client, Error, ErrorKind, Notes, Settings,
    account::address_of,
    session::owner::{OwnerSigner, host},
};
use weft_site_api::{
    LOGIN_PREFIX,
    api::{SitePorts, SiteStatus},
};
use weft_trade::sell::BuyerRoutes;

use crate::{
    access::{
        AccessStore,
        last_use::LastUses,
        local::LocalNetwork,
        plain::PlainAccess,
        readers::{GatewayRules, RecentSignatures},
    },
    alarms::{self, AlarmStore, Receivers},
    api,
    backup::{self, Backups},
    clock,
    counter::Counter,
    credentials,
    credits::Credits,
    folder::{Folder, cannot_use, read_optional, remove_file, write_secret},
    front,
    guest_accounts::GuestAccounts,
    history::{self, History},
    hosts::own_hosts,
    imports::Imports,
    journal::{self, Recorder},
    members::{self, Members, Network},
    owner::{self, Signer},
    public_url::PublicUrl,
    received::{self, Received},
    renewal::{self, Renewal},
    restore,
    rights::Rights,
    sales::{self, Sales},
    scheduled_reports::{self, ScheduledReports},
    settings::SiteSettings,
    signers::Signers,
    stamps::{self, Stamps},
    tls, upkeep,
    values::{self, Values},
};

/// Age of the newest commit from which the ledger stands still, in ms. At rest, a network commits
/// once in 10 s.
pub(crate) const STALLED_MS: u64 = 15_000;

/// Longest pause of a periodic task while no commit comes. Longer than a round at rest.
pub(crate) const LOOK_PAUSE_MAX: Duration = Duration::from_secs(12);

/// Hosts in a code and in the status.
const HOSTS_MAX: usize = 4;

/// Pause between two looks at a network that starts.
const START_POLL: Duration = Duration::from_millis(50);

/// The parts of a site that differ between `weft up` and `weft dev`.
pub struct SitePlan {
    /// The folder for logins and partners.
    pub folder: Folder,
    pub role: Role,
    pub kind: NetworkKind,
    pub owner_key: PathBuf,
    pub node_key: PathBuf,
    pub gateway_key: PathBuf,
    pub registry: PathBuf,
}

pub enum Role {
    /// The site of `weft up`.
    Lasting(SiteSettings),
    /// The site of `weft dev`, whose node and gateway keep their released behaviour for everybody
    /// without a login. It has no partners.
    Demo,
}

pub struct Site {
    pub(crate) plan: SitePlan,
    pub(crate) access: Arc<AccessStore>,
    pub(crate) local_network: LocalNetwork,
    /// `None` at a demo.
    pub(crate) plain_access: Option<Arc<PlainAccess>>,
    pub(crate) last_uses: LastUses,
    pub(crate) signatures: RecentSignatures,
    /// The routes of the buyers' port, apart from those of the seller.
    pub(crate) shop: OnceLock<BuyerRoutes>,
    pub(crate) members: Arc<Members>,
    pub(crate) network: Arc<Network>,
    pub(crate) alarms: Arc<AlarmStore>,
    pub(crate) receivers: Receivers,
    pub(crate) backups: Arc<Backups>,
    pub(crate) scheduled_reports: ScheduledReports,
    /// The client of the owner's account, with full access to the node.
    pub(crate) client: Client,
    pub(crate) owner: String,
    pub(crate) signer: Signer,
    pub(crate) gateway: String,
    pub(crate) guests: GuestAccounts,
    pub(crate) node: NodeHandle,
    pub(crate) node_id: NodeId,
    pub(crate) node_token: String,
    pub(crate) local_login: TokenHash,
    pub(crate) counter: Arc<Counter>,
    pub(crate) stamps: Stamps,
    pub(crate) history: History,
    pub(crate) renewal: Renewal,
    pub(crate) signers: Signers,
    pub(crate) sales: Arc<Sales>,
    pub(crate) credits: Credits,
    pub(crate) rights: Arc<Rights>,
    pub(crate) imports: Imports,
    pub(crate) journal: Recorder,
    pub(crate) received: Arc<Received>,
    pub(crate) values: Values,
    /// One permit, because a report can take some hundred megabytes of memory.
    pub(crate) reports: tokio::sync::Semaphore,
    /// One permit for each open read of rows.
    pub(crate) reads: Arc<tokio::sync::Semaphore>,
    /// Held while a link is given, whose Grants meanwhile look like those of a lost link.
    pub(crate) links: tokio::sync::Semaphore,
    /// Held during an approval, so that a repeat sees its result.
    pub(crate) approvals: tokio::sync::Semaphore,
    /// `None` at a demo.
    certificate: Option<weft_tls::ServedCertificate>,
    parts: OnceLock<GatewayParts>,
}

/// The parts of a site that exist once its gateway runs.
pub(crate) struct GatewayParts {
    pub(crate) live: LiveReadings,
    pub(crate) queue: QueueHandle,
    pub(crate) commands: CommandHandle,
    pub(crate) access: AccessHandle,
    pub(crate) history: HistoryHandle,
    pub(crate) journal: JournalHandle,
    pub(crate) guest_rows: HostedRows,
    pub(crate) ports: SitePorts,
}

/// Lets the commands of this machine find a site, until the drop.
pub struct Announcement {
    _url: RunFile,
}

impl SitePlan {
    /// The plan of `weft up`.
    pub fn lasting(folder: &Folder, settings: SiteSettings) -> Result<Self, Error> {
        Ok(Self {
            kind: weft_keys::genesis_file::load(&folder.genesis())?.kind,
            owner_key: folder.owner_key(),
            node_key: renewal::running_node_key(folder)?,
            gateway_key: folder.gateway_key(),
            registry: folder.registry(),
            folder: folder.clone(),
            role: Role::Lasting(settings),
        })
    }

    fn plain_access(&self) -> Result<Option<Arc<PlainAccess>>, Error> {
        let Role::Lasting(settings) = &self.role else { return Ok(None) };
        Ok(Some(Arc::new(PlainAccess::open(&self.folder, settings.plain_openings()?)?)))
    }
}

impl Site {
    /// Creates the site of a running node. [`Self::host`] is for the start of its gateway.
    pub fn new(plan: SitePlan, node: &Node) -> Result<Arc<Self>, Error> {
        let mut settings = Settings::default().with_nodes(node_url(node)).with_key(&plan.owner_key);
        settings.token = Some(node.reader_token().to_owned());
        settings.devices = Some(plan.registry.clone());
        let log = Notes::to(&|note| tracing::debug!(note = note.text, "note of a change"));
        let client = Client::without_context(settings)?.with_notes(log);
        let gateway_address = address_of(Some(&plan.gateway_key))?;
        let gateway = gateway_address.text(plan.kind);
        let owner = address_of(Some(&plan.owner_key))?;
        let access = Arc::new(AccessStore::open(&plan.folder)?.with_clock(node.handle()));
        let mut listed_peers = Vec::new();
        let mut local_network = LocalNetwork::private();
        let members = Arc::new(match &plan.role {
            Role::Lasting(settings) => {
                node.set_site_owner(owner);
                node.handle().set_site_gateway(gateway_address);
                local_network = settings.local_network()?;
                // The gateway creates a new one, so that no copy of the folder has a valid token.
                remove_file(&OperatorToken::beside(&plan.registry).path())?;
                listed_peers.extend(settings.node(&plan.folder)?.p2p.peers.iter().map(|it| it.id));
                let genesis = weft_keys::genesis_file::load(&plan.folder.genesis())?;
                Members::open(&plan.folder, settings, &genesis, access.clone())?
            }
            Role::Demo => Members::of_demo(&plan.folder, access.clone())?,
        });
        let sales = Arc::new(Sales::open(&plan.folder)?);
        let certificate = match &plan.role {
            Role::Lasting(settings) => Some(tls::open(&plan.folder, settings)?),
            Role::Demo => None,
        };
        let site = Self {
            network: Network::new(members.clone(), node, client.node().clone(), listed_peers),
            members,
            signer: Signer::open(&plan.folder, access.get().is_behind)?,
            access,
            local_network,
            plain_access: plan.plain_access()?,
            last_uses: LastUses::open(&plan.folder)?,
            signatures: RecentSignatures::default(),
            shop: OnceLock::new(),
            alarms: AlarmStore::open(&plan.folder)?,
            receivers: Receivers::open(&plan.folder)?,
            backups: Backups::open(&plan.folder)?,
            scheduled_reports: ScheduledReports::open(&plan.folder)?,
            counter: Arc::new(Counter::new(
                client.clone(),
                node.handle(),
                gateway.clone(),
                &plan.gateway_key,
            )),
            owner: owner.text(plan.kind),
            gateway,
            guests: GuestAccounts::open(&plan.folder, owner)?,
            client,
            node: node.handle(),
            node_id: node.id(),
            node_token: node.reader_token().to_owned(),
            local_login: open_local_login(&plan.folder)?,
            history: History::open(&plan.folder, node.submission_status())?,
            renewal: Renewal::open(&plan.folder)?,
            signers: Signers::default(),
            stamps: Stamps::open(&plan.folder)?,
            rights: Rights::open(&plan, node, sales.clone())?,
            received: Received::open(&plan)?,
            values: Values::open(&plan.folder)?,
            sales,
            credits: Credits::open(&plan.folder)?,
            reads: Arc::new(tokio::sync::Semaphore::new(crate::readings::READS_MAX)),
            links: tokio::sync::Semaphore::new(1),
            imports: Imports::new(),
            journal: Recorder::open(&plan.folder)?,
            reports: tokio::sync::Semaphore::new(1),
            approvals: tokio::sync::Semaphore::new(1),
            certificate,
            parts: OnceLock::new(),
            plan,
        };
        // Before the gateway opens, so that no resumed MQTT session passes such a reading.
        let copies = site.received.copies.clone();
        node.add_shared_readings(move |stream, issuer, content_type| {
            copies.is_public_reading(stream, issuer, content_type)
        });
        let site = Arc::new(site);
        alarms::receivers::announce(&site);
        if let Role::Lasting(_) = site.plan.role {
            let signer: Arc<dyn OwnerSigner> = site.clone();
            site.shop.get_or_init(|| front::buyer_routes(Arc::downgrade(&site)));
            site.network.site.get_or_init(|| Arc::downgrade(&site));
            host(&site.plan.owner_key, Arc::downgrade(&signer));
        }
        Ok(site)
    }

    /// Keeps the site in touch with the members, until the result is dropped. Called before the
    /// gateway opens, because a validator waits for their answers only for a limited time.
    pub fn connect_members(&self, node: &Node) -> Result<JoinSet<()>, Error> {
        Ok(self.network.start(node.host(members::ALPN).map_err(Error::failed)?))
    }

    /// The URL of the node, for the gateway.
    pub fn node_url(&self) -> &str {
        self.client.node().url()
    }

    /// The additions of this site to its gateway.
    pub fn host(self: &Arc<Self>) -> Host {
        let site = self.clone();
        let front = move |gateway| front::router(site.clone(), gateway);
        let mut host = Host { front: Some(Box::new(front)), ..Host::default() };
        host.hosted_accounts = self.guests.all();
        let site = self.clone();
        host.is_grant_ended = Some(Arc::new(move |id| {
            let id = id.to_string();
            site.history.is_rejoining()
                || site.access.has_ended(&id)
                || site.access.get().is_suspended(&id)
        }));
        if let Some(access) = &self.plain_access {
            host.plain_ports = Some(access.clone());
        }
        if let Role::Lasting(_) = self.plan.role {
            host.node_token = Some(self.node_token.clone());
            host.certificate.clone_from(&self.certificate);
            host.rules = Some(Arc::new(GatewayRules(self.clone())));
            host.opens_private = true;
            host.shared = self.received.copies.clone();
            host.rights = Some(self.rights.clone());
            host.retain = RetainMode::Flagged;
            host.counter = Some(self.counter.clone());
            host.merges_points = true;
            host.has_soft_quota = true;
            let node = self.node.clone();
            host.refuses_public = Some(Arc::new(move || node.refuses_public_posts()));
            let site = self.clone();
            host.rewind_since = Some(Arc::new(move |time| site.history.rewind_since(time)));
            let site = self.clone();
            let is_behind = move || site.access.get().is_behind || site.history.is_rejoining();
            host.is_node_behind = Some(Arc::new(is_behind));
            let node = self.node.clone();
            host.certain_time = Some(Arc::new(move || node.certain_time()));
            host.is_synchronised = Some(weft_node::is_clock_synchronised);
            let site = self.clone();
            host.find_endpoint = Some(Arc::new(move |id| {
                let roster = site.members.roster();
                let readers = roster.others().map(|it| &it.card.readers).find(|it| it.id == id)?;
                Some(format!("{}:{}", readers.host, readers.port))
            }));
        }
        host
    }

    /// Joins the started gateway with the node.
    pub fn attach(&self, node: &Node, gateway: &Gateway) {
        let addresses = gateway.addresses();
        let ports = match &self.plan.role {
            Role::Lasting(settings) => {
                node.add_series(LocalReadings::series_for_node(
                    &gateway.live(),
                    &self.received.copies,
                ));
                settings.ports
            }
            Role::Demo => SitePorts {
                http: addresses.http.port(),
                https: 0,
                mqtt: addresses.mqtt.port(),
                mqtts: 0,
                coap: addresses.coap.port(),
                peers: node.p2p_addr().port(),
                readers: 0,
                buyers: None,
            },
        };
        self.alarms.queue.get_or_init(|| gateway.queue());
        self.parts.get_or_init(|| GatewayParts {
            live: gateway.live(),
            queue: gateway.queue(),
            commands: gateway.commands(),
            access: gateway.access(),
            history: gateway.history(),
            journal: gateway.journal(),
            guest_rows: gateway.hosted_rows(),
            ports,
        });
    }

    /// Writes the URL for the commands of this machine.
    pub fn announce(&self) -> Result<Announcement, Error> {
        let folder = &self.plan.folder;
        let url = self.local_url()?;
        let file = RunFile::create_local(&folder.url_file(), &url);
        let file = file.map_err(|error| cannot_use(&folder.url_file(), &error))?;
        Ok(Announcement { _url: file })
    }

    /// Returns once the owner can add devices. Does not return while that lacks a validator.
    pub async fn await_usable(&self) {
        while !self.is_usable().await {
            sleep(START_POLL).await;
        }
    }

    /// Whether the network has its protocol, and the owner has the balance of a ticket. An account
    /// that has spent all is registered.
    pub(crate) async fn is_usable(&self) -> bool {
        let access = self.access.get();
        let is_promised = access.partners.values().any(|it| it.ticket.is_none() && it.balance > 0);
        let node = self.node_client();
        let has_protocol =
            node.network().await.is_ok_and(|it| it.config.protocol >= PROTOCOL_BUNDLES);
        has_protocol
            && (!is_promised
                || self.client.balance().await.is_ok_and(|balance| balance > 0)
                || node.account(&self.owner).await.is_ok_and(|account| account.registered))
    }

    /// Applies the alarm rules, until the future is dropped. Needs no progress of the ledger.
    pub async fn raise_alarms(&self) -> ! {
        Box::pin(alarms::run(self)).await
    }

    /// Stores the state of the alarms, after the end of [`Self::raise_alarms`].
    pub async fn stop_alarms(&self) {
        alarms::stop(self).await;
    }

    /// Stores the exact last uses of all credentials, after the gateway has closed its ports.
    pub fn store_last_uses(&self) {
        credentials::note_reader_uses(self);
        self.last_uses.flush();
    }

    pub async fn status(&self) -> Result<SiteStatus, Error> {
        api::status::of(self).await
    }

    /// Pays starting balances, revokes ended shares and writes the daily backups, until
    /// the future is dropped.
    pub async fn maintain(&self) -> ! {
        let upkeep = Box::pin(async {
            restore::await_ledger(self).await;
            history::complete(self).await;
            upkeep::run(self).await
        });
        tokio::select! {
            never = upkeep => never,
            never = tls::follow(self) => never,
            never = alarms::outage::report_end(self) => never,
            never = Box::pin(clock::run(self)) => never,
            never = Box::pin(backup::schedule::run(self)) => never,
            never = Box::pin(scheduled_reports::run(self)) => never,
            never = Box::pin(credentials::run(self)) => never,
            never = Box::pin(stamps::run(self)) => never,
            never = Box::pin(owner::run(self)), if self.settings().is_ok() => never,
            never = Box::pin(values::partners::run(self)), if self.settings().is_ok() => never,
            never = Box::pin(journal::run(self)), if self.settings().is_ok() => never,
            never = Box::pin(members::former::run(self)), if self.settings().is_ok() => never,
            never = Box::pin(received::run(self)), if self.settings().is_ok() => never,
        }
    }

    /// Takes the steps of a renewal. Returns when the site must start again, for a new key of its
    /// own or of a member.
    pub async fn await_restart(&self) {
        tokio::select! {
            () = Box::pin(renewal::run(self)) => {}
            () = self.network.await_outdated_check() => {}
        }
    }

    /// Serves the stored sales. Returns after [`Self::stop_selling`], with all payments claimed.
    pub async fn sell(&self) {
        sales::run(self).await;
    }

    pub fn stop_selling(&self) {
        self.sales.stop();
    }

    /// The names and addresses for other machines, the best one first.
    pub(crate) fn hosts(&self) -> Vec<String> {
        let hosts = match &self.plan.role {
            Role::Lasting(settings) => own_hosts(settings.host.as_ref(), HOSTS_MAX),
            // A demo listens only on IPv4.
            Role::Demo => {
                own_hosts(None, HOSTS_MAX).into_iter().filter(|host| !host.contains(':')).collect()
            }
        };
        if hosts.is_empty() { vec!["127.0.0.1".to_owned()] } else { hosts }
    }

    /// The host for the sensors of the local network. A public URL has none of their plain ports.
    pub(crate) fn sensor_host(&self) -> String {
        let mut hosts = self.hosts();
        let url = self.public_url();
        let is_public = |host: &String| url.as_ref().is_some_and(|url| url.has_host(host));
        let place = hosts.iter().position(|host| !is_public(host));
        hosts.swap_remove(place.unwrap_or(0))
    }

    pub(crate) fn public_url(&self) -> Option<PublicUrl> {
        self.settings().ok()?.public_url()
    }

    pub(crate) fn name(&self) -> &str {
        self.settings().map_or("dev", |settings| &settings.name)
    }

    /// Fails at a demo, which has no TLS and no port for partners.
    pub(crate) fn settings(&self) -> Result<&SiteSettings, Error> {
        match &self.plan.role {
            Role::Lasting(settings) => Ok(settings),
            Role::Demo => Err(demo_lacks_partners()),
        }
    }

    pub(crate) fn parts(&self) -> Result<&GatewayParts, Error> {
        let starting = || Error::new(ErrorKind::Unreachable, "the site starts").next("retry soon");
        self.parts.get().ok_or_else(starting)
    }

    pub(crate) const fn node_client(&self) -> &NodeClient {
        self.client.node()
    }

    /// Fails while a change of the ledger could only stay open.
    pub(crate) fn require_progress(&self) -> Result<(), Error> {
        self.history.require_one()?;
        if self.node.is_held_by_clock() {
            let shown = weft_text::format::date(machine_time().as_millis());
            let cause =
                format!("the ledger waits, because the clock is in doubt: it shows {shown}");
            let next = format!("nothing was changed; {}", clock::NEXT_STEP);
            return Err(Error::new(ErrorKind::Refused, cause).with_code("stalled").next(next));
        }
        let Some(since) = stalled_since(&self.node) else { return Ok(()) };
        let cause = format!("the ledger stands still since {}", weft_text::format::date(since));
        Err(Error::new(ErrorKind::Refused, cause)
            .with_code("stalled")
            .next("nothing was changed; retry when the validators run again, see `weft doctor`"))
    }
}

/// The time of the newest commit, if the ledger stands still.
pub(crate) fn stalled_since(node: &NodeHandle) -> Option<u64> {
    // The ledger time follows the clocks of the validators, and the age that of this machine.
    let (time, age) = node.last_commit()?;
    (age.as_millis() > STALLED_MS || node.is_held_by_clock()).then_some(time.as_millis())
}

/// Pauses a periodic task: for at most `period` while commits come, and at rest until the next
/// commit. So the tasks of an idle site run together, and at once after a change of the ledger.
pub(crate) async fn next_look(node: &NodeHandle, period: Duration) {
    let commit = node.next_commit();
    next_tick(period).await;
    let _ = timeout(LOOK_PAUSE_MAX.saturating_sub(period), commit).await;
}

pub(crate) fn demo_lacks_partners() -> Error {
    Error::usage("`weft dev` has no partners and no remote logins")
        .next("start a site with `weft up`")
}

fn node_url(node: &Node) -> String {
    format!("http://127.0.0.1:{}", node.api_addr().port())
}

pub(crate) fn new_secret() -> Result<Token, Error> {
    Token::generate().ok_or_else(|| Error::failed("the system has no random source"))
}

/// Reads the login of this machine, and first creates a missing one.
fn open_local_login(folder: &Folder) -> Result<TokenHash, Error> {
    let path = folder.local_login();
    let stored = read_optional(&path)?.map(|text| text.trim().to_owned());
    let token = match stored.filter(|token| token.len() > LOGIN_PREFIX.len()) {
        Some(token) => token,
        None => {
            let token = format!("{LOGIN_PREFIX}{}", new_secret()?.as_str());
            write_secret(&path, &format!("{token}\n"))?;
            token
        }
    };
    Ok(TokenHash::of(token.as_bytes()))
}
