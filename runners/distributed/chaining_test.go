package distributed

import (
	"log/slog"
	"strings"
	"testing"

	jobpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/jobmanagement_v1"

	"github.com/millrace/millrace/runners"
)

// restoreOnFakeJobService restores an unbounded job from a savepoint, on a fake job service that may reject the job. It returns the
// operator chaining setting of each submission attempt.
func restoreOnFakeJobService(t *testing.T, r Runner, refuses func(chained bool) bool) (chained []bool, rep runners.Report, err error) {
	t.Helper()
	s := startJobService(t)
	s.described = []*jobpb.PipelineOptionDescriptor{{Name: "flink_master"}}
	s.refuses = func(r *jobpb.PrepareJobRequest) string {
		option, given := r.GetPipelineOptions().GetFields()["beam:option:operator_chaining:v1"]
		with := !given || option.GetBoolValue() // Flink chains by default
		chained = append(chained, with)
		if refuses(with) {
			return "Cannot map checkpoint/savepoint state for operator cbc357cc to the new program"
		}
		return ""
	}
	p := newPlannedJob(t, r, true).plan.Plan.Pipeline
	r.Endpoint, r.Workers, r.Logger = s.address, "localhost:7070", slog.New(slog.DiscardHandler)
	rep, err = r.Run(t.Context(), p)
	return chained, rep, err
}

// With operator chaining, Flink's operator IDs depend on the parallelism. Older Millrace versions enabled chaining, and
// their savepoints must remain restorable.
func TestASavepointOfAnOlderVersionIsTaken(t *testing.T) {
	for _, tt := range []struct {
		name    string
		r       Runner
		refuses func(chained bool) bool
		want    []bool
		problem string
	}{
		{"a savepoint of this version", Runner{Savepoint: "/s"}, func(chained bool) bool { return chained }, []bool{false}, ""},
		{"a savepoint of an older version", Runner{Savepoint: "/s"}, func(chained bool) bool { return !chained }, []bool{false, true}, ""},
		{"a savepoint of another pipeline", Runner{Savepoint: "/s"}, func(bool) bool { return true }, []bool{false, true}, "the savepoint /s has state that matches no transform"},
		{"operator_chaining set explicitly", Runner{Savepoint: "/s"}.WithOption("operator_chaining", true), func(bool) bool { return true }, []bool{true}, "matches no transform"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			chained, rep, err := restoreOnFakeJobService(t, tt.r, tt.refuses)
			if len(chained) != len(tt.want) || chained[len(chained)-1] != tt.want[len(tt.want)-1] {
				t.Errorf("the chaining settings of the attempts are %v, want %v", chained, tt.want)
			}
			if (err == nil) != (tt.problem == "") || err != nil && !strings.Contains(err.Error(), tt.problem) {
				t.Errorf("the job ended with %v, want %q", err, tt.problem)
			}
			if want := map[bool]runners.State{true: runners.Finished, false: runners.Failed}[tt.problem == ""]; rep.State != want {
				t.Errorf("the report contains %v, want %v", rep.State, want)
			}
		})
	}
}
