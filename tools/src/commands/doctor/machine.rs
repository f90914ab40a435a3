//! Checks of this machine for `weft doctor`: settings, files, ports, disk, clock.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use sysinfo::Disks;
use tokio::time::timeout;
use weft_api::NodeClient;
use weft_core::{genesis::Genesis, keys::Sign as _};
use weft_keys::genesis_file;
use weft_node::Config;
use weft_text::ids::short;

use super::{Finding, expiry, peers, ports, running};
use crate::{
    args::environment, failure::Failure, files::platform::canonical_path, target::local_client,
};

/// Minimum free disk space for a node, in bytes.
const DISK_BYTES_MIN: u64 = 1 << 30;

/// Timeout for the answer of a local node.
const ANSWER_TIME: Duration = Duration::from_secs(3);

pub(super) async fn look(file: &Path) -> Vec<Finding> {
    let config = match Config::load(Some(file), environment(), &[]) {
        Ok(config) => config,
        Err(error) => return vec![Finding::failure("settings", &Failure::from(error))],
    };
    let detail = format!("{} and the environment", file.display());
    let mut findings = vec![Finding::fine("settings", detail)];
    let own = key(&config.node.key_file, &mut findings);
    genesis(&config.node.genesis_file, &mut findings);
    findings.push(directory(&config.node.data_dir));
    findings.push(space(&config.node.data_dir));
    match running_node(&config, own.as_deref()).await {
        Some(node) => {
            let detail =
                format!("{} and {}, in use by this node", config.api.listen, config.p2p.listen);
            findings.push(Finding::fine("ports", detail));
            findings.extend(running::look(&node).await);
            findings.extend(peers::missing(&node, &config.p2p.peers).await);
        }
        None => {
            findings.extend(ports::look(&config));
            findings.extend(expiry::of_files(&config.tls));
            findings.extend(peers::named(&config.p2p.peers, own.as_deref()).await);
        }
    }
    findings
}

/// Checks the key; returns the node's id if the key is valid.
fn key(file: &Path, findings: &mut Vec<Finding>) -> Option<String> {
    let name = file.display();
    match weft_keys::open(file)
        .and_then(|key| Ok(key.check_signing().map(|()| key.public_key().id())?))
    {
        Ok(id) => {
            let id = id.to_string();
            let detail = format!("{name}, node {}", short(&id));
            findings.push(Finding::fine("key", detail));
            Some(id)
        }
        Err(error) => {
            findings.push(Finding::failure("key", &Failure::from(error)));
            None
        }
    }
}

fn genesis(file: &Path, findings: &mut Vec<Finding>) {
    match genesis_file::load(file) {
        Ok(genesis) => {
            let network = genesis.network();
            let label = &genesis.label;
            let detail = format!("{}, network {network} ({label:?})", file.display());
            findings.push(Finding::fine("genesis", detail));
            findings.push(clock(&genesis));
        }
        Err(error) => {
            let failure =
                Failure::from(error).next("copy the genesis from another node of the network");
            findings.push(Finding::failure("genesis", &failure));
        }
    }
}

/// Checks the clock: it must not be before the genesis.
fn clock(genesis: &Genesis) -> Finding {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    if now.as_millis() >= u128::from(genesis.created.as_millis()) {
        return Finding::fine(
            "clock",
            "after the creation of the network; --node compares it with a node",
        );
    }
    let detail = "the clock of this machine is before the creation of the network";
    Finding::wrong("clock", detail, "synchronize the clock by NTP")
}

/// Checks whether the data directory is writable or can be created. Writes a test file, because
/// permissions do not show a read-only mount or a full disk.
fn directory(dir: &Path) -> Finding {
    let there = nearest(dir);
    let shown = dir.display();
    if there.exists() && !there.is_dir() {
        let detail = format!("{} is not a directory", there.display());
        return Finding::wrong("data", detail, "set another directory with node.data_dir");
    }
    match try_write(&there) {
        Ok(()) if there == dir => Finding::fine("data", shown.to_string()),
        Ok(()) => Finding::fine("data", format!("{shown} will be created at the first start")),
        Err(error) => {
            let detail = format!("cannot write to {}: {error}", there.display());
            let next = "mount the disk as writable, free disk space, or give the user of the node \
                        access to the directory";
            Finding::wrong("data", detail, next)
        }
    }
}

/// Writes a small file to `dir` and removes it.
fn try_write(dir: &Path) -> io::Result<()> {
    let file = dir.join(format!(".weft-doctor-{}", std::process::id()));
    let written = File::create_new(&file).and_then(|mut file| file.write_all(b"test"));
    match fs::remove_file(&file) {
        Err(error) if written.is_ok() => Err(error),
        _ => written,
    }
}

/// The directory itself, or its nearest existing parent.
fn nearest(dir: &Path) -> PathBuf {
    let absolute = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
    let existing = absolute.ancestors().find(|above| above.exists());
    existing.unwrap_or(Path::new("/")).to_owned()
}

fn space(dir: &Path) -> Finding {
    let there = nearest(dir);
    let there = canonical_path(&there).unwrap_or(there);
    let disks = Disks::new_with_refreshed_list();
    let disks = disks.iter().flat_map(|disks| disks.iter());
    let holds = |disk: &&sysinfo::Disk| there.starts_with(disk.mount_point());
    let disk = disks.filter(holds).max_by_key(|disk| disk.mount_point().as_os_str().len());
    let Some(disk) = disk else {
        return Finding::fine("space", "unknown on this system");
    };
    let free = disk.available_space();
    let mount = disk.mount_point().display();
    let detail = format!("{} MiB free on {mount}", free >> 20);
    if free >= DISK_BYTES_MIN {
        return Finding::fine("space", detail);
    }
    Finding::wrong("space", detail, "free disk space, or move node.data_dir to another disk")
}

/// The running node with this configuration, if there is one.
async fn running_node(config: &Config, own: Option<&str>) -> Option<NodeClient> {
    let node = local_client(config).ok()?;
    // Another program at this address may accept the connection and never answer.
    let status = timeout(ANSWER_TIME, node.status()).await.ok()?.ok()?;
    (own == Some(status.node.to_string().as_str())).then_some(node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_nearest_existing_directory() {
        let dir = tempfile::tempdir().unwrap();
        let deep = dir.path().join("a/b/c");
        assert_eq!(nearest(&deep), dir.path());
        assert!(directory(&deep).ok, "it can be made");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0, "the test leaves nothing");
        fs::write(dir.path().join("a"), "").unwrap();
        assert!(!directory(&deep).ok);
    }
}
