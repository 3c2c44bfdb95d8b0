"""A released client knows nothing of routes. These tests need no rendezvous server to be running."""

import pytest

from support.hosting import exchange
from support.lab import BIN
from support.networks import Internet, Laptop, Router
from support.released import RELEASED, switch

pytestmark = pytest.mark.parametrize("lab", [Internet], indirect=True)


def test_released_clients_stay_and_join_on_the_old_network_when_a_team_gains_a_route(lab):
    office = Router(lab)
    ada = Laptop("ada", office)
    bob, cat = (Laptop(name, office, RELEASED / "c68df36a") for name in ("bob", "cat"))
    ada.host("--address", ada.address)
    bob.join(ada)

    ada.run("team", "host", "--yes", "--rendezvous", lab.server.url)
    assert lab.server.url in ada.status()["relayRoute"]
    cat.join(ada)
    for member in (bob, cat):
        exchange(ada, member)


def test_a_released_client_refuses_a_ticket_that_has_only_a_route(lab):
    office = Router(lab)
    ada, bob = Laptop("ada", office), Laptop("bob", office, RELEASED / "c68df36a")
    ada.init()
    ada.run("team", "host", "--yes", "--rendezvous", lab.server.url)
    with pytest.raises(RuntimeError, match="another version"):
        bob.join(ada)


@pytest.mark.parametrize("has_team", [False, True])
def test_invite_restarts_a_released_daemon_once_the_person_agrees(lab, has_team):
    office = Router(lab)
    ada, bob = Laptop("ada", office, RELEASED / "c68df36a"), Laptop("bob", office)
    ada.cli("daemon", "start")
    if has_team:
        ada.init("--person", "ada")
    released_version = ada.status()["version"]
    switch(ada, BIN)

    invite = ("invite", "bob", "--person", "ada", "--no-setup", "--address", ada.address)
    assert "Restart the daemon, which is an older version" in ada.run(*invite).stderr
    assert ada.status()["version"] == released_version

    bob.cli("join", "--yes", "--no-setup", stdin=ada.cli(*invite, "--yes")["line"])
    assert ada.status()["version"] == bob.status()["version"] != released_version
    exchange(bob, ada)
