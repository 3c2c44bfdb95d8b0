"""The phone page's notifications, when the push service refuses them or the browser behaves like iOS."""

import pytest

from support.browser import Browser
from support.lab import until
from support.phone import new_token


@pytest.fixture
def phone(lab):
    lab.bob.welcome("alice")
    lab.bob.cli("config", "set", "web.pushLocal", "true")
    lab.bob.cli("web", "start")
    phone = Browser(lab)
    phone.pair(lab.bob)
    phone.turn_on_notifications()
    return phone


@pytest.mark.long
def test_a_push_is_retried_with_the_same_signature_and_a_refusal_is_reported(lab, phone):
    phone.run("service.pushes.length = 0; service.statuses.push(429, 403)")
    lab.alice.cli("send", "bob", "Lunch?")
    first = phone.next_push()
    second = phone.next_push()
    assert 1_000 <= second.pop("at") - first.pop("at") < 5_000
    assert first == second and "localhost" not in first["claims"]["sub"]
    assert until(lambda: "browser (status 403)" in lab.bob.run("doctor").stdout)
    assert '"status":403' in (lab.bob.home / ".messaging/logs/web.log").read_text()

    new_token(lab.bob)  # Its alert is the next push.
    assert until(lambda: "status 403" not in lab.bob.run("doctor").stdout)


@pytest.mark.long
def test_a_dropped_subscription_and_a_lost_tap_are_recovered_at_the_next_start(lab, phone):
    phone.check("settings")
    phone.run("await page.evaluate(() => localStorage.removeItem('subscribed')); await page.reload()")
    assert until(lambda: phone.run("return page.evaluate(() => localStorage.subscribed)"))

    lab.alice.cli("send", "bob", "Lunch?")
    phone.next_push()
    phone.run("await context.serviceWorkers()[0].evaluate(() => { clients.matchAll = () => new Promise(() => {}) })")
    phone.tap_notification()
    assert until(lambda: phone.run("return page.evaluate(async () => Boolean(await caches.match('/tap')))"))
    phone.run("await page.reload(); await page.waitForURL(/#(conversations|needs)/)")


@pytest.mark.parametrize("ending", ["tap", "renewal"])
@pytest.mark.long
def test_the_warning_about_stopped_notifications_outlasts_reloads_views_and_new_cards(lab, phone, ending):
    warning = "Notifications have stopped."
    phone.run("await page.evaluate(() => (localStorage.subscribed = 'refused')); await page.reload()")
    assert until(lambda: not lab.bob.cli("web", "list")["browsers"][0]["push"])

    phone.run("await page.reload()")
    phone.tap("Needs you", "link")
    cards = "return page.locator('#content [data-id]').count()"
    phone.run("await page.waitForSelector('#content > *')")
    before = phone.run(cards)
    new_token(lab.bob)
    assert until(lambda: phone.run(cards) > before)
    assert warning in phone.text
    phone.check("stopped")

    if ending == "tap":
        phone.tap(warning, "link")
        phone.shows("Turn on notifications")
    else:
        phone.run("await page.evaluate(() => delete localStorage.subscribed)")
        phone.turn_on_notifications()
    assert until(lambda: warning not in phone.text)
