//! Locks: each command states what the ledger then takes, and the balance lists all of it.

use crate::{
    devices::{ANN, BOB},
    support::Dev,
};

/// Runs a command of `key`, and compares its stated locks with the ledger. Returns its output.
#[track_caller]
pub(crate) fn run_locking(dev: &Dev, line: &str, key: &str) -> String {
    let (before, ended) = (funds(dev, key), dev.run(&format!("{line} {key}")));
    let amounts =
        ended.err.lines().filter_map(|line| line.split_once("locks  ")?.1.split(':').next());
    let stated: u64 =
        amounts.map(|text| text.trim().replace(',', "").parse::<u64>().unwrap()).sum();
    assert_eq!(funds(dev, key), (before.0 - stated, before.1 + stated), "{ended:?}");
    ended.ok()
}

/// The balance, and the sum of the locks.
fn funds(dev: &Dev, key: &str) -> (u64, u64) {
    let account = &dev.lines(&format!("balance {key}"))[0];
    [&account["balance"], &account["locked"]["total"]]
        .map(|sum| sum.as_str().unwrap().parse().unwrap())
        .into()
}

#[test]
#[ignore = "long"]
fn stated_locks_equal_those_of_the_ledger() {
    let (dev, own) = (Dev::start(), "--key own.key");
    dev.local("key new own.key").ok();
    dev.local("key new box.key").ok();
    let [bob, address, device] = [BOB, own, "--key box.key"].map(|key| dev.address(key));
    let policy = format!("recovery set {bob} --required 1 --delay 3d");
    dev.run(&format!("{policy} {own}")).fails(4, &["needs 10,000, has 0", "weft faucet"]);
    assert_eq!(dev.lines(&format!("balance {own}"))[0]["next"], 0, "nothing was posted");
    dev.run(&format!("faucet {own}")).ok();

    // The second policy has its bond already.
    for line in [
        &policy,
        &policy,
        "device claim --device-key box.key --name box",
        "device new plain --claim",
    ] {
        run_locking(&dev, line, own);
    }
    run_locking(&dev, &format!("grant create box --disable --to {bob} --until 7d"), own);
    let request =
        run_locking(&dev, &format!("grant request {device} --read box/# --since all"), ANN);
    let short_id = |output: &str| format!("{:.10}", output.split_whitespace().nth(1).unwrap());
    run_locking(&dev, &format!("grant approve {} --since all", short_id(&request)), own);

    let trip = |days, to| {
        format!(
            "agree new cold-chain --profile gdp-2-8 --pay 5000 --arrival-by {days}d --to {to} \
         --sensor {device}/temp"
        )
    };
    let agreement = short_id(&run_locking(&dev, &trip(3, &bob), own));
    run_locking(&dev, &format!("agree accept {agreement} --yes"), BOB);
    let listed = dev.run(&format!("balance {own}")).ok();
    for part in ["bond of the module", "5,000  deposit of the agreement", "until it is retired"] {
        assert!(listed.contains(part), "{listed}");
    }
    // Only the longer agreement takes over the bond of the module.
    for days in [1, 9] {
        run_locking(&dev, &trip(days, &address), BOB);
    }
    let tagged = format!("{} --field t --tag room={}", trip(2, &bob), "r".repeat(60));
    run_locking(&dev, &tagged, own);
    assert!(dev.run(&format!("balance {own}")).ok().contains("bond of the selector series-"));
    let (balance, locked) = funds(&dev, own);
    assert_eq!(balance + locked, 1_000_000);
}
