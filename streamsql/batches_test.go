package streamsql_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

type sample struct {
	ID, Large int64
	Small     int32
	Ratio     float64
	Name      string
	Optional  *int64
}

func randomSamples(n int) (samples []sample) {
	rng := rand.New(rand.NewPCG(1, 2))
	for id := range int64(n) {
		s := sample{
			ID:    id,
			Large: []int64{0, -7, 1000, math.MaxInt64, math.MinInt64}[rng.IntN(3+2*int(id/512%2))], // only some batches overflow
			Small: rng.Int32N(21) - 10,
			Ratio: []float64{0, math.Copysign(0, -1), 1.5, -2.25, math.NaN()}[rng.IntN(5)],
			Name:  []string{"", "a", "é", "A", strings.Repeat("long", 80)}[rng.IntN(5)],
		}
		if rng.IntN(3) > 0 {
			s.Optional = new(rng.Int64N(4))
		}
		samples = append(samples, s)
	}
	return samples
}

// sampleBatches is a source and its reader, which emits batches.
type sampleBatches struct{ left []sample }

func (sampleBatches) Bounded() bool { return true }

func (sampleBatches) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "all"}}, nil
}

func (s sampleBatches) Open(context.Context, source.Split) (source.Reader[sample], error) {
	return &s, nil
}

func (s *sampleBatches) Fill(_ context.Context, values []sample, times []model.Timestamp) (int, source.Status, error) {
	n := copy(values, s.left)
	clear(times)
	s.left = s.left[n:]
	return n, source.Status{Done: len(s.left) == 0}, nil
}

func (*sampleBatches) Read(context.Context, int, func(*sample, model.Timestamp)) (source.Status, error) {
	return source.Status{}, errors.New("the test needs batches")
}

func (*sampleBatches) Position() source.Split        { return source.Split{ID: "all"} }
func (*sampleBatches) Watermark() model.Timestamp    { return model.MinTimestamp }
func (*sampleBatches) Progress() (p source.Progress) { return p }
func (*sampleBatches) Close() error                  { return nil }

// The rows of one table arrive in batches, and those of the other one at a time. Their keys meet in one group only if both
// evaluators give the same bytes.
func TestBatchesAndSingleRowsHaveTheSameKeys(t *testing.T) {
	samples := randomSamples(2000)
	for _, expression := range []string{
		"small", "large", "ratio", "name", "optional", "NULL::int",
		"small * 3 - optional", "large / 7", "large % 7", "small / 3", "small % 3", "id / nullif(optional, 0)", "id % (optional - 7)",
		"large::numeric + small", "small * 1.50", "large::numeric * large", "small::numeric / 3", "round(small / 4.0, optional::int)",
		"ratio * 2", "ratio > 0", "upper(name) || small", "name = 'a' OR optional > 1",
		"CASE WHEN small = 0 THEN NULL WHEN small > 0 THEN 10 / small ELSE optional END", "CASE WHEN small > 0 THEN 1.0 ELSE 1.00 END",
		"DATE '2020-01-01' + small", "date_trunc('hour', TIMESTAMP '2020-01-01' + small * INTERVAL '25 minutes')",
		"small * INTERVAL '1 day'", "ARRAY[small, optional]",
	} {
		var p model.Pipeline
		counts := streamsql.Query[int64](&p, "q", fmt.Sprintf(`
			SELECT count(*) FROM (
				SELECT sum(side) AS balance, sum(side * id) AS ids
				FROM (SELECT %[1]s AS k, id, 1 AS side FROM batches WHERE small <> 5 UNION ALL SELECT %[1]s, id, -1 FROM singles WHERE small <> 5)
				GROUP BY k
			) WHERE balance <> 0 OR ids <> 0`, expression),
			streamsql.From("batches", transforms.Read[sample](&p, sampleBatches{samples})),
			streamsql.From("singles", singly(transforms.CreateList(&p, samples))))
		t.Run(expression, func(t *testing.T) {
			var got []int64
			transforms.ForEach(counts, func(n int64) { got = append(got, n) })
			if _, err := (direct.Runner{Parallelism: 1}).Run(t.Context(), &p); err != nil || len(got) != 1 || got[0] != 0 {
				t.Errorf("the number of groups that differ is %v: %v", got, err)
			}
		})
	}
}

func singly(c model.PCollection[sample]) model.PCollection[sample] {
	return transforms.Do(c, func(_ context.Context, e model.Element[sample], out transforms.Output[sample]) error {
		out.Emit(e.Value)
		return nil
	})
}

func TestAFailureInABatchNamesItsRow(t *testing.T) {
	half := streamsql.Func("half", func(n int64) int64 {
		if n == 777 {
			panic("an odd number")
		}
		return n / 2
	})
	for _, expression := range []string{"100 / (id - 777)", "half(id)"} {
		var p model.Pipeline
		table := streamsql.From("t", transforms.Read[sample](&p, sampleBatches{randomSamples(2000)}))
		transforms.ForEach(streamsql.Query[int64](&p, "q", "SELECT "+expression+" FROM t WHERE id > 700", table, half), func(int64) {})
		_, err := direct.Runner{Parallelism: 1}.Run(t.Context(), &p)
		if err == nil || !strings.Contains(err.Error(), "777") {
			t.Errorf("%s fails with: %v", expression, err)
		}
	}
}

func TestBatchesAndSingleRowsHaveTheSameResults(t *testing.T) {
	samples := randomSamples(2000)
	for _, query := range []string{
		"SELECT id * 2 + small FROM t WHERE id % 3 = 0 AND name <> 'a'",
		"SELECT sum(id)::bigint FROM t GROUP BY name, optional",
		"SELECT count(*) FROM t a JOIN t b ON a.optional = b.id AND a.name = b.name",
		"SELECT count(*) FROM t a LEFT JOIN t b ON a.optional = b.id WHERE b.id IS NULL",
	} {
		var results [2][]int64
		for i := range results {
			var p model.Pipeline
			var rows model.PCollection[sample]
			if i == 0 {
				rows = transforms.Read[sample](&p, sampleBatches{samples})
			} else {
				rows = singly(transforms.CreateList(&p, samples))
			}
			transforms.ForEach(streamsql.Query[int64](&p, "q", query, streamsql.From("t", rows)), func(n int64) { results[i] = append(results[i], n) })
			if _, err := (direct.Runner{Parallelism: 1}).Run(t.Context(), &p); err != nil {
				t.Fatal(err)
			}
			slices.Sort(results[i])
		}
		if len(results[0]) == 0 || !slices.Equal(results[0], results[1]) {
			t.Errorf("%s gives %v for batches, and %v for single rows", query, results[0], results[1])
		}
	}
}

// A connector's deletions may depend on the stored row. Those in a batch must keep their condition.
func TestDeletionsInABatchKeepTheirCondition(t *testing.T) {
	const rows, matching = 100, 30
	var changes []sample
	for id := range int64(rows) {
		changes = append(changes, sample{ID: id, Large: 1})
	}
	for id := range int64(rows) {
		deletion := sample{ID: id, Large: 2, Name: "deletion"}
		if id < matching {
			deletion.Large = 1
		}
		changes = append(changes, deletion)
	}

	id := func(p unsafe.Pointer) value.Value { return value.Value{N: (*sample)(p).ID} }
	large := func(p unsafe.Pointer) value.Value { return value.Value{N: (*sample)(p).Large} }
	isDeletion := func(p unsafe.Pointer) value.Value { return value.OfBool((*sample)(p).Name == "deletion") }
	table := &plan.Table{
		Name:    "t",
		Columns: []value.Field{{Name: "id", Type: value.BigInt.Type()}, {Name: "large", Type: value.BigInt.Type()}},
		Key:     []int{0},
	}
	table.Open = func(p *model.Pipeline, _ plan.Use) (plan.Input, error) {
		input := plan.InputOf(transforms.Read[sample](p, sampleBatches{changes}), []expr.Eval{id, large})
		input.Deleted = isDeletion
		input.Expected = func(p unsafe.Pointer) value.Row {
			if !isDeletion(p).IsTrue() {
				return ""
			}
			return value.RowOf([]value.Kind{value.BigInt, value.BigInt}, id(p), large(p))
		}
		return input, nil
	}

	var p model.Pipeline
	count := streamsql.Query[int64](&p, "q", "SELECT count(*) FROM t", func(s *script.Session) { s.AddTable(syntax.Pos{}, table) })
	streamtest.Collect(t, count).Want(t, rows-matching)
}
