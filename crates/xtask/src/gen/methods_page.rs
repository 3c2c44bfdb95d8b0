//! Generates `docs/reference/methods.md`: the method table of the daemon's sockets, from `ipc::methods`.

use std::fmt::Write as _;

use messaging_ipc::methods::{Caller, KeyScope, Method, RealmRule, Tier};

use super::GeneratedFile;

const HEAD: &str = "\
<!-- Written by `cargo xtask gen` from `ipc/methods`. -->

# Methods

The daemon listens on two local sockets, in the folder `run` of its home: `agent.sock` serves the agent tier, `admin.sock`
serves all. Both speak JSON-RPC 2.0, one object per line. The daemon sends a hello first. Parameters are
strict: unknown members are refused. `messaging api METHOD PARAMS` calls any method that needs no key.

- *Key* says whether a call belongs to a session that its connection registered.
- *Needs* lists the prerequisites: a device that is set up, a team (roster), or an account (directory).
- *Specification* says where the method comes from; `ours` marks those that only this implementation has.
- The schema of a method's parameters and result is in `spec-vectors/schemas/ipc`, beside those of the hello, of errors and of events.

An example session (`>` marks the client's lines):

```text
  {\"jsonrpc\":\"2.0\",\"method\":\"hello\",\"params\":{\"daemon\":\"messagingd\",\"pid\":4925,\"protocol\":1,\"version\":\"0.9.0\"}}
> {\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"session.register\",\"params\":{\"key\":\"<22 or more random characters>\",\"agent\":\"myapp\"}}
  {\"jsonrpc\":\"2.0\",\"id\":1,\"result\":{\"key\":\"...\",\"name\":\"myapp\",\"takenOver\":false,\"unread\":0}}
> {\"jsonrpc\":\"2.0\",\"id\":2,\"method\":\"contacts.list\",\"params\":{}}
  {\"jsonrpc\":\"2.0\",\"id\":2,\"error\":{\"code\":-32000,\"message\":\"this device is not in a team\",\"data\":{\"code\":\"no_identity\"}}}
```

- Branch on `error.data.code`, which is one of [codes.md](codes.md); the message is for people.
- After `events.subscribe`, `conv.subscribe` or `notice.subscribe`, lines with the method `event` and no `id` come between the answers.
- When the connection ends, reconnect, register with the same key, and check for missed messages.
- A program that acts for a person uses `admin.sock` for everything, including its sessions. A program that registers a session
  on `agent.sock` counts as an agent, and its child processes cannot act as the person ([0026](../decisions/0026-commands-in-an-agents-shell.md)).
";

pub(super) fn page() -> GeneratedFile {
    let mut text = HEAD.to_owned();
    for (tier, title) in
        [(Tier::Agent, "Agent tier"), (Tier::Human, "Human tier"), (Tier::Admin, "Admin tier")]
    {
        let _ = write!(
            text,
            "\n## {title}\n\n| Method | Key | Needs | Specification |\n|---|---|---|---|\n"
        );
        for row in Method::ALL.iter().map(|method| method.row()) {
            if !row.tiers.contains(&tier) {
                continue;
            }
            let key = match row.key {
                KeyScope::Free => "",
                KeyScope::Key => "yes",
                KeyScope::KeyIfGiven => "when given",
            };
            let mut needs = Vec::new();
            if row.caller != Caller::Anyone {
                needs.push("a device");
            }
            match row.realm {
                RealmRule::Any => {}
                RealmRule::Roster => needs.push("no directory"),
                RealmRule::Directory => needs.push("a directory"),
            }
            let link = format!("[`{0}`](../../spec-vectors/schemas/ipc/{0}.json)", row.name);
            let _ = writeln!(text, "| {link} | {key} | {} | {} |", needs.join(", "), row.spec);
        }
    }
    GeneratedFile { path: "docs/reference/methods.md".to_owned(), text }
}
