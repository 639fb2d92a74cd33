package sqlanswers

import (
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/spill"
	"github.com/millrace/millrace/internal/testutil/onkafka"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
)

// A stored job whose partitions exceed its budget must have the answers of one that sorts them in memory.
func TestLargePartitionsOfAStoredJobEqualSmallOnes(t *testing.T) {
	for name, sql := range map[string]string{
		"ties":          "SELECT i, row_number() OVER w, rank() OVER w, sum(price) OVER w, lag(s, 2) OVER w FROM big WINDOW w AS (ORDER BY mixed DESC, f)",
		"no positions":  "SELECT s, k, row_number() OVER (ORDER BY span NULLS FIRST) FROM (SELECT DISTINCT s, k, span FROM big)",
		"looking ahead": "SELECT i, lead(s, 1500) OVER w, ntile(7) OVER w, sum(i) OVER (w ROWS BETWEEN 900 PRECEDING AND 700 FOLLOWING) FROM big WINDOW w AS (ORDER BY s)",
		"whole":         "SELECT i, sum(price) OVER w, count(*) OVER w, first_value(s) OVER w FROM big WINDOW w AS (PARTITION BY i % 2)",
		"sliding":       "SELECT i, max(k) OVER (w ROWS 40 PRECEDING), string_agg(s, ',') OVER (w ROWS 3 PRECEDING), sum(i) OVER (w RANGE 5 PRECEDING) FROM big WINDOW w AS (ORDER BY price)",
		"mixed sizes":   "SELECT i, lag(i) OVER (PARTITION BY least(k, 300) ORDER BY small) FROM big",
	} {
		t.Run(name, func(t *testing.T) {
			want, err := answerIn(script.New(), largeViews+sql, 1)
			if err != nil {
				t.Fatal(err)
			}

			s := script.New()
			s.Memory = spill.NewMemory(32 << 10)
			var p model.Pipeline
			a, _, err := addScript(&p, s, largeViews+sql)
			if err != nil {
				t.Fatal(err)
			}
			checkpoints := direct.Checkpoints{Dir: t.TempDir(), Memory: 256 << 10}
			runner := direct.Runner{Parallelism: 2, Checkpoints: checkpoints, Logger: slog.New(slog.DiscardHandler)}
			if _, err := runner.Run(t.Context(), &p); err != nil {
				t.Fatal(err)
			}
			cells, err := a.cells()
			if got := canonical(a.types(), cells); err != nil || got != want {
				t.Errorf("error %v\ngot:\n%.500s\nwant:\n%.500s", err, got, want)
			}
		})
	}
}

type reading struct {
	ID, Level int
	At        model.Timestamp
}

// overInWindows adds window functions over a stream with three windows. A budget of 0 sorts them in memory.
func overInWindows(p *model.Pipeline, budget int64) model.PCollection[string] {
	var stream simulate.Stream[reading]
	for id := range 150 {
		at := model.Timestamp(0).Add(time.Duration(id) * time.Second)
		stream.Events = append(stream.Events, simulate.At(at, reading{id, id * 7 % 11, at}))
	}
	const sql = `SELECT concat_ws(' ', id, row_number() OVER w, sum(id) OVER w, lead(id) OVER w)
		FROM TUMBLE(readings, at, INTERVAL '1' MINUTE) WINDOW w AS (PARTITION BY window_start ORDER BY level)`
	readings := streamsql.From("readings", transforms.Read(p, stream, model.Name("readings")), streamsql.EventTime("at"))
	return streamsql.Query[string](p, "q", sql, readings, func(s *script.Session) { s.Memory = spill.NewMemory(budget) })
}

func TestLargePartitionsOfWindowsSurviveCrashes(t *testing.T) {
	inMemory := func(p *model.Pipeline) { simulate.Output(overInWindows(p, 0)) }
	external := func(p *model.Pipeline) { simulate.Output(overInWindows(p, tinyBudget)) }
	simulate.Run(t, inMemory, simulate.Upgrade(external), simulate.Seeds(thorough.Size(5, 20)))
}

func TestLargePartitionsOfWindowsOnKafka(t *testing.T) {
	t.Setenv("MILLRACE_TEST_SPILL", "1")
	linesWith := func(budget int64) (lines []string) {
		var p model.Pipeline
		var mu sync.Mutex
		transforms.ForEach(overInWindows(&p, budget), func(line string) {
			mu.Lock()
			defer mu.Unlock()
			lines = append(lines, line)
		})
		if _, err := onkafka.Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
		slices.Sort(lines)
		return lines
	}
	got, want := linesWith(tinyBudget), linesWith(0)
	if len(want) != 150 || !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}
