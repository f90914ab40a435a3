//! Protocol 7: a refusal of a former member is final, and decides no agreement.

use super::{
    super::pair::{key, pays},
    *,
};
use crate::{
    committee::Committee,
    outcome::Outcome::{Applied, NotMember, NotMemberFinal, SeqUsed},
};

impl Network {
    /// Admits only `organisation`, or all accounts.
    fn admit_only(&mut self, organisation: Option<u8>) {
        self.change_config(|config| {
            config.committee = Committee::of([key(200)]).unwrap();
            config.members = organisation.map(address);
        });
    }
}

#[test]
fn refused_payment_never_takes_effect() {
    for payer in [BUYER, 8] {
        let outcomes = Network::under_both(|net| {
            net.admit_only(Some(AUTHOR));
            let refused = net.outcome(payer, pays(&[(SELLER, 50)]));
            net.admit_only(None);
            net.run(AUTHOR, pays(&[(payer, 500)])).unwrap();
            (refused, net.execute(payer, 0, pays(&[(SELLER, 50)])).err(), net.gains()[1])
        });
        assert_eq!(outcomes, [(NotMember, None, 50), (NotMemberFinal, Some(SeqUsed), 0)]);
    }
}

#[test]
fn former_members_keep_their_roles_and_nothing_else() {
    let outcomes = Network::under_both(|net| {
        let id = net.start(net.spec());
        net.admit_only(Some(9));
        let report = || call(id, CallInput::Reading(data(proceed(&[]))));
        let state = || say(id, proceed(&[]));
        let roles = [(BUYER, state()), (LAB, state()), (CARRIER, report()), (LAB, vote(id, &[]))];
        let before = [net.outcome(AUTHOR, state()), net.outcome(BUYER, report())];
        let roles = roles.map(|(by, payload)| net.outcome(by, payload));
        assert_eq!(before, [net.outcome(CARRIER, report()); 2]);
        assert_eq!(net.outcome(8, Payload::Data(data("1"))), NotMember, "opens no account");
        (roles, before[0])
    });
    assert_eq!(
        outcomes,
        [([NotMember, NotMember, NotMember, Applied], NotMember), ([Applied; 4], NotMemberFinal)]
    );
}
