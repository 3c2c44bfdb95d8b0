//! The account service: accounts, tokens and request routing.

use std::collections::BTreeMap;

use messaging_core::directory::person_id;
use messaging_core::ids::{AccountId, HostId, HostedPerson, MachineId};
use messaging_core::keys::SigningKey;
use messaging_core::random;
use messaging_core::testing::SeededRandom;
use messaging_core::time::Ms;
use messaging_issuer::{
    IssuerRouteOutcome, IssuerService, IssuerServiceRequest, IssuerServiceResponse,
    SigningKeyHistory, TokenSigner,
};
use serde_json::{Value, json};

use crate::faults::{IssuerFaultPlan, TokenSigningKeyChoice};
use crate::pages;
use crate::wake::{self, RecordedWakeRequest, WakeTicketRegistry};

/// The service's configuration.
#[derive(Clone, Debug)]
pub struct DevIssuerSettings {
    /// The issuer, exactly as in its tokens' `iss`: an origin without a trailing slash.
    pub issuer: String,
    /// The resource, exactly as in its tokens' `aud`.
    pub resource: String,
    /// The resource's client id, used for sign-ins and for reading the account event feed.
    pub client: String,
    /// The domain of every account's email address, unless the account has an address of its own.
    pub domain: String,
    /// The polling interval for a device that is signing in, in seconds.
    pub poll_interval_s: u64,
    /// The number of events per page of the feed.
    pub events_per_page: usize,
    /// The seed from which all keys and codes are derived.
    pub seed: u64,
}

impl DevIssuerSettings {
    /// Creates the default settings for an issuer and a resource.
    #[must_use]
    pub fn new(issuer: &str, resource: &str) -> Self {
        Self {
            issuer: issuer.to_owned(),
            resource: resource.to_owned(),
            client: "messaging".to_owned(),
            domain: "example.org".to_owned(),
            poll_interval_s: 5,
            events_per_page: 100,
            seed: 1,
        }
    }
}

/// An account service. Accounts are named without their `acc_` prefix, and are created on first
/// use.
#[derive(Debug)]
pub struct AccountService {
    /// The injected faults.
    pub faults: IssuerFaultPlan,
    settings: DevIssuerSettings,
    service: IssuerService,
    /// An unpublished key, whose signatures cannot be verified.
    unknown: SigningKey,
    /// The key that was revoked last.
    revoked: Option<TokenSigner>,
    accounts: BTreeMap<String, DevIssuerAccount>,
    wakes: WakeTicketRegistry,
    random: SeededRandom,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct DevIssuerAccount {
    /// The account's email address, if it is not derived from its name.
    email: Option<String>,
    pub(crate) deleted: bool,
}

/// The error when no token is issued: the account is deleted, or its name is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no token for this account")]
pub struct TokenDeniedError;

impl AccountService {
    /// Creates a service with no accounts.
    #[must_use]
    pub fn new(settings: DevIssuerSettings) -> Self {
        let mut random = SeededRandom::new(settings.seed);
        let keys = SigningKeyHistory::new(signer(1, &mut random));
        Self {
            faults: IssuerFaultPlan::default(),
            service: IssuerService {
                client: settings.client.clone(),
                poll_interval_s: settings.poll_interval_s,
                events_per_page: settings.events_per_page,
                ..IssuerService::new(&settings.issuer, &settings.resource, keys)
            },
            unknown: SigningKey::from_seed(&random::bytes(&mut random)),
            revoked: None,
            accounts: BTreeMap::new(),
            wakes: WakeTicketRegistry::new(&mut random),
            random,
            settings,
        }
    }

    /// Returns an account's person id.
    ///
    /// Errors: the name is invalid.
    pub fn person(&self, account: &str) -> Result<HostedPerson, TokenDeniedError> {
        person_id(&self.settings.issuer, &format!("acc_{account}")).map_err(|_| TokenDeniedError)
    }

    /// Returns the host id in a device's tokens.
    #[must_use]
    pub fn host_of(&self, device: &MachineId) -> HostId {
        let text = format!("hst_{device}");
        HostId::parse(&text).unwrap_or_else(|_| unreachable!("a device's id fits a host's"))
    }

    /// Sets an account's email address, which later tokens carry.
    ///
    /// Errors: the name is invalid.
    pub fn set_email(&mut self, account: &str, email: &str) -> Result<(), TokenDeniedError> {
        self.account(account)?.email = Some(email.to_owned());
        Ok(())
    }

    /// Issues a token as if the device's host had requested it.
    ///
    /// Errors: the account is deleted, or its name is invalid.
    pub fn host_token(
        &mut self,
        account: &str,
        device: &MachineId,
        now: Ms,
    ) -> Result<String, TokenDeniedError> {
        let mut claims = self.claims(account, device, now)?;
        claims.as_object_mut().and_then(|claims| claims.remove("src"));
        claims["hst"] = json!(self.host_of(device));
        Ok(self.sign(&claims, now))
    }

    /// Issues a token as if a browser sign-in had been approved.
    ///
    /// Errors: as [`host_token`](Self::host_token).
    pub fn sign_in_token(
        &mut self,
        account: &str,
        device: &MachineId,
        now: Ms,
    ) -> Result<String, TokenDeniedError> {
        let claims = self.claims(account, device, now)?;
        Ok(self.sign(&claims, now))
    }

    /// Deletes an account: adds the event to the feed, and refuses further tokens.
    ///
    /// Errors: the name is invalid.
    pub fn delete_account(&mut self, account: &str, now: Ms) -> Result<(), TokenDeniedError> {
        let held = self.account(account)?;
        if !std::mem::replace(&mut held.deleted, true) {
            self.event("account.deleted", account, now)?;
        }
        Ok(())
    }

    /// Adds an event of any kind to the feed.
    ///
    /// Errors: the name is invalid.
    pub fn event(
        &mut self,
        kind: &'static str,
        account: &str,
        now: Ms,
    ) -> Result<(), TokenDeniedError> {
        let id = AccountId::parse(&format!("acc_{account}")).map_err(|_| TokenDeniedError)?;
        self.service.feed.add(kind, &id, now);
        Ok(())
    }

    /// Expires all feed cursors, so that requests with them get 410.
    pub fn forget_cursors(&mut self) {
        self.service.feed.forget_cursors();
    }

    /// Rotates the signing key. The old key is retired or revoked.
    pub fn replace_key(&mut self, revoke: bool, now: Ms) {
        let keys = &mut self.service.keys;
        // The old key may have signed a token within the current second.
        let old = keys.rotate(
            signer(keys.records().len().saturating_add(1), &mut self.random),
            revoke,
            now.0 / 1_000,
            1,
        );
        self.revoked = revoke.then_some(old).or(self.revoked.take());
    }

    /// Trusts the key set that the feed's reader publishes. Returns whether it is a valid key set.
    pub fn trust_client(&mut self, key_set: &Value) -> bool {
        self.service.clients.set_trusted_keys(key_set)
    }

    /// Issues a ticket that wakes a device's host once, within `life_s` seconds.
    pub fn wake_ticket(&mut self, device: &MachineId, life_s: u64, now: Ms) -> String {
        let host = self.host_of(device);
        let exp = (now.0 / 1_000).saturating_add(life_s);
        self.wakes.ticket(&host, &self.settings.issuer, exp, &mut self.random)
    }

    /// Returns the URL that wakes a device's host.
    #[must_use]
    pub fn wake_url(&self, device: &MachineId) -> String {
        wake::url(&self.settings.issuer, self.host_of(device).as_str())
    }

    /// Returns all wake requests, in order.
    #[must_use]
    pub fn presented(&self) -> &[RecordedWakeRequest] {
        &self.wakes.presented
    }

    /// Approves a code's sign-in as `account`, or denies it for `None`. Returns whether the code
    /// was pending.
    pub fn decide(&mut self, user_code: &str, account: Option<&str>, now: Ms) -> bool {
        self.service.sign_ins.decide(user_code, account, now)
    }

    /// Answers a request.
    pub fn answer(&mut self, ask: &IssuerServiceRequest<'_>, now: Ms) -> IssuerServiceResponse {
        let delay_ms = self.faults.slow_ms;
        let answer = match self.page(ask, now) {
            Some(answer) => return answer,
            None if self.faults.down => {
                IssuerServiceResponse::refusal(503, "temporarily_unavailable")
            }
            None => self.service(ask, now),
        };
        IssuerServiceResponse { delay_ms, ..answer }
    }

    /// Handles the API routes, all of which are subject to injected faults.
    fn service(&mut self, ask: &IssuerServiceRequest<'_>, now: Ms) -> IssuerServiceResponse {
        let host = ask.path.strip_prefix("/hosts/").and_then(|path| path.strip_suffix("/wake"));
        match (self.service.handle_request(ask, now, &mut self.random), host) {
            (IssuerRouteOutcome::Answer(answer), _) => answer,
            (IssuerRouteOutcome::Approved(account, device), _) => {
                IssuerService::token_response(self.sign_in_token(&account, &device, now).ok())
            }
            (IssuerRouteOutcome::Unknown, Some(host)) if ask.post => self.wake(host, ask, now),
            (IssuerRouteOutcome::Unknown, _) => IssuerServiceResponse::refusal(404, "not_found"),
        }
    }

    fn wake(
        &mut self,
        host: &str,
        ask: &IssuerServiceRequest<'_>,
        now: Ms,
    ) -> IssuerServiceResponse {
        let ticket = (ask.field("client_assertion_type"), ask.field("ticket"));
        let status = match self.faults.wake_status {
            Some(status) => status,
            None => self.wakes.present(host, ticket, &self.settings.issuer, now),
        };
        self.wakes.presented.push(RecordedWakeRequest { host: host.to_owned(), status });
        IssuerServiceResponse::json(status, json!({"ok": status == 202}))
    }

    /// Handles the HTML pages. They ignore injected faults, because these pages are used to turn
    /// the faults off.
    fn page(&mut self, ask: &IssuerServiceRequest<'_>, now: Ms) -> Option<IssuerServiceResponse> {
        let account = ask.field("account").trim();
        Some(match (ask.post, ask.path) {
            (false, "/") => {
                let accounts = self.accounts.iter().map(|(name, held)| (name.as_str(), held));
                IssuerServiceResponse::page(pages::home(&self.settings, &self.faults, accounts))
            }
            (false, "/link") => IssuerServiceResponse::page(pages::link(None)),
            (true, "/link") => match self.service.sign_ins.find(ask.field("user_code"), now) {
                Some(one) => IssuerServiceResponse::page(pages::confirm(one)),
                None => IssuerServiceResponse::page(pages::link(Some("This code is not waiting."))),
            },
            (true, "/link/decide") => {
                let approves = ask.field("decision") == "approve";
                if approves && self.account(account).is_err() {
                    return Some(IssuerServiceResponse::page(pages::link(Some(
                        "That is no account's name.",
                    ))));
                }
                let by = approves.then_some(account);
                let decided = self.service.sign_ins.decide(ask.field("user_code"), by, now);
                IssuerServiceResponse::page(pages::decided(decided, approves))
            }
            (true, "/dev/faults") => {
                self.faults = read_faults(ask);
                IssuerServiceResponse::redirect("/")
            }
            (true, "/dev/delete") => match self.delete_account(account, now) {
                Ok(()) => IssuerServiceResponse::redirect("/"),
                Err(TokenDeniedError) => IssuerServiceResponse::refusal(400, "invalid_request"),
            },
            (true, "/dev/key") => {
                self.replace_key(ask.field("revoke") == "on", now);
                IssuerServiceResponse::redirect("/")
            }
            (true, "/dev/token") => {
                let device = MachineId::parse(ask.field("device")).map_err(|_| TokenDeniedError);
                match device.and_then(|device| self.host_token(account, &device, now)) {
                    Ok(token) => IssuerServiceResponse::json(200, json!({"access_token": token})),
                    Err(TokenDeniedError) => IssuerServiceResponse::refusal(400, "access_denied"),
                }
            }
            _ => return None,
        })
    }

    /// Returns the account with this name, creating it if needed.
    fn account(&mut self, name: &str) -> Result<&mut DevIssuerAccount, TokenDeniedError> {
        AccountId::parse(&format!("acc_{name}")).map_err(|_| TokenDeniedError)?;
        Ok(self.accounts.entry(name.to_owned()).or_default())
    }

    fn claims(
        &mut self,
        account: &str,
        device: &MachineId,
        now: Ms,
    ) -> Result<Value, TokenDeniedError> {
        let held = self.account(account)?.clone();
        if held.deleted {
            return Err(TokenDeniedError);
        }
        let ahead_ms = self.faults.clock_ahead_s.unsigned_abs().saturating_mul(1_000);
        let at = match self.faults.clock_ahead_s {
            0.. => now.plus(ahead_ms),
            _ => now.minus(ahead_ms),
        };
        let id = AccountId::parse(&format!("acc_{account}")).map_err(|_| TokenDeniedError)?;
        let email = held.email.unwrap_or_else(|| format!("{account}@{}", self.settings.domain));
        Ok(self.service.claims(&id, (&email, Some(account)), device, at, &mut self.random))
    }

    fn sign(&mut self, claims: &Value, now: Ms) -> String {
        if self.faults.signs_with == TokenSigningKeyChoice::Revoked && self.revoked.is_none() {
            self.replace_key(true, now);
        }
        let current = self.service.keys.signer();
        match self.faults.signs_with {
            TokenSigningKeyChoice::Current => current.sign(claims),
            TokenSigningKeyChoice::Unknown => {
                TokenSigner { kid: current.kid.clone(), key: self.unknown.clone() }.sign(claims)
            }
            TokenSigningKeyChoice::Revoked => self.revoked.as_ref().unwrap_or(current).sign(claims),
        }
    }
}

fn signer(number: usize, random: &mut SeededRandom) -> TokenSigner {
    TokenSigner { kid: format!("dev-{number}"), key: SigningKey::from_seed(&random::bytes(random)) }
}

fn read_faults(ask: &IssuerServiceRequest<'_>) -> IssuerFaultPlan {
    let word = ask.field("signs_with");
    IssuerFaultPlan {
        down: ask.field("down") == "on",
        slow_ms: ask.field("slow_ms").parse().unwrap_or(0),
        signs_with: TokenSigningKeyChoice::ALL
            .into_iter()
            .find(|one| one.as_str() == word)
            .unwrap_or_default(),
        clock_ahead_s: ask.field("clock_ahead_s").parse().unwrap_or(0),
        wake_status: ask.field("wake_status").parse().ok().filter(|s| (200..600).contains(s)),
    }
}

#[cfg(test)]
mod tests;
