"""A site of 0.4.0 with 100 rules and long-dead sensors upgrades with one summary, and no flood.

Since 0.5.0, a rule without receivers sends to `phone`, and each rule reports overdue sensors.
"""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any

import inbox
import moved
import site_state
from program import PATIENCE, StepError, Weft, poll
from site_users import Users, call, create, flush, pack, require, start, unpack, upload

if TYPE_CHECKING:
    from pathlib import Path

ARCHIVE = "rules.tar.xz"
FIRST_DAY = "2026-11-28T10:00Z"
LAST_DAY = "2027-01-07T10:00Z"
LIVE = [f"bridge/shelf-{number}/temp" for number in range(30)]
# Some sensors of the bridge have died, and so have two whole devices.
DEAD = [*(f"bridge/crate-{number}/temp" for number in range(10)), "attic/temp", "shed/temp"]
UNUSED_DEVICES = ("spare-1", "spare-2")
GOOD, BAD = "4", "12"
WARM = LIVE[1:6]
WITH_SILENCE_RULE = DEAD[:3]
# The site looks for overdue sensors every 10 s.
WATCHED_S = 90
# A device that has never sent is late after two hours.
STOP_S = 3 * 3600
# The rules take a longer step of the clock for a stop of the site.
STEP_S = 2


def rules() -> list[tuple[str, ...]]:
    """Returns the arguments of 100 rules. Two of three have no receiver."""
    limits = [(stream, limit) for stream in LIVE + DEAD for limit in ("--above=8", "--below=0")]
    patterns = ("#", "bridge/#", "bridge/+/temp", "+/temp")
    wide = [(pattern, limit) for pattern in patterns for limit in ("--above=50", "--below=-50")]
    silences = [(stream, "--silence=10m") for stream in WITH_SILENCE_RULE]
    unmatched = [(f"{name}/temp", "--above=8") for name in UNUSED_DEVICES]
    unmatched += [(f"bridge/planned-{number}/temp", "--above=8") for number in range(3)]
    return [
        (f"rule-{number}", *rule, *(["--to=phone"] if number % 3 == 2 else []))
        for number, rule in enumerate(limits + wide + silences + unmatched)
    ]


def record(top: Weft, archive: Path) -> None:
    """Makes and packs the site. It has open alarms, and has delivered all its reports."""
    clock = moved.start(top, moved.seconds(FIRST_DAY))
    store = Users(top).named("store")
    facts: dict[str, str] = {}
    with create(store):
        for name in ("bridge", "attic", "shed", *UNUSED_DEVICES):
            facts[f"{name}_token"] = store.value("device", "new", name)["token"]
        send_rounds(store, facts, LIVE + DEAD)
    clock.step(moved.seconds(LAST_DAY) - clock.now())
    with inbox.webhooks(), start(store):
        send_rounds(store, facts, LIVE)
        site_state.add_receivers(store)
        store.run("schedule", "add", "monthly", LIVE[0], "--max=8", "--to=auditor").ok()
        # Earlier rules would not count the stop of the site as silence.
        for rule in rules():
            store.run("alarm", "add", *rule).ok()
        for stream in WARM:
            upload(store, facts, stream, BAD)
        poll("the alarms", lambda: len(open_incidents(store)) == len(WARM + WITH_SILENCE_RULE))
        watch(store, clock)
        site_state.await_deliveries(store)
        flush(store)
    facts["stopped"] = str(clock.now())
    pack(top.folder, facts, archive)


def send_rounds(store: Weft, facts: dict[str, str], streams: list[str]) -> None:
    """Lets each sensor send five readings, which shows its usual interval."""
    for stream in 5 * streams:
        upload(store, facts, stream, GOOD)
    flush(store)


def watch(store: Weft, clock: Any) -> None:
    """Lets the site run for a while, with a fast clock that waits for a busy machine."""
    for _ in range(WATCHED_S // STEP_S):
        clock.advance(STEP_S)
        call(store, "GET", "receivers")
        time.sleep(0.1)


def open_incidents(store: Weft) -> list[Any]:
    """Returns the open incidents of the rules."""
    incidents = call(store, "GET", "incidents?open=true&limit=200")["incidents"]
    return sorted(it["id"] for it in incidents if it.get("rule"))


def check(top: Weft, archive: Path) -> None:
    """Upgrades the site, restarts it, and lets a sensor thaw."""
    facts = unpack(archive, top.folder)
    clock = moved.start(top, float(facts["stopped"]) + moved.PAUSE)
    store = Users(top).named("store")
    with inbox.webhooks() as reports, inbox.undisturbed_auditor():
        with start(store):
            before = open_incidents(store)
            poll("the summary", lambda: inbox.without_disk(reports), 3 * PATIENCE)
            watch(store, clock)
        clock.step(STOP_S)
        with start(store):
            watch(store, clock)
            require("rules", len(call(store, "GET", "alarms")), 100)
            require("open incidents of the rules", open_incidents(store), before)
            # Reports arrive in order, so none is on its way after this one. Its rule names nobody.
            upload(store, facts, LIVE[0], BAD)
            poll("the thaw", lambda: any(it.get("rule") == "rule-0" for it in reports))
    got = inbox.without_disk(reports)
    kinds = [(it["event"], it["kind"], it.get("subject") or it.get("stream")) for it in got]
    require("messages", kinds, [("alarm", "site", "upgrade"), ("alarm", "limit", LIVE[0])])
    named = {stream for stream in LIVE + DEAD if stream in got[0]["cause"]}
    if not named or not named <= set(DEAD):
        raise StepError(f"the summary must name dead sensors only: {got[0]['cause']}")
