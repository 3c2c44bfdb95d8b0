//! All commands, one file each. A command with subcommands has a folder of them beside its file.
//! Spec: §11

mod agents;
mod api;
mod approve;
mod ask;
mod away;
mod channel;
mod chat;
mod completions;
mod config;
mod contact;
mod daemon;
mod demo;
mod device;
mod dm;
mod doctor;
mod erase;
mod export;
mod grant;
mod group;
mod help;
mod hook;
mod identity;
mod inbox;
mod init;
mod inviter;
mod keyring_advice;
mod link;
mod login;
mod mail;
mod mailbox;
mod man;
mod notices;
mod offer;
mod own_files;
mod people;
mod phone;
mod plan;
mod read;
mod replace;
mod reply;
mod request;
pub(crate) mod scp;
mod search;
mod send;
mod sent;
mod setup;
mod snapshot;
mod spawn;
mod startup;
mod status;
mod task;
mod tau;
mod team;
mod team_archive;
pub(crate) mod ui;
mod uninstall;
mod verbs;
mod version;
mod watch;
mod web;
mod workers;

use clap::{Args as _, Subcommand};

use crate::context::Context;
use crate::fault::Fault;
use crate::program::Siblings;
use crate::render::Report;
use workers::Caller;

/// A function that adds a command's arguments or subcommands to its clap definition.
type Grammar = fn(clap::Command) -> clap::Command;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Init(init::Init),
    Uninstall(uninstall::Uninstall),
    Status(status::Status),
    Ui(ui::Ui),
    Phone(phone::Phone),
    #[command(subcommand)]
    Web(web::Web),
    Watch(watch::Watch),
    Send(send::Send),
    Ask(ask::Ask),
    Allow(request::Allow),
    Deny(request::Deny),
    Diff(workers::Diff),
    Merge(workers::Merge),
    Log(verbs::Log),
    Wait(verbs::Wait),
    Stop(verbs::Stop),
    Inbox(inbox::Inbox),
    Read(read::Read),
    Reply(reply::Reply),
    Sent(sent::Sent),
    Chat(chat::Chat),
    Dm(dm::Dm),
    Search(search::Search),
    Notices(notices::Notices),
    #[command(subcommand)]
    Task(task::Task),
    #[command(subcommand)]
    People(people::People),
    #[command(subcommand)]
    Mail(mail::Mail),
    Export(export::Export),
    Snapshot(snapshot::Snapshot),
    #[command(subcommand)]
    Contact(contact::Contact),
    #[command(subcommand)]
    Request(request::Request),
    #[command(subcommand, alias = "consent")]
    Grant(grant::Grant),
    #[command(subcommand)]
    Channel(channel::Channel),
    Agents(agents::Agents),
    Away(away::Away),
    Spawn(spawn::Spawn),
    Workers(workers::Workers),
    Group(group::Group),
    #[command(subcommand)]
    Offer(offer::Offer),
    #[command(subcommand)]
    Team(team::Team),
    #[command(subcommand)]
    Tau(tau::Tau),
    #[command(subcommand)]
    Scp(scp::Scp),
    Login(login::Login),
    Link(link::Link),
    Approve(approve::Approve),
    #[command(subcommand)]
    Daemon(daemon::Daemon),
    #[command(subcommand)]
    Device(device::Device),
    #[command(subcommand)]
    Identity(identity::Identity),
    #[command(name = "whoami", hide = true)]
    WhoAmI(identity::show::Show),
    Replace(replace::Replace),
    Erase(erase::Erase),
    #[command(subcommand)]
    Mailbox(mailbox::Mailbox),
    #[command(subcommand)]
    Config(config::Config),
    Setup(setup::Setup),
    Doctor(doctor::Doctor),
    Api(api::Api),
    Hook(hook::Hook),
    Demo(demo::Demo),
    Completions(completions::Completions),
    Man(man::Man),
    Version(version::Version),
    Help(help::Help),
}

impl Command {
    /// Each command's argument builder by name, so that one command can be parsed without building
    /// the others.
    pub(crate) const GRAMMARS: [(&str, Grammar); 62] = [
        ("init", init::Init::augment_args),
        ("uninstall", uninstall::Uninstall::augment_args),
        ("status", status::Status::augment_args),
        ("ui", ui::Ui::augment_args),
        ("phone", phone::Phone::augment_args),
        ("web", web::Web::augment_subcommands),
        ("watch", watch::Watch::augment_args),
        ("send", send::Send::augment_args),
        ("ask", ask::Ask::augment_args),
        ("allow", request::Allow::augment_args),
        ("deny", request::Deny::augment_args),
        ("diff", workers::Diff::augment_args),
        ("merge", workers::Merge::augment_args),
        ("log", verbs::Log::augment_args),
        ("wait", verbs::Wait::augment_args),
        ("stop", verbs::Stop::augment_args),
        ("inbox", inbox::Inbox::augment_args),
        ("read", read::Read::augment_args),
        ("reply", reply::Reply::augment_args),
        ("sent", sent::Sent::augment_args),
        ("chat", chat::Chat::augment_args),
        ("dm", dm::Dm::augment_args),
        ("search", search::Search::augment_args),
        ("notices", notices::Notices::augment_args),
        ("task", task::Task::augment_subcommands),
        ("people", people::People::augment_subcommands),
        ("mail", mail::Mail::augment_subcommands),
        ("export", export::Export::augment_args),
        ("snapshot", snapshot::Snapshot::augment_args),
        ("contact", contact::Contact::augment_subcommands),
        ("request", request::Request::augment_subcommands),
        ("grant", grant::Grant::augment_subcommands),
        ("channel", channel::Channel::augment_subcommands),
        ("agents", agents::Agents::augment_args),
        ("away", away::Away::augment_args),
        ("spawn", spawn::Spawn::augment_args),
        ("workers", workers::Workers::augment_args),
        ("group", group::Group::augment_args),
        ("offer", offer::Offer::augment_subcommands),
        ("team", team::Team::augment_subcommands),
        ("tau", tau::Tau::augment_subcommands),
        ("scp", scp::Scp::augment_subcommands),
        ("login", login::Login::augment_args),
        ("link", link::Link::augment_args),
        ("approve", approve::Approve::augment_args),
        ("daemon", daemon::Daemon::augment_subcommands),
        ("device", device::Device::augment_subcommands),
        ("identity", identity::Identity::augment_subcommands),
        ("whoami", identity::show::Show::augment_args),
        ("replace", replace::Replace::augment_args),
        ("erase", erase::Erase::augment_args),
        ("mailbox", mailbox::Mailbox::augment_subcommands),
        ("config", config::Config::augment_subcommands),
        ("setup", setup::Setup::augment_args),
        ("doctor", doctor::Doctor::augment_args),
        ("api", api::Api::augment_args),
        ("hook", hook::Hook::augment_args),
        ("demo", demo::Demo::augment_args),
        ("completions", completions::Completions::augment_args),
        ("man", man::Man::augment_args),
        ("version", version::Version::augment_args),
        ("help", help::Help::augment_args),
    ];

    /// Runs the command.
    pub(crate) async fn run(self, context: &Context, siblings: Siblings) -> Result<Report, Fault> {
        match self {
            Self::Uninstall(command) => command.run(context).await,
            Self::Init(command) => command.run(context).await,
            Self::Status(command) => command.run(context).await,
            Self::Ui(command) => command.run(context).await,
            Self::Phone(command) => command.run(context).await,
            Self::Web(command) => command.run(context).await,
            Self::Watch(command) => command.run(context).await,
            Self::Send(command) => command.run(context).await,
            Self::Ask(command) => command.run(context).await,
            Self::Allow(command) => command.run(context).await,
            Self::Deny(command) => command.run(context).await,
            Self::Diff(command) => command.run(context, &Caller::usual(context).await?).await,
            Self::Merge(command) => command.run(context, &Caller::usual(context).await?).await,
            Self::Log(verb) => Box::pin(verb.expand(context).await?.run(context, siblings)).await,
            Self::Wait(verb) => Box::pin(verb.expand(context).await?.run(context, siblings)).await,
            Self::Stop(verb) => Box::pin(verb.expand(context).await?.run(context, siblings)).await,
            Self::Inbox(command) => command.run(context).await,
            Self::Read(command) => command.run(context).await,
            Self::Reply(command) => command.run(context).await,
            Self::Chat(command) => command.run(context).await,
            Self::Dm(command) => command.run(context).await,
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
            Self::Offer(command) => command.run(context).await,
            Self::Team(command) => command.run(context).await,
            Self::Tau(command) => command.run(context).await,
            // `serve` is handled earlier, before the async runtime starts.
            Self::Scp(_) => scp::status(context),
            Self::Login(command) => command.run(context).await,
            Self::Link(command) => command.run(context).await,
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
                Ok(Report::printed())
            }
            Self::Demo(command) => command.run(context).await,
            Self::Completions(command) => command.run(),
            Self::Man(command) => command.run(context, siblings),
            Self::Version(command) => Ok(command.run()),
            Self::Help(command) => command.run(),
        }
    }
}
