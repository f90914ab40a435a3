//! Output of devices and Grants, as text and as JSON.

use serde_json::{Value, json};
use weft_client::{
    host::devices::GrantInfo,
    views::{DeviceView, GrantView},
};
use weft_core::{
    device::{Device, Grant, GrantState, Receiver},
    time::Time,
};
use weft_market::access::ReadScope;
pub(crate) use weft_sdk::devices::manage::update::state;
use weft_sdk::{
    devices::Ledger,
    grants::start_of,
    text::{date, minute},
};

use crate::{failure::Failure, output::Output};

/// The end of a Grant.
pub(crate) fn until(expiry: Option<Time>) -> String {
    format!("until {}", expiry.map_or_else(|| "revoked".to_owned(), minute))
}

/// The fields of a device at the ledger time `now`, with the names of the node API.
pub(crate) fn device_value(ledger: &Ledger, device: &Device, now: Time) -> Value {
    let mut fields = DeviceView::brief(device, ledger.kind, now);
    fields.insert("name".to_owned(), json!(ledger.names.name(&device.id.text(ledger.kind))));
    fields.into()
}

/// One line per field of a device at the ledger time `now`.
pub(crate) fn device_text(ledger: &Ledger, device: &Device, now: Time) -> String {
    let made = device.origin.as_ref().map_or("not proved".to_owned(), |origin| {
        let manufacturer = ledger.named(&origin.manufacturer);
        let made = minute(origin.made);
        format!("{}, batch of {made} by {manufacturer}", origin.model)
    });
    let sale = device.open_sale(now).map_or("not for sale".to_owned(), |sale| {
        let buyer = sale.buyer.map_or("anyone".to_owned(), |buyer| ledger.named(&buyer));
        format!("for {} to {buyer}, {}", sale.price, until(Some(sale.expiry)))
    });
    format!(
        "device     {}\nstate      {}\nowner      {}\ngeneration {}, since {}\nkey        {}\n\
             model      {made}\nsale       {sale}\nbond       {}, returned at retirement",
        ledger.named(&device.id),
        state(device),
        ledger.named(&device.owner),
        device.generation,
        minute(device.since),
        device.key.map_or("none".to_owned(), |key| key.to_string()),
        device.bond,
    )
}

/// Prints a Grant or request.
pub(crate) fn show_grant(ledger: &Ledger, info: &GrantInfo, output: Output) -> Result<(), Failure> {
    let grant @ Grant { id, giver, rights, expiry, .. } = info.decoded();
    let state = match grant.state {
        GrantState::Given => "given",
        GrantState::Requested => "requested",
        GrantState::Approved => "approved",
    };
    let since = start_of(rights).map(Time::as_millis);
    let mut value = GrantView::brief(grant, ledger.kind, info.void);
    value.insert("since".to_owned(), since.into());
    output.show(&value, || {
        let receiver = match rights.receiver {
            Receiver::Account(account) => ledger.named(&account.address),
            Receiver::Batch { count, .. } if rights.is_privacy_set() => {
                format!("a privacy set of {count}")
            }
            Receiver::Batch { count, .. } => format!("a batch of {count}"),
            _ => "anyone".to_owned(),
        };
        let device = match (rights.device, rights.actions) {
            (Some(device), _) => format!("\n  on       {}", ledger.named(&device.address)),
            (None, actions) if !actions.are_on_devices() => String::new(),
            (None, _) => "\n  on       all devices of the owner".to_owned(),
        };
        let allowed = match since.map(date) {
            Some(since) => {
                format!("{} {} since {since}", rights.actions, ReadScope::of(&rights.scope).streams)
            }
            None => format!("{} {}", rights.actions, rights.scope),
        };
        format!(
            "{:<10} {id}\n  allows   {}, for {}, {}{device}\n  from     {}\n  \
                 to       {receiver}",
            if info.void { "void" } else { state },
            allowed.trim_end(),
            rights.purpose,
            until(*expiry),
            ledger.named(giver),
        )
    })
}
