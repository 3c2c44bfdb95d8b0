//! The kinds of session, and the properties of each. No `match` on a kind has a wildcard, so a new
//! kind does not compile until every rule has an answer for it.
//! Spec: §8.2 "Sessions"

use messaging_ipc::methods::offer::OFFER_CLIENT;
use messaging_ipc::methods::share::CLIENT_KIND as SHARE_CLIENT;

/// What reads a session's mail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SessionKind {
    /// One of the person's own mailboxes.
    Terminal,
    /// A harness's window, or another program that registered itself.
    Agent,
    /// A background agent, which lives as long as its keeper.
    Worker,
    /// An address that starts a worker for each task.
    Offer,
    /// An address at which a new conversation answers each question.
    Share,
    /// An outside party, for which a bridge speaks.
    Guest,
}

impl SessionKind {
    /// Derives the kind from a row. The flags come first, because a caller names a worker's client.
    pub(crate) fn of(client: &str, is_worker: bool, is_guest: bool) -> Self {
        match client {
            _ if is_guest => Self::Guest,
            _ if is_worker => Self::Worker,
            "cli" => Self::Terminal,
            OFFER_CLIENT => Self::Offer,
            SHARE_CLIENT => Self::Share,
            _ => Self::Agent,
        }
    }

    /// Returns an SQL condition on `sessions` that selects the kinds with a property.
    pub(super) fn sql(property: fn(Self) -> bool) -> String {
        format!(
            "CASE WHEN is_guest THEN {} WHEN is_worker THEN {} WHEN agent = 'cli' THEN {}
                  WHEN agent = '{OFFER_CLIENT}' THEN {} WHEN agent = '{SHARE_CLIENT}' THEN {} ELSE {} END",
            property(Self::Guest),
            property(Self::Worker),
            property(Self::Terminal),
            property(Self::Offer),
            property(Self::Share),
            property(Self::Agent),
        )
    }

    /// Whether it counts as a closed window after its last connection ends. The others need no connection.
    pub(crate) const fn is_kept(self) -> bool {
        match self {
            Self::Agent => true,
            Self::Terminal | Self::Worker | Self::Offer | Self::Share | Self::Guest => false,
        }
    }

    /// Whether it works for the person, so that scopes, loop protection and the judge apply to it.
    pub(crate) const fn is_persons_agent(self) -> bool {
        match self {
            Self::Agent | Self::Worker | Self::Offer | Self::Share => true,
            Self::Terminal | Self::Guest => false,
        }
    }

    /// Whether one conversation reads all its mail, and can be woken.
    pub(crate) const fn has_conversation(self) -> bool {
        match self {
            Self::Agent | Self::Worker => true,
            Self::Terminal | Self::Offer | Self::Share | Self::Guest => false,
        }
    }

    /// Whether the person sees its mail together with that of its name's earlier holders.
    pub(crate) const fn shares_history(self) -> bool {
        match self {
            Self::Agent | Self::Share => true,
            Self::Terminal | Self::Worker | Self::Offer | Self::Guest => false,
        }
    }

    /// Whether its client may give its name to somebody else.
    pub(crate) const fn may_change_holder(self) -> bool {
        match self {
            Self::Agent | Self::Guest => true,
            Self::Terminal | Self::Worker | Self::Offer | Self::Share => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sql_selects_the_same_kinds_as_each_property() {
        let database = rusqlite::Connection::open_in_memory().unwrap();
        for property in [
            SessionKind::is_kept,
            SessionKind::is_persons_agent,
            SessionKind::has_conversation,
            SessionKind::shares_history,
            SessionKind::may_change_holder,
        ] {
            let sql = format!(
                "SELECT {} FROM (SELECT ?1 AS agent, ?2 AS is_worker, ?3 AS is_guest)",
                SessionKind::sql(property)
            );
            for client in ["cli", "offer", "share", "codex"] {
                for (is_worker, is_guest) in [(false, false), (true, false), (false, true)] {
                    let selected =
                        database.query_row(&sql, (client, is_worker, is_guest), |row| row.get(0));
                    assert_eq!(
                        selected,
                        Ok(property(SessionKind::of(client, is_worker, is_guest)))
                    );
                }
            }
        }
    }
}
