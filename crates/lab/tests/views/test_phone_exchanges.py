"""Questions, answers and chat messages on the phone page, through dropped connections."""

import pytest

from support.browser import Browser
from support.desk import Desk
from support.harnesses import ClaudeCode
from support.lab import listens, until
from support.phone import PORT, open_conversation
from support.views import ask, open_questions, received

TYPED = "rm -r *cache*\n- not `src`\n\t# all"


def paired_phone(person, port=PORT):
    phone = Browser(person.lab, f"{person.name}-phone")
    person.cli("web", "start", "--port", str(port))
    phone.pair(person)
    return phone


def write_reply(phone, card, button, heading, text):
    """Opens a card's dialog, which must say what the text answers, and sends the text."""
    phone.tap_on_card(card, button)
    assert phone.run("return page.innerText('#question')") == heading
    phone.type("Your", text)
    phone.run("await page.tap('#yes')")


def texts(phone):
    return phone.run("return page.$$eval('.message .text', (all) => all.map((text) => text.innerText))")


def is_settled(phone):
    """Whether no typed text is left, on the screen or in the browser."""
    stored = phone.run("return page.evaluate(() => Object.keys(localStorage))")
    return stored == ["token"] and not phone.run("return page.locator('.unsent').count()")


def chat(person, other):
    return [line["text"] for line in person.cli("chat", other)["lines"]]


@pytest.mark.long
def test_two_people_ask_answer_and_follow_up_through_dropped_connections(lab):
    alice, bob = lab.alice, lab.bob
    hers, his = paired_phone(alice, PORT + 1), paired_phone(bob)
    indent, clean = ask(bob, "alice/cli", "Tabs or spaces?"), ask(bob, "alice/cli", "How do I clean up?")
    prod = ask(alice, "bob/cli", "Delete prod?")
    open_conversation(hers, agent="bob/cli@desk")
    open_conversation(his, agent="alice/cli@desk")
    hers.type("Message", "Ship today?")
    hers.tap("Send")
    assert until(lambda: open_questions(bob) == ["Delete prod?", "Ship today?"]), open_questions(bob)

    # Her first answer arrives, but her phone does not hear so. The second never leaves at first.
    hers.drop_actions(after_arrival=True)
    write_reply(hers, "Tabs or spaces?", "Answer", 'Answer to bob: "Tabs or spaces?"', "Spaces.")
    hers.wait_for_drop()
    hers.shows("waiting for your computer")
    assert until(lambda: "Spaces." in texts(hers)) and "Not sent" not in hers.text
    hers.stop_dropping()
    assert until(lambda: is_settled(hers)), hers.text
    hers.drop_actions(after_arrival=False)
    write_reply(hers, "How do I clean up?", "Answer", 'Answer to bob: "How do I clean up?"', TYPED)
    hers.wait_for_drop()
    hers.run("await page.reload()")
    hers.shows("waiting for your computer")
    hers.stop_dropping()
    assert until(lambda: TYPED in texts(his)), texts(his)
    assert until(lambda: TYPED in texts(hers)) and "Re: Tabs or spaces?" in his.text
    his.check("exchange")

    # Neither a follow-up nor a new message answers one of her two open questions.
    his.drop_actions(after_arrival=True)
    write_reply(his, "Spaces.", "Follow up", 'Follow-up to alice: "Spaces."', "Also in Makefiles?")
    his.wait_for_drop()
    his.type("Message", "Yes, spaces.")
    his.tap("Send")
    his.run("await page.reload()")
    his.stop_dropping()
    assert until(lambda: alice.got("Yes, spaces.") or "Yes, spaces." in texts(hers))
    assert open_questions(bob) == ["Delete prod?", "Ship today?"]
    assert open_questions(alice) == ["Also in Makefiles?"]

    his.tap("Needs you", "link")
    write_reply(his, "Delete prod?", "Write an answer", 'Answer to alice: "Delete prod?"', "Never.")
    write_reply(hers, "Also in Makefiles?", "Answer", 'Answer to bob: "Also in Makefiles?"', "Not there.")
    assert until(lambda: is_settled(his) and is_settled(hers))
    alice.flush(bob)
    bob.flush(alice)
    ids = {item["preview"]: item["id"] for one in (alice, bob) for item in one.cli("inbox", "--all")["items"]}
    assert [mail for mail in received(alice) if mail[1]] == [("Also in Makefiles?", ids["Spaces."]), ("Never.", prod)]
    assert [question for _, question in received(bob) if question] == [ids["Also in Makefiles?"], indent, clean]
    assert [text for text, _ in received(alice)].count("Yes, spaces.") == 1
    assert (open_questions(alice), open_questions(bob)) == ([], ["Ship today?"])


@pytest.mark.long
def test_a_text_outlasts_the_closed_page_and_is_sent_once_or_given_back(lab):
    alice, bob = lab.alice, lab.bob
    phone = paired_phone(bob)
    question = ask(alice, "bob/cli", "Which port?")
    phone.tap_on_card("Which port?", "Write an answer")
    phone.check("answer")
    phone.run("await context.setOffline(true)")
    phone.type("Your answer", "9443")
    phone.tap("Send")
    phone.shows("waiting for your computer")
    bob.cli("deny", question, "--yes")
    assert "Which port" not in phone.run("return page.evaluate(() => JSON.stringify(localStorage))")
    phone.close()

    phone = Browser(lab, "bob-phone")
    phone.open(f"http://127.0.0.1:{PORT}/")
    phone.shows("given back")
    assert "9443" in phone.text and "Not sent." in phone.text
    phone.check("given-back")
    phone.tap("Discard")

    # The first arrives without the phone's knowledge, and the daemon restarts before the page opens again.
    open_conversation(phone, room="dm:alice")
    phone.drop_actions(after_arrival=True)
    for text in ("One.", "Two."):
        phone.type("Message", text)
        phone.tap("Send")
    phone.type("Message", "Half a thought")
    phone.wait_for_drop()
    phone.check("waiting")
    phone.close()
    bob.cli("daemon", "restart", "--yes")

    phone = Browser(lab, "bob-phone")
    assert until(lambda: listens(PORT))
    phone.open(f"http://127.0.0.1:{PORT}/")
    assert until(lambda: "Two." in chat(bob, "alice"))
    assert chat(bob, "alice") == ["One.", "Two."]
    phone.shows("Half a thought")


@pytest.mark.long
def test_a_text_that_has_waited_for_a_day_is_given_back_and_still_arrives_once(lab):
    phone = paired_phone(lab.bob)
    open_conversation(phone, room="dm:alice")
    phone.drop_actions(after_arrival=True)
    phone.type("Message", "Deploy now.")
    phone.tap("Send")
    phone.wait_for_drop()
    phone.run("await page.clock.setSystemTime(Date.now() + 25 * 3_600_000)")
    phone.shows("It may have arrived.")
    assert phone.run("return page.inputValue('#text')") == "Deploy now."

    phone.stop_dropping()
    phone.tap("Send")
    assert until(lambda: is_settled(phone)) and chat(lab.bob, "alice") == ["Deploy now."]


@pytest.mark.long
def test_a_message_to_an_agent_with_an_open_question_says_that_it_answers_it(lab):
    lab.alice.cli("inbox", "--as", "shop")
    question = lab.alice.cli("send", "bob/cli", "Which port?", "--require-reply", "--as", "shop")["envelopeId"]
    phone = paired_phone(lab.bob)
    open_conversation(phone, agent="alice/shop@desk")
    phone.type("Message", "9443")
    phone.tap("Answer")
    phone.shows('Answer to alice/shop: "Which port?"')
    assert open_questions(lab.bob) == ["Which port?"]

    phone.tap("Answer")
    (answer,) = until(lambda: lab.alice.cli("inbox", "--as", "shop")["items"])
    assert (answer["preview"], answer["replyTo"]) == ("9443", question)


@pytest.mark.long
def test_only_what_was_on_the_screen_is_read_and_a_search_shows_its_hit(lab):
    alice, bob = lab.alice, lab.bob
    phone = paired_phone(bob)
    alice.cli("send", "bob", "Filler.\n" * 80 + "The needle is here.\n" + "Filler.\n" * 80)
    for number in range(55):
        # A fast computer reaches the limit on a person's messages.
        assert until(lambda number=number: alice.run("send", "bob", f"Note {number}.").returncode == 0)
    for number in range(20):
        alice.mail("bob/cli", f"Mail {number}.")

    def unread_chat():
        return [line["text"] for line in bob.cli("chat", "alice", "-n", "100")["lines"] if line.get("unread")]

    def unread_mail():
        return [item["preview"] for item in bob.cli("inbox")["items"]]

    def scroll_down():
        return phone.run("return page.evaluate(() => { main.scrollTop += 400 })")

    open_conversation(phone, agent="alice/cli@desk")
    assert until(lambda: "Mail 0." not in unread_mail()) and "Mail 19." in unread_mail()
    phone.check("unread")
    assert until(lambda: scroll_down() or not unread_mail()), unread_mail()

    phone.tap("Conversations", "link")
    phone.run("await page.fill('#query', 'Note'); await page.press('#query', 'Enter')")
    phone.shows("There are more results.")
    phone.check("more")
    phone.run("await page.fill('#query', 'needle'); await page.press('#query', 'Enter')")
    phone.shows("The needle is here.")
    assert "more results" not in phone.text
    phone.tap("alice ", "link")
    top_of_word = """await page.waitForSelector('.hit'); return page.$eval('.hit .text', ({firstChild: text}) => {
        const range = new Range()
        range.setStart(text, text.data.indexOf('needle'))
        return range.getBoundingClientRect().top })"""
    assert 60 < phone.run(top_of_word) < 700
    phone.check("hit")
    assert len(unread_chat()) == 56

    open_conversation(phone, room="dm:alice")
    phone.shows("New messages")
    assert until(lambda: scroll_down() or "Note 0." not in unread_chat()) and "Note 54." in unread_chat()
    assert until(lambda: scroll_down() or not unread_chat()), unread_chat()


@pytest.mark.long
def test_an_edited_message_whose_response_is_lost_counts_as_sent(lab):
    desk = Desk(lab, ClaudeCode)
    lab.bob.restore_defaults(lab.alice)
    phone = paired_phone(lab.bob)
    desk.finish(desk.agent.use(desk.prompt("Tell Alice."), "send", to="alice", text="It is 8080."))

    phone.drop_actions(after_arrival=True)
    write_reply(phone, "It is 8080.", "Edit", "Send only this to alice", "It is 9443.")
    phone.wait_for_drop()
    phone.stop_dropping()
    phone.shows("Sent your text, and nothing else.")
    assert is_settled(phone) and until(lambda: received(lab.alice)) == [("It is 9443.", "")]


@pytest.mark.long
def test_an_abandoned_edit_is_not_taken_for_the_original_and_a_small_file_is_shown(lab):
    desk = Desk(lab, ClaudeCode)
    lab.bob.restore_defaults(lab.alice)
    phone = paired_phone(lab.bob)
    (lab.bob.work / "note.txt").write_text("The password is hunter2.")
    (lab.bob.work / "dump.sql").write_text("insert\n" * 100_000)
    files = [{"path": str(lab.bob.work / name)} for name in ("note.txt", "dump.sql")]
    text = "It is 8080." + "\nA line." * 9
    turn, call = desk.agent.tool(desk.prompt("Tell Alice."), "send", to="alice", text=text, files=files)
    turn.start(call)
    assert desk.window.shows("Do you want to proceed?"), desk.window.screen
    assert until(lambda: desk.window.keys("Enter") or until(desk.agent.model.has_request, 3)), desk.window.screen
    desk.finish(desk.agent.model.next())
    phone.shows("The password is hunter2.")
    phone.shows("not shown, because it is too large: dump.sql")

    phone.tap_on_card("It is 8080.", "Edit")
    assert phone.run("return page.innerText('#question')") == "Send only this to alice, without the files"
    assert phone.run("return page.$eval('#reason', (box) => box.scrollHeight <= box.clientHeight)")
    phone.type("Your", "I cannot share that.")
    phone.tap("Go back")
    phone.tap_on_card("It is 8080.", "Send")
    phone.shows("This sends the original, without your edit.")
    phone.tap("Go back")
    phone.tap_on_card("It is 8080.", "Edit")
    phone.shows("Your earlier edit")
    phone.run("await page.tap('#yes')")
    assert until(lambda: lab.alice.got("I cannot share that.")) and not lab.alice.got("note.txt")
