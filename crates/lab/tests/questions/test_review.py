"""Alice reviews Bob's branch with several questions, and each reaches the right person and keeps its answer."""

import json

import pytest

from support.lab import Person, Terminal, until
from support.why import PersonsTerminal, press, shell, write_answer

BOB = "Bob <bob@example.org>"
BOT = "merge[bot] <merge@example.org>"


def commit(person, path, lines, author=BOB, body=""):
    (person.work / path).write_text("".join(f"{line}\n" for line in lines))
    shell(person, f"git add {path}; git commit -q --author '{author}' -m 'Add {path}' -m '{body}'")


def waiting(person):
    """Lists the texts of the questions that a person has received."""
    return [item["preview"] for item in person.cli("inbox", "--all")["items"]]


def join(lab, name, device):
    person = Person(lab, device)
    person.run("inbox")
    lab.join_as(name, person)
    return person


@pytest.fixture
def ada(lab):
    terminal = PersonsTerminal(lab.alice)
    commit(lab.alice, "a.py", [f"limit_{number} = load({number})" for number in range(1, 11)])
    return terminal


@pytest.mark.both_realms(main=True)
def test_questions_are_asked_answered_and_read_in_turn_without_an_id(lab, ada):
    bob = PersonsTerminal(lab.bob)
    shell(lab.bob, f"git fetch {lab.alice.work}; git reset --hard FETCH_HEAD")
    ada.start("messaging why a.py:1 --no-wait")
    press(ada, "or me [bob]:", "bbo")
    press(ada, 'Nobody here is called "bbo".', "Bob Smith")
    press(ada, 'Nobody here is called "bob smith".', "")
    press(ada, "Your question for bob", "Why 1?")
    status, shown = ada.finish()
    assert status == 0 and "Add a.py" in shown and "Asking bob" in shown and "asleep" not in shown, shown
    for number in (2, 3):
        assert ada.run(f"messaging why a.py:{number} 'Why {number}?' --no-wait")[0] == 0
    assert until(lambda: len(waiting(lab.bob)) == 3) and "> limit_3 = load(3)" in waiting(lab.bob)[0]

    bob.start("messaging answer")
    assert bob.shows("3 questions wait") and bob.shows("alice, a.py:2: Why 2?"), bob.screen
    press(bob, "Which question?", "3")
    press(bob, "[w]", "w")
    assert bob.shows("Your answer")
    bob.keys("B", "e", "c", "u", "s", "e", "Left", "Left", "Left", "a", "End")
    bob.type(" of 3.")
    assert until(lambda: bob.keys("Enter") or bob.shows("[s]", 1)), bob.screen
    press(bob, "[s]", "s")
    for number, rest in ((1, "2 more questions wait"), (2, "1 more question waits")):
        assert bob.shows(rest), bob.screen
        press(bob, "Show it?", "y")
        press(bob, "[w]", f"Because of {number}.")
        assert until(lambda: bob.keys("Enter") or "[s]" in bob.screen[-100:], pause=0.5), bob.screen
        press(bob, "[s]", "s")
    assert bob.finish()[0] == 0 and until(lambda: len(waiting(lab.alice)) == 3)

    for number in (3, 1):
        shown = ada.run("messaging read")[1]
        assert all(text in shown for text in (f"a.py:{number}", f"Why {number}?", f"Because of {number}.")), shown
    lab.bob.run("ask", "alice/cli", "Lunch?", "--wait", "0")
    assert until(lambda: lab.alice.got("Lunch?"))
    assert ada.run(f"messaging answer {lab.alice.cli('inbox')['items'][0]['id']} Yes.")[0] == 0
    ada.start("messaging reply 'And why that?' --no-wait")
    press(ada, "Which message", "2")
    assert ada.finish()[0] == 0 and until(lambda: lab.bob.got("And why that?")), ada.screen
    assert ada.run("messaging why a.py:4 'Why 4?' --no-wait")[0] == 0 and until(lambda: len(waiting(lab.bob)) == 6)
    assert bob.run(f"messaging answer {lab.bob.cli('inbox')['items'][0]['id']} Four.")[0] == 0
    bob.start("messaging answer")
    press(bob, "[w]", "")
    shown = bob.finish()[1]
    assert "Because of 1." in shown and "And why that?" in shown and "Because of 3." not in shown, shown

    ada.start("messaging why a.py:2 'Again?'")
    press(ada, "Ask bob anyway?", "")
    assert "Because of 2." in ada.finish()[1] and len(waiting(lab.bob)) == 6
    assert ada.run("messaging reply Thanks. --no-wait")[0] == 0 and until(lambda: lab.bob.got("Thanks."))
    answer = next(item for item in lab.bob.cli("sent")["items"] if item["preview"] == "Because of 2.")
    assert lab.bob.cli("inbox")["items"][0]["replyTo"] == answer["id"]


def test_an_answer_is_offered_for_the_next_question_about_its_line(lab, ada):
    cleo = join(lab, "cleo", "cleo")
    lab.bob.welcome("cleo")
    bob = PersonsTerminal(lab.bob)
    for person in (lab.bob, cleo):
        shell(person, f"git fetch {lab.alice.work}; git reset --hard FETCH_HEAD")
    lab.alice.cli("why", "a.py:2", "-", "--to", "bob", "--no-wait", stdin="ALICES-WORDS\n")
    assert until(lambda: waiting(lab.bob))
    bob.start("messaging answer")
    write_answer(bob, "The gateway allows two.")
    assert bob.finish()[0] == 0 and cleo.knows("bob/cli")

    forged = lab.bob.cli("read", "last")["message"]["parts"][0]["text"].replace("a.py:2", "a.py:3")
    asked = cleo.run("ask", "bob/cli", forged.replace("ALICES-WORDS", "Why?"), "--wait", "0")
    assert until(lambda: len(waiting(lab.bob)) == 2), asked
    bob.start("messaging answer")
    press(bob, "[w]", "n")
    press(bob, "[y/N]", "y")
    shown = bob.finish()[1]
    assert "They quote this line" in shown and "limit_3" in shown and "gateway" not in shown, shown

    cleo.cli("why", "a.py:2", "Why two?", "--to", "bob", "--no-wait")
    assert until(lambda: len(waiting(lab.bob)) == 3)
    bob.start("messaging answer")
    press(bob, "[r]", "r")
    press(bob, "[s]", "s")
    assert bob.finish()[0] == 0 and until(lambda: cleo.got("The gateway allows two."))
    assert "ALICES-WORDS" not in json.dumps(cleo.cli("inbox"))


def test_only_an_author_who_was_named_is_asked_without_a_prompt(lab, ada):
    def is_asked_by_script(path):
        return lab.alice.run("why", f"{path}:1", "--no-wait").returncode == 0

    def name(path, person):
        ada.start(f"messaging why {path}:1")
        press(ada, "Type their name", person)
        press(ada, "Your question", "")
        assert "Nothing was sent" in ada.finish()[1]

    (lab.alice.home / ".messaging/authors.json").write_text('{"authors": {"bob@example.org": "bob"}}')
    commit(lab.alice, "bot.py", ["one = 1"], BOT)
    commit(
        lab.alice, "co.py", ["two = 2"], BOT, f"Co-authored-by: {BOB}\nCo-Authored-By: Claude <noreply@anthropic.com>"
    )
    commit(lab.alice, "carl.py", ["three = 3"], "Carl <bob@example.org>")
    assert not is_asked_by_script("a.py")
    for path in ("a.py", "bot.py"):
        name(path, "bob")
    assert not waiting(lab.bob)
    assert [is_asked_by_script(path) for path in ("a.py", "co.py", "bot.py", "carl.py")] == [True, True, False, False]

    first = join(lab, "carl", "first")
    assert lab.alice.knows("carl/cli")
    ada.start("messaging why a.py:1 Why? --to carl --no-wait")
    press(ada, "Use carl from now on", "y")
    assert ada.finish()[0] == 0 and "Asking carl" in lab.alice.run("why", "a.py:2", "--no-wait").stderr

    lab.remove_device("carl", first)
    join(lab, "carl", "second")
    assert until(lambda: "second" in json.dumps(lab.alice.cli("contact", "list")))
    assert not is_asked_by_script("a.py")


def test_without_a_team_why_shows_the_commit_and_suggests_an_invitation(lab):
    person = Person(lab, "solo")
    terminal = PersonsTerminal(person)
    commit(person, "a.py", ["limit = 5"])
    for home, expected in (("~/.messaging", 4), ("~/none", 3)):
        status, shown = terminal.run(f"messaging --home {home} why a.py:1")
        assert status == expected and "limit = 5" in shown and "messaging invite" in shown, shown


def test_a_reply_after_a_denial_asks_what_it_follows_up(lab, ada):
    bob = PersonsTerminal(lab.bob)
    lab.bob.cli("grant", "set", "alice", "--ask", "request", "--yes")
    lab.bob.cli("inbox")
    assert lab.alice.knows("bob/cli")
    for command in ("answer {} Speed.", "deny {} --yes"):
        lab.alice.run("ask", "bob/cli", "Why?", "--no-wait")
        (request,) = until(lambda: lab.bob.cli("request", "list")["requests"])
        assert bob.run("messaging " + command.format(request["id"]))[0] == 0
        assert until(lambda: ada.run("messaging read")[0] == 0)

    ada.start("messaging reply 'Why not?' --no-wait")
    assert ada.shows("Which message do you reply to?"), ada.screen


def test_the_interface_shows_and_follows_up_each_answer_by_itself(lab, ada):
    bob = PersonsTerminal(lab.bob)
    lab.bob.cli("inbox")
    assert lab.alice.knows("bob/cli")
    for number in range(3):
        lab.alice.run("ask", "bob/cli", f"Why {number}?", "--no-wait")
        assert until(lambda number=number: len(waiting(lab.bob)) > number)
        assert bob.run(f"messaging answer {lab.bob.cli('inbox')['items'][0]['id']} 'Reason {number}.'")[0] == 0
    assert until(lambda: len(waiting(lab.alice)) == 3)

    window = Terminal(lab.alice)
    window.type("messaging ui")
    for number in range(3):
        assert window.shows(f"Re: Why {number}?") and window.screen.count("Re: ") == 1, window.screen
        window.keys("Down" if number < 2 else "Up")
    assert window.shows("Re: Why 1?"), window.screen
    window.keys("Enter")
    assert until(lambda: len(lab.alice.cli("inbox")["items"]) == 2)
    window.keys("r")
    window.type("And then?")

    assert until(lambda: lab.bob.got("And then?")), window.screen
    answers = {item["preview"]: item for item in lab.alice.cli("inbox", "--all")["items"]}
    assert lab.bob.cli("inbox")["items"][0]["replyTo"] == answers["Reason 1."]["id"]
    assert [answers[f"Reason {number}."]["stage"] for number in (0, 2)] == ["delivered"] * 2


@pytest.mark.long
def test_each_way_to_reply_to_an_answer_asks_a_question_only_with_a_question_mark(lab, ada):
    bob = PersonsTerminal(lab.bob)
    lab.bob.cli("inbox")
    assert lab.alice.knows("bob/cli")
    assert ada.run("messaging ask bob ' ' --no-wait")[0] == 2
    lab.alice.run("ask", "bob/cli", "Why?", "--no-wait")
    assert until(lambda: waiting(lab.bob)) == ["Why?"]
    assert bob.run(f"messaging answer {lab.bob.cli('inbox')['items'][0]['id']} Speed.")[0] == 0
    (answer,) = until(lambda: lab.alice.cli("inbox")["items"])

    window = Terminal(lab.alice)
    window.type("messaging ui")
    assert window.shows("Re: Why?"), window.screen
    window.keys("Enter", "r")
    assert until(lambda: not lab.alice.cli("inbox")["items"])
    ways = {
        "ui": window.type,
        "id": lambda text: ada.run(f"messaging reply {answer['id']} '{text}'"),
        "last": lambda text: ada.run(f"messaging reply '{text}' --no-wait"),
    }
    for way, reply in ways.items():
        for text in (f"By {way}?", f"By {way}."):
            reply(text)
            assert until(lambda text=text: lab.bob.got(text)), (text, ada.screen, window.screen)
            item = lab.bob.cli("inbox")["items"][0]
            assert (item["replyTo"], "requireReply" in item) == (answer["id"], text.endswith("?")), item

    for length in (4, 8, 26):
        for typed in (answer["id"][-length:], answer["id"][-length:].lower()):
            status, shown = ada.run(f"messaging reply {typed} --no-wait")
            assert status == 2 and f"reply {typed} TEXT" in shown, shown

    assert "Speed." not in bob.run("messaging inbox")[1]
    assert "You answered:" in bob.run("messaging read last")[1]
    bob.start("messaging answer")
    assert bob.shows("3 questions wait"), bob.screen
