//! Gateway login: a device of an admitted owner proves its key, and gets a token for 24 h.
//!
//! The gateway is the responder of the handshake of `weft_device::peer`, with its own key. The
//! node decides about owner, key and state, so a device needs no state proof.
//!
//! Invariant: a token ends for good once the node shows its device as disabled, sold, retired or
//! with a new key.
//!
//! A login asks the signer once, because a device waits for the answer.
//!
//! Left out on purpose: a login without a node. Stored tokens stay valid during an outage.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::rand;
use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, OnceCell};
use tokio::task::spawn_blocking;
use tokio::time::Instant;
use weft_api::NodeClient;
use weft_core::address::Address;
use weft_core::codec::{encode_blob, encode_text};
use weft_core::device::{Device, DeviceState};
use weft_core::digest::KeyId;
use weft_core::epoch::Trust;
use weft_core::keys::{Fault, HostVerifier, KeyError, PublicKey, Sign, Signature};
use weft_core::time::Span;
use weft_device::peer::{
    Applicant, Credentials, Identity, PeerError, Refusal, Refused, Responder, Verifier,
};
use weft_registry::{DeviceName, Token};

use crate::account::GatewayAccount;
use crate::agreements::ReportedStreams;
use crate::clock::Clock;
use crate::config::DevicesConfig;
use crate::device::{DeviceDirectory, Login, Logins};
use crate::metrics::Metrics;
use crate::queue::{CurrentStore, StoreError};
use crate::tick::next_tick;
use crate::upload;

/// Lifetime of a token.
const TOKEN_TIME: Span = Span::from_secs(24 * 3_600);

/// Maximum new handshakes per second; further ones are refused. Each costs a signature, and any
/// client can start one.
const HANDSHAKES_PER_SECOND: usize = 100;

/// Time within which a handshake must end. With the rate, it limits the open ones to 3,000.
const HANDSHAKE_TIME: Duration = Duration::from_secs(30);

/// Maximum devices with a token. A further device is refused.
const LOGINS_MAX: usize = 100_000;

/// Interval at which expired tokens are removed, which ends their sessions.
const EXPIRY_PERIOD: Duration = Duration::from_secs(1);

/// Characters of its address that name a device without an entry: about 100 bits.
const NAME_CHARACTERS: usize = 26;

/// Timer of all handshakes: no state proof and no lasting session depends on it.
const UPTIME: Span = Span::from_millis(0);

/// Random number of an open handshake.
pub(crate) type HandshakeId = [u8; 16];

/// The parts of the gateway that the login service uses.
pub(crate) struct LoginContext {
    pub(crate) key: Arc<GatewayAccount>,
    pub(crate) node: NodeClient,
    pub(crate) devices: Arc<DeviceDirectory>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) reported: Arc<ReportedStreams>,
    pub(crate) current: Arc<CurrentStore>,
    pub(crate) clock: Clock,
}

/// Responder of logins, and owner of their tokens.
pub(crate) struct LoginService {
    owners: Vec<Address>,
    key: Arc<GatewayAccount>,
    node: NodeClient,
    devices: Arc<DeviceDirectory>,
    reported: Arc<ReportedStreams>,
    metrics: Arc<Metrics>,
    current: Arc<CurrentStore>,
    clock: Clock,
    /// The network, once a node has answered.
    trust: OnceCell<Trust>,
    /// Handshakes of the last [`HANDSHAKE_TIME`], oldest first.
    handshakes: Mutex<VecDeque<Handshake>>,
    /// Held during a write, so that an older login never replaces a newer one on disk.
    writing: AsyncMutex<()>,
}

struct Handshake {
    id: HandshakeId,
    start: Instant,
    /// `None` before the Answer and after the Finish.
    responder: Option<Responder>,
}

/// Error of a handshake that the gateway cannot report in a frame.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LoginError {
    #[error("this gateway admits no logins; its operator can set devices.owners")]
    Off,
    #[error("the gateway cannot accept a login now: {0}; retry later")]
    Unavailable(&'static str),
    #[error("the gateway cannot sign a login: {0}")]
    Forbidden(String),
    #[error("unknown handshake: it has ended or expired; start again")]
    Unknown,
    #[error(transparent)]
    Frame(#[from] PeerError),
}

impl LoginService {
    /// Creates the service, and applies the stored logins of the admitted owners.
    pub(crate) fn open(config: &DevicesConfig, context: LoginContext) -> Result<Self, StoreError> {
        let LoginContext { key, node, devices, metrics, reported, current, clock } = context;
        let owners = Vec::from_iter(config.owners.iter().map(|owner| owner.address()));
        let store = current.store()?;
        let now = clock.certain(clock.now());
        let mut stored = store.logins()?;
        // A name belongs to the login that is applied last, which must be the newest one.
        stored.sort_by_key(|(_, login)| login.expiry);
        for (address, login) in stored {
            if owners.contains(&login.owner) && now < login.expiry {
                devices.set_login(address, Some(login));
            } else {
                store.set_login(&address, None)?;
            }
        }
        let (trust, handshakes, writing) = Default::default();
        Ok(Self {
            owners,
            key,
            node,
            devices,
            reported,
            metrics,
            current,
            clock,
            trust,
            handshakes,
            writing,
        })
    }

    /// Whether any owner is admitted.
    pub(crate) const fn is_on(&self) -> bool {
        !self.owners.is_empty()
    }

    /// Returns the id of a new handshake, followed by the Answer to `hello`.
    pub(crate) async fn handle_hello(&self, hello: Vec<u8>) -> Result<Vec<u8>, LoginError> {
        if !self.is_on() {
            return Err(LoginError::Off);
        }
        let id = self.reserve()?;
        let seed = random()?;
        let trust = self.trust().await?.clone();
        let key = self.key.clone();
        let answered = spawn_blocking(move || {
            let address = key.signs_for();
            let credentials = &Credentials::default();
            let verifier = Verifier::new(trust, &HostVerifier, UPTIME);
            let key = LoginKey(&*key);
            let own = Identity { address, key: &key, credentials };
            Responder::new(&hello, own, &verifier, &[], &seed).map_err(handshake_error)
        });
        let answered = answered.await.map_err(|_| LoginError::Unavailable("it shuts down"))?;
        let (responder, answer) = answered?;
        let mut handshakes = self.handshakes.lock();
        let open = handshakes.iter_mut().rfind(|one| one.id == id).ok_or(LoginError::Unknown)?;
        open.responder = Some(responder);
        Ok([&id[..], &answer].concat())
    }

    /// Returns the frame Result as a blob. After an accepted login, a frame Data with name and
    /// token follows.
    pub(crate) async fn handle_finish(
        &self,
        id: &HandshakeId,
        finish: &[u8],
    ) -> Result<Vec<u8>, LoginError> {
        // The responder is taken out, so a replayed Finish gets no second token.
        let responder = self
            .handshakes
            .lock()
            .iter_mut()
            .rfind(|one| one.id == *id && one.start.elapsed() < HANDSHAKE_TIME)
            .and_then(|one| one.responder.take());
        let applicant = responder.ok_or(LoginError::Unknown)?.handle_finish(finish, UPTIME)?;
        let address = applicant.address().text(self.trust().await?.kind);
        let mut frames = Vec::new();
        match self.admit(applicant, &address).await {
            Ok((result, data)) => {
                encode_blob(&result, &mut frames);
                frames.extend(data?);
            }
            Err(Refused { refusal, frame }) => {
                tracing::debug!(address, %refusal, "login refused");
                self.metrics.refused(&upload::Refusal::Login);
                encode_blob(&frame, &mut frames);
            }
        }
        Ok(frames)
    }

    /// Ends the token of a device whose state on the ledger is `device`, unless that is unchanged.
    pub(crate) async fn handle_device(&self, address: Address, device: Option<&Device>) {
        let is_void = |login: &Login| !device.is_some_and(|device| login.is_current(device));
        if self.devices.logins().get(&address).is_some_and(is_void) {
            self.set(address, None).await;
        }
    }

    /// Removes expired tokens until the future is dropped.
    pub(crate) async fn expire(&self) {
        loop {
            next_tick(EXPIRY_PERIOD).await;
            let now = self.clock.now();
            // Under a right clock, a far expiry stems from a clock that was ahead.
            let is_right = self.clock.is_measured() && self.clock.offset_ms() == 0;
            let certain = self.clock.certain(now);
            let has_ended =
                |expiry| expiry <= certain || (is_right && expiry > now + TOKEN_TIME + TOKEN_TIME);
            let is_over = |address: &Address| {
                self.devices.logins().get(address).is_some_and(|login| has_ended(login.expiry))
            };
            let due = Vec::from_iter(
                self.devices
                    .logins()
                    .iter()
                    .filter_map(|(address, login)| has_ended(login.expiry).then_some(*address)),
            );
            for address in due {
                // The device may have logged in again during the writes before.
                if is_over(&address) {
                    self.set(address, None).await;
                }
            }
        }
    }

    fn reserve(&self) -> Result<HandshakeId, LoginError> {
        let id = random()?;
        let start = Instant::now();
        let mut handshakes = self.handshakes.lock();
        let ended = handshakes.partition_point(|one| start - one.start >= HANDSHAKE_TIME);
        handshakes.drain(..ended);
        let limiting = handshakes.iter().nth_back(HANDSHAKES_PER_SECOND - 1);
        if limiting.is_some_and(|one| start - one.start < Duration::from_secs(1)) {
            return Err(LoginError::Unavailable("too many handshakes"));
        }
        handshakes.push_back(Handshake { id, start, responder: None });
        Ok(id)
    }

    async fn trust(&self) -> Result<&Trust, LoginError> {
        let fetch = async || self.node.genesis().await.map(|genesis| Trust::from(&genesis));
        let trust = self.trust.get_or_try_init(fetch).await;
        trust.map_err(|_| LoginError::Unavailable("no node answers"))
    }

    /// Returns the frames Result and Data of an accepted login.
    async fn admit(
        &self,
        applicant: Applicant,
        address: &str,
    ) -> Result<(Vec<u8>, Result<Vec<u8>, PeerError>), Refused> {
        let (device, key) = match self.admitted_device(address).await {
            Ok(admitted) => admitted,
            Err(refusal) => return Err(applicant.refuse(refusal)),
        };
        let public = applicant.public_key().clone();
        let admitted = applicant.verify_online(key, TOKEN_TIME)?;
        // A node that began at a snapshot can lack the key that verifies the bodies of the device.
        if let Err(error) = self.node.supply_key(address, &public).await {
            tracing::debug!(%error, address, "the node did not take the key of a device");
        }
        match self.issue(&device, key, address).await {
            Ok((name, token)) => {
                let mut message = Vec::new();
                encode_text(name.as_str(), &mut message);
                encode_text(token.as_str(), &mut message);
                let (mut session, result) = admitted.accept();
                Ok((result, session.seal(&message, UPTIME)))
            }
            Err(refusal) => Err(admitted.refuse(refusal)),
        }
    }

    /// Returns the device at `address` with its key, if the device is enabled and its owner is
    /// admitted.
    async fn admitted_device(&self, address: &str) -> Result<(Device, KeyId), Refusal> {
        let device = self.node.device(address).await.map_err(|error| {
            let is_absent = error.problem().is_some_and(|problem| problem.status == 404);
            if is_absent { Refusal::Declined } else { Refusal::Unavailable }
        })?;
        if !self.owners.contains(&device.owner) {
            return Err(Refusal::Declined);
        }
        let key = device.key.filter(|_| device.state == DeviceState::Enabled);
        Ok((device, key.ok_or(Refusal::Disabled)?))
    }

    /// Creates and stores the token of a device, which replaces its earlier token.
    async fn issue(
        &self,
        device: &Device,
        key: KeyId,
        address: &str,
    ) -> Result<(DeviceName, Token), Refusal> {
        let short = || address.get(..NAME_CHARACTERS)?.parse().ok();
        let name = self.devices.claimed_name(device).or_else(short).ok_or(Refusal::Declined)?;
        // The operator's decision overrules the ledger, on which the device is still enabled.
        if self.devices.registry().devices.get(&name).is_some_and(|entry| !entry.enabled) {
            return Err(Refusal::Declined);
        }
        let has_room =
            |logins: &Logins| logins.iter().len() < LOGINS_MAX || logins.get(&device.id).is_some();
        let has_room = has_room(&self.devices.logins());
        let token = Token::generate().filter(|_| has_room).ok_or(Refusal::Unavailable)?;
        let login = Login {
            address: address.to_owned(),
            name: name.clone(),
            token: self.devices.token_hash(name.as_str(), token.as_str().as_bytes()),
            expiry: self.clock.now() + TOKEN_TIME,
            owner: device.owner,
            generation: device.generation,
            key,
        };
        self.reported.stop_sold(&name, device).await;
        let is_stored = self.set(device.id, Some(login.clone())).await;
        // The ledger follower ignored each change of the device before this login existed.
        if is_stored && self.node.device(address).await.is_ok_and(|now| login.is_current(&now)) {
            return Ok((name, token));
        }
        self.set(device.id, None).await;
        Err(Refusal::Unavailable)
    }

    /// Replaces or removes a login, in memory and then on disk. Returns whether that is durable.
    async fn set(&self, address: Address, login: Option<Login>) -> bool {
        self.devices.set_login(address, login);
        let _writing = self.writing.lock().await;
        let current = self.current.clone();
        // Read again under the lock, because another call can have changed the login during the
        // wait.
        let login = self.devices.logins().get(&address).cloned();
        let written = spawn_blocking(move || current.store()?.set_login(&address, login.as_ref()));
        let written = written.await.unwrap_or(Err(StoreError::Stopped));
        written.inspect_err(|error| tracing::warn!(%error, "cannot store a login")).is_ok()
    }
}

/// A key that asks its back end once, because a device waits for the answer.
struct LoginKey<'a>(&'a dyn Sign);

impl Sign for LoginKey<'_> {
    fn public_key(&self) -> &PublicKey {
        self.0.public_key()
    }

    fn sign(&self, message: &[u8]) -> Result<Signature, KeyError> {
        self.0.sign_once(message)
    }
}

/// Converts the error of a handshake. Of a failed signer, a device learns only the missing
/// permission.
fn handshake_error(error: PeerError) -> LoginError {
    let PeerError::Key(failure) = &error else { return error.into() };
    tracing::warn!(%failure, "cannot sign a login");
    match failure {
        KeyError::Backend(backend) if backend.fault == Fault::Refused => {
            LoginError::Forbidden(backend.to_string())
        }
        _ => LoginError::Unavailable("its key does not sign"),
    }
}

fn random<const N: usize>() -> Result<[u8; N], LoginError> {
    let mut bytes = [0; N];
    rand::fill(&mut bytes).map_err(|_| LoginError::Unavailable("no random source"))?;
    Ok(bytes)
}
