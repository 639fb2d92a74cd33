package streamsql_test

import (
	"fmt"
	"math"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// Plain fields are compared and copied without the functions of their columns.
func TestComparisonsOfPlainFields(t *testing.T) {
	type numbers struct {
		Small  uint8
		Medium int32
		Large  int64
		Ratio  float64
	}
	rows := []numbers{
		{0, math.MinInt32, math.MinInt64, -0.5},
		{1, -1, -1, 0},
		{128, 0, 0, 1},
		{255, math.MaxInt32, math.MaxInt64, math.Inf(1)},
	}
	columns := map[string]func(numbers) int64{
		"small":  func(r numbers) int64 { return int64(r.Small) },
		"medium": func(r numbers) int64 { return int64(r.Medium) },
		"large":  func(r numbers) int64 { return r.Large },
	}
	operators := map[string]func(a, b int64) bool{
		"=":  func(a, b int64) bool { return a == b },
		"<>": func(a, b int64) bool { return a != b },
		"<":  func(a, b int64) bool { return a < b },
		"<=": func(a, b int64) bool { return a <= b },
		">":  func(a, b int64) bool { return a > b },
		">=": func(a, b int64) bool { return a >= b },
	}

	var p model.Pipeline
	table := streamsql.From("t", transforms.Create(&p, rows...))
	for column, read := range columns {
		for operator, holds := range operators {
			for _, n := range []int64{math.MinInt64, -1, 0, 128, math.MaxInt64} {
				var want []numbers
				for _, r := range rows {
					if holds(read(r), n) {
						want = append(want, r)
					}
				}
				condition := fmt.Sprintf("%s %s '%d'::bigint", column, operator, n)
				streamtest.Collect(t, streamsql.Query[numbers](&p, condition, "SELECT * FROM t WHERE "+condition, table)).Want(t, want...)
			}
		}
	}
	streamtest.Run(t, &p)
}
