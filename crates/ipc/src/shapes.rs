//! Types shared by several results, events and parameters.
//! Spec: §8.2
//!
//! An absent field means unknown or not applicable. Text that another person chose is [`PeerText`].
//!
//! [`PeerText`]: messaging_core::peer_text::PeerText

mod a2a;
mod activity;
mod cause;
mod chat;
mod collision;
mod consent;
mod daemon;
mod delay;
mod device;
mod done;
mod hold;
mod mail;
mod notice;
mod observed;
mod peek;
mod peer;
mod question;
mod stalled;
mod task;
mod team;
mod team_repair;
mod worker;

pub use a2a::{A2aObject, Approved, Content, Part, TaskStatus, TypedIn};
pub use activity::{Activity, ActivityState, Approval, TmuxPane};
pub use cause::Cause;
pub use chat::{
    ChatLine, ConversationKind, ConversationView, CopySource, Direction, FileExpiry, LineState,
};
pub use collision::{Action, Change, Collision, Edit, EditedFile, GitCommand, PathText};
pub use consent::{
    AgentMail, Ask, ChatLevel, GrantSubject, GrantView, HeldAsk, RequestView, ReviewItem,
    TaskOrMessage,
};
pub use daemon::{
    DaemonAlarm, DaemonHealth, DaemonState, DaemonStatus, DirectoryHealth, Divergence, Encryption,
    HealthAlarm, IdentityView, JudgeFailure, RealmKind, RealmSummary, RelayState, RelayView,
    RotationView, TeamSummary,
};
pub use delay::Delay;
pub use device::{
    AlarmKind, Binding, ChangeKind, DeviceAlarm, DeviceChangeView, DeviceKind, DeviceStatus,
    DeviceView, DirectoryHead, LoginPurpose, LoginStart, LoginState, Removal, RemovalReason, Via,
    Vouch,
};
pub use done::Done;
pub use hold::{HoldCause, HoldReasons};
pub use mail::{
    ConvEntry, EntryCursor, InboxItem, InboxStage, SendResult, StageAt, Waiting, WaitingCode,
};
pub use notice::{
    Notice, NoticeCategory, NoticeChange, NoticeDevice, NoticeFrom, NoticeKind, RemoveBy,
};
pub use observed::{Observed, Sample};
pub use peek::{AgentStatus, AgentTurn, TurnRole, WorkState};
pub use peer::{
    Can, ConsentClass, DelegationSummary, DirectoryEntry, Expect, OrgTie, PeerRef, Person, Reach,
    ReachSource, Relation, SessionState, SessionTier,
};
pub use question::{Choice, Question};
pub use stalled::{LastWords, StuckMail};
pub use task::{FollowUp, TaskDelivery, TaskListItem, TaskRecord, TaskRole};
pub use team::{InviteView, Member};
pub use team_repair::TeamRepair;
pub use worker::{
    EndReason, Kinship, REPLY_EXTENSION, Worker, WorkerResult, WorkerScope, WorkerState,
};
