//! A site on a small disk of its own, which fills and gets room again.

use std::{
    env, fs,
    hash::{BuildHasher as _, RandomState},
    sync::{Arc, Mutex},
};

use weft_durable::DiskSpace;

use super::{
    alarms::{MailServer, await_mail, listen, serve},
    *,
};

/// Set in the run of the test that can mount a disk.
const ISOLATED: &str = "FULL_DISK_ISOLATED";

/// Public posts end at a quarter of this disk, and private readings at an eighth.
const DISK_BYTES: u64 = 400 << 20;

#[test]
#[ignore = "slow"]
fn slow_a_full_disk_loses_nothing_and_the_site_returns_by_itself() {
    if env::var_os(ISOLATED).is_some() {
        return fill_disk();
    }
    let mut again = Command::new("unshare");
    again.args(["--map-root-user", "--mount"]).arg(env::current_exe().unwrap());
    let ran = again.args(["--ignored", "slow_a_full_disk_"]).env(ISOLATED, "1").output().unwrap();
    let [out, err] = [&ran.stdout, &ran.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(ran.status.success() && out.contains("1 passed"), "{out}{err}");
}

fn fill_disk() {
    let server = Arc::new(Mutex::new(MailServer { is_open: true, ..MailServer::default() }));
    let shared = server.clone();
    let smtp = listen(move |stream| serve(stream, &shared));
    let count = |part: &str| server.lock().unwrap().accepted.matches(part).count();
    let mut site = TestSite::stopped();
    let folder = site.folder();
    fs::create_dir_all(&folder).unwrap();
    let size = format!("size={DISK_BYTES}");
    let mounted =
        Command::new("mount").args(["-t", "tmpfs", "-o", &size, "x"]).arg(&folder).status();
    assert!(mounted.unwrap().success());
    site.up("--name acme");
    let freezer = site.add_sensor("freezer");
    let street = site.add_sensor("street --public");
    site.publish(&freezer, "-18.5");
    site.publish(&street, "7.25");
    site.run(&format!("receiver add anna --email anna@example.org --smtp smtp+plain://{smtp}"))
        .ok();
    site.run("alarm add thaw freezer/temp --above -15 --to anna").ok();
    let bolt = site.add_partner("bolt", "");
    let camera = bolt.add_sensor("camera --public");
    for _ in 0..400 {
        bolt.publish(&camera, &noise());
    }
    bolt.publish(&camera, "last");
    bolt.await_output("read camera/temp", "last");

    leave_free(&folder, DISK_BYTES / 5);
    await_mail(&server, "refuses imports and public posts");
    await_mail(&server, "the posts of bolt fill the disk");
    let post = || site.http("POST", "/up/street/temp", &street.token, "7.25").unwrap();
    WAIT.until(|| matches!(post(), (503, answer) if answer.contains("disk_full")));
    fs::write(site.home.path().join("old.csv"), "time,temp\n2025-01-01T00:00:00Z,1\n").unwrap();
    site.run("import old.csv --to freezer/temp --yes").fails(4, &["too full"]);
    site.publish(&freezer, "-19.5");
    site.flush();
    site.run("send bolt 1000").ok();

    // The thaw is acknowledged, and its message waits, when the disk runs full.
    server.lock().unwrap().is_open = false;
    site.publish(&freezer, "-3.5");
    leave_free(&folder, 0);
    // The posts of a member make the node write.
    bolt.publish(&camera, &noise());
    WAIT.until(|| site.process.as_ref().unwrap().errors().contains("again by itself"));
    server.lock().unwrap().is_open = true;
    await_mail(&server, "-3.5 is above");
    await_mail(&server, "stopped recording");
    // The gateway takes readings for as long as they fit into blocks that it has, or that the
    // stopped node has freed.
    let mut acknowledged = Vec::from(["-18.5", "-19.5", "-3.5", "-20.5"].map(str::to_owned));
    loop {
        leave_free(&folder, 0);
        let value = format!("-2.{:04}5", acknowledged.len());
        let (status, answer) =
            site.http("POST", "/up/freezer/temp", &freezer.token, &value).unwrap();
        if status != 201 {
            assert_eq!(status / 100, 5, "{answer}");
            break;
        }
        acknowledged.push(value);
        assert!(acknowledged.len() < 1_000, "a full disk takes readings without an end");
    }
    WAIT.until(|| site.run("status").err.contains("the site continues by itself"));
    leave_free(&folder, DISK_BYTES);
    WAIT.until(|| !site.run("status").err.contains("the site continues by itself"));
    await_mail(&server, "the disk has ended");
    site.publish(&freezer, "-20.5");
    assert_eq!(count("stopped recording"), 1);
    assert_eq!(count("KiB are required"), 0, "the queue has raised an alarm of its own");

    // The same for a start on a disk that is full already.
    assert!(site.process.take().unwrap().terminate().success());
    leave_free(&folder, 0);
    site.spawn("");
    WAIT.until(|| count("stopped recording") == 2);
    leave_free(&folder, DISK_BYTES / 2);
    let post = || site.http("POST", "/up/street/temp", &street.token, "8.25");
    WAIT.until(|| matches!(post(), Some((201, _))));
    site.await_output("read street/temp --last 100", "7.25");
    let read = site.run("read freezer/temp --last 1000").ok();
    assert!(acknowledged.iter().all(|value| read.contains(value)), "{read}");
    assert_eq!(count("stopped recording"), 2);
    site.kill();
    assert!(Command::new("umount").arg(&folder).status().unwrap().success());
}

/// Lets a file of another program take all of the disk but `bytes`. The disk never has more room in
/// between, because a site would use that moment.
fn leave_free(folder: &Path, bytes: u64) {
    let path = folder.join("others");
    let mut file = fs::File::options().create(true).append(true).open(path).unwrap();
    let free = DiskSpace::of(folder).unwrap().free;
    if free < bytes {
        let length = file.metadata().unwrap().len();
        return file.set_len(length.saturating_sub(bytes - free)).unwrap();
    }
    // The site writes meanwhile, so the last bytes may not fit.
    let _ = std::io::copy(&mut std::io::Read::take(std::io::repeat(0), free - bytes), &mut file);
}

/// A reading of 15 kB that does not shrink in the store.
fn noise() -> String {
    let random = RandomState::new();
    Vec::from_iter((0..900).map(|number| format!("x{:016x}", random.hash_one(number)))).concat()
}
