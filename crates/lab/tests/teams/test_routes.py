"""What holds for routes without a rendezvous server. test_networks.py has the tests with one."""

import subprocess

from support.hosting import exchange
from support.lab import Person, until


def test_a_device_without_a_route_opens_no_udp_socket_and_starts_no_child(lab):
    ada, ben = Person(lab, "ada"), Person(lab, "ben")
    for person in (ada, ben):
        person.env |= dict.fromkeys(["MESSAGING_RENDEZVOUS", "MESSAGING_RELAY_RENDEZVOUS"], "https://127.0.0.1:1")
        person.cli("daemon", "restart", "--yes")
    ada.cli("init", "--yes", "--no-setup", "--person", "ada")
    ada.cli("team", "host", "--yes", "--address", "127.0.0.1")
    ben.cli("team", "join", stdin=ada.cli("team", "invite", "ben")["ticket"])
    assert until(lambda: len(ada.cli("team", "list")["members"]) == 2)
    exchange(ada, ben)

    commands = subprocess.check_output(["ps", "-ww", "-o", "args=", *map(str, lab.processes())], text=True)
    assert "--listen" in commands and "--tunnel" not in commands
    assert not subprocess.check_output(["ss", "-uanH"]) and not list(ada.home.rglob("*iroh*"))
