//! Database errors. None contains text from the URL or from the server.

use std::error::Error as _;

use messaging_store::StoreError;

use crate::CertificateFault;

/// Why there is no session, or why a statement failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.descriptions()[1])]
pub enum PostgresError {
    /// Another relay holds the lease.
    Held,
    /// No writable server answers in time.
    Unreachable,
    /// TLS is not available, or the handshake failed.
    Tls,
    /// The server's certificate cannot be accepted.
    Certificate(CertificateFault),
    /// Channel binding is required, and is not possible.
    ChannelBinding,
    /// The password file cannot be read.
    PasswordFile,
    /// The server refuses the user or the password.
    Login,
    /// The server has no such database.
    NoDatabase,
    /// The database has no such shard.
    NoShard,
    /// The user lacks a privilege.
    Denied,
    /// The database's encoding is not UTF8.
    Encoding,
    /// A connection pooler shares sessions between transactions.
    Pooler,
    /// A statement failed.
    Statement(StoreError),
}

impl PostgresError {
    /// Returns the name for logs, the cause, and the next step.
    const fn descriptions(self) -> [&'static str; 3] {
        match self {
            Self::Held => {
                ["in_use", "another relay holds the lease", "stop every relay of this shard"]
            }
            Self::Unreachable => [
                "unreachable",
                "no writable PostgreSQL server answers",
                "check the host and port, and that the server runs",
            ],
            Self::Tls => [
                "tls",
                "TLS with PostgreSQL failed",
                "check sslmode, sslrootcert and the server's certificate",
            ],
            Self::Certificate(fault) => {
                let (cause, remedy) = fault.descriptions();
                ["tls", cause, remedy]
            }
            Self::ChannelBinding => [
                "tls",
                "channel binding is required, but needs TLS, scram-sha-256, and a certificate that is not signed with RSA-PSS, EdDSA or ECDSA with SHA-512",
                "check sslmode, pg_hba.conf and the certificate's signature, or use sslmode=verify-full with channel_binding=prefer",
            ],
            Self::PasswordFile => {
                ["password_file", "the password file cannot be read", "check --db-password-file"]
            }
            Self::Login => [
                "login",
                "PostgreSQL refuses the user or the password",
                "check the user, --db-password-file or PGPASSWORD, and pg_hba.conf",
            ],
            Self::NoDatabase => {
                ["no_database", "PostgreSQL has no such database", "create it with `createdb`"]
            }
            Self::NoShard => ["no_shard", "the database has no such shard", "check --shard"],
            Self::Denied => [
                "denied",
                "the PostgreSQL user lacks a privilege",
                "make that user the owner of the database, and of the shard's schema",
            ],
            Self::Encoding => [
                "encoding",
                "the database's encoding is not UTF8",
                "create it with `createdb --encoding UTF8`",
            ],
            Self::Pooler => [
                "pooler",
                "a transaction pooler stands before PostgreSQL, and cannot hold the lease",
                "connect directly, or use session pooling",
            ],
            Self::Statement(error) => [
                error.name(),
                "PostgreSQL refused a statement",
                "read the server's log, and check its disk",
            ],
        }
    }

    /// Returns the error's name for logs.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.descriptions()[0]
    }

    /// Returns the suggested next step for an operator.
    #[must_use]
    pub const fn remedy(self) -> &'static str {
        self.descriptions()[2]
    }

    /// Whether the error may clear without a configuration change.
    #[must_use]
    pub const fn is_temporary(self) -> bool {
        matches!(self, Self::Held | Self::Unreachable | Self::Statement(_))
    }
}

impl From<tokio_postgres::Error> for PostgresError {
    fn from(error: tokio_postgres::Error) -> Self {
        let Some(code) = error.code().map(|state| state.code()) else {
            // The library exposes the kind of its own errors only as text.
            let kind = error.to_string();
            let io = error.source().and_then(|cause| cause.downcast_ref::<std::io::Error>());
            let is_reset = io.is_some_and(|io| io.kind() != std::io::ErrorKind::InvalidData);
            let cause = error.source().map(ToString::to_string).unwrap_or_default();
            return match () {
                () if cause.contains("channel binding") => Self::ChannelBinding,
                () if kind.contains("TLS") && !is_reset => {
                    io.and_then(CertificateFault::of).map_or(Self::Tls, Self::Certificate)
                }
                () if kind.contains("authentication") || kind.contains("configuration") => {
                    Self::Login
                }
                () if kind.contains("serializing") => Self::Statement(StoreError::Corrupt),
                () => Self::Unreachable,
            };
        };
        match (code.get(..2).unwrap_or(code), code) {
            ("08" | "57", _) | (_, "53300") => Self::Unreachable,
            ("28", _) => Self::Login,
            ("3D", _) => Self::NoDatabase,
            (_, "42501") => Self::Denied,
            ("53" | "54", _) => Self::Statement(StoreError::Full),
            ("23", _) => Self::Statement(StoreError::Constraint),
            ("40" | "55", _) => Self::Statement(StoreError::Busy),
            ("58", _) | (_, "25006") => Self::Statement(StoreError::Io),
            ("XX", _) => Self::Statement(StoreError::Corrupt),
            _ => Self::Statement(StoreError::Other),
        }
    }
}

impl From<PostgresError> for StoreError {
    fn from(error: PostgresError) -> Self {
        if let PostgresError::Statement(error) = error { error } else { Self::Io }
    }
}
