//! Tests of the record against a model in which each right lists the devices that it covers.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use weft_api::{StreamFilter, StreamPattern};
use weft_registry::{Claim, Claims, Device, DeviceName, Profiles, Registry, TokenHash};
use weft_site_api::rights::RightKind;

use super::record::{Addition, GrantTerms, Record, reaches};

const NAMES: [&str; 2] = ["cam", "van"];

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Adds a device, also with the name of a removed one.
    Add,
    Remove,
    /// Removes a device and adds another one with its name, while the site is stopped.
    ReuseUnseen,
    /// The owner brings a removed device back.
    Restore,
    /// The owner asks for that, but the change fails.
    FailToRestore,
    /// Links the name to another device on the ledger.
    Relink,
    /// Gives a reader token, a query token and a Grant, each for all devices.
    Give,
    /// The owner extends all reader tokens and Grants to the device.
    Inherit,
    Restart,
}

#[derive(Default)]
struct World {
    record: Record,
    registry: Registry,
    profiles: Profiles,
    claims: Claims,
    /// The number of the step, as ledger time and as the name of a new right.
    now: u64,
    /// For each time of [`Step::Give`], the names of the devices that existed then, and still do.
    given: BTreeMap<u64, BTreeSet<DeviceName>>,
    editions: BTreeMap<u64, u64>,
    inherited: BTreeSet<(u64, DeviceName)>,
}

impl World {
    fn take(&mut self, step: Step, name: DeviceName) {
        self.now += 1;
        let is_enabled = self.registry.devices.get(&name).map(|entry| entry.enabled);
        let entry = Device::new(TokenHash::of(b"token"));
        let claim = Claim::new(format!("address{}", self.now), 1);
        match (step, is_enabled) {
            (Step::Add, None | Some(false)) => {
                self.claims.devices.entry(name.clone()).or_insert(claim);
                self.follow();
                self.registry.devices.insert(name.clone(), entry);
                self.replace(&name);
            }
            (Step::Remove, Some(true)) => {
                let removed = Device { enabled: false, ..Device::new(TokenHash::UNKNOWN) };
                self.registry.devices.insert(name, removed);
            }
            (Step::ReuseUnseen, Some(_)) => {
                self.profiles.devices.entry(name.clone()).or_default().reuses += 1;
                self.registry.devices.insert(name.clone(), entry);
                self.replace(&name);
            }
            (Step::Restore, Some(false)) => {
                self.record.expect_return(name.as_str());
                self.registry.devices.insert(name, entry);
            }
            (Step::FailToRestore, _) => self.record.expect_return(name.as_str()),
            (Step::Relink, Some(_)) => {
                self.claims.devices.insert(name.clone(), claim);
                self.replace(&name);
            }
            (Step::Give, _) => {
                self.given.insert(self.now, self.registry.devices.keys().cloned().collect());
                self.editions.insert(self.now, self.record.issue_edition());
            }
            (Step::Inherit, Some(_)) => {
                for &right in self.given.keys() {
                    for kind in [RightKind::Token, RightKind::Grant] {
                        self.record.inherit(name.as_str(), kind, &right.to_string());
                    }
                    self.inherited.insert((right, name.clone()));
                }
            }
            (Step::Restart, _) => {
                let text = toml::to_string(&self.record).unwrap();
                self.record = toml::from_str(&text).unwrap();
            }
            _ => {}
        }
        self.follow();
    }

    fn replace(&mut self, name: &DeviceName) {
        self.given.values_mut().for_each(|names| names.retain(|other| other != name));
        self.inherited.retain(|(_, other)| other != name);
    }

    /// As the gateway and the site do it, with a clock of the machine that goes back.
    fn follow(&mut self) {
        let tokens = self.given.keys().map(|right| (right.to_string(), vec!["*".to_owned()]));
        let addition =
            Addition { time: 1_000 - self.now, ledger_time: self.now, tokens: tokens.collect() };
        let mut new = self.record.see_claims(&self.claims);
        new.extend(self.record.see_entries(&self.registry, &self.profiles));
        new.iter().for_each(|name| self.record.add(name, &addition));
    }
}

proptest! {
    #[test]
    fn a_right_covers_exactly_the_devices_of_its_time_and_those_that_inherit_it(
        steps in prop::collection::vec(
            (
                prop::sample::select(&[
                    Step::Add, Step::Remove, Step::Restore, Step::Relink, Step::Give,
                    Step::Inherit, Step::Restart, Step::FailToRestore, Step::ReuseUnseen,
                ]),
                prop::sample::select(&NAMES),
            ),
            0..40,
        ),
    ) {
        let mut world = World::default();
        for (step, name) in steps {
            world.take(step, name.parse().unwrap());
            for (&created, names) in &world.given {
                let id = created.to_string();
                let edition = world.editions[&created];
                let grant = GrantTerms { id: id.clone(), created, is_for_all_devices: true };
                for (name, Claim { address, .. }) in &world.claims.devices {
                    let is_older = names.contains(name);
                    let covers = is_older || world.inherited.contains(&(created, name.clone()));
                    prop_assert_eq!(world.record.token_covers(&id, name.as_str()), covers);
                    prop_assert_eq!(world.record.grant_covers(&grant, address), covers);
                    prop_assert_eq!(world.record.edition_covers(edition, address), is_older);
                }
            }
        }
    }

    #[test]
    fn a_pattern_reaches_the_device_of_each_stream_that_it_matches(
        pattern in "[ab/*+#]{1,5}",
        streams in prop::collection::vec(("[ab]{1,2}", "[ab/]{1,2}"), 32),
    ) {
        let of_sale: StreamFilter = pattern.parse().unwrap();
        let of_token: StreamPattern = pattern.parse().unwrap();
        for (device, topic) in streams {
            let stream = format!("{device}/{topic}");
            let matches = of_sale.matches(&stream) || of_token.matches(&stream);
            prop_assert!(!matches || reaches(&pattern, &device), "{stream}");
        }
    }
}

#[test]
fn the_sample_is_read() {
    let record: Record =
        toml::from_str(include_str!("../../../testing/compat/files/rights.toml")).unwrap();
    assert!(record.token_covers("grafana", "hall") && !record.token_covers("grafana", "cam"));
    let covers = |id: &str, address| {
        let grant = GrantTerms { id: id.to_owned(), created: 5, is_for_all_devices: false };
        record.grant_covers(&grant, address)
    };
    assert!(covers("a1", "weft1cam") && !covers("b2", "weft1cam") && covers("b2", "weft1hall"));
    assert!(record.edition_covers(*record.editions.first().unwrap(), "weft1cam"));
}
