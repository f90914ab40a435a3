//! Used files: a missing one stops the start, and a vanished one changes nothing.

use std::{fs, path::PathBuf};

use weft_gateway::{Gateway, GatewayFiles};
use weft_registry::{PrivateDevices, Registrar};
use weft_testing::WAIT;

use crate::{
    private::private_device,
    support::{TestNetwork, get, post, unreachable_node},
};

const FILES: [&str; 10] = [
    "devices.toml",
    "claimed.toml",
    "inputs.toml",
    "private.toml",
    "reports.toml",
    "trace.toml",
    "trace-keys/a+b.key",
    "key",
    "gateway",
    "gateway/private",
];

/// Starts a gateway that has all [`FILES`]. Returns the token of its private device.
async fn start(network: &TestNetwork) -> (Gateway, GatewayFiles, String) {
    let token = private_device(network);
    fs::create_dir(network.path("trace-keys")).unwrap();
    for name in ["reports.toml", "trace.toml", "trace-keys/a+b.key", "key"] {
        fs::write(network.path(name), "").unwrap();
    }
    fs::write(network.path("inputs.toml"), "devices.hall.reply = 'fine'").unwrap();
    let mut config = network.config(&unreachable_node());
    config.gateway.key_file = network.path("key");
    let (files, gateway) = (GatewayFiles::of(&config), network.gateway_with(config).await);
    WAIT.until_async(async || {
        fs::read_to_string(network.path("gateway/used")).unwrap().contains("store/")
    })
    .await;
    (gateway, files, token)
}

/// Runs `check` while the files `names` are missing.
fn without(network: &TestNetwork, names: &[&str], check: impl FnOnce(PathBuf)) {
    let aside = |index: usize| network.path(&format!("aside-{index}"));
    let rename = |from: PathBuf, to: PathBuf| weft_durable::rename(&from, &to).unwrap();
    names.iter().enumerate().for_each(|(index, name)| rename(network.path(name), aside(index)));
    check(network.path(names[0]));
    names.iter().enumerate().for_each(|(index, name)| rename(aside(index), network.path(name)));
}

#[tokio::test(flavor = "multi_thread")]
async fn each_missing_file_is_named_until_it_is_forgotten() {
    let network = TestNetwork::new();
    let (gateway, files, _) = start(&network).await;
    gateway.shutdown().await;
    let is_named = |path: PathBuf| {
        let error = files.check().unwrap_err().to_string();
        assert!(error.contains(&format!("--forget {}", path.display())), "{error}");
    };
    let (all, _) = files.all().unwrap();
    for name in FILES {
        assert!(all.contains(&network.path(name)), "a backup lacks {name}");
        without(&network, &[name], is_named);
        if name != "gateway" {
            without(&network, &[name, "gateway.used"], is_named);
        }
        files.forget(&[network.path(name)]).unwrap_err();
    }
    // An unused store is created anew, which a kill can interrupt.
    without(&network, &["gateway/private/data/version"], |_| files.check().unwrap());
    // The files of a program without lists.
    fs::write(network.path("gateway.id"), "").unwrap();
    without(&network, &["gateway.used", "gateway/used"], |_| {
        files.check().unwrap();
        for name in ["private.toml", "key", "gateway"] {
            let aside = network.path("old");
            weft_durable::rename(&network.path(name), &aside).unwrap();
            is_named(network.path(name));
            weft_durable::rename(&aside, &network.path(name)).unwrap();
        }
    });
    for name in FILES.into_iter().rev() {
        let path = network.path(name);
        fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)).unwrap();
        files.check().unwrap_err();
        files.forget(&[path]).unwrap();
        files.check().unwrap();
    }
}

#[test]
fn a_registry_alone_knows_that_it_has_private_devices() {
    let network = TestNetwork::new();
    let registry = network.path("devices.toml");
    network
        .change(|registrar| registrar.store_private(&PrivateDevices::generate().unwrap()).unwrap());
    fs::remove_file(network.path("gateway.used")).unwrap();
    fs::remove_file(network.path("private.toml")).unwrap();
    Registrar::open(&registry).unwrap().store().unwrap();
    assert!(PrivateDevices::load(&registry).unwrap_err().to_string().contains("--forget"));
    GatewayFiles::of(&network.config("")).forget(&[network.path("private.toml")]).unwrap();
    assert_eq!(PrivateDevices::load(&registry).unwrap(), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_gateway_keeps_vanished_files_and_stops_without_a_store() {
    let network = TestNetwork::new();
    let (gateway, _, token) = start(&network).await;
    for name in FILES[..8].iter().chain(&["gateway.used"]) {
        fs::remove_file(network.path(name)).unwrap();
    }
    WAIT.until_async(async || get(&gateway, "/metrics", "").await.1.contains("missing_files 8"))
        .await;
    let (status, receipt) = post(&gateway, "/up/hall/temp", &token, &[], "1").await;
    assert!(
        status < 300 && receipt.is_null(),
        "the reply replaces the receipt: {status} {receipt}"
    );
    fs::remove_dir_all(network.path("gateway/private")).unwrap();
    assert!(gateway.failed().await.contains("gateway/private"));
    gateway.shutdown().await;
}
