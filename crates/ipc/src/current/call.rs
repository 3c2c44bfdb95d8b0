//! Every method as a type, with all the members that this version has.
//! Spec: §8.2

pub use crate::call::{Call, TeamShow};
use crate::latest::call::successor;
use crate::methods::Method;
use crate::params::{self, Nothing};
use crate::{latest, results};

/// The methods that have gained members. Any other has the types of its row in the method table.
#[rustfmt::skip]
macro_rules! current {
    (ActivityList) => { successor!(ActivityList: params::KeyOnly => latest::Activities); };
    (AgentsList) => { successor!(AgentsList: latest::ListAgents => latest::Agents); };
    (ApprovalAnswer) => { successor!(ApprovalAnswer: latest::AnswerApproval => results::Done); };
    (ApprovalAsk) => { successor!(ApprovalAsk: latest::AskApproval => latest::Decision); };
    (ApprovalList) => { successor!(ApprovalList: Nothing => latest::Approvals); };
    (ConvLine) => { successor!(ConvLine: latest::OneLine => latest::ChatLine); };
    (ConvList) => { successor!(ConvList: latest::ListConversations => latest::Conversations); };
    (ConvMarkRead) => { successor!(ConvMarkRead: latest::MarkRead => results::conv::ReadState); };
    (ConvRead) => { successor!(ConvRead: latest::Read => latest::ConvPage); };
    (ConvSubscribe) => { successor!(ConvSubscribe: latest::Subscribe => results::conv::ConvSubscribed); };
    (DaemonStatus) => { successor!(DaemonStatus: Nothing => latest::DaemonStatus); };
    (IdentityRotateEnc) => { successor!(IdentityRotateEnc: latest::RotateEnc => results::identity::Rotated); };
    (MailExport) => { successor!(MailExport: latest::ExportMail => latest::HeldPage); };
    (NewsWait) => { successor!(NewsWait: latest::WaitForNews => crate::window::WaitOutcome); };
    (NoticeList) => { successor!(NoticeList: params::notice::ListNotices => latest::Notices); };
    (OfferTasks) => { successor!(OfferTasks: latest::ListOfferTasks => results::offer::OfferTasks); };
    (OutboxStatus) => { successor!(OutboxStatus: params::inbox::OneSent => latest::OutboxState); };
    (RequestAnswer) => { successor!(RequestAnswer: latest::AnswerRequest => latest::Answered); };
    (RequestGet) => { successor!(RequestGet: params::consent::GetRequest => latest::RequestText); };
    (RequestList) => { successor!(RequestList: latest::ListRequests => latest::Requests); };
    (Search) => { successor!(Search: latest::Search => latest::Hits); };
    (SessionRegister) => { successor!(SessionRegister: latest::Register => results::session::Registered); };
    (TeamPairPinned) => { successor!(TeamPairPinned: latest::WithKey<params::team::Pair> => results::team::Paired); };
    (TeamSetPinnedRelay) => { successor!(TeamSetPinnedRelay: latest::WithKey<params::team::SetRelay> => results::team::RelaySet); };
    (WorkerList) => { successor!(WorkerList: params::worker::ListWorkers => latest::Workers); };
    (WorkerReport) => { successor!(WorkerReport: params::worker::Report => latest::Reported); };
    (WorkerStart) => { successor!(WorkerStart: latest::Start => results::worker::OneWorker); };
    ($unchanged:ident) => { pub use crate::call::$unchanged; };
}

macro_rules! calls {
    ($($variant:ident $name:literal [$($tier:ident),+] $class:ident $key:ident $scope:ident $realm:ident $caller:ident
        $params:ty => $result:ty, $module:ident :: $handler:ident, $spec:literal;)*) => {
        $(current!($variant);)*
    };
}
crate::for_each_method!(calls);
