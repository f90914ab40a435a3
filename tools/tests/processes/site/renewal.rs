//! A renewal ends the secrets of an earlier backup, whenever a kill or a restore interrupts it.

use std::{collections::BTreeSet, fs};

use serde_json::json;

use super::*;

/// The files of the folder that have a secret, apart from the stores.
const SECRETS: [&str; 10] = [
    "owner.key",
    "reserve.key",
    "local.token",
    "node/node.key",
    "devices/gateway.key",
    "devices/operator.token",
    "devices/private.toml",
    "tls/authority.key",
    "tls/key.pem",
    "market/endpoint.key",
];

impl TestSite {
    fn secrets(&self) -> Vec<Vec<u8>> {
        SECRETS.iter().map(|name| fs::read(self.folder().join(name)).unwrap_or_default()).collect()
    }

    /// The secrets of an open renewal, with their stages.
    fn stages(&self) -> String {
        let text = fs::read_to_string(self.folder().join("renewal.toml")).unwrap_or_default();
        text.split_once("[secrets]").unwrap_or_default().1.trim().to_owned()
    }

    #[track_caller]
    fn post_to_site(&self, route: &str, body: &Value) -> Value {
        let path = format!("/site/v1/{route}");
        let (status, body) = self.http("POST", &path, &self.login(), &body.to_string()).unwrap();
        assert_eq!(status, 200, "{body}");
        json(&body)
    }

    /// Starts a renewal as the command does, with its first backup in `first.backup`.
    fn begin_renewal(&self, request: &Value) {
        let keys = self.post_to_site("renewal", request);
        self.run("backup site first.backup --unencrypted").ok();
        // The site can restart before it answers.
        self.http("POST", "/site/v1/renewal/confirmation", &self.login(), &keys.to_string());
    }

    /// Waits for the end of the renewal. `on_change` runs at each stage that is new.
    fn follow_renewal(&mut self, mut on_change: impl FnMut(&mut Self)) -> BTreeSet<String> {
        let mut seen = BTreeSet::new();
        let mut changed = Instant::now();
        while let stages = self.stages()
            && !stages.is_empty()
        {
            assert!(changed.elapsed() < 2 * DEADLINE, "the renewal stays at {stages}");
            if seen.insert(stages) {
                on_change(self);
                changed = Instant::now();
            }
            sleep(Duration::from_millis(2));
        }
        self.await_output("status", "up to date");
        seen
    }
}

fn kill_and_spawn(site: &mut TestSite) {
    site.kill();
    site.spawn("");
}

#[track_caller]
fn pay_each_other(founder: &TestSite, partner: &TestSite) {
    founder.await_output("send carrier 5000", "final");
    partner.await_output("send acme 5000", "final");
}

#[test]
#[ignore = "long"]
fn a_kill_at_each_step_leaves_no_old_secret_and_loses_nothing() {
    let mut site = TestSite::start("--name acme --set gateway.queue.proof_interval=1s");
    let mut partner = site.add_partner("carrier", "");
    let sensor = site.add_sensor("door");
    site.publish(&sensor, "4001");
    site.flush();
    site.run("share door --with carrier --since 1d").ok();
    site.run("market sell door/temp --price 2 --site").ok();
    let before = site.secrets();

    site.begin_renewal(&json!({}));
    let stages = site.follow_renewal(kill_and_spawn);
    assert!(stages.contains("node_key = \"announced\""), "{stages:?}");
    partner.begin_renewal(&json!({}));
    partner.follow_renewal(kill_and_spawn);

    pay_each_other(&site, &partner);
    site.publish(&sensor, "4002");
    partner.await_output("read acme/door/temp", "4002");
    for ((name, old), new) in SECRETS.iter().zip(before).zip(site.secrets()) {
        assert!(!old.is_empty() && !new.is_empty() && old != new, "{name}");
    }
    let reserve = site.folder().join("reserve.key");
    site.run(&format!("send carrier 5000 --key {}", reserve.display())).ok();
}

#[test]
#[ignore = "long"]
fn the_first_backup_of_a_renewal_restores_after_its_end() {
    let mut site = TestSite::start("--name acme");
    let partner = site.add_partner("carrier", "");
    site.begin_renewal(&json!({}));
    site.follow_renewal(|_| {});
    pay_each_other(&site, &partner);
    let authority = fs::read(site.folder().join("tls/authority.pem")).unwrap();

    site.kill();
    fs::remove_dir_all(site.folder()).unwrap();
    site.run(&format!("restore first.backup --to {}", site.folder().display())).ok();
    site.spawn("");
    site.follow_renewal(|_| {});

    pay_each_other(&site, &partner);
    assert_eq!(fs::read(site.folder().join("tls/authority.pem")).unwrap(), authority);
}

#[test]
#[ignore = "long"]
fn the_first_backup_of_a_renewal_restores_after_the_only_partner_has_renewed_too() {
    let mut site = TestSite::start("--name acme");
    let mut partner = site.add_partner("carrier", "");
    for renewing in [&mut site, &mut partner] {
        renewing.begin_renewal(&json!({}));
        renewing.follow_renewal(|_| {});
    }

    site.kill();
    fs::remove_dir_all(site.folder()).unwrap();
    site.run(&format!("restore first.backup --to {}", site.folder().display())).ok();
    site.spawn("");
    site.follow_renewal(|_| {});

    pay_each_other(&site, &partner);
}

#[test]
fn nothing_changes_without_consent_and_a_backup_with_the_same_keys() {
    let site = TestSite::start("--name acme");
    let before = site.secrets();
    site.run("renew new.backup --yes").fails(2, &["--backup-key", "--unencrypted"]);
    assert_eq!(site.run("renew new.backup --unencrypted").code, 2);
    let unwritten = site.run("renew /dev/null/new.backup --yes --unencrypted");
    assert!(unwritten.err.contains("nothing was renewed"), "{unwritten:?}");
    site.run("backup key stolen.key").ok();
    assert!(site.run("renew new.backup --yes").err.contains("--keep-backup-key"));

    let earlier = site.post_to_site("renewal", &json!({})).to_string();
    site.post_to_site("renewal", &json!({}));
    let confirmed = site.http("POST", "/site/v1/renewal/confirmation", &site.login(), &earlier);
    assert!(confirmed.unwrap().1.contains("not the newest"));
    assert_eq!(site.secrets(), before);
}

#[test]
fn the_reserve_is_renewed_or_named_in_a_warning() {
    let site = TestSite::start("--name acme");
    let plan = site.post_to_site("renewal/plan", &json!({}));
    assert!(plan["renews"].to_string().contains("reserve_key"), "{plan}");
    assert_eq!(plan["warnings"], json!([]));

    fs::remove_file(site.folder().join("reserve.key")).unwrap();
    site.run("renew new.backup --unencrypted")
        .fails(2, &["can still spend the reserve", "weft rotate"]);
}
