//! Address of a target: its protocol, and the URL of each of its servers.

use data_encoding::HEXLOWER;
use percent_encoding::percent_decode_str;
use serde_json::json;
use url::{Position, Url};
use weft_core::digest::Hasher;

/// Path of a URL of Prometheus that has none.
pub(super) const REMOTE_WRITE_PATH: &str = "/api/v1/write";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Nats,
    Kafka,
    Mqtt,
    Webhook,
    Prometheus,
}

pub(super) struct TargetAddress {
    pub(super) protocol: Protocol,
    pub(super) is_tls: bool,
    /// URL of the first server, with user and path.
    pub(super) url: Url,
    /// URLs of all servers.
    servers: Vec<Url>,
    default_port: u16,
}

impl TargetAddress {
    /// Parses a URL. For brokers, commas separate hosts, and each host can repeat the scheme.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (scheme, rest) = text.trim().split_once("://")?;
        let (protocol, is_tls, default_port) = match scheme.to_lowercase().as_str() {
            "nats" => (Protocol::Nats, false, 4222),
            "nats+tls" => (Protocol::Nats, true, 4222),
            "kafka" => (Protocol::Kafka, false, 9092),
            "kafka+tls" | "kafka+ssl" => (Protocol::Kafka, true, 9092),
            "mqtt" => (Protocol::Mqtt, false, 1883),
            "mqtts" => (Protocol::Mqtt, true, 8883),
            "http" => (Protocol::Webhook, false, 80),
            "https" => (Protocol::Webhook, true, 443),
            "prometheus+http" => (Protocol::Prometheus, false, 80),
            "prometheus+https" => (Protocol::Prometheus, true, 443),
            _ => return None,
        };
        let parse = |text: &str| {
            let url = Url::parse(text).ok().filter(|url| url.password().is_none())?;
            (!url.host_str()?.contains(',')).then_some(url)
        };
        let servers = if matches!(protocol, Protocol::Webhook | Protocol::Prometheus) {
            vec![parse(text)?]
        } else {
            let rest = rest.replace(&format!("{scheme}://"), "");
            if rest.contains("://") {
                return None;
            }
            let (hosts, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
            let server = |host: &str| parse(&format!("{scheme}://{}{path}", host.trim()));
            hosts.split(',').map(server).collect::<Option<_>>()?
        };
        Some(Self { protocol, is_tls, url: servers.first()?.clone(), servers, default_port })
    }

    /// Host and port of each server. An IPv6 address has brackets.
    pub(super) fn hosts(&self) -> impl Iterator<Item = (&str, u16)> {
        let port = |url: &Url| url.port().unwrap_or(self.default_port);
        self.servers.iter().map(move |url| (url.host_str().unwrap_or_default(), port(url)))
    }

    /// The URL without credentials.
    pub(super) fn name(&self) -> String {
        let hosts = self.servers.iter().map(|url| &url[Position::BeforeHost..Position::AfterPort]);
        format!("{}://{}{}", self.url.scheme(), Vec::from_iter(hosts).join(","), self.public_path())
    }

    /// Whether `name` is this target, possibly before it got TLS or other servers.
    pub(super) fn is_named(&self, name: &str) -> bool {
        Self::parse(name).is_some_and(|other| {
            (self.protocol, self.public_path()) == (other.protocol, other.public_path())
                && self.hosts().any(|own| other.hosts().any(|host| host == own))
        })
    }

    /// A digest of the parts of the URL that select a receiver, and that [`Self::name`] omits.
    pub(super) fn private_digest(&self) -> String {
        let path = if self.protocol == Protocol::Webhook { self.url.path() } else { "" };
        let mut query = Vec::from_iter(self.url.query_pairs());
        query.sort();
        let parts = json!([percent_decode_str(path.trim_matches('/')).decode_utf8_lossy(), query]);
        let digest = Hasher::personal(b"weft.url").chain(parts.to_string().as_bytes()).finish();
        HEXLOWER.encode(digest.split_at(8).0)
    }

    /// The path of a webhook can be a secret.
    fn public_path(&self) -> &str {
        match (self.protocol, self.url.path()) {
            (Protocol::Webhook, _) => "",
            (Protocol::Prometheus, "" | "/") => REMOTE_WRITE_PATH,
            (_, path) => path,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_spellings_of_a_list_name_the_same_servers() {
        for text in [
            "nats://user@a,[::1]:5/site",
            "nats://user@a:4222, [::1]:5/site",
            "NATS://user@a,NATS://user@[::1]:5/site",
        ] {
            let address = TargetAddress::parse(text).unwrap();
            assert_eq!(Vec::from_iter(address.hosts()), [("a", 4222), ("[::1]", 5)], "{text}");
            assert_eq!((address.url.username(), address.url.path()), ("user", "/site"));
        }
        for text in ["nats://a,", "nats://a,mqtt://b", "nats://a,nats://u:p@b", "https://a,b/"] {
            assert!(TargetAddress::parse(text).is_none(), "{text}");
        }
    }

    #[test]
    fn path_and_query_select_a_receiver_whatever_their_spelling() {
        let digest = |url: &str| TargetAddress::parse(url).unwrap().private_digest();
        let first = digest("http://a/hook/ä?site=1&to=b");
        assert_eq!(digest("https://user@a/hook/%C3%A4/?to=b&site=1"), first);
        for other in ["http://a/hook/a?site=1&to=b", "http://a/hook/ä?site=2&to=b", "http://a/"] {
            assert_ne!(digest(other), first, "{other}");
        }
        assert_ne!(digest("prometheus+http://a/w?db=1"), digest("prometheus+http://a/w?db=2"));
    }

    #[test]
    fn a_target_stays_the_same_with_tls_and_further_servers() {
        let address = TargetAddress::parse("kafka+tls://user@a:1,b/topic").unwrap();
        assert_eq!(address.name(), "kafka+tls://a:1,b/topic");
        assert!(address.is_named(&address.name()) && address.is_named("kafka://b:9092/topic"));
        for other in ["kafka://a:1/other", "kafka://a:2/topic", "nats://a:1/topic"] {
            assert!(!address.is_named(other), "{other}");
        }
        let short = TargetAddress::parse("prometheus+http://a").unwrap();
        assert!(short.is_named("prometheus+http://a/api/v1/write"));
    }
}
