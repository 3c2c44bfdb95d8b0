//! Follows which small files the stored chat messages name.
//! Spec: §6.10 "Kept files"

use std::collections::BTreeSet;

use messaging_core::file::StoredFile;
use messaging_core::ids::PersonId;
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, params};

use super::MAX_KEPT_FILE_BYTES;
use crate::store::kv;
use crate::turn::input::FileToKeep;

/// The originals and the copies that have files.
const MESSAGES: &str = "(SELECT seq, person, filed_at, files FROM lines WHERE files IS NOT NULL
    UNION ALL SELECT seq, person, filed_at, files FROM copied_lines WHERE files IS NOT NULL)";

/// One file of one message.
#[derive(Debug)]
pub(super) struct FileReference {
    seq: i64,
    pub(super) author: PersonId,
    pub(super) filed_at: Ms,
    pub(super) file: FileToKeep,
}

#[derive(Debug, Default)]
pub(super) struct FileReferences {
    /// In the order of arrival.
    pub(super) all: Vec<FileReference>,
    read_up_to: i64,
}

impl FileReferences {
    /// Reads the new messages, or all again if a known one is gone.
    pub(super) fn refresh(&mut self, view: &StoreReader<'_>) -> Result<(), StoreError> {
        if self.has_deleted_message(view)? {
            *self = Self::default();
        }

        let sql = format!("SELECT * FROM {MESSAGES} WHERE seq > ?1 ORDER BY seq");
        let rows: Vec<(i64, String, i64, String)> =
            view.rows(&sql, params![self.read_up_to], |row| {
                Ok((row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?))
            })?;
        for (seq, author, filed_at, files) in rows {
            let author: PersonId = author.parse().or(Err(StoreError::Corrupt))?;
            let files: Vec<StoredFile> =
                serde_json::from_str(&files).or(Err(StoreError::Corrupt))?;
            let small_files = files.iter().filter(|file| file.size <= MAX_KEPT_FILE_BYTES);
            self.all.extend(small_files.map(|file| FileReference {
                seq,
                author: author.clone(),
                filed_at: Ms::from_i64(filed_at),
                file: FileToKeep { id: file.id, key: file.key, size: file.size },
            }));
        }
        self.read_up_to =
            kv::get_number(view, kv::CHAT_SEQ)?.try_into().or(Err(StoreError::Corrupt))?;
        Ok(())
    }

    fn has_deleted_message(&self, view: &StoreReader<'_>) -> Result<bool, StoreError> {
        let seqs: BTreeSet<i64> = self.all.iter().map(|named| named.seq).collect();
        let sql = "SELECT 1 FROM json_each(?1)
            WHERE NOT EXISTS (SELECT 1 FROM lines WHERE seq = value AND files IS NOT NULL)
              AND NOT EXISTS (SELECT 1 FROM copied_lines WHERE seq = value AND files IS NOT NULL) LIMIT 1";
        Ok(view.row(sql, params![serde_json::json!(seqs).to_string()], |_| Ok(()))?.is_some())
    }
}
