//! Restores of a validator that is a quorum alone: it forks nothing and signs no round twice while
//! a member with the newest commit answers (docs/spec/consensus.md, "A quorum alone").
//!
//! To run more seeds, from `WEFT_SEED` on: `WEFT_SEEDS=500 cargo test -p weft-simulations --test
//! worlds restores::slow -- --nocapture --include-ignored`

use std::collections::BTreeMap;

use weft_core::{
    epoch::{PROTOCOL_EPOCHS, PROTOCOL_NEWEST},
    machine::{By, Signing, StartKind, Status},
    time::Span,
};
use weft_sim_kernel::random::{Dice, Seed};
use weft_sim_network::{
    Links, Settings, World,
    checkers::Violation,
    dst::seeds::further_seeds,
    world::{
        faults::Fault,
        operators::{Change, Proposal},
        start_check::{PATIENCE, StartCheck},
    },
};

use crate::{ms, posting, secs};

/// The validator. All other nodes are its members.
const FOUNDER: usize = 0;

/// Load after which a lagging node starts from a snapshot.
const LONG_HISTORY: Span = secs(90);

/// Seeds that together show all of [`SOMETIMES`].
const KEPT: [u64; 9] = [1, 3, 5, 7, 9, 11, 16, 21, 220];

/// States at the death of the founder, and outcomes, that the kept seeds must show.
const SOMETIMES: [&str; 10] = [
    "epoch changes after the backup",
    "newest member replays",
    "member takes a snapshot",
    "member lacks ancestors",
    "member is absent",
    "member lies",
    "known restore",
    "unnoticed rollback",
    "separate node in a new epoch",
    "separate node in its epoch",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    /// Follows the founder until its death.
    Current,
    /// Stops around the backup, and returns shortly before the death.
    Lagging,
    /// Follows the founder, and then claims commits and supplies none.
    Lying,
}

/// One run of the campaign.
struct Story {
    world: World,
    dice: Dice,
    members: Vec<(usize, Role)>,
    is_site: bool,
    /// Whether the history before the backup is long.
    is_old: bool,
    start: StartKind,
    seen: Vec<&'static str>,
}

impl Story {
    fn draw(seed: u64) -> Self {
        let mut dice = Seed::new(seed).dice("restores", 0);
        let delay = ms(*dice.pick(&[5, 40, 200]).unwrap());
        let is_site = dice.chance(75);
        let start = if dice.chance(50) { StartKind::Restore } else { StartKind::Restart };
        let mut members = vec![(1, if dice.chance(75) { Role::Lagging } else { Role::Current })];
        for member in 2..2 + dice.index(3) {
            // The operator of a separate node vouches for its configured peers.
            let lies = is_site && dice.chance(35);
            let role = *dice.pick(&[Role::Lagging, Role::Lagging, Role::Current]).unwrap();
            members.push((member, if lies { Role::Lying } else { role }));
        }
        let is_old = dice.chance(5);
        // Later protocols begin with short rounds, which make the window of a snapshot long.
        let protocol = if is_old { PROTOCOL_EPOCHS } else { PROTOCOL_NEWEST };
        let mut world = network(seed, 1, members.len(), delay, protocol);
        if members.len() > 1 && dice.chance(50) {
            world.connect(1, 2);
        }
        Self { world, dice, members, is_site, is_old, start, seen: Vec::new() }
    }

    fn run(&mut self) -> Result<(), Violation> {
        let backup = self.run_until_death()?;
        let newest = self.honest().map(|member| last_commit(&self.world, member)).max().unwrap();
        let epoch = epoch(&self.world);
        self.observe(newest);
        let absent = self.restore(newest, backup);
        self.disturb()?;
        let goal = newest.max(last_commit(&self.world, FOUNDER)) + 3;
        // Absent members cost one patience, a loss a second one, and a withheld proof a third.
        self.world.reach("a new commit", secs(150), |world| {
            last_commit(world, FOUNDER) > goal && status(world, FOUNDER).signing == Signing::Active
        })?;
        absent.iter().for_each(|member| self.world.part(&[*member], false));
        self.with(Role::Lying).for_each(|liar| self.world.fault(&Fault::Crash(liar)));
        // A member with a partial ledger needs the next snapshot. Others must not wait for one.
        let needs_snapshot = self.seen.contains(&"member takes a snapshot");
        posting(&mut self.world, &[FOUNDER], 200, if needs_snapshot { secs(20) } else { ms(300) });
        let members = Vec::from_iter(self.honest());
        let goal = last_commit(&self.world, FOUNDER) + 5;
        self.world.reach("progress of all members", secs(25), |world| {
            let follows = |member| status(world, member).sync.is_none();
            members.iter().all(|member| last_commit(world, *member) > goal && follows(*member))
        })?;
        self.world.check_safety()?;
        self.world.check_finality()?;
        self.check_signatures(newest > backup, epoch);
        Ok(())
    }

    /// Makes a backup under load, and kills the founder while the lagging members catch up. Returns
    /// the last commit of the backup.
    fn run_until_death(&mut self) -> Result<u64, Violation> {
        let lagging = Vec::from_iter(self.with(Role::Lagging));
        let before = if self.is_old { LONG_HISTORY } else { self.dice.span(ms(100), secs(5)) };
        let longest = *self.dice.pick(&[ms(300), secs(3), secs(20), secs(20)]).unwrap();
        let after = self.dice.span(ms(1), longest);
        let load = ms(before.as_millis() + after.as_millis());
        posting(&mut self.world, &[FOUNDER], 40, load);
        for member in &lagging {
            let latest = if self.is_old || self.dice.chance(40) { load.min(secs(2)) } else { load };
            self.world.plan_fault(self.dice.span(ms(0), latest), Fault::Crash(*member));
        }
        self.world.run(before)?;
        self.world.fault(&Fault::Backup(FOUNDER));
        let backup = last_commit(&self.world, FOUNDER);
        self.world.run(after)?;
        // Only a member that has all commits of the epoch can supply its end.
        if self.with(Role::Current).next().is_some() && self.dice.chance(30) {
            change(
                &mut self.world,
                Change::Params { work_bits: 0, dust: 5_000, snapshot_every: 64 },
            );
            self.seen.push("epoch changes after the backup");
        }
        lagging.iter().for_each(|member| self.world.fault(&Fault::Restart(*member)));
        // A catch-up is short, so most deaths wait for one of its steps.
        let from = last_commit(&self.world, 1);
        let moment = self.dice.below(6);
        let is_due = |world: &World| match moment {
            0 => lacks_ancestors(status(world, 1)),
            1 => status(world, 1).sync.is_some(),
            2 => false,
            _ => last_commit(world, 1) > from.max(backup),
        };
        let limit = if moment == 2 { self.dice.span(ms(1), secs(3)) } else { secs(4) };
        self.world.run_until(self.world.now() + limit, is_due)?;
        let late = *self.dice.pick(&[ms(1), ms(20), ms(300)]).unwrap();
        self.world.run(self.dice.span(ms(0), late))?;
        self.world.fault(&Fault::Crash(FOUNDER));
        self.world.run(self.dice.span(secs(1), secs(5)))?;
        Ok(backup)
    }

    fn observe(&mut self, newest: u64) {
        for member in Vec::from_iter(self.honest()) {
            let status = status(&self.world, member);
            let is_newest = last_commit(&self.world, member) == newest;
            match status.sync.map(|sync| sync.by) {
                Some(By::Commits) if is_newest => self.seen.push("newest member replays"),
                Some(By::Snapshot) => self.seen.push("member takes a snapshot"),
                None if lacks_ancestors(status) => self.seen.push("member lacks ancestors"),
                Some(By::Commits) | None => {}
            }
        }
        let is_known = self.start == StartKind::Restore;
        self.seen.push(if is_known { "known restore" } else { "unnoticed rollback" });
    }

    /// Starts the founder from its backup. A member with the `newest` commit answers in time.
    /// Returns the members that stay away until the ledger has continued.
    fn restore(&mut self, newest: u64, backup: u64) -> Vec<usize> {
        let is_known = self.start == StartKind::Restore;
        let witness = self.honest().find(|member| last_commit(&self.world, *member) == newest);
        // No rule can avoid a round of which only an absent member knows.
        let may_be_absent = self.is_site && (is_known || newest > backup);
        let mut links = Vec::new();
        let mut absent = Vec::new();
        for (member, role) in self.members.clone() {
            if role == Role::Lying {
                self.world.make_boaster(member);
                self.seen.push("member lies");
            } else if self.dice.chance(25) {
                self.world.fault(&Fault::Crash(member));
                self.world.fault(&Fault::Restart(member));
            }
            if may_be_absent && Some(member) != witness && self.dice.chance(40) {
                self.world.part(&[member], true);
                self.seen.push("member is absent");
                absent.push(member);
                continue;
            }
            let is_link = !self.is_site || self.dice.chance(60);
            links.extend(is_link.then(|| self.world.id(member)));
            if self.dice.chance(50) {
                let latest = if is_known && is_link { secs(50) } else { secs(20) };
                let delay = self.dice.span(ms(0), latest);
                for (from, to) in [(member, FOUNDER), (FOUNDER, member)] {
                    self.world.fault(&Fault::Block(from, to));
                    self.world.plan_fault(delay, Fault::Unblock(from, to));
                }
            }
        }
        let peers = self.members.iter().map(|(member, _)| self.world.id(*member)).collect();
        let links = self.is_site.then_some(links);
        self.world.restore_sole_validator(FOUNDER, StartCheck { peers, links, start: self.start });
        absent
    }

    /// Kills the founder again while it takes its chain back.
    fn disturb(&mut self) -> Result<(), Violation> {
        for _ in 0..self.dice.below(3) {
            let end = self.world.now() + self.dice.span(ms(1), secs(40));
            let waits_for_sync = self.dice.chance(50);
            let is_due = |world: &World| waits_for_sync && status(world, FOUNDER).sync.is_some();
            self.world.run_until(end, is_due)?;
            self.world.run(self.dice.span(ms(0), ms(800)))?;
            self.world.fault(&Fault::Crash(FOUNDER));
            self.world.fault(&Fault::Restart(FOUNDER));
        }
        Ok(())
    }

    /// No node holds two checkpoints of a round. In a new epoch, the founder has not even repeated
    /// a round whose checkpoint reached nobody.
    fn check_signatures(&mut self, has_lost_commits: bool, epoch_before: u32) {
        let seed = self.world.settings().seed;
        for node in self.world.nodes() {
            assert!(node.events().convicted.is_empty(), "seed {seed}: {}", node.address());
        }
        let is_renewed = epoch(&self.world) > epoch_before;
        if !self.is_site {
            let kept = "separate node in its epoch";
            self.seen.push(if is_renewed { "separate node in a new epoch" } else { kept });
        } else if has_lost_commits || self.start == StartKind::Restore {
            assert_eq!(self.world.node(FOUNDER).signed().twice, None, "seed {seed}");
        }
    }

    fn with(&self, role: Role) -> impl Iterator<Item = usize> + use<> {
        self.members.clone().into_iter().filter(move |one| one.1 == role).map(|one| one.0)
    }

    fn honest(&self) -> impl Iterator<Item = usize> + use<> {
        self.with(Role::Current).chain(self.with(Role::Lagging))
    }
}

/// Validators and followers of `protocol`, each connected to all validators.
fn network(seed: u64, validators: usize, followers: usize, delay: Span, protocol: u16) -> World {
    let links = Links { delay: [ms(1), delay], jitter: ms(1), ..Links::default() };
    let count = validators as u64;
    let mut world =
        World::new(Settings { validators: count, copies: true, links, ..Settings::new(seed) });
    world.mesh(validators);
    for _ in 0..followers {
        let follower = world.add_node();
        for validator in 0..validators {
            world.connect(follower, validator);
            world.connect(validator, follower);
        }
    }
    world.run(secs(2)).unwrap();
    change(&mut world, Change::Protocol(protocol));
    if protocol > PROTOCOL_EPOCHS {
        // With long rounds, a member needs state sync after a few seconds.
        change(&mut world, Change::RoundMs(50));
    }
    world
}

fn change(world: &mut World, change: Change) {
    world.fault(&Fault::Propose(Proposal { changes: vec![change], ..Proposal::default() }));
    world.run_until_changed(secs(30)).unwrap();
}

fn status(world: &World, node: usize) -> &Status {
    world.node(node).status().unwrap()
}

fn last_commit(world: &World, node: usize) -> u64 {
    world.node(node).events().commits.last().map_or(0, |commit| commit.record.index.0)
}

/// The newest epoch of any node.
fn epoch(world: &World) -> u32 {
    world.handovers().last().map_or(0, |handover| handover.config.number)
}

fn lacks_ancestors(status: &Status) -> bool {
    status.heard > Some(status.round)
}

/// Starts the node of a site again, whose members and links are all other `nodes`. Returns the
/// time until it signs.
fn time_to_sign(world: &mut World, nodes: usize, start: StartKind) -> Span {
    let peers = Vec::from_iter((1..nodes).map(|member| world.id(member)));
    world.set_start_check(FOUNDER, StartCheck { links: Some(peers.clone()), peers, start });
    world.fault(&Fault::Crash(FOUNDER));
    world.fault(&Fault::Restart(FOUNDER));
    let began = world.now();
    let signs = |world: &World| status(world, FOUNDER).signing == Signing::Active;
    world.run_until(began + secs(100), signs).unwrap();
    world.now().since(began)
}

fn is_patience(waited: Span) -> bool {
    waited.as_millis().abs_diff(PATIENCE.as_millis()) < 50
}

#[test]
fn a_restart_waits_only_for_absent_or_lying_members_and_keeps_its_epoch() {
    let mut world = network(1, 1, 3, ms(5), PROTOCOL_NEWEST);
    let before = epoch(&world);
    assert!(time_to_sign(&mut world, 1, StartKind::Restart) < ms(10), "without members");
    assert!(time_to_sign(&mut world, 4, StartKind::Restart) < ms(200), "all members answer");
    world.make_boaster(1);
    let waited = time_to_sign(&mut world, 4, StartKind::Restart);
    assert!(is_patience(waited), "a member lies: {waited:?}");
    world.fault(&Fault::Crash(2));
    let waited = time_to_sign(&mut world, 4, StartKind::Restart);
    assert!(is_patience(waited), "another one is absent: {waited:?}");
    // The claim of a member that comes after the wait stops nothing.
    world.make_boaster(2);
    world.fault(&Fault::Restart(2));
    let from = last_commit(&world, FOUNDER);
    world.run(secs(10)).unwrap();
    assert!(last_commit(&world, FOUNDER) >= from + 8);
    assert_eq!(epoch(&world), before);
}

#[test]
fn a_restore_waits_for_an_absent_link_until_the_owner_accepts_the_rollback() {
    let mut world = network(2, 1, 1, ms(5), PROTOCOL_NEWEST);
    world.fault(&Fault::Backup(FOUNDER));
    world.run(secs(20)).unwrap();
    world.part(&[1], true);
    let peers = vec![world.id(1)];
    let check = StartCheck { links: Some(peers.clone()), peers, start: StartKind::Restore };
    world.restore_sole_validator(FOUNDER, check);
    assert_eq!(time_to_sign(&mut world, 2, StartKind::Restore), secs(100));
    assert!(time_to_sign(&mut world, 2, StartKind::AcceptedRollback) < ms(100));

    // The member is ahead in rounds. It raises the alarm, and does not stop the founder.
    world.part(&[1], false);
    let from = last_commit(&world, FOUNDER);
    world.run(secs(10)).unwrap();
    assert!(last_commit(&world, FOUNDER) >= from + 8);
    assert!(world.node(FOUNDER).events().alarms.is_empty());
    assert!(!world.node(1).events().alarms.is_empty());
    assert_eq!(world.node(FOUNDER).signed().twice, None);
}

#[test]
fn a_validator_of_four_waits_for_members_only_after_a_restore_and_not_for_ever() {
    let mut world = network(3, 4, 2, ms(5), PROTOCOL_NEWEST);
    world.fault(&Fault::Crash(4));
    world.make_boaster(5);
    assert!(time_to_sign(&mut world, 6, StartKind::Restart) < secs(1));
    let waited = time_to_sign(&mut world, 6, StartKind::Restore);
    assert!(is_patience(waited), "{waited:?}");
}

/// A founder with a backup, whose members have followed it for the time `lost` since.
fn after_loss(seed: u64, members: usize, protocol: u16, lost: Span) -> World {
    let mut world = network(seed, 1, members, ms(5), protocol);
    world.fault(&Fault::Backup(FOUNDER));
    posting(&mut world, &[FOUNDER], 100, lost);
    world.run(lost).unwrap();
    world
}

fn restore_site(world: &mut World, members: &[usize], start: StartKind) {
    let peers = Vec::from_iter(members.iter().map(|member| world.id(*member)));
    world.restore_sole_validator(FOUNDER, StartCheck { links: Some(peers.clone()), peers, start });
}

fn await_signing(world: &mut World, limit: Span) {
    let from = last_commit(world, FOUNDER);
    let signs = |world: &World| {
        status(world, FOUNDER).signing == Signing::Active && last_commit(world, FOUNDER) > from
    };
    world.reach("a new commit", limit, signs).unwrap();
}

#[test]
fn a_member_that_withholds_its_snapshot_neither_blocks_the_founder_nor_cuts_off_another() {
    let mut has_tried_snapshot = false;
    for (seed, has_honest_member) in [(1, false), (2, false), (3, true), (4, true)] {
        let mut world = after_loss(seed, 2, PROTOCOL_EPOCHS, secs(2));
        world.part(&[2], true);
        posting(&mut world, &[FOUNDER], 100, LONG_HISTORY);
        world.run(LONG_HISTORY).unwrap();
        world.make_boaster(1);
        world.fault(&Fault::Crash(FOUNDER));
        restore_site(
            &mut world,
            if has_honest_member { &[1, 2] } else { &[1] },
            StartKind::Restore,
        );
        if has_honest_member {
            world.plan_fault(secs(10), Fault::Unblock(FOUNDER, 2));
            world.plan_fault(secs(10), Fault::Unblock(2, FOUNDER));
        }
        let takes_snapshot =
            |world: &World| status(world, FOUNDER).sync.is_some_and(|sync| sync.by == By::Snapshot);
        world.run_until(world.now() + secs(60), takes_snapshot).unwrap();
        has_tried_snapshot |= takes_snapshot(&world);
        await_signing(&mut world, secs(100));
        if has_honest_member {
            let goal = last_commit(&world, FOUNDER) + 3;
            world.reach("the member", secs(25), |world| last_commit(world, 2) > goal).unwrap();
        }
        let findings = world.node(FOUNDER).submission_status().unwrap().witness;
        assert_eq!(findings.adoption, Default::default(), "seed {seed}");
    }
    assert!(has_tried_snapshot, "choose a seed whose member claims to have pruned");
}

/// The first checkpoint of the member is of a later epoch, so no later one reveals the gap.
#[test]
fn a_founder_fetches_the_rounds_of_a_later_epoch_in_bulk() {
    for seed in 1..=3 {
        let mut world = after_loss(seed, 1, PROTOCOL_NEWEST, secs(1));
        change(&mut world, Change::RoundMs(100));
        world.run(secs(200)).unwrap();
        let lost = last_commit(&world, 1);
        world.fault(&Fault::Crash(FOUNDER));
        restore_site(&mut world, &[1], StartKind::Restore);
        let has_caught_up = |world: &World| last_commit(world, FOUNDER) >= lost;
        world.reach("the last commit of the member", secs(10), has_caught_up).unwrap();
    }
}

#[test]
fn a_founder_ends_no_epoch_twice_until_its_owner_accepts_that_and_the_member_notices() {
    let mut world = network(4, 1, 2, ms(5), PROTOCOL_NEWEST);
    world.fault(&Fault::Backup(FOUNDER));
    world.fault(&Fault::Crash(2));
    world.run(secs(10)).unwrap();
    change(&mut world, Change::Params { work_bits: 0, dust: 5_000, snapshot_every: 64 });
    world.run(secs(1)).unwrap();
    world.make_boaster(1);
    restore_site(&mut world, &[1, 2], StartKind::Restore);
    world.fault(&Fault::Backup(FOUNDER));
    world.fault(&Fault::Restart(2));
    world.run(secs(100)).unwrap();
    assert!(world.node(FOUNDER).submission_status().unwrap().is_stranded);
    assert_ne!(status(&world, FOUNDER).signing, Signing::Active);

    world.fault(&Fault::Crash(1));
    restore_site(&mut world, &[1, 2], StartKind::AcceptedRollback);
    await_signing(&mut world, secs(5));
    posting(&mut world, &[FOUNDER], 100, secs(20));
    let has_noticed = |world: &World| !world.node(2).events().alarms.is_empty();
    world.reach("the alarm of the member", secs(30), has_noticed).unwrap();
}

#[test]
fn a_late_member_with_the_end_of_a_lost_epoch_does_not_stop_the_founder() {
    let mut world = after_loss(5, 1, PROTOCOL_NEWEST, secs(2));
    change(&mut world, Change::Params { work_bits: 0, dust: 5_000, snapshot_every: 64 });
    world.part(&[1], true);
    restore_site(&mut world, &[1], StartKind::Restart);
    await_signing(&mut world, secs(35));
    posting(&mut world, &[FOUNDER], 100, secs(10));
    world.run(secs(10)).unwrap();
    world.part(&[1], false);
    world.run(secs(10)).unwrap();
    await_signing(&mut world, secs(5));
    let findings = world.node(FOUNDER).submission_status().unwrap().witness;
    assert!(findings.second_history.is_some_and(|history| !history.is_stopped));
}

#[test]
fn a_restored_founder_continues_from_the_newest_commit_of_its_members() {
    let seen = campaign(KEPT.into_iter());
    let missing = Vec::from_iter(SOMETIMES.iter().filter(|name| !seen.contains_key(**name)));
    assert!(missing.is_empty(), "no kept seed has {missing:?}; keep one that has");
}

#[test]
#[ignore = "slow"]
fn slow_no_restore_forks_the_ledger_or_signs_a_round_twice() {
    println!("{:?}", campaign(further_seeds()));
}

/// Runs the stories of `seeds`. Returns the number of runs and the first seed for each state.
fn campaign(seeds: impl Iterator<Item = u64>) -> BTreeMap<&'static str, (usize, u64)> {
    let mut seen = BTreeMap::new();
    let mut broken = Vec::new();
    for seed in seeds {
        let mut story = Story::draw(seed);
        if let Err(violation) = story.run() {
            broken.push(format!("{violation}; {:?}, {:?}", story.members, story.seen));
        }
        story.seen.into_iter().for_each(|state| seen.entry(state).or_insert((0, seed)).0 += 1);
    }
    assert!(broken.is_empty(), "{} runs failed:\n{}", broken.len(), broken.join("\n"));
    seen
}
