//! Grants with a start: closed for programs without the form, and never widened by a delegation.

use weft_core::device::{AccessError, check_access};
use weft_views::{ReadScope, check_read};

use super::*;

/// The chain in which [`STRANGER`] derives a Grant for [`READER`], with these two scopes.
fn derived(scopes: [&str; 2]) -> Vec<GrantLink> {
    let mut chain = [initial_view().chain, initial_view().chain].concat();
    let delegate = AccountRef { address: address(STRANGER), generation: 0 };
    chain[0].grant.id = BodyId([1; 32]);
    chain[0].grant.rights.receiver = Receiver::Account(delegate);
    chain[0].grant.rights.may_delegate = true;
    chain[1].grant.giver = delegate.address;
    chain[1].grant.rights.parent = Some(BodyId([1; 32]));
    for (link, scope) in chain.iter_mut().zip(scopes) {
        link.grant.rights.scope = Scope::parse(scope).unwrap();
    }
    chain
}

#[test]
fn a_derived_grant_opens_no_more_than_each_grant_of_its_chain() {
    let (device, reader) = (initial_view().device.unwrap(), address(READER));
    let scopes = [
        ("*", Some(0)),
        ("hall/*", Some(0)),
        ("since:5 *", Some(5)),
        ("since:50 hall/*", Some(50)),
        ("since:7 hall/temp", Some(7)),
        ("since:5 yard/*", None),
        ("s*", None),
        ("since:5*", None),
        ("since:05 *", None),
        ("since:+5 *", None),
        ("since:5 since:0 *", None),
        ("since:99999999999999999999 *", None),
    ];
    for ((parent, first), (child, second)) in scopes.iter().flat_map(|a| scopes.map(|b| (*a, b))) {
        let chain = derived([parent, child]);
        let expected = first.zip(second).map(|(a, b)| Time::from_millis(a.max(b)));
        let opened = check_read(&device, &chain, &reader, "hall/temp", NOW);
        assert_eq!(opened, expected.ok_or(AccessError::NotCovered), "{parent}, {child}");
        // The check of all released gateways and nodes.
        let released = check_access(&device, &chain, &reader, Actions::READ, "hall/temp", NOW);
        assert_eq!(released.is_ok(), expected == Some(Time::ZERO), "{parent}, {child}");
        let scope = &chain[1].grant.rights.scope;
        assert_eq!(&ReadScope::of(scope).to_scope().unwrap(), scope);
    }
}
