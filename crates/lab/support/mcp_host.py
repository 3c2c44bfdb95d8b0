"""Runs our MCP server and hooks as Claude Code would, without the harness."""

import json
import subprocess
from typing import Any
from uuid import uuid4

from support.lab import BIN, Person, without_evidence


class McpHost:
    """Makes this process the harness of PERSON/mcp, so the person's later commands count as that agent's."""

    def __init__(self, person: Person, *flags: str) -> None:
        self.person = person
        command = [BIN / "messaging-mcp", "--agent=claude-code", *flags]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self.server = subprocess.Popen(command, env=without_evidence(person.env), cwd=person.work, text=True, **pipes)
        client = {"name": "lab", "version": "1"}
        self.request("initialize", protocolVersion="2025-06-18", capabilities={}, clientInfo=client)
        self._write({"method": "notifications/initialized"})
        self.unchecked_tool("contacts")
        self.hook(self.event("SessionStart", source="startup"))

    def _write(self, message: dict[str, object]) -> None:
        print(json.dumps({"jsonrpc": "2.0", **message}), file=self.server.stdin, flush=True)

    def request(self, method: str, **params: object) -> Any:
        self._write({"id": 1, "method": method, "params": params})
        return next(frame for frame in map(json.loads, self.server.stdout) if "id" in frame)["result"]

    def tool(self, name: str, /, **arguments: object) -> Any:
        """Calls a tool after the hook that checks it."""
        call = {"tool_name": f"mcp__messaging__messaging_{name}", "tool_input": arguments, "tool_use_id": uuid4().hex}
        self.hook(self.event("PreToolUse", **call))
        return self.unchecked_tool(name, **arguments)

    def unchecked_tool(self, name: str, /, **arguments: object) -> Any:
        result = self.request("tools/call", name=f"messaging_{name}", arguments=arguments)
        return json.loads(result["content"][0]["text"])

    def event(self, name: str, **members: object) -> str:
        common = {"session_id": "c1", "cwd": str(self.person.work), "permission_mode": "default"}
        transcript = str(self.person.home / "c1.jsonl")
        return json.dumps({**common, "transcript_path": transcript, "hook_event_name": name, **members})

    def hook(self, event: str) -> str:
        return self.person.run("hook", "claude-code", stdin=event).stdout
