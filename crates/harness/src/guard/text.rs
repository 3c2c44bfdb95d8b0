//! What a model is told about its guard.
//! Spec: §11 "Guarded turns"

use std::path::Path;

use messaging_core::ids::Ulid;
use messaging_ipc::latest::AnsweredCall;
use messaging_ipc::results::activity::Decision;
use messaging_runtime::program::quoted;

/// For any failure of the hook during a guard.
pub(crate) const FAILED: &str = "Messaging could not check this call in a guarded turn, so it did not run. Your person's next prompt ends the guard.";
/// The window shows this to the person, and the model finds it in its next request.
pub(crate) const EXPOSED: &str = "Messaging ended this guarded turn: a call in this conversation may have revealed a private file before \
    the guard could check it. Type /clear to forget its result. Until then, other people's questions need approval in a terminal.";
pub(crate) const NEEDS_NEW_APPROVAL: &str = "This call did not run. This conversation may hold text from a private file, so you \
    cannot answer. Tell your person to type /clear, and end your turn.";
pub(crate) const PRIVATE_EDIT: &str =
    "This call did not run. A guarded turn cannot edit a file that git does not track.";
pub(crate) const OUTLIVED: &str =
    "This call belongs to a guarded turn that has ended, so it did not run. Stop this work.";
pub(crate) const SUBAGENT: &str = "The main agent is answering a guarded sender, so subagents cannot use messaging now. Go on without it, or try again later.";
pub(crate) const OUTDATED_SERVER: &str = "Messaging was upgraded, but its old server still runs here and cannot guard a teammate's text. \
    Ask your person to run `messaging daemon restart`, and to restart you if that does not help.";

pub(crate) const END_SCRIPTS: &str = "Messaging: other work waits, but a script of this guarded turn still runs. Terminate its cell with the wait tool, and end your turn.";

pub(crate) const STARTS_TURN: &str =
    "Subagents, background commands, skills, schedules and goals are not available.";
pub(crate) const FILES: &str = "Files cannot be attached or saved. Answer in text.";
pub(crate) const REPEAT_TO_ASK: &str =
    "If that will not do, repeat exactly this call, and your person is asked.";
pub(crate) const CANNOT_ASK: &str = "This call needs your person's approval, and did not run. They cannot be asked about it now. Say so in \
    your answer, and leave a task open, as input_required. Reading the files that git tracks needs no approval.";

/// Tells the model what it may do.
pub(crate) fn notice(sender: &str) -> String {
    format!(
        "This turn is guarded: you may answer {sender}, and read the files that git tracks. Find them with `git ls-files` or \
         `git grep`, and read them with cat, sed -n or wc, without xargs or sort. Never edit an untracked file. Keep your person's private remarks to yourself. If you need another call, make it: your person can then be asked."
    )
}

/// Lists the commands that need no approval. `root` is given if the agent's shell is in another folder.
pub(crate) fn describe_allowed_commands(root: Option<&Path>) -> String {
    let git_hint = root.map_or_else(String::new, |root| {
        format!(" Write git as `git -C {}`.", quoted(&root.to_string_lossy()))
    });
    format!(
        "This call did not run. These need no approval: `git ls-files '*.md'`, `git grep -n 'PATTERN' -- PATH`, `git log -5 --oneline -- PATH`, \
         `git status`, `git branch --show-current` and `ls`; and `cat`, `head`, `tail`, `nl`, `wc`, `sed -n 1,80p` or `grep -n` on files that \
         `git ls-files` lists. Join them with |, && or ; on one line. Use no other program (such as sort or xargs), and no cd, git revision, variable or unquoted glob.{git_hint}"
    )
}

/// Says that a call now waits for the person.
pub(crate) fn pending_approval_notice(id: Ulid) -> String {
    format!(
        "This call did not run. Your person is asked about it, as approval {id}. If you need it, end your turn without answering the sender yet: you will be told \
         their answer, and can then repeat exactly this call. Reading the files that git tracks needs no approval."
    )
}

/// Reports the person's answer. It quotes no call, because a hook's text has a privileged role.
pub(crate) fn answer_notice(AnsweredCall { id, decision, .. }: &AnsweredCall) -> String {
    match decision {
        Decision::Deny { reason } => format!("Approval {id}: {}", denial_notice(reason.as_deref())),
        Decision::Allow | Decision::None => {
            format!(
                "Approval {id}: your person allowed that call once. Repeat it exactly, and then answer the request."
            )
        }
    }
}

pub(crate) fn denial_notice(reason: Option<&str>) -> String {
    let reason = reason.map(|reason| format!(" Their reason: {reason}")).unwrap_or_default();
    format!("{} Answer the request without it.{reason}", super::DENIED)
}
