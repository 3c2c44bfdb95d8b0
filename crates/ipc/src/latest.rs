//! Each method with all its members. The daemon, the schemas and our clients use these types.
//! Spec: §8.2
//!
//! A released struct cannot gain a field, but its JSON may. So a method that needs a new member gets
//! one `#[non_exhaustive]` successor type here, under the released type's name. Later members go there too.
//! Build a successor with `From` or `Default`, and then set its new members.

pub mod call;
mod cause;
mod results;

pub use crate::params::activity::ask_approval::AskApproval;
pub use cause::Cause;
pub use results::{
    AgentView, Agents, Approval, Approvals, DaemonStatus, Notice, NoticeKind, Notices,
};

/// Defines a released parameter type, and in the module `$module` its successor with further
/// optional members. The fields are repeated, because `serde(flatten)` would not refuse unknown ones.
macro_rules! grown_params {
    (
        $(#[$meta:meta])* pub struct $name:ident { $($(#[$field_meta:meta])* pub $field:ident: $type:ty,)* }
        mod $module:ident adds { $($(#[$new_meta:meta])* pub $new:ident: $new_type:ty,)* }
    ) => {
        $(#[$meta])*
        pub struct $name { $($(#[$field_meta])* pub $field: $type,)* }

        pub(crate) mod $module {
            use super::*;

            $(#[$meta])*
            #[non_exhaustive]
            pub struct $name {
                $($(#[$field_meta])* pub $field: $type,)*
                $($(#[$new_meta])* pub $new: $new_type,)*
            }

            impl From<super::$name> for $name {
                fn from(released: super::$name) -> Self {
                    Self { $($field: released.$field,)* $($new: Default::default(),)* }
                }
            }
        }
    };
}
pub(crate) use grown_params;
