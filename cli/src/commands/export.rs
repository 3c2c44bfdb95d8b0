//! `messaging export`.
//! Spec: §11

mod folder;
mod html;
mod jsonl;
mod manifest;
mod mbox;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::ValueEnum;
use clap_complete::ArgValueCompleter;
use messaging_actions::names::DisplayNames;
use messaging_core::code::Code;
use messaging_core::file::StoredFile;
use messaging_core::ids::{PersonId, Ulid};
use messaging_core::time::Ms;
use messaging_harness::save;
use messaging_ipc::call;
use messaging_ipc::methods::archive::{ExportMail, Held, HeldPage};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Count, Str};
use messaging_ipc::shapes::A2aObject;
use serde_json::json;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::help::complete;
use crate::input;
use crate::input::address::CliRecipient;
use crate::terminal::render::CliOutput;
use folder::{ExportFileWriter, ExportFolder};
use manifest::ExportManifest;

/// Export this device's mail, chats and tasks to a folder
///
/// Exports your agents' received mail, their sent mail (unless `retention.sentText` is off), direct messages and
/// channels, oldest first. Nothing is marked as read. manifest.json lists the size and SHA-256 of each file. Existing
/// files are never overwritten, git ignores the new ones, and a failed export leaves no files behind.
///
/// Examples:
///   messaging export --format jsonl --to backup
///   messaging export --format html --to bob --with bob --since 7d
///   messaging export --format mbox --to mail --since 2026-01-01
///
/// See also: messaging mail search, messaging read --save
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ExportArgs {
    /// Export in this format
    #[arg(long, value_name = "FORMAT")]
    format: ExportFormat,
    /// Write to this folder, creating it if needed
    #[arg(long, value_name = "DIR")]
    to: PathBuf,
    /// Export only messages with this person, agent or channel
    #[arg(long, value_name = "WHO", add = ArgValueCompleter::new(complete::recipients))]
    with: Option<String>,
    /// Include only messages since this time: 12h, 7d, 2w, a date (from local midnight), or a time such as "2026-01-31
    /// 12:00"
    #[arg(long, value_name = "WHEN")]
    since: Option<String>,

    /// Also download large attachments, to files/ID/ in the folder; without this they are only named
    #[arg(long)]
    files: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ExportFormat {
    /// messages.jsonl: one JSON object per message, with its full content.
    Jsonl,
    /// messages.mbox: mail with attachments, for an email client.
    Mbox,
    /// index.html for reading, and messages.jsonl with the full content.
    Html,
}

impl ExportFormat {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Jsonl => "jsonl",
            Self::Mbox => "mbox",
            Self::Html => "html",
        }
    }
}

/// The output files of the chosen format.
struct ExportWriters {
    jsonl: Option<ExportFileWriter>,
    mbox: Option<(mbox::MboxFormatter, ExportFileWriter)>,
    html: Option<ExportFileWriter>,
}

impl ExportArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let since = self
            .since
            .as_deref()
            .map(|text| input::parse_since(context.screen.now, text))
            .transpose()?;
        let with = self.with.as_deref().map(CliRecipient::parse).transpose()?;

        let link = context.connect().await?;
        let peer_filter = match with {
            Some(with) => Some(with.resolve(&link).await?),
            None => None,
        };
        let identity = link.call::<call::DaemonStatus>(&Nothing {}).await?.identity;
        let me = identity.map(|identity| format!("{}@{}", identity.person, identity.label));

        let mut folder = ExportFolder::open(&self.to)?;
        let mut writers = ExportWriters {
            jsonl: match self.format {
                ExportFormat::Jsonl | ExportFormat::Html => {
                    Some(folder.create_file("messages.jsonl")?)
                }
                ExportFormat::Mbox => None,
            },
            mbox: match self.format {
                ExportFormat::Mbox => {
                    let me = me.clone().unwrap_or_default();
                    Some((mbox::MboxFormatter::new(me), folder.create_file("messages.mbox")?))
                }
                ExportFormat::Jsonl | ExportFormat::Html => None,
            },
            html: match self.format {
                ExportFormat::Html => Some(folder.create_file("index.html")?),
                ExportFormat::Jsonl | ExportFormat::Mbox => None,
            },
        };
        // Create the manifest first, so that a name conflict fails before the export, not after it.
        let manifest_file = folder.create_file("manifest.json")?;
        folder.hide_from_git()?;
        let mut manifest = ExportManifest::new(self.format.as_str(), context.screen.now, me);
        manifest.with = peer_filter.as_ref().map(ToString::to_string);
        manifest.since = since;

        let export_params = ExportMail {
            with: peer_filter.clone(),
            since,
            cursor: None,
            limit: Count::default(),
            copies: true,
            questions: None,
        };
        let attachments_by_message = context
            .with_progress(
                "reading the mail",
                export_messages(&link, export_params, &mut writers, &mut manifest),
            )
            .await?;
        if manifest.messages == 0 {
            crate::input::address::check_known(&link, peer_filter.as_ref()).await?;
        }

        writers.finish(&mut manifest)?;
        manifest.write(manifest_file)?;
        folder.mark_complete()?;
        if self.files {
            download_attachments(context, &self.to, attachments_by_message).await?;
        } else if !attachments_by_message.is_empty() {
            context.print_note(&format!(
                "{} messages have attachments that are only named. To download them, use --files.",
                attachments_by_message.len()
            ));
        }

        let text = format!("{} messages\n", manifest.messages);
        let mut manifest_json = manifest.to_json();
        manifest_json["folder"] = json!(self.to.to_string_lossy());
        let report = CliOutput::new(manifest_json, text);
        Ok(match manifest.without_text {
            0 => CliOutput { exit: CliExitCode::Done, ..report },
            some => report.with_note(format!(
                "{some} were exported without text, because sent text was not being stored at the time."
            )),
        })
    }
}

/// Saves each message's stored files. An expired or altered file is reported, and does not stop the
/// others.
async fn download_attachments(
    context: &CliContext,
    to: &Path,
    attached: BTreeMap<Ulid, Vec<StoredFile>>,
) -> Result<(), CliError> {
    for (id, files) in attached {
        let folder = save::SaveFolder::open(to)?.open_subfolder("files")?;
        folder.open_subfolder(id.as_str())?.hide_from_git()?;
        for entry in
            save::plan_files(&A2aObject::of_parts(files.iter().map(|file| file.to_part().into())))?
        {
            match crate::mail::files::save_in(
                context,
                folder.open_subfolder(id.as_str())?,
                vec![entry],
            )
            .await
            {
                Err(fault) if matches!(fault.code, Code::NotFound | Code::BadSignature) => context
                    .print_to_stderr(&format!("Not exported from {id}: {}.\n", fault.message)),
                saved => drop(saved?),
            }
        }
    }
    Ok(())
}

/// Writes every message to the output files, and returns the stored attachments of each.
async fn export_messages(
    link: &DaemonLink<'_>,
    mut ask: ExportMail,
    sinks: &mut ExportWriters,
    manifest: &mut ExportManifest,
) -> Result<BTreeMap<Ulid, Vec<StoredFile>>, CliError> {
    sinks.write_header()?;
    let mut names = DisplayNames::default();
    let mut attachments_by_message = BTreeMap::new();
    loop {
        let HeldPage { entries, cursor, .. } = link.call::<call::MailExport>(&ask).await?;
        let persons: Vec<&PersonId> = entries.iter().map(other_person).collect();
        names.load_more(link, &persons).await;
        for entry in &entries {
            manifest.count(entry);
            sinks.write_entry(&names, entry)?;
            let (id, files) = match entry {
                Held::Mail(mail) => (
                    mail.id,
                    mail.message
                        .iter()
                        .flat_map(A2aObject::parts)
                        .filter_map(|(_, part)| StoredFile::of_part(part))
                        .collect(),
                ),
                Held::Line(line) => (line.id, line.files.clone()),
            };
            if !files.is_empty() {
                attachments_by_message.insert(id, files);
            }
        }
        match cursor {
            Some(cursor) => ask.cursor = Some(Str::new(cursor)?),
            None => return Ok(attachments_by_message),
        }
    }
}

impl ExportWriters {
    fn write_header(&mut self) -> Result<(), CliError> {
        match &mut self.html {
            Some(file) => file.write(html::HEAD.as_bytes()),
            None => Ok(()),
        }
    }

    fn write_entry(&mut self, names: &DisplayNames, entry: &Held) -> Result<(), CliError> {
        if let Some(file) = &mut self.jsonl {
            file.write(jsonl::serialize_entry(entry).as_bytes())?;
        }
        if let Some((writer, file)) = &mut self.mbox {
            file.write(writer.message(names, entry)?.as_bytes())?;
        }
        if let Some(file) = &mut self.html {
            file.write(html::render_entry(names, entry).as_bytes())?;
        }
        Ok(())
    }

    fn finish(self, manifest: &mut ExportManifest) -> Result<(), CliError> {
        let Self { jsonl, mbox, html } = self;
        if let Some(mut file) = html {
            file.write(html::FOOT.as_bytes())?;
            manifest.files.push(file.finish()?);
        }
        for file in [jsonl, mbox.map(|(_, file)| file)].into_iter().flatten() {
            manifest.files.push(file.finish()?);
        }
        Ok(())
    }
}

/// Returns the other party's person for mail, or the author for a chat message.
fn other_person(entry: &Held) -> &PersonId {
    match entry {
        Held::Mail(mail) => &mail.peer.person,
        Held::Line(line) => &line.person,
    }
}

/// Returns the placeholder text for a stored file.
fn stored_file_placeholder(file: &StoredFile) -> String {
    format!("[Attached: {}, SHA-256 {}]", file.describe(), file.sha256)
}

/// Returns a message's timestamp.
fn exported_time(entry: &Held) -> Ms {
    match entry {
        Held::Mail(mail) => mail.at,
        Held::Line(line) => line.at,
    }
}
