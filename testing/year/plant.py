"""The parties of the year: accounts, a gateway with its devices, a seller, a buyer and a reader.

`Plant` runs them, and notes each reading that a program acknowledged. A folder with a closed plant
is the fixture of an aged network: `Plant.open` continues in a copy of it.
"""

from __future__ import annotations

import json
import shutil
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from clock import DAY, Clock
from network import Network
from ports import reserve_ports
from program import StepError, Weft, ask, poll
from service import Service
from subscriber import Subscriber
from web_buyer import WebBuyer

if TYPE_CHECKING:
    from typing import Self

# Longest wait for a program, in seconds.
PATIENCE = 240
RECORD = "year.record"

# The owner has the devices, sells a stream and supplies energy; the customer buys both.
OWNER, CUSTOMER, BANK = (f"net/demo{index}.key" for index in range(3))
COLLEAGUE = "colleague.key"
# The account with which the last node buys for its applications.
SHOP = "shop.key"
PUBLIC, PRIVATE, METER, SOLD = "hall/temp", "lab/ppm", "meter/energy", "prices"
# A second stream of the meter, whose report is stopped.
HEAT = "meter/heat"
# Tags of the two sensors in each stream of the meter. The agreed one is so long that it needs a
# selector.
AGREED_SENSOR, OTHER_SENSOR = "hall-4-main-distribution-board-feeder-12-of-1998", "workshop"
# A private stream with a retention.
RETAINED, RETENTION_DAYS = "ward/ppm", 30
LOT = "B1217"
# Readings of a burst. The first four leave at once.
BURST = 8
READING_PRICE = 2
KWH_PRICE = 30
BUDGET = 100_000
METER_DEPOSIT = 50_000
GATEWAY_FILES = ("--devices", "devices.toml", "--data-dir", "queue", "--key", "gateway.key")
CAPTURE = ("trace", "capture", "shipment.csv", "--company", "packer")
# Ports of the gateway and the seller, above the base port.
MQTT_PORT, HTTP_PORT, COAP_PORT, READERS_PORT, SELLER_PORT = range(4, 9)


@dataclass
class Record:
    """The facts that the checks compare the programs with."""

    validators: int
    base_port: int
    folder: str
    # System time of the start, and of the last close, in seconds.
    started: float = 0
    closed: float = 0
    # Addresses of all accounts by the file of their key.
    addresses: dict[str, str] = field(default_factory=dict)
    supply: int = 0
    # Money of the customer on the first day, less the transfers and the bills of ended agreements.
    customer_funds: int = 0
    # Keys of funded accounts that have not acted since the first day.
    sleepers: list[str] = field(default_factory=list)
    tokens: dict[str, str] = field(default_factory=dict)
    grant: str = ""
    agreement: str = ""
    # First value of the meter under the agreement.
    meter_start: int = 0
    # The stream of the source of the agreement on `HEAT`, and its only reported value.
    stopped_source: str = ""
    stopped_value: str = ""
    offer: str = ""
    # Whether `weft committee trust` has set the committee of a recovery.
    is_recovered: bool = False
    # Acknowledged texts by stream, in order. The events of the trace count as the stream `LOT`.
    sent: dict[str, list[str]] = field(default_factory=dict)
    # The day on which each text of `RETAINED` was sent.
    days: dict[str, float] = field(default_factory=dict)
    # Texts whose only copy was in a store that was replaced by an older one.
    lost: list[str] = field(default_factory=list)
    # Body id and commit time in ms of each public text that a node has shown.
    final: dict[str, tuple[str, int]] = field(default_factory=dict)


class Plant:
    """All processes end with the block that uses the plant."""

    def __init__(self, program: Path, record: Record) -> None:
        self.record = record
        self.folder = Path(record.folder)
        self.clock = Clock(self.folder)
        self.weft = Weft(program, self.folder, PATIENCE)
        self.weft.environment |= self.clock.environment
        self.net = Network(self.weft, self.clock, record.base_port, record.validators)
        self.gateway = Service(self.weft, "gateway")
        self.seller = Service(self.weft, "seller")
        self.buyer = Service(self.weft, "buyer")
        self.web_buyer = WebBuyer(self.weft)
        self.reader = Service(self.weft, "reader")
        self.capture = Service(self.weft, "capture")
        self.subscriber: Subscriber | None = None
        # Batches that the seller had published before it got the last reading.
        self._published = 0
        self.gateway_url = f"http://{self.endpoint(HTTP_PORT)}"

    @classmethod
    def open(cls, program: Path, aged: Path, folder: Path) -> Self:
        """Copies the folder of a closed plant. `resume` continues at the time of the close."""
        shutil.copytree(aged, folder, dirs_exist_ok=True)
        record = Record(**json.loads((folder / RECORD).read_text()))
        for path in folder.rglob("*.toml"):
            path.write_text(path.read_text().replace(record.folder, str(folder)))
        record.folder = str(folder)
        # The address of the seller is on the ledger.
        reserve_ports(record.base_port)
        plant = cls(program, record)
        plant.clock.step(record.closed - plant.clock.now())
        return plant

    def resume(self) -> None:
        """Starts all programs of a plant that was closed."""
        self.net.start(*self.net.indices)
        self.net.settle()
        self.start_gateway()
        self.start_seller()
        self.start_buyer()
        self.start_reader()

    def close(self) -> None:
        """Stops all programs, and writes the record."""
        for service in self._services():
            service.stop()
        self.record.closed = self.clock.now()
        (self.folder / RECORD).write_text(json.dumps(asdict(self.record), indent=1))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_error: object) -> None:
        if self.subscriber:
            self.subscriber.end()
        for service in self._services():
            service.kill()

    def day(self) -> float:
        """Returns the age of the network in days."""
        return (self.clock.now() - self.record.started) / DAY

    def endpoint(self, port: int) -> str:
        """Returns the address of one of the plant's ports."""
        return f"127.0.0.1:{self.record.base_port + port}"

    def start_gateway(self) -> None:
        """Starts the gateway, which knows all validators."""
        ports = {"mqtt": MQTT_PORT, "http": HTTP_PORT, "coap": COAP_PORT}
        listen = [f"--set={name}.listen={self.endpoint(port)}" for name, port in ports.items()]
        nodes = ",".join(self.net.url(index) for index in self.net.validators)
        self.gateway.start_until("ready", "gateway", "--node", nodes, *GATEWAY_FILES, *listen)

    def start_seller(self) -> str:
        """Starts the seller, and returns its offer."""
        terms = ("--price", str(READING_PRICE), "--days", "365")
        place = ("--listen", self.endpoint(SELLER_PORT), "--dir", "seller", "--key", OWNER)
        opened = self.seller.start_until("open", "market", "sell", SOLD, "-", *terms, *place)
        return str(opened["offer"])

    def start_buyer(self, *more: str) -> None:
        """Starts the buyer, and waits for its channel: a jump of the clock would fail its start."""
        terms = ("--max", str(BUDGET), "--dir", "buyer", "--key", CUSTOMER)
        earlier = len(self.buyer.notes())
        self.buyer.start("market", "buy", self.record.offer, *terms, *more)

        def has_channel() -> bool:
            self.buyer.require_running()
            return '"channel ' in self.buyer.notes()[earlier:]

        poll("the channel of the buyer", has_channel, PATIENCE)

    def start_web_buyer(self) -> None:
        """Starts the buyer over HTTP, which knows all nodes."""
        nodes = ",".join(map(self.net.url, self.net.indices))
        self.web_buyer.start_buying(self.record.offer, BUDGET, nodes)

    def start_subscriber(self) -> None:
        """Makes the last node buy the offer for an application, before the first reading."""
        node = self.net.indices[-1]
        self.net.stop(node)
        self.net.flags[node] = [f"--set=market.key_file={SHOP}", f"--set=market.max={BUDGET}"]
        self.net.start(node)
        token = (self.folder / f"net/node{node}/market.token").read_text().strip()
        self.subscriber = Subscriber(self.net.url(node), self.record.offer, token)
        if not self.subscriber.is_served.wait(PATIENCE):
            raise StepError(f"the node does not buy: {self.subscriber.problem}")

    def trusted(self) -> tuple[str, ...]:
        """Returns the flags with which a command verifies proofs."""
        return () if self.record.is_recovered else ("--committee", "net/genesis.toml")

    def start_reader(self) -> None:
        """Follows the private stream with the colleague's Grant, after the last chunk read."""
        first = max((row["chunk"] + 1 for row in self.reader.rows() if "text" in row), default=0)
        access = ("--grant", self.record.grant, "--key", COLLEAGUE)
        self.send(PRIVATE)
        # A reader needs a stream that exists.
        read = ("grant", "read", PRIVATE, *access, "--from", str(first))
        poll("the private stream", lambda: self.weft.run(*read).out, PATIENCE)
        self.reader.start(*read, "--follow")
        newest = self.record.sent[PRIVATE][-1]
        poll("the reader", lambda: newest in self.reader.texts(), PATIENCE)

    def pay_first_invoice(self, *place: str) -> bool:
        """Pays under the same id each time. Returns whether the command reported a repeat."""
        payment = ("send", self.record.addresses["net/faucet.key"], "1", "--once", "first invoice")
        return "repeat" in self.weft.value(*payment, "--key", BANK, *place)

    def start_billing(self) -> None:
        """Starts an agreement on the meter, for the longest time that the ledger allows."""
        self.record.agreement = self.start_metering(METER, "350d", CUSTOMER)
        self.record.meter_start = int(self.record.sent[METER][-1])

    def start_metering(self, stream: str, term: str, customer: str) -> str:
        """Returns a new agreement on the agreed sensor of `stream`, after its first report."""
        terms = ("--price", str(KWH_PRICE), "--unit", "kWh", "--rated", "9.8", "--until", term)
        source = ("--sensor", stream, "--field", "total", "--tag", f"meter_id={AGREED_SENSOR}")
        money = ("--deposit", str(METER_DEPOSIT), "--to", self.record.addresses[OWNER])
        self.send(stream)
        path = f"/v1/readings?stream={stream}&since=1h&final=1"
        poll("both sensors", lambda: self.net.get(0, path)["readings"][1:], PATIENCE)
        proposal = ("agree", "new", "metered", *terms, *source, *money, "--key", customer)
        agreement = str(self.weft.value(*proposal)["agreement"])
        self.weft.run("agree", "accept", agreement, "--yes", "--key", OWNER).ok()
        if not self.source_of(agreement).startswith("series-"):
            raise StepError(f"the source of {agreement} has no selector")
        path = f"/v1/agreements/{agreement}"
        steps = self.net.get(0, path)["steps"]
        self.send(stream)
        # After a jump of the clock, the module would ignore this reading as late.
        poll("the first report", lambda: self.net.get(0, path)["steps"] > steps, PATIENCE)
        return agreement

    def source_of(self, agreement: str) -> str:
        """Returns the stream of the only source of an agreement."""
        return str(self.net.get(0, f"/v1/agreements/{agreement}")["sources"][0]["stream"])

    def bill(self) -> int:
        """Returns the price of the energy under the running agreement."""
        return KWH_PRICE * (int(self.record.sent[METER][-1]) - self.record.meter_start)

    def work(self, readings: int) -> None:
        """Lets each source produce readings. The meter has a schedule of its own."""
        self.send(RETAINED)
        self.record.days[self.record.sent[RETAINED][-1]] = self.day()
        for _ in range(readings):
            self.send(PUBLIC)
            self.send(PRIVATE)
            self.sell()
        self.ship()

    def burst(self) -> None:
        """Sends public readings so quickly that the last ones share a bundle."""
        for _ in range(BURST):
            self.send(PUBLIC)

    def send(self, stream: str) -> None:
        """Sends the next reading of a device. The meter also sends one of its other sensor."""
        text = self._next_text(stream)
        if stream in (METER, HEAT):
            for sensor, value in ((OTHER_SENSOR, int(text) + 1000), (AGREED_SENSOR, int(text))):
                payload = json.dumps({"meter_id": sensor, "total": value})
                self.upload(stream, f"{sensor}-{text}", payload)
        else:
            self.upload(stream, text, text)
        self.record.sent[stream].append(text)

    def upload(self, stream: str, name: str, text: str) -> None:
        """Repeats a message until the gateway acknowledges it."""
        token = self.record.tokens[stream.split("/")[0]]
        headers = {"Authorization": f"Bearer {token}", "Idempotency-Key": f"{stream}-{name}"}
        answers = []

        def is_acknowledged() -> bool:
            self.gateway.require_running()
            answers.append(ask(self.gateway_url, "POST", f"/up/{stream}", headers, text.encode()))
            return answers[-1].status in (200, 201)

        try:
            poll(f"the gateway to accept a reading of {stream}", is_acknowledged, PATIENCE)
        except StepError as error:
            raise StepError(f"{error}: {answers[-1:]}") from error

    def sell(self) -> None:
        """Gives the seller the next reading, and waits until the reading is for sale."""
        self.offer_reading()
        self.await_sale()

    def offer_reading(self) -> None:
        """Gives the seller the next reading."""
        text = self._next_text(SOLD)
        self._published = len(self.seller.events("published"))
        self.seller.write(text)
        self.record.sent[SOLD].append(text)

    def await_sale(self) -> None:
        """Waits until the last offered reading is for sale."""

        def is_published() -> bool:
            self.seller.require_running()
            return len(self.seller.events("published")) > self._published

        poll(f"the seller to publish {self.record.sent[SOLD][-1]}", is_published, PATIENCE)

    def ship(self) -> None:
        """Captures the next shipment of the lot."""
        self.note_shipment()
        self.weft.run(*CAPTURE).ok()

    def note_shipment(self) -> None:
        """Writes the next shipment to the file of `CAPTURE`."""
        text = self._next_text(LOT)
        rows = "time,step,gtin,lot,quantity,to,document\n"
        rows += f"{int(self.clock.now())},shipping,09521321100015,{LOT},6,Shop North,{text}\n"
        (self.folder / "shipment.csv").write_text(rows)
        self.record.sent[LOT].append(text)

    def funds(self, key: str, node: int) -> int:
        """Returns the balance of an account with its bonds and deposits, as a node shows them."""
        path = f"/v1/accounts/{self.record.addresses[key]}"
        balance = int(self.net.get(node, path)["balance"])
        return balance + int(self.net.get(node, f"{path}/locks")["total"])

    def _next_text(self, stream: str) -> str:
        """Texts are distinct among all streams. The meter counts one kWh per reading."""
        number = len(self.record.sent.setdefault(stream, []))
        return str(number) if stream in (METER, HEAT) else f"{stream.split('/')[0]}-{number:04}"

    def _services(self) -> list[Service]:
        users = [self.capture, self.reader, self.buyer, self.web_buyer]
        return [*users, self.seller, self.gateway, *self.net.nodes]
