//! Delegation tokens: no effect after a sale (D3), and no more than the parent allows (D4).

use proptest::prelude::*;
use weft_core::{
    codec::{Decode as _, Encode as _},
    device::{Actions, DeviceState, DisableReason, Grant, Purpose, Rights, Scope},
    digest::{GenesisId, Hasher},
    keys::Sign as _,
    time::Span,
};
use weft_device::peer::{
    DelegationToken,
    PeerError::{self, Refused},
    Refusal, TokenError,
    model::{self, ModelNetwork},
};

use crate::world::{Party, START, grant, hours, network, pair, request, rights};

const VOID: Result<Span, PeerError> = Err(Refused(Refusal::GrantVoid));

/// The owner lets the robot command the door, and the robot delegates to the drone.
struct Delegation {
    network: ModelNetwork,
    robot: Party,
    door: Party,
    drone: Party,
    parent: Grant,
}

impl Delegation {
    fn new() -> Self {
        let network = network();
        let ((robot, door), drone) = (pair(&network), Party::new(3, &network));
        let given = rights(&robot, &door, Actions::COMMAND, "door/*");
        let parent = grant(Rights { may_delegate: true, ..given });
        let mut all = Self { network, robot, door, drone, parent };
        all.drone.credentials.tokens = vec![all.issue("door/open", hours(2)).unwrap()];
        all
    }

    fn issue(&self, scope: &str, lifetime: Span) -> Result<DelegationToken, TokenError> {
        let rights = rights(&self.drone, &self.door, Actions::COMMAND, scope);
        let genesis = self.network.trust.genesis;
        DelegationToken::issue(genesis, &self.parent, rights, (START, lifetime), &self.robot.key)
    }

    /// Replaces the token by one that the robot signs without the checks of `issue`.
    fn forge(&mut self, genesis: GenesisId, change: impl FnOnce(&mut Grant)) {
        let mut grant = self.drone.credentials.tokens[0].grant().clone();
        change(&mut grant);
        let (key, grant) = (&self.robot.key, grant.to_bytes());
        let message = Hasher::personal(b"weft.tok").chain(&genesis.0).chain(&grant).finish();
        let signature = key.sign(&message).unwrap().as_bytes().to_vec();
        let bytes = [grant, key.public_key().to_bytes(), signature].concat();
        self.drone.credentials.tokens = vec![DelegationToken::from_bytes(&bytes).unwrap()];
    }

    /// The drone asks with current proofs.
    fn ask(&mut self, action: Actions, name: &str) -> Result<Span, PeerError> {
        let objects = [self.parent.clone().into(), self.robot.object()];
        self.drone.credentials.grants = vec![self.network.prove(&objects, START)];
        self.drone.refresh(&self.network, START);
        self.door.refresh(&self.network, START);
        self.drone.ask(&mut self.door, request(action, name))
    }

    fn open(&mut self) -> Result<Span, PeerError> {
        self.ask(Actions::COMMAND, "door/open")
    }
}

#[test]
fn a_token_allows_its_receiver_its_scope_until_its_expiry() {
    let mut all = Delegation::new();
    assert_eq!(all.open(), Ok(hours(2)));
    assert_eq!(all.ask(Actions::COMMAND, "door/lock"), Err(Refused(Refusal::NotCovered)));
    let mut thief = Party::new(4, &all.network);
    thief.credentials.tokens = all.drone.credentials.tokens.clone();
    thief.credentials.grants = vec![
        all.network.prove(&[all.parent.clone().into(), all.robot.object()], START),
        all.drone.credentials.device.clone().unwrap(),
    ];
    let stolen = thief.ask(&mut all.door, request(Actions::COMMAND, "door/open"));
    assert_eq!(stolen, Err(Refused(Refusal::NotCovered)));
    all.door.uptime = hours(3);
    assert_eq!(all.open(), VOID);
}

/// D3, and the other events that end a token.
#[test]
fn a_change_on_the_ledger_ends_a_token() {
    let changes: [fn(&mut Delegation); 8] = [
        |all| all.door.device.generation += 1,
        |all| all.robot.device.generation += 1,
        |all| all.drone.device.generation += 1,
        |all| all.door.device.owner = all.robot.device.id,
        |all| all.robot.device.key = Some(model::key(7).public_key().id()),
        |all| all.robot.device.state = DeviceState::Disabled(DisableReason::Stolen),
        |all| all.parent.id.0[0] ^= 1,
        |all| all.parent.rights.may_delegate = false,
    ];
    for (number, change) in changes.iter().enumerate() {
        let mut all = Delegation::new();
        change(&mut all);
        assert_eq!(all.open(), VOID, "change {number}");
    }
}

/// D3. The drone shows the door as it was before the sale.
#[test]
fn the_newest_version_of_an_object_counts() {
    let Delegation { network, robot, mut door, mut drone, parent } = Delegation::new();
    let objects = [parent.into(), robot.object(), door.object()];
    drone.credentials.grants = vec![network.prove(&objects, START)];
    door.device.generation += 1;
    door.refresh(&network, START + hours(1));
    assert_eq!(drone.ask(&mut door, request(Actions::COMMAND, "door/open")), VOID);
}

#[test]
fn a_forged_token_allows_nothing() {
    let forged = |change: fn(&mut Grant)| {
        let mut all = Delegation::new();
        all.forge(all.network.trust.genesis, change);
        all.open()
    };
    assert_eq!(forged(|_| {}), Ok(hours(2)));
    assert_eq!(forged(|token| token.rights.purpose = Purpose::from_name("resale").unwrap()), VOID);
    let postdate = |token: &mut Grant| {
        (token.created, token.expiry) = (START + hours(999), Some(START + hours(1_000)));
    };
    assert_eq!(forged(postdate), VOID);

    let mut all = Delegation::new();
    all.forge(GenesisId::ZERO, |_| {});
    assert_eq!(all.open(), Err(Refused(Refusal::NotCovered)));
    all.robot.key = model::key(3);
    all.forge(all.network.trust.genesis, |_| {});
    assert_eq!(all.open(), VOID);
}

#[test]
fn issue_refuses_more_than_the_parent_or_31_days() {
    let mut all = Delegation::new();
    assert_eq!(all.issue("*", hours(1)), Err(TokenError::ExceedsParent));
    assert_eq!(all.issue("door/a", hours(31 * 24 + 1)), Err(TokenError::Lifetime));
    assert_eq!(all.issue("door/a", hours(0)), Err(TokenError::Lifetime));
    all.parent.expiry = Some(START + hours(5));
    assert_eq!(all.issue("door/a", hours(31 * 24)).unwrap().grant().expiry, all.parent.expiry);
    all.parent.rights.may_delegate = false;
    assert_eq!(all.issue("door/a", hours(1)), Err(TokenError::NotDelegable));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// D4, for tokens that no honest giver would sign.
    #[test]
    fn a_token_allows_no_more_than_its_parent_and_ends_no_later(
        actions in prop::array::uniform3(prop::sample::select(
            vec![Actions::READ, Actions::COMMAND, Actions::READ | Actions::COMMAND],
        )),
        scopes in prop::array::uniform3(prop::sample::select(&["*", "a*", "ab"][..])),
        ends in prop::array::uniform2(1..30_u64),
    ) {
        let mut all = Delegation::new();
        let scope = |at: usize| Scope::parse(scopes[at]).unwrap();
        (all.parent.rights.actions, all.parent.rights.scope) = (actions[0], scope(0));
        all.parent.expiry = Some(START + hours(ends[0]));
        all.forge(all.network.trust.genesis, |token| {
            (token.rights.actions, token.rights.scope) = (actions[1], scope(1));
            token.expiry = Some(START + hours(ends[1]));
        });
        // The scopes are ordered from wide to narrow, and each matches the name "ab".
        let rank = |at: usize| ["*", "a*", "ab"].iter().position(|one| *one == scopes[at]);
        let name = ["b", "a", "ab"][rank(2).unwrap()];
        let narrows = |at: usize| actions[at].includes(actions[at + 1]) && rank(at) <= rank(at + 1);
        let expected = (narrows(0) && narrows(1)).then(|| hours(ends[0].min(ends[1]).min(24)));
        prop_assert_eq!(all.ask(actions[2], name).ok(), expected);
    }
}
