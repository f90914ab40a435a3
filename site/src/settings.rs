//! Settings of a site: `site.toml`, and the settings of node and gateway that follow from it.
//!
//! Invariant: a port stays once it is chosen, because sensors and partners have it.

use std::{
    collections::BTreeMap,
    net::Ipv4Addr,
    ops::RangeInclusive,
    path::{self, Path},
};

use serde::{Deserialize, Serialize};
use weft_api::Currency;
use weft_gateway::config::ProofInterval;
use weft_node::{
    Setting,
    config::{self, ByteSize, Readers},
};
use weft_sdk::Error;
use weft_site_api::{api::SitePorts, code::is_host};

use crate::{
    access::{
        local::{self, LocalNetwork},
        plain::{self, Openings},
    },
    folder::{Folder, read_optional, write_secret},
    public_url::{self, PublicUrl},
    received,
    sockets::{Transport, everywhere},
    tls,
};

const FORMAT: u32 = 1;

const DEFAULT_PORTS: SitePorts = SitePorts {
    http: 4880,
    https: 4883,
    mqtt: 1883,
    mqtts: 8883,
    coap: 5683,
    peers: 4882,
    readers: 4884,
    buyers: None,
};

/// The default ports for peers, HTTPS, readers and buyers. Routers forward them with one rule.
const OUTSIDE_PORTS: RangeInclusive<u16> = 4882..=4885;

/// The node of a site shares its machine, and sees little traffic.
const NODE_CACHE_BYTES: u64 = 16 << 20;
const NODE_LIVE_BYTES: u64 = 128 << 20;

/// Limit of the node's expanded keys, in bytes: those of 100 frequent signers. Each claim of a
/// device brings a key of 20 KiB that never signs again.
const NODE_KEY_BYTES: u64 = 2 << 20;

/// Settings that follow from the folder and the ports, or that keep readings from strangers.
const FIXED: [&str; 17] = [
    "node.node.data_dir",
    "node.node.key_file",
    "node.node.genesis_file",
    "node.api.listen",
    "node.api.readers",
    "node.p2p.listen",
    "node.p2p.listed_only",
    "gateway.gateway.data_dir",
    "gateway.gateway.key_file",
    "gateway.gateway.devices_file",
    "gateway.gateway.node",
    "gateway.mqtt.listen",
    "gateway.mqtt.tls_listen",
    "gateway.http.listen",
    "gateway.http.tls_listen",
    "gateway.coap.listen",
    "gateway.queue.seal",
];

/// Settings that name a file outside of the site's own ones.
const FILES: [&str; 5] = [
    "gateway.gateway.ca_file",
    "gateway.tls.certificate_file",
    "gateway.tls.key_file",
    "node.tls.certificate_file",
    "node.tls.key_file",
];

/// Content of `site.toml`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SiteSettings {
    format: u32,
    pub name: String,
    /// Whether the first start has created all files. After that, none is created again.
    pub(crate) is_created: bool,
    /// The ticket of a first start that has not ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) joining: Option<String>,
    /// The name or address at which partners reach the site, in place of its own addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    pub ports: SitePorts,
    /// Changed settings of the parts, as `node.SECTION.KEY` or `gateway.SECTION.KEY`.
    #[serde(default)]
    set: BTreeMap<String, String>,
}

impl SiteSettings {
    /// The settings of a new site. Each port is its default if that is free. `port` moves those
    /// ports that no sensor knows by default.
    pub(crate) fn new(name: String, port: Option<u16>) -> Self {
        let mut wanted = DEFAULT_PORTS;
        if let Some(http) = port.filter(|port| *port != wanted.http) {
            let after = |offset| http.saturating_add(offset);
            wanted =
                SitePorts { http, peers: after(1), https: after(3), readers: after(4), ..wanted };
        }
        // The rule for another site of this machine must not expose the plain port.
        let is_private =
            |port: &u16| !OUTSIDE_PORTS.contains(port) && Transport::Tcp.is_free(*port);
        let http = port.or_else(|| (wanted.http..=u16::MAX).find(is_private));
        let http = http.unwrap_or(wanted.http);
        let mut taken = vec![http];
        let mut choose = |wanted: u16, transport: Transport| {
            let free =
                (wanted..=u16::MAX).find(|port| !taken.contains(port) && transport.is_free(*port));
            taken.extend(free);
            free.unwrap_or(wanted)
        };
        let ports = SitePorts {
            http,
            https: choose(wanted.https, Transport::Tcp),
            readers: choose(wanted.readers, Transport::Udp),
            peers: choose(wanted.peers, Transport::Udp),
            mqtt: choose(wanted.mqtt, Transport::Tcp),
            mqtts: choose(wanted.mqtts, Transport::Tcp),
            coap: choose(wanted.coap, Transport::Udp),
            buyers: None,
        };
        let set = BTreeMap::new();
        Self { format: FORMAT, name, is_created: false, joining: None, host: None, ports, set }
    }

    /// Reads the file of `folder`; `None` if the folder has no site.
    pub fn load(folder: &Folder) -> Result<Option<Self>, Error> {
        let path = folder.settings();
        let Some(text) = read_optional(&path)? else { return Ok(None) };
        let invalid = |cause: &str| {
            Error::usage(format!("cannot read {}: {cause}", path.display()))
                .next("correct the file, or restore a backup")
        };
        let table: toml::Table = toml::from_str(&text).map_err(|it| invalid(it.message()))?;
        if table.get("format").and_then(toml::Value::as_integer) > Some(FORMAT.into()) {
            return Err(invalid("a later version wrote it").next("install that version of weft"));
        }
        table.try_into().map(Some).map_err(|error: toml::de::Error| invalid(error.message()))
    }

    pub(crate) fn store(&self, folder: &Folder) -> Result<(), Error> {
        let text = toml::to_string_pretty(self).map_err(Error::failed)?;
        let head = "# Settings of a site. `weft up --set KEY=VALUE` changes them.\n\n";
        write_secret(&folder.settings(), &format!("{head}{text}"))
    }

    /// The port for buyers. The first call for a site stores a free one after that for readers.
    pub(crate) fn keep_buyers_port(folder: &Folder) -> Result<u16, Error> {
        let mut settings = Self::load(folder)?.ok_or_else(|| Error::failed("site.toml is gone"))?;
        if let Some(port) = settings.ports.buyers {
            return Ok(port);
        }
        let mut later = (settings.ports.readers..=u16::MAX).skip(1);
        let port = later
            .find(|port| Transport::Tcp.is_free(*port) && Transport::Udp.is_free(*port))
            .ok_or_else(|| {
                Error::failed("found no free port for buyers")
                    .next("choose one with `weft up --set ports.buyers=PORT`")
            })?;
        settings.ports.buyers = Some(port);
        settings.store(folder).map(|()| port)
    }

    /// Notes on the default ports that another program had at the first start.
    pub(crate) fn moved_ports(&self) -> Vec<String> {
        let ports = [("MQTT", DEFAULT_PORTS.mqtt, self.ports.mqtt)];
        let moved = ports.into_iter().filter(|(_, default, port)| default != port);
        let note = |(what, default, port)| {
            format!(
                "note: another program has port {default}, so {what} has port {port} from now on"
            )
        };
        moved.map(note).collect()
    }

    /// Applies `--set KEY=VALUE`. An empty value brings the default of a part back.
    pub(crate) fn change(&mut self, key: &str, value: &str) -> Result<(), Error> {
        let ports = &mut self.ports;
        let port = match key.strip_prefix("ports.") {
            Some("http") => &mut ports.http,
            Some("https") => &mut ports.https,
            Some("mqtt") => &mut ports.mqtt,
            Some("mqtts") => &mut ports.mqtts,
            Some("coap") => &mut ports.coap,
            Some("peers") => &mut ports.peers,
            Some("readers") => &mut ports.readers,
            Some("buyers") => ports.buyers.insert(0),
            _ => return self.change_part(key, value),
        };
        let parsed = value.trim().parse().ok().filter(|port| *port != 0);
        *port = parsed.ok_or_else(|| {
            Error::usage(format!("invalid port {value:?} for {key}")).next("write 1 to 65535")
        })?;
        Ok(())
    }

    /// Takes over the texts of an inviting site about the base unit, where this site has none.
    pub(crate) fn adopt_currency(&mut self, currency: Currency) {
        let Currency { name, how_to_get, .. } = currency.checked();
        for (key, text) in [("node.currency.name", name), ("node.currency.how_to_get", how_to_get)]
        {
            if let Some(text) = text {
                self.set.entry(key.to_owned()).or_insert(text);
            }
        }
    }

    fn change_part(&mut self, key: &str, value: &str) -> Result<(), Error> {
        let is_of_part = key.starts_with("node.") || key.starts_with("gateway.");
        let is_of_site =
            [local::SETTING, plain::SETTING, public_url::SETTING, received::LIMIT_SETTING]
                .contains(&key);
        if !(is_of_part || is_of_site) || FIXED.contains(&key) {
            return Err(Error::usage(format!("a site has no setting {key} to change")).next(
                "write ports.NAME with http, https, mqtt, mqtts, coap, peers, readers or buyers, \
                 public_url, access.local, access.plain, shared.disk_max, or a setting of a part, \
                 such as gateway.queue.proof_interval",
            ));
        }
        match value {
            "" => self.set.remove(key),
            _ if key == public_url::SETTING => {
                self.set.insert(key.to_owned(), value.parse::<PublicUrl>()?.to_string())
            }
            // The next start can have another working directory.
            _ if FILES.contains(&key) => {
                let path = path::absolute(value).map_err(invalid_part)?;
                self.set.insert(key.to_owned(), path.display().to_string())
            }
            _ => self.set.insert(key.to_owned(), value.to_owned()),
        };
        Ok(())
    }

    /// The value that `--set` has given to a setting of a part.
    pub(crate) fn value_of(&self, key: &str) -> Option<&str> {
        self.set.get(key).map(String::as_str)
    }

    /// Each setting that names a file, with that file.
    pub(crate) fn files(&self) -> impl Iterator<Item = (&'static str, &Path)> {
        FILES.into_iter().filter_map(|key| Some((key, Path::new(self.value_of(key)?))))
    }

    pub(crate) fn has_port(&self, transport: Transport, port: u16) -> bool {
        listeners(self.ports).iter().any(|it| (it.1, it.2) == (transport, port))
    }

    pub(crate) fn check(&self, folder: &Folder) -> Result<(), Error> {
        weft_text::labels::parse_name(&self.name)
            .map_err(|cause| Error::usage(format!("invalid name of the site: {cause}")))?;
        if let Some(host) = self.host.as_deref().filter(|host| !is_host(host)) {
            return Err(Error::usage(format!("invalid host {host:?}"))
                .next("write a name or an IP address, without a scheme and a port"));
        }
        if let Some(key) = self.set.keys().find(|key| FIXED.contains(&key.as_str())) {
            return Err(Error::usage(format!("a site chooses {key} by itself"))
                .next(format!("remove it from {}", folder.settings().display())));
        }
        self.value_of(public_url::SETTING).map(str::parse::<PublicUrl>).transpose()?;
        self.local_network()?;
        self.plain_openings()?;
        self.shared_limit()?;
        self.node(folder)?;
        self.gateway(folder).map(drop)
    }

    /// [`Self::check`] refuses an invalid value.
    pub(crate) fn public_url(&self) -> Option<PublicUrl> {
        self.value_of(public_url::SETTING)?.parse().ok()
    }

    /// The size of all copies of shared devices.
    pub(crate) fn shared_limit(&self) -> Result<ByteSize, Error> {
        let key = received::LIMIT_SETTING;
        let Some(value) = self.value_of(key) else { return Ok(received::LIMIT_DEFAULT) };
        let limit = value.parse::<ByteSize>().ok().filter(|limit| limit.0 >= 1_000_000);
        limit.ok_or_else(|| {
            Error::usage(format!("invalid size {value:?} for {key}"))
                .next("write at least 1MB, such as 10GB")
        })
    }

    pub(crate) fn local_network(&self) -> Result<LocalNetwork, Error> {
        let given = self.value_of(local::SETTING).map(str::parse::<LocalNetwork>).transpose()?;
        let network = given.unwrap_or_else(LocalNetwork::private);
        Ok(if self.public_url().is_some() { network.only_listed() } else { network })
    }

    pub(crate) fn plain_openings(&self) -> Result<Openings, Error> {
        self.value_of(plain::SETTING).unwrap_or_default().parse()
    }

    /// The note of each start about the public URL and its effect.
    pub(crate) fn public_url_note(&self) -> Option<String> {
        let url = self.public_url()?;
        let local = if self.local_network().ok()?.is_empty() {
            "nobody counts as local, and /metrics needs a token; list your network with \
             --set access.local=192.168.1.0/24"
        } else {
            "only the listed networks of access.local count as local"
        };
        Some(format!("note: links name {url}. A proxy can hide its visitors, so {local}"))
    }

    /// Refuses a port that differs from `before`, unless this stopped site can listen on it.
    pub(crate) fn check_ports(&self, before: Option<&Self>) -> Result<(), Error> {
        let ports = listeners(self.ports);
        let before = before.map(|before| listeners(before.ports));
        for &(name, transport, port) in &ports {
            if before.as_ref().is_some_and(|before| before.contains(&(name, transport, port))) {
                continue;
            }
            let twin = ports.iter().find(|it| it.0 != name && (it.1, it.2) == (transport, port));
            let user = match twin {
                Some((other, ..)) => format!("ports.{other} of this site"),
                None if transport.is_free(port) => continue,
                None => "another program, or only root can use it".to_owned(),
            };
            return Err(Error::usage(format!("port {port} for {name} is in use by {user}"))
                .next(format!("choose another port with --set ports.{name}=PORT")));
        }
        Ok(())
    }

    /// The settings of the node. Its own port is for this process; the front serves all others.
    pub(crate) fn node(&self, folder: &Folder) -> Result<weft_node::Config, Error> {
        let defaults = [
            Setting::new("api.open_offers", "true".to_owned()),
            Setting::new("currency.seller", self.name.clone()),
            Setting::new("store.cache_bytes", NODE_CACHE_BYTES.to_string()),
            Setting::new("ingest.expanded_key_bytes", NODE_KEY_BYTES.to_string()),
            Setting::new("machine.live_bytes", NODE_LIVE_BYTES.to_string()),
        ];
        let given = [&defaults[..], &self.of_part("node.")].concat();
        let mut node = weft_node::Config::load(None, [], &given).map_err(invalid_part)?;
        node.node.data_dir = folder.node();
        node.node.key_file = folder.node_key();
        node.node.genesis_file = folder.genesis();
        node.api.listen = (Ipv4Addr::LOCALHOST, 0).into();
        node.api.readers = Readers::Tokens;
        node.p2p.listen = everywhere(self.ports.peers);
        node.p2p.listed_only = true;
        Ok(node)
    }

    /// The settings of the gateway, without the address of its node.
    pub(crate) fn gateway(&self, folder: &Folder) -> Result<weft_gateway::Config, Error> {
        let defaults = [Setting::new("queue.proof_interval", String::from(ProofInterval::MINUTE))];
        let given = [&defaults[..], &self.of_part("gateway.")].concat();
        let gateway = config::load::<weft_gateway::Config>(None, "WEFT_GATEWAY_", [], &given);
        let mut gateway = gateway.map_err(invalid_part)?;
        let limits = gateway.check();
        limits.map_err(|(key, actual, rule)| {
            invalid_part(format!("{key} is {actual}, but {rule}"))
        })?;
        gateway.gateway.data_dir = folder.gateway();
        gateway.gateway.key_file = folder.gateway_key();
        gateway.gateway.devices_file = folder.registry();
        gateway.mqtt.listen = everywhere(self.ports.mqtt);
        gateway.mqtt.tls_listen = everywhere(self.ports.mqtts);
        gateway.http.listen = everywhere(self.ports.http);
        gateway.http.tls_listen = everywhere(self.ports.https);
        gateway.coap.listen = everywhere(self.ports.coap);
        if !gateway.tls.is_on() {
            gateway.tls.certificate_file = folder.tls(tls::CERTIFICATE);
            gateway.tls.key_file = folder.tls(tls::KEY);
        }
        Ok(gateway)
    }

    fn of_part(&self, prefix: &str) -> Vec<Setting> {
        let setting = |(key, value): (&String, &String)| {
            Some(Setting::new(key.strip_prefix(prefix)?, value.clone()))
        };
        self.set.iter().filter_map(setting).collect()
    }
}

fn invalid_part(cause: impl std::fmt::Display) -> Error {
    Error::usage(cause).next("correct the value with --set KEY=VALUE; --set KEY= removes a setting")
}

fn listeners(ports: SitePorts) -> Vec<(&'static str, Transport, u16)> {
    let mut all = vec![
        ("http", Transport::Tcp, ports.http),
        ("https", Transport::Tcp, ports.https),
        ("mqtt", Transport::Tcp, ports.mqtt),
        ("mqtts", Transport::Tcp, ports.mqtts),
        ("coap", Transport::Udp, ports.coap),
        ("peers", Transport::Udp, ports.peers),
        ("readers", Transport::Udp, ports.readers),
    ];
    if let Some(port) = ports.buyers {
        all.extend([("buyers", Transport::Udp, port), ("buyers", Transport::Tcp, port)]);
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_a_public_url_only_listed_networks_are_local() {
        let network = |text: &str| text.parse::<LocalNetwork>().unwrap();
        for (listed, expected) in [
            ("", "none"),
            ("private", "none"),
            ("private,192.168.1.0/24", "192.168.1.0/24"),
            ("all", "all"),
        ] {
            let mut settings = SiteSettings::new("farm".to_owned(), None);
            settings.change(local::SETTING, listed).unwrap();
            let before = settings.local_network().unwrap();
            settings.change(public_url::SETTING, "farm.example.org").unwrap();
            assert_eq!(settings.local_network().unwrap(), network(expected), "{listed}");
            settings.change(public_url::SETTING, "").unwrap();
            assert_eq!(settings.local_network().unwrap(), before, "{listed}");
        }
    }

    #[test]
    fn the_released_sample_is_read() {
        let samples = concat!(env!("CARGO_MANIFEST_DIR"), "/../testing/compat/files");
        let folder = Folder::at(samples.as_ref()).unwrap();
        let settings = SiteSettings::load(&folder).unwrap().unwrap();
        settings.check(&folder).unwrap();
        assert!(settings.is_created && settings.name == "farm");
        assert_eq!(settings.host.as_deref(), Some("farm.example.org"));
        assert_eq!(settings.ports, SitePorts { mqtt: 1884, peers: 4810, ..DEFAULT_PORTS });
        let disk_max = settings.node(&folder).unwrap().node.disk_max;
        assert_eq!(disk_max, Some(ByteSize(2_000_000_000)));
    }
}
