"""Measures the phone page: the bytes of its files, and the time from a tap on Allow to the running tool."""

import statistics

from support.agents import install
from support.approvals import as_worker, touch
from support.browser import Browser
from support.harnesses import ClaudeCode
from support.lab import CHECKOUT, Lab

ROUNDS = 10

if __name__ == "__main__":
    files = (CHECKOUT / "crates/web/assets").iterdir()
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
