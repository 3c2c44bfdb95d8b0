//! Decides whether a tool or a command may give a model a guarded sender's text.
//! Spec: §11 "Guarded turns"

use std::io;

use messaging_client::{Client, Place};
use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_ipc::current::call;
use messaging_ipc::latest::{GuardedMail, GuardedSender, ListNews};
use messaging_ipc::methods::{Method, SenderText};
use messaging_ipc::scalars::{List, SessionKey};
use serde_json::Value;

use super::periods::GuardedPeriods;
use super::state::{ConversationGuard, GuardFiles, HookedSession};
use crate::session_facts::{SessionFact, SessionFacts};
use crate::table::claude_code::settings::are_hooks_disabled;

/// Why a call gets no answer.
#[derive(Debug)]
pub struct WithheldTextError {
    /// The code of §13.
    pub code: Code,
    /// The cause, for the model.
    pub message: &'static str,
}

/// A fixed text without the cause, so that a guarded model learns nothing about the guard's files.
const DAMAGED: WithheldTextError = WithheldTextError {
    code: Code::GuardedTurn,
    message: "this turn's guard cannot be read or written; your person's next prompt ends it",
};
const UNKNOWN: WithheldTextError = WithheldTextError {
    code: Code::DaemonUnavailable,
    message: "the daemon did not say who wrote this, so it is withheld",
};
const OLD_DAEMON: WithheldTextError = WithheldTextError {
    code: Code::DaemonMismatch,
    message: "the running daemon is too old to guard this text, so it is withheld",
};
const OWN_WORK_FIRST: WithheldTextError = WithheldTextError {
    code: Code::Forbidden,
    message: "a guarded sender's text is withheld during your own work. If it needs an answer, you get it when you end your turn",
};
const USE_TOOLS: WithheldTextError = WithheldTextError {
    code: Code::GuardedTurn,
    message: "this sender's text is withheld from the shell during this guarded turn; use the messaging tools",
};
const OUTSIDE_TURN: WithheldTextError = WithheldTextError {
    code: Code::GuardedTurn,
    message: "this sender's text is withheld from a command that no hook has checked in this turn; use the messaging tools",
};
const UNCHECKED: WithheldTextError = WithheldTextError {
    code: Code::GuardedTurn,
    message: "this window's hooks do not check tool calls, so it cannot serve a guarded sender. Tell your person to run `messaging doctor`, and end your turn",
};

/// The variable in which Codex tells a command the id of its call.
const CALL_ID: &str = "CODEX_TOOL_CALL_ID";
/// The variable with Codex's thread, which for a subagent is not the conversation.
const THREAD_ID: &str = "CODEX_THREAD_ID";

/// A session whose hooks enforce guards.
#[derive(Debug)]
pub struct GuardedTextFilter {
    files: GuardFiles,
    key: SessionKey,
    session: HookedSession,
    guard: Option<ConversationGuard>,
    /// Whether the caller may be a subagent or a background command whose other tools are free.
    may_be_exempt: bool,
    /// Whether the harness lets calls run past the guard.
    is_unchecked: bool,
    /// Whether no hook has checked a call since the last turn ended, so that the hooks may be off by now.
    is_outside_checked_turn: bool,
}

impl GuardedTextFilter {
    /// Returns `None` for a session without hooks, in which a guard is only advice.
    ///
    /// `id` is the harness's id of the caller's turn or call, whose guard comes first.
    ///
    /// Errors: a file is damaged, or the turn is guarded and no hook has checked this call.
    pub fn of(
        place: &Place,
        key: &SessionKey,
        id: Option<&str>,
    ) -> Result<Option<Self>, WithheldTextError> {
        let filter = Self::load(place, key, id, SessionFact::CallCheckedInTurn)?;
        filter.map(Self::refuse_if_unchecked).transpose()
    }

    fn refuse_if_unchecked(self) -> Result<Self, WithheldTextError> {
        if self.is_unchecked && self.guard.is_some() { Err(UNCHECKED) } else { Ok(self) }
    }

    /// `check` is the fact that shows that the hook has seen the caller's call.
    fn load(
        place: &Place,
        key: &SessionKey,
        id: Option<&str>,
        check: SessionFact,
    ) -> Result<Option<Self>, WithheldTextError> {
        let facts = SessionFacts::of_key(place, key);
        let load_filter = |files: GuardFiles| -> io::Result<_> {
            let Some(session) = files.read_session(key)? else { return Ok(None) };
            let recorded_guard =
                id.map(|id| files.guard_of_id(&session.conversation, id)).transpose()?;
            let guard = recorded_guard.flatten().or(files.read_guard(&session.conversation)?);
            let lacks = |fact| session.checks_every_call && !facts.has(fact);
            let is_outside_checked_turn = lacks(SessionFact::CallCheckedInTurn);
            let is_unchecked = lacks(check)
                || (facts.has(SessionFact::CallUnchecked) && is_outside_checked_turn)
                || facts.has(SessionFact::DenialIgnored);
            Ok(Some(Self {
                files,
                key: key.clone(),
                session,
                guard,
                is_unchecked,
                is_outside_checked_turn,
                may_be_exempt: false,
            }))
        };
        GuardFiles::of(place).map_or(Ok(None), load_filter).or(Err(DAMAGED))
    }

    /// Like [`Self::of`], for a command in an agent's shell, which cannot tell whether a subagent runs it.
    pub fn of_command(place: &Place, key: &SessionKey) -> Result<Option<Self>, WithheldTextError> {
        // A command may outlast its turn.
        let filter = Self::load(
            place,
            key,
            std::env::var(CALL_ID).ok().as_deref(),
            SessionFact::CallChecked,
        )?;
        let Some(mut filter) = filter else { return Ok(None) };
        let periods = GuardedPeriods::load(&filter.files, key).or(Err(DAMAGED))?;
        filter.guard = periods.guard_of_this_process().or(filter.guard);

        filter.may_be_exempt = filter.guard.iter().any(|guard| !guard.exempt_subagents.is_empty())
            || std::env::var(THREAD_ID).is_ok_and(|id| id != filter.session.conversation);
        filter.refuse_if_unchecked().map(Some)
    }

    /// Returns whose turn it is, if it is guarded.
    #[must_use]
    pub fn guarded_sender(&self) -> Option<&GuardedSender> {
        self.guard.as_ref().map(|guard| &guard.sender)
    }

    /// Starts the guard that the text of these items or tasks needs. Returns its notice for the model, if it is new.
    ///
    /// Errors: the agent has no window and is at its own work, or the guard could not be written.
    pub async fn start_guard_for_items(
        &self,
        daemon: &Client,
        ids: Vec<Ulid>,
    ) -> Result<Option<String>, WithheldTextError> {
        let Some(mail) = self.mail_needing_guard(daemon, ids).await?.into_iter().next() else {
            return Ok(None);
        };
        if self.guard.is_some() {
            return Err(USE_TOOLS);
        }
        if !self.session.has_window {
            return Err(OWN_WORK_FIRST);
        }
        let folder = self.session.folder.as_deref();
        if self.is_unchecked || (self.session.is_claude_code && are_hooks_disabled(folder)) {
            return Err(UNCHECKED);
        }
        if self.is_outside_checked_turn {
            return Err(OUTSIDE_TURN);
        }

        let guard = ConversationGuard {
            began_by_reading: true,
            sender_email: mail.sender_email,
            ..ConversationGuard::new(mail.sender, folder, Vec::new())
        };
        self.files.start_guard(&self.session.conversation, &guard).or(Err(DAMAGED))?;
        Ok(Some(super::text::notice(&guard.sender_name())))
    }

    /// Takes guarded senders' texts out of a list, or of an item's or a task's summary.
    ///
    /// Errors: the daemon did not answer.
    pub async fn withhold_guarded_text(
        &self,
        daemon: &Client,
        method: Method,
        result: &mut Value,
    ) -> Result<(), WithheldTextError> {
        let mut rows = result_rows(method, result);
        let guarded_mail = self
            .mail_needing_guard(daemon, rows.iter().filter_map(|row| id_of(row)).collect())
            .await?;
        rows.retain(|row| guarded_mail.iter().any(|mail| Some(mail.id) == id_of(row)));
        for row in rows {
            redact_sender_text(row);
        }
        Ok(())
    }

    async fn mail_needing_guard(
        &self,
        daemon: &Client,
        ids: Vec<Ulid>,
    ) -> Result<Vec<GuardedMail>, WithheldTextError> {
        if (self.guard.is_some() && !self.may_be_exempt) || ids.is_empty() {
            return Ok(Vec::new());
        }
        let params =
            ListNews::classifying(self.key.clone(), List::new(ids.clone()).or(Err(UNKNOWN))?);
        let mut guarded_mail = match daemon.call::<call::NewsList>(&params).await {
            Ok(page) => page.guarded,
            Err(error) if error.code() == Code::DaemonMismatch => return Err(OLD_DAEMON),
            Err(_) => return Err(UNKNOWN),
        };
        guarded_mail.retain(|mail| mail.exemption.is_none() && ids.contains(&mail.id));
        Ok(guarded_mail)
    }
}

/// Lists the ids in a result that may be a guarded sender's.
pub fn listed_ids(method: Method, result: &mut Value) -> Vec<Ulid> {
    result_rows(method, result).iter().filter_map(|row| id_of(row)).collect()
}

fn result_rows(method: Method, result: &mut Value) -> Vec<&mut Value> {
    let SenderText::Listed(member) = method.sender_text() else { return Vec::new() };
    let mut rows = match result.get_mut(member) {
        Some(Value::Array(rows)) => rows.iter_mut().collect(),
        row => row.into_iter().collect::<Vec<_>>(),
    };
    rows.retain(|row| {
        !matches!(row.get("consent").and_then(Value::as_str), Some("self" | "trusted"))
    });
    rows
}

fn id_of(row: &Value) -> Option<Ulid> {
    Ulid::parse(row.get("id")?.as_str()?).ok()
}

/// Replaces or removes every member whose text the sender chose.
fn redact_sender_text(row: &mut Value) {
    let Some(members) = row.as_object_mut() else { return };
    members.retain(|name, _| !["chain", "late", "followUps"].contains(&name.as_str()));
    for (name, value) in members {
        match name.as_str() {
            "preview" | "title" => *value = GuardedMail::WITHHELD.into(),
            "messageId" | "contextId" => *value = "withheld".into(),
            "history" | "artifacts" => *value = Value::Array(Vec::new()),
            "request" => *value = serde_json::json!({"parts": []}),
            "status" => drop(value.as_object_mut().map(|status| status.remove("message"))),
            _ => {}
        }
    }
}
