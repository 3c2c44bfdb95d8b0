//! The types with the members that methods gained later. [`crate::current`] says which method has which.
//! Spec: §8.2
//!
//! A released struct cannot gain a field, but its JSON may. So a method that needs a new member gets
//! one `#[non_exhaustive]` successor type here, under the released type's name. Later members go there too.
//! Build a successor with `From` or `Default`, and then set its new members.

pub mod call;
mod cause;
mod chat;
mod delay;
mod hold;
mod offer;
mod question;
mod request;
mod results;
mod route;

use serde::{Deserialize, Serialize};

pub use crate::params::activity::answer_approval::AnswerApproval;
pub use crate::params::activity::ask_approval::AskApproval;
pub use crate::params::archive::export_mail::ExportMail;
pub use crate::params::consent::ListRequests;
pub use crate::params::consent::answer_request::AnswerRequest;
pub use crate::params::conv::list_conversations::ListConversations;
pub use crate::params::conv::mark_read::MarkRead;
pub use crate::params::conv::one_line::OneLine;
pub use crate::params::conv::read::Read;
pub use crate::params::conv::search::Search;
pub use crate::params::conv::subscribe::Subscribe;
pub use crate::params::news::wait_for_news::WaitForNews;
pub use crate::params::session::register::Register;
pub use crate::params::worker::start::Start;
pub use cause::Cause;
pub use chat::{
    ChatExcerpt, ChatLine, ChatPage, ConvPage, ConversationView, Conversations, CopySource,
    DeletedMessages, FileExpiry, Held, HeldPage, Hits,
};
pub use delay::Delay;
pub use hold::{HoldCause, HoldReasons};
pub use offer::ListOfferTasks;
pub use question::{Choice, Question};
pub use request::{HeldAsk, RequestView, Requests};
pub use results::{
    Activities, AgentView, Agents, Answered, Approval, Approvals, DaemonStatus, Decision,
    Encryption, JudgeFailure, Notice, NoticeKind, Notices, OutboxState, Reported, RequestText,
    Workers,
};
pub use route::WithKey;

/// The parameters of `agents.list`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[non_exhaustive]
pub struct ListAgents {
    /// Leaves out the ended agents that have no unread mail and no open task.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub omit_finished: bool,
}

impl ListAgents {
    /// Lists every agent.
    pub const ALL: Self = Self { omit_finished: false };
    /// Leaves out the finished agents.
    pub const CURRENT: Self = Self { omit_finished: true };
}

impl crate::params::Params for ListAgents {}

/// The parameters of `identity.rotateEnc`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[non_exhaustive]
pub struct RotateEnc {
    /// Gives up the post-quantum key, if the directory's relay can no longer store one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_classical: bool,
    /// Confirms that the person restored this device, which lets it replace the key that it has lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restored: bool,
}

impl crate::params::Params for RotateEnc {}

/// Defines a released parameter type, and in the module `$module` its successor with further
/// optional members. The fields are repeated, because `serde(flatten)` would not refuse unknown ones.
macro_rules! grown_params {
    (
        $(#[$meta:meta])* pub struct $name:ident { $($(#[$field_meta:meta])* pub $field:ident: $type:ty,)* }
        mod $module:ident adds { $($(#[$new_meta:meta])* pub $new:ident: $new_type:ty,)* }
    ) => {
        $(#[$meta])*
        pub struct $name { $($(#[$field_meta])* pub $field: $type,)* }

        pub(crate) mod $module {
            use super::*;

            $(#[$meta])*
            #[non_exhaustive]
            pub struct $name {
                $($(#[$field_meta])* pub $field: $type,)*
                $($(#[$new_meta])* pub $new: $new_type,)*
            }

            impl From<$name> for super::$name {
                fn from(latest: $name) -> Self {
                    Self { $($field: latest.$field,)* }
                }
            }

            impl From<super::$name> for $name {
                fn from(released: super::$name) -> Self {
                    Self { $($field: released.$field,)* $($new: Default::default(),)* }
                }
            }
        }
    };
}
pub(crate) use grown_params;
