//! Missing keys: quiet accounts, and what node and client do after the refusal `unknown_key`.

use weft_core::{
    digest::KeyId,
    keys::Sign as _,
    machine::{Archive, Input},
};

use super::{
    World,
    clients::Client,
    device::{Device, attach},
    measure::Issuer,
    posters::Poster,
};

impl World {
    /// Registers an account at node `at` that posts nothing more, so no later snapshot has its key.
    pub(crate) fn add_quiet_account(&mut self, at: usize) {
        let key = self.settings.scheme.key(&self.seed.bytes("quiet", 0));
        let sealed = Device::of(key, self.genesis.network()).body(vec![0], self.now);
        let (tips, anchor, rules) = self.attach_point(at).expect("the node runs");
        let tx = attach(&sealed, &tips, anchor, &rules, &mut self.seed.dice("quiet", 0));
        self.submit_transaction(at, &tx);
    }

    /// Lets node `at` ask its peers for the key `id`, and lets the issuer supply its key.
    pub(super) fn handle_unknown_key(&mut self, issuer: Issuer, at: usize, id: KeyId) {
        let device = match issuer {
            Issuer::Poster(number) => self.posters.get(number).map(Poster::device),
            Issuer::Client(number) => self.clients.get(number).map(Client::device),
            Issuer::Stream(_) | Issuer::Nobody => None,
        };
        let own = device.map(|device| (device.address(), device.key().public_key().clone()));
        let now = self.now;
        let Some(node) = self.node_mut(at) else { return };
        let archive = Archive::new(node.store());
        let supplied = own.filter(|(of, key)| key.id() == id && archive.refers_to_key(of, &id));
        let needed = archive.lacks_key(&id).then_some(Input::key_needed(id));
        for input in needed.into_iter().chain(supplied.map(|(_, key)| Input::key_supplied(key))) {
            node.input(now, input);
        }
        self.plan(at);
    }
}
