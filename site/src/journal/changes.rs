//! Changes: the rule that turns the difference between two sets of facts into entries, without I/O.
//!
//! A request first claims the facts that it can change. A difference under a running claim waits,
//! because it can be half of a change. When the claim is over, its login gets the difference.
//!
//! Invariant: a fact is updated in the same step that returns its entry.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde::{Deserialize, Serialize, de::IgnoredAny};
use serde_json::{Map, Value};

use super::{
    Entry,
    facts::{Action, Source},
};

/// The mark of a member that stands for a secret. Entries show only that it has changed.
pub(super) const HIDDEN: char = '#';

/// The facts of one source, each under a key that outlasts its changes.
pub(crate) type Facts = BTreeMap<String, Fact>;

/// One stored setting or object, such as an alarm rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Fact {
    pub(super) subject: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) device: Option<String>,
    /// Only a difference here is a change.
    pub(super) value: JsonText,
}

/// A value as its JSON text, because TOML lacks null. The text also needs a tenth of the memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(super) struct JsonText(Arc<str>);

impl JsonText {
    pub(super) fn parse(&self) -> Value {
        serde_json::from_str(&self.0).unwrap_or_default()
    }
}

impl TryFrom<String> for JsonText {
    type Error = serde_json::Error;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        serde_json::from_str::<IgnoredAny>(&text).map(|_| Self(text.into()))
    }
}

impl From<JsonText> for String {
    fn from(text: JsonText) -> Self {
        text.0.as_ref().to_owned()
    }
}

/// The facts that one request of a login can change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Claim {
    pub(super) by: String,
    pub(super) source: Source,
    /// Limits the claim to the facts of this device.
    pub(super) device: Option<String>,
    /// `None` once the request is over, and so also after a restart.
    #[serde(skip)]
    pub(super) request: Option<u64>,
}

impl Fact {
    pub(crate) fn new(subject: &str, value: Value) -> Self {
        Self {
            subject: subject.to_owned(),
            device: None,
            value: JsonText(value.to_string().into()),
        }
    }

    pub(crate) fn of_device(self, device: &str) -> Self {
        Self { device: Some(device.to_owned()), ..self }
    }
}

impl Claim {
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.source == other.source
            && (self.device.is_none() || other.device.is_none() || self.device == other.device)
    }

    fn covers(&self, source: Source, fact: &Fact) -> bool {
        self.source == source && (self.device.is_none() || self.device == fact.device)
    }
}

/// Brings `known` in line with `present`, as far as no running claim holds a fact back. Returns the
/// entries of these changes, without an id. Only a fact that knows its time gives them one.
pub(super) fn compare(
    source: Source,
    known: &mut Facts,
    present: &Facts,
    claims: &[Claim],
) -> Vec<Entry> {
    let mut entries = Vec::new();
    let changed = present.iter().filter(|(key, fact)| known.get(*key) != Some(fact));
    let gone = known.keys().filter(|key| !present.contains_key(*key));
    for key in BTreeSet::from_iter(changed.map(|(key, _)| key).chain(gone).cloned()) {
        let old = known.get(&key);
        let new = present.get(&key);
        let Some(fact) = new.or(old) else { continue };
        if old.map(|it| it.value.parse()) == new.map(|it| it.value.parse()) {
            continue;
        }
        let covering = Vec::from_iter(claims.iter().filter(|claim| claim.covers(source, fact)));
        if !covering.is_empty() && covering.iter().all(|claim| claim.request.is_some()) {
            continue;
        }
        // After overlapping requests, each of their logins can be the one.
        let logins = BTreeSet::from_iter(covering.iter().map(|claim| claim.by.as_str()));
        let by = (!logins.is_empty()).then(|| Vec::from_iter(logins).join(" or "));
        let time = source.time_of(&key).unwrap_or_default();
        entries.extend(describe(source, old, new, by).map(|entry| Entry { time, ..entry }));
        match new {
            Some(new) => known.insert(key, new.clone()),
            None => known.remove(&key),
        };
    }
    entries
}

fn describe(
    source: Source,
    old: Option<&Fact>,
    new: Option<&Fact>,
    by: Option<String>,
) -> Option<Entry> {
    let (kind, [added, changed, removed]) = source.wording();
    // An interruption can part the claim of a device from its token. Only the token adds it.
    let is_only_claimed = |fact: &Fact| {
        source == Source::Devices && fact.value.parse().get("#token") == Some(&Value::Null)
    };
    let gets_token = old.is_some_and(is_only_claimed) && new.is_some_and(|it| !is_only_claimed(it));
    let old = if gets_token { None } else { old };
    let (action, fact) = match (old, new) {
        (None, Some(fact)) if is_only_claimed(fact) => (Action::Always("claimed"), fact),
        (None, fact) => (added, fact?),
        (Some(_), Some(fact)) => (changed, fact),
        (Some(fact), None) => (removed, fact),
    };
    let action = match action {
        Action::Always(action) => action,
        Action::OfLogin(action) if by.is_some() => action,
        Action::OfLogin(_) | Action::Never => return None,
    };
    let values = [old, new].map(|side| side.map(|fact| fact.value.parse()));
    let [old, new] = match values.each_ref().map(Option::as_ref) {
        [Some(Value::Object(old)), Some(Value::Object(new))] => differing(old, new).map(Some),
        sides => sides.map(|side| side.and_then(visible)),
    };
    Some(Entry {
        by,
        kind: kind.to_owned(),
        action: action.to_owned(),
        subject: fact.subject.clone(),
        device: fact.device.clone(),
        old,
        new,
        ..Entry::default()
    })
}

/// The members in which two objects differ.
fn differing(old: &Map<String, Value>, new: &Map<String, Value>) -> [Value; 2] {
    [(old, new, "(old)"), (new, old, "(new)")].map(|(own, other, mask)| {
        let members = own.iter().filter(|(name, value)| other.get(*name) != Some(*value));
        let shown = members.map(|(name, value)| match name.strip_prefix(HIDDEN) {
            Some(name) => (name.to_owned(), mask.into()),
            None => (name.clone(), value.clone()),
        });
        Value::Object(shown.collect())
    })
}

/// A whole value without its hidden and its unset members; `None` if nothing is left.
fn visible(value: &Value) -> Option<Value> {
    let Value::Object(members) = value else { return Some(value.clone()) };
    let mut members = members.clone();
    members.retain(|name, value| !name.starts_with(HIDDEN) && !is_unset(value));
    (!members.is_empty()).then_some(Value::Object(members))
}

fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Array(items) => items.is_empty(),
        Value::Object(members) => members.is_empty(),
        _ => false,
    }
}

/// A value as its JSON text.
pub(super) mod json_text {
    use serde::{
        Deserialize as _, Deserializer, Serialize, Serializer,
        de::{DeserializeOwned, Error as _},
        ser::Error as _,
    };

    pub(crate) fn serialize<S: Serializer>(
        value: &impl Serialize,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        to.serialize_str(&serde_json::to_string(value).map_err(S::Error::custom)?)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>, T: DeserializeOwned>(
        from: D,
    ) -> Result<T, D::Error> {
        serde_json::from_str(&String::deserialize(from)?).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};
    use serde_json::json;

    use super::*;

    fn devices(all: &[(&str, Value)]) -> Facts {
        let fact = |name: &str, value: &Value| Fact::new(name, value.clone()).of_device(name);
        all.iter().map(|(name, value)| ((*name).to_owned(), fact(name, value))).collect()
    }

    fn claim(by: &str, device: Option<&str>, request: Option<u64>) -> Claim {
        let device = device.map(str::to_owned);
        Claim { by: by.to_owned(), source: Source::Devices, device, request }
    }

    #[test]
    fn an_entry_has_the_changed_members_and_no_hidden_value() {
        let first = json!({ "enabled": true, "private": true, "name": null, "#token": "1f" });
        let second = json!({ "enabled": false, "private": true, "name": null, "#token": "2e" });
        let mut known = Facts::new();
        let mut step = |present: &[(&str, Value)]| {
            let entry = compare(Source::Devices, &mut known, &devices(present), &[]).remove(0);
            json!([entry.action, entry.old, entry.new])
        };
        let added = json!(["added", null, { "enabled": true, "private": true }]);
        assert_eq!(step(&[("a", first)]), added);
        let old = json!({ "enabled": true, "token": "(old)" });
        let new = json!({ "enabled": false, "token": "(new)" });
        assert_eq!(step(&[("a", second)]), json!(["changed", old, new]));
        assert_eq!(step(&[]), json!(["removed", { "enabled": false, "private": true }, null]));
    }

    #[test]
    fn the_login_that_completes_an_interrupted_import_adds_the_device() {
        let mut known = Facts::new();
        let mut step = |token: Value, claims: &[Claim]| {
            let present = devices(&[("a", json!({ "address": "weft1a", "#token": token }))]);
            let entry = compare(Source::Devices, &mut known, &present, claims).remove(0);
            json!([entry.action, entry.by, entry.old])
        };
        assert_eq!(step(Value::Null, &[]), json!(["claimed", null, null]));
        assert_eq!(step(json!("1f"), &[claim("day", None, None)]), json!(["added", "day", null]));
    }

    #[test]
    fn a_download_keeps_its_time_when_a_restored_site_finds_it() {
        let present = Facts::from([("1234".to_owned(), Fact::new("site", json!({})))]);
        assert_eq!(compare(Source::Downloads, &mut Facts::new(), &present, &[])[0].time, 1234);
    }

    #[test]
    fn overlapping_requests_share_a_change() {
        let claims = [claim("night", Some("a"), None), claim("day", None, Some(1))];
        let present = devices(&[("a", json!(1)), ("b", json!(1))]);
        let entries = compare(Source::Devices, &mut Facts::new(), &present, &claims);
        let found = Vec::from_iter(entries.iter().map(|it| (&*it.subject, it.by.as_deref())));
        assert_eq!(found, [("a", Some("day or night"))]);
    }

    #[test]
    fn a_code_that_expires_has_no_entry_unlike_one_that_a_login_ends() {
        let ended = [Claim { source: Source::Codes, ..claim("day", None, None) }];
        for (claims, count) in [(&ended[..0], 0), (&ended[..], 1)] {
            let mut known = devices(&[("phone", json!(1))]);
            assert_eq!(compare(Source::Codes, &mut known, &Facts::new(), claims).len(), count);
            assert!(known.is_empty());
        }
    }

    proptest! {
        /// Each of three logins changes its own device in several writes. A comparison can come
        /// at any moment, and a kill ends all requests.
        #[test]
        fn each_request_with_an_effect_has_one_entry_of_its_login(
            steps in vec((0..3_usize, 0..5_u8), 0..60),
        ) {
            const NAMES: [&str; 3] = ["a", "b", "c"];
            let mut values = [0; 3];
            let facts = |values: &[u32; 3]| {
                devices(&[0, 1, 2].map(|at| (NAMES[at], json!(values[at]))))
            };
            let mut known = facts(&values);
            let mut claims = Vec::<Claim>::new();
            let mut at_start = [None; 3];
            let mut expected = Vec::new();
            let mut found = Vec::new();
            for (at, step) in steps.into_iter().chain([(0, 4)]) {
                let ending = match (step, at_start[at]) {
                    (0, None) => {
                        at_start[at] = Some(values[at]);
                        claims.push(claim(NAMES[at], Some(NAMES[at]), Some(0)));
                        continue;
                    }
                    (1, Some(_)) => {
                        values[at] += 1;
                        continue;
                    }
                    (2, _) => at..at + 1,
                    (4, _) => 0..3,
                    _ => 0..0,
                };
                for at in ending {
                    if let Some(old) = at_start[at].take().filter(|old| *old != values[at]) {
                        expected.push(json!([NAMES[at], NAMES[at], old, values[at]]));
                    }
                    let own = claims.iter_mut().filter(|it| it.by == NAMES[at]);
                    own.for_each(|it| it.request = None);
                }
                let entries = compare(Source::Devices, &mut known, &facts(&values), &claims);
                found.extend(entries.iter().map(|it| json!([it.by, it.subject, it.old, it.new])));
                claims.retain(|claim| claim.request.is_some());
            }
            prop_assert_eq!(found, expected);
        }
    }
}
