//! `messaging-audit follow`: checks repeatedly, until the directory lies or the program is stopped.

use std::time::Duration;

use messaging_runtime::clock;
use messaging_runtime::stop::StopSignal;

use super::args::Follow;
use super::files::{self, Lines};
use super::link::Link;
use super::trouble::Trouble;
use super::words::Voice;
use super::{GOOD, document, report};
use crate::auditor::Auditor;
use crate::evidence::Evidence;
use crate::history::History;

/// Runs the command on its own runtime.
pub(super) fn run(follow: &Follow, voice: Voice) -> Result<u8, Trouble> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|_| Trouble::Unreachable("cannot start a thread"))?;
    runtime.block_on(async {
        let mut stop = StopSignal::listen()
            .map_err(|_| Trouble::Unreachable("cannot install signal handlers"))?;
        tokio::select! {
            done = go(follow, voice) => done,
            () = stop.requested() => Ok(GOOD),
        }
    })
}

async fn go(follow: &Follow, voice: Voice) -> Result<u8, Trouble> {
    let (history, mut lines) = open(follow, voice).await?;
    let mut auditor = Auditor::new(history, follow.persons.clone());
    let mut link = Link::new(&follow.url);
    loop {
        match look(&mut auditor, &mut link, &mut lines).await {
            Ok(None) => voice.looked(&auditor),
            Ok(found) => return report(found.as_ref(), &follow.evidence, voice),
            // A missing answer proves nothing, and the next check asks again.
            Err(trouble) if trouble.passes() && !follow.once => voice.trouble(&trouble),
            Err(trouble) => return Err(trouble),
        }
        if follow.once {
            return Ok(GOOD);
        }
        tokio::time::sleep(Duration::from_secs(follow.every)).await;
    }
}

/// Loads the existing audit file, or creates a new one.
async fn open(follow: &Follow, voice: Voice) -> Result<(History, Lines), Trouble> {
    let pinned = |history: &History| follow.key.is_none_or(|key| key == history.pin().key);
    if follow.file.exists() {
        let history = files::history(&follow.file)?;
        if history.pin().url != follow.url {
            return Err(Trouble::OtherDirectory);
        }
        if !pinned(&history) {
            return Err(Trouble::OtherKey);
        }
        voice.began(&history.pin().key, true);
        return Ok((history, Lines::go_on(&follow.file)?));
    }
    let pin = document::pin_of(&follow.url).await?;
    let history = History::new(pin).map_err(|_| Trouble::NoDirectory)?;
    if !pinned(&history) {
        return Err(Trouble::OtherKey);
    }
    voice.began(&history.pin().key, follow.key.is_some());
    let lines = Lines::begin(&follow.file, &history)?;
    Ok((history, lines))
}

/// Runs one check. Each answer's records are written before the next request.
async fn look(
    auditor: &mut Auditor,
    link: &mut Link,
    lines: &mut Lines,
) -> Result<Option<Evidence>, Trouble> {
    auditor.look();
    while let Some(ask) = auditor.ask() {
        let answer = link.ask(&ask).await?;
        let heard = auditor.answer(answer, clock::wall());
        let heard = heard.map_err(|failure| Trouble::Refused(failure.code))?;
        lines.add(&heard.records)?;
        if heard.evidence.is_some() {
            return Ok(heard.evidence);
        }
    }
    Ok(None)
}
