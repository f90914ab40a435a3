//! Gateway of `weft dev`, with a demo device.
//!
//! The gateway listens on its default ports if they are free and the network uses its default ports
//! as well. A second local network always takes random ports, so two networks that start at the
//! same time do not compete for the defaults. The folder keeps those ports, because sensors have
//! them in their settings.
//!
//! The token of the device is stored in the folder, because the registry holds only hashes.

use std::{env, net::SocketAddr, path::Path, sync::Arc};

use weft_api::NodeClient;
use weft_core::keys::Scheme;
use weft_gateway::{Addresses, Config, Gateway};
use weft_keys::Seed;
use weft_node::Node;
use weft_registry::{ACCOUNT_FILE, Device, READER_KEYS_FOLDER, Registrar, Token};
use weft_site::{Announcement, Folder, Role, Site, SitePlan};
use weft_text::files::{is_taken, replace_private_file};

use super::reach::Reach;
use crate::{
    failure::Failure,
    network::Network,
    output::Output,
    ports::{is_tcp_free, is_udp_free, loopback},
    service::gateway,
    target::API_PORT,
};

/// Files and folders of the gateway in the folder of the network.
pub(super) const NAMES: [&str; 23] = [
    SITE_FOLDER,
    "gateway",
    "gateway.key",
    ACCOUNT_FILE,
    "gateway.url",
    weft_gateway::GatewayFiles::LIST,
    "devices.toml",
    "devices.toml.lock",
    "devices.toml.new",
    "claimed.toml",
    "commands.toml",
    "inputs.toml",
    "profiles.toml",
    "reports.toml",
    "retention.toml",
    "operator.token",
    "private.toml",
    "private.toml.new",
    "trace.toml",
    "trace.toml.new",
    READER_KEYS_FOLDER,
    TOKEN_FILE,
    PORTS_FILE,
];

/// Folder with the login of the site.
const SITE_FOLDER: &str = "site";

/// File with the ports of the last run: MQTT, HTTP and CoAP.
const PORTS_FILE: &str = "gateway-ports.txt";

/// File with the token of the demo device.
const TOKEN_FILE: &str = "thermo-1.token";

/// Name of the demo device.
pub(super) const DEVICE: &str = "thermo-1";

/// A running gateway with its demo device.
pub(super) struct DemoGateway {
    server: Gateway,
    token: String,
    /// Address of the explorer page with the stream of the device.
    page: String,
    /// The link that logs in to the console.
    pub(super) console: String,
    site: Arc<Site>,
    _announcement: Announcement,
}

impl DemoGateway {
    /// Starts a gateway that posts through `node`, the client of `home`. Both form a site.
    pub(super) async fn open(
        network: &Network,
        home: &Node,
        node: &NodeClient,
        reach: Reach,
        output: Output,
    ) -> Result<Self, Failure> {
        let mut config = Config::default();
        let files = &mut config.gateway;
        files.data_dir = network.dir().join("gateway");
        files.key_file = network.dir().join("gateway.key");
        files.devices_file = network.dir().join("devices.toml");
        node.url().clone_into(&mut files.node);
        let first = network.members.first();
        let is_usual = first.is_some_and(|member| member.ports.api == API_PORT);
        let ports_file = network.dir().join(PORTS_FILE);
        let kept = weft_durable::read_text(&ports_file).unwrap_or_default();
        let mut kept = parse_ports(&kept);
        let mut select = |default: SocketAddr, is_free: fn(SocketAddr) -> bool| {
            let other = kept.next().flatten().filter(|port| *port != default.port());
            let mut wanted = is_usual.then_some(default.port()).into_iter().chain(other);
            // Some systems let a socket on all interfaces share its port with one on loopback.
            let free = wanted.find(|port| is_free(loopback(*port)) && is_free(reach.listen(*port)));
            reach.listen(free.unwrap_or(0))
        };
        config.mqtt.listen = select(config.mqtt.listen, is_tcp_free);
        config.http.listen = select(config.http.listen, is_tcp_free);
        config.coap.listen = select(config.coap.listen, is_udp_free);
        let token = register(&config.gateway.devices_file, &network.dir().join(TOKEN_FILE))?;
        let page = format!("{}/#/stream/{DEVICE}%2Ftemp", node.url());
        let site = Site::new(site_plan(network, &config)?, home)?;
        let server = gateway::open(config, site.host(), Arc::default(), output).await?;
        site.attach(home, &server);
        let announcement = site.announce()?;
        let Addresses { mqtt, http, coap, .. } = server.addresses();
        let ports = format!("{} {} {}\n", mqtt.port(), http.port(), coap.port());
        replace_private_file(&ports_file, &ports)?;
        let console = site.issue_console_links()?.swap_remove(0);
        Ok(Self { server, token, page, console, site, _announcement: announcement })
    }

    /// Raises alarms and revokes ended shares, until the future is dropped.
    pub(super) async fn maintain(&self) -> ! {
        tokio::select! {
            never = self.site.raise_alarms() => never,
            never = self.site.maintain() => never,
        }
    }

    pub(super) async fn shutdown(self) {
        self.site.stop_alarms().await;
        self.server.shutdown().await;
        self.site.store_last_uses();
    }

    /// The addresses for programs of this machine.
    pub(super) fn addresses(&self) -> Addresses {
        let mut addresses = self.server.addresses();
        for address in [&mut addresses.mqtt, &mut addresses.http, &mut addresses.coap] {
            *address = loopback(address.port());
        }
        addresses
    }

    /// The two commands that send a first reading.
    pub(super) fn first_try(&self) -> String {
        let token = &self.token;
        let port = self.addresses().mqtt.port();
        format!(
            "  export TOKEN={token}\n  \
             mosquitto_pub -p {port} -u {DEVICE} -P $TOKEN -t up/{DEVICE}/temp -q 1 -m 21.4\n"
        )
    }

    /// Commands to copy into another terminal.
    pub(super) fn tries(&self) -> String {
        let Addresses { mqtt, http, coap, .. } = self.addresses();
        let device = DEVICE;
        let token = self.token.as_str();
        let port = mqtt.port();
        let coap_client = coap_client();
        format!(
            "\nSend readings as a device, through the gateway:\n  export TOKEN={token}\n  \
             mosquitto_sub -p {port} -u {device} -P $TOKEN -t 'dn/{device}/#' &\n  \
             mosquitto_pub -p {port} -u {device} -P $TOKEN -t up/{device}/temp -q 1 -m 21.4\n  \
             curl -H \"Authorization: Bearer $TOKEN\" -d 21.4 http://{http}/up/{device}/temp\n  \
             {coap_client} -m post -e 21.4 \"coap://{coap}/up/{device}/temp?token=$TOKEN\"\n\
             Watch them at {}\n",
            self.page
        )
    }

    /// Addresses and credentials as JSON.
    pub(super) fn shown(&self) -> serde_json::Value {
        let mut shown = gateway::ready(self.addresses());
        if let Some(fields) = shown.as_object_mut() {
            fields.remove("event");
            fields.insert("device".to_owned(), DEVICE.into());
            fields.insert("token".to_owned(), self.token.as_str().into());
        }
        shown
    }
}

/// The site of node 0, whose owner is the first demo account.
fn site_plan(network: &Network, config: &Config) -> Result<SitePlan, Failure> {
    let gateway_key = config.gateway.key_file.clone();
    // The check comes first, because a lost key must not be replaced.
    weft_gateway::GatewayFiles::of(config).check()?;
    if !is_taken(&gateway_key) {
        Seed::generate(Scheme::MlDsa44)?.store(&gateway_key)?;
    }
    Ok(SitePlan {
        folder: Folder::at(&network.dir().join(SITE_FOLDER))?,
        role: Role::Demo,
        kind: network.genesis.kind,
        owner_key: network.dir().join("demo0.key"),
        node_key: network.key_file(0),
        gateway_key,
        registry: config.gateway.devices_file.clone(),
    })
}

/// Returns the stored token if the registry accepts it. Otherwise registers the device anew.
fn register(devices_file: &Path, token_file: &Path) -> Result<String, Failure> {
    let mut registrar = Registrar::open(devices_file)?;
    let name = DEVICE.parse().map_err(Failure::failed)?;
    if let Ok(stored) = weft_durable::read_text(token_file)
        && let Some(device) = registrar.registry.devices.get(&name)
        && device.token.matches(stored.trim().as_bytes())
    {
        return Ok(stored.trim().to_owned());
    }
    let token = Token::generate();
    let token = token.ok_or_else(|| Failure::failed("cannot get random bytes from the system"))?;
    registrar.registry.devices.insert(name, Device::new(token.hash()));
    registrar.store()?;
    replace_private_file(token_file, &format!("{}\n", token.as_str()))?;
    Ok(token.as_str().to_owned())
}

/// Name of the client of libcoap on this machine.
fn coap_client() -> &'static str {
    const DEBIAN: &str = "coap-client-notls";
    let path = env::var_os("PATH").unwrap_or_default();
    let is_debian = env::split_paths(&path).any(|folder| folder.join(DEBIAN).is_file());
    if is_debian { DEBIAN } else { "coap-client" }
}

/// The ports in the text of [`PORTS_FILE`]; `None` for an invalid one.
fn parse_ports(text: &str) -> impl Iterator<Item = Option<u16>> {
    text.split_whitespace().map(|port| port.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_released_sample_is_read() {
        let text = include_str!("../../../../testing/compat/files/gateway-ports.txt");
        assert_eq!(Vec::from_iter(parse_ports(text)), [Some(1883), Some(4880), Some(5683)]);
    }
}
