"""Measures the phone page: the bytes of its files, and the time from a tap on Allow to the running tool."""

import pathlib
import statistics

from agents import install
from approvals import as_worker, touch
from browser import Browser
from harnesses import ClaudeCode
from lab import Lab

ROUNDS = 10

if __name__ == "__main__":
    files = (pathlib.Path(__file__).parents[1] / "web/assets").iterdir()
    print(f"{sum(file.stat().st_size for file in files) / 1000:.0f} kB in all")
    with Lab() as lab:
        (agent,) = install(lab.bob, ClaudeCode)
        lab.bob.cli("web", "start")
        phone = Browser(lab)
        phone.pair(lab.bob)
        phone.run("await page.evaluate(() => addEventListener('touchend', () => (globalThis.tapped = Date.now())))")
        turn = as_worker(lab, agent)
        times = []
        for name in (f"f-{n}" for n in range(ROUNDS)):
            turn.start(touch(agent, name))
            phone.shows(f"touch {name}")
            phone.tap("Allow")
            turn = agent.model.next()
            times.append((lab.bob.work / name).stat().st_mtime - phone.run("return page.evaluate('tapped')") / 1000)
        print(f"from the tap to the tool: median {statistics.median(times):.2f} s, at most {max(times):.2f} s")
