//! All commands, one file each. A command with subcommands has a folder of them beside its file.
//! Spec: §11

mod agents;
mod answer;
mod api;
mod approve;
mod ask;
mod away;
mod channel;
pub(crate) mod chat;
mod completions;
mod config;
mod contact;
mod continue_work;
mod daemon;
mod delete;
mod demo;
mod device;
mod dm;
mod doctor;
mod erase;
mod export;
mod grant;
mod group;
mod handoff;
mod help;
mod hook;
mod identity;
mod inbox;
mod init;
mod invite;
mod join;
mod keep_history;
mod link;
mod login;
mod mail;
mod mailbox;
mod man;
mod notices;
mod offer;
mod people;
mod phone;
mod read;
mod replace;
mod reply;
mod request;
pub(crate) mod scp;
mod search;
mod send;
mod sent;
mod setup;
mod share;
mod shortcuts;
mod snapshot;
mod spawn;
mod status;
mod task;
mod tau;
mod team;
mod teams;
pub(crate) mod ui;
mod uninstall;
mod version;
mod watch;
mod web;
mod why;
mod withdraw;
mod workers;

use std::ffi::OsString;

use clap::{Args as _, Subcommand};

use crate::agents::workers::caller::WorkerApiClient;
use crate::args::{build_clap_command, parse};
use crate::context::CliContext;
use crate::error::CliError;
use crate::help::reference::SiblingProgramsFn;
use crate::invocation::access;
use crate::mail::mailbox::CliMailbox;
use crate::terminal::render::CliOutput;
use crate::usage;

/// A function that adds a command's arguments or subcommands to its clap definition.
type ClapAugmentFn = fn(clap::Command) -> clap::Command;

#[derive(Debug, Subcommand)]
pub(crate) enum CliCommand {
    Init(init::InitArgs),
    Invite(invite::InviteArgs),
    Join(join::JoinArgs),
    Uninstall(uninstall::UninstallArgs),
    KeepHistory(keep_history::KeepHistoryArgs),
    Status(status::StatusArgs),
    Ui(ui::UiArgs),
    Phone(phone::PhoneArgs),
    #[command(subcommand)]
    Web(web::WebCommand),
    Watch(watch::WatchArgs),
    Send(send::SendArgs),
    Why(why::WhyArgs),
    Ask(ask::AskArgs),
    Answer(answer::AnswerArgs),
    Handoff(handoff::HandoffArgs),
    Continue(continue_work::ContinueArgs),
    Allow(request::AllowArgs),
    Deny(request::DenyArgs),
    Diff(workers::DiffArgs),
    Check(workers::CheckArgs),
    Merge(workers::MergeArgs),
    #[command(name = "pr")]
    PullRequest(workers::PullRequestArgs),
    Discard(workers::DiscardArgs),
    Attach(workers::AttachArgs),
    Log(shortcuts::LogArgs),
    Wait(shortcuts::WaitArgs),
    Stop(shortcuts::StopArgs),
    Inbox(inbox::InboxArgs),
    Read(read::ReadArgs),
    Reply(reply::ReplyArgs),
    Sent(sent::SentArgs),
    Chat(chat::ChatArgs),
    Dm(dm::DmArgs),
    Withdraw(withdraw::WithdrawArgs),
    Delete(delete::DeleteArgs),
    Search(search::SearchArgs),
    Notices(notices::NoticesArgs),
    #[command(subcommand)]
    Task(task::TaskCommand),
    #[command(subcommand)]
    People(people::PeopleCommand),
    #[command(subcommand)]
    Mail(mail::MailCommand),
    Export(export::ExportArgs),
    Snapshot(snapshot::SnapshotArgs),
    Contact(contact::ContactArgs),
    #[command(subcommand)]
    Request(request::RequestCommand),
    #[command(subcommand, alias = "consent")]
    Grant(grant::GrantCommand),
    #[command(subcommand)]
    Channel(channel::ChannelCommand),
    Agents(agents::AgentsArgs),
    Away(away::AwayArgs),
    Spawn(spawn::SpawnArgs),
    Workers(workers::WorkersArgs),
    Group(group::GroupArgs),
    #[command(subcommand)]
    Offer(offer::OfferCommand),
    Share(share::ShareArgs),
    #[command(subcommand)]
    Team(team::TeamCommand),
    Teams(teams::TeamsArgs),
    #[command(subcommand)]
    Tau(tau::TauCommand),
    #[command(subcommand)]
    Scp(scp::ScpCommand),
    Login(login::LoginArgs),
    Link(link::LinkArgs),
    Approve(approve::ApproveArgs),
    #[command(subcommand)]
    Daemon(daemon::DaemonCommand),
    #[command(subcommand)]
    Device(device::DeviceCommand),
    #[command(subcommand)]
    Identity(identity::IdentityCommand),
    #[command(name = "whoami", hide = true)]
    WhoAmI(identity::show::IdentityShowArgs),
    Replace(replace::ReplaceArgs),
    Erase(erase::EraseArgs),
    #[command(subcommand)]
    Mailbox(mailbox::MailboxCommand),
    #[command(subcommand)]
    Config(config::ConfigCommand),
    Setup(setup::SetupArgs),
    Doctor(doctor::DoctorArgs),
    Api(api::ApiArgs),
    Hook(hook::HookArgs),
    Demo(demo::DemoArgs),
    Completions(completions::CompletionsArgs),
    Man(man::ManArgs),
    Version(version::VersionArgs),
    Help(help::HelpArgs),
}

impl CliCommand {
    /// Each command's argument builder by name, so that one command can be parsed without building
    /// the others.
    pub(crate) const GRAMMARS: [(&str, ClapAugmentFn); 77] = [
        ("init", init::InitArgs::augment_args),
        ("invite", invite::InviteArgs::augment_args),
        ("join", join::JoinArgs::augment_args),
        ("uninstall", uninstall::UninstallArgs::augment_args),
        ("keep-history", keep_history::KeepHistoryArgs::augment_args),
        ("status", status::StatusArgs::augment_args),
        ("ui", ui::UiArgs::augment_args),
        ("phone", phone::PhoneArgs::augment_args),
        ("web", web::WebCommand::augment_subcommands),
        ("watch", watch::WatchArgs::augment_args),
        ("send", send::SendArgs::augment_args),
        ("why", why::WhyArgs::augment_args),
        ("ask", ask::AskArgs::augment_args),
        ("answer", answer::AnswerArgs::augment_args),
        ("handoff", handoff::HandoffArgs::augment_args),
        ("continue", continue_work::ContinueArgs::augment_args),
        ("allow", request::AllowArgs::augment_args),
        ("deny", request::DenyArgs::augment_args),
        ("diff", workers::DiffArgs::augment_args),
        ("check", workers::CheckArgs::augment_args),
        ("merge", workers::MergeArgs::augment_args),
        ("pr", workers::PullRequestArgs::augment_args),
        ("discard", workers::DiscardArgs::augment_args),
        ("attach", workers::AttachArgs::augment_args),
        ("log", shortcuts::LogArgs::augment_args),
        ("wait", shortcuts::WaitArgs::augment_args),
        ("stop", shortcuts::StopArgs::augment_args),
        ("inbox", inbox::InboxArgs::augment_args),
        ("read", read::ReadArgs::augment_args),
        ("reply", reply::ReplyArgs::augment_args),
        ("sent", sent::SentArgs::augment_args),
        ("chat", chat::ChatArgs::augment_args),
        ("dm", dm::DmArgs::augment_args),
        ("withdraw", withdraw::WithdrawArgs::augment_args),
        ("delete", delete::DeleteArgs::augment_args),
        ("search", search::SearchArgs::augment_args),
        ("notices", notices::NoticesArgs::augment_args),
        ("task", task::TaskCommand::augment_subcommands),
        ("people", people::PeopleCommand::augment_subcommands),
        ("mail", mail::MailCommand::augment_subcommands),
        ("export", export::ExportArgs::augment_args),
        ("snapshot", snapshot::SnapshotArgs::augment_args),
        ("contact", contact::ContactArgs::augment_args),
        ("request", request::RequestCommand::augment_subcommands),
        ("grant", grant::GrantCommand::augment_subcommands),
        ("channel", channel::ChannelCommand::augment_subcommands),
        ("agents", agents::AgentsArgs::augment_args),
        ("away", away::AwayArgs::augment_args),
        ("spawn", spawn::SpawnArgs::augment_args),
        ("workers", workers::WorkersArgs::augment_args),
        ("group", group::GroupArgs::augment_args),
        ("offer", offer::OfferCommand::augment_subcommands),
        ("share", share::ShareArgs::augment_args),
        ("team", team::TeamCommand::augment_subcommands),
        ("teams", teams::TeamsArgs::augment_args),
        ("tau", tau::TauCommand::augment_subcommands),
        ("scp", scp::ScpCommand::augment_subcommands),
        ("login", login::LoginArgs::augment_args),
        ("link", link::LinkArgs::augment_args),
        ("approve", approve::ApproveArgs::augment_args),
        ("daemon", daemon::DaemonCommand::augment_subcommands),
        ("device", device::DeviceCommand::augment_subcommands),
        ("identity", identity::IdentityCommand::augment_subcommands),
        ("whoami", identity::show::IdentityShowArgs::augment_args),
        ("replace", replace::ReplaceArgs::augment_args),
        ("erase", erase::EraseArgs::augment_args),
        ("mailbox", mailbox::MailboxCommand::augment_subcommands),
        ("config", config::ConfigCommand::augment_subcommands),
        ("setup", setup::SetupArgs::augment_args),
        ("doctor", doctor::DoctorArgs::augment_args),
        ("api", api::ApiArgs::augment_args),
        ("hook", hook::HookArgs::augment_args),
        ("demo", demo::DemoArgs::augment_args),
        ("completions", completions::CompletionsArgs::augment_args),
        ("man", man::ManArgs::augment_args),
        ("version", version::VersionArgs::augment_args),
        ("help", help::HelpArgs::augment_args),
    ];

    /// Runs the command.
    pub(crate) async fn run(
        self,
        context: &CliContext,
        siblings: SiblingProgramsFn,
    ) -> Result<CliOutput, CliError> {
        let open_worker_client = || WorkerApiClient::open_default(context);
        match self {
            Self::Uninstall(command) => command.run(context).await,
            Self::KeepHistory(command) => command.run(context).await,
            Self::Init(command) => command.run(context).await,
            Self::Invite(command) => command.run(context).await,
            Self::Join(command) => command.run(context).await,
            Self::Status(command) => command.run(context).await,
            Self::Ui(command) => command.run(context).await,
            Self::Phone(command) => command.run(context).await,
            Self::Web(command) => command.run(context).await,
            Self::Watch(command) => command.run(context).await,
            Self::Send(command) => command.run(context).await,
            Self::Why(command) => command.run(context).await,
            Self::Ask(command) => command.run(context).await,
            Self::Answer(command) => command.run(context).await,
            Self::Handoff(command) => command.run(context).await,
            Self::Continue(command) => command.run(context).await,
            Self::Allow(command) => command.run(context).await,
            Self::Deny(command) => command.run(context).await,
            Self::Diff(command) => {
                let worker_client = WorkerApiClient::open(context, &command.mailbox).await?;
                command.run(context, &worker_client).await
            }
            Self::Check(command) => command.run(context, &open_worker_client().await?).await,
            Self::Merge(command) => {
                let worker_client = WorkerApiClient::open(context, &command.mailbox).await?;
                command.run(context, &worker_client).await
            }
            Self::PullRequest(command) => command.run(context, &open_worker_client().await?).await,
            Self::Discard(command) => command.run(context, &open_worker_client().await?).await,
            Self::Attach(command) => command.run(context, &mut open_worker_client().await?).await,
            Self::Log(verb) => {
                let (line, person) = verb.expand(context).await?;
                let output = run_expanded(context, &line, siblings).await?;
                match person {
                    Some(person) if context.prints_for_person() => {
                        agents::with_mail_of(context, &person, output).await
                    }
                    _ => Ok(output),
                }
            }
            Self::Wait(verb) => run_expanded(context, &verb.expand(context).await?, siblings).await,
            Self::Stop(verb) => run_expanded(context, &verb.expand(context).await?, siblings).await,
            Self::Inbox(command) => command.run(context).await,
            Self::Read(command) => command.run(context).await,
            Self::Reply(command) => command.run(context).await,
            Self::Chat(command) => command.run(context).await,
            Self::Dm(command) => command.run(context).await,
            Self::Withdraw(command) => command.run(context).await,
            Self::Delete(command) => command.run(context).await,
            Self::Search(command) => command.run(context).await,
            Self::Notices(command) => command.run(context).await,
            Self::Sent(command) => command.run(context).await,
            Self::Mail(command) => command.run(context).await,
            Self::Export(command) => command.run(context).await,
            Self::Snapshot(command) => command.run(context).await,
            Self::Task(command) => command.run(context).await,
            Self::People(command) => command.run(context).await,
            Self::Contact(command) => command.run(context).await,
            Self::Request(command) => command.run(context).await,
            Self::Grant(command) => command.run(context).await,
            Self::Channel(command) => command.run(context).await,
            Self::Agents(command) => command.run(context).await,
            Self::Away(command) => command.run(context).await,
            Self::Spawn(command) => command.run(context).await,
            Self::Workers(command) => command.run(context).await,
            Self::Group(command) => command.run(context).await,
            Self::Share(args) => args.run(context).await,
            Self::Offer(command) => command.run(context).await,
            Self::Team(command) => command.run(context).await,
            Self::Teams(command) => command.run(context).await,
            Self::Tau(command) => command.run(context).await,
            // `serve` is handled earlier, before the async runtime starts.
            Self::Scp(_) => scp::status(context),
            Self::Login(command) => command.run(context).await,
            Self::Link(command) => {
                let output = command.run(context).await?;
                CliMailbox::create_default(context).await;
                Ok(output)
            }
            Self::Approve(command) => command.run(context).await,
            Self::Daemon(command) => command.run(context).await,
            Self::Device(command) => command.run(context).await,
            Self::Identity(command) => command.run(context).await,
            Self::WhoAmI(command) => command.run(context).await,
            Self::Replace(command) => command.run(context).await,
            Self::Erase(command) => command.run(context).await,
            Self::Mailbox(command) => command.run(context).await,
            Self::Config(command) => command.run(context),
            Self::Setup(command) => command.run(context).await,
            Self::Doctor(command) => command.run(context).await,
            Self::Api(command) => command.run(context).await,
            Self::Hook(command) => {
                command.run(context);
                Ok(CliOutput::already_printed())
            }
            Self::Demo(command) => command.run(context).await,
            Self::Completions(command) => command.run(),
            Self::Man(command) => command.run(context, &build_clap_command(), siblings),
            Self::Version(command) => Ok(command.run()),
            Self::Help(command) => command.run(build_clap_command()),
        }
    }
}

/// Runs the line of validated names that a shortcut stands for, if the caller may run it.
async fn run_expanded(
    context: &CliContext,
    line: &str,
    siblings: SiblingProgramsFn,
) -> Result<CliOutput, CliError> {
    let words = ["messaging"].into_iter().chain(line.split(' '));
    let args: Vec<_> = words.map(OsString::from).collect();
    let cli = parse(&args).map_err(|error| usage::to_cli_error(&error, &args))?;
    access::check_access(context, &cli.path)?;

    Box::pin(cli.command.run(context, siblings)).await
}
