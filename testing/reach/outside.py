"""The recipes of docs/guide/reach-a-site.md, with the files and flags of that page."""

from __future__ import annotations

import json
import os
import re
import socket
import ssl
import subprocess
from pathlib import Path

import lan
from lan import HERE, HTTP, HTTPS, TOP, Machine, expect, shell
from program import StepError, poll

GUIDE = (HERE / "../../docs/guide/reach-a-site.md").read_text()
NAME = "acme.example.org"
URL = f"https://{NAME}"
PUBLIC_HOST = "192.0.2.60"
HOME = "192.168.1"
SITE = f"{HOME}.7"
ACME = "pebble.test"
ACME_PORT = 14000
ACME_ROOTS_PORT = 15000
REFUSED = 401


def _file(path: str) -> str:
    """Returns the block of the guide that names `path` in a comment."""
    blocks: list[str] = re.findall(r"^```\w+\n(.*?)^```", GUIDE, re.MULTILINE | re.DOTALL)
    [block] = [it for it in blocks if f"# {path}\n" in it]
    return block


def _flags(first: str) -> list[str]:
    """Returns the flags of the guide's `weft up --service` that begins with `first`."""
    lines = GUIDE.replace("\\\n", "").splitlines()
    [line] = [it for it in lines if it.startswith(f"sudo weft up --service {first}")]
    return line.split()[4:]


def _curl(machine: str | None, authority: Path, url: str, *flags: str) -> tuple[int, str]:
    """Returns status and body, or 0 without an answer. `None` is a visitor on the internet."""
    place = ["ip", "netns", "exec", machine] if machine else []
    curl = ["curl", "-sS", "--max-time", "5", "-w", "%{http_code}", "--cacert", str(authority)]
    said = subprocess.run([*place, *curl, *flags, url], capture_output=True, text=True, check=False)
    return int(said.stdout[-3:]), said.stdout[:-3]


def _bearer(token: str) -> list[str]:
    return ["--header", f"Authorization: Bearer {token}"]


def _listens(host: str, port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((host, port)) == 0


def _doctor(site: Machine, name: str) -> list[tuple[str, bool]]:
    """Returns each finding of this name, and whether it is a warning."""
    checks = site.weft.value("doctor")["checks"]
    return [(it["detail"], "next" in it) for it in checks if it["name"] == name]


def _serves_guest(site: Machine, device: str, authority: Path, value: str) -> bool:
    link = site.weft.value("share", device, "--link", "--since=1h")["url"]
    page, secret = link.split("#")
    series = f"{URL}/site/v1/guest/series?stream={device}/temp"
    poll("the reading", lambda: value in _curl(None, authority, series, *_bearer(secret))[1])
    return page == f"{URL}/guest" and _curl(None, authority, page)[0] == 200


def _put_behind_nat(site: Machine, program: Path, outside: str, network: str) -> Machine:
    """Moves the line of a site to a router with random ports, and returns that router."""
    router = Machine(f"{site.name}-nat", program, outside)
    inside = f"to-{site.name}"
    shell(f"ip link set {inside} netns {router.name}")
    router.shell(f"ip address add {network}.1/24 dev {inside} && ip link set {inside} up")
    router.shell("sysctl -q net.ipv4.ip_forward=1")
    (TOP / "nat.nft").write_text(
        "table ip carrier {\n chain out {\n type nat hook postrouting priority srcnat\n"
        " oifname eth0 masquerade fully-random\n }\n}\n"
    )
    router.shell("nft -f nat.nft")
    site.add_address(f"{network}.7")
    site.shell(f"ip route add default via {network}.1")
    site.shell("sysctl -q net.ipv4.conf.all.rp_filter=1")
    return router


def _connect(host: Machine, site: Machine) -> None:
    """Starts WireGuard on both machines."""
    keys = {}
    for machine, word in (host, "HOST_KEY"), (site, "SITE_KEY"):
        folder = machine.weft.folder
        shell(f"umask 077; wg genkey | tee {folder}/weft.key | wg pubkey >{folder}/weft.pub")
        keys[word] = (folder / "weft.pub").read_text().strip()
    for machine, interface in (host, "to-site"), (site, "to-public"):
        folder = machine.weft.folder
        for name in f"{interface}.conf", f"{interface}.nft":
            text = _file(f"/etc/wireguard/{name}").replace("/etc/wireguard", str(folder))
            (folder / name).write_text(re.sub("(HOST|SITE)_KEY", lambda it: keys[it[0]], text))
        log = f"{folder}/wg.log"
        machine.shell(f"wg-quick up {folder}/{interface}.conf >{log} 2>&1 || ! cat {log}")


def _start_authority() -> subprocess.Popen[bytes]:
    """Starts pebble, and stores the root of its certificates in `trusted.pem`."""
    lan.supply(ACME)
    settings = {
        "listenAddress": f":{ACME_PORT}",
        "managementListenAddress": f":{ACME_ROOTS_PORT}",
        "certificate": f"{TOP}/{ACME}.pem",
        "privateKey": f"{TOP}/{ACME}.key",
        "httpPort": 80,
        "tlsPort": 443,
    }
    (TOP / "pebble.json").write_text(json.dumps({"pebble": settings}))
    variables = {**os.environ, "PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "0"}
    command = ["pebble", "-config", f"{TOP}/pebble.json"]
    quiet = subprocess.DEVNULL
    pebble = subprocess.Popen(command, env=variables, stdout=quiet, stderr=quiet)
    poll("pebble", lambda: _listens(ACME, ACME_PORT) and _listens(ACME, ACME_ROOTS_PORT))
    _, root = _curl(None, TOP / "public.pem", f"https://{ACME}:{ACME_ROOTS_PORT}/roots/0")
    (TOP / "trusted.pem").write_text(root)
    return pebble


def _get_certificate(site: Machine) -> None:
    """Runs the daily script against pebble. A renewal is due at once."""
    script = _file("/etc/cron.daily/weft-certificate")
    for real, own in [
        ("/var/lib/lego", f"{TOP}/lego"),
        ("/var/lib/weft-site", str(site.site)),
        ("-o weft", ""),
        ("--http", f"--http --server https://{ACME}:{ACME_PORT}/dir"),
        ("action=renew", 'action="renew --days 9999 --no-random-sleep"'),
    ]:
        script = script.replace(real, own)
    (TOP / "daily.sh").write_text(script)
    site.shell("LEGO_CA_CERTIFICATES=public.pem sh -e daily.sh >lego.log 2>&1 || ! cat lego.log")


def tunnel(program: Path) -> None:
    """A site behind a carrier's NAT is a full member, also for a partner behind another one."""
    lan.name_hosts(f"{PUBLIC_HOST} {NAME}", f"192.0.2.1 {ACME}")
    trusted = TOP / "trusted.pem"
    host = Machine("vps", program, PUBLIC_HOST)
    site = Machine("home", program)
    partner = Machine("depot", program)
    # The router is also the other machine of the local network, with a sensor and a login.
    local = _put_behind_nat(site, program, "192.0.2.61", HOME)
    _put_behind_nat(partner, program, "192.0.2.62", "192.168.2")
    for machine in site, partner:
        machine.weft.environment["SSL_CERT_FILE"] = str(trusted)
    pebble = _start_authority()

    ports = site.up()["ports"]
    expect([ports[it] for it in ("peers", "https", "readers")] == [4882, 4883, 4884], "one range")
    token = site.weft.value("device", "new", "van")["token"]
    local.weft.run("login", site.weft.value("login", "--new", f"--host={SITE}")["code"]).ok()

    _connect(host, site)
    _get_certificate(site)
    site.restart(*(it.replace("/var/lib/weft-site", str(site.site)) for it in _flags("--host")))
    expect("nobody counts as local" in site.server.log.read_text(), "the start names the effect")
    printed = site.weft.run("device", "new", "door").ok().out.decode()
    expect(f"host {SITE}," in printed, "sensors get the local address")
    sensor = [f"https://{SITE}:{HTTPS}/up/van/temp", *_bearer(token), "--data", "2.75"]
    expect(200 <= _curl(local.name, site.authority, *sensor)[0] < 300, "a local TLS sensor works")
    local.weft.run("device", "list").ok()
    issued = site.weft.run("login", "--new", f"--host={SITE}").ok()
    local.weft.run("login", issued.out.decode().strip()).ok()
    expect(f"own TLS port {HTTPS}" in issued.err, "local logins work, and a code names its port")

    partner.up(site.ticket(partner))
    site.weft.run("committee", "add", partner.name, "--yes").ok()
    site.await_output("committee", "2 validators, 2 needed")
    partner.await_output("committee", "2 validators, 2 needed")
    partner.weft.run("send", site.name, "7000").ok()
    expect(True, "the site invites a partner, and both validate a payment")
    site.weft.run("share", "van", "--with", partner.name).ok()
    sensor[-1] = "3.25"
    _curl(local.name, site.authority, *sensor)
    partner.await_output(f"read {site.name}/van/temp", "3.25")
    offer = site.weft.value("market", "sell", "van/temp", "--price=2", "--site")["offer"]
    partner.await_output(f"market buy {offer} --max=1000 --from=0 --limit=1", "2.75")
    expect(_curl(None, trusted, f"{URL}:4885/market")[0] == 200, "the site shares and sells")
    expect(_serves_guest(site, "van", trusted, "3.25"), "a guest gets a trusted certificate")

    _check_visitors(site, host, local)
    _check_doctor(site, host, partner)

    before = ssl.get_server_certificate((NAME, 443))
    _get_certificate(site)
    poll("the renewal", lambda: ssl.get_server_certificate((NAME, 443)) != before)
    expect(_curl(None, trusted, f"{URL}/guest")[0] == 200, "a renewal needs no restart")

    # Only a call of the site brings the news, and the partner's router must let it in.
    shop = Machine("shop", program, "192.0.2.63")
    shop.up(site.ticket(shop))
    partner.await_output("invite", shop.name)
    expect(True, "the partner behind NAT learns of a new member")
    for machine in shop, partner, site:
        machine.server.stop()
    site.shell(f"wg-quick down {site.weft.folder}/to-public.conf 2>/dev/null")
    site.shell("! ip rule | grep 488")
    pebble.kill()
    pebble.wait()


def _check_visitors(site: Machine, host: Machine, local: Machine) -> None:
    trusted = TOP / "trusted.pem"
    status, refusal = _curl(None, trusted, f"{URL}/metrics")
    expect(status == REFUSED and "public URL" in refusal, "a visitor is not local, and learns why")
    plain = f"http://{SITE}:{HTTP}/metrics"
    expect(_curl(local.name, trusted, plain)[0] == REFUSED, "an unlisted network is not local")
    site.restart(f"--set=access.local=private,{HOME}.0/24")
    expect(_curl(local.name, trusted, plain)[0] == 200, "a listed network is local")
    loopback = _curl(site.name, trusted, f"http://127.0.0.1:{HTTP}/metrics")[0]
    visitor = _curl(None, trusted, f"{URL}/metrics")[0]
    expect(loopback == visitor == REFUSED, "loopback and visitors are still not local")
    behind = _curl(host.name, trusted, f"http://10.48.0.2:{HTTP}/readyz")[0]
    expect(behind == 0, "the public host does not reach the plain port")


def _check_doctor(site: Machine, host: Machine, partner: Machine) -> None:
    start = f"{partner.name} reaches {NAME} at TCP 4883, 4885 and UDP 4882, "
    site.await_output("doctor", f"{start}4884, 4885\n")
    expected = [
        (f"the supplied certificate fits {NAME}", False),
        (f"the site's own certificate fits {SITE}, 10.48.0.2; browsers warn once", False),
        (f"{URL} leads to this site, under a trusted certificate", False),
    ]
    expect(_doctor(site, "tls") == expected, "doctor finds all ports and certificates in order")
    host.shell("nft insert rule ip weft prerouting udp dport 4884 drop")
    closed = [(f"{start}4885, but not at UDP 4884", True)]
    expect(_doctor(site, "reach") == closed, "doctor names a closed port")
    [(detail, warns)] = _doctor(partner, "reach")
    expect("does not reach" in detail and not warns, "a site without a host needs no open port")


def _check_bare_proxy(site: Machine, address: str) -> None:
    """The owner has set no public URL, and nginx adds no header."""
    site.up()
    server = f"server {{ listen 80; location / {{ proxy_pass http://127.0.0.1:{HTTP}; }} }}"
    proxy = subprocess.Popen(["ip", "netns", "exec", site.name, *lan.nginx("own", server).split()])
    authority = TOP / "public.pem"
    poll("nginx", lambda: _curl(None, authority, f"http://{address}/readyz")[0] == 200)
    visitor = _curl(None, authority, f"http://{address}/metrics")[0]
    local = _curl(site.name, authority, f"http://127.0.0.1:{HTTP}/metrics")[0]
    expect(visitor == REFUSED and local == 200, "without a public URL, nginx makes nobody local")
    proxy.kill()
    proxy.wait()

    # With HTTP/1.1, nothing tells the site of the proxy.
    site.weft.run("device", "new", "front-gate").ok()
    silent = lan.nginx("silent", server.replace("proxy_pass", "proxy_http_version 1.1; proxy_pass"))
    proxy = subprocess.Popen(["ip", "netns", "exec", site.name, *silent.split()])
    poll("nginx", lambda: _curl(None, authority, f"http://{address}/readyz")[0] == 200)
    paths = "/metrics", "/v1/devices"
    answers = [_curl(None, authority, f"http://{address}{path}") for path in paths]
    expect(all("front-gate" not in body for _, body in answers), "its visitor learns no name")
    proxy.kill()
    proxy.wait()
    site.server.stop()


def public(program: Path) -> None:
    """Links lead through nginx and Caddy, and their visitors are not local."""
    address = "192.0.2.70"
    lan.name_hosts(f"{address} {NAME}")
    lan.supply(NAME)
    trusted = TOP / "public.pem"
    site = Machine("fronted", program, address)
    site.weft.environment["SSL_CERT_FILE"] = str(trusted)
    _check_bare_proxy(site, address)
    site.up(*_flags("--set"))
    token = site.weft.value("device", "new", "door")["token"]
    _curl(None, trusted, f"http://{address}:{HTTP}/up/door/temp", *_bearer(token), "--data", "8.5")
    expect(_doctor(site, "tls")[-1][1], "doctor warns of a public URL without a proxy")

    live = f"/etc/letsencrypt/live/{NAME}"
    server = _file("/etc/nginx/conf.d/weft.conf").replace(f"{live}/fullchain", f"{TOP}/{NAME}")
    server = server.replace(f"{live}/privkey.pem", f"{TOP}/{NAME}.key")
    files = f"tls {TOP}/{NAME}.pem {TOP}/{NAME}.key\n"
    caddyfile = _file("/etc/caddy/Caddyfile").replace("reverse_proxy", f"{files}reverse_proxy")
    (TOP / "Caddyfile").write_text(caddyfile)
    for case, line in [
        ("nginx", lan.nginx("guide", server)),
        ("nginx without headers", lan.nginx("bare", re.sub("proxy_set_header.*", "", server))),
        ("Caddy", f"caddy run --config {TOP}/Caddyfile"),
    ]:
        command = ["ip", "netns", "exec", site.name, *line.split()]
        proxy = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        poll(case, lambda: _curl(None, trusted, f"{URL}/guest")[0] == 200)
        expect(_serves_guest(site, "door", trusted, "8.5"), f"a guest's link passes {case}")
        page, secret = site.weft.value("login", "--browser")["links"][1].split("#login=")
        request = json.dumps({"secret": secret})
        login = _curl(None, trusted, f"{URL}/site/v1/logins", "--data", request)[0]
        expect(page == f"{URL}/console" and login == 200, f"the console's link passes {case}")
        expect(_curl(None, trusted, f"{URL}/metrics")[0] == REFUSED, "its visitor is not local")
        detail, warns = _doctor(site, "tls")[-1]
        if warns:
            raise StepError(detail)
        proxy.kill()
        proxy.wait()

    site.server.stop()
    stored = (site.site / "site.toml").read_text()
    refused = site.weft.run("up", f"--set=public_url=http://{NAME}")
    expect(refused.code == 2 and (site.site / "site.toml").read_text() == stored, "http is refused")
    site.up(*lan.supply("other.test")[1:], f"--set=public_url={NAME.upper()}:{HTTPS}/console")
    expected = [
        f"the supplied certificate does not fit {NAME}",
        f"{URL}:{HTTPS} leads to this site, but without a trusted certificate",
    ]
    warnings = [detail for detail, warns in _doctor(site, "tls") if warns]
    expect(warnings == expected, "doctor names a certificate for another name")
    site.server.stop()
