//! Follows which files the stored chat messages, mail and results of tasks name.
//! Spec: §6.10 "Kept files"

use std::collections::BTreeSet;

use messaging_core::file::StoredFile;
use messaging_core::ids::{PersonId, Ulid};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, params};

use crate::store::kv;
use crate::turn::input::FileToKeep;

/// The originals and the copies that have files.
const MESSAGES: &str = "(SELECT seq, person, filed_at, files, id FROM lines WHERE files IS NOT NULL
    UNION ALL SELECT seq, person, filed_at, files, id FROM copied_lines WHERE files IS NOT NULL)";

/// The mail with files to keep: what was received, the results of tasks, a handoff that waits for approval, and what this
/// device may have to send again, which has no `person`. The first two conditions are those of an index.
const MAIL: &str = "(SELECT id, 0 AS bytes, from_person AS person, arrived_at AS at, message AS json FROM inbox
      WHERE instr(message, 'messaging-file:')
    UNION ALL SELECT id, octet_length(artifacts) + octet_length(status), peer_person, touched_at,
        json_array(json(artifacts), json(status)) FROM tasks
      WHERE role = 'requester' AND (instr(artifacts, 'messaging-file:') OR instr(status, 'messaging-file:'))
    UNION ALL SELECT id, 0, person, at, payload FROM held
      WHERE json_type(payload, '$.message.metadata.\"urn:messaging:ext:reply:v1\".handoff') = 'true'
    UNION ALL SELECT coalesce(first_copy, id), 0, NULL, min(ts), payload FROM renewals CROSS JOIN sent USING (id)
      WHERE instr(payload, 'messaging-file:') GROUP BY 1)";

/// One file of one message.
#[derive(Debug)]
pub(super) struct FileReference {
    /// A chat message's number.
    seq: Option<i64>,
    pub(super) message: Ulid,
    pub(super) author: PersonId,
    pub(super) filed_at: Ms,
    pub(super) file: FileToKeep,
}

#[derive(Debug, Default)]
pub(super) struct FileReferences {
    /// In the order of arrival.
    pub(super) all: Vec<FileReference>,
    read_up_to: i64,
    /// The id of each row of [`MAIL`] that has been read, and a size that changes with a task's result.
    read_mail: BTreeSet<(String, i64)>,
}

impl FileReferences {
    pub(super) fn of<'a>(&'a self, message: &'a Ulid) -> impl Iterator<Item = &'a FileReference> {
        self.all.iter().filter(move |named| named.message == *message)
    }

    /// Reads the new messages, or all again if a known one is gone.
    pub(super) fn refresh(
        &mut self,
        view: &StoreReader<'_>,
        own: Option<&PersonId>,
    ) -> Result<(), StoreError> {
        let sql = format!("SELECT id, bytes FROM {MAIL}");
        let mail = BTreeSet::from_iter(view.rows(&sql, (), |row| Ok((row.get(0)?, row.get(1)?)))?);
        if !self.read_mail.is_subset(&mail) || self.has_deleted_message(view)? {
            *self = Self::default();
        }

        for (id, _) in mail.difference(&self.read_mail) {
            self.all.extend(files_of_mail(view, id, own)?);
        }
        self.read_mail = mail;

        let sql = format!("SELECT * FROM {MESSAGES} WHERE seq > ?1 ORDER BY seq");
        let rows: Vec<(i64, String, i64, String, String)> =
            view.rows(&sql, params![self.read_up_to], |row| {
                Ok((row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?, row.get(4)?))
            })?;
        for (seq, author, filed_at, files, id) in rows {
            let author: PersonId = author.parse().or(Err(StoreError::Corrupt))?;
            let files: Vec<StoredFile> =
                serde_json::from_str(&files).or(Err(StoreError::Corrupt))?;
            let message: Ulid = id.parse().or(Err(StoreError::Corrupt))?;
            self.all.extend(files.iter().map(|file| FileReference {
                seq: Some(seq),
                message,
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
        let seqs: BTreeSet<i64> = self.all.iter().filter_map(|named| named.seq).collect();
        let sql = "SELECT 1 FROM json_each(?1)
            WHERE NOT EXISTS (SELECT 1 FROM lines WHERE seq = value AND files IS NOT NULL)
              AND NOT EXISTS (SELECT 1 FROM copied_lines WHERE seq = value AND files IS NOT NULL) LIMIT 1";
        Ok(view.row(sql, params![serde_json::json!(seqs).to_string()], |_| Ok(()))?.is_some())
    }
}

fn files_of_mail(
    view: &StoreReader<'_>,
    id: &str,
    own: Option<&PersonId>,
) -> Result<Vec<FileReference>, StoreError> {
    let sql = format!(
        "SELECT coalesce(person, ?2), at, value FROM {MAIL} AS mail, json_tree(mail.json) AS node
           WHERE mail.id = ?1 AND coalesce(person, ?2) IS NOT NULL AND node.key = 'parts' AND node.type = 'array'"
    );
    let rows: Vec<(String, i64, String)> =
        view.rows(&sql, params![id, own.map(PersonId::as_str)], |row| {
            Ok((row.get(0)?, row.get(1)?, row.get(2)?))
        })?;

    let message: Ulid = id.parse().or(Err(StoreError::Corrupt))?;
    let mut references = Vec::new();
    for (author, at, parts) in rows {
        let author: PersonId = author.parse().or(Err(StoreError::Corrupt))?;
        let parts = serde_json::from_str(&parts).or(Err(StoreError::Corrupt))?;
        references.extend(StoredFile::all_in(&parts).map(|file| FileReference {
            seq: None,
            message,
            author: author.clone(),
            filed_at: Ms::from_i64(at),
            file: FileToKeep { id: file.id, key: file.key, size: file.size },
        }));
    }
    Ok(references)
}
