//! The calls of versions 0.3 and 0.4. These tables are frozen: a new member goes into [`crate::current`].
//! Spec: §8.2

pub use crate::call::{Call, TeamShow};
use crate::methods::Method;
use crate::params::{self, Nothing};
use crate::results;

/// The methods that have a successor.
#[rustfmt::skip]
macro_rules! latest {
    (ActivityList) => { successor!(ActivityList: params::KeyOnly => super::Activities); };
    (AgentsList) => { successor!(AgentsList: super::ListAgents => super::Agents); };
    (ApprovalAnswer) => { successor!(ApprovalAnswer: super::AnswerApproval => results::Done); };
    (ApprovalAsk) => { successor!(ApprovalAsk: super::AskApproval => super::Decision); };
    (ApprovalList) => { successor!(ApprovalList: Nothing => super::Approvals); };
    (DaemonStatus) => { successor!(DaemonStatus: Nothing => super::DaemonStatus); };
    (NoticeList) => { successor!(NoticeList: params::notice::ListNotices => super::Notices); };
    (OutboxStatus) => { successor!(OutboxStatus: params::inbox::OneSent => super::OutboxState); };
    (RequestAnswer) => { successor!(RequestAnswer: super::AnswerRequest => results::request::Answered); };
    (RequestList) => { successor!(RequestList: super::ListRequests => results::request::Requests); };
    (WorkerList) => { successor!(WorkerList: params::worker::ListWorkers => super::Workers); };
    (WorkerReport) => { successor!(WorkerReport: params::worker::Report => super::Reported); };
    (WorkerStart) => { successor!(WorkerStart: super::Start => results::worker::OneWorker); };
    ($released:ident) => { pub use crate::call::$released; };
}

/// The methods that gained members after their type above was released.
#[rustfmt::skip]
macro_rules! newest {
    (ConvLine) => { successor!(ConvLine: crate::latest::OneLine => crate::latest::ChatLine); };
    (ConvList) => { successor!(ConvList: crate::latest::ListConversations => crate::latest::Conversations); };
    (ConvMarkRead) => { successor!(ConvMarkRead: crate::latest::MarkRead => results::conv::ReadState); };
    (ConvRead) => { successor!(ConvRead: crate::latest::Read => crate::latest::ConvPage); };
    (ConvSubscribe) => { successor!(ConvSubscribe: crate::latest::Subscribe => results::conv::ConvSubscribed); };
    (IdentityRotateEnc) => { successor!(IdentityRotateEnc: crate::latest::RotateEnc => results::identity::Rotated); };
    (MailExport) => { successor!(MailExport: crate::latest::ExportMail => crate::latest::HeldPage); };
    (RequestAnswer) => { successor!(RequestAnswer: crate::latest::AnswerRequest => crate::latest::Answered); };
    (Search) => { successor!(Search: crate::latest::Search => crate::latest::Hits); };
    ($unchanged:ident) => { pub use super::$unchanged; };
}

macro_rules! successor {
    ($method:ident: $params:ty => $result:ty) => {
        #[doc = concat!("[`", stringify!($method), "`](crate::call::", stringify!($method), ") with more members.")]
        #[derive(Clone, Copy, Debug)]
        pub enum $method {}

        impl Call for $method {
            const METHOD: Method = Method::$method;
            type Params = $params;
            type Result = $result;
        }
    };
}
pub(crate) use successor;

macro_rules! calls {
    ($($variant:ident $name:literal [$($tier:ident),+] $class:ident $key:ident $scope:ident $realm:ident $caller:ident
        $params:ty => $result:ty, $module:ident :: $handler:ident, $spec:literal;)*) => {
        $(latest!($variant);)*

        /// Every method with the members of version 0.4.
        pub mod newest {
            use super::{Call, Method, results};

            $(newest!($variant);)*
        }
    };
}
crate::for_each_method!(calls);
