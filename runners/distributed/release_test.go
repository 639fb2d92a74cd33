package distributed_test

import (
	"errors"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

// .ci/soak savepoints also compiles this file into the tests of the release, so it may use only their helpers.

func TestASavepointOfAReleaseResumes(t *testing.T) {
	const storyVariable = "MILLRACE_TEST_RELEASE_STORY"
	stories["lookup"] = story{sumsAfterALookup, sumOf}
	defer delete(stories, "lookup")
	stories["sqljoins"] = story{sumsAfterSQLJoins, joinedSumOf}
	defer delete(stories, "sqljoins")
	if args := os.Getenv(storyVariable); args != "" {
		t.Logf("saved to %s", runUntilSavepoint(t, strings.Split(args, "\n"), ""))
		return
	}
	release := os.Getenv("MILLRACE_TEST_RELEASE")
	if release == "" || os.Getenv("MILLRACE_TEST_FLINK") == "" {
		t.Skip("enable with a Flink cluster and MILLRACE_TEST_RELEASE, this package's test binary of a release; .ci/soak savepoints does it")
	}

	onlyThisTest := "-test.run=^" + t.Name() + "$"
	for name := range stories {
		t.Run(name, func(t *testing.T) {
			args := testWorkerArgs(name, t.TempDir(), time.Now().UTC())
			old := exec.CommandContext(t.Context(), release, "-test.v", onlyThisTest)
			old.Env = append(os.Environ(), storyVariable+"="+strings.Join(args, "\n"))
			out, err := old.CombinedOutput()
			path := regexp.MustCompile(`saved to (\S+)`).FindSubmatch(out)
			if err != nil || path == nil {
				t.Fatalf("the release has taken no savepoint: %v\n%s", err, out)
			}
			runUntilSavepoint(t, args, string(path[1]))
		})
	}
}

// sumsAfterALookup multiplies each number by 1, which it takes from a side input. Only the savepoint has those rows after a
// restore.
func sumsAfterALookup(numbers model.PCollection[model.KV[int64, int64]], began model.Timestamp) model.PCollection[string] {
	ticks := transforms.Read(numbers.Pipeline(), source.Sequence{Unbounded: true, Count: 100, Per: time.Second, Start: began.Time()})
	digits := transforms.Filter(ticks, func(n int64) bool { return n < 10 })
	rows := transforms.Map(digits, func(digit int64) model.KV[int64, int64] { return model.KVOf(digit, int64(1)) })
	factors := transforms.AsMap(transforms.Table(rows))
	products := transforms.MapWith(numbers, factors, func(n model.KV[int64, int64], factors transforms.MapView[int64, int64]) model.KV[int64, int64] {
		factor, _ := factors.Get(n.Key)
		return model.KVOf(n.Key, factor*n.Value)
	})
	return sums(products, began)
}

// joinStride is the distance between the numbers of a digit that [sumsAfterSQLJoins] selects, four in each second.
const joinStride = perSecond / 4

// sumsAfterSQLJoins adds the digit to each selected number, and sums those by second and digit. Both joins need their stored
// rows after a restore:
//
//   - The stream join finds the digit among the first ten numbers, which are never read again.
//   - The left join waits for the count of two seconds later, and retracts its results each time that count grows.
//
// A sum is complete only if every earlier result has been retracted. A result that is emitted again repeats a line.
func sumsAfterSQLJoins(numbers model.PCollection[model.KV[int64, int64]], _ model.Timestamp) model.PCollection[string] {
	type row struct{ Sec, Digit, N int64 }
	selected := transforms.Filter(numbers, func(n model.KV[int64, int64]) bool { return n.Value%joinStride < 10 })
	rows := transforms.Map(selected, func(n model.KV[int64, int64]) row { return row{n.Value / perSecond, n.Key, n.Value} })
	totals := streamsql.Query[row](numbers.Pipeline(), "joins", `
		SELECT a.sec, a.digit, sum(a.n + b.n)::bigint AS n
		FROM numbers a
		JOIN (SELECT digit, n FROM numbers WHERE n < 10) b ON b.digit = a.digit
		LEFT JOIN (SELECT sec, digit, count(*) AS seen FROM numbers GROUP BY sec, digit) c ON c.sec = a.sec + 2 AND c.digit = a.digit
		GROUP BY a.sec, a.digit
		HAVING count(*) = 4 AND min(coalesce(c.seen, 0)) = 4`,
		streamsql.From("numbers", rows), streamsql.AllowUnboundedState())
	return transforms.Map(transforms.Changes(totals), func(c transforms.Change[row]) string {
		if c.Kind != transforms.Insert {
			return line(c.Old.Sec, c.Old.Digit, c.Old.N) + " is retracted"
		}
		return line(c.New.Sec, c.New.Digit, c.New.N)
	})
}

func joinedSumOf(second, digit int64) (sum int64) {
	for n := second*perSecond + digit; n < (second+1)*perSecond; n += joinStride {
		sum += n + digit
	}
	return sum
}

// runUntilSavepoint runs the story of [testWorkerArgs] past the present, checks all its results, and returns a savepoint.
func runUntilSavepoint(t *testing.T, args []string, restore string) string {
	folder, name := args[0], args[1]
	began, err := time.Parse(time.RFC3339, args[2])
	if err != nil {
		t.Fatal(err)
	}
	c := cluster{rest: os.Getenv("MILLRACE_TEST_FLINK")}
	r := distributed.Runner{Name: "release-" + name, Endpoint: endpoint(t), Flink: c.rest, KeyGroups: 3, CheckpointEvery: time.Second, Savepoint: restore}
	c.cancels(t, r.Name)
	job, err := r.WithOption("parallelism", 2).Start(t.Context(), pipeline(name, folder, began))
	if err != nil {
		t.Fatal(err)
	}

	got := newResults(folder)
	until := int(time.Since(began)/time.Second) + 2
	waitFor(t, job, "all results until now", func() bool { return len(got.upTo(t, until)) >= 10*until })
	path, err := job.StopWithSavepoint(t.Context(), "", false)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) {
		t.Errorf("the job ended with %v", err)
	}
	got.check(t, name, until)
	return path
}
