//! Plain ports: the addresses from which a site takes a token without TLS.
//!
//! Only the source address counts. A proxy that ends TLS on this machine or network therefore
//! passes, and no header can make a caller pass.
//!
//! Invariant: only a token that existed before the first start with this rule is exempt from it.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr},
    str::FromStr,
    sync::Arc,
    time::{Duration, Instant},
};

use if_addrs::IfAddr;
use ipnet::{IpNet, Ipv4Net};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use weft_gateway::hosted::PlainPorts;
use weft_registry::{DeviceName, Registry, TokenHash};
use weft_sdk::Error;

use super::local::{as_seen, is_private, list_entries, parse_network};
use crate::{
    folder::Folder,
    settings::SiteSettings,
    state_file::{State, StateFile},
};

/// The key of the setting.
pub(crate) const SETTING: &str = "access.plain";

/// The addresses of RFC 6598, which carriers and VPNs such as Tailscale use.
const SHARED_ADDRESSES: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(100, 64, 0, 0), 10);

/// Time for which the subnets of this machine count, so that a flood causes few system calls.
const SUBNETS_TIME: Duration = Duration::from_millis(200);

/// The value of [`SETTING`]: a list of `all`, `devices` and networks.
#[derive(Debug, Default)]
pub(crate) struct Openings {
    is_for_all: bool,
    is_for_devices: bool,
    networks: Vec<IpNet>,
}

/// The rule of a running site.
pub(crate) struct PlainAccess {
    openings: Openings,
    exempt: Arc<ExemptTokens>,
    /// The subnets of this machine, with the time of their reading.
    subnets: Mutex<Option<(Instant, Vec<IpNet>)>>,
}

/// Content of `plain-tokens.toml`, which is written once.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct ExemptTokens {
    is_recorded: bool,
    /// Whether devices could log in with their keys. Such a device gets a new token each day.
    has_logins: bool,
    devices: BTreeMap<DeviceName, TokenHash>,
}

impl State for ExemptTokens {}

/// Records the tokens that a site has at its first start with the rule. `earlier` has the settings
/// of its last start; `None` for a new site.
pub(crate) fn record_exempt_tokens(
    folder: &Folder,
    earlier: Option<&SiteSettings>,
) -> Result<(), Error> {
    StateFile::<ExemptTokens>::open(folder.plain_tokens())?.update(|exempt| {
        if !exempt.is_recorded
            && let Some(earlier) = earlier
        {
            exempt.has_logins = earlier.value_of("gateway.devices.owners").is_some();
            for (name, device) in Registry::load(&folder.registry())?.devices {
                exempt.devices.insert(name, device.token);
            }
        }
        exempt.is_recorded = true;
        Ok(())
    })
}

impl PlainAccess {
    pub(crate) fn open(folder: &Folder, openings: Openings) -> Result<Self, Error> {
        let exempt = StateFile::<ExemptTokens>::open(folder.plain_tokens())?.get();
        Ok(Self { openings, exempt, subnets: Mutex::default() })
    }

    /// Reads the subnets again after a moment, because a provider can change them at any time.
    fn is_in_own_subnet(&self, address: IpAddr) -> bool {
        let mut known = self.subnets.lock();
        known.take_if(|(read, _)| read.elapsed() >= SUBNETS_TIME);
        let (_, subnets) = known.get_or_insert_with(|| (Instant::now(), own_subnets()));
        subnets.iter().any(|subnet| subnet.contains(&address))
    }
}

impl PlainPorts for PlainAccess {
    fn takes_tokens(&self, from: IpAddr) -> bool {
        let from = from.to_canonical();
        is_private(from)
            || IpNet::V4(SHARED_ADDRESSES).contains(&from)
            || self.openings.is_for_all
            || self.openings.networks.iter().any(|network| network.contains(&from))
            || self.is_in_own_subnet(from)
    }

    fn takes_device_tokens(&self, from: IpAddr) -> bool {
        self.openings.is_for_devices || self.takes_tokens(from)
    }

    fn is_exempt(&self, device: &DeviceName, token: Option<&TokenHash>) -> bool {
        match token {
            Some(token) => self.exempt.devices.get(device).is_some_and(|it| it.equals(token)),
            None => self.exempt.has_logins,
        }
    }
}

impl FromStr for Openings {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let mut openings = Self::default();
        for entry in list_entries(&text.to_ascii_lowercase()) {
            match (entry, parse_network(entry)) {
                (_, Some(network)) => openings.networks.push(network),
                ("all", None) => openings.is_for_all = true,
                ("devices", None) => openings.is_for_devices = true,
                (_, None) => {
                    let cause = format!("invalid {SETTING}: {entry:?} is no network");
                    return Err(Error::usage(cause)
                        .next("write devices, all, or a list such as 198.51.100.0/24,devices"));
                }
            }
        }
        Ok(openings)
    }
}

fn own_subnets() -> Vec<IpNet> {
    let mut subnets = Vec::new();
    for interface in if_addrs::get_if_addrs().unwrap_or_default() {
        let length = match &interface.addr {
            IfAddr::V4(address) => address.prefixlen,
            IfAddr::V6(address) => address.prefixlen,
        };
        // An interface without a netmask would stand for the whole internet.
        if length > 0
            && let Ok(subnet) = IpNet::new(interface.ip(), length)
        {
            subnets.push(as_seen(subnet));
        }
    }
    subnets
}

#[cfg(test)]
mod tests {
    use std::fs;

    use weft_registry::{Device, Registrar};

    use super::*;

    /// A site on a machine with the addresses 203.0.113.5/28 and 2001:db8:1::5/128.
    fn site_with(setting: &str) -> PlainAccess {
        let own = ["203.0.113.5/28", "2001:db8:1::5/128"].map(|it| as_seen(it.parse().unwrap()));
        let never_outdated = Instant::now() + Duration::from_secs(86_400);
        PlainAccess {
            openings: setting.parse().unwrap(),
            exempt: Arc::default(),
            subnets: Mutex::new(Some((never_outdated, own.to_vec()))),
        }
    }

    #[test]
    fn a_token_counts_only_from_the_networks_of_the_site_and_from_opened_ones() {
        let inside = "127.0.0.1 ::1 10.1.2.3 172.31.0.1 192.168.1.9 169.254.0.9 fd12:: fe80:: \
                      100.64.0.0 100.127.255.255 203.0.113.14 ::ffff:203.0.113.14 2001:db8:1::";
        let listed = "198.51.100.77 ::ffff:198.51.100.77 2001:db8:2::";
        let outside = "100.63.255.255 100.128.0.0 172.32.0.1 203.0.113.16 2001:db8:3:: 0.0.0.0 ::";
        // Whether each kind of token counts, and whether that of a device does.
        let [both, of_devices, none] = [(true, true), (false, true), (false, false)];
        for (setting, for_listed, for_outside) in [
            ("", none, none),
            ("198.51.100.0/24, 2001:DB8:2::9", both, none),
            ("devices,198.51.100.77,2001:db8:2::/48", both, of_devices),
            ("all", both, both),
        ] {
            let site = site_with(setting);
            let groups = [(inside, both), (listed, for_listed), (outside, for_outside)];
            for (addresses, expected) in groups {
                for from in addresses.split(' ').map(|it| it.parse::<IpAddr>().unwrap()) {
                    let found = (site.takes_tokens(from), site.takes_device_tokens(from));
                    assert_eq!(found, expected, "{from} with {setting:?}");
                }
            }
        }
    }

    #[test]
    fn a_mistyped_setting_is_refused() {
        for text in ["device", "yes", "198.51.100.300", "10.0.0.0/33", "modem.example.org"] {
            assert!(text.parse::<Openings>().is_err(), "{text}");
        }
    }

    #[test]
    fn only_the_tokens_of_the_first_start_after_an_upgrade_are_exempt() {
        let [modem, later] = ["modem", "later"].map(|it| it.parse::<DeviceName>().unwrap());
        let [first, second] = [b"1", b"2"].map(|token| TokenHash::of(token));
        let settings = SiteSettings::new("farm".to_owned(), None);
        for is_upgrade in [true, false] {
            let dir = tempfile::tempdir().unwrap();
            let folder = Folder::at(dir.path()).unwrap();
            fs::create_dir_all(folder.registry().parent().unwrap()).unwrap();
            let add = |name: &DeviceName, token: TokenHash| {
                let mut registrar = Registrar::open(&folder.registry()).unwrap();
                registrar.registry.devices.insert(name.clone(), Device::new(token));
                registrar.store().unwrap();
            };
            add(&modem, first);
            record_exempt_tokens(&folder, is_upgrade.then_some(&settings)).unwrap();
            add(&modem, second);
            add(&later, first);
            record_exempt_tokens(&folder, Some(&settings)).unwrap();

            let site = PlainAccess::open(&folder, Openings::default()).unwrap();
            assert_eq!(site.is_exempt(&modem, Some(&first)), is_upgrade);
            assert!(!site.is_exempt(&modem, Some(&second)) && !site.is_exempt(&modem, None));
            assert!(!site.is_exempt(&later, Some(&first)));
        }
    }

    #[test]
    fn the_sample_is_read() {
        let samples = concat!(env!("CARGO_MANIFEST_DIR"), "/../testing/compat/files");
        let folder = Folder::at(samples.as_ref()).unwrap();
        let site = PlainAccess::open(&folder, Openings::default()).unwrap();
        let modem = "modem".parse::<DeviceName>().unwrap();
        assert!(site.is_exempt(&modem, Some(&TokenHash([0x5a; 32]))));
        assert!(site.is_exempt(&modem, None));
    }
}
