"""An agreement whose report the owner stops on the first day, and whose selector expires."""

from __future__ import annotations

from plant import BANK, HEAT, Plant
from program import StepError

# Halts included, the agreement and its selector end before the year does.
TERM = "120d"


def set_up_stopped_report(plant: Plant) -> None:
    """Starts the agreement, lets the gateway report one reading, and stops the report."""
    record = plant.record
    record.stopped_source = plant.source_of(plant.start_metering(HEAT, TERM, BANK))
    record.stopped_value = record.sent[HEAT][-1]
    if (reported := _reported(plant)) != {record.stopped_value}:
        raise StepError(f"the report has published {sorted(reported)}")
    plant.weft.run("device", "report", HEAT, "--stop").ok()


def check_stopped_report(plant: Plant) -> None:
    """No restart, restore or change has resumed the report."""
    if later := _reported(plant) - {plant.record.stopped_value}:
        raise StepError(f"the stopped report has published {sorted(later)}")


def require_expired_selector(plant: Plant) -> None:
    """Fails unless the selector has left the ledger. `check_money` finds a lost bond."""
    found = plant.net.get(0, f"/v1/selectors/{plant.record.stopped_source}")
    if found.get("code") != "not_found":
        raise StepError(f"the selector has outlived its agreement: {found}")


def _reported(plant: Plant) -> set[str]:
    query = f"/v1/readings?stream={plant.record.stopped_source}&issuer=all&limit=1000"
    return {reading["text"] for reading in plant.net.get(0, query)["readings"]}
