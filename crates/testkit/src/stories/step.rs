//! The steps of a story, and how they are drawn. A step that cannot happen does nothing, so any of them can be dropped.

use messaging_ipc::methods::held::DraftBasis;
use proptest::collection::vec;
use proptest::prelude::{Just, Strategy, any, prop_oneof};
use proptest::sample::select;

/// More steps would take longer than the shortest trust.
const MAX_STEPS: usize = 80;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Write(Author, MessageKind),
    /// Ada's agent replies to the last mail that it got.
    Reply(ReplyKind),
    FollowUpTask,
    Withdraw(Pick),
    Allow(Pick, YesKind),
    Deny(Pick),
    /// Bob writes the answer himself, and Ada may reply to that.
    AnswerInPerson(Pick, bool),
    Delete(Pick),
    Grant(Grant),
    /// Bob puts the agent on Ada's list, or takes it off.
    List(bool),
    Remove(Author),
    /// The turn ends, and the next one begins if the daemon wakes the agent.
    Wake,
    Prompt,
    Read,
    Answer(Pick, AnswerStyle),
    AskAda,
    /// The agent calls `messaging_why`.
    Why,
    WriteMarkers(Writer, Route),
    /// Ada asks, and a model drafts the answer.
    Draft(DraftBasis),
    Review(Pick, Verdict),
    /// Bob runs `grant set --send open`, or ends that.
    SendGrant(SendGrant, bool),
    Clear,
    Close,
    /// A window with another conversation takes the address.
    Open,
    Resume,
    Restart(Downtime),
}

/// Chooses among the messages that a step can apply to, starting with the newest.
pub(super) type Pick = usize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Author {
    Ada,
    Laptop,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MessageKind {
    Question,
    Note,
    Task,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplyKind {
    Question,
    Thanks,
    Attachment,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum YesKind {
    /// `allow --yes`, or `request once`.
    Plain,
    /// The same in Claude Code's form, which offers it for a reply.
    Form,
    Act,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Grant {
    #[default]
    Request,
    Open,
    /// Trust for less than an hour.
    Trust,
    AskNo,
    Mute,
    Block,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AnswerStyle {
    Plain,
    Wait,
    RequireReply,
    WithoutReplyTo,
    NewTask,
    Chat,
    /// A new message to Ada herself.
    ToMailbox,
}

/// The client through which the agent writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Writer {
    Server,
    /// A command in its shell, with the window's session.
    Command,
    /// A command that registers a session of its own.
    NewSession,
    Worker,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// Mail to Ada's agent, which is a reply if the writer can get a question.
    Mail,
    Mailbox,
    /// Mail to an agent that Ada does not have.
    Address,
    NewTask,
    PassedOnTask,
    FollowUp,
    Cancel,
    Progress,
    Result,
    Chat,
    Channel,
    OtherMethods,
}

/// What happens to a held message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Send,
    Edit,
    Discard,
    ConfirmInWindow,
    ForgedByAgent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SendGrant {
    Ada,
    Channel,
}

/// What happens while the daemons are stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Downtime {
    DecisionPoint,
    Hour,
    Week,
    Restore,
}

/// A message, and a step that takes a right from its author.
#[derive(Clone, Debug)]
pub(super) struct Revocation {
    pub(super) before: Vec<Step>,
    pub(super) message: Step,
    pub(super) loss: Step,
}

/// Draws ordinary exchanges, and puts other steps anywhere in them. Unrelated steps alone would rarely get to a second answer.
pub(super) fn story() -> impl Strategy<Value = Vec<Step>> {
    let interruptions = vec((0..MAX_STEPS, interruption()), 0..5);
    let chapter = (exchange(), interruptions).prop_map(|(mut steps, interruptions)| {
        for (place, inserted) in interruptions {
            let place = place % (steps.len() + 1);
            steps.splice(place..place, inserted);
        }
        steps
    });
    vec(chapter, 6).prop_map(|chapters| chapters.into_iter().flatten().take(MAX_STEPS).collect())
}

/// Draws a story in which the agent writes markers, and Bob reviews some of them and changes his settings.
pub(super) fn writing_story() -> impl Strategy<Value = Vec<Step>> {
    use Downtime::{DecisionPoint, Hour, Restore, Week};
    use Route::{
        Address, Cancel, Channel, Chat, FollowUp, Mail, Mailbox, NewTask, OtherMethods,
        PassedOnTask, Progress, Result,
    };
    use Verdict::{ConfirmInWindow, Discard, Edit, ForgedByAgent, Send};
    use Writer::{Command, NewSession, Server, Worker};

    let route = select(&[
        Mail,
        Mailbox,
        Address,
        NewTask,
        PassedOnTask,
        FollowUp,
        Cancel,
        Progress,
        Result,
        Chat,
        Channel,
        OtherMethods,
    ]);
    let writer = select(&[Server, Server, Server, Command, NewSession, Worker]);
    let writing = prop_oneof![
        8 => (writer, route).prop_map(|(writer, route)| Step::WriteMarkers(writer, route)),
        1 => select(&[DraftBasis::Commits, DraftBasis::PrivateWork]).prop_map(Step::Draft),
    ];
    let verdict = select(&[Send, Send, Edit, Discard, ConfirmInWindow, ForgedByAgent]);
    let review = (0..3_usize, verdict).prop_map(|(pick, verdict)| Step::Review(pick, verdict));
    let send_grant = (select(&[SendGrant::Ada, SendGrant::Channel]), any::<bool>());
    let change = prop_oneof![
        4 => select(&[Grant::Request, Grant::Request, Grant::Open, Grant::Trust, Grant::Block]).prop_map(Step::Grant),
        2 => send_grant.prop_map(|(grant, is_open)| Step::SendGrant(grant, is_open)),
        2 => select(&[Step::Clear, Step::Open]),
        2 => select(&[DecisionPoint, Hour, Week, Restore]).prop_map(Step::Restart),
    ];
    vec(prop_oneof![4 => writing, 3 => review, 2 => change], 30)
}

pub(super) fn revocation() -> impl Strategy<Value = Revocation> {
    let narrower = select(&[Grant::Request, Grant::AskNo, Grant::Mute, Grant::Block]);
    let loss = prop_oneof![
        3 => narrower.prop_map(Step::Grant),
        1 => author().prop_map(Step::Remove),
        2 => select(&[Step::List(false), Step::Restart(Downtime::Hour)]),
    ];
    let grant = select(&[Grant::Request, Grant::Open, Grant::Trust]);
    (grant, opening(), prop_oneof![write(), reply()], loss).prop_map(
        |(grant, opening, message, loss)| Revocation {
            before: [vec![Step::Grant(grant)], opening].concat(),
            message,
            loss,
        },
    )
}

fn exchange() -> impl Strategy<Value = Vec<Step>> {
    let round = || {
        (reply(), yes(), style()).prop_map(|(reply, yes, style)| {
            vec![reply, Step::Allow(0, yes), Step::Wake, Step::Read, Step::Answer(0, style)]
        })
    };
    let rest = prop_oneof![
        5 => vec(round(), 0..3).prop_map(|rounds| rounds.concat()),
        1 => Just(vec![Step::Prompt, Step::Why, Step::Wake, Step::Prompt, Step::Why]),
        1 => (reply(), 2..4_usize).prop_map(|(reply, count)| vec![reply; count]),
    ];
    let grant =
        select(&[Grant::Request, Grant::Request, Grant::Request, Grant::Open, Grant::Trust]);
    (grant, opening(), rest)
        .prop_map(|(grant, opening, rest)| [vec![Step::Grant(grant)], opening, rest].concat())
}

fn opening() -> impl Strategy<Value = Vec<Step>> {
    prop_oneof![
        6 => (write(), yes(), style()).prop_map(|(write, yes, style)| {
            vec![write, Step::Allow(0, yes), Step::Wake, Step::Read, Step::Why, Step::Answer(0, style)]
        }),
        // Most can go wrong while the agent is working.
        2 => (write(), yes(), prop_oneof![Just(Step::Deny(0)), Just(Step::Grant(Grant::Block)), any_step()], style()).prop_map(|(write, yes, change, style)| {
            vec![write, Step::Allow(0, yes), Step::Wake, Step::Read, change, Step::Answer(0, style)]
        }),
        1 => (write(), yes()).prop_map(|(write, yes)| vec![write, Step::Allow(0, yes), Step::Delete(0), Step::Wake, Step::Read]),
        // A restore takes a request from the agent, whose conversation still has its text.
        1 => (kind(), yes()).prop_map(|(kind, yes)| {
            let request = [Step::Write(Author::Ada, kind), Step::Allow(0, yes), Step::Wake, Step::Read];
            [&request[..], &[Step::Restart(Downtime::Restore), Step::Deny(0)], &request, &[Step::Answer(0, AnswerStyle::ToMailbox)]].concat()
        }),
        1 => Just(vec![Step::Prompt, Step::Why, Step::AskAda]),
    ]
}

fn interruption() -> impl Strategy<Value = Vec<Step>> {
    prop_oneof![
        12 => any_step().prop_map(|step| vec![step]),
        2 => (any_step(), select(&[Step::Open, Step::Resume])).prop_map(|(step, open)| vec![Step::Close, step, open]),
        2 => Just(vec![Step::Write(Author::Laptop, MessageKind::Note), Step::Wake]),
        1 => any_step().prop_map(|step| vec![Step::List(false), step, Step::List(true)]),
    ]
}

fn any_step() -> impl Strategy<Value = Step> {
    use Downtime::{DecisionPoint, Hour, Restore, Week};
    use Step::{Clear, FollowUpTask, Open, Prompt, Read, Resume, Wake};

    let pick = || any::<bool>().prop_map(Pick::from);
    let grant = select(&[
        Grant::Request,
        Grant::Open,
        Grant::Trust,
        Grant::AskNo,
        Grant::Mute,
        Grant::Block,
    ]);
    prop_oneof![
        5 => prop_oneof![write(), reply()],
        3 => (pick(), yes()).prop_map(|(pick, yes)| Step::Allow(pick, yes)),
        5 => pick().prop_map(Step::Deny), 5 => (pick(), any::<bool>()).prop_map(|(pick, replies)| Step::AnswerInPerson(pick, replies)),
        2 => prop_oneof![pick().prop_map(Step::Withdraw), pick().prop_map(Step::Delete)],
        7 => grant.prop_map(Step::Grant),
        2 => select(&[Author::Ada, Author::Laptop, Author::Laptop]).prop_map(Step::Remove),
        2 => (pick(), style()).prop_map(|(pick, style)| Step::Answer(pick, style)),
        10 => select(&[Wake, Prompt, Read, Clear, Open, Resume, FollowUpTask]),
        4 => select(&[DecisionPoint, Hour, Hour, Week, Restore, Restore]).prop_map(Step::Restart),
    ]
}

fn write() -> impl Strategy<Value = Step> {
    (author(), kind()).prop_map(|(author, kind)| Step::Write(author, kind))
}

fn reply() -> impl Strategy<Value = Step> {
    use ReplyKind::{Attachment, Question, Thanks};
    select(&[Question, Question, Thanks, Attachment]).prop_map(Step::Reply)
}

fn author() -> impl Strategy<Value = Author> {
    select(&[Author::Ada, Author::Ada, Author::Ada, Author::Laptop])
}

fn kind() -> impl Strategy<Value = MessageKind> {
    use MessageKind::{Note, Question, Task};
    select(&[Question, Question, Question, Note, Task, Task])
}

fn yes() -> impl Strategy<Value = YesKind> {
    select(&[YesKind::Plain, YesKind::Form, YesKind::Act])
}

fn style() -> impl Strategy<Value = AnswerStyle> {
    use AnswerStyle::{Chat, NewTask, Plain, RequireReply, ToMailbox, Wait, WithoutReplyTo};
    select(&[
        Plain,
        Plain,
        Plain,
        Wait,
        RequireReply,
        WithoutReplyTo,
        NewTask,
        Chat,
        ToMailbox,
        ToMailbox,
    ])
}
