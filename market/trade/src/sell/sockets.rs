//! Sockets of a seller: one port at which one sale, or many, serve their buyers over QUIC and HTTP.

use std::{collections::HashMap, net::SocketAddr, path::Path, sync::Arc};

use parking_lot::Mutex;
use tokio::{net::TcpListener, sync::watch, task::JoinHandle};
use weft_core::{
    address::NetworkKind,
    digest::{BodyId, NodeId},
    market::{details::OfferDetails, objects::Listing},
    tx::NetworkId,
};
use weft_net::{AlpnEndpoint, AlpnListener};
use weft_readings::SellerEndpoint;
use weft_tls::{ServedCertificate, bind_tcp};

use super::{
    service::{SellerPort, SellerRouter},
    web,
};
use crate::{
    MarketError,
    ledger::{HttpLedger, Ledger as _},
    random_secret,
};

/// The sockets of a seller. A drop closes them.
pub struct SellerSockets {
    pub(crate) ledger: Arc<HttpLedger>,
    pub(crate) offers: Arc<Offers>,
    pub(super) addresses: Vec<SocketAddr>,
    /// Buyers wait here until the first sale has started.
    guests: Mutex<Option<AlpnListener>>,
    acceptor: Mutex<Option<JoinHandle<()>>>,
    door: Option<AlpnEndpoint>,
    /// The HTTP server, which stops with the sender.
    web: Option<(watch::Sender<bool>, JoinHandle<()>)>,
}

/// The offers of a seller, for its transports.
pub(crate) struct Offers {
    pub(crate) router: SellerRouter,
    pub(crate) network: (NetworkId, NetworkKind),
    pub(crate) endpoint: NodeId,
    /// Each running offer, and whether it is priced per net reading.
    listed: Mutex<HashMap<BodyId, (Listing, bool)>>,
}

impl SellerSockets {
    /// Sockets for one sale.
    pub fn for_one(endpoint: SellerEndpoint, ledger: Arc<HttpLedger>) -> Self {
        Self::new(endpoint, ledger, SellerRouter::for_one())
    }

    /// Sockets for sales that start and stop at any time.
    pub fn for_many(endpoint: SellerEndpoint, ledger: Arc<HttpLedger>) -> Self {
        let router = SellerRouter::for_many(ledger.clone());
        Self::new(endpoint, ledger, router)
    }

    fn new(endpoint: SellerEndpoint, ledger: Arc<HttpLedger>, router: SellerRouter) -> Self {
        let SellerEndpoint { guests, endpoint, addresses, door } = endpoint;
        let network = (ledger.network(), ledger.kind());
        let offers = Arc::new(Offers { router, network, endpoint, listed: Mutex::default() });
        let guests = Mutex::new(Some(guests));
        let acceptor = Mutex::default();
        Self { ledger, offers, addresses, guests, acceptor, door, web: None }
    }

    /// The address of the QUIC socket; `None` if that belongs to a node.
    pub(super) fn local_addr(&self) -> Option<SocketAddr> {
        self.door.as_ref()?.local_addr().ok()
    }

    /// Also takes payments over HTTP at the TCP address `listen`; over HTTPS with `tls`, the PEM
    /// files of a certificate chain and of its key. `shop` gets all paths but those of the offers.
    pub fn listen_http(
        &mut self,
        listen: SocketAddr,
        tls: Option<(&Path, &Path)>,
        shop: Option<web::BuyerRoutes>,
    ) -> Result<(), MarketError> {
        let certificate = tls.map(|(chain, key)| ServedCertificate::open(chain, key)).transpose();
        let certificate =
            certificate.map_err(|error| MarketError::invalid("certificate", error))?;
        let listener = bind_tcp(listen).and_then(TcpListener::from_std);
        let listener = listener.map_err(|error| {
            MarketError::invalid("address for HTTP", format!("cannot listen on {listen}: {error}"))
        })?;
        let (stop, stopping) = watch::channel(false);
        let offers = self.offers.clone();
        let server = web::serve(listener, certificate, offers, shop, random_secret()?, stopping);
        self.web = Some((stop, tokio::spawn(server)));
        Ok(())
    }

    /// Closes the sockets, and waits until the next seller can open them.
    pub(super) async fn close(mut self) {
        if let Some((stop, server)) = self.web.take() {
            stop.send_replace(true);
            // An error means that the runtime stops.
            let _ = server.await;
        }
        if let Some(door) = self.door.take() {
            door.close().await;
        }
    }

    /// Whether an address of `listing` is one of these, so that no other seller can serve it there.
    pub(super) fn has_place_of(&self, listing: &Listing) -> bool {
        listing.offer.addresses.iter().any(|address| self.addresses.contains(address))
    }

    /// Serves the buyers of a sale.
    pub(crate) fn add(&self, port: SellerPort, listing: Listing, is_net: bool) {
        self.offers.listed.lock().insert(listing.id, (listing, is_net));
        self.offers.router.add(port);
        if let Some(guests) = self.guests.lock().take() {
            *self.acceptor.lock() = Some(tokio::spawn(accept(guests, self.offers.clone())));
        }
    }
}

impl Offers {
    /// The offer as listed at the start of its sale, with the name of its unit.
    pub(crate) fn terms(&self, offer: &BodyId) -> Option<(Listing, &'static str)> {
        let (listing, is_net) = self.listed.lock().get(offer)?.clone();
        let unit = if is_net { OfferDetails::NET_UNIT } else { listing.offer.unit.name() };
        Some((listing, unit))
    }

    pub(crate) fn remove(&self, offer: &BodyId) {
        self.listed.lock().remove(offer);
    }

    pub(crate) fn count(&self) -> usize {
        self.listed.lock().len()
    }
}

impl Drop for SellerSockets {
    fn drop(&mut self) {
        self.acceptor.lock().iter().for_each(JoinHandle::abort);
    }
}

async fn accept(mut guests: AlpnListener, offers: Arc<Offers>) {
    while let Some(guest) = guests.accept().await {
        let connection = guest.connection.clone();
        let offers = offers.clone();
        tokio::spawn(async move { offers.router.serve(connection, Box::new(guest)).await });
    }
}
