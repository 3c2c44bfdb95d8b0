//! A token of the account service, for one act and no longer.
//! Spec: §15.2, §15.9

use std::fmt;

use messaging_core::code::{Code, Failure};
use messaging_core::directory::{Claims, JellyToken};
use messaging_core::limits::CLOCK_SKEW_MS;

use crate::{DirectoryClient, Step};

/// A token. Whoever holds a live one can bind a device with it.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Token(pub(super) String);

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token")
    }
}

impl Token {
    /// Looks at what can be known without the account service's keys: that it names this device, and this home's account.
    ///
    /// Errors: `binding_invalid`.
    pub(super) fn look(client: &DirectoryClient, token: String) -> Result<Self, Failure> {
        let read = JellyToken::decode(&token)?;
        client.check_claims(read.claims())?;
        Ok(Self(token))
    }
}

impl DirectoryClient {
    /// Verifies a token as it is presented live: nothing while a key is looked up for it.
    ///
    /// Errors: `binding_invalid`, `jelly_unavailable`.
    pub(super) fn judge_token(
        &mut self,
        step: &mut Step<'_>,
        token: &Token,
    ) -> Option<Result<Claims, Failure>> {
        let token = match JellyToken::decode(&token.0) {
            Ok(token) => token,
            Err(failure) => return Some(Err(failure)),
        };
        if !self.issuer.is_ready(step, &self.pins.realm.issuer, [token.kid()]) {
            return None;
        }
        let device = self.machine.as_ref();
        // This clock may be behind by as much as is put up with everywhere; the directory judges by its own.
        let wall = step.now.wall;
        let issued = token.claims().issued();
        let now = if issued <= wall.plus(CLOCK_SKEW_MS) { wall.max(issued) } else { wall };
        let claims = token.verify(&self.pins.realm, &self.issuer.keys, device, Some(now)).cloned();
        Some(claims.and_then(|claims| self.check_claims(&claims).map(|()| claims)))
    }

    fn check_claims(&self, claims: &Claims) -> Result<(), Failure> {
        if claims.device() != self.machine.as_ref() {
            return Err(Failure::new(Code::BindingInvalid, "token.cnf"));
        }
        let person = claims.person()?;
        if self.own.person.as_ref().is_some_and(|own| *own != person) {
            return Err(Failure::new(Code::BindingInvalid, "token.sub"));
        }
        Ok(())
    }
}
