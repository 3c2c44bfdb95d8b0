//! Says for each method whether its parameters are scanned for credentials, and where its result has a sender's text.
//! Spec: §8.7, §11 "Guarded turns"

use super::Method;

/// What the daemon does about a credential in a method's parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CredentialScan {
    /// Refuses the call before its handler runs. Choose this if the caller's text reaches anybody else.
    Refuse,
    /// Lets the handler refuse the call, because §8.7 puts its other checks first.
    RefuseInHandler,
    /// Masks this device's keys in a report on a model's work. A refusal would lose the report.
    MaskOwnKeys,
    /// Does nothing, because no text is passed on.
    Skip,
}

/// Where a method's result can give an agent the text of a guarded sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SenderText {
    /// Nowhere, or no agent may call the method.
    Absent,
    /// In the item or task that the parameter `id` or `taskId` names. Reading it starts the guard.
    Whole,
    /// In the items or tasks of this member. A guarded sender's text is withheld there.
    Listed(&'static str),
    /// In news entries, which hooks and tools filter themselves. An agent's shell gets none.
    News,
}

impl Method {
    /// Returns how the parameters are scanned for credentials.
    #[must_use]
    pub const fn credential_scan(self) -> CredentialScan {
        self.text_policy().0
    }

    /// Returns where the result can have a guarded sender's text.
    #[must_use]
    pub const fn sender_text(self) -> SenderText {
        self.text_policy().1
    }

    /// Has no wildcard, so that a new method does not compile until it is classified.
    #[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
    #[rustfmt::skip]
    const fn text_policy(self) -> (CredentialScan, SenderText) {
        use CredentialScan::{MaskOwnKeys, Refuse, RefuseInHandler, Skip};
        use SenderText::{Absent, Listed, News, Whole};

        match self {
            Self::MsgSend | Self::WorkerSpawn | Self::PersonSend | Self::ContactRequest
            | Self::AgentsCancelTask | Self::RequestReply | Self::FormAnswer => (RefuseInHandler, Absent),
            Self::TaskUpdate | Self::TaskCancel => (RefuseInHandler, Listed("task")),
            Self::SessionNote | Self::ShareSet | Self::AgentsDescribe => (Refuse, Absent),
            Self::SessionRegister | Self::SessionUpdate | Self::SessionTurn | Self::WorkerReport
            | Self::WorkerFinish | Self::WorkerRest | Self::ActivityReport
            | Self::ApprovalAnswer => (MaskOwnKeys, Absent),
            Self::NewsEndTurn => (MaskOwnKeys, News),
            Self::NewsList => (Skip, News),
            Self::InboxGet | Self::ItemRead | Self::TaskGet => (Skip, Whole),
            Self::InboxList => (Skip, Listed("items")),
            Self::TaskList => (Skip, Listed("tasks")),
            Self::ConvRead => (Skip, Listed("entries")),

            // The person must see the exact call. The handler withholds a credential from other devices and agents.
            Self::ApprovalAsk => (Skip, Absent),

            // Chats start no guard, and the tools show only the agent's own channels.
            Self::Search | Self::ConvLine => (Skip, Absent),

            // These show other agents' output, from which a guarded turn's text was left out when it was stored.
            Self::AgentsPeek | Self::ActivityList | Self::WorkerList | Self::WorkerWait
            | Self::WorkerStop | Self::WorkerObserved => (Skip, Absent),

            // These serve the person in a window. The daemon gives a form's text to no agent's shell or tool.
            Self::WindowLines | Self::FormOpen | Self::FormConfirm => (Skip, Absent),

            // An agent's other methods pass on no free text, and return no incoming mail.
            Self::SessionUnregister | Self::DeviceStatus | Self::DeviceBind | Self::ContactsList
            | Self::InboxAck | Self::EventsSubscribe | Self::DaemonStatus | Self::DaemonHealth
            | Self::SentList | Self::OutboxStatus | Self::ContactsFind | Self::FileRoute
            | Self::CallerCheck | Self::NewsAck | Self::NewsSettle | Self::NewsWait
            | Self::NewsDismiss | Self::WorkerStart | Self::WorkerWatch | Self::WorkerRetire
            | Self::WorkerAwaitNews | Self::ScopeList | Self::ScopeAllow | Self::MsgCheck
            | Self::CollisionConfirm | Self::GroupChange | Self::GroupList
            | Self::GroupResolve | Self::GuardExposure | Self::FollowUpsEnd | Self::WhyCheck => (Skip, Absent),

            // The person's other methods send no free text, and return no mail to an agent.
            Self::WorkerScope | Self::ScopeSet | Self::AgentsFiles | Self::AgentsAttention
            | Self::ApprovalList | Self::ApprovalAway | Self::ApproverList | Self::ApproverSet
            | Self::OfferSet | Self::OfferRemove | Self::OfferTasks | Self::WebReload
            | Self::WebPair | Self::WebList | Self::WebRemove | Self::WebReport | Self::WebRedeem
            | Self::WebAuthenticate | Self::WebSetPush | Self::WebSubscriptions | Self::MailSearch
            | Self::MailExport | Self::ConvList | Self::ConvMarkRead | Self::ConvSubscribe
            | Self::PeopleSearch | Self::PeopleGet | Self::GrantList | Self::GrantSet
            | Self::GrantSetPreview | Self::RequestList | Self::RequestGet | Self::RequestAnswer
            | Self::RequestAnswerPreview | Self::ContactRequestPreview | Self::CardGet
            | Self::AgentsList | Self::AgentsRead | Self::AgentsMessage | Self::AgentsSubscribe
            | Self::AgentsTasks | Self::AgentsTask | Self::ChangesWatch | Self::NoticeSubscribe
            | Self::NoticeList | Self::NoticeAck | Self::DeviceApprovePreview
            | Self::DeviceRemovePreview | Self::IdentityReplacePreview | Self::DirectoryErasePreview
            | Self::ChannelCreate | Self::ChannelInvite | Self::ChannelLeave | Self::ChannelRemove
            | Self::DaemonStop | Self::DaemonWoke | Self::PersonAttached | Self::DaemonSnapshot
            | Self::WakeArm | Self::WakeDisarm | Self::DeviceList | Self::DeviceRemove
            | Self::DeviceLink | Self::DeviceLogin | Self::DeviceLoginStatus
            | Self::DeviceLoginCancel | Self::DeviceApprove | Self::IdentityRotateEnc
            | Self::IdentityReplace | Self::DirectoryErase | Self::DirectoryFind
            | Self::DirectoryJoin | Self::TeamCreate | Self::TeamJoin | Self::TeamPrepare
            | Self::TeamPair | Self::TeamAdd | Self::TeamClaim | Self::TeamPairCancel
            | Self::TeamInvite | Self::TeamRevoke | Self::TeamList | Self::TeamRole
            | Self::TeamRemove | Self::TeamRekey | Self::TeamCreatePersonal | Self::TeamSetRelay
            | Self::TeamCreatePinned | Self::TeamPairPinned | Self::TeamSetPinnedRelay
            | Self::TeamReloadHost | Self::TeamFinishMove | Self::TauReload | Self::GuestRegister | Self::SessionReset
            | Self::SessionReportLoop | Self::ConvFind | Self::ChannelRepair | Self::ChannelRename | Self::HistoryList
            | Self::HistorySet | Self::MessageFind | Self::MessageWithdraw | Self::MessageDelete | Self::ConvClear
            | Self::ExchangeDismiss | Self::ShareRemove | Self::ShareList | Self::GrantAgentsSet | Self::GrantAgentsList => (Skip, Absent),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::current::call::{self, Call};
    use crate::schema;

    fn check<C: Call>() {
        let params = json!(schema::of::<C::Params>());
        let result = json!(schema::of::<C::Result>());
        check_schemas(C::METHOD, &params, &result);
    }

    fn check_schemas(method: Method, params: &Value, result: &Value) {
        let has_param = |name: &&str| params["properties"].get(name).is_some();
        let has_text = ["text", "parts", "message", "reason", "prompt", "output", "detail"]
            .iter()
            .any(has_param);
        // A flag, a word from a list, or text that stays on this device.
        let exceptions = [
            Method::InboxGet,
            Method::DeviceRemove,
            Method::DeviceRemovePreview,
            Method::ApprovalAsk,
            Method::ContactRequestPreview,
            Method::FormConfirm,
        ];
        if has_text && !exceptions.contains(&method) {
            assert_ne!(method.credential_scan(), CredentialScan::Skip, "{method} takes free text");
        }

        let has_mail = ["InboxItem", "TaskRecord", "TaskListItem"]
            .iter()
            .any(|name| result["$defs"].get(name).is_some());
        match method.sender_text() {
            SenderText::Absent => assert!(!has_mail || !method.is_agent(), "{method} returns mail"),
            SenderText::Whole => {
                assert!(has_mail && ["id", "taskId"].iter().any(has_param), "{method}")
            }
            SenderText::Listed(member) => {
                assert!(result.to_string().contains(&format!("\"{member}\":")), "{method}")
            }
            SenderText::News => assert!(has_mail, "{method}"),
        }
    }

    #[test]
    fn every_methods_policy_fits_its_types() {
        macro_rules! check_all {
            ($($variant:ident $name:literal [$($tier:ident),+] $class:ident $key:ident $scope:ident $realm:ident $caller:ident
                $params:ty => $result:ty, $module:ident :: $handler:ident, $spec:literal;)*) => {
                $(check::<call::$variant>();)*
            };
        }
        crate::for_each_method!(check_all);
    }
}
