"""`phone` and `team host --funnel`, with a script for Tailscale's command and HAProxy for its forwarding."""

import subprocess

import pytest

from support.browser import HOST, tunnel
from support.hosting import failing, has, sh
from support.lab import BIN, Person, Window, listens, until
from support.tailscale import Tailscale


def site(handlers):
    proxies = {path: {"Proxy": target} for path, target in handlers.items()}
    return {"TCP": {"443": {"HTTPS": True}}, "Web": {f"{HOST}:443": {"Handlers": proxies}}}


def socket_of(person):
    return f"unix:{person.home}/.messaging/web/page.sock"


def test_one_command_and_one_question_lead_to_the_pairing_code(lab):
    bob = lab.bob
    tailscale, ours = Tailscale(bob, HOST), site({"/": socket_of(bob)})
    window = Window(lab, ["messaging", "phone"], bob.env, bob.work)
    assert window.shows("Continue?") and f"tailscale serve --bg --https 443 {socket_of(bob)}" in window.screen
    assert tailscale.served is None
    window.keys("y", "Enter")
    assert window.shows("ENDED") and f"https://{HOST}/#pair=" in window.screen, window.screen
    assert tailscale.served == ours
    tunnel(bob)
    assert sh(bob, f"curl -fsk --noproxy '*' --resolve {HOST}:443:127.0.0.1 https://{HOST}/").returncode == 0
    assert bob.cli("web", "start", "--tailscale")["code"], "a repeated start needs no answer"

    bob.cli("web", "stop")
    assert tailscale.served == {}
    bob.cli("web", "start", "--yes")
    assert tailscale.served == ours
    bob.cli("phone", "--port", "7500", "--yes")
    assert tailscale.served == site({"/": "http://127.0.0.1:7500"})

    other = {"/wiki": "http://127.0.0.1:3000"}
    tailscale.set(served=site({"/": "http://127.0.0.1:7500", **other}))
    bob.cli("uninstall", "--yes")
    assert tailscale.served == site(other)


def test_the_page_is_never_put_on_a_public_or_shared_port(lab):
    bob = lab.bob
    bob.env["PATH"] = str(BIN)
    assert "on your phone" in bob.run("phone", "--yes").stderr
    tailscale = Tailscale(bob, HOST)
    tailscale.set(state="NeedsLogin")
    assert "tailscale up" in bob.run("phone", "--yes").stderr

    other = "http://127.0.0.1:3000"
    for served, why in [
        (site({"/": other}), "something else"),
        (site({"/": socket_of(bob), "/wiki": other}), "something else"),
        ({"TCP": {"443": {"TCPForward": "127.0.0.1:22"}}}, "something else"),
        ({"Foreground": {"session": site({"/": other})}}, "something else"),
        (site({"/": socket_of(bob)}) | {"AllowFunnel": {f"{HOST}:443": True}}, "public"),
        ("text", "JSON"),
    ]:
        tailscale.set(state="Running", served=served)
        assert why in bob.run("phone", "--yes").stderr
        assert tailscale.served == served and bob.cli("web", "list")["url"] is None


def test_a_change_that_tailscale_refuses_is_left_to_the_person(lab):
    bob = lab.bob
    tailscale = Tailscale(bob, HOST)
    for status, advice in [(0, "instructions"), (1, f"sudo tailscale serve --bg --https 443 {socket_of(bob)}")]:
        tailscale.set(exit=status)
        refused = bob.run("phone", "--yes")
        assert refused.returncode and advice in refused.stderr and not refused.stdout

    tailscale.set(served=site({"/": socket_of(bob)}))
    assert bob.cli("phone")["code"]
    assert "sudo tailscale serve --https 443 --set-path / off" in bob.run("web", "stop").stderr

    replaced = site({"/": "http://127.0.0.1:3000"})
    tailscale.set(served=replaced, exit=None)
    bob.cli("web", "stop")
    assert tailscale.served == replaced


@pytest.mark.long
def test_a_team_is_hosted_through_a_funnel_that_its_host_does_not_need(lab):
    ann, ben = Person(lab, "ann"), Person(lab, "ben")
    ann.cli("init", "--yes", "--no-setup")
    tailscale = Tailscale(ann, "localhost")
    tailscale.set(exit=1)
    assert "sudo tailscale funnel" in ann.run("team", "host", "--funnel", "--yes").stderr
    assert "relay" not in ann.cli("team", "list")

    tailscale.set(exit=None)
    hosted = ann.run("team", "host", "--funnel", "--yes")
    assert hosted.returncode == 0 and "cannot reach its relay at localhost:8443" in hosted.stderr
    assert "address_unreachable" in failing(ann)
    ticket = ann.cli("team", "invite", "ben")["ticket"]

    (lab.dir / "funnel.cfg").write_text(f"""listen funnel
  mode tcp
  bind 127.0.0.1:8443
  tcp-request inspect-delay 5s
  tcp-request content reject unless {{ req.ssl_sni localhost }}
  server relay {tailscale.served["TCP"]["8443"]["TCPForward"]}
""")
    subprocess.Popen(["/usr/sbin/haproxy", "-f", lab.dir / "funnel.cfg"], stderr=subprocess.DEVNULL)
    assert until(lambda: listens(8443)) and "address_unreachable" not in failing(ann)
    ben.cli("team", "join", stdin=ticket)
    ben.cli("send", "ann", "through the funnel")
    assert has(ann, "ben", "through the funnel")

    for ending in (["team", "host", "--stop"], ["uninstall"]):
        ann.cli("team", "host", "--yes")
        assert "TCP" in tailscale.served
        ann.cli(*ending, "--yes")
        assert "TCP" not in tailscale.served
