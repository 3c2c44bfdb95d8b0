-- Gives a relay back the entries of a team that its database lacks: docs/operators/relay.md, "Restore a missing team".
-- `team.db` holds the table `roster` of one of the team's machines. The relay is stopped meanwhile.
.bail on
ATTACH 'team.db' AS kept;
BEGIN;
-- A team is called by the hash of its first entry.
CREATE TEMP TABLE its AS SELECT hash AS team FROM kept.roster WHERE seq = 0;
-- Nothing is added to a history that went another way.
INSERT INTO main.roster(team, seq, hash, entry)
    SELECT its.team, seq, hash, entry FROM kept.roster, its
    WHERE seq > ifnull((SELECT max(seq) FROM main.roster WHERE team = its.team), -1)
    AND NOT EXISTS (
        SELECT 1 FROM main.roster AS here JOIN kept.roster AS there USING (seq)
        WHERE here.team = its.team AND here.hash <> there.hash
    );
REPLACE INTO main.teams(team, seq, hash, at)
    SELECT team, seq, hash, unixepoch() * 1000 FROM main.roster
    WHERE team = (SELECT team FROM its) ORDER BY seq DESC LIMIT 1;
COMMIT;
SELECT team, seq FROM main.teams WHERE team = (SELECT team FROM its);
