//! Finds the git commands in a shell line that can commit or discard uncommitted work.
//! Spec: §11 "Collisions"

use std::path::{Path, PathBuf};

use messaging_ipc::shapes::GitCommand;

use crate::shell::{ShellLine, ShellLinePart};

/// The longest line that is read, in bytes.
const MOST_BYTES: usize = 1 << 20;
/// The words that can precede a command.
const PREFIXES: [&str; 14] = [
    "!", "{", "command", "do", "elif", "else", "env", "exec", "if", "then", "time", "timeout",
    "until", "while",
];

/// A git command that can commit or discard uncommitted work.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RiskyGitCommand {
    pub(super) command: GitCommand,
    pub(super) cwd: PathBuf,
    /// The pathspecs. Without any, the command acts on the whole worktree.
    pub(super) paths: Vec<String>,
    /// Whether the command affects only staged changes, as a plain commit does.
    pub(super) is_staged_only: bool,
}

/// Lists the git commands in a line that runs in `cwd`. Commands that cannot be parsed are skipped.
pub(super) fn find_in_shell_line(line: &str, cwd: &Path) -> Vec<RiskyGitCommand> {
    if line.len() > MOST_BYTES || !line.contains("git") {
        return Vec::new();
    }
    let ShellLine { parts, is_malformed: false } = ShellLine::split(line) else {
        return Vec::new();
    };

    let mut git_commands = Vec::new();
    // `None` after a `cd` to an unknown folder.
    let mut cwd = Some(cwd.to_owned());
    let mut outer_cwd_stack = Vec::new();
    for part in parts {
        match part {
            ShellLinePart::Open if outer_cwd_stack.len() >= 64 => break,
            ShellLinePart::Open => outer_cwd_stack.push(cwd.clone()),
            ShellLinePart::Close => cwd = outer_cwd_stack.pop().flatten(),
            ShellLinePart::Command(command) => {
                let words: Vec<_> = command.literal_words().skip_while(is_command_prefix).collect();
                let Some((Some(program), args)) = words.split_first() else { continue };
                match (Path::new(program).file_stem().and_then(|stem| stem.to_str()), args) {
                    (Some("cd" | "pushd"), [.., Some(folder)]) => {
                        cwd = change_directory(cwd.as_deref(), folder)
                    }
                    (Some("cd" | "pushd" | "popd"), _) => cwd = None,
                    (Some("git"), _) => {
                        git_commands.extend(parse_git_invocation(args, cwd.clone()))
                    }
                    // Each level of nesting doubles the number of escapes, so the line's length
                    // limits the recursion depth.
                    (Some("sh" | "bash" | "zsh"), [Some("-c" | "-lc"), Some(inner)]) => {
                        git_commands
                            .extend(cwd.iter().flat_map(|cwd| find_in_shell_line(inner, cwd)));
                    }
                    _ => {}
                }
            }
        }
    }
    git_commands
}

/// Whether a word can be skipped before a command: a shell keyword, a wrapper command or its
/// duration argument, or a variable assignment that does not point git at another repository.
fn is_command_prefix(word: &Option<&str>) -> bool {
    word.is_some_and(|word| match word.split_once('=') {
        Some((name, _)) => !["GIT_DIR", "GIT_WORK_TREE"].contains(&name),
        None => PREFIXES.contains(&word) || word.starts_with(|c: char| c.is_ascii_digit()),
    })
}

fn change_directory(cwd: Option<&Path>, folder: &str) -> Option<PathBuf> {
    let new_cwd = match folder.strip_prefix('~') {
        Some(rest) => std::env::home_dir()?.join(rest.trim_start_matches('/')),
        None if folder == "-" => return None,
        None if Path::new(folder).is_absolute() => folder.into(),
        None => cwd?.join(folder),
    };
    (new_cwd.as_os_str().len() <= 4_096).then_some(new_cwd)
}

/// Reads git's own options, then its command.
fn parse_git_invocation(
    mut args: &[Option<&str>],
    mut cwd: Option<PathBuf>,
) -> Option<RiskyGitCommand> {
    loop {
        args = match args {
            [Some("-C"), folder, rest @ ..] => {
                cwd = change_directory(cwd.as_deref(), (*folder)?);
                rest
            }
            [Some("-c"), _, rest @ ..]
            | [
                Some("--no-pager" | "-P" | "--no-optional-locks" | "--literal-pathspecs"),
                rest @ ..,
            ] => rest,
            [name, rest @ ..] => return parse_subcommand((*name)?, rest, cwd?),
            [] => return None,
        }
    }
}

fn parse_subcommand(name: &str, args: &[Option<&str>], cwd: PathBuf) -> Option<RiskyGitCommand> {
    use GitCommand::{Add, Checkout, Clean, Commit, Reset, Restore, Rm, Stash, Switch};
    let commands = [Add, Checkout, Clean, Commit, Reset, Restore, Rm, Stash, Switch];
    let command = commands.into_iter().find(|command| command.as_str() == name)?;

    let args = GitCommandArguments::read(command, args);
    let is_dry_run = args.has_any_option(&["--dry-run"])
        || (matches!(command, Add | Clean | Rm) && args.has_any_option(&["-n"]));
    if is_dry_run || args.has_any_option(&["-h", "--help", "--pathspec-from-file"]) {
        return None;
    }

    let is_forced = args.has_any_option(&["-f", "--force", "--discard-changes"]);
    let creates_branch =
        args.has_any_option(&["-b", "-B", "-c", "-C", "--create", "--force-create", "--orphan"]);
    let path_arguments = [args.operands.as_slice(), &args.paths].concat();
    let is_staged_only =
        command == Commit && path_arguments.is_empty() && !args.has_any_option(&["-a", "--all"]);
    let paths = match command {
        Add | Commit | Restore | Clean if !path_arguments.is_empty() => {
            let is_index_only = command == Restore
                && args.has_any_option(&["-S", "--staged"])
                && !args.has_any_option(&["-W", "--worktree"]);
            (!is_index_only && (command != Clean || is_forced)).then_some(path_arguments)?
        }
        Add if args.has_any_option(&["-A", "--all", "-u", "--update"]) => Vec::new(),
        Commit => Vec::new(),
        Rm if is_forced && !args.has_any_option(&["--cached"]) && !path_arguments.is_empty() => {
            path_arguments
        }
        Clean if is_forced => vec![Some(".")],
        Reset if args.has_any_option(&["--hard"]) => Vec::new(),
        Stash => match args.operands.first() {
            None => path_arguments,
            Some(Some("push")) => path_arguments[1..].to_vec(),
            Some(Some("save")) => Vec::new(),
            Some(_) => return None,
        },
        Checkout | Switch if creates_branch && !is_forced => return None,
        Checkout if !args.paths.is_empty() => args.paths,
        Checkout if !creates_branch && path_arguments.len() > 1 => path_arguments,
        Checkout if matches!(path_arguments[..], [Some(only)] if only.contains(['*', ':']) || cwd.join(only).exists()) => {
            path_arguments
        }
        Checkout | Switch if is_forced || !path_arguments.is_empty() => Vec::new(),
        _ => return None,
    };

    let paths = paths.into_iter().map(|path| path.map(str::to_owned)).collect::<Option<_>>()?;
    Some(RiskyGitCommand { command, cwd, paths, is_staged_only })
}

/// A command's arguments, without the values of its options.
#[derive(Default)]
struct GitCommandArguments<'a> {
    /// Each option by itself: `-am` is `-a` and `-m`.
    options: Vec<String>,
    /// The other words before `--`.
    operands: Vec<Option<&'a str>>,
    /// The words after `--`.
    paths: Vec<Option<&'a str>>,
}

impl<'a> GitCommandArguments<'a> {
    fn read(command: GitCommand, words: &[Option<&'a str>]) -> Self {
        let options_with_value: &[&str] = match command {
            GitCommand::Commit => &[
                "-m",
                "-F",
                "-C",
                "-c",
                "-t",
                "--message",
                "--file",
                "--author",
                "--date",
                "--fixup",
                "--squash",
                "--trailer",
            ],
            GitCommand::Stash => &["-m", "--message"],
            GitCommand::Restore => &["-s", "--source"],
            GitCommand::Clean => &["-e", "--exclude"],
            GitCommand::Checkout | GitCommand::Switch => &["-b", "-B", "-c", "-C"],
            GitCommand::Add | GitCommand::Reset | GitCommand::Rm => &[],
        };

        let mut parsed_args = Self::default();
        let mut words = words.iter().copied();
        while let Some(word) = words.next() {
            match word.filter(|word| word.starts_with('-') && *word != "-") {
                None => parsed_args.operands.push(word),
                Some("--") => parsed_args.paths.extend(&mut words),
                Some(long) if long.starts_with("--") => {
                    parsed_args.options.extend(long.split('=').next().map(str::to_owned));
                    if options_with_value.contains(&long) {
                        words.next();
                    }
                }
                Some(short) => {
                    let mut characters = short.chars().skip(1);
                    while let Some(option) =
                        characters.next().map(|character| format!("-{character}"))
                    {
                        // The value is the rest of this word, or else the next word.
                        if options_with_value.contains(&option.as_str())
                            && characters.by_ref().count() == 0
                        {
                            words.next();
                        }
                        parsed_args.options.push(option);
                    }
                }
            }
        }
        parsed_args
    }

    fn has_any_option(&self, any: &[&str]) -> bool {
        self.options.iter().any(|option| any.contains(&option.as_str()))
    }
}
