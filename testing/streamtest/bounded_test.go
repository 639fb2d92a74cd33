package streamtest_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
)

// An unordered comparison of thousands of elements is fast, and a failure prints only the first differences.
func TestLargeDiffsAreTruncated(t *testing.T) {
	n := thorough.Size(1000, 5000)
	var p model.Pipeline
	s := streamtest.NewStream[int](&p)
	for i := range n {
		s.Add(model.Timestamp(i)*second, i, n+i)
	}
	many := streamtest.Capture(s.Add(model.Timestamp(n)*second, slices.Repeat([]int{7}, n)...).End())
	behind := streamtest.CaptureWatermark(s.Collection())
	streamtest.Run(t, &p)

	all := slices.Repeat([]int{7}, n)
	for i := range 2 * n {
		all = append(all, i)
	}
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	many.Want(t, all...)
	for name, check := range map[string]func(testing.TB){
		"nothing wanted":   func(t testing.TB) { many.WantEmpty(t) },
		"others wanted":    func(t testing.TB) { many.Want(t, slices.Repeat([]int{-1, -2}, n)...) },
		"no pane wanted":   func(t testing.TB) { many.WantPanes(t) },
		"one wanted twice": func(t testing.TB) { many.Want(t, append(all, 1)...) },
		"last pane another": func(t testing.TB) {
			panes := many.Panes()
			panes[n-10] = panes[n-10].NotFirst()
			many.WantPanes(t, panes...)
		},
		"watermarks wanted": func(t testing.TB) { behind.WantWatermarks(t, make([]model.Timestamp, n)...) },
	} {
		said := failureMessage(t, check)
		if lines := strings.Count(said, "\n"); lines < 10 || lines > 300 || !strings.Contains(said, "  ... ") || !strings.Contains(said, "wanted") {
			t.Errorf("%s: unexpected failure message of %d lines:\n%.2000s", name, lines, said)
		}
	}
}

// In a large collection, values that are equal under the cmp options are matched even if they print differently.
func TestManyElementsEqualUnderOptions(t *testing.T) {
	var values, near []float64
	for i := range 100 {
		values, near = append(values, float64(i)), append(near, float64(i)+0.001)
	}
	var p model.Pipeline
	k := streamtest.Capture(streamtest.NewStream[float64](&p).Add(0, values...).End(), cmpopts.EquateApprox(0, 0.01))
	streamtest.Run(t, &p)
	k.Want(t, near...)
}
