"""Story: the lab and the model of one run, with the means to choose, to act and to check."""

from __future__ import annotations

import json
import time
from collections import Counter
from dataclasses import dataclass, field
from random import Random
from threading import Lock
from typing import TYPE_CHECKING, Any, TypeVar

from model import Company, World
from program import StepError
from rules import IMMEDIATE, Rule, Violation

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from lab import Lab, Machine

T = TypeVar("T")

# A check skips time only during its first seconds, so that a slow host can still meet the timeouts.
FAST_UNTIL_S = 15
# A printed story waits at most that long for an answer that has stayed wrong.
PRINTED_WAIT_S = 10


class NotApplicableError(Exception):
    """The step has no possible choice in this state, and has done nothing."""


class ViolationError(Exception):
    """The story cannot continue."""

    def __init__(self, violation: Violation) -> None:
        self.violation = violation


@dataclass(frozen=True)
class Step:
    """A kind of action. Its function makes all of its choices before it acts."""

    act: Callable[[Story], None]
    theme: str
    weight: float


STEPS: dict[str, Step] = {}


def step(theme: str, weight: float) -> Callable[[Callable[[Story], None]], Callable[[Story], None]]:
    """Adds a function to the steps of all stories."""

    def register(act: Callable[[Story], None]) -> Callable[[Story], None]:
        if act.__name__ in STEPS:
            message = f"two steps have the name {act.__name__}; rename one"
            raise ValueError(message)
        STEPS[act.__name__] = Step(act, theme, weight)
        return act

    return register


@dataclass
class Tally:
    """The figures of the faults that a site has come through."""

    faults: Counter[str] = field(default_factory=Counter)
    # The number of steady readings that it has acknowledged.
    readings: int = 0
    # The seconds that each thaw took to its receiver, by its first value.
    thaws: dict[float, float] = field(default_factory=dict)


@dataclass
class Story:
    """The argument of each step and each check."""

    lab: Lab
    random: Random
    patience: float
    world: World = field(default_factory=World)
    # The addresses of the accounts, by the name of their owner.
    accounts: dict[str, str] = field(default_factory=dict)
    # The ids of the nodes, by the name of their company.
    nodes: dict[str, str] = field(default_factory=dict)
    # The choices that a replay has set for the present step, and those that the step has made.
    given: dict[str, str] = field(default_factory=dict)
    choices: dict[str, str] = field(default_factory=dict)
    count: int = 0
    tally: Tally = field(default_factory=Tally)
    # Steady sensors take values in threads of their own.
    _decimals: set[int] = field(default_factory=set)
    _lock: Lock = field(default_factory=Lock)

    def pick(self, label: str, options: Iterable[T]) -> T:
        """Chooses an option. The story notes its name, so that other steps can be dropped."""
        named = [(str(getattr(option, "name", option)), option) for option in options]
        if wanted := self.choices.get(label) or self.given.get(label):
            named = [(name, option) for name, option in named if name == wanted]
        if not named:
            raise NotApplicableError
        self.choices[label], option = self.random.choice(named)
        return option

    def optional(self, label: str, *words: str) -> tuple[str, ...]:
        """Returns an optional argument, or nothing as for a user who does not know it."""
        return words if self.pick(label, ["given", "omitted"]) == "given" else ()

    def pick_site(self, companies: Iterable[Company]) -> Company:
        """Chooses the acting company. Prefers the first, so that steps meet at one site."""
        options = list(companies)
        return self.pick("site", options + options[:1] * (len(options) - 1))

    def users(self, company: Company) -> list[Machine]:
        """Returns the machines that can run the owner's commands."""
        logins = [name for name in company.laptops if name in company.folder.valid]
        names = [company.name] if company.is_on_island else [company.name, *logins]
        return [self.lab.machines[name] for name in names]

    def host(self, company: Company) -> Machine:
        """Returns the machine of a site."""
        return self.lab.machines[company.name]

    def number(self) -> int:
        """Returns a number that the story has not used."""
        self.count += 1
        return self.count

    def decimals(self) -> int:
        """Returns six digits that the story has not used. They are random, so no mean has them."""
        with self._lock:
            random = Random(len(self._decimals))
            while (digits := random.randrange(10**6)) in self._decimals:
                pass
            self._decimals.add(digits)
            return digits

    def get(self, company: Company, path: str) -> Any:
        """Returns the JSON that the owner gets from its site."""
        answer = self.host(company).ask_own_site("GET", path)
        if answer.status != 200:
            raise StepError(f"GET {path} at {company.name}: {answer.status} {answer.body[:300]!r}")
        return json.loads(answer.body)

    def name_at(self, viewer: Company, member: str) -> str:
        """Returns the word by which the owner of a live site selects another company."""
        world = self.world
        if member not in world.admitted():
            return viewer.folder.names.get(member, self.accounts[member])
        if name := world.name_at(viewer, member):
            return name
        # The owner looks up the suffix that tells two claims apart.
        with self.lab.transcript.aside():
            listed = self.get(viewer, "/site/v1/members")
        [name] = [it["name"] for it in listed if it["card"]["owner"] == self.accounts[member]]
        transcript = self.lab.transcript
        transcript.add("at", viewer.name, "weft", "invite", "--json")
        select = f"--arg owner {transcript.quote(self.accounts[member])}"
        transcript.bind("name", name, f"jq -r {select} 'select(.card.owner == $owner).name'")
        return str(name)

    def check(self, probe: Callable[[], Iterable[Violation]], *, is_fast: bool = True) -> None:
        """Repeats a probe until it finds nothing, and reports the first violation that lasts."""
        start = time.monotonic()
        start_ms = self.lab.now_ms()
        while True:
            delay_s = round((self.lab.now_ms() - start_ms) / 1000)
            found = self._observe(probe)
            waited = time.monotonic() - start
            lasting = [it for it in found if it.rule in IMMEDIATE or waited >= self.patience]
            if lasting or not found:
                break
            self.lab.pause(is_fast=is_fast and waited < FAST_UNTIL_S)
        if lasting:
            delay_s = min(delay_s, PRINTED_WAIT_S)
        if delay_s:
            self.lab.transcript.add("sleep", str(delay_s))
        if lasting:
            self.lab.transcript.lines += found[lasting[0]]
            self.report(lasting[0])

    def report(self, violation: Violation) -> None:
        """Ends the story."""
        raise ViolationError(violation)

    def _observe(self, probe: Callable[[], Iterable[Violation]]) -> dict[Violation, list[str]]:
        """Returns each violation with the command that has shown it."""
        found = {}
        with self.lab.transcript.aside() as lines:
            try:
                for violation in probe():
                    found[violation] = lines[-1:]
            except StepError as error:
                found[Violation(Rule.WORKS, str(error))] = lines[-1:]
        return found
