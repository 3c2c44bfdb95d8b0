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
                $crate::methods::session::Register => $crate::methods::session::Registered, session::register, "§8.2";
            SessionUpdate "session.update" [Agent] Local Key Grant Any Anyone
                $crate::methods::session::Update => $crate::shapes::Done, session::update, "§8.2";
            SessionUnregister "session.unregister" [Agent] Local Key Grant Any Anyone
                $crate::params::KeyOnly => $crate::shapes::Done, session::unregister, "§8.2";
            DeviceStatus "device.status" [Agent] Local Free Grant Any Anyone
                $crate::params::Nothing => $crate::shapes::DeviceStatus, device::status, "§8.2";
            DeviceBind "device.bind" [Agent] Local Free Grant Directory Anyone
                $crate::methods::device::Bind => $crate::methods::device::Bound, device::bind, "§15.9, §8.2";
            ContactsList "contacts.list" [Agent] Local Free Grant Any Device
                $crate::params::Nothing => $crate::methods::people::Contacts, contacts::list, "§8.2";
            MsgSend "msg.send" [Agent] Local Key Grant Any Device
                $crate::methods::msg::Send => $crate::methods::msg::Sent, msg::send, "§8.2, §6.1";
            InboxList "inbox.list" [Agent] Local Key Grant Any Anyone
                $crate::methods::inbox::ListItems => $crate::methods::inbox::InboxPage, inbox::list, "§8.2";
            InboxGet "inbox.get" [Agent] Local Key Grant Any Anyone
                $crate::methods::inbox::GetItem => $crate::methods::inbox::InboxEntry, inbox::get, "§8.2";
            InboxAck "inbox.ack" [Agent] Local Key Grant Any Anyone
                $crate::methods::inbox::Ack => $crate::methods::inbox::Acked, inbox::ack, "§8.2";
            ItemRead "item.read" [Agent] Local Key Grant Any Anyone
                $crate::methods::inbox::ReadItem => $crate::methods::inbox::ItemRead, item::read, "§8.2";
            ConvRead "conv.read" [Agent, Human] View KeyIfGiven Grant Any Kept
                $crate::methods::conv::Read => $crate::methods::conv::ConvPage, conv::read, "§8.2";
            Search "search" [Agent] Local Free Grant Any Kept
                $crate::methods::conv::Search => $crate::methods::conv::Hits, search::search, "§8.2";
            TaskGet "task.get" [Agent] Local Key Grant Any Anyone
                $crate::methods::task::Get => $crate::methods::task::OneTask, task::get, "§8.2";
            TaskList "task.list" [Agent] Local Key Grant Any Anyone
                $crate::methods::task::ListTasks => $crate::methods::task::TaskPage, task::list, "§8.2";
            TaskUpdate "task.update" [Agent] Local Key Grant Any Device
                $crate::methods::task::Update => $crate::methods::task::OneTask, task::update, "§6.3, §8.2";
            TaskCancel "task.cancel" [Agent] Local Key Grant Any Device
                $crate::methods::task::Cancel => $crate::methods::task::Cancelled, task::cancel, "§6.3, §8.2";
            EventsSubscribe "events.subscribe" [Agent] Local Key Grant Any Anyone
                $crate::params::KeyOnly => $crate::shapes::Done, events::subscribe, "§8.2";
            DaemonStatus "daemon.status" [Agent] Local Free Grant Any Anyone
                $crate::params::Nothing => $crate::shapes::DaemonStatus, daemon::status, "§8.2";
            DaemonHealth "daemon.health" [Agent] Local Free Grant Any Anyone
                $crate::params::Nothing => $crate::shapes::DaemonHealth, daemon::health, "§8.2";

            // Extensions of this implementation, which are not in the specification.
            SentList "sent.list" [Agent] Local Key Grant Any Anyone
                $crate::methods::inbox::ListSent => $crate::methods::inbox::SentPage, sent::list, "ours, §8.4";
            OutboxStatus "outbox.status" [Agent] Local Free Grant Any Anyone
                $crate::methods::inbox::OneSent => $crate::methods::inbox::OutboxState, sent::outbox_status, "ours, §15.10";
            ContactsFind "contacts.find" [Agent] Local Free Grant Any Device
                $crate::methods::people::FindContacts => $crate::methods::people::FoundContacts, people::find_contacts, "ours, §11";
            FileRoute "file.route" [Agent] Local KeyIfGiven Grant Any Device
                $crate::methods::msg::FileRoute => $crate::methods::msg::Routed, msg::route_files, "ours, §6.10";
            FileAwait "file.await" [Agent] Local Key Grant Any Device
                $crate::methods::msg::AwaitFiles => $crate::methods::msg::FilesAwaited, files::await_files, "ours, §6.10";
            ConvLine "conv.line" [Agent, Human] View Free Grant Any Kept
                $crate::methods::conv::OneLine => $crate::shapes::ChatLine, conv::line, "ours, §6.10";
            CallerCheck "caller.check" [Agent] Local Free Grant Any Anyone
                $crate::methods::session::CheckCaller => $crate::methods::session::CheckedCaller, session::check_caller, "ours, §8.2";
            NewsList "news.list" [Agent] Local Key Grant Any Anyone
                $crate::methods::news::ListNews => $crate::methods::news::NewsPage, news::list, "ours, §11";
            NewsAck "news.ack" [Agent] Local Key Grant Any Anyone
                $crate::methods::news::AckNews => $crate::methods::news::NewsMark, news::ack, "ours, §11";
            NewsSettle "news.settle" [Agent] Local Key Grant Any Anyone
                $crate::methods::news::SettleNews => $crate::shapes::Done, news::settle, "ours, §11";
            NewsWait "news.wait" [Agent] Local Free Grant Any Anyone
                $crate::methods::news::WaitForNews => $crate::methods::news::Waited, news::wait, "ours, §11";
            NewsDismiss "news.dismiss" [Agent] Local Free Grant Any Anyone
                $crate::methods::news::Dismiss => $crate::shapes::Done, news::dismiss, "ours, §11";
            NewsEndTurn "news.endTurn" [Agent] Local Key Grant Any Anyone
                $crate::methods::news::EndTurn => $crate::methods::news::TurnEnded, reminders::end_turn, "ours, §11";
            WorkerSpawn "worker.spawn" [Agent] Local Free Grant Any Device
                $crate::methods::worker::Spawn => $crate::methods::worker::Spawned, worker::spawn, "ours, §11";
            WorkerStart "worker.start" [Agent] Local Free Grant Any Anyone
                $crate::methods::worker::Start => $crate::methods::worker::OneWorker, worker::start, "ours, §11";
            WorkerWatch "worker.watch" [Agent] Local Free Grant Any Anyone
                $crate::methods::worker::Watch => $crate::shapes::Done, worker::watch, "ours, §11";
            WorkerReport "worker.report" [Agent] Local Free Grant Any Anyone
                $crate::methods::worker::Report => $crate::methods::worker::Reported, worker::report, "ours, §11";
            WorkerFinish "worker.finish" [Agent] Local Free Grant Any Anyone
                $crate::methods::worker::Finish => $crate::shapes::Done, worker::finish, "ours, §11";
            WorkerRest "worker.rest" [Agent] Local Free Grant Any Anyone
                $crate::methods::worker::Rest => $crate::methods::worker::Rested, worker::rest, "ours, §11";
            WorkerRetire "worker.retire" [Agent] Local Key Grant Any Kept
                $crate::methods::worker::Retire => $crate::shapes::Done, worker::retire, "ours, §11";
            WorkerObserved "worker.observed" [Agent] Local Key Grant Any Kept
                $crate::methods::worker::GetObserved => $crate::shapes::Observed, worker::observed, "ours, §11";
            WorkerList "worker.list" [Agent] Local Key Grant Any Kept
                $crate::methods::worker::ListWorkers => $crate::methods::worker::Workers, worker::list, "ours, §11";
            WorkerWait "worker.wait" [Agent] Local Key Grant Any Kept
                $crate::methods::worker::WaitForWorkers => $crate::methods::worker::WaitedWorkers, worker::wait, "ours, §11";
            WorkerStop "worker.stop" [Agent] Local Key Grant Any Kept
                $crate::methods::worker::StopWorkers => $crate::methods::worker::Workers, worker::stop, "ours, §11";
            WorkerAwaitNews "worker.awaitNews" [Agent] Local Key Grant Any Anyone
                $crate::methods::worker::AwaitNews => $crate::methods::worker::WorkerNews, worker::await_news, "ours, §11";
            WorkerScope "worker.scope" [Human] Local Free Grant Any Kept
                $crate::methods::worker::SetScope => $crate::methods::worker::OneWorker, worker::set_scope, "ours, §11";
            ScopeList "scope.list" [Agent] Local Key Grant Any Kept
                $crate::params::KeyOnly => $crate::methods::scope::Scopes, scope::list, "ours, §11";
            ScopeAllow "scope.allow" [Agent] Local Key Grant Any Kept
                $crate::methods::scope::Allow => $crate::methods::scope::Scopes, scope::allow, "ours, §11";
            ScopeSet "scope.set" [Human] Local Free Grant Any Kept
                $crate::methods::scope::SetAgentScope => $crate::shapes::Done, scope::set, "ours, §11";
            MsgCheck "msg.check" [Agent] Local Key Grant Any Device
                $crate::methods::msg::Check => $crate::shapes::Done, msg::check, "ours, §11";
            ActivityReport "activity.report" [Agent] Local Free Grant Any Anyone
                $crate::methods::activity::ReportActivity => $crate::methods::activity::Reported, activity::report, "ours, §11";
            CollisionConfirm "collision.confirm" [Agent] Local Free Grant Any Anyone
                $crate::methods::activity::ConfirmCollisions => $crate::methods::activity::Refusals, collision::confirm, "ours, §11";
            AgentsFiles "agents.files" [Human] View Free Grant Any Anyone
                $crate::methods::activity::ListEdits => $crate::methods::activity::Edits, collision::files, "ours, §11";
            ActivityList "activity.list" [Agent] Local Key Grant Any Kept
                $crate::params::KeyOnly => $crate::methods::activity::Activities, activity::list, "ours, §11";
            AgentsAttention "agents.attention" [Human] View Free Grant Any Anyone
                $crate::params::Nothing => $crate::methods::activity::Attention, activity::attention, "ours, §11";
            ApprovalAsk "approval.ask" [Agent] Local Free Grant Any Anyone
                $crate::methods::activity::AskApproval => $crate::methods::activity::Decision, approval::ask, "ours, §11";
            ApprovalList "approval.list" [Human] View Free Grant Any Anyone
                $crate::params::Nothing => $crate::methods::activity::Approvals, approval::list, "ours, §11";
            ApprovalAnswer "approval.answer" [Human] Local Free Grant Any Anyone
                $crate::methods::activity::AnswerApproval => $crate::shapes::Done, approval::answer, "ours, §11";
            ApprovalAway "approval.away" [Human] Local Free Grant Any Anyone
                $crate::methods::activity::SetAway => $crate::shapes::Done, approval::away, "ours, §11";
            ApproverList "approver.list" [Human] View Free Grant Any Device
                $crate::params::Nothing => $crate::methods::activity::Approvers, approver::list, "ours, §6.11";
            ApproverSet "approver.set" [Human] Local Free Grant Any Device
                $crate::methods::activity::SetApprover => $crate::methods::activity::Approvers, approver::set, "ours, §6.11";
            OfferSet "offer.set" [Human] Local Free Grant Any Device
                $crate::methods::offer::SetOffer => $crate::methods::offer::OfferSet, offer::set, "ours, §11";
            OfferRemove "offer.remove" [Human] Local Free Grant Any Anyone
                $crate::methods::offer::RemoveOffer => $crate::shapes::Done, offer::remove, "ours, §11";
            OfferCopy "offer.copy" [Human] Local Free Grant Any Device
                $crate::methods::offer::CopyTask => $crate::methods::offer::OfferTask, offer::copy, "ours, §11";
            OfferTasks "offer.tasks" [Human] Local Key Grant Any Device
                $crate::methods::offer::ListOfferTasks => $crate::methods::offer::OfferTasks, offer::tasks, "ours, §11";
            WebReload "web.reload" [Human] Local Free Grant Any Anyone
                $crate::params::Nothing => $crate::shapes::Done, web::reload, "ours, §11";
            WebPair "web.pair" [Human] Local Free Grant Any Anyone
                $crate::params::Nothing => $crate::methods::web::PairingCode, web::pair, "ours, §11";
            WebList "web.list" [Human] View Free Grant Any Anyone
                $crate::params::Nothing => $crate::methods::web::Browsers, web::list, "ours, §11";
            WebRemove "web.remove" [Human] Local Free Grant Any Anyone
                $crate::methods::web::OneBrowser => $crate::shapes::Done, web::remove, "ours, §11";
            WebReport "web.report" [Human] Local Free Grant Any Anyone
                $crate::methods::web::ReportServer => $crate::shapes::Done, web::report, "ours, §11";
            WebRedeem "web.redeem" [Human] Local Free Grant Any Anyone
                $crate::methods::web::Redeem => $crate::methods::web::Redeemed, web::redeem, "ours, §11";
            WebAuthenticate "web.authenticate" [Human] Local Free Grant Any Anyone
                $crate::methods::web::Authenticate => $crate::methods::web::Browser, web::authenticate, "ours, §11";
            WebSetPush "web.setPush" [Human] Local Free Grant Any Anyone
                $crate::methods::web::SetPush => $crate::shapes::Done, web::set_push, "ours, §11";
            WebSubscriptions "web.subscriptions" [Human] Local Free Grant Any Anyone
                $crate::params::Nothing => $crate::methods::web::Subscriptions, web::subscriptions, "ours, §11";
            SessionNote "session.note" [Agent] Local Key Grant Any Kept
                $crate::methods::peek::SetNote => $crate::methods::peek::Note, peek::note, "ours, §11";
            SessionTurn "session.turn" [Agent] Local Key Grant Any Kept
                $crate::methods::peek::PostTurn => $crate::shapes::Done, peek::turn, "ours, §11";
            AgentsPeek "agents.peek" [Agent] Local Key Grant Any Kept
                $crate::methods::peek::Peek => $crate::methods::peek::Peeked, peek::peek, "ours, §11";
            GroupChange "group.change" [Agent] Local Key Grant Any Kept
                $crate::methods::group::ChangeGroup => $crate::methods::group::Groups, group::change, "ours, §11";
            GroupList "group.list" [Agent] Local Key Grant Any Kept
                $crate::params::KeyOnly => $crate::methods::group::Groups, group::list, "ours, §11";
            GroupResolve "group.resolve" [Agent] Local Key Grant Any Device
                $crate::methods::group::Resolve => $crate::methods::group::Recipients, group::resolve, "ours, §11";
            MailSearch "mail.search" [Human] View Free Grant Any Kept
                $crate::methods::archive::SearchMail => $crate::methods::archive::MailHits, mail::search, "ours";
            MailExport "mail.export" [Human] View Free Grant Any Kept
                $crate::methods::archive::ExportMail => $crate::methods::archive::HeldPage, mail::export, "ours";

            // The human tier: the admin socket only.
            ConvList "conv.list" [Human] View Free Host Any Kept
                $crate::methods::conv::ListConversations => $crate::methods::conv::Conversations, conv::list, "§8.2";
            ConvMarkRead "conv.markRead" [Human] Chat Free Grant Any Kept
                $crate::methods::conv::MarkRead => $crate::methods::conv::ReadState, conv::mark_read, "§8.2";
            ConvSubscribe "conv.subscribe" [Human] View Free Grant Any Device
                $crate::methods::conv::Subscribe => $crate::methods::conv::ConvSubscribed, conv::subscribe, "§8.2";
            PersonSend "person.send" [Human] Chat Free Grant Any Device
                $crate::methods::conv::PersonSend => $crate::methods::conv::LineSent, person::send, "§8.2, §6.8";
            PeopleSearch "people.search" [Human] View Free Grant Any Device
                $crate::methods::people::Search => $crate::methods::people::People, people::search, "§8.2";
            PeopleGet "people.get" [Human] View Free Grant Any Device
                $crate::methods::people::OnePerson => $crate::methods::people::PersonDetail, people::get, "§8.2";
            GrantList "grant.list" [Human] View Free Grant Any Device
                $crate::methods::consent::ListGrants => $crate::methods::consent::Grants, grant::list, "§6.9, §8.2";
            GrantSet "grant.set" [Human] Local Free Grant Any Device
                $crate::methods::consent::SetGrant => $crate::methods::consent::GrantSet, grant::set, "§6.9, §8.2";
            GrantSetPreview "grant.set.preview" [Human] Local Free Grant Any Device
                $crate::methods::consent::SetGrant => $crate::methods::consent::GrantPreview, grant::set_preview, "§6.9, §8.2";
            RequestList "request.list" [Human] View Free Grant Any Device
                $crate::methods::consent::ListRequests => $crate::methods::consent::Requests, request::list, "§6.9, §8.2";
            RequestGet "request.get" [Human] View Free Grant Any Device
                $crate::methods::consent::GetRequest => $crate::methods::consent::RequestText, request::get, "ours, §6.9";
            RequestAnswer "request.answer" [Human] Local Free Grant Any Device
                $crate::methods::consent::AnswerRequest => $crate::methods::consent::Answered, request::answer, "§6.9, §8.2";
            RequestAnswerPreview "request.answer.preview" [Human] Local Free Grant Any Device
                $crate::methods::consent::AnswerRequest => $crate::methods::consent::AnswerPreview, request::answer_preview, "§6.9, §8.2";
            ContactRequest "contact.request" [Human] Local Free Grant Any Device
                $crate::methods::people::ContactRequest => $crate::methods::people::ContactRequested, contact::request, "§6.9, §8.2";
            ContactRequestPreview "contact.request.preview" [Human] Local Free Grant Any Device
                $crate::methods::people::ContactPreview => $crate::methods::people::ContactFound, contact::request_preview, "§6.9, §8.2";
            CardGet "card.get" [Human] Local Free Grant Any Device
                $crate::methods::people::OnePerson => $crate::methods::people::CardAsked, card::get, "§6.9, §8.2";
            AgentsList "agents.list" [Human] View Free Grant Any Anyone
                $crate::methods::people::ListAgents => $crate::methods::people::Agents, agents::list, "§8.2";
            AgentsRead "agents.read" [Human] View Free Grant Any Anyone
                $crate::methods::people::ReadAgent => $crate::methods::people::AgentRead, agents::read, "§8.2";
            AgentsMessage "agents.message" [Human] View Free Grant Any Anyone
                $crate::methods::people::OneMessage => $crate::methods::archive::HeldMail, agents::message, "ours, §8.2";
            AgentsSubscribe "agents.subscribe" [Human] View Free Grant Any Anyone
                $crate::params::Nothing => $crate::shapes::Done, agents::subscribe, "ours, §8.2";
            AgentsTasks "agents.tasks" [Human] View Free Grant Any Anyone
                $crate::methods::task::ListAll => $crate::methods::task::TaskPage, task::list_all, "ours, §6.2";
            AgentsTask "agents.task" [Human] View Free Grant Any Anyone
                $crate::methods::task::GetAny => $crate::methods::task::OneTask, task::get_any, "ours, §6.2";
            AgentsCancelTask "agents.cancelTask" [Human] Local Free Grant Any Device
                $crate::methods::task::CancelAny => $crate::methods::task::Cancelled, task::cancel_any, "ours, §6.2";
            ChangesWatch "changes.watch" [Human] View Free Grant Any Anyone
                $crate::params::Nothing => $crate::shapes::Done, events::watch_changes, "ours, §8.2";
            NoticeSubscribe "notice.subscribe" [Human] View Free Host Any Anyone
                $crate::methods::notice::Subscribe => $crate::methods::notice::NoticeSubscribed, notice::subscribe, "§8.2";
            NoticeList "notice.list" [Human] View Free Host Any Anyone
                $crate::methods::notice::ListNotices => $crate::methods::notice::Notices, notice::list, "§8.2";
            NoticeAck "notice.ack" [Human] Chat Free Grant Any Anyone
                $crate::methods::notice::AckNotices => $crate::methods::notice::NoticesAcked, notice::ack, "§8.2";
            DeviceApprovePreview "device.approve.preview" [Human] Local Free Grant Directory Anyone
                $crate::methods::device::ApprovePreview => $crate::methods::device::ApproveAsk, device::approve_preview, "§15.9, §8.2";
            DeviceRemovePreview "device.remove.preview" [Human] Local Free Grant Directory Anyone
                $crate::methods::device::Remove => $crate::methods::device::RemovePreview, device::remove_preview, "§15.9, §8.2";
            IdentityReplacePreview "identity.replace.preview" [Human] Local Free Grant Directory Anyone
                $crate::methods::identity::Replace => $crate::methods::identity::ReplacePreview, identity::replace_preview, "§8.9, §8.2";
            DirectoryErasePreview "directory.erase.preview" [Human] Local Free Grant Directory Device
                $crate::methods::identity::Erase => $crate::methods::identity::ErasePreview, directory::erase_preview, "§15.10, §8.2";
            ChannelCreate "channel.create" [Human] Local Free Grant Any Device
                $crate::methods::channel::Create => $crate::methods::channel::ChannelChanged, channel::create, "§6.8, §8.2";
            ChannelInvite "channel.invite" [Human] Local Free Grant Any Device
                $crate::methods::channel::Members => $crate::methods::channel::ChannelChanged, channel::invite, "§6.8, §8.2";
            ChannelLeave "channel.leave" [Human] Local Free Grant Any Device
                $crate::methods::channel::OneChannel => $crate::shapes::Done, channel::leave, "§6.8, §8.2";
            ChannelRemove "channel.remove" [Human] Local Free Grant Any Device
                $crate::methods::channel::Members => $crate::methods::channel::ChannelChanged, channel::remove, "§6.8, §8.2";

            // The admin tier: the admin socket only.
            DaemonStop "daemon.stop" [Admin] Local Free Host Any Anyone
                $crate::params::Nothing => $crate::methods::daemon::Stopping, daemon::stop, "§8.2, §8.1";
            DaemonWoke "daemon.woke" [Admin] Local Free Host Any Anyone
                $crate::params::Nothing => $crate::shapes::Done, daemon::woke, "§8.2";
            PersonAttached "person.attached" [Admin] Local Free Host Any Anyone
                $crate::methods::daemon::Attached => $crate::shapes::Done, person::attached, "§8.2";
            DaemonSnapshot "daemon.snapshot" [Admin] Local Free Host Any Anyone
                $crate::methods::daemon::Snapshot => $crate::methods::daemon::Snapshotted, daemon::snapshot, "§8.2";
            WakeArm "wake.arm" [Admin] Local Free Host Directory Anyone
                $crate::methods::daemon::ArmWake => $crate::methods::daemon::WakeArmed, wake::arm, "§8.11, §8.2";
            WakeDisarm "wake.disarm" [Admin] Local Free Host Directory Anyone
                $crate::params::Nothing => $crate::shapes::Done, wake::disarm, "§8.11, §8.2";
            DeviceList "device.list" [Admin] View Free Grant Any Device
                $crate::params::Nothing => $crate::methods::device::Devices, device::list, "§8.2";
            DeviceRemove "device.remove" [Admin] Local Free Grant Directory Device
                $crate::methods::device::Remove => $crate::methods::device::Removed, device::remove, "§15.9, §8.2";
            DeviceLink "device.link" [Admin] Local Free Grant Directory Anyone
                $crate::methods::device::Link => $crate::methods::device::Linked, device::link, "§15.9, §8.2";
            DeviceLogin "device.login" [Admin] Local Free Grant Directory Anyone
                $crate::methods::device::Login => $crate::shapes::LoginStart, device::login, "§15.9, §8.2";
            DeviceLoginStatus "device.login.status" [Admin] Local Free Grant Directory Anyone
                $crate::methods::device::Wait => $crate::shapes::LoginState, device::login_status, "§15.9, §8.2";
            DeviceLoginCancel "device.login.cancel" [Admin] Local Free Grant Any Anyone
                $crate::params::Nothing => $crate::shapes::Done, device::login_cancel, "§15.9, §8.2";
            DeviceApprove "device.approve" [Admin] Local Free Grant Directory Device
                $crate::methods::device::Approve => $crate::methods::device::Approved, device::approve, "§15.9, §8.2";
            IdentityRotateEnc "identity.rotateEnc" [Admin] Local Free Grant Any Device
                $crate::methods::identity::RotateEnc => $crate::methods::identity::Rotated, identity::rotate_enc, "§4, §8.2";
            IdentityReplace "identity.replace" [Admin] Local Free Grant Directory Anyone
                $crate::methods::identity::Replace => $crate::methods::identity::Replaced, identity::replace, "§8.9, §8.2";
            DirectoryErase "directory.erase" [Admin] Local Free Grant Directory Device
                $crate::methods::identity::Erase => $crate::methods::identity::Erased, directory::erase, "§15.10, §8.2";
            // Our extensions. The specification says that a directory is pinned in the settings,
            // but not how the pin gets there.
            DirectoryFind "directory.find" [Admin] Local Free Grant Any Anyone
                $crate::methods::directory::Find => $crate::methods::directory::Directory, directory::find, "ours, §15.8";
            DirectoryJoin "directory.join" [Admin] Local Free Grant Any Anyone
                $crate::methods::directory::Join => $crate::methods::directory::Directory, directory::join, "ours, §15.8";
            TeamCreate "team.create" [Admin] Local Free Grant Roster Anyone
                $crate::methods::team::Create => $crate::methods::team::Created, team::create, "§4, §8.2";
            TeamJoin "team.join" [Admin] Local Free Grant Roster Anyone
                $crate::methods::team::Join => $crate::methods::team::Joined, team::join, "§4, §8.2";
            TeamPrepare "team.prepare" [Admin] Local Free Grant Roster Anyone
                $crate::params::Nothing => $crate::methods::team::Prepared, team::prepare, "§8.2";
            TeamPair "team.pair" [Admin] Local Free Grant Roster Anyone
                $crate::methods::team::Pair => $crate::methods::team::Paired, team::pair, "§8.2";
            TeamAdd "team.add" [Admin] Local Free Grant Roster Device
                $crate::methods::team::Add => $crate::methods::team::OneMember, team::add, "§8.2";
            TeamClaim "team.claim" [Admin] Local Free Grant Roster Anyone
                $crate::methods::device::Wait => $crate::methods::team::Claimed, team::claim, "§8.2";
            TeamPairCancel "team.pairCancel" [Admin] Local Free Grant Roster Anyone
                $crate::params::Nothing => $crate::methods::team::PairCancelled, team::pair_cancel, "§8.2";
            TeamInvite "team.invite" [Admin] Local Free Grant Roster Device
                $crate::methods::team::Invite => $crate::methods::team::Invited, team::invite, "§4, §8.2";
            TeamRevoke "team.revoke" [Admin] Local Free Grant Roster Device
                $crate::methods::team::Revoke => $crate::shapes::Done, team::revoke, "§4, §8.2";
            TeamList "team.list" [Admin] Local Free Grant Roster Device
                $crate::params::Nothing => $crate::methods::team::TeamView, team::list, "§4, §8.2";
            TeamRole "team.role" [Admin] Local Free Grant Roster Device
                $crate::methods::team::SetRole => $crate::methods::team::OneMember, team::role, "§4, §8.2";
            TeamRemove "team.remove" [Admin] Local Free Grant Roster Device
                $crate::methods::team::OneMachine => $crate::methods::team::MachineRemoved, team::remove, "§4, §8.2";
            TeamRekey "team.rekey" [Admin] Local Free Grant Roster Device
                $crate::methods::team::OneMachine => $crate::methods::team::Prepared, team::rekey, "§4, §8.2";
            TeamCreatePersonal "team.createPersonal" [Admin] Local Free Grant Roster Anyone
                $crate::methods::team::CreatePersonal => $crate::methods::team::Created, team::create_personal, "ours, §4";
            TeamSetRelay "team.setRelay" [Admin] Local Free Grant Roster Device
                $crate::methods::team::SetRelay => $crate::methods::team::RelaySet, team::set_relay, "ours, §4";
            TeamReloadHost "team.reloadHost" [Admin] Local Free Grant Roster Anyone
                $crate::params::Nothing => $crate::shapes::Done, team::reload_host, "ours, §7";
            TauReload "tau.reload" [Admin] Local Free Grant Any Anyone
                $crate::params::Nothing => $crate::shapes::Done, tau::reload, "ours, §8.2";
            GuestRegister "guest.register" [Admin] Local Free Grant Any Anyone
                $crate::methods::session::RegisterGuest => $crate::methods::session::Registered, session::register_guest, "ours, §8.2";
            SessionReset "session.reset" [Admin] Local Key Grant Any Anyone
                $crate::methods::session::ResetSession => $crate::shapes::Done, session::reset, "ours, §8.2";
            SessionReportLoop "session.reportLoop" [Admin] Local Key Grant Any Anyone
                $crate::params::KeyOnly => $crate::shapes::Done, session::report_loop, "ours, §8.3";
            ConvFind "conv.find" [Human] View Free Grant Any Kept
                $crate::methods::conv::FindLines => $crate::methods::conv::Hits, search::find, "ours, §6.8";
            ChannelRepair "channel.repair" [Human] Local Free Grant Any Device
                $crate::methods::channel::Repair => $crate::methods::channel::ChannelChanged, channel::repair, "ours, §6.8";
            AgentsDescribe "agents.describe" [Human] Local Free Grant Any Device
                $crate::methods::people::DescribeAgent => $crate::shapes::Done, agents::describe, "ours, §6.5";
            HistoryList "history.list" [Human] View Free Grant Any Device
                $crate::params::Nothing => $crate::methods::history::HistoryLinks, history::list, "ours, §6.8";
            HistorySet "history.set" [Human] Local Free Grant Any Device
                $crate::methods::history::SetLink => $crate::methods::history::HistoryLinks, history::set, "ours, §6.8";
            ShareSet "share.set" [Human] Local Free Grant Any Device
                $crate::methods::share::SetShare => $crate::shapes::Done, share::set, "ours, §11";
            ShareRemove "share.remove" [Human] Local Free Grant Any Anyone
                $crate::methods::share::RemoveShare => $crate::shapes::Done, share::remove, "ours, §11";
            ShareList "share.list" [Human] View Free Grant Any Anyone
                $crate::params::Nothing => $crate::methods::share::Shares, share::list, "ours, §11";
            GrantAgentsSet "grant.agents.set" [Human] Local Free Grant Any Device
                $crate::methods::agent_list::AgentList => $crate::shapes::Done, grant::set_agents, "ours, §6.9";
            GrantAgentsList "grant.agents.list" [Human] View Free Grant Any Device
                $crate::params::Nothing => $crate::methods::agent_list::AgentLists, grant::list_agents, "ours, §6.9";
            MessageFind "message.find" [Human] View Free Grant Any Kept
                $crate::methods::deletion::FindMessages => $crate::methods::deletion::FoundMessages, deletion::find, "ours, §6.8";
            MessageWithdraw "message.withdraw" [Human] Local Free Grant Any Device
                $crate::methods::deletion::OneMessage => $crate::methods::deletion::Withdrawal, deletion::withdraw, "ours, §6.8";
            MessageDelete "message.delete" [Human] Local Free Grant Any Kept
                $crate::methods::deletion::OneMessage => $crate::methods::deletion::Deletion, deletion::delete, "ours, §6.8";
            ConvClear "conv.clear" [Human] Local Free Grant Any Kept
                $crate::methods::deletion::ClearChat => $crate::methods::deletion::Deletion, deletion::clear, "ours, §6.8";
            ChannelRename "channel.rename" [Human] Local Free Grant Any Device
                $crate::methods::channel::RenameChannel => $crate::methods::channel::ChannelChanged, channel::rename, "ours, §6.8";
            SessionCleared "session.cleared" [Agent] Local Free Grant Any Anyone
                $crate::methods::window::AgentWindow => $crate::shapes::Done, session::cleared, "ours, §11";
            WindowLines "window.lines" [Agent] Local Free Grant Any Anyone
                $crate::methods::window::AgentWindow => $crate::methods::window::WindowLines, window::take_lines, "ours, §11";
            FormOpen "form.open" [Agent] Local Free Grant Any Anyone
                $crate::methods::window::AgentWindow => $crate::methods::window::OpenedForm, window::open_form, "ours, §11";
            FormConfirm "form.confirm" [Agent] Local Free Grant Any Anyone
                $crate::methods::window::AnswerForm => $crate::shapes::Done, window::confirm_form, "ours, §11";
            FormAnswer "form.answer" [Agent] Local Free Grant Any Anyone
                $crate::methods::window::AnswerForm => $crate::methods::window::AnsweredForm, window::answer_form, "ours, §11";
            TeamFinishMove "team.finishMove" [Admin] Local Free Grant Roster Device
                $crate::params::Nothing => $crate::shapes::Done, team::finish_move, "ours, §4";
            RequestReply "request.reply" [Human] Local Free Grant Any Device
                $crate::methods::answer::ReplyToRequest => $crate::methods::answer::QueuedAnswer, answer::reply, "ours, §11";
            ExchangeDismiss "exchange.dismiss" [Human] Local Free Grant Any Anyone
                $crate::methods::exchange::DismissOutcomes => $crate::shapes::Done, agents::dismiss_outcomes, "ours, §11";
            WhyCheck "why.check" [Agent] Local Free Grant Any Anyone
                $crate::methods::why::CheckWhy => $crate::methods::why::WhyAccess, why::check, "ours, §11";
            HeldGet "held.get" [Agent] Local Key Grant Any Device
                $crate::methods::held::GetHeld => $crate::methods::held::HeldText, held::get, "ours, §11";
            HeldConfirm "held.confirm" [Agent] Local Key Grant Any Device
                $crate::methods::held::ConfirmHeld => $crate::shapes::Done, held::confirm, "ours, §11";
            RequestDraft "request.draft" [Human] Local Free Grant Any Device
                $crate::methods::held::SubmitDraft => $crate::methods::held::SubmittedDraft, answer::draft, "ours, §11";
            RequestRevoke "request.revoke" [Human] Local Free Grant Any Anyone
                $crate::methods::consent::RevokeApproval => $crate::methods::consent::RevokedApprovals, request::revoke, "ours, §6.9";
            GrantSendSet "grant.send.set" [Human] Local Free Grant Any Device
                $crate::methods::held::SetSendGrant => $crate::shapes::Done, grant::set_send, "ours, §11";
            FoldersList "folders.list" [Human] View Free Grant Any Anyone
                $crate::params::Nothing => $crate::methods::folders::TeamFolders, folders::list, "ours, §11";
            FoldersAdd "folders.add" [Human] Local Free Grant Any Anyone
                $crate::methods::folders::TeamFolder => $crate::shapes::Done, folders::add, "ours, §11";
            FoldersRemove "folders.remove" [Human] Local Free Grant Any Anyone
                $crate::methods::folders::RemoveFolder => $crate::shapes::Done, folders::remove, "ours, §11";
            DeviceConfirm "device.confirm" [Human] Local Free Grant Any Device
                $crate::methods::device::ConfirmDevice => $crate::shapes::Done, device::confirm, "ours, §4";
            CallerConfirm "caller.confirm" [Human] Local Free Grant Any Anyone
                $crate::methods::session::ConfirmCaller => $crate::shapes::Done, session::confirm_caller, "ours, §8.2";
        }
    };
}
