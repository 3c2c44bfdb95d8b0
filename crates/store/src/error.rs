//! Store errors, by kind. An error never contains untrusted text.
//! Spec: §7 "Store failures", §8.8 "Opening"

use rusqlite::ErrorCode;

/// A read or write that failed. Only its name is ever logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, thiserror::Error)]
#[error("database error: {}", self.name())]
pub enum StoreError {
    /// The disk is full, or the database has reached its maximum size.
    Full,
    /// The operating system refused a read, a write or a sync, or the file cannot be opened or is read-only.
    Io,
    /// The file was deleted or replaced while open.
    Gone,
    /// Another process has locked the database.
    Busy,
    /// The file is damaged, or holds a value that no release writes there.
    Corrupt,
    /// A row breaks a constraint of its table: a bug of the caller.
    Constraint,
    /// Anything else.
    Other,
}

impl StoreError {
    /// The name that logs and metrics show.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Full => "full",
            Self::Io => "io",
            Self::Gone => "gone",
            Self::Busy => "busy",
            Self::Corrupt => "corrupt",
            Self::Constraint => "constraint",
            Self::Other => "other",
        }
    }
}

impl From<rusqlite::Error> for StoreError {
    fn from(error: rusqlite::Error) -> Self {
        use rusqlite::Error as E;
        match &error {
            E::FromSqlConversionFailure(..)
            | E::IntegralValueOutOfRange(..)
            | E::Utf8Error(..)
            | E::InvalidColumnType(..) => Self::Corrupt,
            other => match other.sqlite_error_code() {
                Some(ErrorCode::DiskFull | ErrorCode::TooBig) => Self::Full,
                Some(
                    ErrorCode::SystemIoFailure
                    | ErrorCode::CannotOpen
                    | ErrorCode::ReadOnly
                    | ErrorCode::PermissionDenied
                    | ErrorCode::NoLargeFileSupport,
                ) => Self::Io,
                Some(
                    ErrorCode::DatabaseBusy
                    | ErrorCode::DatabaseLocked
                    | ErrorCode::FileLockingProtocolFailed,
                ) => Self::Busy,
                Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => Self::Corrupt,
                Some(ErrorCode::ConstraintViolation | ErrorCode::TypeMismatch) => Self::Constraint,
                _ => Self::Other,
            },
        }
    }
}

/// Why a store was refused as incompatible. The store was left unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IncompatibleStoreError {
    /// The file is no SQLite database.
    #[error("the file is not a database")]
    NotADatabase,
    /// It has tables but no generation number, so it was made by a release that predates generation
    /// numbers, or by another program.
    #[error("the database has no generation number")]
    NoGeneration,
    /// It belongs to another generation, which is an incompatible database format.
    #[error("the database is from another generation")]
    Generation,
    /// Only a later release can read it.
    #[error("the database needs a newer version of this program")]
    MinReader,
    /// The named identifying record is missing or different.
    #[error("the database belongs to another `{0}`")]
    Record(&'static str),
}

impl IncompatibleStoreError {
    /// Returns the name used in logs.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::NotADatabase => "not_a_database",
            Self::NoGeneration => "no_generation",
            Self::Generation => "generation",
            Self::MinReader => "min_reader",
            Self::Record(name) => name,
        }
    }
}

/// The error from opening a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreOpenError {
    /// The store is incompatible, and was left unchanged. To fix this, stop the program, move the
    /// file (with its `-wal` and `-shm`) aside and set up again.
    #[error("database refused: {0}")]
    Refused(IncompatibleStoreError),
    /// It could not be read, created or brought up to date.
    #[error("cannot open the database: {0}")]
    Failed(StoreError),
}

impl From<StoreError> for StoreOpenError {
    fn from(error: StoreError) -> Self {
        Self::Failed(error)
    }
}

impl From<rusqlite::Error> for StoreOpenError {
    fn from(error: rusqlite::Error) -> Self {
        Self::Failed(error.into())
    }
}

impl From<IncompatibleStoreError> for StoreOpenError {
    fn from(refusal: IncompatibleStoreError) -> Self {
        Self::Refused(refusal)
    }
}
