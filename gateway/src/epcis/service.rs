//! EPCIS service: opens the companies of a gateway, and applies `trace.toml` to them.
//!
//! Invariant: the folder `trace/ADDRESS-GENERATION` belongs to one owner of a device, and is never
//! deleted. A gateway without a company creates no such folder.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    sync::Arc,
};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, watch};
use weft_core::{
    address::{Address, NetworkKind},
    device::AccountRef,
};
use weft_registry::{Claim, CompanySettings, DeviceName, EventStream, TokenHash};
use weft_sealed::access::PrivateStream;
use weft_tls::wait_until_set;

use super::{Company, Context, EpcisError, blocking, store::TraceStore};
use crate::{device::REGISTRY_POLL_PERIOD, private::ChunkConsumer, tick::next_tick};

/// The companies of a gateway.
pub(crate) struct Epcis {
    context: Arc<Context>,
    dir: PathBuf,
    /// By address and generation of the device.
    slots: Mutex<BTreeMap<(Address, u32), Arc<Slot>>>,
    /// Each trace store has a receiver, from before its opening until it is closed.
    pub(crate) open_stores: watch::Sender<()>,
}

/// A company whose store opens at its first use.
struct Slot {
    device: AccountRef,
    kind: NetworkKind,
    company: OnceCell<Arc<Company>>,
}

impl Epcis {
    /// Finds the trace stores in `data_dir`.
    pub(crate) fn open(data_dir: &Path, context: Context) -> io::Result<Arc<Self>> {
        let dir = data_dir.join("trace");
        let epcis = Arc::new(Self {
            context: Arc::new(context),
            dir,
            slots: Mutex::default(),
            open_stores: watch::Sender::default(),
        });
        let folders = match fs::read_dir(&epcis.dir) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(epcis),
            folders => folders?,
        };
        for folder in folders {
            if let Some((address, generation)) =
                folder?.file_name().to_string_lossy().split_once('-')
                && let Ok(generation) = generation.parse()
            {
                epcis.slot(&Claim::new(address.to_owned(), generation));
            }
        }
        Ok(epcis)
    }

    /// Keeps all companies open and their sources current, until `stop` is set.
    pub(crate) async fn run(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        tokio::select! {
            never = self.apply_settings() => match never {},
            () = wait_until_set(&mut stop) => {}
        }
    }

    /// Returns the company of a device that has authenticated with `token`, and its settings.
    pub(crate) async fn company(
        &self,
        name: &DeviceName,
        token: TokenHash,
    ) -> Result<(Arc<Company>, Option<CompanySettings>), EpcisError> {
        let devices = &self.context.ingest.devices;
        if !devices.is_private(name.as_str()) {
            return Err(EpcisError::NotPrivate(name.clone()));
        }
        let slot = devices.claim_entry(name).and_then(|claim| self.slot(&claim));
        let slot = slot.ok_or_else(|| EpcisError::NotClaimed(name.clone()))?;
        // A registry that an earlier program or an editor changed can keep the seller's token.
        for former in self.former_slots(slot.device) {
            let store = self.open_company(former).await?.store.clone();
            if blocking(move || store.has_token(&token)).await? {
                return Err(EpcisError::FormerToken(name.clone()));
            }
        }
        let (company, settings) = self.update(slot).await?;
        let store = company.store.clone();
        blocking(move || store.add_token(&token)).await?;
        Ok((company, settings))
    }

    /// Returns the company whose store is in `folder`, also after a sale of its device.
    pub(crate) async fn stored_in(&self, folder: &str) -> Result<Option<Arc<Company>>, EpcisError> {
        let slot = self.slots.lock().values().find(|slot| slot.folder() == folder).cloned();
        let Some(slot) = slot else { return Ok(None) };
        self.open_company(slot).await.map(Some)
    }

    async fn apply_settings(&self) -> ! {
        let mut reported = BTreeSet::new();
        loop {
            for settings in self.context.ingest.devices.trace_settings().companies.values() {
                self.slot(&settings.device);
            }
            let slots = Vec::from_iter(self.slots.lock().values().cloned());
            for slot in slots {
                if slot.company.get().is_some_and(|company| company.store.needs_reopening()) {
                    self.close(&slot);
                    reported.remove(&slot.folder());
                    continue;
                }
                if let Err(error) = self.update(slot.clone()).await
                    && reported.insert(slot.folder())
                {
                    tracing::error!(%error, folder = slot.folder(), "cannot open a company");
                }
            }
            next_tick(REGISTRY_POLL_PERIOD).await;
        }
    }

    /// Closes a company after its running requests. The next use opens the company again.
    fn close(&self, slot: &Slot) {
        let Slot { device, kind, .. } = *slot;
        let closed = Arc::new(Slot { device, kind, company: OnceCell::new() });
        self.slots.lock().insert((device.address, device.generation), closed);
    }

    /// Opens a company and applies its settings. A sold or disabled device has no settings.
    async fn update(
        &self,
        slot: Arc<Slot>,
    ) -> Result<(Arc<Company>, Option<CompanySettings>), EpcisError> {
        let device = slot.device;
        let devices = &self.context.ingest.devices;
        let company = self.open_company(slot).await?;
        let name = devices.name_of(&device.address).filter(|name| devices.is_enabled(name));
        let settings = name.and_then(|name| {
            let claim =
                devices.claim_entry(&name).filter(|it| it.generation == device.generation)?;
            devices.trace_settings().company(&name, &claim).cloned()
        });
        company.follow(settings.as_ref().map_or(&BTreeMap::new(), |settings| &settings.sources));
        Ok((company, settings))
    }

    /// Returns the known or new slot of a device; `None` for an invalid address.
    fn slot(&self, claim: &Claim) -> Option<Arc<Slot>> {
        let parse = |kind| Some((Address::parse(&claim.address, kind).ok()?, kind));
        let (address, kind) = parse(NetworkKind::Test).or_else(|| parse(NetworkKind::Public))?;
        let device = AccountRef { address, generation: claim.generation };
        let new = || Arc::new(Slot { device, kind, company: OnceCell::new() });
        Some(self.slots.lock().entry((address, claim.generation)).or_insert_with(new).clone())
    }

    /// Returns the slots of the former owners of a device.
    fn former_slots(&self, AccountRef { address, generation }: AccountRef) -> Vec<Arc<Slot>> {
        let slots = self.slots.lock();
        slots.range((address, 0)..(address, generation)).map(|(_, slot)| slot.clone()).collect()
    }

    async fn open_company(&self, slot: Arc<Slot>) -> Result<Arc<Company>, EpcisError> {
        let Slot { device, kind, .. } = *slot;
        let open = async || {
            let dir = self.dir.join(slot.folder());
            let in_use = self.open_stores.subscribe();
            let store = blocking(move || {
                let mut store = TraceStore::open(&dir, device.address, kind)?;
                store.in_use = Some(in_use);
                Ok(store)
            });
            Ok(Arc::new(Company::start(self.context.clone(), store.await?, device)))
        };
        slot.company.get_or_try_init(open).await.cloned()
    }
}

/// The chunks of a sold device stay until the trace store has all events of the former owner.
impl ChunkConsumer for Epcis {
    fn needs<'a>(
        &'a self,
        PrivateStream { device, name }: &'a PrivateStream,
    ) -> BoxFuture<'a, bool> {
        let slot = self.slots.lock().get(&(device.address, device.generation)).cloned();
        Box::pin(async move {
            let Some(slot) = EventStream::parse(name.as_str()).and(slot) else { return false };
            let Ok(company) = self.open_company(slot).await else { return true };
            !company.captures.is_complete().await || company.store.check_writable().is_err()
        })
    }
}

impl Slot {
    fn folder(&self) -> String {
        format!("{}-{}", self.device.address.text(self.kind), self.device.generation)
    }
}
