//! Device import: checks and adds a list of devices at a site, in as many requests as that takes.

use std::collections::BTreeSet;

use weft_registry::{
    DeviceName, Token,
    device_lists::{DEVICES_MAX, DeviceList, ListCheck, ListItem, ListProgress},
};
use weft_sdk::{Error, ErrorKind, NewDevice, Notes};
use weft_site_api::SiteClient;

/// A list of devices for a site.
pub(crate) struct DeviceImport {
    site: SiteClient,
    /// A request without devices.
    settings: DeviceList,
    items: Vec<ListItem>,
    notes: Notes,
}

impl DeviceImport {
    /// Begins an empty list. Each device gets privacy, batching, quota and input of `settings`.
    pub(crate) fn new(site: SiteClient, settings: NewDevice, notes: Notes) -> Self {
        let NewDevice { public, batch, quota, input, .. } = settings;
        let settings = DeviceList { public, batch, quota, input, ..DeviceList::default() };
        Self { site, settings, items: Vec::new(), notes }
    }

    /// Fails unless the login may call [`Self::inherit`].
    pub(crate) async fn require_owner(&self) -> Result<(), Error> {
        if self.site.role().await?.is_owner() {
            return Ok(());
        }
        Err(Error::new(ErrorKind::Refused, "only an owner can extend earlier rights to a device")
            .next("add the list without them, and ask an owner to repeat the command"))
    }

    /// Extends the earlier rights that match a device to it. Returns those rights.
    pub(crate) async fn inherit(&self) -> Result<BTreeSet<String>, Error> {
        let mut rights = BTreeSet::new();
        for items in self.items.chunks(DEVICES_MAX) {
            let names = Vec::from_iter(items.iter().map(|item| &item.name));
            rights
                .extend(self.site.post::<Vec<String>>(&["device-lists", "rights"], &names).await?);
        }
        Ok(rights)
    }

    /// The caller stores `token` before [`Self::add`], because the site keeps only its hash.
    pub(crate) fn push(&mut self, name: DeviceName, token: Token, shown_name: Option<String>) {
        self.items.push(ListItem { name, token, shown_name });
    }

    /// Checks all devices. The last request counts those of the others, for limits and balance.
    pub(crate) async fn check(&self) -> Result<ListCheck, Error> {
        let mut all = ListCheck::default();
        for devices in self.items.chunks(DEVICES_MAX) {
            let devices = devices.to_vec();
            let request = DeviceList { devices, further: all.unclaimed, ..self.settings.clone() };
            let part: ListCheck = self.site.post(&["device-lists", "checks"], &request).await?;
            all.new += part.new;
            all.unclaimed += part.unclaimed;
            all.problems.extend(part.problems);
            all.bonds = part.bonds;
            all.limit = part.limit;
        }
        Ok(all)
    }

    /// Adds all devices. Returns the rights that leave one out.
    pub(crate) async fn add(&self) -> Result<BTreeSet<String>, Error> {
        let total = self.items.len();
        let mut withheld = BTreeSet::new();
        let mut done = 0;
        while done < total {
            let devices = self.items.iter().skip(done).take(DEVICES_MAX).cloned().collect();
            let request = DeviceList { devices, ..self.settings.clone() };
            let answer = self.site.post::<ListProgress>(&["device-lists"], &request).await;
            let part =
                answer.map_err(|it| it.during(format!("stopped after {done} of {total}")))?;
            if part.done == 0 {
                return Err(Error::failed("the site has taken no device of a request"));
            }
            done += part.done;
            withheld.extend(part.withheld);
            if part.added > 0 && done < total {
                self.notes.note(&format!("{done} of {total} devices"));
            }
        }
        Ok(withheld)
    }
}
