//! Output of changes that took effect.

use serde_json::{Value, json};
use weft_core::{
    digest::{BodyId, KeyId},
    time::Time,
};
use weft_sdk::{Applied, devices::manage::ChangedDevice};
use weft_text::{format::until_text, labels::labelled};

use crate::{failure::Failure, output::Output};

impl Output {
    /// Prints `verb`, `text` and the commit; or as JSON the transaction with the text `fields`.
    pub(crate) fn applied(
        self,
        applied: &Applied,
        verb: &str,
        text: &str,
        fields: &[(&str, String)],
    ) -> Result<(), Failure> {
        let mut value = applied.value.clone();
        if let Some(all) = value.as_object_mut() {
            all.extend(fields.iter().map(|(name, value)| ((*name).to_owned(), json!(value))));
        }
        self.show(&value, || format!("{verb:<10} {text}, final in commit {}", applied.commit))
    }

    /// Prints that an earlier command has made `key` the key in force.
    pub(crate) fn key_in_force(self, address: &str, key: KeyId) -> Result<(), Failure> {
        let value = json!({ "account": address, "key": key.to_string(), "in_force": true });
        self.show(&value, || format!("in force   key {key} already signs for {address}"))
    }

    /// Prints `verb` with the changed device.
    pub(crate) fn changed_device(self, device: &ChangedDevice, verb: &str) -> Result<(), Failure> {
        self.applied(&device.applied, verb, &device.named, &[("device", device.address.clone())])
    }

    /// Prints `verb` with a Grant and its expiry.
    pub(crate) fn changed_grant(
        self,
        applied: &Applied,
        verb: &str,
        grant: BodyId,
        expiry: Option<Time>,
    ) -> Result<(), Failure> {
        let text = format!("{grant}, {}", until_text(expiry));
        self.applied(applied, verb, &text, &[("grant", grant.to_string())])
    }

    pub(crate) fn revoked(self, applied: &Applied, grant: BodyId) -> Result<(), Failure> {
        self.applied(applied, "revoked", &grant.to_string(), &[("grant", grant.to_string())])
    }

    /// Prints a payment that is final, with the id of its transaction and that of its body.
    pub(crate) fn paid(self, paid: &Applied) -> Result<(), Failure> {
        let Applied { id, body, commit, value, .. } = paid;
        let field = |name| value.get(name).and_then(Value::as_str).unwrap_or_default();
        let to = labelled(field("to"));
        let sent = if paid.is_repeat { "already sent" } else { "sent" };
        self.show(value, || {
            format!(
                "{id}\n{sent} {} to {to}, final in commit {commit}\n\
                 statements list it as {body}",
                field("amount")
            )
        })
    }
}
