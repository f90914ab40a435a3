//! A running gateway is backed up, loses its disk, and is restored into another folder.

use super::*;

#[test]
#[ignore = "long"]
fn a_restored_gateway_keeps_readings_private_and_tells_readers_of_the_gap() {
    let (dev, address) = (Dev::start(), format!("127.0.0.1:{}", base_port()));
    let files = |folder: &str| {
        format!("--devices {folder}/devices.toml --data-dir {folder}/queue --key {folder}/key")
    };
    let spawn = |name: &str, line: &str| {
        let line = format!("{line} --node {}", dev.url);
        Process::start(dev.dir.path(), name, &Vec::from_iter(line.split(' ')))
    };
    let start = |folder: &str| {
        let flags = format!("{} --set http.listen={address} --node {}", files(folder), dev.url);
        Gateway::start(dev.dir.path(), &flags).process
    };
    fs::create_dir(dev.path("old")).unwrap();
    let gateway = start("old");
    let new =
        format!("device new p --private --claim --listen {address} --devices old/devices.toml");
    let token = dev.field(&format!("{new} {ANN}"), "token");
    let send =
        |text| WAIT.until(|| http(&address, "POST", "/up/p/t", &token, text).unwrap().0 == 201);
    let read = |folder: &str| format!("grant read p/t --devices {folder}/devices.toml {ANN}");
    send("a");
    WAIT.until(|| dev.run(&read("old")).code == 0);
    let follower = spawn("follower", &format!("{} --follow --json", read("old")));
    assert_eq!(follower.json()["text"], "a");
    let back_up = format!("backup gateway backup {}", files("old"));
    dev.local(&back_up).fails(2, &["--backup-key", "--unencrypted"]);
    // A key that the owner has moved away must not give way to a new one.
    dev.local(&format!("{back_up} --backup-key backup.key")).fails(2, &["weft backup key"]);
    assert!(!dev.path("backup").exists() && !dev.path("backup.key").exists());
    dev.local("backup key backup.key --no-site").ok();
    dev.local(&format!("{back_up} --backup-key backup.key")).ok();
    dev.local("restore backup --replace").fails(2, &["is encrypted"]);
    dev.local("restore backup --backup-key backup.key --replace").fails(1, &["running program"]);
    send("b");
    assert_eq!(follower.json()["text"], "b");
    gateway.kill();

    for name in ["private.toml", "gateway.used"] {
        fs::remove_file(dev.path("old").join(name)).unwrap();
    }
    dev.local("device token p --devices old/devices.toml").fails(2, &["private.toml", "--forget"]);
    for command in ["gateway", "backup gateway backup"] {
        dev.local(&format!("{command} {}", files("old")))
            .fails(2, &["old/private.toml", "restore"]);
    }
    dev.local("restore backup --backup-key backup.key --to new").ok();
    let gateway = start("new");
    send("c");
    assert_eq!(follower.json()["text"], "c");
    let all = dev.run(&format!("{} --json", read("new")));
    assert!(all.err.contains("gap in p/t") && all.err.contains("chunks 1 to 1"), "{all:?}");
    assert!(all.ok().lines().map(|line| json(line)["text"].clone()).eq(["a", "c"]));
    assert!(gateway.errors().contains("older copy"), "{}", gateway.errors());
}
