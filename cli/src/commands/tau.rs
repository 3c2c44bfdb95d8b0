//! `messaging tau`: an address in the tau network. See `docs/users/tau.md`.
//! Spec: §11

mod contacts;
mod messages;
mod responders;
mod servers;
mod setup;

use std::process::ExitCode;

use messaging_core::code::Code;
use messaging_tau::Address;
use messaging_tau_hub::{TauEnvironment, TauNode};

use crate::computer::config_file::ConfigFile;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Exchange encrypted messages with anybody who has a tau address
///
/// In the tau network an address is a host name, and no shared team or directory is needed. A spine is the public
/// mailbox at that host. The hub runs beside the daemon, and holds your keys and contacts.
///
/// Examples:
///   messaging tau init --name "Ada" --spine https://tau.example.com --token-file token
///   messaging tau add bob.example "We met at the conference."
///   messaging tau send bob.example "Hello"
///
/// See also: messaging doctor, messaging inbox
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum TauCommand {
    /// Create your tau keys, and publish your card on your spine
    ///
    /// Existing keys are never replaced. TAU_SPINE_URL and TAU_SPINE_TOKEN can stand in for the options.
    ///
    /// Examples:
    ///   messaging tau init --name "Ada" --spine https://tau.example.com --token-file token
    ///   messaging tau init --name "Ada" --import identity.json
    ///
    /// See also: messaging tau status, messaging tau spine
    #[command(verbatim_doc_comment)]
    Init(setup::TauInitArgs),
    /// Show your tau address and keys, and the state of the hub
    ///
    /// Examples:
    ///   messaging tau status
    ///   messaging tau status --json
    ///
    /// See also: messaging doctor
    #[command(verbatim_doc_comment)]
    Status,
    /// Ask another tau to become your contact
    ///
    /// If that tau has already asked you, this accepts its request.
    ///
    /// Examples:
    ///   messaging tau add bob.example
    ///   messaging tau add bob.example "We met at the conference."
    ///
    /// See also: messaging tau contacts, messaging tau send
    #[command(verbatim_doc_comment)]
    Add(contacts::TauAddArgs),
    /// Accept a contact request, and pin its keys
    ///
    /// Examples:
    ///   messaging tau accept bob.example
    ///   messaging tau accept bob.example --yes
    ///
    /// See also: messaging tau remove, messaging tau block
    #[command(verbatim_doc_comment)]
    Accept(contacts::TauAddressArgs),
    /// Drop everything from an address
    ///
    /// Examples:
    ///   messaging tau block spam.example
    ///   messaging tau block spam.example --json
    ///
    /// See also: messaging tau remove
    #[command(verbatim_doc_comment)]
    Block(contacts::TauAddressArgs),
    /// Deny a request, unblock an address, or forget a contact and its keys
    ///
    /// The other tau is not told.
    ///
    /// Examples:
    ///   messaging tau remove bob.example
    ///   messaging tau remove bob.example --json
    ///
    /// See also: messaging tau add, messaging tau block
    #[command(verbatim_doc_comment)]
    Remove(contacts::TauAddressArgs),
    /// Let your agents begin threads with a contact
    ///
    /// Without this, agents can only reply to messages that they were given.
    ///
    /// Examples:
    ///   messaging tau allow bob.example
    ///   messaging tau allow bob.example --off
    ///
    /// See also: messaging tau expose
    #[command(verbatim_doc_comment)]
    Allow(contacts::TauAllowArgs),
    /// List your tau contacts and contact requests
    ///
    /// Examples:
    ///   messaging tau contacts
    ///   messaging tau contacts --json
    ///
    /// See also: messaging tau accept
    #[command(verbatim_doc_comment)]
    Contacts,
    /// Send a message to a contact
    ///
    /// The stage is `relayed` when their spine has it, and `accepted` while the hub still has to try again.
    ///
    /// Examples:
    ///   messaging tau send bob.example "Hello"
    ///   messaging tau send bob.example/coach - < question.txt
    ///
    /// See also: messaging tau log
    #[command(verbatim_doc_comment)]
    Send(messages::TauSendArgs),
    /// Show the last envelopes that you sent and received
    ///
    /// Examples:
    ///   messaging tau log
    ///   messaging tau log bob.example -n 10
    ///
    /// See also: messaging tau send
    #[command(verbatim_doc_comment)]
    Log(messages::TauLogArgs),
    /// Make an agent or a command a public sub-tau, or list those
    ///
    /// Contacts reach a sub-tau as ADDRESS/SUB.
    ///
    /// Examples:
    ///   messaging tau expose
    ///   messaging tau expose docs --session docs --to bob.example
    ///   messaging tau expose faq -- /home/ada/bin/answer-faq
    ///   messaging tau expose docs --off
    ///
    /// See also: messaging tau auto-reply
    #[command(verbatim_doc_comment)]
    Expose(responders::TauExposeArgs),
    /// Choose a command that answers your contacts' messages
    ///
    /// The command gets the protocol's prompt on standard input, and its output is the reply. You still get every message.
    ///
    /// Examples:
    ///   messaging tau auto-reply -- /home/ada/bin/answer
    ///   messaging tau auto-reply --off
    ///
    /// See also: messaging tau expose, messaging tau set
    #[command(verbatim_doc_comment)]
    AutoReply(responders::TauAutoReplyArgs),
    /// Change a tau setting
    ///
    /// The keys are enabled, name, auto_reply, max_hops, max_auto_replies_per_hour, public_note, link and
    /// poll_timeout_seconds.
    ///
    /// Examples:
    ///   messaging tau set max_hops 4
    ///   messaging tau set enabled false
    ///
    /// See also: messaging tau status
    #[command(verbatim_doc_comment)]
    Set(setup::TauSetArgs),
    /// Run the hub in the foreground
    ///
    /// The daemon normally runs it. A second hub for the same messaging folder exits with status 69.
    ///
    /// Examples:
    ///   messaging tau hub
    ///   messaging tau hub --home /srv/messaging
    ///
    /// See also: messaging tau status
    #[command(verbatim_doc_comment)]
    Hub,
    /// Run a spine: the public mailbox of one tau address
    ///
    /// Put a reverse proxy that terminates TLS in front of it. It needs no messaging folder and no daemon. Its variables are HUB_TOKEN
    /// or HUB_TOKEN_FILE, ADDRESS, TAU_MODE, INBOX_IP_LIMIT, INBOX_SENDER_LIMIT, BRAIN_URL, KEEP_AWAKE and
    /// ALLOW_INSECURE_PEERS.
    ///
    /// Examples:
    ///   messaging tau spine --listen 127.0.0.1:8787 --db spine.db
    ///   messaging tau spine --listen 127.0.0.1:8787 --db spine.db --trusted-proxy 127.0.0.1
    ///
    /// See also: messaging tau init
    #[command(verbatim_doc_comment)]
    Spine(servers::TauSpineArgs),
}

impl TauCommand {
    /// Runs the hub (the local tau process) or the spine (the public mailbox server) until it
    /// exits. Returns `None` for any other command.
    pub(crate) fn serve(&self, context: &CliContext) -> Option<Result<ExitCode, CliError>> {
        match self {
            Self::Hub => Some(servers::run_hub(context)),
            Self::Spine(spine) => Some(Ok(spine.run())),
            _ => None,
        }
    }

    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self {
            Self::Init(command) => command.run(context).await,
            Self::Status => setup::status(context),
            Self::Add(command) => command.run(context).await,
            Self::Accept(one) => one.accept(context).await,
            Self::Block(one) => one.block(context),
            Self::Remove(one) => one.remove(context),
            Self::Allow(command) => command.run(context).await,
            Self::Contacts => contacts::list(context),
            Self::Send(command) => command.run(context).await,
            Self::Log(command) => command.run(context),
            Self::Expose(command) => command.run(context).await,
            Self::AutoReply(command) => command.run(context).await,
            Self::Set(command) => command.run(context).await,
            Self::Hub | Self::Spine(_) => {
                Err(CliError::new(Code::Internal, "a server was started as a command"))
            }
        }
    }
}

/// Opens the home's tau keys and settings, if it has any.
///
/// Errors: `forbidden` for the home of a supervising host.
fn open_existing_node(context: &CliContext) -> Result<Option<TauNode>, CliError> {
    let home = context.home()?;
    let config = ConfigFile::read(&home)?;
    if config.get(&["deployment"])?.is_some() {
        return Err(CliError::new(
            Code::Forbidden,
            "tau is not available under a supervising host",
        )
        .with_remedy("use a messaging folder of your own."));
    }
    let mut node = TauNode::open(&home, TauEnvironment::read())?;
    if let Some(node) = &mut node {
        node.refuses_secrets =
            config.get(&["outbound", "refuseSecrets"])?.is_none_or(|value| value != false);
    }
    Ok(node)
}

/// Opens the home's tau keys and settings. Errors: `no_identity` before `tau init`.
fn open(context: &CliContext) -> Result<TauNode, CliError> {
    Ok(open_existing_node(context)?.ok_or_else(TauNode::not_set_up_error)?)
}

/// Parses a tau address from user input.
fn parse_address(text: &str) -> Result<Address, CliError> {
    Address::from_user_input(text).map_err(|_| {
        let displayed_input = messaging_core::peer_text::one_line(text, 80);
        CliError::usage(
            format!("invalid tau address \"{displayed_input}\""),
            "use a host name, such as tau.example.com.",
        )
    })
}
