//! Makes each new method that changes state get a step, or a reason why it needs none.

use std::collections::BTreeSet;

use messaging_ipc::methods::{Class, Method};

/// Reasons, each with the methods that it excuses.
const EXCUSED: [(&str, &str); 11] = [
    (
        "It only reads, although its class does not say so.",
        "contacts.list contacts.find search daemon.status daemon.health sent.list outbox.status file.route
         caller.check worker.observed worker.list worker.wait worker.awaitNews scope.list msg.check
         activity.list agents.peek group.list group.resolve web.authenticate web.subscriptions team.list
         directory.find device.login.status grant.set.preview request.answer.preview contact.request.preview
         device.approve.preview device.remove.preview identity.replace.preview directory.erase.preview",
    ),
    (
        "It changes only what is displayed.",
        "activity.report collision.confirm session.reportLoop agents.describe
         conv.markRead conv.clear notice.ack card.get channel.rename window.lines worker.report web.report
         web.setPush person.attached approval.away group.change exchange.dismiss file.await",
    ),
    (
        "It runs a process or a connection, or moves the relay. The step `Restart` covers what \
         mail sees of that.",
        "daemon.stop daemon.woke daemon.snapshot wake.arm wake.disarm web.reload tau.reload team.reloadHost
         team.setRelay team.finishMove",
    ),
    (
        "It adds a member or changes keys, which the scenarios of devices check.",
        "team.join team.prepare team.pairCancel team.invite team.revoke team.role team.rekey team.createPersonal
         device.link device.login device.login.cancel device.approve
         directory.join identity.rotateEnc identity.replace contact.request channel.invite web.pair web.redeem",
    ),
    (
        "It ends a reader, and so gives nobody any text.",
        "session.unregister session.reset worker.finish worker.rest worker.retire worker.stop offer.remove
         share.remove",
    ),
    (
        "A step reaches the same code through another method.",
        "agents.cancelTask directory.erase scope.set scope.allow channel.leave \
         channel.repair",
    ),
    ("It decides about one tool call, and not about mail.", "approval.ask approval.answer"),
    (
        "It needs a browser or an approver, which only the engine's own tests have.",
        "web.remove approver.set",
    ),
    ("It needs agents in several folders, which only the engine's own tests have.", "folders.remove"),
    ("It says who a client is, which each simulated client shows from its start.", "caller.confirm"),
    ("It gives a task to a worker, which only the engine's own tests have.", "offer.copy"),
];

/// Lists the methods that may change state, and are neither among the `called` ones nor excused.
#[must_use]
pub fn methods_without_step(called: &BTreeSet<String>) -> Vec<&'static str> {
    let excused: BTreeSet<_> =
        EXCUSED.iter().flat_map(|(_, names)| names.split_whitespace()).collect();
    let names = Method::ALL
        .iter()
        .filter(|method| method.row().class != Class::View)
        .map(|method| method.name());
    names.filter(|name| !called.contains(*name) && !excused.contains(name)).collect()
}
