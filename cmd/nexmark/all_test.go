package main

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/nexmark/loop"
	"github.com/millrace/millrace/testing/nexmark"
)

// The queries run with a state directory, so the state of each query must be encodable.
func TestAllQueries(t *testing.T) {
	allowChildren(t)
	code, stdout, stderr := nexmarkCommand("-query all -events 5000 -state pebble -checkpoint 1ms")
	if code != exitOK {
		t.Fatalf("exit code %d\n%s\n%s", code, stdout, stderr)
	}
	var got []nexmark.Query
	for _, line := range strings.Split(strings.TrimSpace(stdout), "\n")[1:] {
		if fields := strings.Fields(line); slices.Contains(fields, equal) {
			got = append(got, nexmark.Query(fields[0]))
		}
	}
	if !slices.Equal(got, nexmark.AllQueries()) {
		t.Errorf("got\n%s", stdout)
	}
}

func TestAllComparesTheQueriesThatBothRunnersHave(t *testing.T) {
	allowChildren(t)
	code, stdout, stderr := nexmarkCommand("-query all -events 5000 -compare loop -rounds 1 -json")
	if code != exitOK {
		t.Fatalf("exit code %d, %s", code, stderr)
	}
	var got []nexmark.Query
	for line := range strings.Lines(stdout) {
		var c comparison
		if err := json.Unmarshal([]byte(line), &c); err != nil || len(c.Ratios) != 1 || c.Runs[1].Oracle != equal {
			t.Errorf("%v: %s", err, line)
		}
		got = append(got, c.Query)
	}
	if !slices.Equal(got, loop.Queries()) {
		t.Errorf("got %v", got)
	}
}

func TestSurveyShowsAllRatiosAndFailures(t *testing.T) {
	s := suiteResults{failures: []error{errors.New("q3 on a: no luck")}, outcomes: []printableResult{
		comparison{Query: "q0", Runner: "a", Compare: "b", RatioMedian: 2, RatioMin: 1, RatioMax: 3, Runs: reports{{Query: "q0", Oracle: equal}}},
		comparison{Query: "q2", Runner: "a", Compare: "b", RatioMedian: 5, RatioMin: 4, RatioMax: 6, Runs: reports{{Query: "q2", Runner: "b", Oracle: different}}},
	}}
	var out strings.Builder
	const ratios = "a / b, events per CPU-second:\nquery  median  min   max\nq0     2.00    1.00  3.00\nq2     5.00    4.00  6.00\n"
	if err := s.write(&out, false); err != nil || !strings.HasSuffix(out.String(), ratios) {
		t.Errorf("got %v\n%s", err, &out)
	}
	if err := s.mismatchError(); err == nil || !strings.HasPrefix(err.Error(), "q3 on a: no luck\nq2 on b: the result differs") {
		t.Errorf("got %v", err)
	}
}
