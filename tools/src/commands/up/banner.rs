//! Banner of `weft up`: the addresses of the site and the next commands, in at most ten lines.

use std::path::Path;

use serde_json::json;
use weft_site_api::api::SiteStatus;
use weft_text::format::url_host;

use crate::{failure::Failure, output::Output};

pub(super) struct Banner<'a> {
    pub(super) folder: &'a Path,
    pub(super) status: &'a SiteStatus,
    pub(super) is_new: bool,
    /// The links that log a browser in, on this machine and on others. Empty for a log.
    pub(super) links: &'a [String],
    /// The start of each suggested command.
    pub(super) sudo: &'static str,
}

impl Banner<'_> {
    pub(super) fn show(&self, output: Output) -> Result<(), Failure> {
        let SiteStatus { name, owner, hosts, ports, public_url, .. } = self.status;
        let value = json!({
            "event": "ready", "name": name, "dir": self.folder, "created": self.is_new,
            "owner": owner, "hosts": hosts, "ports": ports,
            "console": self.links.first(), "public_url": public_url,
            "http": format!("http://127.0.0.1:{}", ports.http),
            "https": format!("https://127.0.0.1:{}", ports.https),
            "mqtt": format!("127.0.0.1:{}", ports.mqtt),
            "mqtts": format!("127.0.0.1:{}", ports.mqtts),
            "coap": format!("coap://127.0.0.1:{}", ports.coap),
        });
        output.show(&value, || self.text())
    }

    fn text(&self) -> String {
        let SiteStatus { name, ports, warnings, .. } = self.status;
        let host = url_host(&self.status.sensor_host);
        let sudo = self.sudo;
        let verb = if self.is_new { "created" } else { "runs" };
        let console = match self.links {
            [local, remote] => format!("console   {local}\n  remote  {remote}"),
            _ => format!("console   {sudo}weft login --browser"),
        };
        let mut lines = vec![
            format!("site      {name}, {verb} in {}", self.folder.display()),
            console,
            format!(
                "sensors   {host}: MQTT {}, HTTP {}, CoAP {}; with TLS: MQTT {}, HTTPS {}",
                ports.mqtt, ports.http, ports.coap, ports.mqtts, ports.https
            ),
            format!("add one   {sudo}weft device new freezer"),
            format!("partners  {sudo}weft invite carrier"),
            format!("back up   {sudo}weft backup key KEY_FILE, once"),
            format!("          {sudo}weft backup site FILE; only this folder has your readings"),
        ];
        if self.folder.join("reserve.key").exists() {
            lines.push(
                "money     reserve.key holds most of it; move that file to a safe place".into(),
            );
        }
        lines.extend(warnings.iter().take(2).map(|warning| format!("warning   {warning}")));
        lines.join("\n")
    }
}
