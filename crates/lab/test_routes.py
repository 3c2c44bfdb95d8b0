"""What holds for routes without a rendezvous server. test_networks.py has the tests with one."""

import os

import pytest

from lab import until
from networks import Internet, Laptop, Router


@pytest.fixture
def lab():
    with Internet() as running:
        yield running


def exchange(first, second):
    """Has each send the other a message, and waits until both have arrived."""
    directions = [(first, second, os.urandom(4).hex()), (second, first, os.urandom(4).hex())]
    for sender, recipient, text in directions:
        sender.cli("send", recipient.name, text)
    for sender, recipient, text in directions:
        assert receives(recipient, sender, text), (sender.status()["relay"], recipient.status()["relay"])


def receives(recipient, sender, text):
    return until(lambda: text in recipient.run("chat", sender.name).stdout, 150, 0.5)


def test_a_device_without_a_route_opens_no_udp_socket_and_starts_no_child(lab):
    office = Router(lab)
    ada, bob = Laptop("ada", office), Laptop("bob", office)
    for laptop in (ada, bob):
        laptop.env |= {"MESSAGING_RENDEZVOUS": lab.server.url, "MESSAGING_RELAY_RENDEZVOUS": lab.server.url}
    ada.host("--address", ada.address)
    bob.join(ada)
    exchange(ada, bob)

    for laptop in (ada, bob):
        assert not laptop.computer.sh("ss -uanH") and not laptop.computer.processes("--tunnel")
    assert not list(ada.home.rglob("*iroh*"))
