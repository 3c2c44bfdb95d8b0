"""Glewlwyd, a second real OpenID Connect provider, and a person who signs in through its API as its own pages do."""

import http.cookiejar
import json
import re
import sqlite3
import subprocess
import urllib.parse
import urllib.request

from support.lab import Lab, free_port, listens, until
from support.servers import debian, start_debian

SECRET = "made-up-secret"


class Browser:
    """Keeps cookies, and follows redirects."""

    def __init__(self) -> None:
        cookies = urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar())
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), cookies)

    def ask(self, url: str, body: object = None, method: str | None = None) -> str:
        """Sends a form that is given as text, or else JSON. Returns the last page, whatever its status."""
        is_json = body is not None and not isinstance(body, str)
        data = None if body is None else (json.dumps(body) if is_json else body).encode()
        headers = {"Content-Type": "application/json"} if is_json else {}
        try:
            answer = self.opener.open(urllib.request.Request(url, data, headers, method=method), timeout=30)
        except urllib.error.HTTPError as refusal:
            answer = refusal
        self.url, self.status = answer.url, answer.status
        return answer.read().decode()


class Glewlwyd:
    """A provider with one client, whose secret goes in the request's body."""

    def __init__(self, lab: Lab) -> None:
        self.folder, self.port = lab.dir, free_port()
        self.api = f"http://127.0.0.1:{self.port}/api"
        self.issuer = f"{self.api}/oidc"
        self.admin = Browser()

    def start(self, callback: str) -> None:
        root, db = debian("glewlwyd"), self.folder / "glewlwyd.db"
        schema = (root / "usr/share/dbconfig-common/data/glewlwyd/install/sqlite3").read_text()
        with sqlite3.connect(db) as connection:
            connection.executescript(schema)
        modules = {"user_module": "user", "client_module": "client", "user_auth_scheme_module": "scheme"}
        modules |= {"plugin_module": "plugin", "user_middleware_module": "."}
        settings = {f"{name}_path": f"{root}/usr/lib/glewlwyd/{folder}" for name, folder in modules.items()}
        settings |= {"port": self.port, "bind_address": "127.0.0.1", "external_url": self.api.removesuffix("/api")}
        settings |= {"api_prefix": "api", "login_url": "login.html", "log_mode": "console", "log_level": "ERROR"}
        settings |= {"cookie_secure": 0, "admin_scope": "g_admin", "profile_scope": "g_profile"}
        lines = [f"{name}={json.dumps(value)}" for name, value in settings.items()]
        (self.folder / "glewlwyd.conf").write_text("\n".join([*lines, f'database={{type="sqlite3"; path="{db}"}}\n']))
        start_debian("glewlwyd", "usr/bin/glewlwyd", "--config-file", self.folder / "glewlwyd.conf")
        assert until(lambda: listens(self.port))

        self.call("auth/", {"username": "admin", "password": "password"})
        for kind, name in [("user", "verified"), ("client", "token_endpoint_auth_method")]:
            module = json.loads(self.admin.ask(f"{self.api}/mod/{kind}/database"))
            module["parameters"]["data-format"][name] = {"multiple": kind == "client", "read": True, "write": True}
            self.call(f"mod/{kind}/database", module, "PUT")
            self.call(f"mod/{kind}/database/reset", {}, "PUT")
        key = subprocess.check_output(["openssl", "genrsa", "2048"], text=True)
        public = subprocess.check_output(["openssl", "pkey", "-pubout"], input=key, text=True)
        verified = {"name": "email_verified", "user-property": "verified", "type": "boolean", "mandatory": True}
        oidc = {"iss": self.issuer, "jwt-type": "rsa", "jwt-key-size": "256", "key": key, "cert": public}
        oidc |= {"auth-type-code-enabled": True, "pkce-allowed": True, "jwks-show": True, "allowed-scope": ["openid"]}
        oidc |= {f"auth-type-{flow}-enabled": False for flow in ("token", "none", "password", "client", "refresh")}
        oidc |= {"email-claim": "mandatory", "name-claim": "mandatory", "auth-type-id-token-enabled": True}
        oidc |= {"claims": [verified | {"boolean-value-true": "yes", "boolean-value-false": "no"}]}
        self.call("mod/plugin/", {"module": "oidc", "name": "oidc", "parameters": oidc})
        client = {"client_id": "messaging", "confidential": True, "password": SECRET, "redirect_uri": [callback]}
        client |= {"authorization_type": ["code"], "token_endpoint_auth_method": ["client_secret_post"], "scope": []}
        self.call("client/", client)

    def call(self, path: str, body: object = None, method: str | None = None) -> None:
        said = self.admin.ask(f"{self.api}/{path}", body, method)
        assert self.admin.status == 200, (path, self.admin.status, said)

    def create(self, user: str, email: str) -> None:
        self.call(
            "user/", {"username": user, "password": SECRET, "email": email, "verified": "yes", "scope": ["openid"]}
        )

    def approve(self, issuer: str, user: str, code: str) -> str:
        """Signs in, and approves a device's code. Returns the issuer's last page."""
        browser = Browser()
        browser.ask(f"{self.api}/auth/", {"username": user, "password": SECRET})
        browser.ask(f"{self.api}/auth/grant/messaging", {"scope": "openid"}, "PUT")
        browser.ask(f"{issuer}/link")
        back = urllib.parse.parse_qs(urllib.parse.urlsplit(browser.url).query)["callback_url"][0]
        page = browser.ask(f"{back}&g_continue")
        csrf = re.search(r'name="csrf" value="([^"]+)"', page)
        form = {"csrf": csrf and csrf[1], "user_code": code, "decision": "approve"}
        return browser.ask(f"{issuer}/link", urllib.parse.urlencode(form)) if csrf else page
