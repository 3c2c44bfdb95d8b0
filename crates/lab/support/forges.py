"""Forges on loopback: a real Gitea, and stand-ins for the APIs that the real `gh` and `glab` call."""

import base64
import http.server
import json
import re
import ssl
import subprocess
import threading
import urllib.error
import urllib.parse
import urllib.request
from typing import Any

from support.harnesses import conda
from support.lab import Person, free_port, until
from support.servers import FORGE_PACKAGES, NOT_ROOT, get

REPOSITORY = "team/shop"
FORK = "me/shop"
TOKEN = "made-up-token"


def git(person: Person, *args: object) -> str:
    return subprocess.check_output(["git", *map(str, args)], cwd=person.work, env=person.env, text=True).strip()


class Gitea:
    """A server that becomes a person's `origin`. It has their `main`, which only a pull request can change."""

    def __init__(self, person: Person) -> None:
        folder, port = person.lab.dir / "gitea", free_port()
        self.url = f"http://127.0.0.1:{port}"
        folder.mkdir()
        (folder / "app.ini").write_text(f"""[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = {port}
ROOT_URL = {self.url}/
DISABLE_SSH = true
[database]
DB_TYPE = sqlite3
SQLITE_JOURNAL_MODE = WAL
[security]
INSTALL_LOCK = true
PASSWORD_HASH_ALGO = pbkdf2_v1
[cron.update_checker]
ENABLED = false
""")
        program = conda("gitea", FORGE_PACKAGES["gitea"])
        gitea = [*NOT_ROOT, program, "--work-path", folder, "--config", folder / "app.ini"]
        user = ["--username=team", f"--password={TOKEN}", "--email=team@example.org", "--must-change-password=false"]
        with open(folder / "log", "ab") as log:
            how = {"env": {"HOME": str(folder), "USER": "git", "PATH": f"{program.parent}:/usr/bin:/bin"}}
            subprocess.Popen([*gitea, "web"], stdout=log, stderr=log, **how)
            assert until(lambda: get(f"{self.url}/api/healthz")[0] == 200, 60), (folder / "log").read_text()
            subprocess.run([*gitea, "admin", "user", "create", *user], stdout=log, check=True, **how)

        assert self._call("POST", "user/repos", {"name": "shop", "default_branch": "main"})[0] == 201
        git(person, "remote", "add", "origin", f"http://team:{TOKEN}@127.0.0.1:{port}/{REPOSITORY}.git")
        git(person, "push", "-qu", "origin", "main")
        self.api("POST", "branch_protections", rule_name="main", enable_push=False)

    def _call(self, method: str, path: str, body: dict[str, object]) -> tuple[int, bytes]:
        login = base64.b64encode(f"team:{TOKEN}".encode()).decode()
        headers = {"Authorization": f"Basic {login}", "Content-Type": "application/json"}
        data = json.dumps(body).encode() if body else None
        request = urllib.request.Request(f"{self.url}/api/v1/{path}", data, headers, method=method)
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30) as answer:
                return answer.status, answer.read()
        except urllib.error.HTTPError as answer:
            return answer.code, answer.read()

    def api(self, method: str, path: str, /, **body: object) -> Any:
        """Calls the repository's API, which has to succeed."""
        status, answer = self._call(method, f"repos/{REPOSITORY}/{path}", body)
        assert status < 300, (status, answer)
        return json.loads(answer)

    def fork(self, person: Person) -> None:
        """Gives the person a fork, as the remote `fork`, to which their git pushes."""
        assert self._call("POST", "orgs", {"username": "me"})[0] == 201
        self.api("POST", "forks", organization="me")
        git(person, "remote", "add", "fork", git(person, "remote", "get-url", "origin").replace(REPOSITORY, FORK))
        git(person, "config", "remote.pushDefault", "fork")

    def squash(self, number: int) -> None:
        """Merges a request as one commit. Gitea refuses while it still looks for conflicts."""
        path = f"repos/{REPOSITORY}/pulls/{number}/merge"
        assert until(lambda: self._call("POST", path, {"Do": "squash"})[0] == 200)


class StandInForge:
    """A person's `origin`: git reaches a bare repository, and the forge's real program reaches this server."""

    HOST = "127.0.0.1"
    program = host_variable = token_variable = None

    def __init__(self, person: Person) -> None:
        self.person, self.bare = person, person.lab.dir / "shop.git"
        self.requests: list[dict[str, Any]] = []
        self.url = f"https://{self.HOST}/{REPOSITORY}"
        self.tokens_seen = 0
        self.head_bare = self.bare
        git(person, "clone", "-q", "--bare", ".", self.bare)
        git(person, "config", f"url.{self.bare}.insteadOf", f"{self.url}.git")
        git(person, "remote", "add", "origin", f"{self.url}.git")

        certificate, key = person.lab.dir / "forge.pem", person.lab.dir / "forge.key"
        make = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        make += ["-subj", "/CN=forge", "-addext", f"subjectAltName=IP:{self.HOST}", "-out", certificate, "-keyout", key]
        subprocess.run(make, check=True, capture_output=True)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        server = http.server.ThreadingHTTPServer((self.HOST, 443), _Handler)
        server.socket, server.forge = tls.wrap_socket(server.socket, server_side=True), self
        threading.Thread(target=server.serve_forever, daemon=True).start()

        folder = conda(self.program, FORGE_PACKAGES[self.program]).parent
        person.env |= {"PATH": f"{folder}:{person.env['PATH']}", "SSL_CERT_FILE": str(certificate)}
        person.env |= {self.host_variable: self.HOST, "GH_TELEMETRY": "false", "GLAB_SEND_TELEMETRY": "false"}

    def fork(self, name: str = FORK) -> None:
        """Renames the remotes as `gh repo fork` does: `origin` is the fork, and the program's default is `upstream`."""
        self.head_bare = self.bare.with_name("fork.git")
        url = f"https://{self.HOST}/{name}.git"
        git(self.person, "clone", "-q", "--bare", ".", self.head_bare)
        git(self.person, "config", f"url.{self.head_bare}.insteadOf", url)
        git(self.person, "remote", "rename", "origin", "upstream")
        git(self.person, "remote", "add", "origin", url)
        git(self.person, "config", f"remote.upstream.{self.program}-resolved", "base")

    def head(self, request: dict[str, Any]) -> str:
        return git(self.person, "-C", self.head_bare, "rev-parse", request["branch"].rpartition(":")[2])

    def sign_in(self) -> None:
        self.person.env[self.token_variable] = TOKEN

    def git(self, *args: object) -> str:
        """Runs git in the server's repository."""
        return git(self.person, "-C", self.bare, *args)

    def open(self, branch: str, base: str, title: str, text: str = "", is_draft: bool = False) -> dict[str, Any]:
        request = {"branch": branch, "base": base, "title": title, "text": text, "is_draft": is_draft}
        self.requests.append(request | {"number": len(self.requests) + 1, "state": "open"})
        return self.requests[-1]

    def answer(self, method: str, path: str, query: dict[str, str], body: dict[str, Any]) -> tuple[int, object]:
        raise NotImplementedError


class GitHub(StandInForge):
    program, host_variable, token_variable = "gh", "GH_HOST", "GH_ENTERPRISE_TOKEN"

    def link(self, number: int) -> str:
        return f"{self.url}/pull/{number}"

    def _node(self, request: dict[str, Any]) -> dict[str, object]:
        return {
            "id": f"PR_{request['number']}",
            "number": request["number"],
            "url": self.link(request["number"]),
            "state": request["state"].upper(),
            "baseRefName": request["base"],
            "headRefName": request["branch"].rpartition(":")[2],
            "isCrossRepository": ":" in request["branch"],
            "headRefOid": self.head(request),
            "headRepositoryOwner": {"login": request["branch"].rpartition(":")[0] or "team"},
        }

    def answer(self, method, path, query, body):
        if method == "GET" and path.startswith("/api/v3/repos/"):
            return 200, {"owner": {"type": "User" if path.endswith(f"/{FORK}") else "Organization"}}
        if path == f"/api/v3/repos/{REPOSITORY}/pulls":
            if any(one["branch"] == body["head"] for one in self.requests):
                return 422, {"message": "Validation Failed"}
            request = self.open(body["head"], body["base"], body["title"], body["body"], body["draft"])
            request["fork"] = body["head_repo"]
            return 201, {"html_url": self.link(request["number"])}

        operation, values = body.get("query", ""), body.get("variables") or {}
        default = {"defaultBranchRef": {"name": "main"}}
        if "mutation PullRequestCreate" in operation:
            new = values["input"]
            assert new["repositoryId"] == "team"
            request = self.open(new["headRefName"], new["baseRefName"], new["title"], new["body"], new["draft"])
            data = {"createPullRequest": {"pullRequest": {"id": "PR", "url": self.link(request["number"])}}}
        elif "query PullRequestByNumber" in operation:
            data = {"repository": {"pullRequest": self._node(self.requests[values["pr_number"] - 1])}}
        elif "query PullRequestForBranch" in operation:
            found = [one for one in map(self._node, self.requests) if one["headRefName"] == values["headRefName"]]
            found = [one for one in found if one["state"] in (values.get("states") or [one["state"]])]
            data = {"repository": {"pullRequests": {"nodes": found}} | default}
        elif "__type(" in operation:
            data = {alias: {"fields": []} for alias in re.findall(r"(\w+): __type", operation)}
        elif "query RepositoryInfo" in operation:
            owned = {
                "id": values["owner"],
                "name": "shop",
                "owner": {"login": values["owner"]},
                "viewerPermission": "WRITE",
            }
            data = {"repository": owned | default}
        else:
            return 404, {"message": f"the stand-in lacks {path} {operation}"}
        return 200, {"data": data}


class GitLab(StandInForge):
    program, host_variable, token_variable = "glab", "GITLAB_HOST", "GITLAB_TOKEN"

    def link(self, number: int) -> str:
        return f"{self.url}/-/merge_requests/{number}"

    def _node(self, request: dict[str, Any]) -> dict[str, object]:
        return {
            "id": request["number"],
            "iid": request["number"],
            "web_url": self.link(request["number"]),
            "state": {"open": "opened"}.get(request["state"], request["state"]),
            "source_branch": request["branch"].rpartition(":")[2],
            "target_branch": request["base"],
            "sha": self.head(request),
        }

    def answer(self, method, path, query, body):
        _, _, _, _, project, *rest = path.replace(REPOSITORY, "1").replace(FORK, "2").split("/")
        name = {"1": REPOSITORY, "2": FORK}.get(project)
        match method, rest:
            case "GET", []:
                url = f"https://{self.HOST}/{name}"
                names = {"id": int(project), "path": "shop", "path_with_namespace": name, "default_branch": "main"}
                links = {"web_url": url, "http_url_to_repo": f"{url}.git"}
                return 200, names | links | {"merge_requests_enabled": True, "merge_requests_access_level": "enabled"}
            case "POST", ["merge_requests"]:
                assert body.get("target_project_id", int(project)) == 1
                branch = ("me:" if name == FORK else "") + body["source_branch"]
                if any(one["branch"] == branch and one["state"] == "open" for one in self.requests):
                    return 409, {"message": ["Another open merge request already exists for this source branch"]}
                title = body["title"].removeprefix("Draft: ")
                request = self.open(branch, body["target_branch"], title, body["description"], title != body["title"])
                return 201, self._node(request)
            case "GET", ["merge_requests"]:
                found = map(self._node, self.requests)
                return 200, [one for one in found if one["source_branch"] == query["source_branch"]]
            case "GET", ["merge_requests", number]:
                return 200, self._node(self.requests[int(number) - 1])
        return 404, {"message": f"the stand-in lacks {method} {path}"}


class _Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def read_body(self) -> bytes:
        if self.headers.get("transfer-encoding") != "chunked":
            return self.rfile.read(int(self.headers.get("content-length", 0)))
        body = b""
        while chunk := self.rfile.read(int(self.rfile.readline(), 16) + 2)[:-2]:
            body += chunk
        return body

    def do_POST(self):
        body = json.loads(self.read_body() or "{}")
        url = urllib.parse.urlsplit(self.path)
        status, answer = 401, {"message": "401 Unauthorized"}
        if any(TOKEN in self.headers.get(name, "") for name in ("Authorization", "Private-Token")):
            self.server.forge.tokens_seen += 1
            path, query = urllib.parse.unquote(url.path), dict(urllib.parse.parse_qsl(url.query))
            status, answer = self.server.forge.answer(self.command, path, query, body)

        data = json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_POST
