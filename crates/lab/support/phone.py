"""Calls the phone page's server without a browser."""

import http.client
import json
from urllib.parse import quote

PORT = 7424


def post(name, body=None, token=None, **headers):
    """Returns the status and the text of an API call."""
    connection = http.client.HTTPConnection("127.0.0.1", PORT, timeout=40)
    headers |= {"Authorization": f"Bearer {token}"} if token else {}
    connection.request("POST", f"/api/{name}", json.dumps(body), headers)
    response = connection.getresponse()
    return response.status, response.read().decode()


def new_token(person):
    return json.loads(post("pair", {"code": person.cli("web", "pair")["code"], "name": "script"})[1])["token"]


def open_conversation(phone, **target):
    """Opens a view of a paired browser, such as `agent="bob/cli@desk"` or `room="dm:bob"`."""
    phone.run("await page.evaluate((hash) => { location.hash = hash }, args[0])", f"open/{quote(json.dumps(target))}")
