package sqltables_test

import (
	"cmp"
	"fmt"
	"maps"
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
// To repeat the history direct-17, pass -seed 17 -run OfWrites/PostgreSQL/direct-17.
func TestHistoriesOfWrites(t *testing.T) {
	t.Run("PostgreSQL", func(t *testing.T) {
		runHistories(t, workloadCount, func(s setting) {
			(&writeHistory{setting: s, destination: s.postgresDestination()}).run()
		})
	})
	t.Run("MySQL", func(t *testing.T) {
		server := newMySQL(t, "")
		runHistories(t, workloadCount, func(s setting) {
			(&writeHistory{setting: s, destination: s.mysqlDestination(server)}).run()
		})
	})
}

// A writeHistory is the life of a job whose sinks have constraints, child rows and another writer.
// Its sources are in PostgreSQL.
type writeHistory struct {
	setting
	workload
	destination  *destination
	declarations string // of the sources
	sinks        []*watchedSink
	flags        []string
	job          *sqljob.Job // nil while it is stopped
	obstacle     *obstacle   // nil if the current step must succeed without a remedy
}

// An obstacle must stop the job with an error that has all of the texts. After the remedy, the job must catch up.
type obstacle struct {
	texts  []string
	remedy string // a statement for the destination
}

// A watchedSink is a table with the key k. The job writes neither its columns mark and created, nor the child table NAME_notes.
type watchedSink struct {
	name, columns, query string
	// reference is the query for PostgreSQL, if it differs.
	reference string
	// isDelayed is set if a row may show part of a source transaction.
	isDelayed bool
	// keyType is int by default.
	keyType string
	// declared has the columns in the script, in parentheses, unless they are inferred.
	declared string
	// partitioning ends the table's definition. No foreign key refers to such a table, because MySQL does not permit one.
	partitioning string
	// hasNote is the condition of the rows that get a child row. By default, all do.
	hasNote string

	// staying has the keys that have been in each result since the step began.
	staying map[string]stayingRow
	// reinsertable has the keys that the current step may delete and insert again.
	reinsertable []string
}

// A stayingRow describes a row at the beginning of a step.
type stayingRow struct {
	content    string // empty if the result has changed since
	othersData string
}

func (h *writeHistory) run() {
	h.destination.createWriteLog()
	h.flags = h.newState()
	h.workload = h.chooseWorkload()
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
	sqljob.Equal(h.t, h.differences(), "")
}

func declaration(table, options, urlFile string) string {
	return fmt.Sprintf("CREATE TABLE %s WITH (%s, url = file('%s'));\n", table, options, urlFile)
}

func (h *writeHistory) addSource(name, columns, rows string) {
	h.exec(fmt.Sprintf("CREATE TABLE %s (id int PRIMARY KEY, %s); INSERT INTO %[1]s %[3]s", name, columns, rows))
	h.declarations += declaration(name, fmt.Sprintf("%s, slot = '%s_%s'", viaCDC, h.name, name), h.urlFile)
}

func (h *writeHistory) addSink(s *watchedSink, definition string) {
	h.destination.createSink(s, definition)

	// The order of the statements must not matter.
	h.sinks = slices.Insert(h.sinks, h.IntN(len(h.sinks)+1), s)
}

func (h *writeHistory) script() string {
	text := "SET allow_unbounded_state = true;\n" + h.declarations
	for _, s := range h.sinks {
		text += h.destination.declare(s)
		text += fmt.Sprintf("INSERT INTO %s (%s) %s;\n", s.name, s.columns, s.query)
	}
	return text
}

// answer returns the rows that a sink should have.
func (h *writeHistory) answer(s *watchedSink) map[string]string {
	return h.rowsByKey(cmp.Or(s.reference, s.query))
}

// beginStep lets the other writer add its data to the new rows of the sinks, and records all rows.
func (h *writeHistory) beginStep() {
	if h.isOnKafka {
		return
	}
	h.destination.asOtherWriter("DELETE FROM writes")
	for _, s := range h.sinks {
		h.destination.addOthersData(s)
		othersData := h.destination.othersData(s)
		s.reinsertable = nil
		s.staying = map[string]stayingRow{}
		for k, content := range h.answer(s) {
			s.staying[k] = stayingRow{content, othersData[k]}
		}
	}
}

// allowCurrentAnswers permits the writes that lead to the current answers.
func (h *writeHistory) allowCurrentAnswers() {
	for _, s := range h.sinks {
		answer := h.answer(s)
		for k, row := range s.staying {
			content, ok := answer[k]
			if !ok {
				delete(s.staying, k)
			} else if s.isDelayed || content != row.content {
				s.staying[k] = stayingRow{othersData: row.othersData}
			}
		}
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
	h.destination.failStatements(passing, failing, condition)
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
	h.destination.failStatements(0, 0, "lock_not_available")

	// If the sinks were right at its start, the job may not handle signals yet.
	h.job.Address("status")
	h.job.Stop()
	h.job = nil
}

// settle runs the job until its sinks are right, and checks the writes. Only an injected error or an obstacle may end the job.
func (h *writeHistory) settle() {
	defer h.checkWrites() // the writes also explain a sink that stays wrong

	differences := func() string {
		// A wrong deletion ends the wait, because its row may never return.
		if slices.ContainsFunc(h.sinks, func(s *watchedSink) bool { return len(h.wrongDeletions(s)) > 0 }) {
			return ""
		}
		return h.differences()
	}
	for range maxErrorsPerStep {
		if h.job == nil {
			h.job = sqljob.Start(h.t, h.script(), slices.Concat(h.flags, []string{"-restart=none", "-progress=0", "-status=127.0.0.1:0"})...)
		}
		if h.awaitNoDifference(h.job, h.script(), differences) {
			if h.obstacle != nil {
				h.t.Errorf("the job has not stopped with %q:\n%s", h.obstacle.texts, h.job.Output())
			}
			return
		}
		h.handleError(h.job.Output())
		h.job = nil
	}
	h.t.Fatal("the job ends more often than errors were injected")
}

// handleError removes the obstacle that has ended the job. The test fails if the error has no cause in the history.
func (h *writeHistory) handleError(output string) {
	message := logLines.ReplaceAllString(output, "")
	if strings.Contains(message, transientError) {
		return
	}
	isMissing := func(text string) bool { return !strings.Contains(message, text) }
	if h.obstacle == nil || slices.ContainsFunc(h.obstacle.texts, isMissing) {
		h.t.Fatalf("the job ends (expected obstacle: %v):\n%s", h.obstacle, output)
	}
	h.t.Log("the job ends:", message)
	h.destination.migrate(h.obstacle.remedy)
	h.obstacle = nil
}

// differences describes the first rows in which the sinks differ from their answers.
func (h *writeHistory) differences() string {
	var found []string
	for _, s := range h.sinks {
		got := h.destination.rowsByKey("SELECT " + s.columns + " FROM " + s.name)
		want := h.answer(s)
		both := maps.Clone(got)
		maps.Copy(both, want)
		for k := range both {
			if got[k] != want[k] && len(found) < 10 {
				found = append(found, fmt.Sprintf("%s has (%s), want (%s)", s.name, got[k], want[k]))
			}
		}
	}
	return strings.Join(found, "; ")
}

func (h *writeHistory) wrongDeletions(s *watchedSink) (keys []string) {
	for k := range h.destination.rowsByKey("SELECT k FROM writes WHERE operation = 'DELETE' AND sink = '" + s.name + "'") {
		if _, ok := s.staying[k]; ok && !slices.Contains(s.reinsertable, k) {
			keys = append(keys, k)
		}
	}
	return keys
}

func (h *writeHistory) checkWrites() {
	for _, s := range h.sinks {
		written := h.destination.rowsByKey("SELECT k FROM writes WHERE sink = '" + s.name + "'")
		othersData := h.destination.othersData(s)
		var rewritten, damaged []string
		for k, row := range s.staying {
			if row.content != "" && written[k] != "" {
				rewritten = append(rewritten, k)
			}
			if othersData[k] != row.othersData {
				damaged = append(damaged, fmt.Sprintf("(%s), which is now (%s)", row.othersData, othersData[k]))
			}
		}
		h.forbidRows(s, "deleted although they stay in the result", h.wrongDeletions(s))
		h.forbidRows(s, "written although their result is unchanged", rewritten)
		h.forbidRows(s, "without their former mark, creation time or child row", damaged)
		h.destination.checkNetWritesWhere(fmt.Sprintf("sink = '%s' AND k NOT IN ('%s')", s.name, strings.Join(s.reinsertable, "', '")))
	}
	if h.t.Failed() {
		h.t.FailNow()
	}
}

func (h *writeHistory) forbidRows(s *watchedSink, fault string, rows []string) {
	h.t.Helper()
	if len(rows) > 0 {
		h.t.Errorf("rows %s: %d of %s, such as %s", fault, len(rows), s.name, slices.Min(rows))
	}
}
