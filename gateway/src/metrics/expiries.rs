//! Gauge of expiries: the certificate of the gateway, and the Grants to its account.

use parking_lot::Mutex;
use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{family::Family, gauge::Gauge},
    registry::Registry,
};
use weft_api::expiry::{self, ExpiryKind};
use weft_core::time::Time;
use weft_tls::ServedCertificate;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ExpiryLabel {
    kind: &'static str,
}

#[derive(Default)]
pub(crate) struct Expiries {
    grants: Mutex<Vec<(ExpiryKind, Time)>>,
    gauge: Family<ExpiryLabel, Gauge>,
}

impl Expiries {
    pub(super) fn register(&self, registry: &mut Registry) {
        let help = "Time until the first certificate, membership or grant expires";
        registry.register("expiry_seconds", help, self.gauge.clone());
    }

    pub(crate) fn set_grants(&self, grants: Vec<(ExpiryKind, Time)>) {
        *self.grants.lock() = grants;
    }

    /// Sets the gauge for the network's time `now`. An anonymous caller gets no time of a Grant.
    pub(crate) fn update(
        &self,
        certificate: Option<&ServedCertificate>,
        is_anonymous: bool,
        now: Time,
    ) {
        let mut all = if is_anonymous { Vec::new() } else { self.grants.lock().clone() };
        let expiry = certificate.and_then(ServedCertificate::expiry_ms);
        all.extend(expiry.map(|at| (ExpiryKind::Certificate, Time::from_millis(at))));
        self.gauge.clear();
        for (kind, seconds) in expiry::earliest(&all, now) {
            self.gauge.get_or_create(&ExpiryLabel { kind: kind.label() }).set(seconds);
        }
    }
}
