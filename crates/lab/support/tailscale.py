"""A stand-in for the `tailscale` command. It keeps its state in ~/tailscale.json, and forwards nothing."""

import json
import pathlib
import sys


class Tailscale:
    """Puts the command on a person's PATH."""

    def __init__(self, person, name):
        self._file = person.home / "tailscale.json"
        self._file.write_text(json.dumps({"name": name, "state": "Running", "served": None, "exit": None}))
        command = person.home / "tailscale-bin/tailscale"
        command.parent.mkdir()
        command.write_text(f'#!/bin/sh\nexec "{sys.executable}" "{__file__}" "$@"\n')
        command.chmod(0o755)
        person.env["PATH"] = f"{command.parent}:{person.env['PATH']}"

    def set(self, **state):
        """With `exit`, a change does nothing and ends with that status."""
        self._file.write_text(json.dumps(json.loads(self._file.read_text()) | state))

    @property
    def served(self):
        return json.loads(self._file.read_text())["served"]


def change(served, name, words):
    ports, sites, public = (served.setdefault(key, {}) for key in ("TCP", "Web", "AllowFunnel"))
    match words:
        case ["serve", "--bg", "--https", port, target]:
            ports[port] = {"HTTPS": True}
            sites.setdefault(f"{name}:{port}", {"Handlers": {}})["Handlers"]["/"] = {"Proxy": target}
        case ["serve", "--https", port, "--set-path", path, "off"]:
            handlers = sites[f"{name}:{port}"]["Handlers"]
            del handlers[path]
            if not handlers:
                del sites[f"{name}:{port}"], ports[port]
        case ["funnel", "--bg", "--tcp", port, target]:
            ports[port] = {"TCPForward": target.removeprefix("tcp://")}
            public[f"{name}:{port}"] = True
        case ["funnel", "--tcp", port, "off"]:
            del ports[port]
        case _:
            sys.exit(f"unknown arguments: {words}")
    return {key: value for key, value in served.items() if value}


def main(words):
    file = pathlib.Path.home() / "tailscale.json"
    state = json.loads(file.read_text())
    if words == ["status", "--json"]:
        print(json.dumps({"BackendState": state["state"], "Self": {"DNSName": state["name"] + "."}}))
    elif words == ["serve", "status", "--json"]:
        print(json.dumps(state["served"]))
    elif state["exit"] is not None:
        sys.exit(state["exit"])
    else:
        file.write_text(json.dumps(state | {"served": change(state["served"] or {}, state["name"], words)}))
        print("Running in the background.")


if __name__ == "__main__":
    main(sys.argv[1:])
