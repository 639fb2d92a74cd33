package sqltables_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// A key that is in the result before and after a step is never deleted, and an unchanged row is not written again. A step
// is one source transaction, perhaps with transient errors, an edit or a kill. No edit may be refused.
//
// The Kafka runner commits parts of source transactions, so a key may leave its result for a moment. There, the test checks
// only each transaction of the sink, and the rows after each step.
//
// To repeat the history direct-17, pass -seed 17 -run OfWrites/direct-17.
func TestHistoriesOfWrites(t *testing.T) {
	runHistories(t, func(s setting) { (&writeHistory{setting: s}).run() })
}

// A writeHistory is the life of a job whose sinks have constraints, child rows and another writer.
type writeHistory struct {
	setting
	workload
	declarations string // of the sources
	sinks        []*watchedSink
	flags        []string
	job          *sqljob.Job // nil while it is stopped
}

// A watchedSink is a table with the key k. Another writer owns its column mark, and the child table NAME_notes.
type watchedSink struct {
	name, columns, query string
	// reference is the query for PostgreSQL, if it differs.
	reference string
	// isDelayed is set if a row may show part of a source transaction.
	isDelayed bool
}

// answer returns a table expression with the rows that the sink should have.
func (s *watchedSink) answer() string {
	return fmt.Sprintf("(%s) want (%s)", cmp.Or(s.reference, s.query), s.columns)
}

func (h *writeHistory) run() {
	h.createWriteLog()

	// This table has the keys that have been in each result since the step began. A row that has changed has no content.
	h.exec("CREATE UNLOGGED TABLE staying (sink text, k text, content text)")
	h.workload = h.chooseWorkload()
	h.flags = h.newState()
	h.t.Log(h.script())
	h.settle()

	for range h.steps {
		h.beginStep()
		steps := []func(){h.change, h.change, h.changeWithErrors, h.changeAndKill}
		if len(h.edits) > 0 {
			steps = append(steps, h.editAndChange, h.editAndChange)
		}
		pick(h.Rand, steps...)()
		h.settle()
	}

	// The last checkpoint must not write anything wrong either.
	h.stop()
	h.checkWrites()
	sqljob.Equal(h.t, h.text(h.differenceQuery())(), "")
}

func (h *writeHistory) declaration(table, options string) string {
	return fmt.Sprintf("CREATE TABLE %s WITH (%s, url = file('%s'));\n", table, options, h.urlFile)
}

func (h *writeHistory) addSource(name, columns, rows string) {
	h.exec(fmt.Sprintf("CREATE TABLE %s (id int PRIMARY KEY, %s); INSERT INTO %[1]s %[3]s", name, columns, rows))
	h.declarations += h.declaration(name, fmt.Sprintf("%s, slot = '%s_%s'", viaCDC, h.name, name))
}

func (h *writeHistory) addSink(s *watchedSink, definition string) {
	h.logAndExec(fmt.Sprintf("CREATE TABLE %s (k int PRIMARY KEY, %s, mark text)", s.name, definition))
	h.exec(fmt.Sprintf("CREATE UNLOGGED TABLE %s_notes (k int PRIMARY KEY REFERENCES %[1]s ON DELETE CASCADE)", s.name))
	h.watch(s.name)

	// The order of the statements must not matter.
	h.sinks = slices.Insert(h.sinks, h.IntN(len(h.sinks)+1), s)
}

func (h *writeHistory) script() string {
	text := "SET allow_unbounded_state = true;\n" + h.declarations
	for _, s := range h.sinks {
		text += h.declaration(s.name, viaDatabase)
		text += fmt.Sprintf("INSERT INTO %s (%s) %s;\n", s.name, s.columns, s.query)
	}
	return text
}

// beginStep records the rows of the sinks, and lets the other writer add its data to the new ones.
func (h *writeHistory) beginStep() {
	if h.isOnKafka {
		return
	}
	h.exec("DELETE FROM staying; DELETE FROM writes")
	for _, s := range h.sinks {
		h.exec(unwatched + fmt.Sprintf(`INSERT INTO staying SELECT '%s', k, want::text FROM %s;
			WITH marked AS (UPDATE %[1]s SET mark = 'kept' WHERE mark IS NULL RETURNING k) INSERT INTO %[1]s_notes SELECT k FROM marked;
			ANALYZE staying`, s.name, s.answer()))
	}
}

// allowCurrentAnswers permits the writes that lead to the current answers.
func (h *writeHistory) allowCurrentAnswers() {
	for _, s := range h.sinks {
		h.exec(fmt.Sprintf(`DELETE FROM staying s WHERE sink = '%s' AND NOT EXISTS (SELECT FROM %s WHERE want.k::text = s.k);
			UPDATE staying s SET content = NULL FROM %[2]s WHERE sink = '%[1]s' AND want.k::text = s.k AND (%[3]t OR want::text <> content)`,
			s.name, s.answer(), s.isDelayed))
	}
}

func (h *writeHistory) change() {
	h.logAndExec(strings.Join(h.nextTransaction(), "; "))
	h.allowCurrentAnswers()
}

func (h *writeHistory) changeWithErrors() {
	passing := h.IntN(2)
	failing := 1 + h.IntN(4)
	condition := pick(h.Rand, "lock_not_available", "deadlock_detected", "serialization_failure")
	h.t.Logf("after %d statements, %d fail with %s", passing, failing, condition)
	h.failStatements(passing, failing, condition)
	h.change()
}

func (h *writeHistory) changeAndKill() {
	h.change()
	time.Sleep(time.Duration(h.IntN(250)) * time.Millisecond) // any moment of a checkpoint interval must be safe
	h.t.Log("kill")
	h.job.Kill()
	h.job = nil
}

func (h *writeHistory) editAndChange() {
	h.stop()
	before := h.script()
	i := h.IntN(len(h.edits))
	h.edits[i]()
	h.edits = slices.Delete(h.edits, i, i+1)
	h.t.Log("edit:", h.script())

	// The job may commit the edited query's answer for the stored rows.
	h.allowCurrentAnswers()
	if h.isOnKafka {
		dir := h.t.TempDir()
		sqljob.Run(h.t, before, slices.Concat(h.flags, []string{"-prepare-upgrade", dir})...)
		sqljob.Run(h.t, h.script(), slices.Concat(h.flags, []string{"-complete-upgrade", dir})...)
	}
	h.change()
}

func (h *writeHistory) stop() {
	h.failStatements(0, 0, "lock_not_available")

	// If the sinks were right at its start, the job may not handle signals yet.
	h.job.Address("status")
	h.job.Stop()
	h.job = nil
}

const wrongDeletions = "SELECT sink, k FROM staying INTERSECT SELECT sink, k FROM writes WHERE operation = 'DELETE'"

// settle runs the job until its sinks are right, and checks the writes. Only an injected error may end the job.
func (h *writeHistory) settle() {
	defer h.checkWrites() // the writes also explain a sink that stays wrong

	// A wrong deletion ends the wait, because its row may never return.
	differences := fmt.Sprintf("SELECT * FROM (%s) d WHERE NOT EXISTS (%s)", h.differenceQuery(), wrongDeletions)
	for range maxErrorsPerStep {
		if h.job == nil {
			h.job = sqljob.Start(h.t, h.script(), slices.Concat(h.flags, []string{"-restart=none", "-progress=0", "-status=127.0.0.1:0"})...)
		}
		if h.awaitAnswers(h.job, h.script(), differences) {
			return
		}
		output := h.job.Output()
		if !strings.Contains(logLines.ReplaceAllString(output, ""), transientError) {
			h.t.Fatalf("the job ends:\n%s", output)
		}
		h.job = nil
	}
	h.t.Fatal("the job ends more often than errors were injected")
}

func (h *writeHistory) differenceQuery() string {
	var parts []string
	for _, s := range h.sinks {
		parts = append(parts, fmt.Sprintf(`SELECT format('%s has %%L, want %%L;', got, want) FROM (SELECT %s FROM %[1]s) got FULL JOIN %[3]s USING (k)
			WHERE got::text IS DISTINCT FROM want::text`, s.name, s.columns, s.answer()))
	}
	return strings.Join(parts, " UNION ALL ") + " LIMIT 10"
}

func (h *writeHistory) checkWrites() {
	h.checkNetWrites()
	h.forbid("deleted although they stay in the result", wrongDeletions)
	h.forbid("written although their result is unchanged", "SELECT sink, k FROM staying WHERE content IS NOT NULL INTERSECT SELECT sink, k FROM writes")
	for _, s := range h.sinks {
		missingFrom := fmt.Sprintf("SELECT sink, k FROM staying WHERE sink = '%s' EXCEPT SELECT '%[1]s', k::text FROM ", s.name)
		h.forbid("without the other writer's column", missingFrom+s.name+" WHERE mark = 'kept'")
		h.forbid("without their child rows", missingFrom+s.name+"_notes")
	}
	if h.t.Failed() {
		h.t.FailNow()
	}
}
