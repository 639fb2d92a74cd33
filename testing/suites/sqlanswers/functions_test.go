package sqlanswers

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

func wantRejected(t *testing.T, sql, message string) {
	t.Helper()
	_, _, err := addScript(new(model.Pipeline), script.New(), sql)
	if err == nil || !strings.Contains(err.Error(), message) {
		t.Errorf("%s\n got error %v\nwant %s", sql, err, message)
	}
}

func TestForeignFunctionsNameAnEquivalentThatRuns(t *testing.T) {
	for _, e := range expr.Equivalents {
		s := "1"
		if strings.Contains(e.Example, "to_timestamp(s") {
			s = "02/01/2024 03:04:05"
		}
		j := "{}"
		if strings.Contains(e.Example, "jsonb_array_length") {
			j = "[]"
		}
		row := fmt.Sprintf("'%s', 2, timestamp '2024-01-02', timestamp '2024-03-04', ARRAY[1], '%s'::jsonb", s, j)
		cellsOf(t, "SELECT "+e.Example+" FROM (VALUES ("+row+")) v(s, x, t, u, a, j)")
		for name := range strings.FieldsSeq(e.Names) {
			wantRejected(t, "SELECT "+name+"(1)", e.Example)
		}
	}
}

func TestAKeyThatCannotExistIsRejectedWithItsSpelling(t *testing.T) {
	const from = ` FROM (SELECT j, j::struct(os text, app struct(id int), tags text[]) AS p
		FROM (VALUES ('{"os": "ios", "$.os": "odd", "app": {"id": 7}, "tags": ["a"]}'::jsonb)) v(j)) t`
	for _, c := range []struct{ wrong, right, want string }{
		{"p ->> '$.os'", "#>> '{os}'", "[[ios]]"},
		{"p -> '$.tags[0]'", "#> '{tags,0}'", `[["a"]]`},
		{"p ->> 'app.id'", "#>> '{app,id}'", "[[7]]"},
	} {
		wantRejected(t, "SELECT "+c.wrong+from, c.right)
		if got := cellsOf(t, "SELECT "+c.wrong[:2]+c.right+from); got != c.want {
			t.Errorf("%s: got %s, want %s", c.right, got, c.want)
		}
	}
	if got := cellsOf(t, "SELECT j ->> '$.os', j #>> '{$.os}'"+from); got != "[[odd odd]]" {
		t.Errorf("a key of a jsonb that looks like a path gives %s", got)
	}
	wantRejected(t, "SELECT p -> 0"+from, "a struct has no elements")
	wantRejected(t, "SELECT p.tags ->> 'a'"+from, "an array has no keys")
	if got := cellsOf(t, "SELECT p ->> 'other', j ->> 'a.b', j ->> '$ref'"+from); got != "[[NULL NULL NULL]]" {
		t.Errorf("keys that could exist give %s", got)
	}
}

// Stored state and sinks depend on this type, which is numeric in PostgreSQL.
func TestPowersOfNumericsKeepTheirType(t *testing.T) {
	got, err := answerIn(script.New(), "SELECT 100 * x ^ 2, log(2, 2048), sqrt(x * x) FROM (VALUES (1.1)) t(x)", 1)
	const want = "double precision | double precision | double precision\n121 | 11 | 1.1"
	if got != want || err != nil {
		t.Errorf("got %s and error %v, want %s", got, err, want)
	}
}

// These functions are newer than the server that recorded the other answers.
func TestArraysAreSortedAndReversed(t *testing.T) {
	const want = "[[{1,2,NULL} {1,NULL,2} {} NULL]]"
	if got := cellsOf(t, "SELECT array_sort(a), array_reverse(a), array_sort(a[:0]), array_reverse(NULL::int[]) FROM (VALUES (ARRAY[2, NULL, 1])) t(a)"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// PostgreSQL accepts these, with a meaning that the user is unlikely to intend or that arrays here do not have.
func TestMisleadingFormsAreRejected(t *testing.T) {
	for expression, message := range map[string]string{
		"to_char(date '2024-01-02', '%Y')":            "use YYYY",
		"to_char(1.5, '#,##0.0x')":                    "is not supported",
		"timestamp '2024-01-02' AT TIME ZONE 'IST'":   "unknown time zone",
		"timestamp '2024-01-02' AT TIME ZONE 'Local'": "unknown time zone",
		"array_append(ARRAY[ARRAY[1]], ARRAY[2])":     "arrays of arrays",
		"(ARRAY[1])[1:1][1]":                          "put the slice in parentheses",
		"jsonb_each('{}')":                            "call it in FROM",
	} {
		wantRejected(t, "SELECT "+expression, message)
	}
}

func TestInputDatesAreNotGuessed(t *testing.T) {
	if _, err := value.ParseInput(value.Date.Type(), "01/02/2024", time.UTC); err == nil {
		t.Error("an ambiguous date in a file is accepted")
	}
}

// PostgreSQL would read #- as one operator here.
func TestExclusiveOrTakesANegativeNumber(t *testing.T) {
	if got := cellsOf(t, "SELECT 5 #-3"); got != "[[-8]]" {
		t.Errorf("got %s, want -8", got)
	}
}
