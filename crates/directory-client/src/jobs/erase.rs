//! Erases a person at their own request.
//! Spec: §15.10 "Erasure", §15.9

use messaging_core::code::Code;
use messaging_core::directory::Vouch;

use super::entry::{Entry, What};
use super::{Doing, Token};
use crate::acts::refused;
use crate::{DirectoryClient, Refused, Step};

impl DirectoryClient {
    pub(super) fn begin_erase(&self, step: &Step<'_>, token: String) -> Result<Doing, Refused> {
        self.may_erase()?;
        let token = Token::look(self, token)?;
        Ok(Doing::Entry(Entry::new(What::Erase, Some(token), step.now.mono)))
    }

    /// Checks that this device may erase its person.
    ///
    /// Errors: as [`seated`](Self::seated); `forbidden` if this device was approved by another
    /// device.
    pub(super) fn may_erase(&self) -> Result<(), Refused> {
        self.seated()?;
        match self.bound() {
            Some((_, own)) if own.vouch != Vouch::Jelly => Err(refused(Code::Forbidden, "vouch")),
            _ => Ok(()),
        }
    }
}
