//! Nodes whose ledger has accounts without their keys, as after a snapshot of an earlier program.

use std::sync::Arc;

use weft_api::{Attach, NewReading, Poster};
use weft_core::{
    account::Account as State,
    address::Address,
    codec::Encode as _,
    keys::{HostKey, PublicKey, Scheme, Sign as _},
    machine::{Batch, Table},
    object::{Object, ObjectKey},
    units::Sequence,
};
use weft_storage::{Config, FjallStore, Store as _};
use weft_testing::WAIT;

use crate::support::{World, account::Account, governance::client, http::Api};

/// Fills the store of node `name` with a floor, with `keys`, and with accounts that have used
/// sequence 0. Each account is an address with its key in force.
fn fill_store(world: &World, name: &str, accounts: &[(Address, &PublicKey)], keys: &[PublicKey]) {
    let mut batch = Batch { keys: keys.to_vec(), ..Batch::default() };
    let floor = [301_u64, 500, 301, 0, 0, 0].map(u64::to_le_bytes).concat();
    batch.records.set(Table::State, b"p", Some(floor.into()));
    for (address, key) in accounts {
        let mut state = State::default();
        state.consume(Sequence::ZERO);
        state.rotate(address, key.id());
        let object = Object::Account(state).to_bytes();
        batch.records.set(Table::Object, &ObjectKey::account(address).0, Some(object.into()));
    }
    let dir = world.data_dir(name).join("store");
    let opened = FjallStore::open(&dir, Config { cache_bytes: 8 << 20 }).unwrap();
    opened.store.commit(&batch, true).unwrap();
}

fn key(seed: u8) -> HostKey {
    HostKey::from_seed(Scheme::MlDsa44, &[seed; 32]).unwrap()
}

/// Bytes of the length of a key.
fn numbered_key(number: u16) -> PublicKey {
    let mut bytes = vec![0; Scheme::MlDsa44.public_key_bytes()];
    bytes[..2].copy_from_slice(&number.to_le_bytes());
    PublicKey::new(Scheme::MlDsa44, bytes.into()).unwrap()
}

fn registered(key: &PublicKey) -> (Address, &PublicKey) {
    (Address::of(key.id()), key)
}

async fn until_missing(api: &Api, count: u64) {
    let is_reached = async || api.get("/v1/status").await.json["missing_keys"] == count;
    WAIT.every_ms(20).until_async(is_reached).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_fetches_the_keys_that_the_ledger_needs_and_no_others() {
    let world = World::new();
    let keys = Vec::from_iter((0..303).map(numbered_key));
    let [lost, rotated, stranger] = [&keys[300], &keys[301], &keys[302]];
    let mut accounts = Vec::from_iter(keys[..=300].iter().map(registered));
    accounts.push((Address::of(numbered_key(999).id()), rotated));
    let held = Vec::from_iter(keys.iter().filter(|key| *key != lost).cloned());
    fill_store(&world, "a", &accounts, &held);
    fill_store(&world, "b", &accounts, &keys[..10]);

    let b = world.start("b", &[]).await;
    until_missing(&Api::of(&b), 292).await;
    b.shutdown().await;
    let a = world.start("a", &[]).await;
    let b = world.start("b", &[&a]).await;
    until_missing(&Api::of(&b), 1).await;
    for key in &held {
        let found = client(&b).key(key.id()).await.ok();
        assert_eq!(found.as_ref(), Some(key).filter(|key| *key != stranger));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_supplies_a_key_that_no_node_has() {
    let world = World::new();
    let [first, rotated, device, quiet, stranger] = [1, 2, 3, 4, 5].map(key);
    let mut accounts = [&first, &rotated, &device, &quiet].map(|key| registered(key.public_key()));
    accounts[1].0 = Address::of(numbered_key(1).id());
    for name in ["a", "b"] {
        fill_store(&world, name, &accounts, &[]);
    }
    let a = world.start("a", &[]).await;
    let b = world.start("b", &[&a]).await;
    let (api, other) = (Api::of(&a), Api::of(&b));
    until_missing(&api, 4).await;
    until_missing(&other, 4).await;

    let own = Address::of(stranger.public_key().id());
    for address in [own, accounts[0].0].map(|address| address.text(world.genesis.kind)) {
        let refused = client(&a).supply_key(&address, stranger.public_key()).await.unwrap_err();
        assert!(refused.has_code("unknown_key"), "{refused}");
        let path = format!("/v1/accounts/{address}/key");
        assert_eq!(api.post(&path, vec![1, 2]).await.code(), (400, "malformed"));
    }
    api.get(&format!("/v1/keys/{}", own.first_key())).await.expect(404);

    for (index, attach) in [(0_u8, Attach::Here), (1, Attach::AtNode)] {
        let (address, key) = (accounts[usize::from(index)].0, Arc::new(key(index + 1)));
        let poster = Poster::open_for(address, client(&a), key, attach).await.unwrap();
        let posted = poster.post(NewReading::text("hall", "1")).await.unwrap();
        other.until_attached(&posted.id).await;
    }

    // A device without a route for keys repeats its registration.
    let device = Account::new(&world.genesis, 3);
    assert_eq!(api.post_body(&device.reading_at(0, "hall", b"0")).await.code(), (409, "pruned"));
    api.post_body(&device.reading_at(1, "hall", b"1")).await.expect(201);

    // A client that supplies nothing is served once any peer has the key.
    let account = Account::new(&world.genesis, 4);
    client(&a).supply_key(&account.address_text(), quiet.public_key()).await.unwrap();
    other.post_body(&account.reading_at(1, "hall", b"1")).await.expect(201);
    until_missing(&api, 0).await;
    until_missing(&other, 0).await;
}
