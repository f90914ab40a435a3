"""The parts of run.sh, which passes the program and the names of the parts."""

from __future__ import annotations

import json
import os
import socket
import subprocess
import sys
from pathlib import Path

import browsers
import lan
import outside
from lan import HERE, HTTP, HTTPS, TOP, Machine, expect, shell
from program import StepError, ask, poll

COAP = 5683
COAP_PING = bytes([0x40, 0, 0, 7])
PROXY = 8080
# Public addresses in no subnet of a site.
REMOTES = ("198.51.100.77", "3fff::77")


def _send(host: str, device: str, token: str, value: str) -> None:
    headers = {"Authorization": f"Bearer {token}"}
    answer = ask(f"http://{host}:{HTTP}", "POST", f"/up/{device}/temp", headers, value.encode())
    if answer.status >= 300:
        raise StepError(f"{host} refuses a reading: {answer.body!r}")


def _trade(seller: Machine, host: str, partner: Machine, device: str = "van") -> None:
    """Shares a stream with the partner, sells it, and lets the partner pay."""
    token = seller.weft.value("device", "new", device)["token"]
    seller.weft.run("share", device, "--with", partner.name).ok()
    _send(host, device, token, "2.75")
    partner.await_output(f"read {seller.name}/{device}/temp", "2.75")
    sale = seller.weft.value("market", "sell", f"{device}/temp", "--price=2", "--site")
    partner.await_output(f"market buy {sale['offer']} --max=1000 --from=0 --limit=1", "2.75")
    partner.weft.run("send", seller.name, "7000").ok()


def versions(program: Path) -> None:
    """Sites with IPv6 alone, with IPv4 alone, and with both."""
    both = Machine("both", program, "192.0.2.10", "2001:db8::10")
    # With this, a socket serves IPv4 only if its program asks for that.
    both.shell("echo 1 >/proc/sys/net/ipv6/bindv6only")
    expect(both.up()["hosts"] == ["192.0.2.10", "2001:db8::10"], "a site names both versions")

    first = Machine("first", program, "2001:db8::11")
    second = Machine("second", program, "2001:db8::12")
    first.up()
    second.up(first.ticket(second))
    _trade(first, "[2001:db8::11]", second)
    _trade(second, "[2001:db8::12]", first)
    expect(True, "two sites join, share, sell and pay with IPv6 alone")
    first.server.stop()
    second.server.stop()

    shell(f"cc -shared -fPIC -o without_ipv6.so {HERE}/without_ipv6.c")
    six = Machine("six", program, "2001:db8::13")
    off = Machine("off", program, "192.0.2.14")
    off.shell("echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6")
    absent = Machine("absent", program, "192.0.2.15")
    absent.install(program, f"LD_PRELOAD={TOP}/without_ipv6.so")
    expect("no IPv6" in absent.weft.run("up", "--host=2001:db8::15").err, "a host needs its socket")
    for partner, host, what in [
        (six, "[2001:db8::13]", "IPv6 alone"),
        (off, "192.0.2.14", "IPv6 turned off"),
        (absent, "192.0.2.15", "a kernel without IPv6"),
    ]:
        partner.up(both.ticket(partner))
        _trade(both, "192.0.2.10", partner, f"for-{partner.name}")
        _trade(partner, host, both)
        expect(True, f"a site with both versions trades in both directions with {what}")
        partner.server.stop()

    local = {"Authorization": f"Bearer {(both.site / 'local.token').read_text().strip()}"}
    for host in "192.0.2.10", "[2001:db8::10]":
        status = ask(f"http://{host}:{HTTP}", "GET", "/site/v1/status", local).status
        expect(status == 401, f"a visitor at {host} does not count as local")
    both.add_address("2001:db8::1:10")
    for host in "2001:db8::10", "2001:db8::1:10":
        with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as sensor:
            sensor.settimeout(10)
            sensor.connect((host, COAP))
            sensor.send(COAP_PING)
            expect(sensor.recv(16), f"CoAP answers from {host}")
    both.server.stop()


def sensors(program: Path) -> None:
    """Mbed TLS connects by the printed address, also beside a supplied certificate."""
    prefix = os.environ["MBEDTLS3"]
    build = f"cc {HERE}/sensor.c -lmbedtls -lmbedx509 -lmbedcrypto"
    shell(f"{build} -o sensor-2.28")
    shell(f"{build} -o sensor-3.6 -I{prefix}/include -L{prefix}/lib -Wl,-rpath,{prefix}/lib")

    def check(site: Machine, host: str, authority: Path, token: str, case: str) -> None:
        for version in "2.28", "3.6":
            words = [f"{TOP}/sensor-{version}", str(authority), host, str(HTTPS)]
            command = [*words, f"/up/{site.name}/temp", token]
            said = subprocess.run(command, capture_output=True, text=True, check=False)
            is_stored = said.stdout.startswith(version) and " 20" in said.stdout
            expect(is_stored, f"Mbed TLS {version} delivers to {host}{case} {said.stderr}".strip())

    lan.name_hosts("192.0.2.20 farm.test")
    for name, address in ("four", "192.0.2.20"), ("global", "2001:db8::21"):
        site = Machine(name, program, address)
        site.up()
        printed = site.weft.run("device", "new", name).ok().out.decode().replace(",", "").split()
        host = printed[printed.index("host") + 1]
        token = printed[printed.index("token") + 1]
        check(site, host, site.authority, token, "")
        site.restart(*lan.supply("farm.test"))
        check(site, host, site.authority, token, ", beside a supplied certificate")
        if name == "four":
            check(site, "farm.test", TOP / "public.pem", token, ", under that certificate")
        site.server.stop()


def proxies(program: Path) -> None:
    """The live feed passes nginx and Caddy with their defaults."""
    site = Machine("proxied", program, "192.0.2.40")
    site.up()
    token = site.weft.value("device", "new", "door")["token"]
    # `local.token` does not count in a request with the header of a proxy.
    secret = site.weft.value("login", "--browser")["links"][0].split("#login=")[1]
    (TOP / "code.json").write_text(json.dumps({"secret": secret}))
    site.shell(f"curl -fsS -d @code.json -o login.json http://127.0.0.1:{HTTP}/site/v1/logins")
    login = json.loads((TOP / "login.json").read_text())["token"]
    server = f"server {{ listen {PROXY}; location / {{ proxy_pass http://127.0.0.1:{HTTP}; }} }}"
    for line in [
        lan.nginx("feed", server),
        f"caddy reverse-proxy --from :{PROXY} --to 127.0.0.1:{HTTP}",
    ]:
        command = ["ip", "netns", "exec", site.name, *line.split()]
        proxy = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        poll("the proxy", lambda: socket.socket().connect_ex(("192.0.2.40", PROXY)) == 0)
        with socket.create_connection(("192.0.2.40", PROXY), timeout=8) as feed:
            head = f"Host: localhost\r\nAuthorization: Bearer {login}\r\n\r\n"
            feed.sendall(f"GET /site/v1/readings/feed?stream=door/temp HTTP/1.1\r\n{head}".encode())
            lines = feed.makefile()
            next(it for it in lines if "position" in it)
            _send("192.0.2.40", "door", token, "ajar")
            expect(next(it for it in lines if "ajar" in it), f"the feed passes {line.split()[0]}")
        proxy.kill()
        proxy.wait()
    site.server.stop()


def _ask_from(source: str, url: str, token: str, *flags: str) -> str:
    """Returns the answer to a request from this address of the visitor."""
    curl = ["curl", "-sS", "--max-time", "5", "--interface", source, "--oauth2-bearer", token]
    return subprocess.check_output([*curl, *flags, url], text=True)


def _add_remote(site: Machine, address: str) -> None:
    """Gives the visitor an address outside of the site's subnets."""
    rest = "/128 dev switch nodad preferred_lft 0" if ":" in address else "/32 dev switch"
    shell(f"ip address replace {address}{rest}")
    site.shell(f"ip route add {address} dev eth0")


def plain(program: Path) -> None:
    """The plain ports take tokens only from the networks that a site has now, or has opened."""
    site = Machine("rented", program, "192.0.2.80", "2001:db8::80")
    site.up()
    device = site.weft.value("device", "new", "modem")["token"]
    reader = site.weft.value("token", "new", "panel", "--read", "*")["token"]

    def takes(source: str) -> tuple[bool, bool]:
        """Whether the token of the device counts, and that of the reader."""
        url = f"http://{'[2001:db8::80]' if ':' in source else '192.0.2.80'}:{HTTP}"
        sent = _ask_from(source, f"{url}/up/modem/temp", device, "--data", "4.5")
        read = _ask_from(source, f"{url}/v1/access", reader)
        return '"accepted"' in sent, '"panel"' in read

    for source in (*REMOTES, "100.64.0.9"):
        _add_remote(site, source)
    for source in "192.0.2.1", "2001:db8::1", "100.64.0.9":
        expect(takes(source) == (True, True), f"a plain port takes tokens from {source}")
    for source in REMOTES:
        expect(takes(source) == (False, False), f"a plain port takes no token from {source}")
    site.await_output("status", "modem sends without TLS")
    site.add_address("198.51.100.80")
    poll("the new subnet", lambda: takes(REMOTES[0]) == (True, True))
    site.shell("ip address delete 198.51.100.80/24 dev eth0")
    poll("the end of that subnet", lambda: takes(REMOTES[0]) == (False, False))
    expect(True, "the subnets follow the addresses of the machine")
    site.restart("--set=access.plain=devices")
    expect(all(takes(it) == (True, False) for it in REMOTES), "the owner opens it to devices")
    site.restart("--set=access.plain=all")
    expect(all(takes(it) == (True, True) for it in REMOTES), "the owner opens it to readers")
    site.server.stop()


def _check_earlier_modem(site: Machine, url: str, token: str) -> None:
    """A sensor from before the upgrade keeps sending from outside, until it gets a new token."""
    _add_remote(site, REMOTES[0])
    sent = _ask_from(REMOTES[0], url, token, "--data", "4.5")
    expect('"accepted"' in sent, "an upgrade locks out no sensor that sends from outside")
    site.await_output("incident", "modem")
    token = site.weft.value("device", "token", "modem")["token"]
    sent = _ask_from(REMOTES[0], url, token, "--data", "4.5")
    expect('"insecure"' in sent, "an incident names it, and its next token needs TLS")


def released(program: Path) -> None:
    """Sites, codes, logins, buyers and the authority of 0.4.0, with a supplied certificate too."""
    old = Path(os.environ["RELEASED"])
    if not old.exists():
        raise StepError(f"{old} is missing; run `cargo xtask upgrade`, or set RELEASED")
    lan.name_hosts("192.0.2.50 acme.test")
    flags = lan.supply("acme.test")
    acme = Machine("acme", old, "192.0.2.50", "2001:db8::50")
    carrier = Machine("carrier", program, "192.0.2.51", "2001:db8::51")
    grocer = Machine("grocer", old, "192.0.2.52", "2001:db8::52")
    laptops = [lan.user("old-laptop", old), lan.user("new-laptop", program)]
    for weft in carrier.weft, grocer.weft, *laptops:
        weft.environment["SSL_CERT_FILE"] = f"{TOP}/public.pem"

    def log_in(case: str, host: str) -> None:
        for laptop in laptops:
            code = acme.weft.run("login", "--new", f"--host={host}").ok().out.decode().strip()
            laptop.run("login", code).ok()
            laptop.run("device", "list").ok()
        expect(True, f"both programs log in to {host} at {case}")

    acme.up(*flags)
    authority = acme.authority.read_text()
    log_in("a site of 0.4.0 with a supplied certificate", "acme.test")
    carrier.up(acme.ticket(carrier))
    _trade(acme, "192.0.2.50", carrier)
    _trade(carrier, "192.0.2.51", acme)
    expect(True, "a new site joins one of 0.4.0, and they trade in both directions")

    early = Machine("early", program, "192.0.2.53")
    early_ticket = acme.ticket(early)
    modem = acme.weft.value("device", "new", "modem")["token"]
    acme.server.stop()
    acme.install(program)
    with subprocess.Popen(
        ["ip", "netns", "exec", "acme", sys.executable, "-c", HOLD_PORT],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as other:
        assert other.stdout is not None
        other.stdout.readline()
        acme.up()
    expect(socket.create_connection(("192.0.2.50", 1883)), "a port that is taken for IPv6 stays")
    _check_earlier_modem(acme, f"http://192.0.2.50:{HTTP}/up/modem/temp", modem)
    for laptop in laptops:
        laptop.run("device", "list").ok()
    expect(acme.authority.read_text() == authority, "an upgrade keeps authority and logins")
    for host in "acme.test", "192.0.2.50", "2001:db8::50":
        log_in("the upgraded site", host)
    early.weft.environment["SSL_CERT_FILE"] = f"{TOP}/public.pem"
    expect(early.up(early_ticket), "a ticket from before the upgrade works")
    grocer.up(acme.ticket(grocer))
    _trade(acme, "192.0.2.50", grocer, "truck")
    expect(True, "a site of 0.4.0 joins with a new ticket, reads, buys and pays")
    for site in acme, carrier, grocer, early:
        site.server.stop()


HOLD_PORT = """import socket, sys
held = socket.create_server(("::", 1883), family=socket.AF_INET6)
print(flush=True)
sys.stdin.read()"""

PARTS = {
    "versions": versions,
    "sensors": sensors,
    "browsers": browsers.check,
    "proxies": proxies,
    "plain": plain,
    "public": outside.public,
    "tunnel": outside.tunnel,
    "released": released,
}

try:
    lan.create()
    for part in sys.argv[2:] or PARTS:
        PARTS[part](Path(sys.argv[1]))
except StepError as error:
    sys.exit(f"BROKEN  {error}")
