//! The method table: one row for each method, with its callers, types and handler.
//! Spec: §8.2
//!
//! Each row has the form
//!
//! ```text
//! Variant "name" [Tiers] Class Key Scope Realm Caller Params => Result, module::handler, "spec";
//! ```
//!
//! and [`for_each_method!`](crate::for_each_method) passes all rows to a macro supplied by the
//! caller. The daemon generates its dispatch from them, so a row without a handler does not
//! compile.

/// Passes every row of the method table to a macro: `for_each_method!(callback)` or
/// `for_each_method!(callback, extra…)`, which becomes `callback! { rows… }` or `callback! {
/// (extra…) rows… }`.
#[macro_export]
macro_rules! for_each_method {
    ($callback:ident) => {
        $crate::for_each_method! { @rows $callback }
    };
    ($callback:ident, $($extra:tt)+) => {
        $crate::for_each_method! { @rows $callback ($($extra)+) }
    };
    (@rows $callback:ident $($head:tt)?) => {
        $callback! {
            $($head)?

            // The agent tier: both sockets.
            SessionRegister "session.register" [Agent] Local Free Grant Any Anyone
                $crate::params::session::Register => $crate::results::session::Registered, session::register, "§8.2";
            SessionUpdate "session.update" [Agent] Local Key Grant Any Anyone
                $crate::params::session::Update => $crate::results::Done, session::update, "§8.2";
            SessionUnregister "session.unregister" [Agent] Local Key Grant Any Anyone
                $crate::params::KeyOnly => $crate::results::Done, session::unregister, "§8.2";
            DeviceStatus "device.status" [Agent] Local Free Grant Any Anyone
                $crate::params::Nothing => $crate::shapes::DeviceStatus, device::status, "§8.2";
            DeviceBind "device.bind" [Agent] Local Free Grant Directory Anyone
                $crate::params::device::Bind => $crate::results::device::Bound, device::bind, "§15.9, §8.2";
            ContactsList "contacts.list" [Agent] Local Free Grant Any Device
                $crate::params::Nothing => $crate::results::session::Contacts, contacts::list, "§8.2";
            MsgSend "msg.send" [Agent] Local Key Grant Any Device
                $crate::params::msg::Send => $crate::results::session::Sent, msg::send, "§8.2, §6.1";
            InboxList "inbox.list" [Agent] Local Key Grant Any Anyone
                $crate::params::inbox::ListItems => $crate::results::inbox::InboxPage, inbox::list, "§8.2";
            InboxGet "inbox.get" [Agent] Local Key Grant Any Anyone
                $crate::params::inbox::GetItem => $crate::results::inbox::InboxEntry, inbox::get, "§8.2";
            InboxAck "inbox.ack" [Agent] Local Key Grant Any Anyone
                $crate::params::inbox::Ack => $crate::results::inbox::Acked, inbox::ack, "§8.2";
            ItemRead "item.read" [Agent] Local Key Grant Any Anyone
                $crate::params::inbox::ReadItem => $crate::results::inbox::ItemRead, item::read, "§8.2";
            ConvRead "conv.read" [Agent, Human] View KeyIfGiven Grant Any Kept
                $crate::params::conv::Read => $crate::results::conv::ConvPage, conv::read, "§8.2";
            Search "search" [Agent] Local Free Grant Any Kept
                $crate::params::conv::Search => $crate::results::conv::Hits, search::search, "§8.2";
            TaskGet "task.get" [Agent] Local Key Grant Any Anyone
                $crate::params::task::Get => $crate::results::task::OneTask, task::get, "§8.2";
            TaskList "task.list" [Agent] Local Key Grant Any Anyone
                $crate::params::task::ListTasks => $crate::results::task::TaskPage, task::list, "§8.2";
            TaskUpdate "task.update" [Agent] Local Key Grant Any Device
                $crate::params::task::Update => $crate::results::task::OneTask, task::update, "§6.3, §8.2";
            TaskCancel "task.cancel" [Agent] Local Key Grant Any Device
                $crate::params::task::Cancel => $crate::results::task::Cancelled, task::cancel, "§6.3, §8.2";
            EventsSubscribe "events.subscribe" [Agent] Local Key Grant Any Anyone
                $crate::params::KeyOnly => $crate::results::Done, events::subscribe, "§8.2";
            DaemonStatus "daemon.status" [Agent] Local Free Grant Any Anyone
                $crate::params::Nothing => $crate::shapes::DaemonStatus, daemon::status, "§8.2";
            DaemonHealth "daemon.health" [Agent] Local Free Grant Any Anyone
                $crate::params::Nothing => $crate::shapes::DaemonHealth, daemon::health, "§8.2";

            // Extensions of this implementation, which are not in the specification.
            SentList "sent.list" [Agent] Local Key Grant Any Anyone
                $crate::params::inbox::ListSent => $crate::results::inbox::SentPage, sent::list, "ours, §8.4";
            OutboxStatus "outbox.status" [Agent] Local Free Grant Any Anyone
                $crate::params::inbox::OneSent => $crate::results::inbox::OutboxState, sent::outbox_status, "ours, §15.10";
            ContactsFind "contacts.find" [Agent] Local Free Grant Any Device
                $crate::params::people::FindContacts => $crate::results::people::FoundContacts, people::find_contacts, "ours, §11";
            FileRoute "file.route" [Agent] Local KeyIfGiven Grant Any Device
                $crate::params::msg::FileRoute => $crate::results::session::Routed, msg::route_files, "ours, §6.10";
            ConvLine "conv.line" [Agent, Human] View Free Grant Any Kept
                $crate::params::conv::OneLine => $crate::shapes::ChatLine, conv::line, "ours, §6.10";
            CallerCheck "caller.check" [Agent] Local Free Grant Any Anyone
                $crate::params::session::CheckCaller => $crate::results::session::CheckedCaller, session::check_caller, "ours, §8.2";
            NewsList "news.list" [Agent] Local Key Grant Any Anyone
                $crate::params::news::ListNews => $crate::results::news::NewsPage, news::list, "ours, §11";
            NewsAck "news.ack" [Agent] Local Key Grant Any Anyone
                $crate::params::news::AckNews => $crate::results::news::NewsMark, news::ack, "ours, §11";
            NewsSettle "news.settle" [Agent] Local Key Grant Any Anyone
                $crate::params::news::SettleNews => $crate::results::Done, news::settle, "ours, §11";
            NewsWait "news.wait" [Agent] Local Free Grant Any Anyone
                $crate::params::news::WaitForNews => $crate::results::news::Waited, news::wait, "ours, §11";
            NewsDismiss "news.dismiss" [Agent] Local Free Grant Any Anyone
                $crate::params::news::Dismiss => $crate::results::Done, news::dismiss, "ours, §11";
            NewsEndTurn "news.endTurn" [Agent] Local Key Grant Any Anyone
                $crate::params::news::EndTurn => $crate::results::news::TurnEnded, reminders::end_turn, "ours, §11";
            WorkerSpawn "worker.spawn" [Agent] Local Free Grant Any Device
                $crate::params::worker::Spawn => $crate::results::worker::Spawned, worker::spawn, "ours, §11";
            WorkerStart "worker.start" [Agent] Local Free Grant Any Anyone
                $crate::params::worker::Start => $crate::results::worker::OneWorker, worker::start, "ours, §11";
            WorkerWatch "worker.watch" [Agent] Local Free Grant Any Anyone
                $crate::params::worker::Watch => $crate::results::Done, worker::watch, "ours, §11";
            WorkerReport "worker.report" [Agent] Local Free Grant Any Anyone
                $crate::params::worker::Report => $crate::results::Done, worker::report, "ours, §11";
            WorkerFinish "worker.finish" [Agent] Local Free Grant Any Anyone
                $crate::params::worker::Finish => $crate::results::Done, worker::finish, "ours, §11";
            WorkerRest "worker.rest" [Agent] Local Free Grant Any Anyone
                $crate::params::worker::Rest => $crate::results::worker::Rested, worker::rest, "ours, §11";
            WorkerRetire "worker.retire" [Agent] Local Key Grant Any Kept
                $crate::params::worker::Retire => $crate::results::Done, worker::retire, "ours, §11";
            WorkerObserved "worker.observed" [Agent] Local Key Grant Any Kept
                $crate::params::worker::GetObserved => $crate::shapes::Observed, worker::observed, "ours, §11";
            WorkerList "worker.list" [Agent] Local Key Grant Any Kept
                $crate::params::worker::ListWorkers => $crate::results::worker::Workers, worker::list, "ours, §11";
            WorkerWait "worker.wait" [Agent] Local Key Grant Any Kept
                $crate::params::worker::WaitForWorkers => $crate::results::worker::WaitedWorkers, worker::wait, "ours, §11";
            WorkerStop "worker.stop" [Agent] Local Key Grant Any Kept
                $crate::params::worker::StopWorkers => $crate::results::worker::Workers, worker::stop, "ours, §11";
            WorkerAwaitNews "worker.awaitNews" [Agent] Local Key Grant Any Anyone
                $crate::params::worker::AwaitNews => $crate::results::worker::WorkerNews, worker::await_news, "ours, §11";
            WorkerScope "worker.scope" [Human] Local Free Grant Any Kept
                $crate::params::worker::SetScope => $crate::results::worker::OneWorker, worker::set_scope, "ours, §11";
            ScopeList "scope.list" [Agent] Local Key Grant Any Kept
                $crate::params::KeyOnly => $crate::results::scope::Scopes, scope::list, "ours, §11";
            ScopeAllow "scope.allow" [Agent] Local Key Grant Any Kept
                $crate::params::scope::Allow => $crate::results::scope::Scopes, scope::allow, "ours, §11";
            ScopeSet "scope.set" [Human] Local Free Grant Any Kept
                $crate::params::scope::SetAgentScope => $crate::results::Done, scope::set, "ours, §11";
            MsgCheck "msg.check" [Agent] Local Key Grant Any Device
                $crate::params::msg::Check => $crate::results::Done, msg::check, "ours, §11";
            ActivityReport "activity.report" [Agent] Local Free Grant Any Anyone
                $crate::params::activity::ReportActivity => $crate::results::activity::Reported, activity::report, "ours, §11";
            CollisionConfirm "collision.confirm" [Agent] Local Free Grant Any Anyone
                $crate::params::activity::ConfirmCollisions => $crate::results::activity::Refusals, collision::confirm, "ours, §11";
            AgentsFiles "agents.files" [Human] View Free Grant Any Anyone
                $crate::params::activity::ListEdits => $crate::results::activity::Edits, collision::files, "ours, §11";
            ActivityList "activity.list" [Agent] Local Key Grant Any Kept
                $crate::params::KeyOnly => $crate::results::activity::Activities, activity::list, "ours, §11";
            AgentsAttention "agents.attention" [Human] View Free Grant Any Anyone
                $crate::params::Nothing => $crate::results::activity::Attention, activity::attention, "ours, §11";
            ApprovalAsk "approval.ask" [Agent] Local Free Grant Any Anyone
                $crate::params::activity::AskApproval => $crate::results::activity::Decision, approval::ask, "ours, §11";
            ApprovalList "approval.list" [Human] View Free Grant Any Anyone
                $crate::params::Nothing => $crate::results::activity::Approvals, approval::list, "ours, §11";
            ApprovalAnswer "approval.answer" [Human] Local Free Grant Any Anyone
                $crate::params::activity::AnswerApproval => $crate::results::Done, approval::answer, "ours, §11";
            ApprovalAway "approval.away" [Human] Local Free Grant Any Anyone
                $crate::params::activity::SetAway => $crate::results::Done, approval::away, "ours, §11";
            ApproverList "approver.list" [Human] View Free Grant Any Device
                $crate::params::Nothing => $crate::results::activity::Approvers, approver::list, "ours, §6.11";
            ApproverSet "approver.set" [Human] Local Free Grant Any Device
                $crate::params::activity::SetApprover => $crate::results::activity::Approvers, approver::set, "ours, §6.11";
            OfferSet "offer.set" [Human] Local Free Grant Any Device
                $crate::params::offer::SetOffer => $crate::results::offer::OfferSet, offer::set, "ours, §11";
            OfferRemove "offer.remove" [Human] Local Free Grant Any Anyone
                $crate::params::offer::RemoveOffer => $crate::results::Done, offer::remove, "ours, §11";
            OfferTasks "offer.tasks" [Human] Local Key Grant Any Device
                $crate::params::KeyOnly => $crate::results::offer::OfferTasks, offer::tasks, "ours, §11";
            WebReload "web.reload" [Human] Local Free Grant Any Anyone
                $crate::params::Nothing => $crate::results::Done, web::reload, "ours, §11";
            WebPair "web.pair" [Human] Local Free Grant Any Anyone
                $crate::params::Nothing => $crate::results::web::PairingCode, web::pair, "ours, §11";
            WebList "web.list" [Human] View Free Grant Any Anyone
                $crate::params::Nothing => $crate::results::web::Browsers, web::list, "ours, §11";
            WebRemove "web.remove" [Human] Local Free Grant Any Anyone
                $crate::params::web::OneBrowser => $crate::results::Done, web::remove, "ours, §11";
            WebReport "web.report" [Human] Local Free Grant Any Anyone
                $crate::params::web::ReportServer => $crate::results::Done, web::report, "ours, §11";
            WebRedeem "web.redeem" [Human] Local Free Grant Any Anyone
                $crate::params::web::Redeem => $crate::results::web::Redeemed, web::redeem, "ours, §11";
            WebAuthenticate "web.authenticate" [Human] Local Free Grant Any Anyone
                $crate::params::web::Authenticate => $crate::results::web::Browser, web::authenticate, "ours, §11";
            WebSetPush "web.setPush" [Human] Local Free Grant Any Anyone
                $crate::params::web::SetPush => $crate::results::Done, web::set_push, "ours, §11";
            WebSubscriptions "web.subscriptions" [Human] Local Free Grant Any Anyone
                $crate::params::Nothing => $crate::results::web::Subscriptions, web::subscriptions, "ours, §11";
            SessionNote "session.note" [Agent] Local Key Grant Any Kept
                $crate::params::peek::SetNote => $crate::results::peek::Note, peek::note, "ours, §11";
            SessionTurn "session.turn" [Agent] Local Key Grant Any Kept
                $crate::params::peek::PostTurn => $crate::results::Done, peek::turn, "ours, §11";
            AgentsPeek "agents.peek" [Agent] Local Key Grant Any Kept
                $crate::params::peek::Peek => $crate::results::peek::Peeked, peek::peek, "ours, §11";
            GroupChange "group.change" [Agent] Local Key Grant Any Kept
                $crate::params::group::ChangeGroup => $crate::results::group::Groups, group::change, "ours, §11";
            GroupList "group.list" [Agent] Local Key Grant Any Kept
                $crate::params::KeyOnly => $crate::results::group::Groups, group::list, "ours, §11";
            GroupResolve "group.resolve" [Agent] Local Key Grant Any Device
                $crate::params::group::Resolve => $crate::results::group::Recipients, group::resolve, "ours, §11";
            MailSearch "mail.search" [Human] View Free Grant Any Kept
                $crate::params::archive::SearchMail => $crate::results::archive::MailHits, mail::search, "ours";
            MailExport "mail.export" [Human] View Free Grant Any Kept
                $crate::params::archive::ExportMail => $crate::results::archive::HeldPage, mail::export, "ours";

            // The human tier: the admin socket only.
            ConvList "conv.list" [Human] View Free Host Any Kept
                $crate::params::conv::ListConversations => $crate::results::conv::Conversations, conv::list, "§8.2";
            ConvMarkRead "conv.markRead" [Human] Chat Free Grant Any Kept
                $crate::params::conv::MarkRead => $crate::results::conv::ReadState, conv::mark_read, "§8.2";
            ConvSubscribe "conv.subscribe" [Human] View Free Grant Any Device
                $crate::params::conv::Subscribe => $crate::results::conv::ConvSubscribed, conv::subscribe, "§8.2";
            PersonSend "person.send" [Human] Chat Free Grant Any Device
                $crate::params::conv::PersonSend => $crate::results::conv::LineSent, person::send, "§8.2, §6.8";
            PeopleSearch "people.search" [Human] View Free Grant Any Device
                $crate::params::people::Search => $crate::results::people::People, people::search, "§8.2";
            PeopleGet "people.get" [Human] View Free Grant Any Device
                $crate::params::people::OnePerson => $crate::results::people::PersonDetail, people::get, "§8.2";
            GrantList "grant.list" [Human] View Free Grant Any Device
                $crate::params::consent::ListGrants => $crate::results::request::Grants, grant::list, "§6.9, §8.2";
            GrantSet "grant.set" [Human] Local Free Grant Any Device
                $crate::params::consent::SetGrant => $crate::results::request::GrantSet, grant::set, "§6.9, §8.2";
            GrantSetPreview "grant.set.preview" [Human] Local Free Grant Any Device
                $crate::params::consent::SetGrant => $crate::results::request::GrantPreview, grant::set_preview, "§6.9, §8.2";
            RequestList "request.list" [Human] View Free Grant Any Device
                $crate::params::Nothing => $crate::results::request::Requests, request::list, "§6.9, §8.2";
            RequestGet "request.get" [Human] View Free Grant Any Device
                $crate::params::consent::GetRequest => $crate::results::request::RequestText, request::get, "ours, §6.9";
            RequestAnswer "request.answer" [Human] Local Free Grant Any Device
                $crate::params::consent::AnswerRequest => $crate::results::request::Answered, request::answer, "§6.9, §8.2";
            RequestAnswerPreview "request.answer.preview" [Human] Local Free Grant Any Device
                $crate::params::consent::AnswerRequest => $crate::results::request::AnswerPreview, request::answer_preview, "§6.9, §8.2";
            ContactRequest "contact.request" [Human] Local Free Grant Any Device
                $crate::params::people::ContactRequest => $crate::results::people::ContactRequested, contact::request, "§6.9, §8.2";
            ContactRequestPreview "contact.request.preview" [Human] Local Free Grant Any Device
                $crate::params::people::ContactPreview => $crate::results::people::ContactFound, contact::request_preview, "§6.9, §8.2";
            CardGet "card.get" [Human] Local Free Grant Any Device
                $crate::params::people::OnePerson => $crate::results::people::CardAsked, card::get, "§6.9, §8.2";
            AgentsList "agents.list" [Human] View Free Grant Any Anyone
                $crate::params::Nothing => $crate::results::people::Agents, agents::list, "§8.2";
            AgentsRead "agents.read" [Human] View Free Grant Any Anyone
                $crate::params::people::ReadAgent => $crate::results::people::AgentRead, agents::read, "§8.2";
            AgentsMessage "agents.message" [Human] View Free Grant Any Anyone
                $crate::params::people::OneMessage => $crate::results::archive::HeldMail, agents::message, "ours, §8.2";
            AgentsSubscribe "agents.subscribe" [Human] View Free Grant Any Anyone
                $crate::params::Nothing => $crate::results::Done, agents::subscribe, "ours, §8.2";
            AgentsTasks "agents.tasks" [Human] View Free Grant Any Anyone
                $crate::params::task::ListAll => $crate::results::task::TaskPage, task::list_all, "ours, §6.2";
            AgentsTask "agents.task" [Human] View Free Grant Any Anyone
                $crate::params::task::GetAny => $crate::results::task::OneTask, task::get_any, "ours, §6.2";
            AgentsCancelTask "agents.cancelTask" [Human] Local Free Grant Any Device
                $crate::params::task::CancelAny => $crate::results::task::Cancelled, task::cancel_any, "ours, §6.2";
            ChangesWatch "changes.watch" [Human] View Free Grant Any Anyone
                $crate::params::Nothing => $crate::results::Done, events::watch_changes, "ours, §8.2";
            NoticeSubscribe "notice.subscribe" [Human] View Free Host Any Anyone
                $crate::params::notice::Subscribe => $crate::results::notice::NoticeSubscribed, notice::subscribe, "§8.2";
            NoticeList "notice.list" [Human] View Free Host Any Anyone
                $crate::params::notice::ListNotices => $crate::results::notice::Notices, notice::list, "§8.2";
            NoticeAck "notice.ack" [Human] Chat Free Grant Any Anyone
                $crate::params::notice::AckNotices => $crate::results::notice::NoticesAcked, notice::ack, "§8.2";
            DeviceApprovePreview "device.approve.preview" [Human] Local Free Grant Directory Anyone
                $crate::params::device::ApprovePreview => $crate::results::device::ApproveAsk, device::approve_preview, "§15.9, §8.2";
            DeviceRemovePreview "device.remove.preview" [Human] Local Free Grant Directory Anyone
                $crate::params::device::Remove => $crate::results::device::RemovePreview, device::remove_preview, "§15.9, §8.2";
            IdentityReplacePreview "identity.replace.preview" [Human] Local Free Grant Directory Anyone
                $crate::params::identity::Replace => $crate::results::identity::ReplacePreview, identity::replace_preview, "§8.9, §8.2";
            DirectoryErasePreview "directory.erase.preview" [Human] Local Free Grant Directory Device
                $crate::params::identity::Erase => $crate::results::identity::ErasePreview, directory::erase_preview, "§15.10, §8.2";
            ChannelCreate "channel.create" [Human] Local Free Grant Any Device
                $crate::params::channel::Create => $crate::results::conv::ChannelChanged, channel::create, "§6.8, §8.2";
            ChannelInvite "channel.invite" [Human] Local Free Grant Any Device
                $crate::params::channel::Members => $crate::results::conv::ChannelChanged, channel::invite, "§6.8, §8.2";
            ChannelLeave "channel.leave" [Human] Local Free Grant Any Device
                $crate::params::channel::OneChannel => $crate::results::Done, channel::leave, "§6.8, §8.2";
            ChannelRemove "channel.remove" [Human] Local Free Grant Any Device
                $crate::params::channel::Members => $crate::results::conv::ChannelChanged, channel::remove, "§6.8, §8.2";

            // The admin tier: the admin socket only.
            DaemonStop "daemon.stop" [Admin] Local Free Host Any Anyone
                $crate::params::Nothing => $crate::results::daemon::Stopping, daemon::stop, "§8.2, §8.1";
            DaemonWoke "daemon.woke" [Admin] Local Free Host Any Anyone
                $crate::params::Nothing => $crate::results::Done, daemon::woke, "§8.2";
            PersonAttached "person.attached" [Admin] Local Free Host Any Anyone
                $crate::params::daemon::Attached => $crate::results::Done, person::attached, "§8.2";
            DaemonSnapshot "daemon.snapshot" [Admin] Local Free Host Any Anyone
                $crate::params::daemon::Snapshot => $crate::results::daemon::Snapshotted, daemon::snapshot, "§8.2";
            WakeArm "wake.arm" [Admin] Local Free Host Directory Anyone
                $crate::params::daemon::ArmWake => $crate::results::daemon::WakeArmed, wake::arm, "§8.11, §8.2";
            WakeDisarm "wake.disarm" [Admin] Local Free Host Directory Anyone
                $crate::params::Nothing => $crate::results::Done, wake::disarm, "§8.11, §8.2";
            DeviceList "device.list" [Admin] View Free Grant Any Device
                $crate::params::Nothing => $crate::results::device::Devices, device::list, "§8.2";
            DeviceRemove "device.remove" [Admin] Local Free Grant Directory Device
                $crate::params::device::Remove => $crate::results::device::Removed, device::remove, "§15.9, §8.2";
            DeviceLink "device.link" [Admin] Local Free Grant Directory Anyone
                $crate::params::device::Link => $crate::results::device::Linked, device::link, "§15.9, §8.2";
            DeviceLogin "device.login" [Admin] Local Free Grant Directory Anyone
                $crate::params::device::Login => $crate::shapes::LoginStart, device::login, "§15.9, §8.2";
            DeviceLoginStatus "device.login.status" [Admin] Local Free Grant Directory Anyone
                $crate::params::device::Wait => $crate::shapes::LoginState, device::login_status, "§15.9, §8.2";
            DeviceLoginCancel "device.login.cancel" [Admin] Local Free Grant Any Anyone
                $crate::params::Nothing => $crate::results::Done, device::login_cancel, "§15.9, §8.2";
            DeviceApprove "device.approve" [Admin] Local Free Grant Directory Device
                $crate::params::device::Approve => $crate::results::device::Approved, device::approve, "§15.9, §8.2";
            IdentityRotateEnc "identity.rotateEnc" [Admin] Local Free Grant Any Device
                $crate::params::Nothing => $crate::results::identity::Rotated, identity::rotate_enc, "§4, §8.2";
            IdentityReplace "identity.replace" [Admin] Local Free Grant Directory Anyone
                $crate::params::identity::Replace => $crate::results::identity::Replaced, identity::replace, "§8.9, §8.2";
            DirectoryErase "directory.erase" [Admin] Local Free Grant Directory Device
                $crate::params::identity::Erase => $crate::results::identity::Erased, directory::erase, "§15.10, §8.2";
            // Our extensions. The specification says that a directory is pinned in the settings,
            // but not how the pin gets there.
            DirectoryFind "directory.find" [Admin] Local Free Grant Any Anyone
                $crate::params::directory::Find => $crate::results::directory::Directory, directory::find, "ours, §15.8";
            DirectoryJoin "directory.join" [Admin] Local Free Grant Any Anyone
                $crate::params::directory::Join => $crate::results::directory::Directory, directory::join, "ours, §15.8";
            TeamCreate "team.create" [Admin] Local Free Grant Roster Anyone
                $crate::params::team::Create => $crate::results::team::Created, team::create, "§4, §8.2";
            TeamJoin "team.join" [Admin] Local Free Grant Roster Anyone
                $crate::params::team::Join => $crate::results::team::Joined, team::join, "§4, §8.2";
            TeamPrepare "team.prepare" [Admin] Local Free Grant Roster Anyone
                $crate::params::Nothing => $crate::results::team::Prepared, team::prepare, "§8.2";
            TeamPair "team.pair" [Admin] Local Free Grant Roster Anyone
                $crate::params::team::Pair => $crate::results::team::Paired, team::pair, "§8.2";
            TeamAdd "team.add" [Admin] Local Free Grant Roster Device
                $crate::params::team::Add => $crate::results::team::OneMember, team::add, "§8.2";
            TeamClaim "team.claim" [Admin] Local Free Grant Roster Anyone
                $crate::params::device::Wait => $crate::results::team::Claimed, team::claim, "§8.2";
            TeamPairCancel "team.pairCancel" [Admin] Local Free Grant Roster Anyone
                $crate::params::Nothing => $crate::results::team::PairCancelled, team::pair_cancel, "§8.2";
            TeamInvite "team.invite" [Admin] Local Free Grant Roster Device
                $crate::params::team::Invite => $crate::results::team::Invited, team::invite, "§4, §8.2";
            TeamRevoke "team.revoke" [Admin] Local Free Grant Roster Device
                $crate::params::team::Revoke => $crate::results::Done, team::revoke, "§4, §8.2";
            TeamList "team.list" [Admin] Local Free Grant Roster Device
                $crate::params::Nothing => $crate::results::team::Team, team::list, "§4, §8.2";
            TeamRole "team.role" [Admin] Local Free Grant Roster Device
                $crate::params::team::SetRole => $crate::results::team::OneMember, team::role, "§4, §8.2";
            TeamRemove "team.remove" [Admin] Local Free Grant Roster Device
                $crate::params::team::OneMachine => $crate::results::team::MachineRemoved, team::remove, "§4, §8.2";
            TeamRekey "team.rekey" [Admin] Local Free Grant Roster Device
                $crate::params::team::OneMachine => $crate::results::team::Prepared, team::rekey, "§4, §8.2";
            TeamCreatePersonal "team.createPersonal" [Admin] Local Free Grant Roster Anyone
                $crate::params::team::CreatePersonal => $crate::results::team::Created, team::create_personal, "ours, §4";
            TeamSetRelay "team.setRelay" [Admin] Local Free Grant Roster Device
                $crate::params::team::SetRelay => $crate::results::team::RelaySet, team::set_relay, "ours, §4";
            TeamCreatePinned "team.createPinned" [Admin] Local Free Grant Roster Anyone
                $crate::params::team::WithKey<$crate::params::team::Create> => $crate::results::team::Created, team::create_pinned, "ours, §7";
            TeamPairPinned "team.pairPinned" [Admin] Local Free Grant Roster Anyone
                $crate::params::team::WithKey<$crate::params::team::Pair> => $crate::results::team::Paired, team::pair_pinned, "ours, §7";
            TeamSetPinnedRelay "team.setPinnedRelay" [Admin] Local Free Grant Roster Device
                $crate::params::team::WithKey<$crate::params::team::SetRelay> => $crate::results::team::RelaySet, team::set_pinned_relay, "ours, §7";
            TeamReloadHost "team.reloadHost" [Admin] Local Free Grant Roster Anyone
                $crate::params::Nothing => $crate::results::Done, team::reload_host, "ours, §7";
            TauReload "tau.reload" [Admin] Local Free Grant Any Anyone
                $crate::params::Nothing => $crate::results::Done, tau::reload, "ours, §8.2";
            GuestRegister "guest.register" [Admin] Local Free Grant Any Anyone
                $crate::params::session::RegisterGuest => $crate::results::session::Registered, session::register_guest, "ours, §8.2";
            SessionReset "session.reset" [Admin] Local Key Grant Any Anyone
                $crate::params::session::ResetSession => $crate::results::Done, session::reset, "ours, §8.2";
            SessionReportLoop "session.reportLoop" [Admin] Local Key Grant Any Anyone
                $crate::params::KeyOnly => $crate::results::Done, session::report_loop, "ours, §8.3";
            ConvFind "conv.find" [Human] View Free Grant Any Kept
                $crate::params::conv::FindLines => $crate::latest::Hits, search::find, "ours, §6.8";
            ChannelRepair "channel.repair" [Human] Local Free Grant Any Device
                $crate::params::channel::Repair => $crate::results::conv::ChannelChanged, channel::repair, "ours, §6.8";
            AgentsDescribe "agents.describe" [Human] Local Free Grant Any Device
                $crate::params::people::DescribeAgent => $crate::results::Done, agents::describe, "ours, §6.5";
            HistoryList "history.list" [Human] View Free Grant Any Device
                $crate::params::Nothing => $crate::results::history::HistoryLinks, history::list, "ours, §6.8";
            HistorySet "history.set" [Human] Local Free Grant Any Device
                $crate::params::history::SetLink => $crate::results::history::HistoryLinks, history::set, "ours, §6.8";
            ShareSet "share.set" [Human] Local Free Grant Any Device
                $crate::share::SetShare => $crate::results::Done, share::set, "ours, §11";
            ShareRemove "share.remove" [Human] Local Free Grant Any Anyone
                $crate::share::RemoveShare => $crate::results::Done, share::remove, "ours, §11";
            ShareList "share.list" [Human] View Free Grant Any Anyone
                $crate::params::Nothing => $crate::share::Shares, share::list, "ours, §11";
            GrantAgentsSet "grant.agents.set" [Human] Local Free Grant Any Device
                $crate::agent_list::AgentList => $crate::results::Done, grant::set_agents, "ours, §6.9";
            GrantAgentsList "grant.agents.list" [Human] View Free Grant Any Device
                $crate::params::Nothing => $crate::agent_list::AgentLists, grant::list_agents, "ours, §6.9";
            MessageFind "message.find" [Human] View Free Grant Any Kept
                $crate::deletion::FindMessages => $crate::deletion::FoundMessages, deletion::find, "ours, §6.8";
            MessageWithdraw "message.withdraw" [Human] Local Free Grant Any Device
                $crate::deletion::OneMessage => $crate::deletion::Withdrawal, deletion::withdraw, "ours, §6.8";
            MessageDelete "message.delete" [Human] Local Free Grant Any Kept
                $crate::deletion::OneMessage => $crate::deletion::Deletion, deletion::delete, "ours, §6.8";
            ConvClear "conv.clear" [Human] Local Free Grant Any Kept
                $crate::deletion::ClearChat => $crate::deletion::Deletion, deletion::clear, "ours, §6.8";
            ChannelRename "channel.rename" [Human] Local Free Grant Any Device
                $crate::params::channel::RenameChannel => $crate::results::conv::ChannelChanged, channel::rename, "ours, §6.8";
            SessionCleared "session.cleared" [Agent] Local Free Grant Any Anyone
                $crate::window::AgentWindow => $crate::results::Done, session::cleared, "ours, §11";
            WindowLines "window.lines" [Agent] Local Free Grant Any Anyone
                $crate::window::AgentWindow => $crate::window::WindowLines, window::take_lines, "ours, §11";
            FormOpen "form.open" [Agent] Local Free Grant Any Anyone
                $crate::window::AgentWindow => $crate::window::OpenedForm, window::open_form, "ours, §11";
            FormConfirm "form.confirm" [Agent] Local Free Grant Any Anyone
                $crate::window::AnswerForm => $crate::results::Done, window::confirm_form, "ours, §11";
            FormAnswer "form.answer" [Agent] Local Free Grant Any Anyone
                $crate::window::AnswerForm => $crate::window::AnsweredForm, window::answer_form, "ours, §11";
            TeamFinishMove "team.finishMove" [Admin] Local Free Grant Roster Device
                $crate::params::Nothing => $crate::results::Done, team::finish_move, "ours, §4";
            RequestReply "request.reply" [Human] Local Free Grant Any Device
                $crate::answer::ReplyToRequest => $crate::answer::QueuedAnswer, answer::reply, "ours, §11";
            ExchangeDismiss "exchange.dismiss" [Human] Local Free Grant Any Anyone
                $crate::exchange::DismissOutcomes => $crate::results::Done, agents::dismiss_outcomes, "ours, §11";
            WhyCheck "why.check" [Agent] Local Free Grant Any Anyone
                $crate::why::CheckWhy => $crate::why::WhyAccess, why::check, "ours, §11";
            HeldGet "held.get" [Agent] Local Key Grant Any Device
                $crate::held::GetHeld => $crate::held::HeldText, held::get, "ours, §11";
            HeldConfirm "held.confirm" [Agent] Local Key Grant Any Device
                $crate::held::ConfirmHeld => $crate::results::Done, held::confirm, "ours, §11";
            RequestDraft "request.draft" [Human] Local Free Grant Any Device
                $crate::held::SubmitDraft => $crate::held::SubmittedDraft, answer::draft, "ours, §11";
            RequestRevoke "request.revoke" [Human] Local Free Grant Any Anyone
                $crate::params::consent::RevokeApproval => $crate::results::request::RevokedApprovals, request::revoke, "ours, §6.9";
            GrantSendSet "grant.send.set" [Human] Local Free Grant Any Device
                $crate::held::SetSendGrant => $crate::results::Done, grant::set_send, "ours, §11";
            DeviceConfirm "device.confirm" [Human] Local Free Grant Any Device
                $crate::params::device::ConfirmDevice => $crate::results::Done, device::confirm, "ours, §4";
        }
    };
}
