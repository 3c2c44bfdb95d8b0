"""The real GNOME Keyring."""

import subprocess

from support.lab import until


class Keyring:
    """A session bus with an unlocked login keyring, in a person's environment."""

    def __init__(self, person):
        self.person, self.daemon = person, None
        socket = f"{person.env['XDG_RUNTIME_DIR']}/bus"
        bus = ["dbus-daemon", "--session", "--print-address", f"--address=unix:path={socket}"]
        subprocess.Popen(bus, env=person.env, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL).stdout.readline()
        self.log_in()

    def log_in(self):
        if self.daemon:
            self.daemon.terminate()
            self.daemon.wait()
        command = ["gnome-keyring-daemon", "--foreground", "--unlock", "--components=secrets"]
        self.daemon = subprocess.Popen(command, env=self.person.env, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        self.daemon.stdin.write(b"password")
        self.daemon.stdin.close()
        names = ["--dest=org.freedesktop.DBus", "/", "org.freedesktop.DBus.ListNames"]
        assert until(lambda: "org.freedesktop.secrets" in self.run("dbus-send", "--print-reply", *names))

    def run(self, *command):
        return subprocess.run(command, env=self.person.env, capture_output=True, text=True, check=False).stdout

    def call(self, method, *arguments):
        service = ["--dest=org.freedesktop.secrets", "/org/freedesktop/secrets"]
        assert self.run("dbus-send", "--print-reply", *service, f"org.freedesktop.Secret.Service.{method}", *arguments)

    def count(self):
        return self.run("secret-tool", "search", "--all", "service", "messaging").count("label =")
