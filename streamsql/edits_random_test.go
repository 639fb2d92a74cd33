package streamsql_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/runners"
)

var (
	cases     = flag.Int("cases", 0, "the number of scripts to edit at random, if not the default")
	firstSeed = flag.Int("seed", 0, "the seed of the first of them")
)

// branchForms are queries with a limit as their parameter. Those of streams have equal names for their state.
var branchForms = []struct {
	sql      string
	isStream bool
}{
	{"count(*) FROM a WHERE cents > %d", true},
	{"count(*) FROM b WHERE cents > %d", true},
	{"shop || sum(cents) FROM a WHERE cents > %d GROUP BY shop", true},
	{"count(*) FROM a JOIN b USING (id) WHERE a.cents > %d", true},
	{"count(*) FROM t WHERE cents > %d", false},
	{"shop || max(cents) FROM t WHERE cents > %d GROUP BY shop", false},
	{"l.id || '-' || r.id FROM t l JOIN t r USING (shop) WHERE l.cents > %d", false},
	{"id || '=' || n FROM t JOIN (VALUES ('x', %d), ('y', 0)) v(shop, n) USING (shop)", false},
}

// A branch is one SELECT of a union. Its label starts each of its rows.
type branch struct {
	label       string
	form, limit int
	// partial is set once the branch has missed or kept rows of a stream.
	partial bool
}

// An editedScript holds the branches of each sink.
type editedScript struct {
	*rand.Rand
	sinks  map[string][]*branch
	labels int
}

// readAll keeps the positions and rows of all tables, whichever branches use them.
const readAll = `CREATE TABLE none (line text) WITH (connector = 'log');
INSERT INTO none SELECT shop FROM a WHERE id < 0 UNION ALL SELECT shop FROM b WHERE id < 0 UNION ALL SELECT shop FROM t WHERE id < 0;`

func (s *editedScript) String() string {
	text := readAll
	for _, sink := range slices.Sorted(maps.Keys(s.sinks)) {
		var selects []string
		for _, b := range s.sinks[sink] {
			selects = append(selects, "SELECT '"+b.label+"' || "+fmt.Sprintf(branchForms[b.form].sql, b.limit))
		}
		text += "\nINSERT INTO " + sink + " " + strings.Join(selects, "\n  UNION ALL ") + ";"
	}
	return text
}

// add inserts a branch. A sink has distinct forms and limits, because equal branches could exchange their state.
func (s *editedScript) add(sink string) *branch {
	s.labels++
	b := &branch{label: fmt.Sprintf("<%d>", s.labels), form: s.IntN(len(branchForms)), limit: s.labels}
	s.sinks[sink] = slices.Insert(s.sinks[sink], s.IntN(len(s.sinks[sink])+1), b)
	return b
}

// edit makes a random edit, and returns the branch that it has added or changed, or nil.
func (s *editedScript) edit() *branch {
	sink := []string{"out", "other"}[s.IntN(2)]
	list := s.sinks[sink]
	switch choice := s.IntN(5); {
	case choice == 0 || list == nil:
		return s.add(sink)
	case choice == 1 && len(list) > 1:
		i := s.IntN(len(list))
		s.sinks[sink] = slices.Delete(list, i, i+1)
	case choice == 1 && sink == "other":
		delete(s.sinks, sink)
	case choice == 2:
		s.labels++
		b := list[s.IntN(len(list))]
		b.limit = s.labels
		return b
	default:
		s.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	}
	return nil
}

// isPartial reports whether a row belongs to a branch that the plan has named.
func (s *editedScript) isPartial(line Line) bool {
	return slices.ContainsFunc(slices.Concat(s.sinks["out"], s.sinks["other"]), func(b *branch) bool {
		return b.partial && strings.Contains(line, b.label)
	})
}

// After each edit, each branch equals a run from scratch, or the plan has said that it does not.
func TestRandomEditsOfScripts(t *testing.T) {
	for i := range cmp.Or(*cases, thorough.Size(1, 30)) {
		seed := *firstSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) { checkRandomEdits(t, uint64(seed)) })
	}
}

func checkRandomEdits(t *testing.T, seed uint64) {
	s := &editedScript{Rand: rand.New(rand.NewPCG(seed, 0)), sinks: map[string][]*branch{}}
	for range 4 {
		s.add("out")
	}
	j := newScriptJob(t)
	if seed%2 == 1 {
		j.tables = labeled + j.tables
	}
	j.ignored = s.isPartial
	j.checkpoints.AllowDropped = true
	for version := range 5 {
		if version > 0 {
			changed := s.edit()
			diff := j.diff(s.String())
			isStream := changed != nil && branchForms[changed.form].isStream
			isNamed := slices.ContainsFunc(diff.Changes, func(c runners.PlanChange) bool { return c.Partial != "" })
			j.wantText(diff.String())
			if isNamed != isStream {
				t.Fatalf("%v\nthe plan of version %d is:\n%v", s, version, diff)
			}
			if isStream {
				changed.partial = true
			}
		}
		if s.sinks["other"] == nil {
			maps.DeleteFunc(j.rows, func(line Line, _ int) bool { return strings.HasPrefix(line, "other: ") })
		}
		for i := range 12 {
			j.add([]string{"a", "b", "t"}[i%3], Order{s.IntN(5), []string{"x", "y"}[s.IntN(2)], s.IntN(20), at(version*12 + i)})
		}

		scratch := &scriptJob{T: t, tables: j.tables, logs: j.logs, bounded: true, rows: map[Line]int{}, ignored: s.isPartial}
		if err := scratch.run(anyResult, s.String()); err != nil {
			t.Fatal(err)
		}
		j.want(scratch.result(), s.String())
	}
}
