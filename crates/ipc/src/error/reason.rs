//! Reasons that distinguish refusals with the same code.
//! Spec: §8.2

use messaging_core::code::Code;

use super::Refusal;

macro_rules! reasons {
    ($($(#[$doc:meta])* $variant:ident $name:literal $message:expr;)*) => {
        /// Why a call was refused, where the code is not specific enough. It is sent in
        /// `data.kind`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Reason {
            $($(#[$doc])* $variant,)*
        }

        impl Reason {
            /// Every reason.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Returns the name on the wire.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// Returns the default message.
            #[must_use]
            pub const fn message(self) -> &'static str {
                match self { $(Self::$variant => $message,)* }
            }
        }
    };
}

reasons! {
    /// The home has lost its keys.
    KeysMissing "keys_missing" super::KEYS_MISSING;
    /// The home has a team's keys, but not its database.
    HasKeys "has_keys" super::HAS_KEYS;
    /// The device was removed from its team.
    Removed "removed" super::REMOVED;
    /// The device was removed from its account.
    Unbound "unbound" super::UNBOUND;
    /// The device was restored from an older backup.
    Restored "restored" super::RESTORED;
    /// The relay does not accept the device as a member.
    TurnedAway "turned_away" super::TURNED_AWAY;
    /// The team is a personal team (a single device), which has no relay.
    NoRelay "no_relay" super::NO_RELAY;
    /// The key directory's relay is unreachable.
    RelayDown "relay_down" super::RELAY_DOWN;
    /// The address may be that of an agent which started while this device had no connection.
    AgentsUnknown "agents_unknown" "this device is not connected to the relay, so it does not know which agents are running";
    /// The address has a name where a key directory needs an id.
    NeedsPersonId "needs_person_id" super::BY_ID;
    /// The caller runs in an agent's shell.
    AgentsShell "agents_shell" super::AGENTS_SHELL;
    /// Nothing shows that the person runs the caller. A model would follow a hint, so the message has none.
    NeedsPerson "needs_person" "only the person can do this, and nothing shows that they started this program";
    /// The caller is not a team admin.
    AdminsOnly "admins_only" super::ADMINS_ONLY;
    /// The team would have no admin left.
    LastAdmin "last_admin" super::LAST_ADMIN;
    /// Another device of the person has the label.
    LabelTaken "label_taken" super::LABEL_TAKEN;
    /// Another agent has the name.
    NameTaken "name_taken" "the name is in use by another agent";
    /// The recipient does not accept tasks.
    NoTasks "no_tasks" super::NO_TASKS;
    /// The recipient is an offer, and the message is not a task.
    OnlyTasks "only_tasks" "that address is an offer, which accepts only tasks";
    /// The person has taken back their approval of the request.
    RequestEnded "request_ended" "your person has ended this request";
    /// The request was taken from the agent until its person allows it again.
    RequestWithheld "request_withheld" "this request waits for your person; you get it only if they allow it";
    /// The task's request has not left, because the person has yet to see it.
    HeldForPerson "held_for_person" "not sent yet: this waits for your person in `messaging status`, and is sent if they allow it";
    /// The recipient is a worker that has ended.
    WorkerEnded "worker_ended" super::WORKER_ENDED;
    /// The sender's or the recipient's messaging scope does not include the other.
    OutOfScope "out_of_scope" "a scope does not allow this message";
    /// The recipient has too much unread mail from this sender.
    InboxFull "inbox_full" "the recipient's inbox is full";
    /// An admin has revoked the key of the recipient's device.
    KeyRevoked "key_revoked" super::KEY_REVOKED;
    /// The relay's operator does not allow the action.
    RelayForbids "relay_forbids" "the relay does not allow this action";
    /// The address is that of a person in a key directory who has not let this person reach their agents.
    AskNotGranted "ask_not_granted" "that person has not allowed you to reach their agents";
    /// The person has limited the recipient to other agents, or to answers.
    NotOnAgentList "not_on_agent_list" "your user has not allowed this agent to write to that person; tell your user, and do not send it through another agent";
    /// A roster change waits until every member has moved to the team's new relay.
    TeamMoving "team_moving" "some members have not moved to the new relay yet";
    /// The disk did not take a write to the database.
    DiskFull "disk_full" "the daemon cannot write to its database, because the disk is full or failing";
}

impl Reason {
    /// Returns the reason of a name, if it is one.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|reason| reason.as_str() == name)
    }

    /// Returns a refusal with this reason and its default message.
    #[must_use]
    pub fn refusal(self, code: Code) -> Refusal {
        Refusal::new(code, self.message()).because(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::RpcError;

    #[test]
    fn refusal_reason_reaches_the_client_independently_of_the_message() {
        for reason in Reason::ALL {
            let error =
                RpcError::from(Refusal::new(Code::Forbidden, "other words").because(*reason));
            assert_eq!(error.reason(), Some(*reason));
            let unexplained = RpcError::from(Refusal::new(Code::Forbidden, reason.message()));
            assert_eq!(unexplained.reason(), None);
        }
    }
}
