//! `weft firmware` on `weft dev`: a release from its publication to its withdrawal.

use std::fs;

use crate::support::{Dev, json};

const ACME: &str = "--key weft-dev/faucet.key";
const TRUST: &str = "--committee weft-dev/genesis.toml";

#[test]
fn a_release_is_published_checked_and_withdrawn() {
    let dev = Dev::start_with(&["--protocol=5"]);
    let acme = |line: &str| dev.run(&format!("firmware {line} {ACME}"));
    // Two whole parts, so that a cut or an addition lies at the end of a part.
    let image = vec![7; 2 << 16];
    let longer = [&image[..], &[0]].concat();
    let files =
        [("good", &image[..]), ("cut", &image[..1 << 16]), ("long", &longer), ("empty", &[])];
    files.into_iter().for_each(|(name, bytes)| fs::write(dev.path(name), bytes).unwrap());

    acme("publish t100/1.2 good").fails(2, &["MODEL/MAJOR.MINOR.PATCH"]);
    acme("publish t100/1.10.0 empty").fails(2, &["is empty"]);
    acme("publish t100/1.10.0 good").ok();
    acme("publish t100/1.10.0 cut").fails(4, &["exists already"]);
    acme("publish t100/1.9.0 cut --until 1d").ok();
    let listed =
        || Vec::from_iter(acme("list --json").ok().lines().map(|l| json(l)["release"].take()));
    assert_eq!(listed(), ["t100/1.9.0", "t100/1.10.0"]);

    let manifest = |rest: &str| acme(&format!("manifest t100/1.10.0 {rest} {TRUST}"));
    manifest("cut --out proof").fails(2, &["is not the image"]);
    manifest("good --out good").fails(2, &["is no manifest"]);
    manifest("good --out proof").ok();
    manifest("good --out proof").ok();
    let address = dev.local(&format!("address {ACME}")).ok();
    let trust = format!("{TRUST} --manufacturer {}", address.trim());
    let check = |rest: &str| dev.local(&format!("firmware check {trust} {rest}"));
    assert!(check("proof good --installed t100/1.9.0").ok().contains("t100/1.10.0, 2 of 2 parts"));
    check("proof good --installed t100/1.10.0").fails(4, &["not higher"]);
    check("proof good --installed t100/1.9.0 --max-age 0s").fails(6, &["s old"]);
    check("proof cut --installed t100/1.9.0").fails(6, &["lacks"]);
    check("proof long --installed t100/1.9.0").fails(6, &["part 2"]);
    check("good proof --installed t100/1.9.0").fails(6, &["invalid proof"]);

    acme("withdraw t100/1.10.0").ok();
    acme("withdraw t100/1.10.0").fails(5, &["has no release"]);
    manifest("good --out proof").fails(5, &["withdrawn"]);
    assert_eq!(listed(), ["t100/1.9.0"]);
}
