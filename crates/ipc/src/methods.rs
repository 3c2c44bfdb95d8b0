//! The methods and their properties, from the rows of [`for_each_method!`](crate::for_each_method).
//! Spec: §8.2

mod table;
mod text_policy;

pub mod activity;
pub mod agent_list;
pub mod answer;
pub mod archive;
pub mod channel;
pub mod consent;
pub mod conv;
pub mod daemon;
pub mod deletion;
pub mod device;
pub mod directory;
pub mod exchange;
pub mod folders;
pub mod group;
pub mod held;
pub mod history;
pub mod identity;
pub mod inbox;
pub mod msg;
pub mod news;
pub mod notice;
pub mod offer;
pub mod peek;
pub mod people;
pub mod scope;
pub mod session;
pub mod share;
pub mod task;
pub mod team;
pub mod web;
pub mod why;
pub mod window;
pub mod worker;

use std::fmt;

pub use text_policy::CredentialScan;

/// Who may call a method. `agent.sock` serves only the agent tier; `admin.sock` serves all three.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    /// An agent's client.
    Agent,
    /// The person, through a client of theirs.
    Human,
    /// The administrator of this device.
    Admin,
}

/// The action class that a host's grant must have when a Jelly host runs the daemon. Agent-tier
/// calls need no grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// Reading data.
    View,
    /// Chatting.
    Chat,
    /// Changing something on this device.
    Local,
}

/// Whether a call acts for a session, which must have been registered on the same connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyScope {
    /// The call belongs to no session.
    Free,
    /// The call belongs to the session of its `key`.
    Key,
    /// The call belongs to the session of its `key`, if it has one.
    KeyIfGiven,
}

/// The kind of Jelly host grant that authorizes a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Only a grant for this exact call.
    Grant,
    /// A grant for this call, or a host-scope grant.
    Host,
}

/// The realms in which a method is available. Elsewhere it fails with `invalid_state`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RealmRule {
    /// In any realm, and before joining one.
    Any,
    /// Not in a directory realm.
    Roster,
    /// Only in a directory realm.
    Directory,
}

/// The device state that a method requires. Otherwise it fails with `no_identity` or
/// `unknown_device`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller {
    /// No requirement.
    Anyone,
    /// The device was set up at some point. Stored data stays readable after a removal, and without
    /// the keys.
    Kept,
    /// The device is set up and is a member of a realm.
    Device,
}

/// A method's properties, except for its parameter and result types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row {
    /// The name on the wire.
    pub name: &'static str,
    /// The tiers; most methods have one.
    pub tiers: &'static [Tier],
    /// The action class of a host's grant.
    pub class: Class,
    /// Whether it belongs to a session.
    pub key: KeyScope,
    /// The grants that authorize the method.
    pub scope: Scope,
    /// The realms in which the method is available.
    pub realm: RealmRule,
    /// The device state that the method requires.
    pub caller: Caller,
    /// Where the specification describes it.
    pub spec: &'static str,
}

macro_rules! method_enum {
    ($($variant:ident $name:literal [$($tier:ident),+] $class:ident $key:ident $scope:ident $realm:ident $caller:ident
        $params:ty => $result:ty, $module:ident :: $handler:ident, $spec:literal;)*) => {
        /// A method of the table.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Method {
            $(#[doc = concat!("`", $name, "`. Spec: ", $spec)] $variant,)*
        }

        impl Method {
            /// Every method, in the table's order.
            pub const ALL: &'static [Method] = &[$(Method::$variant,)*];

            /// Returns the method's row in the table.
            pub const fn row(self) -> &'static Row {
                match self {
                    $(Method::$variant => &Row {
                        name: $name,
                        tiers: &[$(Tier::$tier),+],
                        class: Class::$class,
                        key: KeyScope::$key,
                        scope: Scope::$scope,
                        realm: RealmRule::$realm,
                        caller: Caller::$caller,
                        spec: $spec,
                    },)*
                }
            }

            /// Looks up a method by name. Returns `None` if it is unknown.
            pub fn parse(name: &str) -> Option<Method> {
                match name {
                    $($name => Some(Method::$variant),)*
                    _ => None,
                }
            }
        }
    };
}
crate::for_each_method!(method_enum);

impl Method {
    /// The name on the wire.
    pub const fn name(self) -> &'static str {
        self.row().name
    }

    /// Whether `agent.sock` serves it.
    pub fn is_agent(self) -> bool {
        self.row().tiers.contains(&Tier::Agent)
    }

    /// Whether a command in an agent's shell may call the method. Some agent methods are excluded,
    /// because the MCP tools filter their results and a shell would get them unfiltered.
    pub fn is_open_to_agents_shell(self) -> bool {
        // `people.search` is allowed because a command needs it to resolve a handle in a directory
        // realm. The tools use `contacts.find` for that.
        (self.is_agent() || self == Self::PeopleSearch)
            && !matches!(self, Self::Search | Self::ConvRead | Self::ConvLine | Self::DeviceBind)
    }

    /// Whether every call needs evidence of the person, so that a script cannot make it. That is the default for a
    /// method that changes something and is not for agents.
    #[rustfmt::skip]
    pub fn needs_person(self) -> bool {
        let is_open_to_scripts = matches!(
            self,
            // These only read.
            Self::TeamList | Self::DeviceLoginStatus | Self::DirectoryFind | Self::CardGet | Self::OfferTasks
            | Self::GrantSetPreview | Self::RequestAnswerPreview | Self::ContactRequestPreview
            | Self::DeviceApprovePreview | Self::DeviceRemovePreview | Self::IdentityReplacePreview
            | Self::DirectoryErasePreview
            // These give nobody a text or a right.
            | Self::DaemonStop | Self::DaemonWoke | Self::DaemonSnapshot | Self::PersonAttached | Self::WebReload
            | Self::TauReload | Self::TeamReloadHost | Self::GuestRegister | Self::SessionReportLoop
            | Self::ConvMarkRead | Self::NoticeAck | Self::ExchangeDismiss
            // These take a right away.
            | Self::OfferRemove | Self::ShareRemove | Self::WebRemove | Self::RequestRevoke | Self::TeamRevoke
            | Self::TeamPairCancel | Self::DeviceLoginCancel | Self::ChannelLeave
            // The handler decides, by the recipient or by whether the call says yes.
            | Self::PersonSend | Self::RequestAnswer | Self::ApprovalAnswer | Self::GrantSet
            | Self::GrantSendSet | Self::ApproverSet | Self::HistorySet
            // This is the evidence.
            | Self::CallerConfirm
        );
        !self.is_agent() && self.row().class != Class::View && !is_open_to_scripts
    }

    /// Whether the method is an extension of this implementation.
    pub fn is_ours(self) -> bool {
        self.row().spec.starts_with("ours")
    }

    /// Whether the daemon still serves the method while it is shutting down.
    pub const fn is_served_while_stopping(self) -> bool {
        matches!(self, Self::DaemonHealth | Self::DaemonStatus | Self::DaemonStop)
    }
}

impl fmt::Display for Method {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(keep: impl Fn(&Row) -> bool) -> Vec<&'static str> {
        let theirs = Method::ALL.iter().filter(|method| !method.is_ours());
        theirs.map(|m| m.row()).filter(|row| keep(row)).map(|row| row.name).collect()
    }

    #[test]
    fn the_table_has_77_methods_in_the_tiers_of_the_specification() {
        assert_eq!(names(|_| true).len(), 77);
        let count = |tier| names(|row| row.tiers.contains(&tier)).len();
        assert_eq!((count(Tier::Agent), count(Tier::Human), count(Tier::Admin)), (20, 29, 29));
        assert_eq!(names(|row| row.tiers.len() > 1), ["conv.read"]);
    }

    #[test]
    fn methods_of_our_own_are_marked() {
        let ours = Method::ALL.iter().filter(|method| method.is_ours());
        let names: Vec<&str> = ours.map(|method| method.name()).collect();
        assert_eq!(
            names,
            [
                "sent.list",
                "outbox.status",
                "contacts.find",
                "file.route",
                "file.await",
                "conv.line",
                "caller.check",
                "news.list",
                "news.ack",
                "news.settle",
                "news.wait",
                "news.dismiss",
                "news.endTurn",
                "worker.spawn",
                "worker.start",
                "worker.watch",
                "worker.report",
                "worker.finish",
                "worker.rest",
                "worker.retire",
                "worker.observed",
                "worker.list",
                "worker.wait",
                "worker.stop",
                "worker.awaitNews",
                "worker.scope",
                "scope.list",
                "scope.allow",
                "scope.set",
                "msg.check",
                "activity.report",
                "collision.confirm",
                "agents.files",
                "activity.list",
                "agents.attention",
                "approval.ask",
                "approval.list",
                "approval.answer",
                "approval.away",
                "approver.list",
                "approver.set",
                "offer.set",
                "offer.remove",
                "offer.copy",
                "offer.tasks",
                "web.reload",
                "web.pair",
                "web.list",
                "web.remove",
                "web.report",
                "web.redeem",
                "web.authenticate",
                "web.setPush",
                "web.subscriptions",
                "session.note",
                "session.turn",
                "agents.peek",
                "group.change",
                "group.list",
                "group.resolve",
                "mail.search",
                "mail.export",
                "request.get",
                "agents.message",
                "agents.subscribe",
                "agents.tasks",
                "agents.task",
                "agents.cancelTask",
                "changes.watch",
                "directory.find",
                "directory.join",
                "team.createPersonal",
                "team.setRelay",
                "team.reloadHost",
                "tau.reload",
                "guest.register",
                "session.reset",
                "session.reportLoop",
                "conv.find",
                "channel.repair",
                "agents.describe",
                "history.list",
                "history.set",
                "share.set",
                "share.remove",
                "share.list",
                "grant.agents.set",
                "grant.agents.list",
                "message.find",
                "message.withdraw",
                "message.delete",
                "conv.clear",
                "channel.rename",
                "session.cleared",
                "window.lines",
                "form.open",
                "form.confirm",
                "form.answer",
                "team.finishMove",
                "request.reply",
                "exchange.dismiss",
                "why.check",
                "held.get",
                "held.confirm",
                "request.draft",
                "request.revoke",
                "grant.send.set",
                "folders.list",
                "folders.add",
                "folders.remove",
                "device.confirm",
                "caller.confirm",
            ]
        );
        assert_eq!(Method::SentList.row().key, KeyScope::Key);
        assert!(Method::SentList.is_agent() && !Method::MailExport.is_agent());
    }

    #[test]
    fn names_are_unique_and_read_back() {
        for method in Method::ALL {
            assert_eq!(Method::parse(method.name()), Some(*method));
        }
        assert_eq!(Method::parse("session.Register"), None);
    }

    #[test]
    fn key_scoped_methods_are_those_of_the_specification() {
        assert_eq!(
            names(|row| row.key != KeyScope::Free),
            [
                "session.update",
                "session.unregister",
                "msg.send",
                "inbox.list",
                "inbox.get",
                "inbox.ack",
                "item.read",
                "conv.read",
                "task.get",
                "task.list",
                "task.update",
                "task.cancel",
                "events.subscribe",
            ]
        );
    }

    #[test]
    fn action_classes_are_those_of_the_specification() {
        assert_eq!(
            names(|row| row.class == Class::Chat),
            ["conv.markRead", "person.send", "notice.ack"]
        );
        assert_eq!(
            names(|row| row.class == Class::View),
            [
                "conv.read",
                "conv.list",
                "conv.subscribe",
                "people.search",
                "people.get",
                "grant.list",
                "request.list",
                "agents.list",
                "agents.read",
                "notice.subscribe",
                "notice.list",
                "device.list",
            ]
        );
    }

    #[test]
    fn method_that_gives_a_right_needs_the_person() {
        let needs_person = |name| Method::parse(name).unwrap().needs_person();
        for name in
            ["channel.create", "contact.request", "device.confirm", "team.invite", "web.pair"]
        {
            assert!(needs_person(name), "{name}");
        }
        for name in ["msg.send", "conv.read", "request.list", "daemon.stop", "share.remove"] {
            assert!(!needs_person(name), "{name}");
        }
    }

    #[test]
    fn host_scope_methods_are_those_of_the_specification() {
        assert_eq!(
            names(|row| row.scope == Scope::Host),
            [
                "conv.list",
                "notice.subscribe",
                "notice.list",
                "daemon.stop",
                "daemon.woke",
                "person.attached",
                "daemon.snapshot",
                "wake.arm",
                "wake.disarm",
            ]
        );
    }

    #[test]
    fn every_team_method_is_for_rosters() {
        for method in Method::ALL.iter().filter(|m| m.name().starts_with("team.")) {
            assert_eq!(method.row().realm, RealmRule::Roster);
        }
    }
}
