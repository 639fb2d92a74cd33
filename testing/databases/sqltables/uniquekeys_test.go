package sqltables_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/state/inspect"
	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// This file tests that a database sink with a unique key has no key stage on the direct runner.

const keyStage = "write by key"

func TestWhichStatementsHaveAKeyStage(t *testing.T) {
	const tables = `
		CREATE TABLE u (id int PRIMARY KEY, team int, name text, tags int[], short varchar(8), code char(3), token uuid, price numeric, at timestamptz)
			WITH (connector = 'file', path = 'u.jsonl');
		CREATE TABLE teams (id int PRIMARY KEY, name text) WITH (connector = 'file', path = 'teams.jsonl');
		CREATE TABLE wide (id bigint PRIMARY KEY, team bigint) WITH (connector = 'file', path = 'wide.jsonl');
		CREATE TABLE stream (id int) WITH (connector = 'file', path = 'stream.jsonl');
		CREATE VIEW sizes AS SELECT team, count(*) AS n FROM u GROUP BY team;`
	const ranked = "SELECT team, id FROM (SELECT *, %s() OVER (PARTITION BY team ORDER BY name) AS n FROM u) r WHERE n <= %d"
	type statement struct{ keyType, query string }
	unique := []statement{
		{"int", "SELECT * FROM teams"},
		{"bigint", "SELECT * FROM teams"},
		{"numeric", "SELECT * FROM teams"},
		{"text", "SELECT * FROM teams"},
		{"int", "SELECT u.id, t.name FROM u JOIN teams t ON t.id = team"},
		{"int", "SELECT u.id, t.name FROM teams t, u WHERE t.id = team"},
		{"int", "SELECT u.id, t.name FROM u LEFT JOIN teams t ON t.id = team"},
		{"int", "SELECT u.id, t.name FROM teams t RIGHT JOIN u ON t.id = team"},
		{"int", "SELECT t.id, u.name FROM u JOIN teams t USING (id)"},
		{"int", "SELECT w.id, t.name FROM wide w JOIN teams t ON t.id = team"},
		{"int", "SELECT id, name FROM teams WHERE id IN (SELECT team FROM u)"},
		{"int", "SELECT * FROM sizes"},
		{"int", "SELECT a.team, b.n FROM sizes a JOIN sizes b ON b.team = a.team + 1"},
		{"int", "SELECT t.id, t.name || count(*) FROM teams t LEFT JOIN u ON t.id = team GROUP BY t.id, t.name"},
		{"int", "SELECT DISTINCT ON (team) team, id FROM u ORDER BY team, id"},
		{"int", fmt.Sprintf(ranked, "row_number", 1)},
		{"int", "SELECT id, name FROM u ORDER BY name LIMIT 3"},
		{"int", "SELECT t.id, l.name FROM teams t, LATERAL (SELECT name FROM u WHERE team = t.id ORDER BY id LIMIT 1) l"},
		{"varchar(8)", "SELECT short, count(*) FROM u GROUP BY 1"},
		{"text", "SELECT short, count(*) FROM u GROUP BY 1"},
		{"char(3)", "SELECT code, count(*) FROM u GROUP BY 1"},
		{"uuid", "SELECT token, count(*) FROM u GROUP BY 1"},
		{"date", "SELECT at::date, count(*) FROM u GROUP BY 1"},
	}
	others := []statement{
		{"int", "SELECT team, name FROM u"},
		{"int", "SELECT id / 2, name FROM u"},
		{"int", "SELECT t.id, u.name FROM u JOIN teams t ON t.id = team"},
		{"int", "SELECT t.id, u.name FROM u LEFT JOIN teams t ON t.id = u.id"},
		{"int", "SELECT u.id, t.name FROM u FULL JOIN teams t ON t.id = u.id"},
		{"int", "SELECT a.id, b.name FROM u a JOIN u b USING (team)"},
		{"int", "SELECT a.team, b.team FROM sizes a JOIN sizes b USING (n)"},
		{"int", "SELECT team, count(*) FROM u GROUP BY team, name"},
		{"int", "SELECT id, count(*) FROM u GROUP BY id, ROLLUP (name)"},
		{"int", "SELECT id, count(*) FROM u GROUP BY GROUPING SETS ((id), (id))"},
		{"int", "SELECT DISTINCT ON (team, name) team, id FROM u ORDER BY team, name, id"},
		{"int", fmt.Sprintf(ranked, "row_number", 2)},
		{"int", fmt.Sprintf(ranked, "rank", 1)},
		{"int", "SELECT t.id, l.name FROM teams t, LATERAL (SELECT name FROM u WHERE team = t.id ORDER BY id LIMIT 2) l"},
		{"int", "SELECT id, tag FROM u, unnest(tags) tag"},
		{"int", "SELECT id, name FROM u UNION SELECT * FROM teams"},
		{"int", "SELECT * FROM teams UNION ALL SELECT * FROM teams"},
		{"int", "SELECT id, count(*) FROM u JOIN stream USING (id) GROUP BY id"},
		{"int", "SELECT price, count(*) FROM u GROUP BY 1"},
		{"real", "SELECT * FROM teams"},
		{"date", "SELECT at, count(*) FROM u GROUP BY 1"},
		{"varchar(4)", "SELECT short, count(*) FROM u GROUP BY 1"},
		{"varchar(8)", "SELECT name, count(*) FROM u GROUP BY 1"},
		{"char(8)", "SELECT short, count(*) FROM u GROUP BY 1"},
		{"varchar(8)", "SELECT short::varchar(2), count(*) FROM u GROUP BY short"},
	}

	d := newSQLite(t)
	dir := t.TempDir()
	hasStage := func(setting string, s statement, flags ...string) bool {
		script := setting + tables + d.table("o", "k "+s.keyType+" PRIMARY KEY, v text", "") + "INSERT INTO o " + s.query
		return strings.Contains(sqljob.Run(t, script, append(flags, "-explain")...), keyStage)
	}
	for _, s := range slices.Concat(unique, others) {
		if got := hasStage("", s, "-state-dir", dir); got != slices.Contains(others, s) {
			t.Errorf("%v: has a key stage: %t", s, got)
		}
	}
	if hasStage("SET plan_version = 1;", unique[0], "-state-dir", dir) {
		t.Error("the stage depends on the plan version")
	}
	if !hasStage("", unique[0]) || !hasStage("", unique[0], kafkaFlags(t)...) {
		t.Error("a job without barriers lacks the stage")
	}
}

const (
	uniqueMembers   = "SELECT u.id, u.badge, t.name FROM users u JOIN teams t ON t.id = team"
	unprovenMembers = "SELECT coalesce(u.id, u.id), u.badge, t.name FROM users u JOIN teams t ON t.id = team"
	sharedMembers   = "SELECT u.id, u.badge, t.name FROM users u JOIN teams t ON t.id IN (team, 0)"
)

// A roster is a database whose table members is the sink of a join. No user ever leaves, and a trigger logs the deletions.
type roster struct {
	*database
	tables string
	// wrongRows counts the differences from uniqueMembers.
	wrongRows, deletions func() string
}

func newRoster(t *testing.T, users int) *roster {
	d := newPostgres(t)
	d.exec(`CREATE TABLE teams (id int PRIMARY KEY, name text);
		CREATE TABLE users (id int PRIMARY KEY, badge int, team int);
		CREATE TABLE members (id int PRIMARY KEY, badge int UNIQUE, name text);
		CREATE TABLE deletions (id int);
		CREATE FUNCTION log_deletion() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO deletions VALUES (OLD.id); RETURN NULL; END $$;
		CREATE TRIGGER log AFTER DELETE ON members FOR EACH ROW EXECUTE FUNCTION log_deletion();
		INSERT INTO teams SELECT i, md5(i::text) FROM generate_series(0, 7) i`,
		fmt.Sprintf("INSERT INTO users SELECT i, -i, i %% 8 FROM generate_series(1, %d) i", users), "ANALYZE users, teams")
	return &roster{
		database:  d,
		tables:    inferredTable("teams", viaCDC) + inferredTable("users", viaCDC) + d.table("members", "id int, badge int, name text, PRIMARY KEY (id)", ""),
		wrongRows: d.text("SELECT count(*) FROM (" + uniqueMembers + ") want FULL JOIN members m USING (id) WHERE want.name IS DISTINCT FROM m.name"),
		deletions: d.text("SELECT count(*) FROM deletions"),
	}
}

func (r *roster) script(query string) string { return r.tables + "INSERT INTO members " + query }

// changeTeams moves each user to another join key, so that a row and the retraction of its predecessor race.
func (r *roster) changeTeams() { r.exec("UPDATE users SET team = (team + 1 + id % 3) % 8") }

// catchUp changes the input, and starts a job that it returns once the sink is right.
func (r *roster) catchUp(script string, flags ...string) *sqljob.Job {
	r.t.Helper()
	r.changeTeams()
	job := sqljob.Start(r.t, script, flags...)
	job.Await("0", r.wrongRows)
	return job
}

func directFlags(dir string, more ...string) []string {
	return append(more, "-state-dir", dir, "-checkpoint-every=100ms", "-parallelism=3")
}

// keyStageEntries returns the number of keys that the key stage has in the newest checkpoint.
func keyStageEntries(t *testing.T, dir string) (n int64) {
	t.Helper()
	c, err := inspect.Open(dir)
	sqljob.Must(t, err)
	defer c.Close()
	for _, s := range c.States {
		summary, err := s.Summarize()
		sqljob.Must(t, err)
		if strings.Contains(s.Transform.Name, keyStage) {
			n += summary.Entries
		}
	}
	return n
}

func TestEditsAddAndRemoveTheKeyStage(t *testing.T) {
	for name, end := range map[string]func(*sqljob.Job){"stops": (*sqljob.Job).Stop, "kills": (*sqljob.Job).Kill} {
		t.Run(name, func(t *testing.T) {
			r := newRoster(t, 200)
			dir := t.TempDir()
			flags := directFlags(dir)
			step := func(script string, wantEntries int64) {
				t.Helper()
				if name == "kills" {
					job := sqljob.Start(t, script, flags...)
					job.AwaitOutput("restoring from a checkpoint")
					job.Kill()
				}
				job := r.catchUp(script, flags...)
				r.changeTeams()
				job.Await("0", r.wrongRows)
				end(job)
				sqljob.Equal(t, r.deletions(), "0")
				if got := keyStageEntries(t, dir); got != wantEntries {
					t.Errorf("%s: the key stage has %d entries, want %d", script, got, wantEntries)
				}
			}
			script := r.script(uniqueMembers)
			end(r.catchUp(r.script(unprovenMembers), flags...))
			step(script, 0)
			step(r.script(unprovenMembers), 200)
			step(script, 0)

			r.tables = strings.Replace(r.tables, "KEY (id)", "KEY (badge)", 1)
			step(r.script(uniqueMembers), 200)
			step(script, 0)
			step("SET plan_version = 1;"+script, 0)
		})
	}
}

func TestAnEditMakesSharedKeysUnique(t *testing.T) {
	for _, users := range []int{200, 30_000} { // the corrections of the latter take several checkpoints
		t.Run(fmt.Sprint(users), func(t *testing.T) {
			r := newRoster(t, users)
			flags := directFlags(t.TempDir())
			workUntil(t, r.script(sharedMembers), fmt.Sprint(users), r.text("SELECT count(*) FROM members"), flags...)
			workUntil(t, r.script(uniqueMembers), "0", r.wrongRows, flags...)
			r.catchUp(r.script(uniqueMembers), flags...).Stop()
			sqljob.Equal(t, r.deletions(), "0")
		})
	}
}

func TestAJobWithoutAKeyStageMovesToKafkaAndBack(t *testing.T) {
	r := newRoster(t, 5000)
	r.exec("UPDATE teams SET name = repeat(name, 8)") // the rows are then large enough for the stage to spill
	script := r.script(uniqueMembers)
	isComplete := func(output string) {
		t.Helper()
		for _, text := range []string{"partial", "unverified", "retraction"} {
			sqljob.Lacks(t, output, text)
		}
	}
	dir := t.TempDir()
	r.catchUp(script, directFlags(dir)...).Stop()
	isComplete(sqljob.Run(t, script, "-restore", dir, "-plan-diff", "-forbid-rebuild"))

	flags := kafkaFlags(t)
	restoring := slices.Concat(flags, []string{"-restore", dir})
	diff := sqljob.Run(t, script, append(restoring, "-plan-diff", "-strict")...)
	sqljob.Contains(t, diff, "the rows that its sink has received")
	isComplete(diff)
	sqljob.Start(t, r.script(unprovenMembers), restoring...).Fails("edited")

	// Both workers restore.
	first := sqljob.Start(t, script, restoring...)
	second := sqljob.Start(t, script, restoring...)
	for _, worker := range []*sqljob.Job{first, second} {
		worker.AwaitOutput("assigned key groups")
		worker.Stop()
		isComplete(worker.Output())
	}

	// No row has changed yet, so only the restore can have filled the stage.
	saved := t.TempDir()
	sqljob.Run(t, script, append(flags, "-save-to", saved)...)
	sqljob.Equal(t, fmt.Sprint(keyStageEntries(t, saved)), "5000")
	worker := r.catchUp(script, restoring...)
	worker.Stop()
	isComplete(worker.Output())

	script += " WHERE u.id > 0"
	if upgrade := startUpgrade(t, t.TempDir(), r.script(uniqueMembers), script, flags); upgrade.Wait() != 0 {
		t.Fatal(upgrade.Output())
	}
	r.catchUp(script, flags...).Stop()

	// Workers have no whole transactions, so they may have deleted a key for a moment.
	saved = t.TempDir()
	sqljob.Run(t, script, append(flags, "-save-to", saved)...)
	r.exec("TRUNCATE deletions")
	sqljob.Run(t, script, "-restore", saved, "-plan-diff", "-strict", "-forbid-rebuild")

	// Each table has had its own slot on Kafka, so the direct runner needs to know whether it keeps that.
	script = strings.ReplaceAll(script, "'postgres-cdc'", "'postgres-cdc', share_slot = false")
	dir = t.TempDir()
	job := r.catchUp(script, directFlags(dir, "-restore", saved)...)
	job.Stop()
	isComplete(job.Output())
	sqljob.Equal(t, r.deletions(), "0")

	// The job has kept its version, and can move again.
	sqljob.Contains(t, sqljob.Run(t, script, append(kafkaFlags(t), "-restore", dir, "-plan-diff")...), "the rows that its sink has received")
}
