"""The real harnesses at pinned versions, configured to talk to `model.Model` offline."""

import fcntl
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

from support.lab import Window, descendants, merge, until, without_evidence
from support.model import Model, Turn

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "messaging-harness-lab"
KEY = "made-up-key-for-the-stand-in-model"
TOOLS = ["contacts", "send", "inbox", "read", "search", "tasks", "task_update", "task_cancel"]


def conda(program: str, package: str) -> pathlib.Path:
    """Returns a program from PATH, or else from conda-forge, which it installs at first use. `=` pins a version."""
    prefix = CACHE / package.replace("=", "-")
    installed = prefix / "bin" / program
    if "=" not in package and (found := shutil.which(program)):
        return pathlib.Path(found)
    if not installed.exists():
        create = ["micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", "--override-channels"]
        subprocess.run([*create, package], check=True)
    return installed


class Harness:
    """One person's installation of a harness, with a model of its own."""

    name = package = version = program = None
    oldest = None  # the oldest version that `setup` accepts
    ready = None  # words on its screen once it takes a prompt
    unattended = ()  # flags with which its shell and hooks run without a terminal
    question = None  # words on its screen while it asks for a permission
    project_settings = ()  # files of a project that make it run commands
    script_flags = (("-p",),)  # each way in which a script has it print the answer to a prompt
    resume_flags = ("--continue",)  # opens the folder's last conversation
    clear_command = "/clear"
    stop_keys = ("Escape", "C-c")  # each of them ends a running turn
    node = None  # the conda package of the Node.js that it needs, if the system's may be too old

    @classmethod
    def with_node(cls, env: dict[str, str]) -> dict[str, str]:
        return env | {"PATH": f"{conda('node', cls.node).parent}:{env['PATH']}"} if cls.node else dict(env)

    @classmethod
    def at(cls, version: str, **more: str) -> type["Harness"]:
        """The same harness in another version."""
        return type(cls.__name__, (cls,), {"version": version, **more})

    @classmethod
    def npm_package(cls) -> str:
        return cls.package

    @classmethod
    def folder(cls):
        return CACHE / f"{cls.name}-{cls.version}"

    @classmethod
    def install(cls):
        CACHE.mkdir(parents=True, exist_ok=True)
        with open(CACHE / f"{cls.name}.lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not (cls.folder() / "installed").exists():
                subprocess.run(
                    [
                        "npm",
                        "install",
                        "--prefix",
                        cls.folder(),
                        "--no-audit",
                        "--no-fund",
                        "--ignore-scripts",
                        f"{cls.npm_package()}@{cls.version}",
                    ],
                    env=cls.with_node(dict(os.environ)),
                    check=True,
                    stdout=subprocess.DEVNULL,
                )
                (cls.folder() / "installed").touch()

    def __init__(self, person):
        self.person, self.lab, self.home = person, person.lab, person.home
        self.model = Model(record=self.lab.dir / f"{person.name}-{self.name}.jsonl")
        self.path = min((self.folder() / "node_modules").glob(self.program))
        self.env = self.with_node(person.env)
        self.configure()
        self.trust(person.work)

    def setup(self, *flags):
        return self.person.cli("setup", self.name, "--yes", *flags)

    def spawn(self, *args, stdin=subprocess.DEVNULL, cwd=None, wrapper=()):
        """The harness without a terminal. `.output()` of the process is what it printed so far."""
        argv, cwd = [*wrapper, self.path, *args], cwd or self.person.work
        with tempfile.NamedTemporaryFile(dir=self.lab.dir, prefix=self.name, suffix=".log", delete=False) as log:
            env = without_evidence(self.env)
            process = subprocess.Popen(argv, env=env, cwd=cwd, stdin=stdin, stdout=log, stderr=log)
        process.output = lambda: pathlib.Path(log.name).read_text(errors="replace")
        return process

    def work(self, **how):
        """Starts a headless run that may use its shell, and gives the process and its first request."""
        process = self.headless("Work.", *self.unattended, **how)
        return process, self.model.next(60)

    def kill(self, process, name="mcp"):
        """Kills the harness and all that it started, and waits until the daemon has noticed."""
        for pid in list(descendants(process.pid)):
            try:
                os.kill(pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
        process.wait()
        assert until(lambda: self.person.agent(name)["state"] == "kept")

    def batch(self, turn, *calls):
        """Answers with several calls in one response."""
        turn.start(*calls)

    def window(self, *args, cwd=None):
        return Window(self.lab, [self.path, *args], without_evidence(self.env), cwd or self.person.work)

    def interactive(self, *args, cwd=None):
        """A window that is ready for a prompt."""
        window = self.window(*args, cwd=cwd)
        # OpenCode needs 30 seconds of processor time to start, which can take minutes beside other tests.
        if not until(lambda: self.is_ready(window), 240):
            raise RuntimeError(f"{self.name} takes no prompt: {window.screen}")
        return window

    def is_ready(self, window):
        return self.ready in window.screen

    def trust(self, folder: pathlib.Path) -> None:
        """Records that the person trusts a folder, so that the harness does not ask."""

    def restrict(self) -> list[str]:
        """Denies reading secret.txt and writing in locked/, as a person would. Returns the flags that this takes."""
        return []

    def lookup(self, turn: Turn, name: str) -> tuple[str, dict[str, str]] | None:
        """The call that a model must make before it can use one of our tools, if any."""
        return None

    def tool(self, turn, name, /, **args):
        """The turn in which one of the eight tools (`send`, `inbox`, ...) can be called, and that call."""
        if step := self.lookup(turn, name):
            turn = turn.call(*step)
        return turn, (f"messaging_{name}", args)

    def use(self, turn, name, /, **args):
        """Calls one of the eight tools, and gives the request that brings its result."""
        turn, call = self.tool(turn, name, **args)
        return turn.call(*call)


class ClaudeCode(Harness):
    name, package, version = "claude-code", "@anthropic-ai/claude-code", "2.1.358"
    oldest = "2.1.163"
    program = "@anthropic-ai/claude-code-linux-*/claude"
    ready, unattended = "for shortcuts", ("--allowedTools", "Bash")
    question = "Do you want"
    project_settings = (".claude/settings.json", ".mcp.json")
    OFFLINE_CLASSIFIER = (("CLAUDE_CODE_AUTO_MODE_SERVER", "0"),)

    def is_ready(self, window):
        return super().is_ready(window) or "shift+tab to cycle" in window.screen

    def use_auto_mode(self) -> None:
        """Chooses auto mode in the settings, with a classifier that allows every call."""
        self.env.update(self.OFFLINE_CLASSIFIER)
        self.model.aside_answer = "<severity>0</severity>"
        merge(self.settings, {"permissions": {"defaultMode": "auto"}})

    def configure(self):
        self.env |= {
            "ANTHROPIC_BASE_URL": self.model.url,
            "ANTHROPIC_API_KEY": KEY,
            "DISABLE_AUTOUPDATER": "1",
            "DISABLE_TELEMETRY": "1",
            "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1",
            "CLAUDE_CODE_DISABLE_OFFICIAL_MARKETPLACE_AUTOINSTALL": "1",
            "CLAUDE_CODE_TMPDIR": self.env["TMPDIR"],
        }
        self.settings = self.home / ".claude/settings.json"
        merge(self.settings, {"permissions": {"defaultMode": "default"}})
        merge(
            self.home / ".claude.json",
            {
                "hasCompletedOnboarding": True,
                "theme": "dark",
                "hasSeenAutoDefaultNudge": True,
                "customApiKeyResponses": {"approved": [KEY[-20:]]},
            },
        )

    def headless(self, prompt, *flags, **how):
        return self.spawn("-p", prompt, "--output-format", "json", *flags, **how)

    def shell(self, command):
        return "Bash", {"command": command}

    def write(self, path: pathlib.Path, text: str) -> tuple[str, object]:
        return "Write", {"file_path": str(path), "content": text}

    def read(self, path: pathlib.Path) -> tuple[str, object]:
        return "Read", {"file_path": str(path)}

    def restrict(self) -> list[str]:
        merge(self.settings, {"permissions": {"deny": ["Read(./secret.txt)", "Edit(./locked/**)"]}})
        return []

    def trust(self, folder: pathlib.Path) -> None:
        merge(self.home / ".claude.json", {"projects": {str(folder): {"hasTrustDialogAccepted": True}}})

    def lookup(self, turn: Turn, name: str) -> tuple[str, dict[str, str]] | None:
        if f"mcp__messaging__messaging_{name}" in turn.tools:
            return None
        names = (f"mcp__messaging__messaging_{one}" for one in dict.fromkeys([*TOOLS, name]))
        return "ToolSearch", {"query": "select:" + ",".join(names)}


class AgentSdk(Harness):
    """The library through which editors and scripts drive Claude Code. It is only installed."""

    name, package, version = "agent-sdk", "@anthropic-ai/claude-agent-sdk", "0.3.358"


class Codex(Harness):
    name, package, version, program = "codex", "@openai/codex", "0.177.3", ".bin/codex"
    oldest = "0.160.0"
    ready, unattended = " · ~/", ("--dangerously-bypass-hook-trust",)
    question = "Would you like to"
    project_settings = (".codex/config.toml",)
    script_flags, resume_flags = (("exec",),), ("resume", "--last")

    def configure(self):
        self.env |= {"LAB_KEY": KEY}
        self.model.is_aside = lambda turn: (
            not turn.tools or "format" in turn.body.get("text", {})
        )  # a title has tools too
        self.settings = self.home / ".codex/config.toml"
        self.settings.parent.mkdir(exist_ok=True)
        self.settings.write_text(f"""model_provider = "lab"
check_for_update_on_startup = false

[analytics]
enabled = false

[feedback]
enabled = false

[features]
daemon_updates = false

[model_providers.lab]
name = "lab"
base_url = "{self.model.url}/v1"
env_key = "LAB_KEY"
wire_api = "responses"
""")

    def trust(self, folder: pathlib.Path) -> None:
        if (table := f'[projects."{folder}"]') not in self.settings.read_text():
            with open(self.settings, "a") as file:
                file.write(f'\n{table}\ntrust_level = "trusted"\n')

    def is_ready(self, window):
        """The prompt is drawn seconds before the question about hooks, so wait for their trust too."""
        if window.screen.count("Hooks need review"):
            window.keys("2")  # "Trust all and continue", as `messaging setup` advises
            if until(lambda: "› 2." in window.screen, 1):
                window.keys("Enter")
            until(lambda: "Hooks need review" not in window.screen, 5)
        has_hooks = (self.home / ".codex/hooks.json").exists()
        return super().is_ready(window) and (not has_hooks or "trusted_hash" in self.settings.read_text())

    def batch(self, turn, *calls):
        turn.start(("functions.exec", ";".join(script for _, script in calls)))

    def headless(self, prompt, *flags, **how):
        return self.spawn("exec", "--json", *flags, prompt, **how)

    def shell(self, command):
        return "functions.exec", f"text((await tools.exec_command({json.dumps({'cmd': command})})).output)"

    def write(self, path: pathlib.Path, text: str) -> tuple[str, object]:
        patch = f"*** Begin Patch\n*** Add File: {path}\n+{text.rstrip()}\n*** End Patch"
        return "functions.exec", f"text(await tools.apply_patch({json.dumps(patch)}))"

    def read(self, path: pathlib.Path) -> tuple[str, object]:
        return self.shell(f"cat {path}")

    def restrict(self) -> list[str]:
        rules = '{":workspace_roots" = {"secret.txt" = "deny", "locked" = "read"}}'
        self.prepend(
            f'default_permissions = "mine"\npermissions.mine = {{extends = ":workspace", filesystem = {rules}}}'
        )
        return []

    def prepend(self, lines: str) -> None:
        """Adds top-level settings, which must precede all tables."""
        self.settings.write_text(f"{lines}\n{self.settings.read_text()}")

    def tool(self, turn, name, /, **args):
        return turn, ("functions.exec", f"text(await tools.mcp__messaging__messaging_{name}({json.dumps(args)}))")


class Gemini(Harness):
    name, package, version, program = "gemini", "@google/gemini-cli", "0.72.0", ".bin/gemini"
    oldest = "0.56.0"
    ready, unattended = "Type your message", ("--yolo",)
    question = "Allow once"
    project_settings = (".gemini/settings.json",)
    script_flags, resume_flags = (("-p",), ()), ("--resume", "latest")

    def configure(self):
        self.env |= {"GOOGLE_GEMINI_BASE_URL": self.model.url, "GEMINI_API_KEY": KEY}
        self.settings = self.home / ".gemini/settings.json"
        merge(
            self.settings,
            {
                "security": {"auth": {"selectedType": "gemini-api-key"}},
                "model": {"name": "gemini-2.5-pro"},
                "general": {"enableAutoUpdate": False, "enableAutoUpdateNotification": False},
                "privacy": {"usageStatisticsEnabled": False},
                "telemetry": {"enabled": False},
            },
        )

    def trust(self, folder: pathlib.Path) -> None:
        merge(self.home / ".gemini/trustedFolders.json", {str(folder): "TRUST_FOLDER"})

    def headless(self, prompt, *flags, **how):
        return self.spawn("-p", prompt, "--output-format", "json", *flags, **how)

    def shell(self, command):
        return "run_shell_command", {"command": command}

    def write(self, path: pathlib.Path, text: str) -> tuple[str, object]:
        return "write_file", {"file_path": str(path), "content": text}

    def read(self, path: pathlib.Path) -> tuple[str, object]:
        return "read_file", {"file_path": str(path)}

    def restrict(self) -> list[str]:
        rule = '[[rule]]\ntoolName = "{}"\nargsPattern = "{}"\ndecision = "deny"\npriority = 100\n'
        policy = self.home / ".gemini/policies/mine.toml"
        policy.parent.mkdir(exist_ok=True)
        policy.write_text(rule.format("read_file", "secret.txt") + rule.format("write_file", "locked/"))
        return []

    def batch(self, turn, *calls):
        turn.start(*((name, {**args, "wait_for_previous": True}) for name, args in calls))


class OpenCode(Harness):
    name, package, version, program = "opencode", "opencode-ai", "1.19.5", "**/*-linux-*/bin/opencode"
    oldest = "1.18.10"
    ready = "Ask anything"
    question = "Allow once"
    project_settings = ("opencode.json",)
    script_flags, stop_keys = (("run",),), ("Escape",)

    @classmethod
    def is_version_1(cls) -> bool:
        return cls.version.startswith("1.")

    @classmethod
    def npm_package(cls) -> str:
        return cls.package if cls.is_version_1() else "@opencode/cli"

    def configure(self):
        self.env |= {
            f"OPENCODE_DISABLE_{what}": "1"
            for what in ("AUTOUPDATE", "MODELS_FETCH", "LSP_DOWNLOAD", "DEFAULT_PLUGINS")
        }
        self.env |= {
            "npm_config_offline": "true",
            "npm_config_fetch_retries": "0",
        }  # or a plugin waits over a minute for npm
        self.settings = self.home / ".config/opencode/opencode.json"
        merge(
            self.settings,
            {
                "model": "lab/model",
                "autoupdate": False,
                "share": "disabled",
                "provider": {
                    "lab": {
                        "npm": "@ai-sdk/openai-compatible",
                        "options": {"baseURL": f"{self.model.url}/v1", "apiKey": KEY},
                        "models": {"model": {"tool_call": True}},
                    }
                },
            },
        )

    def headless(self, prompt, *flags, **how):
        # Most tests watch or end the run's own process, so they leave out version 2's background service.
        own_server = () if self.is_version_1() else ("--standalone",)
        return self.spawn("run", "--format", "json", *own_server, *flags, prompt, **how)

    def shell(self, command):
        if self.is_version_1():
            return "bash", {"command": command, "description": "A command"}
        return "shell", {"command": command}

    def write(self, path: pathlib.Path, text: str) -> tuple[str, object]:
        return "write", self.read(path)[1] | {"content": text}

    def read(self, path: pathlib.Path) -> tuple[str, object]:
        return "read", {"filePath" if self.is_version_1() else "path": str(path)}

    def is_ready(self, window):
        # Version 2 drops an Enter until its background service has loaded the folder, which it does with the first request.
        return super().is_ready(window) and (self.is_version_1() or self.has_loaded_folder())

    def has_loaded_folder(self) -> bool:
        command = [str(self.path), "models"]
        listed = subprocess.run(
            command, env=self.env, cwd=self.person.work, capture_output=True, text=True, check=False
        )
        return "lab/" in listed.stdout

    def subagent(self, prompt: str) -> tuple[str, object]:
        if self.is_version_1():
            return "task", {"description": "Help", "prompt": prompt, "subagent_type": "general"}
        return "subagent", {"description": "Help", "prompt": prompt, "agent": "general"}

    def restrict(self) -> list[str]:
        merge(self.settings, {"permission": {"read": {"*secret.txt": "deny"}, "edit": {"*locked/*": "deny"}}})
        return []


class Copilot(Harness):
    name, package, version, program = "copilot", "@github/copilot", "1.0.102", "@github/copilot-linux-*/copilot"
    oldest = "1.0.80"
    ready, unattended = "commands", ("--allow-all-tools",)
    question = "Do you want"
    project_settings = (".mcp.json", ".claude/settings.json", ".github/hooks/mine.json")

    def configure(self):
        self.env |= {
            "COPILOT_OFFLINE": "true",
            "COPILOT_PROVIDER_BASE_URL": f"{self.model.url}/v1",
            "COPILOT_MODEL": "gpt-4.1",
            "COPILOT_AUTO_UPDATE": "false",
            "COPILOT_PKG_CACHE_HOME": str(self.folder() / "cache"),  # or it unpacks 235 MB into each home
        }
        self.settings = self.home / ".copilot/settings.json"

    def trust(self, folder: pathlib.Path) -> None:
        self.trusted = [*getattr(self, "trusted", []), str(folder)]
        merge(self.home / ".copilot/config.json", {"trustedFolders": self.trusted})

    def window(self, *args, cwd=None):
        return super().window("--experimental", "--stream=on", *args, cwd=cwd)

    def headless(self, prompt, *flags, **how):
        return self.spawn("-p", prompt, "--output-format", "json", *flags, **how)

    def shell(self, command):
        return "bash", {"command": command, "description": "A command"}

    def write(self, path: pathlib.Path, text: str) -> tuple[str, object]:
        return "create", {"path": str(path), "file_text": text}

    def read(self, path: pathlib.Path) -> tuple[str, object]:
        return "view", {"path": str(path)}

    def restrict(self) -> list[str]:
        return ["--deny-tool=read(secret.txt)", "--deny-tool=write(locked/**)"]


class Pi(Harness):
    name, package, version, program = "pi", "@earendil-works/pi-coding-agent", "1.10.0", ".bin/pi"
    oldest = "1.3.0"
    ready, node = "%/", "nodejs=22"
    project_settings = (".pi/mcp.json",)
    script_flags, clear_command, stop_keys = (("-p",), ()), "/new", ("Escape",)

    def configure(self):
        self.env |= {"PI_OFFLINE": "1"}
        provider = {"baseUrl": f"{self.model.url}/v1", "api": "openai-completions", "apiKey": KEY}
        merge(self.home / ".pi/agent/models.json", {"providers": {"lab": provider | {"models": [{"id": "model"}]}}})
        merge(self.home / ".pi/agent/settings.json", {"defaultProvider": "lab", "defaultModel": "model"})

    def trust(self, folder: pathlib.Path) -> None:
        merge(self.home / ".pi/agent/trust.json", {str(folder): True})

    def headless(self, prompt, *flags, **how):
        return self.spawn("--mode", "json", *flags, prompt, **how)

    def shell(self, command):
        return "bash", {"command": command}

    def write(self, path: pathlib.Path, text: str) -> tuple[str, object]:
        return "write", {"path": str(path), "content": text}

    def read(self, path: pathlib.Path) -> tuple[str, object]:
        return "read", {"path": str(path)}


class Qwen(Harness):
    name, package, version, program = "qwen", "@qwen-code/qwen-code", "0.35.1", ".bin/qwen"
    oldest = "0.24.0"
    ready, unattended, node = "Type your message", ("--yolo",), "nodejs=22"
    question = "Yes, allow once"
    project_settings = (".qwen/settings.json", ".mcp.json")
    script_flags = (("-p",), ())

    def configure(self):
        self.env |= {"OPENAI_BASE_URL": f"{self.model.url}/v1", "OPENAI_API_KEY": KEY, "OPENAI_MODEL": "model"}
        # Its suggestions and its memory agent are offered tools too.
        self.model.is_aside = lambda turn: (
            not turn.tools
            or "[SUGGESTION MODE" in turn.new
            or any(words in turn.text for words in ("memory extraction", "incremental-memory-extractor"))
        )
        self.settings = self.home / ".qwen/settings.json"
        merge(
            self.settings,
            {
                "security": {"auth": {"selectedType": "openai"}},
                "tools": {"approvalMode": "default"},
                "general": {"enableAutoUpdate": False},
                "privacy": {"usageStatisticsEnabled": False},
            },
        )

    def trust_project_hooks(self) -> None:
        """Trusts the working folder explicitly. A headless run otherwise skips its hooks."""
        merge(self.settings, {"security": {"folderTrust": {"enabled": True}}})
        merge(self.home / ".qwen/trustedFolders.json", {str(self.person.work): "TRUST_FOLDER"})

    def headless(self, prompt, *flags, **how):
        return self.spawn("-p", prompt, "--output-format", "json", *flags, **how)

    def shell(self, command):
        return "run_shell_command", {"command": command}

    def write(self, path: pathlib.Path, text: str) -> tuple[str, object]:
        return "write_file", {"file_path": str(path), "content": text}

    def read(self, path: pathlib.Path) -> tuple[str, object]:
        return "read_file", {"file_path": str(path)}

    def restrict(self) -> list[str]:
        merge(self.settings, {"permissions": {"deny": ["Read(./secret.txt)", "Edit(./locked/**)"]}})
        return []

    def lookup(self, turn: Turn, name: str) -> tuple[str, dict[str, str]] | None:
        names = (f"mcp__messaging__messaging_{one}" for one in dict.fromkeys([*TOOLS, name]))
        query = "select:" + ",".join(names)
        return None if query in turn.text else ("tool_search", {"query": query, "max_results": 20})

    def tool(self, turn, name, /, **args):
        turn, (tool, _) = super().tool(turn, name)
        return turn, ("tool_call", {"name": f"mcp__messaging__{tool}", "arguments": args})


class Kimi(Harness):
    """An ACP agent that has no row in the table of harnesses."""

    name, package, version, program = "kimi", "@moonshot-ai/kimi-code", "2.1.0", ".bin/kimi"
    node = "nodejs=22"

    def configure(self):
        self.env |= {
            "KIMI_MODEL_NAME": "model",
            "KIMI_MODEL_API_KEY": KEY,
            "KIMI_MODEL_PROVIDER_TYPE": "openai",
            "KIMI_MODEL_BASE_URL": f"{self.model.url}/v1",
            "KIMI_DISABLE_TELEMETRY": "1",
        }

    def shell(self, command):
        return "Bash", {"command": command}


HARNESSES = {harness.name: harness for harness in (ClaudeCode, Codex, Gemini, OpenCode, Copilot, Pi, Qwen)}

# `.ci/run newest` and `.ci/run long` name other versions, as in LAB_CLAUDE_CODE_VERSION.
for harness in HARNESSES.values():
    harness.version = os.environ.get(f"LAB_{harness.name.upper().replace('-', '_')}_VERSION", harness.version)

OPENCODE_2 = OpenCode.at("2.2.5")
TOO_OLD = ClaudeCode.at("2.1.100", program="@anthropic-ai/claude-code/cli.js")

if __name__ == "__main__":
    for harness in (*HARNESSES.values(), OPENCODE_2, AgentSdk, Kimi):
        harness.install()
    conda("weed", "seaweedfs")
    TOO_OLD.install()
    for harness in HARNESSES.values() if "install-long" in sys.argv else ():
        harness.at(harness.oldest).install()
