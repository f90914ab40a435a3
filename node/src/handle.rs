//! Handle for a site, which serves the API of its node and decides about the peers.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{Arc, OnceLock, Weak},
};

use axum::{
    Router,
    extract::Request,
    http::HeaderValue,
    response::{IntoResponse as _, Response},
};
use weft_api::{BodyPosition, ReadRights, network::NodeClocks};
use weft_core::{
    address::Address,
    count::CountedStream,
    device::Grant,
    digest::{BodyId, NodeId, StreamId},
    machine::{Archive, Status, SyncStatus},
    message::PeerAddress,
    time::{Span, Time},
};
use weft_net::Net;
pub use weft_net::{AlpnConnection, AlpnListener, Connection};

pub use crate::api::{
    middleware::rest::ForeignRequest,
    services::visitors::{AtSite, Visitor},
};
use crate::{
    api::{
        context::Api,
        http::problem::Problem,
        middleware::access::{identify, presented_token},
        services::reader::Reader,
        services::visitors,
    },
    clock::{ClockDoubt, ClockState},
    ops::retention::posters,
};

/// Devices that one read of the store lists.
const DEVICES_PER_PAGE: usize = 256;

/// The content that a valid token opens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenReach {
    /// Some streams.
    Streams,
    /// All content of the ledger.
    All,
}

/// Access to a running node that does not keep its store or its socket open.
#[derive(Clone, Debug)]
pub struct NodeHandle {
    /// Set when the API starts. The server owns the router.
    pub(crate) router: Arc<OnceLock<Weak<Router>>>,
    pub(crate) api: Arc<OnceLock<Weak<Api>>>,
    pub(crate) net: Weak<Net>,
    pub(crate) successor: Arc<OnceLock<NodeId>>,
}

impl NodeHandle {
    /// The routes of the API, which need a `weft_tls::Client` in each request. `None` after the
    /// node has stopped.
    pub fn router(&self) -> Option<Router> {
        self.router.get()?.upgrade().map(|router| Router::clone(&router))
    }

    /// The ledger time of the newest commit, and the time since this node has made that commit.
    /// `None` after the node has stopped.
    pub fn last_commit(&self) -> Option<(Time, Span)> {
        let api = self.api.get()?.upgrade()?;
        let time = api.status.borrow().committed.1;
        Some((time, api.clock.now().since(api.activity.committed_at())))
    }

    /// The progress of state sync, while the node is far behind.
    pub fn sync_status(&self) -> Option<SyncStatus> {
        let api = self.api.get()?.upgrade()?;
        api.status.borrow().sync
    }

    /// Lets the bodies of the site's `gateway` pass while the disk has no room for public posts.
    /// Only the first call has an effect.
    pub fn set_site_gateway(&self, gateway: Address) {
        if let Some(api) = self.api.get().and_then(Weak::upgrade) {
            api.disk.site_gateway.get_or_init(|| gateway);
        }
    }

    /// Whether the node lacks the space for public posts.
    pub fn refuses_public_posts(&self) -> bool {
        self.api.get().and_then(Weak::upgrade).is_some_and(|api| api.refuses_readings())
    }

    /// The estimated bytes of each account in the newest part of the ledger. `None` if the store
    /// cannot be read.
    pub async fn recent_bytes_by_account(&self) -> Option<BTreeMap<Address, u64>> {
        self.api.get()?.upgrade()?.read(posters::recent_bytes).await.ok()
    }

    /// Completes with the cause once an index has failed. Only a restart continues it.
    pub async fn index_failed(&self) -> String {
        let index = self
            .api
            .get()
            .and_then(Weak::upgrade)
            .map(|api| (api.index.times.clone(), api.index.series.clone()));
        let Some((times, series)) = index else { return std::future::pending().await };
        tokio::select! {
            cause = times.failed() => cause,
            cause = series.failed() => cause,
        }
    }

    /// The latest time that has certainly passed. Whatever a site deletes by age, it measures to
    /// this time. Zero while the clock is in doubt, and after the node has stopped.
    pub fn certain_time(&self) -> Time {
        self.clock_state().map_or(Time::ZERO, |clocks| clocks.certain_time())
    }

    /// The clocks of the node. `None` after it has stopped.
    pub fn clocks(&self) -> Option<NodeClocks> {
        self.clock_state().map(NodeClocks::from)
    }

    /// The doubt about the clock, if there is one.
    pub fn clock_doubt(&self) -> Option<ClockDoubt> {
        self.clock_state()?.doubt
    }

    /// Whether the validator signs nothing, because its clock is in doubt.
    pub fn is_held_by_clock(&self) -> bool {
        self.clock_state().is_some_and(|clocks| clocks.is_held)
    }

    /// Trusts the system clock, if it is near the time that the owner has `seen`. Blocks.
    pub fn accept_clock(&self, seen: Time) -> Option<NodeClocks> {
        self.api.get()?.upgrade()?.wall.accept(seen).map(NodeClocks::from)
    }

    /// Ends a doubt if `time`, which the system clock of a member shows, agrees with this clock.
    pub fn compare_with_member(&self, time: Time) {
        if let Some(api) = self.api.get().and_then(Weak::upgrade) {
            api.wall.compare_with_member(time);
        }
    }

    /// The time of the node, for the header `Date`.
    pub fn date_header(&self) -> Option<HeaderValue> {
        self.api.get()?.upgrade()?.date_header().try_into().ok()
    }

    fn clock_state(&self) -> Option<ClockState> {
        Some(self.api.get()?.upgrade()?.wall.read())
    }

    /// Keeps the network at its usual rate for some seconds.
    pub fn wake(&self) {
        if let Some(api) = self.api.get().and_then(Weak::upgrade) {
            api.wake();
        }
    }

    /// Ends a rest, and waits briefly until the newest commit has the present time. At rest, the
    /// ledger time lags by up to 40 s.
    pub async fn await_current_time(&self) {
        if let Some(api) = self.api.get().and_then(Weak::upgrade) {
            api.await_current_time().await;
        }
    }

    /// Completes at the first commit after this call.
    pub fn next_commit(&self) -> impl Future<Output = ()> + use<> {
        self.next_change(|status| status.anchor.index)
    }

    /// Completes once the node has other peers than at this call.
    pub fn next_change_of_peers(&self) -> impl Future<Output = ()> + use<> {
        self.next_change(|status| Vec::from_iter(status.peers.iter().map(|peer| peer.id)))
    }

    /// Never completes after the node has stopped.
    fn next_change<T: PartialEq>(
        &self,
        part: fn(&Status) -> T,
    ) -> impl Future<Output = ()> + use<T> {
        let status = self.api.get().and_then(Weak::upgrade).map(|api| api.status.clone());
        let before = status.as_ref().map(|status| part(&status.borrow()));
        async move {
            if let Some((mut status, before)) = status.zip(before)
                && status.wait_for(|status| part(status) != before).await.is_ok()
            {
                return;
            }
            std::future::pending().await
        }
    }

    /// Checks the reader token or the grant token of a request; `None` if the request has none.
    /// The error is the node's answer to that token.
    pub fn check_token(
        &self,
        request: &Request,
    ) -> Option<impl Future<Output = Result<TokenReach, Response>> + use<>> {
        let token = presented_token(request)?;
        let api = self.api.get().and_then(Weak::upgrade);
        Some(async move {
            let api = api.ok_or_else(|| Problem::stopping().into_response())?;
            let reader = identify(&api, Some(&token)).await;
            reader.require_token().map_err(Problem::into_response)?;
            Ok(if reader.reads_all() { TokenReach::All } else { TokenReach::Streams })
        })
    }

    /// The readings outside the ledger that the token of a request opens, as in `/query`. `None`
    /// if the request has no token.
    pub fn token_rights(
        &self,
        request: &Request,
    ) -> Option<impl Future<Output = ReadRights> + use<>> {
        let token = presented_token(request)?;
        let api = self.api.get().and_then(Weak::upgrade);
        Some(async move {
            let Some(api) = api else { return ReadRights::default() };
            match identify(&api, Some(&token)).await {
                reader @ Reader::Token { .. } => reader.local_rights(),
                Reader::Unrestricted | Reader::Grant(_) | Reader::Unknown(_) => {
                    ReadRights::default()
                }
            }
        })
    }

    /// Returns the last use of each reader token that was used since the previous call.
    pub fn take_token_uses(&self) -> BTreeMap<String, Time> {
        let Some(api) = self.api.get().and_then(Weak::upgrade) else { return BTreeMap::new() };
        std::mem::take(&mut api.authenticator.uses.lock())
    }

    /// Whether `account` has an offer on the ledger, or a buyer with an open channel.
    pub async fn sells(&self, account: Address) -> bool {
        let Some(api) = self.api.get().and_then(Weak::upgrade) else { return false };
        let found = api.read(move |store| visitors::sells(Archive::new(store), &account));
        found.await.unwrap_or(false)
    }

    /// The running and the ended counts of `owners` and of their devices. `None` if the store
    /// cannot be read.
    pub async fn counts_with_devices(&self, owners: Vec<Address>) -> Option<Vec<CountedStream>> {
        let api = self.api.get()?.upgrade()?;
        let found = api.read(move |store| {
            let archive = Archive::new(store);
            let devices = owners.iter().flat_map(|it| all_devices(archive, it));
            let issuers = BTreeSet::from_iter(devices.chain(owners.iter().copied()));
            let first = (StreamId::ZERO, BodyId::ZERO);
            issuers.into_iter().flat_map(|issuer| archive.counts(issuer, first)).collect()
        });
        found.await.ok()
    }

    /// The ids of the Grants by `giver` and of the requests to it. `None` if the store cannot be
    /// read.
    pub async fn grant_ids_by(&self, giver: Address) -> Option<Vec<BodyId>> {
        self.api.get()?.upgrade()?.grant_ids_by(giver).await.ok()
    }

    /// The Grants and requests with these ids, unless they are void or over. `None` if the store
    /// cannot be read.
    pub async fn valid_grants(&self, ids: Vec<BodyId>) -> Option<Vec<Grant>> {
        self.api.get()?.upgrade()?.valid_grants(ids).await.ok()
    }

    /// The published name of each of `devices` that has one. `None` if the store cannot be read.
    pub async fn published_names(
        &self,
        devices: Vec<Address>,
    ) -> Option<BTreeMap<Address, String>> {
        self.api.get()?.upgrade()?.published_names(devices).await.ok()
    }

    /// The ledger position of each body. `None` if the store cannot be read.
    pub async fn body_positions(&self, bodies: BTreeSet<BodyId>) -> Option<Vec<BodyPosition>> {
        self.api.get()?.upgrade()?.body_positions(bodies).await.ok()
    }

    /// The oldest commit that the node has kept or fetched. `None` if the store cannot be read.
    pub async fn oldest_commit(&self) -> Option<u64> {
        let api = self.api.get()?.upgrade()?;
        api.read(|store| Archive::new(store).lowest().0).await.ok()
    }

    /// Admits only `nodes` as peers, and disconnects all others. No limit and no ban keeps the
    /// nodes of `links` out.
    pub fn admit_only(&self, nodes: BTreeSet<NodeId>, links: BTreeSet<NodeId>) {
        if let Some(net) = self.net.upgrade() {
            net.admit_with_fixed(nodes, links);
        }
    }

    /// Lets the validator end its epoch for a committee with `successor`, although no node has that
    /// key yet. The caller then restarts the node with that key. Only the first call has an effect.
    pub fn hand_over_to(&self, successor: NodeId) {
        self.successor.get_or_init(|| successor);
    }

    /// The remote address of each peer.
    pub fn peers(&self) -> BTreeMap<NodeId, SocketAddr> {
        self.net.upgrade().map(|net| net.remotes()).unwrap_or_default()
    }

    /// Tries once to make `target` a peer.
    pub async fn dial(&self, target: PeerAddress) {
        if let Some(dialled) = self.net.upgrade().map(|net| net.dial(target)) {
            dialled.await;
        }
    }

    /// Opens a connection of the protocol `alpn` to `target`, under the key of the node.
    pub async fn call(&self, target: PeerAddress, alpn: &'static [u8]) -> Option<Connection> {
        let dialled = self.net.upgrade()?.dial_alpn(target, alpn);
        let log = |error: &_| tracing::debug!(address = %target.address, %error, "call failed");
        dialled.await.inspect_err(log).ok()
    }
}

fn all_devices(archive: Archive<'_>, owner: &Address) -> Vec<Address> {
    let mut all = Vec::new();
    loop {
        let page = archive.devices_of(owner, all.last().copied(), DEVICES_PER_PAGE);
        if page.is_empty() {
            return all;
        }
        all.extend(page);
    }
}
