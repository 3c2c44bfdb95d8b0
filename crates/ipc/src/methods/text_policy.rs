//! Says for each method whether its parameters are scanned for credentials.
//! Spec: §8.7

use super::Method;

/// What the daemon does about a credential in a method's parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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

impl Method {
    /// Returns how the parameters are scanned for credentials. It has no wildcard, so that a new method does not compile
    /// until it is classified.
    #[must_use]
    #[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
    #[rustfmt::skip]
    pub const fn credential_scan(self) -> CredentialScan {
        use CredentialScan::{MaskOwnKeys, Refuse, RefuseInHandler, Skip};

        match self {
            Self::MsgSend | Self::WorkerSpawn | Self::PersonSend | Self::ContactRequest
            | Self::AgentsCancelTask | Self::RequestReply | Self::RequestDraft | Self::RequestAnswer
            | Self::FormAnswer | Self::TaskUpdate | Self::TaskCancel => RefuseInHandler,
            Self::SessionNote | Self::ShareSet | Self::AgentsDescribe => Refuse,
            Self::SessionRegister | Self::SessionUpdate | Self::SessionTurn | Self::WorkerReport
            | Self::WorkerFinish | Self::WorkerRest | Self::ActivityReport
            | Self::ApprovalAnswer | Self::NewsEndTurn => MaskOwnKeys,

            // The person must see the exact call. The handler withholds a credential from other devices and agents.
            Self::ApprovalAsk => Skip,

            // An agent's other methods pass on no free text.
            Self::NewsList | Self::InboxGet | Self::ItemRead | Self::TaskGet | Self::InboxList
            | Self::TaskList | Self::ConvRead | Self::Search | Self::ConvLine | Self::AgentsPeek
            | Self::ActivityList | Self::WorkerList | Self::WorkerWait | Self::WorkerStop
            | Self::WorkerObserved | Self::WindowLines | Self::FormOpen | Self::FormConfirm
            | Self::HeldGet | Self::HeldConfirm |
            Self::SessionUnregister | Self::DeviceStatus | Self::DeviceBind | Self::ContactsList
            | Self::InboxAck | Self::EventsSubscribe | Self::DaemonStatus | Self::DaemonHealth
            | Self::SentList | Self::OutboxStatus | Self::ContactsFind | Self::FileRoute | Self::FileAwait
            | Self::CallerCheck | Self::CallerConfirm | Self::NewsAck | Self::NewsSettle | Self::NewsWait
            | Self::NewsDismiss | Self::WorkerStart | Self::WorkerWatch | Self::WorkerRetire
            | Self::WorkerAwaitNews | Self::ScopeList | Self::ScopeAllow | Self::MsgCheck
            | Self::CollisionConfirm | Self::GroupChange | Self::GroupList
            | Self::GroupResolve | Self::SessionCleared | Self::WhyCheck => Skip,

            // The person's other methods send no free text.
            Self::WorkerScope | Self::ScopeSet | Self::AgentsFiles | Self::AgentsAttention
            | Self::ApprovalList | Self::ApprovalAway | Self::ApproverList | Self::ApproverSet
            | Self::OfferSet | Self::OfferRemove | Self::OfferCopy | Self::OfferTasks | Self::WebReload
            | Self::WebPair | Self::WebList | Self::WebRemove | Self::WebReport | Self::WebRedeem
            | Self::WebAuthenticate | Self::WebSetPush | Self::WebSubscriptions | Self::MailSearch
            | Self::MailExport | Self::ConvList | Self::ConvMarkRead | Self::ConvSubscribe
            | Self::PeopleSearch | Self::PeopleGet | Self::GrantList | Self::GrantSet
            | Self::GrantSetPreview | Self::RequestList | Self::RequestGet | Self::RequestRevoke
            | Self::RequestAnswerPreview | Self::ContactRequestPreview | Self::CardGet
            | Self::AgentsList | Self::AgentsRead | Self::AgentsMessage | Self::AgentsSubscribe
            | Self::AgentsTasks | Self::AgentsTask | Self::ChangesWatch | Self::NoticeSubscribe
            | Self::NoticeList | Self::NoticeAck | Self::DeviceApprovePreview
            | Self::DeviceRemovePreview | Self::IdentityReplacePreview | Self::DirectoryErasePreview
            | Self::ChannelCreate | Self::ChannelInvite | Self::ChannelLeave | Self::ChannelRemove
            | Self::DaemonStop | Self::DaemonWoke | Self::PersonAttached | Self::DaemonSnapshot
            | Self::WakeArm | Self::WakeDisarm | Self::DeviceList | Self::DeviceConfirm | Self::DeviceRemove
            | Self::DeviceLink | Self::DeviceLogin | Self::DeviceLoginStatus
            | Self::DeviceLoginCancel | Self::DeviceApprove | Self::IdentityRotateEnc
            | Self::IdentityReplace | Self::DirectoryErase | Self::DirectoryFind
            | Self::DirectoryJoin | Self::TeamCreate | Self::TeamJoin | Self::TeamPrepare
            | Self::TeamPair | Self::TeamAdd | Self::TeamClaim | Self::TeamPairCancel
            | Self::TeamInvite | Self::TeamRevoke | Self::TeamList | Self::TeamRole
            | Self::TeamRemove | Self::TeamRekey | Self::TeamCreatePersonal | Self::TeamSetRelay
            | Self::TeamReloadHost | Self::TeamFinishMove | Self::TauReload | Self::GuestRegister | Self::SessionReset
            | Self::SessionReportLoop | Self::ConvFind | Self::ChannelRepair | Self::ChannelRename | Self::HistoryList
            | Self::HistorySet | Self::MessageFind | Self::MessageWithdraw | Self::MessageDelete | Self::ConvClear
            | Self::FoldersList | Self::FoldersAdd | Self::FoldersRemove
            | Self::ExchangeDismiss | Self::ShareRemove | Self::ShareList | Self::GrantAgentsSet | Self::GrantAgentsList | Self::GrantSendSet => Skip,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::call::{self, Call};
    use crate::schema;

    fn check<C: Call>() {
        let params = json!(schema::of::<C::Params>());
        check_schemas(C::METHOD, &params);
    }

    fn check_schemas(method: Method, params: &Value) {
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
            Method::RequestAnswerPreview,
        ];
        if has_text && !exceptions.contains(&method) {
            assert_ne!(method.credential_scan(), CredentialScan::Skip, "{method} takes free text");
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
