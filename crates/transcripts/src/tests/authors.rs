//! Whose commit it is, in real repositories.

use super::computer::ComputerFixture;
use crate::CommitAuthor;

const BOTS: [&str; 8] = [
    "dependabot[bot] <49699333+dependabot[bot]@users.noreply.github.com>",
    "Claude Opus 4.6 <noreply@anthropic.com>",
    "Copilot <175728472+Copilot@users.noreply.github.com>",
    "bors <bors@example.org>",
    "Acme CI <build@example.org>",
    "CI Runner <runner@example.org>",
    "Build Server <ci@example.org>",
    "MergeBot <merge@example.org>",
];
const HUMANS: [&str; 3] = [
    "Bob Talbot <12+bob@users.noreply.github.com>",
    "Carl Jenkins <jenkins@example.org>",
    "Claude Abbot <claude@example.org>",
];

#[test]
fn a_bots_commit_belongs_to_its_only_human_co_author() {
    let computer = ComputerFixture::new();
    let repository = computer.repository();
    computer.write(".mailmap", &format!("{} <old@example.org>\n", HUMANS[0]));

    let lists: [(&[&str], _); 7] = [
        (&[], None),
        (&BOTS, None),
        (&[BOTS[1], HUMANS[1]], Some(HUMANS[1])),
        (&["B <old@example.org>", HUMANS[0]], Some(HUMANS[0])),
        (&HUMANS[1..], None),
        (&["Dan", HUMANS[1]], None),
        (&["Dan <jenkins@example.org>", HUMANS[1]], None),
    ];
    for contact in BOTS.into_iter().chain(HUMANS) {
        for (co_authors, only_human) in lists {
            let CommitAuthor { name, email } = CommitAuthor::mapped(&repository, contact).unwrap();
            let trailers = co_authors.iter().map(|other| format!("Co-Authored-By: {other}\n"));
            let commit = crate::CommitSummary {
                author: name,
                email,
                body: trailers.collect(),
                ..Default::default()
            };

            let expected = if HUMANS.contains(&contact) { Some(contact) } else { only_human };
            let found = commit.human_author(&repository).map(|author| author.to_string());
            assert_eq!(found.as_deref(), expected, "{contact} {co_authors:?}");
        }
    }
}
