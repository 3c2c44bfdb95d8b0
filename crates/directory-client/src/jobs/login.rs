//! Browser sign-in: obtains a token and uses it for the requested operation.
//! Spec: §8.2 `device.login`, §15.9 "Signing in through the browser"

use messaging_core::code::{Code, Failure};
use messaging_core::directory::DeviceKind;
use messaging_core::ids::Label;

use super::{Doing, Next, Token};
use crate::acts::refused;
use crate::binding::BindingPhase;
use crate::issuer::IssuerRequest;
use crate::own::Replace;
use crate::sign_in::{self, SignIn};
use crate::{
    DirectoryClient, Done, Effect, Event, LoginFor, LoginPurpose, LoginState, Refused, Step,
    WebAnswer, WebAsk, WebId,
};

/// A sign-in in progress.
#[derive(Debug)]
pub(super) struct Login {
    purpose: LoginFor,
    label: Option<Label>,
    kind: Option<DeviceKind>,
    sign_in: SignIn,
    /// The next request to send.
    ask: Option<WebAsk>,
    web: Option<WebId>,
    /// How the sign-in itself ended.
    end: Option<Result<Token, Failure>>,
}

impl DirectoryClient {
    pub(super) fn begin_login(
        &mut self,
        step: &mut Step<'_>,
        purpose: LoginFor,
        label: Option<Label>,
        kind: Option<DeviceKind>,
    ) -> Result<Doing, Refused> {
        let name = match &purpose {
            // Check first, so that the person does not sign in for an operation that would be
            // refused.
            LoginFor::Bind => {
                self.may_be_bound()?;
                if self.place() == BindingPhase::Unbound {
                    LoginPurpose::Bind
                } else {
                    LoginPurpose::Attest
                }
            }
            LoginFor::Remove { device, reason } => {
                self.may_remove(device, *reason)?;
                LoginPurpose::Remove
            }
            LoginFor::Erase => {
                self.may_erase()?;
                LoginPurpose::Erase
            }
            LoginFor::Replace => {
                let has_new = |replace: &Replace| replace.device.is_some() && self.has_keys();
                if !self.own.replace.as_ref().is_some_and(has_new) {
                    // There are no new keys yet for a token to name.
                    return self.begin_replace(step, None, label, kind);
                }
                self.unfrozen()?;
                LoginPurpose::Replace
            }
        };
        let device = if self.has_keys() { self.own.device } else { None };
        let Some(device) = device else {
            return Err(refused(Code::NoIdentity, "keys"));
        };

        self.cancel_login(step);
        let called = self.called(label.clone(), kind);
        let (sign_in, ask) = SignIn::begin(&self.pins.realm, &device, called.0, called.1);
        self.login_is(step, LoginState::Starting { purpose: name });

        let ask = Some(ask);
        let web = None;
        let end = None;
        Ok(Doing::Login(Box::new(Login { purpose, label, kind, sign_in, ask, web, end })))
    }

    /// Returns the state of the last sign-in.
    #[must_use]
    pub fn login(&self) -> &LoginState {
        &self.jobs.login
    }

    /// Cancels the pending sign-in, if there is one.
    pub(super) fn cancel_login(&mut self, step: &mut Step<'_>) {
        let is_login = |job: &super::Job| matches!(job.doing, Doing::Login(_));
        let Some(at) = self.jobs.all.iter().position(is_login) else { return };
        let job = self.jobs.all.remove(at).id;
        self.jobs.signed_in = None;
        if let Some(purpose) = self.jobs.login.purpose() {
            self.login_is(step, LoginState::Cancelled { purpose });
        }
        let outcome = Err(refused(Code::InvalidState, "the sign-in was cancelled"));
        step.out.push(Effect::Told(Event::Ended { job, outcome }));
    }

    pub(super) fn go_on_with_login(&mut self, step: &mut Step<'_>, login: &mut Login) -> Next {
        match login.end.take() {
            Some(Err(failure)) => return Next::End(Err(Refused::from(failure))),
            Some(Ok(Token(token))) => {
                let label = login.label.take();
                let kind = login.kind;
                let doing = match login.purpose.clone() {
                    LoginFor::Bind => self.begin_bind(step, token, label, kind),
                    LoginFor::Remove { device, reason } => {
                        self.begin_remove(step, device, reason, Some(token))
                    }
                    LoginFor::Replace => self.begin_replace(step, Some(token), label, kind),
                    LoginFor::Erase => self.begin_erase(step, token),
                };
                return doing.map_or_else(|refused| Next::End(Err(refused)), Next::Become);
            }
            None => {}
        }
        if login.web.is_none()
            && let Some(ask) = login.ask.take().or_else(|| login.sign_in.tick(step.now))
        {
            login.web = Some(self.issuer.ask(step, IssuerRequest::SignIn, ask));
        }
        self.wake_at_some(login.sign_in.deadline());
        Next::Wait
    }

    /// Handles the account service's answer to a sign-in request, or the lack of one.
    pub(crate) fn login_answered(
        &mut self,
        step: &mut Step<'_>,
        id: WebId,
        answer: Option<WebAnswer>,
    ) {
        let mut shown = None;
        for job in &mut self.jobs.all {
            let Doing::Login(login) = &mut job.doing else { continue };
            if login.web != Some(id) {
                continue;
            }
            login.web = None;
            match login.sign_in.answered(answer, step.now) {
                sign_in::Next::Ask(ask) => login.ask = Some(ask),
                sign_in::Next::Shown => shown = login.sign_in.shown().cloned(),
                sign_in::Next::Wait => {}
                sign_in::Next::Token(token) => login.end = Some(Ok(Token(token))),
                sign_in::Next::Failed(failure) => login.end = Some(Err(failure)),
            }
            break;
        }
        if let (Some(shown), Some(purpose)) = (shown, self.jobs.login.purpose()) {
            self.login_is(step, LoginState::Pending { purpose, shown });
        }
    }

    /// Records the result of the operation that a sign-in was for.
    pub(super) fn login_ended(&mut self, step: &mut Step<'_>, outcome: &Result<Done, Refused>) {
        let Some(purpose) = self.jobs.login.purpose() else { return };
        self.login_is(
            step,
            match outcome {
                Ok(done) => LoginState::Done { purpose, done: done.clone() },
                Err(refused) => LoginState::Failed { purpose, failure: refused.failure },
            },
        );
    }

    fn login_is(&mut self, step: &mut Step<'_>, state: LoginState) {
        self.jobs.login = state.clone();
        step.out.push(Effect::Told(Event::Login(state)));
    }
}

#[cfg(test)]
mod tests {
    use messaging_core::directory::testing::{Realm, device};

    use super::*;

    #[test]
    fn a_token_that_came_is_not_printed() {
        let realm = Realm::new();
        let label = Label::parse("desk").unwrap();
        let (sign_in, ask) =
            SignIn::begin(realm.rules().realm, &device(1), label, DeviceKind::Laptop);
        let login = Login {
            purpose: LoginFor::Bind,
            label: None,
            kind: None,
            sign_in,
            ask: Some(ask),
            web: None,
            end: Some(Ok(Token("a.secret.b".to_owned()))),
        };
        assert!(!format!("{login:?}").contains("secret"));
    }
}
