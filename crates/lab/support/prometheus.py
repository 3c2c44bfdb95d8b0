"""Debian's Prometheus with the shipped alert rules, whose durations are shortened."""

import json
import re
import urllib.parse
from collections.abc import Callable

from support.lab import CHECKOUT, Lab, free_port, until
from support.servers import get, start_debian

RULES = (CHECKOUT / "deploy/monitoring/alerts.yml").read_text()
PAGES = {rule.split()[0] for rule in RULES.split("- alert: ")[1:] if "severity: ticket" not in rule}
SPEEDUP = 40
# The ages of timestamps shrink less, because a directory reads its issuer's feed only every 20 seconds.
AGE_SPEEDUP = 10
UNIT_MS = {"s": 1_000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}


def shorten(rules: str) -> str:
    rules = re.sub(r"\b(\d+)([smhd])\b", lambda match: f"{int(match[1]) * UNIT_MS[match[2]] // SPEEDUP}ms", rules)
    return re.sub(r"(time\(\) - \S+ (?:>|<=) \d+)", rf"\1 / {AGE_SPEEDUP}", rules)


class Prometheus:
    """Remembers which alerts a test has seen fire, and whether it has checked a harmless case."""

    def __init__(self, lab: Lab, alerts: set[str]) -> None:
        self.folder, self.port = lab.dir / "prometheus", free_port()
        self.alerts = alerts
        self.fired: set[str] = set()
        self.was_quiet = False

    def watch(self, **ports: list[int]) -> None:
        """Starts scraping. For example, `relay=[9464]` makes the job `messaging-relay`."""
        jobs = [
            {"job_name": f"messaging-{job}", "static_configs": [{"targets": [f"127.0.0.1:{port}" for port in listed]}]}
            for job, listed in ports.items()
        ]
        intervals = {"scrape_interval": "500ms", "evaluation_interval": "500ms"}
        config = self.folder / "prometheus.yml"
        self.folder.mkdir()
        config.write_text(json.dumps({"global": intervals, "rule_files": ["alerts.yml"], "scrape_configs": jobs}))
        (self.folder / "alerts.yml").write_text(shorten(RULES))

        flags = [f"--config.file={config}", f"--storage.tsdb.path={self.folder}/data", "--log.level=warn"]
        start_debian("prometheus", "usr/bin/prometheus", *flags, f"--web.listen-address=127.0.0.1:{self.port}")
        assert until(lambda: get(f"http://127.0.0.1:{self.port}/-/ready")[0] == 200)
        assert until(lambda: len(self.query("up == 1")) == sum(map(len, ports.values())))

    def _call(self, path: str) -> dict:
        return json.loads(get(f"http://127.0.0.1:{self.port}/api/v1/{path}")[1])["data"]

    def query(self, expression: str) -> list[dict]:
        return self._call(f"query?query={urllib.parse.quote(expression)}")["result"]

    def _rules(self) -> list[dict]:
        rules = [rule for group in self._call("rules")["groups"] for rule in group["rules"]]
        assert not [rule for rule in rules if rule["health"] == "err"]
        return rules

    def firing(self) -> set[str]:
        return {rule["name"] for rule in self._rules() if rule["state"] == "firing"}

    def _poll(self, condition: Callable[[], object], seconds: float, load: Callable[[], object] | None) -> object:
        def look() -> object:
            if load:
                load()
            return condition()

        return until(look, seconds, pause=0.3)

    def assert_fires(self, alert: str, load: Callable[[], object] | None = None) -> None:
        """Waits for an alert, and calls `load` again and again meanwhile."""
        assert self._poll(lambda: alert in self.firing(), 150, load), f"{alert} is not among {self.firing()}"
        self.fired.add(alert)

    def assert_ends(self, alert: str) -> None:
        assert self._poll(lambda: alert not in self.firing(), 90, None), f"{alert} still fires"

    def assert_quiet(self, load: Callable[[], object] | None = None) -> None:
        """Asserts that nobody is paged, for longer than the test's alerts need to fire."""
        seconds = 5 + max(rule["duration"] for rule in self._rules() if rule["name"] in self.alerts)
        assert self._poll(lambda: self.firing() & PAGES, seconds, load) == set()
        self.was_quiet = True
