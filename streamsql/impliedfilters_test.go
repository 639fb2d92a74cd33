package streamsql_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/rewrite"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
)

const joinOnID = "INSERT INTO out SELECT a.shop || b.shop FROM a JOIN b ON a.id = b.id"

// withoutImpliedFilters makes j run a script as the releases without that rule did.
func (j *scriptJob) withoutImpliedFilters(sql string) {
	disable := func(s *script.Session) { s.Disabled = []rewrite.Rule{rewrite.ImplyKeyFilters} }
	j.program = func(p *model.Pipeline) {
		streamsql.Script(p, j.tables+sql, j.connector, streamsql.AllowUnboundedState(), disable)
	}
}

func TestImpliedFiltersAcrossRestartsAndEdits(t *testing.T) {
	const even = joinOnID + " WHERE a.id % 2 = 0"
	j := newScriptJob(t)
	j.withoutImpliedFilters(even)
	j.add("a", Order{1, "a", 0, at(1)}, Order{2, "b", 0, at(1)}, Order{4, "c", 0, at(1)})
	j.add("b", Order{1, "A", 0, at(1)}, Order{2, "B", 0, at(1)}, Order{6, "C", 0, at(1)})
	j.want("bB", even)

	// The rule is not an edit, and the rows that were stored without it still match.
	j.program = nil
	if diff := j.diff(even).String(); strings.Contains(diff, "partial") || strings.Contains(diff, "unverified") {
		t.Errorf("the plan has changed:\n%s", diff)
	}
	j.add("a", Order{6, "d", 0, at(2)})
	j.add("b", Order{3, "D", 0, at(2)}, Order{4, "E", 0, at(2)})
	j.want("bB; cE; dC", even)

	// The job reports that it lacks the rows that the filter has dropped, here a and D. All others match.
	j.wantText(j.diff(joinOnID).String(), "partial: its filters have changed")
	j.add("a", Order{1, "e", 0, at(3)}, Order{3, "f", 0, at(3)})
	j.add("b", Order{3, "F", 0, at(3)})
	j.want("bB; cE; dC; eA; fF", joinOnID)
}

func TestOnlyInnerJoinsOfStreamsApplyImpliedFilters(t *testing.T) {
	const within = " AND b.at BETWEEN a.at AND a.at + INTERVAL '1' HOUR"
	for _, tt := range []struct {
		settings, from string
		applies        bool
	}{
		{from: "a JOIN b ON a.id = b.id", applies: true},
		{from: "b JOIN a ON a.id = b.id" + within, applies: true},
		{from: "a LEFT JOIN b ON a.id = b.id"},
		{from: "a JOIN t ON a.id = t.id"},
		{from: "t a JOIN b ON a.id = b.id"},
		{from: "a JOIN t FOR SYSTEM_TIME AS OF a.at ON a.id = t.id"},
		{from: "a JOIN (VALUES (1), (7)) v(id) ON a.id = v.id"},
		{from: "a JOIN b ON a.id = b.id", settings: "SET on_error = 'skip';"},
	} {
		j := newScriptJob(t)
		j.unread = map[string]bool{}
		sql := j.tables + tt.settings + "SELECT a.shop FROM " + tt.from + " WHERE a.id < 5"
		text, err := streamsql.Explain(sql, j.connector, streamsql.AllowUnboundedState())
		if err != nil || strings.Contains(text, "implying (id < 5)") != tt.applies {
			t.Errorf("%s%s: error %v, and the plan\n%s", tt.settings, tt.from, err, text)
		}
	}
}
