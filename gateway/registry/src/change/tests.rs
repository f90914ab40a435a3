//! Tests of removals, shown names, and changes between private and public.

use std::{array, fs, path::PathBuf};

use serde_json::{Value, json};
use tempfile::TempDir;
use weft_core::{
    address::{Address, NetworkKind},
    digest::KeyId,
    time::Time,
};

use super::*;
use crate::{DeviceFiles, DeviceRecord};

/// The files of a gateway with the public device `hall`.
struct Files {
    _folder: TempDir,
    registry: PathBuf,
    name: DeviceName,
}

impl Files {
    fn unclaimed() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let registry = folder.path().join("devices.toml");
        let files = Self { _folder: folder, registry, name: "hall".parse().unwrap() };
        entry(&token()).apply(&files.registry, &files.name).unwrap();
        files
    }

    fn claimed() -> Self {
        let files = Self::unclaimed();
        let claim = Claim::new(Address::of(KeyId([1; 32])).text(NetworkKind::Test), 1);
        files.change(&DeviceChange { claim: Some(claim), ..DeviceChange::default() });
        files
    }

    fn change(&self, change: &DeviceChange) {
        change.apply(&self.registry, &self.name).unwrap();
    }

    fn set(&self, change: &PrivacyChange) -> Result<(), ChangeError> {
        change.apply(&self.registry, &self.name, Time::from_millis(100))
    }

    fn record(&self) -> DeviceRecord {
        DeviceFiles::load(&self.registry).unwrap().record(&self.name).unwrap()
    }

    fn hash(&self) -> TokenHash {
        Registry::load(&self.registry).unwrap().devices[&self.name].token
    }
}

fn token() -> Token {
    Token::generate().unwrap()
}

fn entry(token: &Token) -> NewEntry {
    serde_json::from_value(json!({ "token": token })).unwrap()
}

#[test]
fn a_device_changes_in_both_directions_and_a_repeat_changes_nothing() {
    let files = Files::claimed();
    let secret = token();
    for _ in 0..2 {
        files.set(&PrivacyChange::to_private(secret.clone(), None)).unwrap();
        let record = files.record();
        assert!(record.private && record.was_public && !record.was_private);
        assert_eq!(files.hash(), PrivateDevices::token_hash(&secret));
    }
    let error = files.set(&PrivacyChange::to_public(secret)).unwrap_err();
    assert!(error.to_string().contains("create a new one"), "{error}");

    let open = token();
    for _ in 0..2 {
        files.set(&PrivacyChange::to_public(open.clone())).unwrap();
        let record = files.record();
        assert!(!record.private && record.has_private_readings() && !record.was_public);
        assert_eq!(files.hash(), open.hash());
    }
    RetentionChange::keeping(3_600_000).apply(&files.registry, &files.name, Time::ZERO).unwrap();
}

#[test]
fn a_repeat_completes_an_interrupted_change_to_public() {
    let files = Files::claimed();
    files.set(&PrivacyChange::to_private(token(), None)).unwrap();
    let path = PrivateDevices::path(&files.registry);
    let before = fs::read(&path).unwrap();
    let change = PrivacyChange::to_public(token());
    files.set(&change).unwrap();
    // The last write is lost.
    fs::write(&path, before).unwrap();
    assert!(files.record().private);
    files.set(&change).unwrap();
    assert!(files.record().was_private);
}

#[test]
fn a_private_device_needs_an_owner_and_no_running_report() {
    let change = PrivacyChange::to_private(token(), None);
    let error = Files::unclaimed().set(&change).unwrap_err();
    assert!(error.to_string().contains("weft device claim hall"), "{error}");

    let files = Files::claimed();
    let hash = files.hash();
    for (end, is_allowed) in [(100, false), (99, true)] {
        let report = Report { end, ..Report::stop(BodyId([2; 32]).to_string(), Vec::new(), 1) };
        let reports = [("hall/temp".to_owned(), Some(report))].into();
        files.change(&DeviceChange { reports, ..DeviceChange::default() });
        assert_eq!(files.set(&change).is_ok(), is_allowed);
        assert_eq!(files.record().private, is_allowed);
        assert_eq!(files.hash() == hash, !is_allowed);
    }
}

#[test]
fn a_company_stays_private() {
    let files = Files::claimed();
    files.set(&PrivacyChange::to_private(token(), None)).unwrap();
    let partner = Partner::generate(&files.name).unwrap();
    let partners = [("shop".parse().unwrap(), partner)].into();
    files.change(&DeviceChange { partners, ..DeviceChange::default() });
    let error = files.set(&PrivacyChange::to_public(token())).unwrap_err();
    assert!(error.to_string().contains("is a company"), "{error}");
}

#[test]
fn a_removed_device_loses_its_token_and_returns_with_its_claim() {
    let files = Files::claimed();
    let remove = || ProfileChange::removing().apply(&files.registry, &files.name).unwrap();
    remove();
    let record = files.record();
    assert!(record.removed && !record.entry.unwrap().enabled && record.claim.is_some());
    assert_eq!(files.hash(), TokenHash::UNKNOWN);
    for enabled in [true, false] {
        files.change(&DeviceChange { enabled: Some(enabled), ..DeviceChange::default() });
        assert!(!files.record().removed);
    }
    let error = entry(&token()).apply(&files.registry, &files.name).unwrap_err();
    assert_eq!(error.code(), ChangeError::EXISTS);

    remove();
    for private in [false, true] {
        let refused = NewEntry { private, ..entry(&token()) }.apply(&files.registry, &files.name);
        assert!(refused.unwrap_err().to_string().contains("weft device retire hall"));
        assert!(files.record().removed && !files.record().private);
    }
}

#[test]
fn only_a_removed_device_leaves_its_name_with_its_claim() {
    for is_removed in [false, true] {
        let files = Files::claimed();
        let change = ProfileChange { remove: is_removed, ..ProfileChange::renaming("Old hall") };
        change.apply(&files.registry, &files.name).unwrap();
        files.change(&DeviceChange { reset_claim: true, ..DeviceChange::default() });
        assert_eq!(entry(&token()).apply(&files.registry, &files.name).is_ok(), is_removed);
        let record = files.record();
        assert!(!record.removed && record.claim.is_none());
        assert_eq!(record.shown_name.is_none(), is_removed);
    }
}

#[test]
fn a_shown_name_is_one_short_line_and_no_name_of_another_device() {
    let files = Files::unclaimed();
    let hash = files.hash();
    entry(&token()).apply(&files.registry, &"yard".parse().unwrap()).unwrap();
    let rename = |text: &str| ProfileChange::renaming(text).apply(&files.registry, &files.name);
    rename(" Große Halle ").unwrap();
    for text in ["yard", "two\nlines", "\u{1b}[2J", &"x".repeat(65)] {
        assert_eq!(rename(text).unwrap_err().code(), ChangeError::INVALID, "{text:?}");
    }
    assert_eq!(files.record().shown_name.as_deref(), Some("Große Halle"));
    rename("hall").unwrap();
    assert_eq!(files.record().shown_name, None);
    assert_eq!(files.hash(), hash);
}

#[test]
fn no_change_of_a_device_renames_its_streams() {
    for is_set in [false, true] {
        let files = Files { name: "bridge".parse().unwrap(), ..Files::unclaimed() };
        let input = |is_set| InputSettings { keep_levels: Some(is_set), ..Default::default() };
        let add = |input| NewEntry { input, ..entry(&token()) }.apply(&files.registry, &files.name);
        add(input(is_set)).unwrap();
        let opposite = DeviceChange { input: Some(input(!is_set)), ..DeviceChange::default() };
        assert!(opposite.apply(&files.registry, &files.name).is_err());
        files.change(&DeviceChange { reset_input: true, ..DeviceChange::default() });
        assert_eq!(files.record().input.keep_levels, is_set.then_some(true));
    }
}

#[test]
fn a_change_of_the_input_keeps_each_setting_and_entry_that_it_does_not_name() {
    let changes = [
        json!({ "ignore": ["door/#"] }),
        json!({ "ignore": ["homeassistant/#"], "reply": "ok" }),
        json!({ "topics": ["a/b=x"], "tag_fields": ["bay"] }),
        json!({ "topics": ["c/#=y"], "tag_fields": ["room"], "time_field": "ts" }),
    ];
    let apply = |files: &Files, input: &Value| {
        let input = Some(serde_json::from_value(input.clone()).unwrap());
        files.change(&DeviceChange { input, ..DeviceChange::default() });
        files.record().input
    };
    let entries = ["door/#", "homeassistant/#", "a/b=x", "c/#", "bay", "room"];
    for first in 0..changes.len() {
        let files = Files::unclaimed();
        for change in changes.iter().cycle().skip(first).take(2 * changes.len()) {
            apply(&files, change);
        }
        for (count, entry) in entries.iter().enumerate() {
            let input = files.record().input;
            assert_eq!(entries.map(|it| input.has_entry(it)), array::from_fn(|at| at >= count));
            apply(&files, &json!({ "without": [entry] }));
        }
        let rest: InputSettings =
            serde_json::from_value(json!({ "reply": "ok", "time_field": "ts" })).unwrap();
        assert_eq!(files.record().input, rest);
    }
}

#[test]
fn a_new_definition_keeps_the_other_parts_of_its_command() {
    let files = Files::claimed();
    let define = |definition: Value| {
        let change = json!({ "commands": { "heat": definition } });
        let change: CommandChange = serde_json::from_value(change).unwrap();
        change.apply(&files.registry, &files.name).unwrap();
        files.record().commands.unwrap().commands.into_values().next().unwrap()
    };
    let first = define(json!({ "topic": "a/set", "range": "16..24", "answer": "a/state" }));
    let moved = define(json!({ "topic": "b/set" }));
    assert_eq!(moved, CommandDefinition { topic: Some("b/set".to_owned()), ..first });
    let values = vec!["on".to_owned()];
    let words = define(json!({ "values": values }));
    assert_eq!(words, CommandDefinition { values, range: None, ..moved });
}

#[test]
fn a_change_of_the_quota_keeps_all_else() {
    let files = Files::claimed();
    let entry = || Registry::load(&files.registry).unwrap().devices[&files.name].clone();
    let mut expected = entry();
    let bytes = QuotaChange { bytes_per_day: Some(5), ..QuotaChange::default() };
    let messages = QuotaChange { messages_per_day: Some(7), ..QuotaChange::default() };
    for change in [bytes, messages] {
        change.apply(&files.registry, &files.name).unwrap();
    }
    expected.quota.bytes_per_day = 5;
    expected.quota.messages_per_day = 7;
    assert_eq!(entry(), expected);
    let unknown = bytes.apply(&files.registry, &"other".parse().unwrap());
    assert_eq!(unknown.unwrap_err().code(), ChangeError::UNKNOWN);
}

#[test]
fn a_list_is_added_as_a_whole_and_its_names_are_the_only_changed_ones() {
    let files = Files::claimed();
    let named = |name: &str, token: &Token| NamedEntry {
        name: name.parse().unwrap(),
        entry: NewEntry { private: true, ..entry(token) },
        shown_name: Some(format!("Room {name}")),
    };
    let [first, second] = [token(), token()];
    let before = DeviceFiles::load(&files.registry).unwrap();
    let changed = || {
        let names = DeviceFiles::load(&files.registry).unwrap().changed_since(&before);
        Vec::from_iter(names.into_iter().map(String::from))
    };
    for refused in [named("hall", &second), named("b", &first), named("a", &second)] {
        assert!(add_entries(&files.registry, &[named("a", &first), refused]).is_err());
        assert!(changed().is_empty());
    }
    for _ in 0..2 {
        add_entries(&files.registry, &[named("a", &first), named("b", &second)]).unwrap();
        assert_eq!(changed(), ["a", "b"]);
    }
    assert!(add_entries(&files.registry, &[named("c", &second)]).is_err());
    let added = DeviceFiles::load(&files.registry).unwrap().record(&"b".parse().unwrap()).unwrap();
    assert!(added.private && added.shown_name.unwrap() == "Room b");

    let claim = files.record().claim;
    let other = Claim::new(Address::of(KeyId([2; 32])).text(NetworkKind::Test), 1);
    add_claims(&files.registry, vec![(files.name.clone(), other)]).unwrap();
    assert_eq!(files.record().claim, claim);
}
