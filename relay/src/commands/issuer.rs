//! `issuer`: the account service of a directory, and the commands that maintain it.
//! Spec: §15.2

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use messaging_core::peer_text::one_line;
use messaging_core::{input, url};
use messaging_egress::Network;
use messaging_issuer::{Config, ProviderSettings, Records};
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::log::{Level, Logger};
use messaging_runtime::stop::StopSignal;
use messaging_runtime::{clock, fatal, variables};
use serde_json::json;

use super::answer::table;
use super::{Refusal, shown};
use crate::config::readers::{Listed, at_least_1};
use crate::config::{Listen, RelayId, SIGN_INS_PER_HOUR, Wrong};
use crate::directory::flags::{domain, issuer, resource};

/// Run the account service of a key directory, with sign-in through OpenID Connect
///
/// Without a command, starts the server. Terminate TLS in a reverse proxy. At the provider, register <url>/callback as the redirect
/// URI.
#[derive(Debug, Args)]
#[command(subcommand_negates_reqs = true)]
pub(crate) struct Issuer {
    /// Keep the signing key and the accounts in this database file
    #[arg(
        long,
        global = true,
        value_name = "PATH",
        env = "MESSAGING_ISSUER_DB",
        default_value = "./issuer.db"
    )]
    db: PathBuf,
    /// Listen on this address
    #[arg(
        long,
        value_name = "HOST:PORT",
        env = "MESSAGING_ISSUER_LISTEN",
        default_value = "127.0.0.1:8090"
    )]
    listen: Listen,
    /// Set the public origin, which is the directory's --issuer
    #[arg(long, required = true, value_name = "URL", env = "MESSAGING_ISSUER_URL", value_parser = origin)]
    url: Option<String>,
    /// Issue tokens for the directory with this --relay-id
    #[arg(long, required = true, value_name = "ORIGIN", env = "MESSAGING_ISSUER_RELAY")]
    relay: Option<RelayId>,
    /// Set the tokens' audience, which is the directory's --resource [default: --relay, with https://]
    #[arg(long, value_name = "TEXT", env = "MESSAGING_ISSUER_RESOURCE", value_parser = resource)]
    resource: Option<String>,
    /// Sign people in at this provider, written exactly as in its `iss` claim
    #[arg(long, required = true, value_name = "URL", env = "MESSAGING_ISSUER_OIDC_ISSUER", value_parser = issuer)]
    oidc_issuer: Option<String>,
    /// Use this client id at the provider
    #[arg(long, required = true, value_name = "ID", env = "MESSAGING_ISSUER_OIDC_CLIENT_ID")]
    oidc_client_id: Option<String>,
    /// Read the client secret from this file [default: the variable MESSAGING_ISSUER_OIDC_CLIENT_SECRET, else a public client]
    #[arg(long, value_name = "FILE", env = "MESSAGING_ISSUER_OIDC_CLIENT_SECRET_FILE")]
    oidc_client_secret_file: Option<PathBuf>,
    /// Allow people with a verified email address in this domain; repeatable
    #[arg(long, required = true, value_name = "DOMAIN", env = "MESSAGING_ISSUER_ALLOWED_DOMAINS", value_parser = |text: &str| Listed::read(text, domain))]
    allowed_domains: Vec<Listed<String>>,
    /// Limit the sign-ins from one address in an hour
    #[arg(long, value_name = "N", env = "MESSAGING_ISSUER_SIGN_INS_PER_HOUR", default_value_t = SIGN_INS_PER_HOUR, value_parser = at_least_1)]
    sign_ins_per_hour: u64,
    /// Trust X-Forwarded-For from this proxy; repeatable [default: none]
    #[arg(long, value_name = "CIDR", env = "MESSAGING_ISSUER_TRUSTED_PROXY", value_parser = |text: &str| Listed::read(text, str::parse::<Network>))]
    trusted_proxy: Vec<Listed<Network>>,
    #[command(subcommand)]
    command: Option<Maintain>,
}

#[derive(Debug, Subcommand)]
enum Maintain {
    /// List the accounts
    Accounts {
        /// Print the result as JSON
        #[arg(long)]
        json: bool,
    },
    /// Delete an account permanently; the directory then erases the person and their devices
    DeleteAccount {
        /// The account's email address or id
        account: String,
    },
    /// Sign with a new key from now on
    RotateKey {
        /// Also publish the old key as revoked, because it has leaked
        #[arg(long)]
        revoke: bool,
    },
}

impl Issuer {
    pub(super) fn run(mut self) -> Result<String, Refusal> {
        match self.command.take() {
            Some(_) if !self.db.is_file() => Err(Refusal::usage(
                format!("{} does not exist", shown(self.db.as_os_str())),
                "give the issuer's database with --db",
            )),
            Some(command) => command.run(&open(&self.db)?),
            None => super::runtime()
                .map_err(|error| {
                    Refusal::failed(error.to_string(), "raise this user's thread limit")
                })?
                .block_on(self.serve()),
        }
    }

    async fn serve(self) -> Result<String, Refusal> {
        let relay =
            self.relay.map(|relay| relay.as_str().replacen("ws", "http", 1)).unwrap_or_default();
        let config = Config {
            url: self.url.unwrap_or_default(),
            client_keys: format!("{relay}/.well-known/jwks.json"),
            resource: self.resource.unwrap_or(relay),
            provider: ProviderSettings {
                issuer: self.oidc_issuer.unwrap_or_default(),
                client_id: input::value(&self.oidc_client_id.unwrap_or_default()).to_owned(),
                client_secret: secret(self.oidc_client_secret_file.as_deref())?,
                domains: Listed::all(self.allowed_domains),
            },
            trusted_proxies: Listed::all(self.trusted_proxy),
            sign_ins_per_hour: self.sign_ins_per_hour,
        };
        if config.provider.domains.is_empty() {
            return Err(Refusal::usage(
                "--allowed-domains is empty, so nobody could sign in",
                "give a domain, such as example.org",
            ));
        }
        let (log, fields) = (
            Logger::stderr(Level::Info),
            [("issuer", config.url.as_str().into()), ("resource", config.resource.as_str().into())],
        );
        fatal::exit_on_panic(log.clone(), "issuer.fatal");
        let unusable = |error: std::io::Error| {
            Refusal::failed(
                format!("cannot listen: {}", error.kind()),
                "give a free local address with --listen",
            )
        };
        let mut stop = StopSignal::listen().map_err(unusable)?;
        let issuer = messaging_issuer::Issuer::start(config, open(&self.db)?, log.clone()).await;
        let issuer = issuer.map_err(|why| {
            Refusal::failed(why, "check --oidc-issuer, and that this computer can reach it")
        })?;
        let listener = tokio::net::TcpListener::bind((self.listen.host.as_str(), self.listen.port))
            .await
            .map_err(unusable)?;
        log.write(
            Level::Info,
            "issuer.listening",
            &[
                &[("address", listener.local_addr().map_err(unusable)?.to_string().into())],
                &fields[..],
            ]
            .concat(),
        );
        tokio::select! {
            never = issuer.serve(listener) => match never {},
            () = stop.requested() => Ok(String::new()),
        }
    }
}

impl Maintain {
    fn run(self, records: &Records) -> Result<String, Refusal> {
        let accounts = records.accounts().map_err(unusable_database)?;
        match self {
            Self::Accounts { json: true } => {
                let accounts: Vec<_> = accounts
                    .iter()
                    .map(|one| json!({"id": one.id, "email": one.email, "name": one.name}))
                    .collect();
                Ok(format!("{}\n", json!({"accounts": accounts})))
            }
            Self::Accounts { .. } if accounts.is_empty() => {
                Ok("Nobody has signed in yet.\n".to_owned())
            }
            Self::Accounts { .. } => {
                let rows = accounts.iter().map(|one| {
                    [&one.email, one.id.as_str(), one.name.as_deref().unwrap_or_default()]
                        .map(|text| one_line(text, 254))
                });
                Ok(table(&rows.collect::<Vec<_>>()))
            }
            Self::DeleteAccount { account } => {
                let (id, email) = (input::value(&account), input::value(&account).to_lowercase());
                let next = "find its id with `messaging-relay issuer accounts`";
                match &accounts
                    .iter()
                    .filter(|one| one.id.as_str() == id || one.email == email)
                    .collect::<Vec<_>>()[..]
                {
                    [one] => {
                        records.delete(&one.id, clock::wall()).map_err(unusable_database)?;
                        Ok(format!(
                            "Deleted {}. The directory erases the person within six hours, or when it is restarted.\n",
                            one.id
                        ))
                    }
                    [] => Err(Refusal::failed("there is no such account", next)),
                    _ => Err(Refusal::failed("several accounts have this email address", next)),
                }
            }
            Self::RotateKey { revoke } => {
                let kid = records
                    .rotate_key(revoke, clock::wall(), &mut SystemRandom)
                    .map_err(unusable_database)?;
                Ok(format!(
                    "The issuer now signs with the key {kid}. Devices that have signed in keep working.\n"
                ))
            }
        }
    }
}

fn open(db: &Path) -> Result<Records, Refusal> {
    Records::open(db, &mut SystemRandom).map_err(unusable_database)
}

fn unusable_database(error: impl std::fmt::Display) -> Refusal {
    Refusal::failed(
        error.to_string(),
        "check that --db is the issuer's own file, and that it and its folder are writable",
    )
}

fn secret(file: Option<&Path>) -> Result<Option<String>, Refusal> {
    let Some(file) = file else {
        return Ok(variables::variable("MESSAGING_ISSUER_OIDC_CLIENT_SECRET")
            .map(|secret| secret.to_string_lossy().trim().to_owned()));
    };
    let secret = std::fs::read(file)
        .ok()
        .and_then(|bytes| Some(input::text(&bytes).ok()?.trim().to_owned()))
        .filter(|secret| !secret.is_empty());
    secret.map(Some).ok_or_else(|| {
        Refusal::usage(
            "the client secret's file is missing, unreadable or empty",
            "check --oidc-client-secret-file",
        )
    })
}

fn origin(text: &str) -> Result<String, Wrong> {
    let text = issuer(text)?;
    url::origin(&text)
        .filter(|_| text.trim_end_matches('/').matches('/').count() == 2)
        .ok_or(Wrong("give an origin without a path, such as https://id.example"))
}
