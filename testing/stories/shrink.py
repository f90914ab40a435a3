"""Shrinking: drops steps of a failed story for as long as it breaks the same rule."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from play import Outcome, Plan, play

# A fault that the whole story has shown after a long wait needs no such wait in each attempt.
PATIENCE_S = 15


def shrink(plan: Plan, failed: Outcome, jobs: int, seconds: float) -> Outcome:
    """Returns the shortest failure that it has found in about that time."""
    assert failed.failure
    rule = failed.failure.rule
    deadline = time.monotonic() + seconds
    quick = replace(plan, patience=PATIENCE_S, logs=None)
    shortest = failed
    tried: set[tuple[str, ...]] = set()

    def fails_alike(outcome: Outcome) -> bool:
        return outcome.failure is not None and outcome.failure.rule == rule

    with ThreadPoolExecutor(jobs) as pool:
        while time.monotonic() < deadline:
            batch = [it for it in _candidates(shortest.steps) if it not in tried][:jobs]
            if not batch:
                break
            tried.update(batch)
            outcomes = pool.map(play, [replace(quick, steps=steps) for steps in batch])
            shortest = min([shortest, *filter(fails_alike, outcomes)], key=lambda it: len(it.steps))
    # The short wait alone can fail a story on a busy host.
    confirmed = play(replace(plan, steps=tuple(shortest.steps))) if shortest != failed else failed
    return confirmed if fails_alike(confirmed) else failed


def _candidates(steps: list[str]) -> list[tuple[str, ...]]:
    """Returns shorter stories, the shortest first. A replay skips steps that no longer apply."""
    kinds = [step.split()[0] for step in steps]
    found = [
        tuple(step for step, kind in zip(steps, kinds) if kind != dropped) for dropped in kinds
    ]
    size = len(steps)
    while size > 1:
        size = (size + 1) // 2
        found += [(*steps[:start], *steps[start + size :]) for start in range(0, len(steps), size)]
    # Most failures need the step that has shown them.
    return sorted(dict.fromkeys(found), key=lambda it: (list(it[-1:]) != steps[-1:], len(it)))
