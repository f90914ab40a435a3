"""Steps that add the devices of a list."""

from __future__ import annotations

from model import Credential, Device, Kind
from rules import Rule, Violation
from steps_devices import DEVICES, active_devices
from story import Story, step

USAGE = 2
HEADERS = {"plain": "name", "spreadsheet": "\ufeffRoom;Device Name"}


@step("devices", 2)
def import_devices(story: Story) -> None:
    """Somebody adds a list, and repeats the command. One unusable name refuses the whole list."""
    company = story.pick_site(story.world.live())
    user = story.pick("by", story.users(company))
    taken = [device.name for device in active_devices(company)]
    free = [it for it in DEVICES if it not in taken]
    first = story.pick("device", DEVICES)
    names = [first, *(it for it in free if it != first)]
    form = story.pick("form", HEADERS)
    rows = names if form == "plain" else [f"hall;{name}\r" for name in names]
    file = f"list{story.number()}"
    user.run("sh", "-c", f'printf "%s\\n" "$@" > {file}.csv', "sh", HEADERS[form], *rows).ok()
    command = ("device", "import", f"{file}.csv", "--json")
    ended = user.weft(*command)
    claimed = story.world.ledger.devices
    # A removed device, and one from after a backup, need a decision of their own.
    if any(it in company.folder.devices or (company.name, it) in claimed for it in names):
        if ended.code != USAGE:
            story.report(Violation(Rule.WORKS, f"the list {names} has ended with {ended.code}"))
        return
    counts = [it.ok().lines()[0]["added"] for it in (ended, user.weft(*command))]
    if counts != [len(names), 0]:
        story.report(Violation(Rule.WORKS, f"two imports of {names} have added {counts}"))
    for name in names:
        claimed[company.name, name] = story.number()
        device = Device(name, claimed[company.name, name], is_public=False)
        company.add_device(device)
        user.run("sh", "-c", f"grep ^{name}, {file}-tokens.csv > token.txt").ok()
        device.token = user.extract("token", "token.txt", r"[0-9a-f]\{40\}")
        number = sum(it.startswith(name) for it in company.credentials)
        company.issue(Credential(f"{name}-{number}", Kind.DEVICE, device.token, user.name))
